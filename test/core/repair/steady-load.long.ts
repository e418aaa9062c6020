/** Days of ordinary load on virtual time, by counts. The three hours between two votes take two seconds here. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { WriteRequest } from "../../../src/core/coordinator/requests.js";
import { changeIdOf } from "../../../src/core/coordinator/update.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import type { Op } from "../../../src/core/crdt/operation.js";
import { SPACE } from "../../../src/core/replica/storage-keys.js";
import type { SimCluster } from "../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../src/util/bytes.js";
import { BUCKET, IndexedCluster, putOf as putOfJson } from "../indexed-cluster.js";
import { clusterOf, DELETE, putOf, readOf, recordCountOf, restart, writeMany } from "../replica/tombstone-cluster.js";

const DAY_SECONDS = 16;
const DAY_MS = DAY_SECONDS * 1000;
const limits = {
  writeAgeMsMax: 1800,
  hintAgeMsMax: 1800,
  clockSkewMsMax: 100,
  tombstoneCollectionIntervalMs: 200,
  feedKeptMs: DAY_MS,
  idKeptMs: DAY_MS,
};

const median = (values: number[]) => values.toSorted((a, b) => a - b)[values.length >> 1] as number;

function assertLevel(samples: number[], what: string): void {
  const third = Math.floor(samples.length / 3);
  const [middle, last] = [median(samples.slice(third, 2 * third)), median(samples.slice(2 * third))];
  assert.ok(last <= 1.2 * middle, `${what} have grown from ${middle} to ${last}`);
}

function bytesIn(cluster: SimCluster, space: number): number {
  const records = cluster.ids.flatMap((id) =>
    cluster.disk(id).scan(Uint8Array.of(space), Uint8Array.of(space + 1), 1e6, 1e9),
  );
  return records.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
}

/** Sessions with a feed and an index, a queue, a time series, a counter and leases. */
function writesOf(second: number, nowMs: number): WriteRequest[] {
  const common = { context: EMPTY_CONTEXT, level: "QUORUM", timeoutMs: 2000 } as const;
  const sortOf = (at: number) => utf8(String(at + 1000));
  const increment: Op = { kind: "add", by: 1 };
  return [
    ...[1, 2, 3].map((n) => putOfJson(`${second} ${n}`, { n, text: "x".repeat(300) }, nowMs + 2000)),
    { ...common, bucket: "row", key: utf8("queue"), sort: sortOf(second), op: putOf("job") },
    { ...common, bucket: "row", key: utf8("queue"), sort: sortOf(second - 5), op: DELETE },
    { ...common, bucket: "row", key: utf8("series"), sort: sortOf(second), op: putOf("point", nowMs + 5000) },
    { ...common, bucket: "counter", key: utf8("hits"), op: increment, id: changeIdOf(`${second}`, increment) },
    { ...common, bucket: "leases", key: utf8(`${second}`), op: putOf("held", nowMs + 1000) },
  ];
}

test("through eighteen days with a restart on each, every storage space levels off, and no write is missing", () => {
  const buckets = { [BUCKET]: { feed: true }, leases: { isAgreed: true } };
  const cluster = new IndexedCluster({ partitions: 4, limits, types: ["row", "counter"], buckets }).build();
  writeMany(cluster, "lasting", 100, putOf("kept"));
  const samples: number[][] = [];
  const seconds = 18 * DAY_SECONDS;
  for (let second = 0; second < seconds; second++) {
    const writes = writesOf(second, Math.floor(cluster.clock.wallMs()));
    assert.ok(cluster.batch("n1", { reads: [], writes }).writes.every(({ ok }) => ok));
    const day = second / DAY_SECONDS;
    if (Number.isInteger(day)) restart(cluster, cluster.ids[day % 3] as string, day % 2 === 0 ? "kill" : "stop", 100);
    cluster.run(1000);
    if (second % 5 === 0) samples.push(Object.values(SPACE).map((space) => bytesIn(cluster, space)));
  }
  for (const [index, name] of Object.keys(SPACE).entries())
    assertLevel(
      samples.map((sample) => sample[index] as number),
      `the bytes of ${name}`,
    );
  for (const id of cluster.ids) assert.equal(cluster.member(id).deadRecordGrowth(), undefined);
  cluster.run(120_000);
  // What is left are the lasting values, the last five jobs and the counter.
  assert.equal(recordCountOf(cluster, "n2"), 106);
  assert.equal(bytesIn(cluster, SPACE.schedule), 0);
  assert.equal(readOf(cluster, "n3", "hits", "ALL", "counter"), JSON.stringify({ value: seconds }));
});

test("with owners far apart, collection holds more votes at a time until it keeps up", () => {
  const place = (index: number) => ({ datacenter: `dc${index}`, rack: "r" });
  const cluster = clusterOf({
    seed: "far",
    partitions: 1,
    place,
    distanceMs: 100,
    limits: { ...limits, clockSkewMsMax: 500, scanRowsMax: 16 },
  });
  cluster.run(5000);
  const records = Array.from({ length: 30 }, (_, second) => {
    writeMany(cluster, `${second}`, 100, DELETE);
    cluster.run(800);
    return recordCountOf(cluster, "n1");
  });
  assertLevel(records, "the rows");
});

test("a node says when dead records have grown for a day, and why, also after its restart", () => {
  const cluster = clusterOf({ seed: "growing", partitions: 1, limits: { ...limits, hintRowsMax: 0 } });
  const [leader, ...others] = cluster.member("n1").ring.replicasOf(0, 0) as [string, ...string[]];
  const down = others.find((node) => node !== "n1") as string;
  const deleteFor = (seconds: number) => {
    for (let second = 0; second < seconds; second++) {
      writeMany(cluster, `${cluster.clock.nowMs()}`, 100, DELETE, "QUORUM");
      cluster.run(1000);
    }
  };
  const isAlerting = () => cluster.meter(leader).value("murmur_dead_records_growing", { cause: "node-down" }) === 1;
  cluster.crash(down);
  deleteFor(12);
  assert.equal(isAlerting(), false);
  restart(cluster, leader, "kill");
  cluster.run(500);
  deleteFor(8);
  const { records, cause } = cluster.member(leader).deadRecordGrowth() ?? {};
  assert.deepEqual([records, cause, isAlerting()], [2000, "node-down", true]);
  cluster.start(down);
  cluster.runUntil(() => cluster.member(leader).describe().rows === 0);
  cluster.run(1000);
  assert.equal(cluster.meter(leader).sum("murmur_dead_records_growing"), 0);
});
