/** The schedule of tombstone collection: it has every record that can die, and nothing else is read. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import type { Write } from "../../../src/core/ports.js";
import { ALL_RECORDS, ownKey, ownRecord, SPACE, stateOfRecord } from "../../../src/core/replica/storage-keys.js";
import type { SimCluster } from "../../../src/sim/sim-cluster.js";
import { bytesToMapKey, utf8 } from "../../../src/util/bytes.js";
import { founded, planOf, propose, settle } from "../cluster-log/logged-cluster.js";
import { FeedCluster, Follower } from "../feed/feed-cluster.js";
import {
  clusterOf,
  DELETE,
  LIMITS,
  putOf,
  recordCountOf,
  recordsOfAll,
  restart,
  scheduleOf,
  write,
  writeMany,
} from "../replica/tombstone-cluster.js";

const HOUR_MS = 3_600_000;
/** By then the scrubber has found a new store empty, and rests. */
const FIRST_SCRUB_MS = 70_000;
const expiringIn = (cluster: SimCluster, ms: number) => putOf("x", Math.floor(cluster.clock.wallMs()) + ms);
const scheduled = (cluster: SimCluster) => cluster.ids.flatMap((id) => scheduleOf(cluster, id)).length;

/** How many records of a storage space n1 reads from its disk while `act` runs. */
function readsDuring(t: TestContext, cluster: SimCluster, spaces: number[], act: () => void): number {
  const scans = t.mock.method(cluster.disk("n1"), "scan");
  const reads = t.mock.method(cluster.disk("n1"), "read");
  act();
  const records = [...scans.mock.calls, ...reads.mock.calls].flatMap(({ result }) => result ?? []);
  t.mock.restoreAll();
  return records.filter(({ key }) => spaces.includes(key[0] as number)).length;
}

test("where nothing can be collected nothing is read, and a delete costs the same beside many values", (t) => {
  const cluster = clusterOf({ seed: "idle", partitions: 4 });
  cluster.run(FIRST_SCRUB_MS);
  writeMany(cluster, "lasting", 500, putOf("x"));
  writeMany(cluster, "later", 500, expiringIn(cluster, HOUR_MS));
  assert.equal(
    readsDuring(t, cluster, [SPACE.records, SPACE.schedule], () => cluster.run(10_000)),
    0,
  );
  writeMany(cluster, "lasting", 10, DELETE);
  assert.ok(readsDuring(t, cluster, [SPACE.records], () => cluster.run(3000)) <= 100);
  assert.deepEqual(recordsOfAll(cluster), [990, 990, 990]);
  restart(cluster, "n1", "kill");
  cluster.run(3000);
  assert.equal(cluster.meter("n1").sum("murmur_job_records_total", { name: "tombstone-search" }), 0);
});

test("a node that is down holds up only its own rows, which are counted and not read again", (t) => {
  const cluster = clusterOf({ seed: "lanes", nodes: 5, partitions: 16 });
  cluster.crash("n5");
  cluster.run(FIRST_SCRUB_MS);
  writeMany(cluster, "key", 200, DELETE, "QUORUM");
  cluster.run(5000);
  const { ring } = cluster.member("n1");
  const left = cluster
    .disk("n1")
    .keys(ALL_RECORDS.from, ALL_RECORDS.to, 1000)
    .map((storageKey) => ring.replicasOf(0, (storageKey[2] as number) >> 4));
  assert.ok(left.length > 0 && left.every((owners) => owners.includes("n5")));
  assert.ok(cluster.meter("n1").sum("murmur_tombstones_collected_total") > 0);
  assert.equal(
    cluster.meter("n1").value("murmur_tombstones_waiting"),
    left.filter(([leader]) => leader === "n1").length,
  );
  assert.equal(
    readsDuring(t, cluster, [SPACE.records, SPACE.schedule], () => cluster.run(5000)),
    0,
  );
});

test("a key that is renewed all the time has one entry, and leaves none", () => {
  const cluster = clusterOf({ seed: "renewed", partitions: 4 });
  for (let count = 0; count < 50; count++) assert.ok(write(cluster, "n1", "k", expiringIn(cluster, HOUR_MS), "ALL").ok);
  assert.equal(scheduled(cluster), 1);
  assert.ok(write(cluster, "n1", "k", putOf("lasting"), "ALL").ok);
  assert.equal(scheduled(cluster), 0);
});

test("tombstones that an earlier release has written are found", () => {
  const cluster = clusterOf({ seed: "earlier", nodes: 1, partitions: 4, limits: { scanRowsMax: 16 } });
  writeMany(cluster, "key", 100, DELETE);
  cluster.crash("n1");
  // That release makes no entries, and writes the record of the clock without its last field.
  const disk = cluster.disk("n1");
  const clock = ownKey("mint");
  const writes: Write[] = scheduleOf(cluster, "n1").map((key) => ({ key, value: undefined }));
  writes.push(ownRecord(clock, stateOfRecord(clock, disk.peek(clock) as Uint8Array).subarray(0, -8)));
  disk.write(new Map(writes.map((each) => [bytesToMapKey(each.key), each])));
  cluster.start("n1");
  cluster.run(5000);
  assert.deepEqual([recordCountOf(cluster, "n1"), scheduled(cluster)], [0, 0]);
});

test("nodes collect in the partitions that they have come to lead, and keep no entries of others", () => {
  const cluster = founded({ nodes: 4, partitions: 8, limits: LIMITS });
  writeMany(cluster, "key", 100, expiringIn(cluster, 30_000));
  propose(cluster, "n1", planOf(cluster, "n1", ["n1", "n2", "n3"]));
  settle(cluster);
  assert.equal(scheduled(cluster), 100);
  cluster.run(25_000);
  assert.deepEqual([...recordsOfAll(cluster), scheduled(cluster)], [0, 0, 0, 0, 0]);
});

for (const fault of ["unreadable", "flipped", "progress"]) {
  test(`damage in the schedule costs only time: ${fault}`, () => {
    const cluster = clusterOf({ seed: fault, nodes: 1, partitions: 1 });
    writeMany(cluster, "key", 20, DELETE);
    cluster.run(500);
    const [batch] = scheduleOf(cluster, "n1") as [Uint8Array];
    cluster.crash("n1");
    if (fault === "unreadable") cluster.disk("n1").damage(batch);
    else cluster.disk("n1").flip(fault === "flipped" ? batch : ownKey("collection"), 150);
    cluster.start("n1");
    cluster.run(3000);
    assert.equal(recordCountOf(cluster, "n1"), 0);
  });
}

test("a cell that the walk has skipped with an unreadable one is collected when that one is written again", () => {
  const cluster = clusterOf({ seed: "gap", nodes: 1, partitions: 1, bucket: { type: "row", cells: "register" } });
  const cell = { bucket: "b", key: utf8("row"), context: EMPTY_CONTEXT, level: "ONE", timeoutMs: 1000 } as const;
  assert.ok(cluster.write("n1", { ...cell, sort: utf8("a"), op: putOf("lasting") }).ok);
  assert.ok(cluster.write("n1", { ...cell, sort: utf8("b"), op: expiringIn(cluster, 3000) }).ok);
  const disk = cluster.disk("n1");
  const [lasting] = disk.keys(ALL_RECORDS.from, ALL_RECORDS.to, 1) as [Uint8Array];
  const value = disk.peek(lasting);
  cluster.crash("n1");
  disk.flip(ownKey("collection"), 150);
  disk.damage(lasting);
  cluster.start("n1");
  cluster.run(1000);
  cluster.storage("n1").commit([{ key: lasting, value }], () => {});

  cluster.run(90_000);
  assert.deepEqual(disk.keys(ALL_RECORDS.from, ALL_RECORDS.to, 2), [lasting]);
});

test("tombstones are collected on a disk that has only its reserve, and after failed commits", () => {
  const cluster = clusterOf({ seed: "full", partitions: 4 });
  for (const id of cluster.ids) cluster.disk(id).hasReserveOnly = true;
  writeMany(cluster, "key", 50, DELETE);
  cluster.disk("n1").fail(5, "full");
  cluster.run(5000);
  assert.deepEqual([...recordsOfAll(cluster), scheduled(cluster)], [0, 0, 0, 0]);
  assert.equal(cluster.meter("n1").value("murmur_tombstones_waiting"), 0);
});

test("deletes do not fill the reserve with entries, and are collected when there is room, also after a kill", () => {
  const cluster = clusterOf({
    seed: "reserve",
    nodes: 1,
    partitions: 4,
    limits: { tombstoneCollectionIntervalMs: 5000 },
  });
  cluster.run(100);
  cluster.disk("n1").hasReserveOnly = true;
  writeMany(cluster, "key", 200, DELETE);
  assert.equal(scheduled(cluster), 64);
  const log = cluster.disk("n1").keys(Uint8Array.of(SPACE.treeChanges), Uint8Array.of(SPACE.treeChanges + 1), 100);
  assert.ok(log.length <= 1, "the change log of the trees has at most its head");
  restart(cluster, "n1", "kill");
  cluster.run(30_000);
  assert.equal(recordCountOf(cluster, "n1"), 200 - 64);
  cluster.disk("n1").hasReserveOnly = false;
  cluster.run(60_000);
  assert.deepEqual([recordCountOf(cluster, "n1"), scheduled(cluster)], [0, 0]);
});

test("agreed keys expire into their feed at once beside many other keys, also while their last replica is down", () => {
  const limits = { scanRowsMax: 16, tombstoneCollectionIntervalMs: 1000 };
  const cluster = new FeedCluster({
    partitions: 1,
    limits,
    bucket: {},
    buckets: { leases: { isAgreed: true, feed: true } },
  });
  writeMany(cluster, "other", 1000, putOf("x"));
  const [at, , last] = cluster.member("n1").ring.replicasOf(0, 0) as [string, string, string];
  const lease = expiringIn(cluster, 5000);
  for (let index = 0; index < 100; index++) cluster.change(`lease ${index}`, lease, { bucket: "leases" });
  cluster.run(1000);
  const follower = Object.assign(new Follower(cluster, { bucket: "leases" }), { at });
  cluster.crash(last);
  cluster.run(6000);
  assert.equal(new Set(follower.catchUp().filter((change) => change.endsWith("deleted"))).size, 100);
});
