/** `--new-cluster`, which often stays in the command that starts a node long after the cluster was new. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import type { Level } from "../../../src/core/config/limits.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import type { NodeId } from "../../../src/core/ports.js";
import { SimCluster } from "../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../src/util/bytes.js";

const ADA = { bucket: "b", key: utf8("ada"), level: "QUORUM", timeoutMs: 500 } as const;

function clusterOf(seed: string): SimCluster {
  return new SimCluster({ seed, newCluster: true, durability: "os", limits: { hintRowsMax: 0 } });
}

function put(cluster: SimCluster, key: string, level: Level): void {
  const op = { kind: "put", contentType: "", value: utf8("lovelace"), expiresAtMs: undefined } as const;
  assert.ok(cluster.write("n1", { ...ADA, key: utf8(key), op, context: EMPTY_CONTEXT, level }).ok);
}

function cut(cluster: SimCluster, ...groups: NodeId[][]): void {
  cluster.network.heal();
  cluster.network.partition(groups);
}

/** A cluster with a record that n3 does not have. */
function withRecordOfTwo(seed: string): SimCluster {
  const cluster = clusterOf(seed);
  cluster.startAll();
  put(cluster, "grace", "ALL");
  for (const id of cluster.ids) cluster.disk(id).sync();
  cut(cluster, ["n1", "n2"], ["n3"]);
  cluster.run(2000);
  put(cluster, "ada", "QUORUM");
  return cluster;
}

/** Without n1 it is unknown whether there was a record: n2 and n3 must not report "not found". */
function assertNotDenied(cluster: SimCluster): void {
  for (let step = 0; step < 40; step++) {
    for (const at of ["n2", "n3"]) {
      const outcome = cluster.read(at, { ...ADA, hedge: DEFAULT_HEDGE, readRepair: true });
      assert.ok(!outcome.ok, `${at} says that there is nothing, in step ${step}`);
    }
    cluster.run(50);
  }
  cluster.network.heal();
  cluster.runUntil(() => cluster.member("n2").describe().rebuilding === 0);
  assert.ok(cluster.read("n3", { ...ADA, hedge: DEFAULT_HEDGE, readRepair: true }).ok);
}

test("in a new cluster a node serves alone, also after a restart", () => {
  const cluster = clusterOf("alone");
  cluster.start("n1");
  cluster.run(2000);
  put(cluster, "ada", "ONE");
  cluster.crash("n1", "kept");
  cluster.start("n1");
  cluster.run(2000);
  put(cluster, "ada", "ONE");
});

test("a node with a replaced disk is not ready, though it is started with --new-cluster", () => {
  const cluster = withRecordOfTwo("replaced");
  cluster.crash("n2");
  cluster.wipe("n2");
  cut(cluster, ["n1"], ["n2", "n3"]);
  cluster.start("n2");
  assertNotDenied(cluster);
});

test("nor is a node that lost its last writes in a power failure, even if no peer remembers it", () => {
  const cluster = withRecordOfTwo("power");
  for (const id of cluster.ids) cluster.crash(id, "kept");
  assert.ok(cluster.losePower("n2", 64) > 0);
  cut(cluster, ["n1"], ["n2", "n3"]);
  cluster.startAll();
  assertNotDenied(cluster);
});
