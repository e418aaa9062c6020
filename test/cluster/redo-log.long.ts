/** The redo log of real nodes: what a hold, a damaged log or store, and the last release make of it. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { ALL_RECORDS } from "../../src/core/replica/storage-keys.js";
import { connectReader } from "../../src/machine/storage/open.js";
import { Table } from "../../src/machine/storage/table.js";
import { eventually } from "../eventually.js";
import { eachOf, ProcessCluster } from "../process-cluster.js";
import { packageOf, RELEASES, type Release, reasonToSkip } from "./upgrade/releases.js";

const KEYS = Array.from({ length: 300 }, (_, index) => `key-${index}`);
const LAST_RELEASE = RELEASES.at(-1) as Release;

async function start(context: TestContext, nodes: number) {
  const cluster = await ProcessCluster.create({ nodes });
  context.after(() => cluster.close());
  await cluster.startAll();
  return {
    cluster,
    file: join(cluster.dataOf("n1"), "store.db"),
    putAll: (keys: readonly string[], text = "") =>
      eachOf(keys, 16, async (key) => {
        assert.equal((await cluster.put("n1", "b", key, `${key}${text}`, "?w=ALL&timeout=20s")).status, 204);
      }),
    assertValue: (key: string, expected: string) =>
      eventually(
        () => cluster.get("n1", "b", key, "?r=ALL&timeout=20s"),
        ({ status, body }) => status === 200 && String(body) === expected,
      ),
    untilMetric: (line: string) =>
      eventually(async () => String((await cluster.call("GET", "n1", "/metrics")).body).includes(line)),
  };
}

test("during a hold, store.db alone has every acknowledged write", async (context) => {
  const { cluster, file, putAll } = await start(context, 1);
  const recordsInFile = () => {
    using reader = connectReader(file);
    return new Table(reader).scan(ALL_RECORDS.from, ALL_RECORDS.to, 1000, Infinity).length;
  };
  await putAll(KEYS.slice(0, 5));
  assert.equal((await cluster.call("PUT", "n1", "/v1/backup-hold")).status, 200);
  assert.equal(recordsInFile(), 5);
  await putAll(KEYS.slice(5, 10));
  assert.equal(recordsInFile(), 10);
});

test("a node whose log is gone begins a new incarnation, and gets its writes from its peers", async (context) => {
  const { cluster, file, putAll, assertValue, untilMetric } = await start(context, 3);
  await putAll(KEYS);
  await cluster.kill("n1");
  rmSync(`${file}-redo`);
  const backup = await cluster.command(["backup", join(cluster.folder, "backups"), "n1"]);
  assert.equal(backup.code, 1);
  assert.match(backup.err, /n1: its redo log is missing or unreadable, so its last writes may be missing/);
  await cluster.start("n1");
  await untilMetric("murmur_incarnations_total 1");
  for (const key of KEYS) await assertValue(key, key);
});

test("a lone node whose store cannot take its log starts, and keeps those writes through a rebuild", async (context) => {
  const { cluster, file, putAll, assertValue, untilMetric } = await start(context, 1);
  await putAll(KEYS, ".".repeat(100));
  let warmUpPuts = 0;
  // The kill has to come before SQLite's commit, which a busy machine may prevent.
  await eventually(async () => {
    await cluster.kill("n1", "SIGTERM");
    await cluster.start("n1");
    // A start is followed by synced writes of the cluster log, which take all earlier writes into SQLite's commit.
    warmUpPuts += 20;
    for (let put = 0; put < warmUpPuts; put++) await putAll(["warm-up"]);
    const text = ` new ${Date.now()}`;
    await putAll(["key-150"], text);
    await cluster.kill("n1");
    if (!readFileSync(`${file}-wal`).includes(text)) return true;
    await cluster.start("n1");
    return false;
  });
  const database = readFileSync(file);
  for (let at = 0; at < database.length; at += 4096) {
    const page = database.subarray(at, at + 4096);
    if (page[0] === 0x0a && page.includes("key-150")) page.fill(0xff);
  }
  writeFileSync(file, database);

  await cluster.start("n1");
  await untilMetric('murmur_store_rebuilds_total{end="complete"} 1');
  await eventually(async () => String((await cluster.get("n1", "b", "key-150")).body).startsWith("key-150 new"));
  await putAll(["after"]);
  await assertValue("after", "after");
});

test("the last release refuses the store of a killed node, until upgrade-store has folded its log", {
  skip: reasonToSkip(LAST_RELEASE) ?? false,
}, async (context) => {
  const { cluster, putAll, assertValue } = await start(context, 1);
  await putAll(KEYS);
  await cluster.kill("n1");
  const old = (...words: string[]) =>
    spawnSync(process.execPath, [join(packageOf(LAST_RELEASE), "dist/src/cli/main.js"), ...words], {
      cwd: cluster.folder,
      encoding: "utf8",
      timeout: 120_000,
    });

  const refused = old("node", "n1");
  assert.equal(refused.status, 1);
  assert.match(refused.stdout + refused.stderr, /has format 1009.*start the version of MurmurDB that wrote it/s);
  assert.match((await cluster.command(["upgrade-store"])).out, /n1 has format 9, and no longer needs its redo log/);
  assert.match(old("buckets").stdout, /\b300\b/);
  await cluster.start("n1");
  await assertValue("key-299", "key-299");
});
