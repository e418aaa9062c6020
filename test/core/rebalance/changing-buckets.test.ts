/** New buckets raise the step of the topology, and must not make the work of a phase begin again. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { Command } from "../../../src/core/cluster-log/state.js";
import { SimCluster, type SimClusterOptions } from "../../../src/sim/sim-cluster.js";
import { layoutFor } from "../../../src/sim/topologies.js";

/** Three datacenters, so that it takes longer to meet all peers than to create a bucket. */
const FAR: Partial<SimClusterOptions> = {
  place: (index) => ({ datacenter: `dc${(index % 3) + 1}`, rack: `r${index}` }),
  replication: { dc1: 3, dc2: 3, dc3: 3 },
  distanceMs: 40,
};
const BUCKET_EVERY_MS = 600;
const TICK_MS = 100;

function started(options: Partial<SimClusterOptions>): SimCluster {
  const cluster = new SimCluster({ seed: 1, hasLog: true, ...options });
  cluster.startAll(5000);
  return cluster;
}

function propose(cluster: SimCluster, command: Command): void {
  const log = cluster.member("n1").clusterLog;
  assert.ok(log?.state);
  log.propose(command, log.state.revision, "operator", () => {});
}

function createBucket(cluster: SimCluster): void {
  propose(cluster, { kind: "bucket", name: `at${cluster.clock.nowMs()}`, settings: cluster.config.defaults });
}

/** The virtual time until `isDone`, while a bucket is created at an interval. */
function msUntil(cluster: SimCluster, isDone: () => boolean, bucketEveryMs: number, mostMs: number): number {
  for (let ms = TICK_MS; ms <= mostMs; ms += TICK_MS) {
    cluster.run(TICK_MS);
    if (isDone()) return ms;
    if (ms % bucketEveryMs === 0) createBucket(cluster);
  }
  assert.fail(`not done after ${mostMs} ms`);
}

test("a join beside new buckets takes at most three times as long as one without", () => {
  const join = (bucketEveryMs: number, mostMs: number) => {
    const cluster = started({ ...FAR, nodes: 10, spares: 1 });
    const layout = layoutFor(cluster.config, cluster.topology.old, { members: cluster.ids });
    propose(cluster, { kind: "plan", layout, dead: [] });
    return msUntil(cluster, () => cluster.members.length === 10, bucketEveryMs, mostMs);
  };
  join(BUCKET_EVERY_MS, 3 * join(Number.POSITIVE_INFINITY, 60_000));
});

test("a replaced disk gets ready and takes part in agreements while buckets are created", () => {
  const cluster = started({ ...FAR, nodes: 9, distanceMs: 60, types: ["agreed"], limits: { clockSkewMsMax: 500 } });
  cluster.crash("n9");
  cluster.wipe("n9");
  cluster.start("n9");
  msUntil(cluster, () => cluster.member("n9").waitsFor() === undefined, BUCKET_EVERY_MS, 15_000);
  assert.ok(cluster.topology.step > 5);
});

test("a new bucket makes no node search the partitions that it does not own", (context) => {
  const cluster = started({ nodes: 5, partitions: 256 });
  createBucket(cluster);
  cluster.run(500);
  const { step } = cluster.topology;
  const scan = context.mock.method(cluster.storage("n2"), "scan");
  createBucket(cluster);
  cluster.run(500);
  assert.ok(cluster.member("n2").progress().step > step);
  assert.ok(scan.mock.callCount() <= 30, `${scan.mock.callCount()} scans`);
});
