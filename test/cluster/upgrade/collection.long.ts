/** Tombstone collection in the stores of 0.3.0, which have no schedule, and after a restore. */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { MurmurClient } from "../../../src/client/client.js";
import type { TestCluster } from "../../../src/testing/test-cluster.js";
import { murmur, temporaryFolder } from "../../cli/harness.js";
import { eventually } from "../../eventually.js";
import { createCluster } from "../../unstarted-cluster.js";
import { fileOf, moduleOf, RELEASES, type Release, reasonToSkip } from "./releases.js";

const release = RELEASES.find(({ hasTransactions }) => hasTransactions) as Release;
const skip = reasonToSkip(release) ?? false;

const BUCKETS = { plain: {}, followed: { feed: true, indexes: { byOwner: ["owner"] } } };
const LIMITS = { writeAgeMsMax: 2000, hintAgeMsMax: 2000, clockSkewMsMax: 300, tombstoneCollectionIntervalMs: 100 };
const VALUE = { owner: "a", text: "x".repeat(2000) };
/** With so many keys of each kind, every node leads some. */
const KEYS = 12;

/** Repeats a call, which fails while a node starts, or while a busy machine makes one look down. */
const untilDone = (call: () => Promise<unknown>) =>
  eventually(
    () => call().catch((error) => error),
    (answer) => !(answer instanceof Error),
  );

async function writeDying(db: MurmurClient, round: string, consistency: "QUORUM" | "ALL" = "QUORUM"): Promise<void> {
  for (const bucket of Object.keys(BUCKETS).map((name) => db.bucket(name))) {
    const writeBoth = async (_: unknown, index: number) => {
      await untilDone(() => bucket.put(`expired ${round} ${index}`, VALUE, { ttl: "1s", consistency }));
      await untilDone(() => bucket.put(`deleted ${round} ${index}`, VALUE, { consistency }));
      await untilDone(() => bucket.delete(`deleted ${round} ${index}`, { consistency }));
    };
    await Promise.all(Array.from({ length: KEYS }, writeBoth));
  }
}

function metricOfAll({ urls }: TestCluster, name: string): Promise<number[]> {
  const pattern = new RegExp(`^${name} (\\d+)`, "m");
  return Promise.all(urls.map(async (url) => Number(pattern.exec(await (await fetch(`${url}/metrics`)).text())?.[1])));
}

/** Waits until each node has only the living key of each bucket. */
async function allCollected(cluster: TestCluster, db: MurmurClient): Promise<void> {
  await eventually(
    () => metricOfAll(cluster, "murmur_rows"),
    (rows) => rows.every((count) => count === Object.keys(BUCKETS).length),
  );
  for (const name of Object.keys(BUCKETS)) {
    await untilDone(async () => assert.deepEqual((await db.bucket(name).get("living")).value, VALUE));
  }
}

/** The deletes of expiring keys in the feed while `act` runs. Neither expiry nor stripping nor collection is a change. */
async function falseDeletesDuring(db: MurmurClient, act: () => Promise<void>): Promise<string[]> {
  const bucket = db.bucket("followed");
  const seen: string[] = [];
  const read = async () => {
    for await (const change of bucket.changes({ after: "now", onError() {} })) {
      seen.push("key" in change ? `${change.kind} ${change.key}` : change.kind);
      if (seen.at(-1) === "delete end") return;
    }
  };
  const actAndEnd = async () => {
    await eventually(() => seen.length > 0);
    await act();
    await untilDone(() => bucket.delete("end"));
  };
  await Promise.all([read(), actAndEnd()]);
  return seen.filter((change) => change.startsWith("delete expired"));
}

test("what 0.3.0 has left is collected, and so is what a restore brings", { skip }, async (context) => {
  const { cluster, nodes } = await createCluster({
    buckets: BUCKETS,
    limits: LIMITS,
    partitions: 4,
    deadlineMs: 120_000,
  });
  context.after(() => cluster.stop());
  // That release has other names for these limits. With their defaults it collects nothing during the test.
  const file = JSON.parse(readFileSync(cluster.file, "utf8"));
  const limits = { ...file.limits, writeAgeMsMax: undefined, tombstoneCollectionIntervalMs: undefined };
  writeFileSync(cluster.file, JSON.stringify({ ...file, limits }));
  for (const node of nodes) node.launch = { processFile: fileOf(release, "node-process.js") };
  await cluster.start();
  const { MurmurClient: OldClient } = await moduleOf<{ MurmurClient: typeof MurmurClient }>(release, "client.js");
  const oldDb = new OldClient({ nodes: cluster.urls, timeoutMs: 30_000 });
  context.after(() => oldDb.close());
  for (const name of Object.keys(BUCKETS)) await untilDone(() => oldDb.bucket(name).put("living", VALUE));
  await writeDying(oldDb, "old", "ALL");

  for (const node of nodes) node.launch = undefined;
  for (const { id } of nodes) await cluster.drain(id);
  writeFileSync(cluster.file, JSON.stringify(file));
  await cluster.start();
  const db = new MurmurClient({ nodes: cluster.urls, timeoutMs: 30_000 });
  context.after(() => db.close());
  await allCollected(cluster, db);

  await writeDying(db, "new", "ALL");
  assert.deepEqual(await falseDeletesDuring(db, () => allCollected(cluster, db)), []);
  assert.ok((await metricOfAll(cluster, "murmur_stripped_values_total")).some((count) => count > 0));

  const backups = join(temporaryFolder(), "backups");
  const run = async (...words: string[]) => {
    const { code, stderr } = await murmur([...words, "--config", cluster.file]);
    assert.equal(code, 0, stderr);
  };
  await writeDying(db, "restored");
  await run("backup", backups);
  for (const { id } of nodes) await cluster.kill(id);
  for (const { id } of nodes) await cluster.wipe(id);
  await run("restore", backups);
  await cluster.start();
  await allCollected(cluster, db);
});
