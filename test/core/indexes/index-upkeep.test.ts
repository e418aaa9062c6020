/** The building, checking and dropping of secondary indexes at each node. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { ALL_INDEXES, expiryOfEntry } from "../../../src/core/indexes/index-entries.js";
import { LATELY_MS } from "../../../src/core/jobs/client-activity.js";
import type { Write } from "../../../src/core/ports.js";
import { entriesOfBucket } from "../../../src/core/replica/listing/directory-records.js";
import { ALL_RECORDS, SPACE } from "../../../src/core/replica/storage-keys.js";
import { wrongEntryAt } from "../../../src/sim/checkers/index-entries.js";
import { bytesToMapKey, textOf, utf8 } from "../../../src/util/bytes.js";
import { BUCKET, IndexedCluster, putOf } from "../indexed-cluster.js";

const SMALL_SLICES = { limits: { scanRowsMax: 16 } };

const progressAt = (cluster: IndexedCluster, node: string) => cluster.member(node).indexStatus()[0]?.progress ?? 0;

function writeBehindNode(cluster: IndexedCluster, write: Write): void {
  cluster.disk("n1").write(new Map([[bytesToMapKey(write.key), write]]));
}

/** Leaves n1 with one entry too many, one too few, and one that is damaged. */
function withWrongEntries(cluster: IndexedCluster): IndexedCluster {
  const [old, missing, damaged] = cluster.entriesAt("n1") as [Uint8Array, Uint8Array, Uint8Array];
  const surplus = cluster.disk("n1").read(bytesToMapKey(old)) as Write;
  cluster.put("k0", { n: 100 }, { level: "ALL" });
  writeBehindNode(cluster, surplus);
  writeBehindNode(cluster, { key: missing, value: undefined });
  cluster.disk("n1").flip(damaged, 3);
  return cluster;
}

function repair(cluster: IndexedCluster, isCheck: boolean): number | undefined {
  const node = cluster.member("n1");
  assert.ok(node.repair({ isCheck, bucket: undefined }));
  cluster.runUntil(() => node.repairStatus().state === "done");
  return node.repairStatus().found.entry;
}

test("a write that is pending when the index is created gets its entry", () => {
  const cluster = new IndexedCluster({ commitMs: 200 });
  cluster.put("first", { n: 0 });
  cluster.run(300);
  cluster.member("n1").write({ ...putOf("k", { n: 1 }), stampUs: cluster.clock.wallMs() * 1000 }, () => {});
  cluster.run(20);
  assert.equal(cluster.disk("n2").keys(ALL_RECORDS.from, ALL_RECORDS.to, 9).length, 1);
  cluster.build();
  assert.deepEqual(cluster.keys(), ["first", "k"]);
});

test("the index of an empty bucket is built without a walk over the rows of others", () => {
  const cluster = new IndexedCluster({ nodes: 1, ...SMALL_SLICES }).fill(100);
  cluster.alter({ kind: "create-index", bucket: "empty", name: "byN", fields: ["n"] });
  cluster.runUntil(() => progressAt(cluster, "n1") > 0);
  assert.ok(cluster.isBuiltAt("n1"));
});

/** The records that a node's walks have read. */
const walkedAt = (cluster: IndexedCluster) =>
  cluster.meter("n1").value("murmur_job_records_total", { name: "index-walk" });

for (const isAgreed of [false, true]) {
  test(`an index reads no records of other buckets, if they are ${isAgreed ? "agreed" : "ordinary"}`, () => {
    const buckets = { [BUCKET]: { isAgreed }, others: { isAgreed } };
    const cluster = new IndexedCluster({ nodes: 1, newCluster: true, buckets }).fill(10);
    for (let n = 0; n < 300; n++) cluster.put(`other${n}`, { n }, { bucket: "others" });
    assert.equal(cluster.build().entriesAt("n1").length, 10);
    assert.equal(walkedAt(cluster), isAgreed ? 20 : 10);
  });
}

test("a value that is only accepted gets its entry, also if an earlier process has stored it", () => {
  for (const upMs of [undefined, 0, 15_000]) {
    const cluster = new IndexedCluster({ nodes: 1, newCluster: true }, { isAgreed: true }).fill(20);
    cluster.run(1000);
    for (const key of cluster.disk("n1").keys(ALL_RECORDS.from, ALL_RECORDS.to, 20))
      writeBehindNode(cluster, { key, value: undefined });
    if (upMs !== undefined) {
      cluster.crash("n1");
      cluster.start("n1");
      cluster.run(upMs);
    }
    assert.equal(cluster.build().entriesAt("n1").length, 20);
  }
});

test("an index that was built from a damaged key directory is mended when the damage is found", () => {
  const cluster = new IndexedCluster({ nodes: 1, limits: { scrubIntervalMs: 60_000 } }).fill(20);
  cluster.run(30_000);
  const { from, to } = entriesOfBucket(BUCKET);
  const entries = () => cluster.disk("n1").keys(from, to, 20);
  writeBehindNode(cluster, { key: entries()[0] as Uint8Array, value: undefined });
  assert.equal(cluster.build().entriesAt("n1").length, 19);
  cluster.runUntil(() => entries().length === 20, 120_000);
  cluster.awaitRightEntries(3000);
});

test("a bucket without entries in the key directory does not pass for empty", () => {
  const cluster = new IndexedCluster({ nodes: 1, ...SMALL_SLICES }).fill(300).fill(400);
  const { from, to } = entriesOfBucket(BUCKET);
  cluster.runUntil(() => cluster.disk("n1").keys(from, to, 1).length === 0);
  assert.equal(cluster.build().entriesAt("n1").length, 400);
});

test("the building goes on after a restart, and a built index stays built", () => {
  const cluster = new IndexedCluster(SMALL_SLICES).fill(300);
  cluster.create();
  cluster.runUntil(() => progressAt(cluster, "n2") > 0.5);
  cluster.crash("n2");
  cluster.start("n2");
  assert.ok(progressAt(cluster, "n2") > 0.5 && !cluster.isBuiltAt("n2"));
  assert.equal(cluster.meter("n2").value("murmur_indexes_building"), 1);
  cluster.awaitRightEntries();
  assert.equal(cluster.member("n2").indexStatus()[0]?.entries, 300);
  cluster.crash("n2");
  cluster.start("n2");
  assert.ok(cluster.isBuiltAt("n2"));
});

test("values without an entry are counted, and one of them is named", () => {
  const cluster = new IndexedCluster().fill(2);
  cluster.put("odd", { m: 1 }, { level: "ALL" });
  cluster.put("gone", undefined, { level: "ALL" });
  const [status] = cluster.build().member("n1").indexStatus();
  assert.deepEqual([status?.entries, status?.unindexed], [2, 1]);
  assert.equal(textOf(status?.unindexedExample?.key as Uint8Array), "odd");
  const op = { kind: "put", contentType: "text/plain", value: utf8('{"n":1}'), expiresAtMs: undefined } as const;
  cluster.put("text", {}, { op, level: "ALL" });
  const labels = { bucket: BUCKET, index: "byN", reason: "not-json" };
  assert.equal(cluster.meter("n1").sum("murmur_unindexed_values_total", labels), 1);
});

test("the entries of a dropped index are deleted, also if the node restarts meanwhile, and others stay", () => {
  const cluster = new IndexedCluster(SMALL_SLICES).fill(100).build().build(["-n"], "down");
  cluster.alter({ kind: "drop-index", bucket: BUCKET, name: "byN" });
  assert.equal(cluster.refusal(), "no-such-index");
  cluster.runUntil(() => cluster.entriesAt("n2").length < 180);
  cluster.crash("n2");
  cluster.start("n2");
  cluster.awaitRightEntries();
  assert.equal(cluster.keys({ index: "down" }).length, 100);
  cluster.alter({ kind: "drop-index", bucket: BUCKET, name: "down" });
  cluster.run(1000);
  assert.deepEqual(cluster.disk("n1").keys(ALL_INDEXES.from, ALL_INDEXES.to, 1), []);
});

test("a copied store builds its index again", () => {
  const cluster = withWrongEntries(new IndexedCluster().fill(20).build());
  cluster.crash("n1");
  cluster.disk("n1").copy();
  cluster.disk("n1").restore("files");
  cluster.start("n1");
  assert.ok(!cluster.isBuiltAt("n1"));
  cluster.awaitRightEntries();
});

test("the scrubber finds and mends a surplus, a missing and a damaged entry", () => {
  const cluster = withWrongEntries(new IndexedCluster({ limits: { scrubIntervalMs: 5000 } }).fill(20).build());
  cluster.awaitRightEntries();
  cluster.run(100);
  assert.equal(cluster.meter("n1").sum("murmur_scrub_found_total", { kind: "entry" }), 3);
});

test("a check does not postpone the scrub that mends what it has found", () => {
  const cluster = withWrongEntries(new IndexedCluster({ limits: { scrubIntervalMs: 10_000 } }).fill(20).build());
  cluster.run(7000);
  assert.equal(repair(cluster, true), 3);
  cluster.awaitRightEntries(5000);
});

test("the building reads the acceptor's records only for an agreed bucket", (t) => {
  for (const isAgreed of [false, true]) {
    const cluster = new IndexedCluster({ nodes: 1, newCluster: true }, { isAgreed });
    for (let n = 0; n < 260; n++) cluster.put(`k${n}`, { n });
    // The scans of the building are told by their size, which is that of an idle node.
    cluster.run(LATELY_MS);
    const scan = t.mock.method(cluster.storage("n1"), "scan");
    cluster.build();
    const scans = scan.mock.calls.map(({ arguments: [from, , rowsMax] }) => ({ space: from[0], rowsMax }));
    assert.equal(
      scans.some(({ space, rowsMax }) => space === SPACE.agreements && rowsMax === 256),
      isAgreed,
    );
  }
});

test("writes to a bucket whose type cannot have an index do no work for one", () => {
  const cluster = new IndexedCluster({}, { type: "counter" }).build();
  cluster.put("k", undefined, { op: { kind: "add", by: 1 }, level: "ALL" });
  assert.deepEqual(cluster.entriesAt("n1"), []);
  assert.equal(cluster.meter("n1").sum("murmur_unindexed_values_total"), 0);
});

test("a repair mends wrong entries, and a check only counts them", () => {
  const cluster = withWrongEntries(new IndexedCluster().fill(20).build());
  assert.equal(repair(cluster, true), 3);
  assert.notEqual(wrongEntryAt(cluster, "n1"), undefined);
  assert.equal(repair(cluster, false), 3);
  assert.equal(wrongEntryAt(cluster, "n1"), undefined);
  assert.equal(repair(cluster, true), undefined);
});

test("a node whose entries are damaged does not count, and mends them at once", () => {
  for (const damage of ["flip", "flipKey"] as const) {
    const cluster = new IndexedCluster().fill(20).build();
    cluster.disk("n1")[damage](cluster.entriesAt("n1")[3] as Uint8Array, 8 * 20);
    assert.equal(cluster.keys().length, 20);
    assert.equal(cluster.refusal({ level: "ALL" }), "failed");
    cluster.awaitRightEntries();
    assert.equal(cluster.keys({ level: "ALL" }).length, 20);
  }
});

test("an entry that the disk cannot read makes the node rebuild its store, and then its index", () => {
  const cluster = new IndexedCluster().fill(20).build();
  const key = cluster.entriesAt("n1")[3] as Uint8Array;
  cluster.disk("n1").damage(key);
  assert.equal(cluster.keys().length, 20);
  cluster.runUntil(() => cluster.meter("n1").sum("murmur_store_rebuilds_total") > 0);
  assert.ok(!cluster.isBuiltAt("n1"));
  // A real store leaves out what it cannot read when it is rebuilt.
  writeBehindNode(cluster, { key, value: undefined });
  cluster.awaitRightEntries();
});

test("the entries of a damaged row go when it is replaced", () => {
  const cluster = new IndexedCluster().fill(1).build();
  cluster.disk("n1").flip(cluster.disk("n1").keys(ALL_RECORDS.from, ALL_RECORDS.to, 1)[0] as Uint8Array, 200);
  cluster.put("k0", { n: 7 });
  cluster.run(1000);
  cluster.awaitRightEntries();
});

test("the building waits for a damaged row and for room on the disk", () => {
  const cluster = new IndexedCluster().fill(5);
  cluster.disk("n1").flip(cluster.disk("n1").keys(ALL_RECORDS.from, ALL_RECORDS.to, 1)[0] as Uint8Array, 200);
  cluster.disk("n2").hasReserveOnly = true;
  cluster.create();
  cluster.run(5000);
  assert.deepEqual([cluster.isBuiltAt("n1"), cluster.isBuiltAt("n2")], [true, false]);
  assert.ok(cluster.logLines.some((line) => line.includes("n2 the building of the index byN of bucket orders waits")));
  cluster.disk("n2").hasReserveOnly = false;
  cluster.awaitRightEntries();
});

test("an entry expires with the last sibling that has its term", () => {
  const cluster = new IndexedCluster({}, { type: "siblings" }).build();
  const nowMs = cluster.clock.wallMs();
  for (const afterMs of [9000, 5000]) cluster.put("k", { n: 1 }, { expiresAtMs: nowMs + afterMs, level: "ALL" });
  const entry = cluster.disk("n1").read(bytesToMapKey(cluster.entriesAt("n1")[0] as Uint8Array));
  assert.equal(entry && expiryOfEntry(entry), nowMs + 9000);
});
