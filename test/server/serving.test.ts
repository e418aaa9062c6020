/** When a load balancer should pass a node over: see `cutOff`. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { cutOff } from "../../src/server/status.js";
import { SimCluster } from "../../src/sim/sim-cluster.js";

/** Crashes nodes, and returns what n1 says when it has noticed that. */
function afterCrashOf(cluster: SimCluster, ...ids: string[]): string | undefined {
  const member = cluster.member("n1");
  for (const id of ids) cluster.crash(id);
  cluster.runUntil(() => ids.every((id) => !member.opinionOf(id).alive));
  return cutOff(member, cluster.config);
}

test("a node is cut off when it has a quorum in fewer than half of the partitions, until its peers are back", () => {
  const cluster = new SimCluster({ seed: 1, nodes: 5, partitions: 64 });
  cluster.startAll();
  assert.equal(afterCrashOf(cluster), undefined);
  assert.equal(afterCrashOf(cluster, "n4", "n5"), undefined, "three of five nodes serve most keys");
  const reason = /^n1 has a quorum in \d+ of 64 partitions; it does not reach n3, n4, n5$/;
  assert.match(afterCrashOf(cluster, "n3") ?? "", reason);
  assert.equal(cluster.member("n1").waitsFor(), undefined, "it stays ready");
  cluster.startAll(3000);
  assert.equal(afterCrashOf(cluster), undefined);
});

test("where the default levels are local, a node needs only its own datacenter", () => {
  const place = (index: number) => ({ datacenter: index < 2 ? "dc1" : "dc2", rack: `r${index}` });
  const cutOffAt = (level: "QUORUM" | "LOCAL_QUORUM") => {
    const bucket = { consistency: { read: level, write: level } };
    const cluster = new SimCluster({ seed: 1, nodes: 4, replication: { dc1: 2, dc2: 2 }, place, bucket });
    cluster.startAll();
    return afterCrashOf(cluster, "n3", "n4");
  };
  assert.equal(cutOffAt("LOCAL_QUORUM"), undefined);
  assert.match(cutOffAt("QUORUM") ?? "", /in 0 of 16 partitions/);
});
