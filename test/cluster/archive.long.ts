/** The archive with real processes: a killed node, the loss of all nodes and disks, and a folder that hangs. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { instantText, restorablePeriods } from "../../src/cli/stores/as-of.js";
import { ARCHIVE_STEP_MS, nextCutMs } from "../../src/core/config/archive.js";
import { eventually, thinkTime } from "../eventually.js";
import { DETECTS_FAILURES } from "../patience.js";
import { ProcessCluster } from "../process-cluster.js";

const lines = [
  "durability: os",
  "archive: { folder: ./archive, backups: false }",
  "buckets: { accounts: { writes: agreed } }",
  "limits: { clockSkewMsMax: 2000 }",
];
const cluster: ProcessCluster = await ProcessCluster.create({ nodes: 3, lines, pace: DETECTS_FAILURES });
after(() => cluster.close());
const backups = join(cluster.folder, "backups");

/** Each write has a key of its own, which is its index here. One that has failed never ends. */
const history: { readonly beganMs: number; endedMs: number }[] = [];

async function command(...words: string[]): Promise<{ out: string; err: string }> {
  const ran = await cluster.command(words);
  assert.equal(ran.code, 0, ran.err);
  return ran;
}

const latestMs = () => restorablePeriods(backups).at(-1)?.toMs ?? 0;
const hasFile = (node: string, atMs: number) =>
  readdirSync(join(cluster.folder, "archive/test", node), { recursive: true }).some((name) =>
    String(name).endsWith(`-${atMs}.gz`),
  );

/** Writes keys, and gives two accounts the same value, until a new cut can be restored. Returns that cut. */
async function writeAcrossCut(earliestMs = 0): Promise<number> {
  const cutMs = nextCutMs(Math.max(earliestMs, Date.now() + 1000));
  await eventually(async () => {
    const write = { beganMs: Date.now(), endedMs: Number.POSITIVE_INFINITY };
    const key = String(history.push(write) - 1);
    if ((await cluster.put("n1", "orders", key, key, "?w=QUORUM")).status < 300) write.endedMs = Date.now();
    const writes = ["a", "b"].map((account) => ({ bucket: "accounts", key: account, json: key }));
    await cluster.call("POST", "n2", "/v1/transaction", Buffer.from(JSON.stringify({ writes })), {
      "content-type": "application/json",
    });
    await thinkTime();
    return latestMs() >= cutMs;
  }, 120_000);
  return latestMs();
}

async function exported(bucket: string, atMs?: number): Promise<Record<string, string>[]> {
  const source = atMs === undefined ? [] : ["--from-backup", backups, "--as-of", instantText(atMs)];
  const { out } = await command("export", bucket, ...source);
  return out.split("\n").flatMap((line) => (line === "" ? [] : JSON.parse(line)));
}

async function assertState(atMs: number, source: "archive" | "cluster"): Promise<void> {
  const read = (bucket: string) => exported(bucket, source === "archive" ? atMs : undefined);
  const keys = new Set((await read("orders")).map(({ key }) => Number(key)));
  assert.ok(keys.size > 0);
  for (const [key, { beganMs, endedMs }] of history.entries()) {
    if (endedMs < atMs) assert.ok(keys.has(key), `${key} is lost`);
    if (beganMs >= atMs) assert.ok(!keys.has(key), `${key} was written later`);
  }

  const [a, b] = (await read("accounts")).map(({ key: _, ...content }) => content);
  assert.ok(a !== undefined);
  assert.deepEqual(a, b);
}

async function loseAllAndRestore(asOf: string): Promise<string> {
  await cluster.killAll();
  rmSync(join(cluster.folder, "data"), { recursive: true });
  const { err } = await command("restore", backups, "--as-of", asOf);
  await cluster.startAll();
  return err;
}

const status = async () => (await cluster.command(["status"])).out.replace(/\s+/g, " ");
let firstMs: number;

test("a cut has the writes before it and none after it, also across an orderly restart", async () => {
  await cluster.initArchive();
  await cluster.startAll();
  assert.match(await status(), /archive of n1, n2 and n3 is new/);
  await command("backup", backups);
  const backedUpMs = Date.now();
  await cluster.kill("n2", "SIGTERM");
  await cluster.startAll();
  assert.doesNotMatch(await status(), /The archive/);

  firstMs = await writeAcrossCut(backedUpMs + ARCHIVE_STEP_MS);
  await eventually(() => hasFile("n3", firstMs));
  await assertState(firstMs, "archive");
  const metrics = String((await cluster.call("GET", "n1", "/metrics")).body);
  assert.match(metrics, /^murmur_archive_needs_backup\S* 0$/m);
  assert.match(metrics, /^murmur_backup_age_seconds\S* \d+$/m);
});

test("kill -9 of one node makes no later time unrestorable", async () => {
  await cluster.kill("n3");
  await assertState(await writeAcrossCut(), "archive");
  await cluster.startAll();
  assert.match(await status(), /archive of n3 is new or had a gap/);
  assert.equal(restorablePeriods(backups).length, 1);
});

test("after all nodes and disks are lost, the last cut is restored, and so is an earlier one", async () => {
  const lastMs = await writeAcrossCut();
  assert.match(await loseAllAndRestore("latest"), /n3 gets an empty store/);
  assert.ok(latestMs() >= lastMs);
  await assertState(latestMs(), "cluster");
  assert.doesNotMatch(await status(), /lost/);

  assert.doesNotMatch(await loseAllAndRestore(instantText(firstMs)), /empty store/);
  await assertState(firstMs, "cluster");
});

test("a node whose folder hangs serves, says so, and can be stopped", {
  skip: process.platform === "win32",
}, async () => {
  const cutMs = nextCutMs(Date.now());
  await eventually(() => hasFile("n1", cutMs));
  const runs = join(cluster.folder, "archive/test/n1");
  const draft = join(runs, readdirSync(runs).sort().at(-1) as string, "unfinished");
  await eventually(() => !existsSync(draft));
  // Opening a pipe that nobody reads blocks, as a lost mount does.
  execFileSync("mkfifo", [draft]);
  await eventually(
    async () => /slow or hung/.test(String((await cluster.call("GET", "n1", "/v1/cluster")).body)),
    120_000,
  );

  assert.match(await status(), /archive of n1 is not written \(its folder is slow or hung\)/);
  await eventually(async () => (await cluster.put("n1", "orders", "late", "x", "?w=ALL")).status < 300);
  await cluster.kill("n1", "SIGTERM");
});
