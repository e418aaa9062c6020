/** New incarnations of a store in a simulated cluster: what its peers remember of earlier ones, and what it stores. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import { DEFAULT_LIMITS, type Level } from "../../../src/core/config/limits.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import { ALL_RECORDS } from "../../../src/core/replica/storage-keys.js";
import type { Tail } from "../../../src/sim/disk.js";
import { SimCluster } from "../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../src/util/bytes.js";

const KEY = { bucket: "b", key: utf8("ada"), timeoutMs: 2000 } as const;

function clusterOf(seed: string): SimCluster {
  const cluster = new SimCluster({ seed, bucket: { type: "counter" } });
  cluster.startAll();
  return cluster;
}

function add(cluster: SimCluster, by: number, key = "ada"): boolean {
  const op = { kind: "add", by } as const;
  return cluster.write("n1", { ...KEY, key: utf8(key), op, context: EMPTY_CONTEXT, level: "QUORUM" }).ok;
}

function read(cluster: SimCluster, at: string, level: Level): string | undefined {
  const outcome = cluster.read(at, { ...KEY, level, hedge: DEFAULT_HEDGE, readRepair: true });
  const [content] = outcome.ok ? outcome.view.contents : [];
  return content && Buffer.from(content.value).toString();
}

const incarnationOf = (cluster: SimCluster, node: string) => cluster.member(node).describe().incarnation;

/**
 * Lets the node find a damaged record that it has changed: it begins a new incarnation, and has not reported it yet.
 */
function damage(cluster: SimCluster): void {
  const before = incarnationOf(cluster, "n1");
  const [storageKey] = cluster.disk("n1").keys(ALL_RECORDS.from, ALL_RECORDS.to, 1);
  cluster.disk("n1").damage(storageKey as Uint8Array);
  cluster.member("n1").read({ ...KEY, level: "ALL", hedge: DEFAULT_HEDGE, readRepair: true }, () => {});
  cluster.runUntil(() => incarnationOf(cluster, "n1") !== before);
}

test("a disk that is restored to an earlier incarnation is recognized, though its peers know a later one", () => {
  const cluster = clusterOf("set back");
  assert.ok(add(cluster, 5));
  cluster.run(1000);
  cluster.disk("n1").copy();
  const first = incarnationOf(cluster, "n1");
  assert.ok(add(cluster, 5));
  damage(cluster);
  cluster.run(1000);
  const second = incarnationOf(cluster, "n1");
  cluster.crash("n1");
  cluster.disk("n1").restore("snapshot");
  cluster.start("n1");
  assert.equal(incarnationOf(cluster, "n1"), first, "it does not know");
  cluster.run(DEFAULT_LIMITS.pingIntervalMs);
  assert.ok(![first, second].includes(incarnationOf(cluster, "n1")));
  assert.ok(add(cluster, 1));
  cluster.runUntil(() => cluster.member("n1").describe().rebuilding === 0);
  for (const at of cluster.ids) assert.equal(read(cluster, at, "ALL"), '{"value":11}');
});

test("however a node is killed when a new incarnation has lost nothing, it stays ready", () => {
  for (const tail of ["lost", "kept", "torn"] satisfies Tail[]) {
    const cluster = clusterOf(`killed ${tail}`);
    assert.ok(add(cluster, 5));
    cluster.run(1000);
    damage(cluster);
    cluster.crash("n1", tail);
    cluster.start("n1");
    assert.equal(cluster.member("n1").describe().rebuilding, 0, tail);
  }
});

test("a node that is stopped as soon as a new incarnation has lost nothing stays ready", () => {
  const cluster = clusterOf("stopped");
  assert.ok(add(cluster, 5));
  cluster.run(1000);
  const before = incarnationOf(cluster, "n1");
  damage(cluster);
  cluster.stop("n1", () => {});
  cluster.runUntil(() => !cluster.runs("n1"));
  cluster.start("n1");
  assert.notEqual(incarnationOf(cluster, "n1"), before);
  assert.equal(cluster.member("n1").describe().rebuilding, 0);
});

test("a node stays ready though the disk was full when the new incarnation began", () => {
  const cluster = clusterOf("full");
  assert.ok(add(cluster, 5));
  cluster.run(1000);
  damage(cluster);
  const incarnation = incarnationOf(cluster, "n1");
  cluster.disk("n1").fail(1, "full");
  cluster.run(10);
  assert.ok(add(cluster, 1, "another row, that is not damaged"));
  cluster.crash("n1");
  cluster.start("n1");
  assert.equal(incarnationOf(cluster, "n1"), incarnation);
  assert.equal(cluster.member("n1").describe().rebuilding, 0);
});

test("an incarnation that began on a full disk is stored once there is room, before any stamp is needed", () => {
  const cluster = clusterOf("full and quiet");
  assert.ok(add(cluster, 5));
  cluster.run(1000);
  damage(cluster);
  const incarnation = incarnationOf(cluster, "n1");
  cluster.disk("n1").fail(1, "full");
  cluster.run(2 * DEFAULT_LIMITS.syncRetryMs);
  cluster.crash("n1");
  cluster.start("n1");
  assert.equal(incarnationOf(cluster, "n1"), incarnation);
  assert.equal(cluster.member("n1").describe().rebuilding, 0);
});
