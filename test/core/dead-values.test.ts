/** Expired values on virtual time: what ranges send of them, and what feeds and indexes make of their stripping. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../src/core/config/cluster.js";
import type { WriteRequest } from "../../src/core/coordinator/requests.js";
import { DEAD_CELLS_WARNED, DeadCells } from "../../src/core/coordinator/rows/dead-cells.js";
import type { RangeRequest } from "../../src/core/coordinator/rows/range.js";
import type { Put } from "../../src/core/crdt/operation.js";
import { strippedState } from "../../src/core/crdt/stripped.js";
import { latticesOf } from "../../src/core/node/buckets.js";
import type { World } from "../../src/core/ports.js";
import type { Replica } from "../../src/core/replica/replica.js";
import { ALL_RECORDS, bucketIn, stateOfRecord } from "../../src/core/replica/storage-keys.js";
import type { SimCluster } from "../../src/sim/sim-cluster.js";
import { textOf, utf8 } from "../../src/util/bytes.js";
import { idOf } from "./crdt/named-facts.js";
import { CARRIER_MS, FeedCluster, Follower, put } from "./feed/feed-cluster.js";
import { BUCKET, IndexedCluster, NO_REPAIRS } from "./indexed-cluster.js";

const VALUE = "x".repeat(1000);
const TTL_MS = 1000;
const PASSED = "murmur_dead_cells_passed_total";
const ASKED = { level: "ALL", timeoutMs: 2000, hedge: DEFAULT_HEDGE } as const;
/** Under this limit no value expires for the collector within a test, so all stripping is that of the test. */
const NO_COLLECTION = { clockSkewMsMax: 60_000 };

const soon = (cluster: SimCluster) => Math.floor(cluster.clock.wallMs()) + TTL_MS;
const expiring = (cluster: SimCluster): Put => ({ ...(put(VALUE) as Put), expiresAtMs: soon(cluster) });

function storedAt(cluster: SimCluster, node: string): { storageKey: Uint8Array; state: Uint8Array }[] {
  const disk = cluster.disk(node);
  const storageKeys = disk.keys(ALL_RECORDS.from, ALL_RECORDS.to, Number.POSITIVE_INFINITY);
  return storageKeys.map((storageKey) => ({
    storageKey,
    state: stateOfRecord(storageKey, disk.peek(storageKey) as Uint8Array),
  }));
}

const hasValueAt = (cluster: SimCluster, node: string) =>
  storedAt(cluster, node).some(({ state }) => Buffer.from(state).includes(VALUE));

/** Merges the stripped states of n1's records at all nodes. */
function strip(cluster: SimCluster): void {
  const createdAtUs = Math.floor(cluster.clock.wallMs() * 1000);
  const entries = storedAt(cluster, "n1").flatMap(({ storageKey, state: stored }) => {
    const state = strippedState(latticesOf(cluster.config)(bucketIn(storageKey)), stored);
    return state === undefined ? [] : [{ storageKey, state, createdAtUs }];
  });
  for (const node of cluster.ids) {
    const { deps } = cluster.member(node) as unknown as { deps: { local: { replica: Replica } } };
    deps.local.replica.merge("sync", entries, () => {});
  }
  cluster.run(1000);
  assert.ok(entries.length > 0 && !cluster.ids.some((node) => hasValueAt(cluster, node)));
}

const rowCluster = () => new FeedCluster({ types: ["row"], bucket: {}, limits: { ...NO_REPAIRS, ...NO_COLLECTION } });
const IN_ROW = { bucket: "row", level: "ALL" } as const;

/** Reads the key `k`. Returns its sort keys, and the bytes of cells that nodes have sent. */
function rangeOf(cluster: FeedCluster, how: Partial<RangeRequest> = {}, at = "n1") {
  let bytes = 0;
  cluster.loses = (message) => {
    if (message.kind === "range-reply") bytes += message.pages[0]?.state?.length ?? 0;
    return false;
  };
  const whole = { bucket: "row", key: utf8("k"), from: undefined, to: undefined, cellsMax: 10, readRepair: true };
  const outcome = cluster.range(at, { ...ASKED, ...whole, ...how });
  assert.ok(outcome.ok);
  return { sorts: outcome.cells.map(({ sort }) => textOf(sort)), bytes };
}

test("a range carries no expired values, and counts dead cells", () => {
  const cluster = rowCluster();
  cluster.clearCells("a", "b");
  for (let index = 0; index < 30; index++) {
    const op = expiring(cluster);
    cluster.change(`k/${index}`, op, { ...IN_ROW, ...(index < 3 && { id: idOf("id", op) }) });
  }
  cluster.run(TTL_MS);
  cluster.change("k/alive", { ...expiring(cluster), value: utf8("1") }, IN_ROW);
  for (const isReverse of [false, true]) {
    const { sorts, bytes } = rangeOf(cluster, { isReverse });
    assert.deepEqual(sorts, ["alive"]);
    assert.ok(bytes < 2 * 30 * 60, `${bytes} bytes`);
  }
  assert.equal(cluster.meter("n1").sum(PASSED, { read: "range" }), 60);
  assert.equal(cluster.counted("murmur_read_repairs_total"), 0);
  cluster.crash("n2");
  cluster.run(5000);
  assert.ok(rangeOf(cluster, { level: "QUORUM" }).bytes < 30 * 60, "an owner that is down does not matter");
});

test("an owner that has missed an expired cell brings no older value back, and is repaired with the whole cell", () => {
  const cluster = rowCluster();
  cluster.change("k/a", put("old"), IN_ROW);
  cluster.loses = (message, to) => to === "n3" && message.kind === "merge";
  cluster.change("k/a", expiring(cluster), { bucket: "row" });
  cluster.run(3 * TTL_MS);
  assert.deepEqual(rangeOf(cluster, { readRepair: false }, "n3").sorts, []);
  assert.ok(!hasValueAt(cluster, "n3"));
  assert.deepEqual(rangeOf(cluster, {}, "n3").sorts, []);
  for (const node of cluster.ids) assert.ok(hasValueAt(cluster, node), node);
});

test("the log names a key with very many dead cells, once a minute", () => {
  const named: unknown[] = [];
  let nowMs = 0;
  const log = { warn: (_sentence: string, { key }: { key: string }) => named.push(key) };
  const deadCells = new DeadCells({ log, meter: { count() {} }, clock: { nowMs: () => nowMs } } as unknown as World);
  deadCells.onPassed("b", utf8("few"), DEAD_CELLS_WARNED - 1);
  for (const key of ["first", "too soon", "later"]) {
    deadCells.onPassed("b", utf8(key), DEAD_CELLS_WARNED);
    nowMs += 30_000;
  }
  assert.deepEqual(named, ['"first"', '"later"']);
});

for (const bucket of ["register", "row", "siblings", "redis"]) {
  test(`stripping is no change and no lost update in a bucket of type ${bucket}, but a delete is a change`, () => {
    const cluster = new FeedCluster({ types: [bucket], limits: NO_COLLECTION });
    const reader = new Follower(cluster, { bucket });
    const [stripped, deleted] = bucket === "row" ? (["k/a", "k/b"] as const) : (["a", "b"] as const);
    const how: Partial<WriteRequest> = { bucket, level: "ALL" };
    for (const name of [stripped, deleted]) cluster.change(name, expiring(cluster), how);
    reader.followFor(2 * TTL_MS);
    cluster.change(deleted, { kind: "delete" }, how);
    strip(cluster);
    assert.deepEqual(reader.catchUp(), [`${deleted} deleted`]);
    assert.equal(cluster.counted("murmur_lost_updates_total"), 0);
  });
}

test("a new disk does not report old stripped registers as deleted", () => {
  const cluster = new FeedCluster();
  cluster.loses = (message) => message.kind === "tombstone-reply";
  const reader = new Follower(cluster);
  cluster.change("k", expiring(cluster), { level: "ALL" });
  reader.followFor(4 * CARRIER_MS);
  strip(cluster);
  reader.catchUp();
  cluster.replaceDisks(["n2"]);
  assert.equal(storedAt(cluster, "n2").length, 1);
  assert.deepEqual(reader.catchUp(), []);
});

for (const type of ["register", "siblings"]) {
  test(`queries and listings count the expired values of type ${type}, whose entries go when they are stripped`, () => {
    const cluster = new IndexedCluster({ limits: NO_COLLECTION }, { type }).build();
    for (const n of [1, 2, 3]) cluster.put(`k${n}`, { n, VALUE }, { expiresAtMs: soon(cluster) });
    cluster.put("alive", { n: 4 });
    cluster.run(TTL_MS);
    assert.deepEqual(cluster.keys(), ["alive"]);
    assert.ok(cluster.list("n1", { ...ASKED, bucket: BUCKET, after: undefined, keysMax: 100 }).ok);
    for (const read of ["find", "list"]) assert.equal(cluster.meter("n1").sum(PASSED, { read }), 3, read);
    strip(cluster);
    for (const node of cluster.ids) assert.equal(cluster.entriesAt(node).length, 1);
    cluster.awaitRightEntries();
  });
}
