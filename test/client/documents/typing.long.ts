/**
 * Ten writers type into one document through three servers of Hocuspocus, while servers and nodes are killed and cut off.
 * After each fault the store itself is read: writers that connect again send everything again, which would hide a loss.
 *
 * For a longer run: MURMUR_TYPING_ROUNDS=5 MURMUR_TYPING_NODES=5 MURMUR_BACKUPS_APART_MS=60000.
 */
import assert from "node:assert/strict";
import { type ChildProcess, fork } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { after, test } from "node:test";
import * as Y from "yjs";
import { MurmurClient } from "../../../src/client/client.js";
import { retryInOutage } from "../../../src/client/documents/retry.js";
import { YjsStore } from "../../../src/client/documents/yjs.js";
import { SimRandom } from "../../../src/sim/random.js";
import { murmur, temporaryFolder } from "../../cli/harness.js";
import { FAIR, Wire } from "../../cluster/torture/proxy.js";
import { eventually } from "../../eventually.js";
import { DETECTS_FAILURES } from "../../patience.js";
import { startCluster } from "../../patient-cluster.js";
import { SEED } from "../../seed.js";
import { BUCKETS, Typist, textOf } from "./harness.js";

const { MURMUR_TYPING_ROUNDS = "1", MURMUR_TYPING_NODES = "3", MURMUR_BACKUPS_APART_MS = "0" } = process.env;
const NAME = "novel";
const KEYSTROKE_MS = 20;
const random = new SimRandom(SEED);
const below = (bound: number) => random.u32() % bound;

// After a restore agreed buckets wait for a multiple of this limit.
const limits = { clockSkewMsMax: 1000 };
const cluster = await startCluster(
  { nodes: Number(MURMUR_TYPING_NODES), buckets: BUCKETS, durability: "os", limits },
  DETECTS_FAILURES,
);
const client = new MurmurClient({ nodes: cluster.urls, timeoutMs: 10_000 });
const store = new YjsStore({ client });

/** It reaches the nodes through proxies, so that it can be cut off. */
class Served {
  url: string | undefined;
  private process: ChildProcess | undefined;
  private readonly weather = { ...FAIR };
  private readonly wires = cluster.urls.map((url) => new Wire(Number(new URL(url).port), this.weather, this.weather));
  private readonly ports = Promise.all(this.wires.map((wire) => wire.listen()));

  async start(): Promise<void> {
    const urls = (await this.ports).map((port) => `http://127.0.0.1:${port}`);
    this.process = fork(new URL("server-process.js", import.meta.url), urls);
    [this.url] = await once(this.process, "message");
  }

  async kill(): Promise<void> {
    this.url = undefined;
    if (this.process?.kill("SIGKILL")) await once(this.process, "exit");
  }

  cut(isCut: boolean): void {
    this.weather.isCut = isCut;
    for (const wire of this.wires) wire.onWeather();
  }

  async close(): Promise<void> {
    await this.kill();
    await Promise.all(this.wires.map((wire) => wire.close()));
  }
}

const servers = [new Served(), new Served(), new Served()];
await Promise.all(servers.map((server) => server.start()));
const typists = Array.from({ length: 10 }, () => new Typist(NAME));
const may = { type: true, connect: true };
let rotation = 0;

/** Connects as a load balancer would. Some keystrokes are pasted lines, so that the document is folded often. */
const typing = setInterval(() => {
  const urls = servers.flatMap(({ url }) => url ?? []);
  for (const typist of may.connect ? typists : []) {
    if (typist.state === "away" && urls.length > 0) typist.connect(urls[rotation++ % urls.length] as string);
  }
  if (!may.type) return;
  const { text } = typists[below(typists.length)] as Typist;
  if (text.length > 0 && below(10) === 0) text.delete(below(text.length), 1);
  else text.insert(below(text.length + 1), "abcdefgh ".charAt(below(9)).repeat(below(5) === 0 ? 1000 : 1));
}, KEYSTROKE_MS);

after(async () => {
  clearInterval(typing);
  await Promise.all([client.close(), ...servers.map((server) => server.close())]);
  await cluster.stop();
});

const acks = () => typists.reduce((sum, typist) => sum + typist.acks, 0);
const acknowledged = () => typists.map((typist) => typist.acknowledged);

async function typeOn(keystrokes = 30): Promise<void> {
  const enough = acks() + keystrokes;
  await eventually(() => acks() >= enough);
}

async function assertStored(clocks: readonly number[], when: string): Promise<void> {
  const doc = new Y.Doc();
  const endMs = performance.now() + 120_000;
  await retryInOutage(
    () => store.load(NAME, doc),
    () => performance.now() < endMs,
  );
  const missing = typists.map(
    ({ doc: { clientID } }, index) => (clocks[index] as number) - Y.getState(doc.store, clientID),
  );
  assert.ok(Math.max(...missing) <= 0, `${when}, the store lacks acknowledged characters of each writer: ${missing}`);
}

async function audited(when: string, fault: () => Promise<unknown>): Promise<void> {
  may.connect = false;
  await fault();
  await assertStored(acknowledged(), when);
  may.connect = true;
  await typeOn();
}

test("no acknowledged keystroke is lost, and all end with the same text", async (context) => {
  await typeOn();
  for (let round = 0; round < Number(MURMUR_TYPING_ROUNDS); round++) {
    const [server, other] = [servers[round % 3], servers[(round + 1) % 3]] as [Served, Served];
    const ids = cluster.nodes.map(({ id }) => id);
    const [node] = ids.splice(round % ids.length, 1) as [string];
    await audited("after the kill of a server", () => server.kill());
    await audited("after the kill of a node", () => cluster.kill(node));
    await Promise.all([server.start(), cluster.start()]);
    await audited("after the kill of a server that was cut off", async () => {
      other.cut(true);
      await eventually(() => typists.some((typist) => typist.url === other.url && !typist.isIdle));
      await typeOn(10);
      await other.kill();
      other.cut(false);
    });
    await Promise.all([other.start(), cluster.partition([node], ids)]);
    await audited("while a node and a server are cut off", async () => server.cut(true));
    server.cut(false);
    await cluster.heal();
    // All connect anew, so that each server has writers in the next round.
    for (const typist of typists) typist.leave();
    await typeOn();
  }
  may.type = false;
  await eventually(() => typists.every((typist) => typist.isIdle));
  const text = textOf(await store.load(NAME));
  await eventually(() => typists.every(({ doc }) => textOf(doc) === text));
  const { value } = await client.bucket("folded").get<Uint8Array>(NAME, { sort: "head" });
  const folds = Number(/"generation":(\d+)/.exec(Buffer.from(value ?? "").toString())?.[1]);
  assert.ok(folds > 0, "the document was folded");
  context.diagnostic(`acknowledged: ${acks()}, characters: ${text.length}, folds: ${folds}`);
});

test("a restore from backups of different moments has all that was acknowledged before the first", async (context) => {
  const folder = join(temporaryFolder(), "backups");
  const command = async (...words: string[]) => {
    const { code, stderr } = await murmur([...words, "--config", cluster.file]);
    assert.equal(code, 0, stderr);
  };
  may.type = true;
  await typeOn();
  const before = acknowledged();
  context.diagnostic(`acknowledged before the first backup: ${acks()}`);
  for (const { id } of cluster.nodes) {
    const nextMs = performance.now() + Number(MURMUR_BACKUPS_APART_MS);
    await command("backup", folder, id);
    if (id === cluster.nodes.at(-1)?.id) break;
    await typeOn(90);
    await eventually(() => performance.now() >= nextMs, Number.POSITIVE_INFINITY);
  }
  clearInterval(typing);
  await Promise.all([...servers.map((server) => server.kill()), ...cluster.nodes.map(({ id }) => cluster.kill(id))]);
  await command("restore", folder, "--replace");
  await cluster.start();
  await assertStored(before, "after the restore");
});
