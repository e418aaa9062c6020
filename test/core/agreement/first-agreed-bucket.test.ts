/** The first agreed bucket of a cluster whose stores are copies, and so do not know what they have promised. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { ClusterLogApi } from "../../../src/core/cluster-log/log-api.js";
import { SimCluster } from "../../../src/sim/sim-cluster.js";

function restore(cluster: SimCluster, ids: readonly string[]): void {
  for (const id of ids) {
    cluster.crash(id);
    cluster.disk(id).copy();
    cluster.disk(id).restore("files");
  }
  cluster.startAll();
}

const reasonsOf = (cluster: SimCluster) => cluster.ids.flatMap((id) => cluster.member(id).waitsFor() ?? []);
const isJoining = (cluster: SimCluster, id: string) => cluster.member(id).describe().missesPromises;

/** Returns when all nodes know the bucket. */
function restoredWithNewBucket(): SimCluster {
  const cluster = new SimCluster({ seed: 1, hasLog: true });
  cluster.startAll(5000);
  restore(cluster, cluster.ids);
  cluster.run(10_000);
  assert.deepEqual(reasonsOf(cluster), []);
  const log = cluster.member("n1").clusterLog as ClusterLogApi;
  const settings = { ...cluster.config.defaults, isAgreed: true };
  log.propose({ kind: "bucket", name: "locks", settings }, log.state?.revision ?? 0, "ada", () => {});
  cluster.runUntil(() => cluster.ids.every((id) => isJoining(cluster, id)));
  return cluster;
}

test("all nodes stay ready until they take part in agreements", () => {
  const cluster = restoredWithNewBucket();
  cluster.runUntil(() => {
    assert.deepEqual(reasonsOf(cluster), []);
    return !cluster.ids.some((id) => isJoining(cluster, id));
  }, 120_000);
});

test("a node that restarts meanwhile is ready too", () => {
  const cluster = restoredWithNewBucket();
  cluster.run(100);
  cluster.crash("n2");
  cluster.startAll();
  assert.ok(isJoining(cluster, "n2"));
  assert.deepEqual(reasonsOf(cluster), []);
});

test("a store that is restored when there is an agreed bucket is not ready before it takes part", () => {
  const cluster = restoredWithNewBucket();
  cluster.run(100);
  restore(cluster, ["n2"]);
  cluster.run(5000);
  assert.match(cluster.member("n2").waitsFor() ?? "", /promised in agreed buckets/);
});
