/** Long arrays in indexes: the limit of writes, longer arrays that exist anyway, and stores of release 0.11.0. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { BucketConfig } from "../../../src/core/config/cluster.js";
import { INDEX_ELEMENTS_MAX } from "../../../src/core/config/index-definition.js";
import type { Put } from "../../../src/core/crdt/operation.js";
import { IndexEntries, keyAt } from "../../../src/core/indexes/index-entries.js";
import { ownRecord, readOwnRecord } from "../../../src/core/replica/storage-keys.js";
import { bytesToMapKey, textOf } from "../../../src/util/bytes.js";
import { IndexedCluster, putOf } from "../indexed-cluster.js";

const group = (length: number) => ({ members: Array.from({ length }, (_, n) => n) });
const groupsOf = (cluster: IndexedCluster, member: number) => cluster.keys({ query: { equal: [member] } });

test("a value stays in its index when its array grows to the limit, and a longer stored one is found too", () => {
  const cluster = new IndexedCluster({ nodes: 1 });
  cluster.put("before", group(INDEX_ELEMENTS_MAX + 1));
  cluster.build(["members[]"]);
  for (const length of [256, 257, INDEX_ELEMENTS_MAX]) {
    cluster.put("staff", group(length));
    assert.deepEqual(groupsOf(cluster, length - 1).sort(), ["before", "staff"]);
  }
  assert.deepEqual(groupsOf(cluster, INDEX_ELEMENTS_MAX), ["before"]);
  const [status] = cluster.member("n1").indexStatus();
  assert.deepEqual([status?.entries, status?.unindexed], [2, 0]);
  cluster.put("before", group(1));
  cluster.put("staff", undefined);
  cluster.awaitRightEntries();
  assert.equal(cluster.entriesAt("n1").length, 1);
});

test("a put, an item of a batch and a transaction are refused for a longer array, but not for other large values", () => {
  const cluster = new IndexedCluster({ nodes: 1 }, { isAgreed: true }).build(["name", "members[]"]);
  const tooLong = putOf("long", group(INDEX_ELEMENTS_MAX + 1));
  const allowed = putOf("other", { guests: group(INDEX_ELEMENTS_MAX + 1).members });
  const batch = cluster.batch("n1", { reads: [], writes: [allowed, tooLong] });
  const writes = [putOf("small", { name: "a", ...group(1) }), tooLong].map((each) => ({ ...each, op: each.op as Put }));
  const transaction = cluster.outcomeOf((done) =>
    cluster.member("n1").transact({ writes, checks: [], timeoutMs: 2000 }, done),
  );
  for (const outcome of [cluster.write("n1", tooLong), batch.writes[1], transaction]) {
    assert.match(JSON.stringify(outcome), /"too-large".*the array members has 10001 elements, and the index byN takes/);
  }
  assert.equal(batch.writes[0]?.ok, true);
  assert.deepEqual(cluster.keys(), []);
});

/** Stops a node, and leaves its store as release 0.11.0 does: without these entries, and with its own progress. */
function leaveAsEarlierRelease(cluster: IndexedCluster, node: string, key: string): void {
  const progress = readOwnRecord(cluster.storage(node), keyAt(1)) as Uint8Array;
  const entries = cluster.entriesAt(node).filter((entry) => Buffer.from(entry).includes(key));
  assert.ok(entries.length > 256);
  cluster.crash(node);
  cluster.disk(node).write(new Map(entries.map((entry) => [bytesToMapKey(entry), { key: entry, value: undefined }])));
  cluster.disk(node).write(new Map([[bytesToMapKey(keyAt(1)), ownRecord(keyAt(1), progress.subarray(0, -1))]]));
}

const KINDS: Readonly<Record<string, Partial<BucketConfig>>> = { register: {}, agreed: { isAgreed: true } };
for (const [kind, settings] of Object.entries(KINDS)) {
  test(`the long arrays that release 0.11.0 has left out are added while queries go on: ${kind}`, () => {
    const cluster = new IndexedCluster({}, settings).build(["members[]"]);
    cluster.put("short", group(3));
    cluster.put("long", group(300));
    cluster.run(1000);
    for (const node of cluster.ids) {
      leaveAsEarlierRelease(cluster, node, "long");
      cluster.start(node);
      assert.ok(cluster.isBuiltAt(node));
      // The walk also goes on after a further restart.
      cluster.run(1);
      cluster.crash(node, "kept");
      cluster.startAll(3000);
      assert.ok(groupsOf(cluster, 0).includes("short"));
    }
    assert.deepEqual(groupsOf(cluster, 299), ["long"]);
    cluster.awaitRightEntries(0);
  });
}

test("neither a check of the index nor a range reads a long array once for each element", (context) => {
  const cluster = new IndexedCluster({ nodes: 1 }).build(["members[]"]);
  for (const key of ["a", "b"]) cluster.put(key, { ...group(1000), padding: "x".repeat(10_000) });
  const page = cluster.page({ query: { from: 0 } });
  assert.ok(page.ok && page.rounds < 10, JSON.stringify(page.ok && page.rounds));
  assert.deepEqual(page.items.map(({ key }) => textOf(key)).sort(), ["a", "b"]);

  // The check still finds an entry that the array no longer has.
  const last = cluster.entriesAt("n1").slice(-2);
  const surplus = new Map(last.map((key) => [bytesToMapKey(key), { key, value: cluster.disk("n1").peek(key) }]));
  for (const key of ["a", "b"]) cluster.put(key, group(999));
  cluster.disk("n1").write(surplus);
  const { mock } = context.mock.method(IndexEntries.prototype, "valuesOf");
  cluster.member("n1").repair({ isCheck: false, bucket: undefined });
  cluster.awaitRightEntries();
  assert.ok(mock.callCount() < 20, `${mock.callCount()} reads`);
});

test("a query of an array needs no second round trip for large values, however many of their elements match", () => {
  const cluster = new IndexedCluster().build(["members[]"]);
  for (const key of ["a", "b"]) cluster.put(key, { ...group(3), padding: "x".repeat(10_000) }, { level: "ALL" });
  for (const query of [{ equal: [1] }, { from: 0 }]) assert.deepEqual(cluster.keys({ query }).sort(), ["a", "b"]);
  assert.equal(cluster.meter("n1").sum("murmur_index_reads_total"), 0);
});

test("values that would fill a replica's page do not make a range take a round for each element", () => {
  const cluster = new IndexedCluster({ nodes: 1, limits: { rangeBytesMax: 2 ** 16 } }).build(["members[]"]);
  for (const key of ["a", "b", "c"]) cluster.put(key, { ...group(300), padding: "x".repeat(40_000) });
  const page = cluster.page({ query: { from: 0 } });
  assert.ok(page.ok && page.rounds < 10, JSON.stringify(page.ok && page.rounds));
  assert.equal(page.items.length, 3);

  // One element matches each value only once, so all values come with their hits.
  const reads = cluster.meter("n1").sum("murmur_index_reads_total");
  assert.deepEqual(groupsOf(cluster, 7).sort(), ["a", "b", "c"]);
  assert.equal(cluster.meter("n1").sum("murmur_index_reads_total"), reads);
});
