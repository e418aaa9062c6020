/**
 * Repair of damaged records, on virtual time: with writes in the meantime, and with disks that fail to store the
 * record.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import type { Level } from "../../../src/core/config/limits.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import { StorageDamage } from "../../../src/core/ports.js";
import { LostData } from "../../../src/core/replica/lost-data.js";
import { ALL_RECORDS, encodeStorageKey, keyIn } from "../../../src/core/replica/storage-keys.js";
import type { Topology } from "../../../src/core/ring/topology.js";
import { SimCluster } from "../../../src/sim/sim-cluster.js";
import { equalBytes, NO_BYTES, utf8 } from "../../../src/util/bytes.js";
import { topologiesOfChange } from "../../sim/topologies.js";

function counters(seed: string, syncIntervalMs = 3_000_000, recordRepairRetryMs = 100): SimCluster {
  const limits = { syncIntervalMs, hintRowsMax: 0, recordRepairRetryMs };
  const cluster = new SimCluster({ seed, nodes: 3, bucket: { type: "counter" }, limits });
  cluster.startAll();
  return cluster;
}

function add(cluster: SimCluster, at: string, key: Uint8Array, by: number, level: Level = "QUORUM"): void {
  const op = { kind: "add", by } as const;
  const outcome = cluster.write(at, { bucket: "b", key, op, context: EMPTY_CONTEXT, level, timeoutMs: 1000 });
  assert.ok(outcome.ok, outcome.ok ? "" : outcome.failure.detail);
}

const ONE = { bucket: "b", level: "ONE", timeoutMs: 1000, hedge: DEFAULT_HEDGE, readRepair: true } as const;

function countAt(cluster: SimCluster, at: string, key: Uint8Array, level: Level = "ONE"): number {
  const outcome = cluster.read(at, { ...ONE, key, level });
  assert.ok(outcome.ok, outcome.ok ? "" : outcome.failure.detail);
  return Number(/-?\d+/.exec(Buffer.from(outcome.view.contents[0]?.value ?? []).toString())?.[0] ?? 0);
}

/** Reads of this record fail while `isFailing` of the returned object is true. */
function flaky(cluster: SimCluster, node: string, storageKey: Uint8Array): { isFailing: boolean } {
  const storage = cluster.storage(node);
  const fault = { isFailing: false };
  for (const view of ["latest", "durable"] as const) {
    const read = storage[view].bind(storage);
    storage[view] = (key) => {
      if (fault.isFailing && equalBytes(key, storageKey)) throw new StorageDamage("a read that failed");
      return read(key);
    };
  }
  return fault;
}

const sumAt = (cluster: SimCluster, node: string, name: string) => cluster.meter(node).sum(name);
const repairedAt = (cluster: SimCluster, node: string) => sumAt(cluster, node, "murmur_repaired_rows_total");
const incarnationsOf = (cluster: SimCluster, node: string) => sumAt(cluster, node, "murmur_incarnations_total");

test("a repair does not overwrite a write that was acknowledged while the other owners were read", () => {
  const cluster = counters("read again");
  for (const key of ["ada", "bob"]) add(cluster, "n1", utf8(key), 5, "ALL");
  const [first, second] = cluster.disk("n1").keys(ALL_RECORDS.from, ALL_RECORDS.to, 2) as [Uint8Array, Uint8Array];
  const key = keyIn(second);
  const fault = flaky(cluster, "n1", second);
  cluster.disk("n1").damage(first);
  fault.isFailing = true;
  for (const each of [keyIn(first), key]) cluster.member("n1").read({ ...ONE, key: each }, () => {});
  cluster.run(1);
  fault.isFailing = false;
  cluster.runUntil(() => repairedAt(cluster, "n1") === 1);
  // The read of the second record is on its way to n3, which replies late.
  cluster.network.pause("n3");
  cluster.run(50);
  add(cluster, "n1", key, 1);
  fault.isFailing = true;
  cluster.network.resume("n3");
  cluster.run(100);
  fault.isFailing = false;
  assert.equal(incarnationsOf(cluster, "n1"), 1);
  assert.equal(countAt(cluster, "n1", key), 6);
  add(cluster, "n1", key, 1);
  assert.equal(countAt(cluster, "n2", key, "ALL"), 7);
  // Now the record is changed and damaged in the same incarnation.
  cluster.disk("n1").damage(second);
  countAt(cluster, "n1", key);
  cluster.runUntil(() => repairedAt(cluster, "n1") === 2);
  assert.equal(incarnationsOf(cluster, "n1"), 2);
  assert.equal(countAt(cluster, "n1", key), 7);
});

test("a row that the disk does not store renews the incarnation only once, however often it is tried again", () => {
  const cluster = counters("refused");
  add(cluster, "n1", utf8("ada"), 5, "ALL");
  const [storageKey] = cluster.disk("n1").keys(ALL_RECORDS.from, ALL_RECORDS.to, 1) as [Uint8Array];
  cluster.disk("n1").damage(storageKey);
  const storage = cluster.storage("n1");
  const commit = storage.commit.bind(storage);
  let refusals = 0;
  storage.commit = (batch, onDone) => {
    const isRefused = refusals < 3 && batch.some(({ key }) => equalBytes(key, storageKey));
    if (isRefused) refusals++;
    commit(isRefused ? [] : batch, (error) => onDone(isRefused ? { kind: "io", detail: "a bad page" } : error));
  };
  for (let second = 0; second < 10; second++) {
    assert.equal(countAt(cluster, "n1", utf8("ada")), 5);
    cluster.run(1000);
  }
  assert.deepEqual([refusals, repairedAt(cluster, "n1")], [3, 1]);
  assert.equal(incarnationsOf(cluster, "n1"), 1);
  add(cluster, "n1", utf8("ada"), 1);
  assert.equal(countAt(cluster, "n2", utf8("ada"), "ALL"), 6);
});

test("a page that can be read but not written makes the node rebuild its store, and get the writes that failed", () => {
  const cluster = counters("unwritable page", 1000);
  add(cluster, "n1", utf8("ada"), 5, "ALL");
  const storage = cluster.storage("n3");
  const commit = storage.commit.bind(storage);
  // The first commits of the new incarnation fail too, as they do in one group with a write to that page.
  cluster.disk("n3").fail(4, "io");
  storage.commit = (batch, onDone) => commit(batch, (error) => onDone(error && { ...error, isDamage: true }));
  add(cluster, "n1", utf8("ada"), 1);
  const rebuilds = (end: string) => cluster.meter("n3").sum("murmur_store_rebuilds_total", { end });
  cluster.runUntil(() => rebuilds("complete") === 1);
  assert.equal(rebuilds("failed"), 0);
  cluster.run(10_000);
  assert.equal(countAt(cluster, "n3", utf8("ada"), "ALL"), 6);

  cluster.disk("n3").fail(2, "io");
  for (const by of [1, 2]) add(cluster, "n1", utf8("ada"), by);
  cluster.run(1000);
  assert.equal(cluster.logLines.filter((line) => line.includes("replace this node's disk")).length, 1);
  assert.equal(rebuilds("complete"), 1);
});

test("the log names the first damaged row with its place, and sums up the others once a minute", () => {
  const cluster = counters("damage in the log");
  for (const key of ["ada", "bob", "eve"]) add(cluster, "n1", utf8(key), 5, "ALL");
  const storageKeys = cluster.disk("n1").keys(ALL_RECORDS.from, ALL_RECORDS.to, 3);
  for (const storageKey of storageKeys) cluster.disk("n1").damage(storageKey);
  for (const storageKey of storageKeys) countAt(cluster, "n1", keyIn(storageKey), "QUORUM");
  cluster.runUntil(() => repairedAt(cluster, "n1") === 3);
  const lines = () => cluster.logLines.filter((line) => line.includes("damaged") && !line.includes("incarnation"));
  assert.deepEqual(lines().length, 1, lines().join("\n"));
  assert.match(lines()[0] as string, /n1 a stored record of bucket b is damaged/);
  cluster.run(180_000);
  assert.equal(lines().length, 2);
  assert.match(lines()[1] as string, /in the last minute 3 damaged records were found, and 3 were replaced/);
});

/** n1 and n3 acknowledge an addition of 5 that n2 misses. Then n3 loses its disk, and n1 cannot read the record. */
function withLastCopyUnreadable(before: number): { cluster: SimCluster; recover: () => void } {
  const cluster = counters("last copy", undefined, 1000);
  if (before > 0) add(cluster, "n1", utf8("ada"), before, "ALL");
  cluster.crash("n2", "kept");
  add(cluster, "n1", utf8("ada"), 5);
  cluster.run(5000);
  const disk = cluster.disk("n1");
  const [storageKey] = disk.keys(ALL_RECORDS.from, ALL_RECORDS.to, 1) as [Uint8Array];
  disk.damage(storageKey);
  cluster.crash("n3", "lost");
  cluster.wipe("n3");
  for (const node of ["n2", "n3"]) cluster.start(node);
  cluster.run(500);
  cluster.member("n1").read({ ...ONE, key: utf8("ada") }, () => {});
  cluster.run(1000);
  return { cluster, recover: () => (disk.unreadable as Set<string>).clear() };
}

for (const [other, before] of [
  ["nothing", 0],
  ["an older state", 2],
] as const) {
  test(`a passing read error does not replace the last copy of a write by ${other} while a replica rebuilds`, () => {
    const { cluster, recover } = withLastCopyUnreadable(before);
    recover();
    cluster.runUntil(() => cluster.member("n3").describe().rebuilding === 0);
    assert.equal(countAt(cluster, "n3", utf8("ada"), "ALL"), before + 5);
    assert.equal(repairedAt(cluster, "n1"), 0);
    assert.equal(cluster.member("n1").lostData().partitions, 0);
  });
}

test("a record that stays unreadable is replaced, so that the rebuilding replica that waits for it gets ready", () => {
  const { cluster } = withLastCopyUnreadable(2);
  cluster.run(8000);
  assert.equal(repairedAt(cluster, "n1"), 1);
  assert.equal(cluster.member("n3").describe().rebuilding, 0);
  assert.equal(countAt(cluster, "n3", utf8("ada"), "ALL"), 2);
});

test("the replacement of what may be the last copy is a loss that all nodes report until it is accepted", () => {
  const { cluster } = withLastCopyUnreadable(2);
  const reports = () => cluster.ids.map((id) => cluster.member(id).lostData());
  cluster.runUntil(() => repairedAt(cluster, "n1") === 1);
  cluster.crash("n1");
  cluster.start("n1");
  cluster.run(8000);
  assert.deepEqual(reports(), Array(3).fill({ nodes: ["n1"], partitions: 1, empty: 0 }));
  assert.ok(cluster.logLines.some((line) => /n1 a damaged record is replaced .* may be lost/.test(line)));

  for (const id of cluster.ids) cluster.member(id).acceptLoss();
  cluster.run(8000);
  assert.deepEqual(reports(), Array(3).fill({ nodes: [], partitions: 0, empty: 0 }));
});

test("a record that is replaced from enough ready replicas is no loss", () => {
  const cluster = counters("no loss");
  add(cluster, "n1", utf8("ada"), 5);
  cluster.disk("n1").damage(cluster.disk("n1").keys(ALL_RECORDS.from, ALL_RECORDS.to, 1)[0] as Uint8Array);
  countAt(cluster, "n1", utf8("ada"));
  cluster.runUntil(() => repairedAt(cluster, "n1") === 1);
  assert.equal(cluster.member("n1").lostData().partitions, 0);
});

test("a replaced record is reported after an accepted loss, also if the accepting node's clock was ahead", () => {
  const cluster = counters("after an acceptance");
  const world = { clock: cluster.clock, storage: cluster.storage("n1"), meter: cluster.meter("n1") };
  const lostData = new LostData({ ...world, log: { info() {}, warn() {} } }, 256);
  const keyAt = (token: bigint) =>
    encodeStorageKey({ placement: 1, token, bucket: "b", key: utf8("k"), sort: NO_BYTES });
  lostData.addRecord("n1", keyAt(0n), 1000);
  lostData.accept(9000);

  lostData.addRecord("n1", keyAt(0n), 2000);
  const { length } = lostData.encoded;
  lostData.addRecord("n1", keyAt(2n ** 63n), 3000);
  assert.deepEqual(lostData.describe(), { nodes: ["n1"], partitions: 2, empty: 0 });
  assert.deepEqual([lostData.mayLackWrites(1, 0), lostData.mayLackWrites(0, 0)], [true, false]);
  assert.equal(lostData.encoded.length, length, "the table does not grow with each record");
});

test("a record that its node no longer owns is read again too, and is handed over after a passing read error", () => {
  const limits = { hintRowsMax: 0, recordRepairRetryMs: 100 };
  const cluster = new SimCluster({ seed: "leaving", nodes: 4, spares: 1, bucket: { type: "counter" }, limits });
  cluster.startAll();
  cluster.crash("n2", "kept");
  add(cluster, "n1", utf8("ada"), 5);
  cluster.run(5000);
  const [storageKey] = cluster.disk("n3").keys(ALL_RECORDS.from, ALL_RECORDS.to, 1) as [Uint8Array];
  const fault = flaky(cluster, "n3", storageKey);
  fault.isFailing = true;

  // n1 loses its disk, so n3 has the last copy, and its repair waits to read it again.
  cluster.crash("n1", "lost");
  cluster.wipe("n1");
  for (const node of ["n1", "n2"]) cluster.start(node);
  cluster.network.cut("n1", "n4");
  cluster.member("n3").read({ ...ONE, key: utf8("ada") }, () => {});
  cluster.run(50);

  // n4 takes the place of n3. The hand-over, which would read the record too, waits until the others know that.
  const topologies = topologiesOfChange(cluster.config, cluster.topology, { members: ["n1", "n2", "n4"] });
  const [writeNew, stable] = topologies.slice(-2) as [Topology, Topology];
  const left = { ...stable, leaving: ["n3"] };
  cluster.follow(writeNew);
  cluster.follow(left, ["n3"]);
  fault.isFailing = false;
  cluster.run(1000);
  assert.equal(repairedAt(cluster, "n3"), 0);

  cluster.network.heal();
  cluster.follow(left);
  cluster.run(5000);
  assert.equal(countAt(cluster, "n2", utf8("ada"), "ALL"), 5);
});
