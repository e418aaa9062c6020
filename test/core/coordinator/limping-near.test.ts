/** Two replicas are near, of which one has a bad disk, and the third is far. All times are virtual. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Failed } from "../../../src/core/coordinator/requests.js";
import { utf8 } from "../../../src/util/bytes.js";
import { BUCKET, keyOf, kindOf, QUORUM } from "../agreement/transactions/transaction-cluster.js";
import { LIMPING, LimpingCluster, writeOf } from "./limping-cluster.js";

const ROUND_TRIP_MS = 120;
const NEAR = ["n1", LIMPING];
const OLD = "old";
const ROW = { ...QUORUM, bucket: "row", from: undefined, to: undefined, isReverse: false, isCount: false, cellsMax: 9 };

type Read = (cluster: LimpingCluster, at: string, key: string) => { ok: true } | Failed;
const READS: Readonly<Record<string, Read>> = {
  register: (cluster, at, key) => cluster.read(at, { ...QUORUM, bucket: "register", key: utf8(key) }),
  row: (cluster, at, key) => cluster.outcomeOf((done) => cluster.member(at).range({ ...ROW, key: utf8(key) }, done)),
  [BUCKET]: (cluster, at, key) => cluster.read(at, { ...QUORUM, ...keyOf(key) }),
};

function put(cluster: LimpingCluster, bucket: string, key: string): void {
  const write = writeOf(bucket, key);
  assert.equal(kindOf(cluster.write("n1", bucket === "row" ? { ...write, sort: utf8("cell") } : write)), "ok");
}

/** Returns a cluster whose near nodes have noticed the disk. */
function withSyncsOf(syncMs: number, forMs = 1200): LimpingCluster {
  const cluster = new LimpingCluster({
    distanceMs: ROUND_TRIP_MS / 2,
    place: (index) => ({ datacenter: index === 1 ? "west" : "east", rack: `r${index}` }),
  });
  for (const bucket of Object.keys(READS)) put(cluster, bucket, OLD);
  // A replica that is not measured yet would soon be hedged.
  const measuring = { ...QUORUM, bucket: "register", key: utf8(OLD), level: "ALL" } as const;
  for (let reads = 0; reads < 100; reads++) {
    for (const at of NEAR) cluster.member(at).read(measuring, () => {});
    cluster.run(5);
  }
  cluster.run(500);
  cluster.storage(LIMPING).delaySyncs(syncMs);
  for (let passedMs = 0; passedMs < forMs; passedMs += 100) {
    for (const at of NEAR) cluster.member(at).write(writeOf("register", `other${passedMs}`), () => {});
    cluster.run(100);
  }
  for (const at of NEAR)
    assert.ok(cluster.partsOf(at).coordinators.single.replicaLag.limps(LIMPING, cluster.clock.nowMs()));
  return cluster;
}

function farTripsOf(cluster: LimpingCluster, call: () => { ok: true } | Failed): number {
  const beganMs = cluster.clock.nowMs();
  assert.equal(kindOf(call()), "ok");
  return Math.round((cluster.clock.nowMs() - beganMs) / ROUND_TRIP_MS);
}

for (const syncMs of [80, 600]) {
  test(`beside syncs of ${syncMs} ms, reads of unchanged keys stay in the datacenter`, () => {
    const cluster = withSyncsOf(syncMs);
    for (const at of NEAR) {
      const listing = { ...QUORUM, bucket: "row", after: undefined, keysMax: 1 };
      const calls: Record<string, Read> = {
        ...READS,
        listing: () => cluster.outcomeOf((done) => cluster.member(at).list(listing, done)),
        "read of a transaction": () => cluster.readTogether(at, [OLD]),
      };
      for (const [name, read] of Object.entries(calls)) {
        const trips = farTripsOf(cluster, () => read(cluster, at, OLD));
        assert.equal(trips, 0, `${name} at ${at}`);
      }
    }
  });
}

for (const [disk, syncMs, forMs] of [
  ["slow disk", 900, 1200],
  ["disk that has just hung", Number.POSITIVE_INFINITY, 1200],
  ["hung disk", Number.POSITIVE_INFINITY, 6000],
] as const) {
  test(`beside a ${disk}, the read of a new value takes one far round trip`, () => {
    const cluster = withSyncsOf(syncMs, forMs);
    for (const [bucket, read] of Object.entries(READS)) {
      for (const at of NEAR) {
        put(cluster, bucket, `new-${at}`);
        const trips = farTripsOf(cluster, () => read(cluster, at, `new-${at}`));
        assert.equal(trips, 1, `${bucket} at ${at}`);
      }
    }
  });
}

test("a coordinator whose disk is slow for reads too does not wait for it", () => {
  const cluster = withSyncsOf(600);
  cluster.storage(LIMPING).readMs = () => 600;
  for (const [bucket, read] of Object.entries(READS)) {
    const trips = farTripsOf(cluster, () => read(cluster, LIMPING, OLD));
    assert.equal(trips, 1, bucket);
  }
});
