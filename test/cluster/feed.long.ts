/** Readers of a feed beside a load, while nodes are killed, lose their disks and are added. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { type Bucket, MurmurClient } from "../../src/client/client.js";
import { murmur, type Running, start, temporaryFolder } from "../cli/harness.js";
import { eventually, thinkTime } from "../eventually.js";
import { DETECTS_FAILURES, PATIENCE_MS } from "../patience.js";
import { startCluster } from "../patient-cluster.js";

const WRITERS = 8;
const KEYS_OF_WRITER = 150;

/** What a reader has made of the changes. Each value is the number of its write, which rises for each key. */
class Mirror {
  readonly values = new Map<string, number>();
  readonly wentBack: string[] = [];
  resets = 0;
  private readonly highest = new Map<string, number>();

  apply({ kind, key = "", value }: { kind: string; key?: string; value?: number | undefined }): void {
    if (kind === "reset") {
      this.resets++;
      this.values.clear();
    }
    if (kind === "delete") this.values.delete(key);
    if (kind !== "put" || value === undefined) return;
    if (value < (this.highest.get(key) ?? 0)) this.wentBack.push(key);
    this.highest.set(key, value);
    this.values.set(key, value);
  }
}

/** Writers that each put and delete keys of their own, at QUORUM and at ONE. */
class Load {
  acknowledged = 0;
  private wanted = 0;
  private isStopped = false;
  private readonly writers: Promise<void>[];

  constructor(private readonly bucket: Bucket) {
    this.writers = Array.from({ length: WRITERS }, (_, writer) => this.write(writer));
  }

  /** Resolves when so many further writes are acknowledged. */
  async goOn(writes = 400): Promise<void> {
    this.wanted = this.acknowledged + writes;
    await eventually(() => this.acknowledged >= this.wanted);
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    await Promise.all(this.writers);
  }

  private async write(writer: number): Promise<void> {
    let number = 0;
    while (!this.isStopped) {
      // Every other key is written only once, so that no later write makes up for a change that was missed.
      const key = ++number % 2 === 0 ? `once ${writer} ${number}` : `often ${writer} ${number % KEYS_OF_WRITER}`;
      const options = { consistency: key.startsWith("once") && number % 8 === 0 ? "ONE" : "QUORUM" };
      const written = number % 7 === 0 ? this.bucket.delete(key, options) : this.bucket.put(key, number, options);
      if (await written.then(Boolean, () => false)) this.acknowledged++;
      if (this.acknowledged >= this.wanted) await thinkTime();
    }
  }
}

test("mirrors equal the export after kills, a new disk, a growth and restarts of the readers", async (context) => {
  const cluster = await startCluster({ partitions: 16 }, DETECTS_FAILURES);
  context.after(() => cluster.stop());
  const db = new MurmurClient({ nodes: cluster.urls, timeoutMs: PATIENCE_MS });
  context.after(() => db.close());
  const orders = db.bucket("orders");
  const config = ["--config", cluster.file];
  const load = new Load(orders);
  context.after(() => load.stop());
  await load.goOn();
  await eventually(async () => (await murmur(["bucket", "set", "orders", "--feed", "on", ...config])).code === 0);

  const ofClient = new Mirror();
  let cursor = "start";
  const startReader = () => {
    const stop = new AbortController();
    const read = async () => {
      for await (const change of orders.changes<number>({ after: cursor, signal: stop.signal, onError() {} })) {
        ofClient.apply(change);
        cursor = change.cursor;
      }
    };
    const ended = read().catch((error: Error) => error);
    return async () => {
      stop.abort();
      assert.equal(await ended, stop.signal.reason);
    };
  };
  const ofCommand = new Mirror();
  const words = ["changes", "orders", "--cursor-file", join(temporaryFolder(), "cursor"), ...config];
  const applyLines = (text: string) => {
    // A killed command may have printed half a line.
    for (const line of text.split("\n").slice(0, -1)) ofCommand.apply(JSON.parse(line));
  };
  const kill = async ({ process, ended }: Running) => {
    process.kill("SIGKILL");
    const { code, stdout, stderr } = await ended;
    assert.equal(code, null, stderr);
    applyLines(stdout);
  };
  applyLines((await murmur(words)).stdout);
  let command = start([...words, "--follow"]);
  context.after(() => command.process.kill("SIGKILL"));
  let stopReader = startReader();
  await eventually(() => ofClient.values.size > 0);

  await cluster.kill("n1");
  await load.goOn();
  await cluster.start();
  await stopReader();
  await kill(command);
  await cluster.kill("n2");
  await cluster.wipe("n2");
  await load.goOn();
  command = start([...words, "--follow"]);
  await cluster.start();
  stopReader = startReader();
  await cluster.add();
  await load.goOn();
  await cluster.drain("n3");
  await load.goOn();
  await load.stop();
  await cluster.start();
  await kill(command);

  const differences = async () => {
    const exported = await murmur(["export", "orders", "--consistency", "ALL", ...config]);
    const records = exported.stdout
      .split("\n")
      .slice(0, -1)
      .map((line) => JSON.parse(line));
    const expected = new Map<string, number>(records.map(({ key, value }) => [key, value]));
    applyLines((await murmur(words)).stdout);
    const differing = ({ values }: Mirror) =>
      [...new Set([...expected.keys(), ...values.keys()])].filter((key) => expected.get(key) !== values.get(key));
    return { keys: expected.size, client: differing(ofClient), command: differing(ofCommand) };
  };
  const { keys } = await eventually(differences, (all) => all.keys > 0 && all.client.length + all.command.length === 0);
  await stopReader();
  context.diagnostic(`${load.acknowledged} writes, ${keys} keys`);
  for (const { resets, wentBack } of [ofClient, ofCommand])
    assert.deepEqual({ resets, wentBack }, { resets: 1, wentBack: [] });
});
