/** Anti-entropy among more peers than a node compares with in one interval. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_LIMITS } from "../../../src/core/config/limits.js";
import { Rotation } from "../../../src/core/repair/rotation.js";
import { SimCluster } from "../../../src/sim/sim-cluster.js";
import { clusterOf, DELETE, putOf, recordsOfAll, writeMany } from "../replica/tombstone-cluster.js";

const sumOf = (numbers: readonly number[]) => numbers.reduce((sum, each) => sum + each, 0);

test("each peer has its turn before any has another, in whatever order they are given", () => {
  const rotation = new Rotation();
  assert.deepEqual(rotation.next(["a", "b", "c"], 2), ["a", "b"]);
  assert.deepEqual(rotation.next(["b", "c", "a"], 2), ["c", "a"]);
  assert.deepEqual(rotation.next(["a", "c", "d"], 2), ["d", "c"]);
});

test("an idle node among 25 sends at most one and a half times the messages of one among five", () => {
  const messagesOfNode = (nodes: number) => {
    const cluster = new SimCluster({ seed: 1, nodes, partitions: 128, newCluster: true });
    cluster.startAll(6000);
    const before = cluster.network.statistics.sent;
    cluster.run(6000);
    return (cluster.network.statistics.sent - before) / nodes;
  };
  const [few, many] = [messagesOfNode(5), messagesOfNode(25)];
  assert.ok(many <= 1.5 * few, `${many} messages among many, and ${few} among few`);
});

test("among 25 nodes, missed writes and deletes are repaired within ten seconds, and the tombstones are collected", () => {
  const { settleMs } = DEFAULT_LIMITS;
  const limits = { hintRowsMax: 0, settleMs, writeAgeMsMax: 5000, tombstoneCollectionIntervalMs: 500 };
  const cluster = clusterOf({ seed: 1, nodes: 25, partitions: 128, limits });
  const records = () => sumOf(recordsOfAll(cluster));
  // The cut is too short for a node to count as down, so no peer that comes back starts a sync.
  const writeUnheardByOne = (op: typeof DELETE) => {
    cluster.network.cut("n1", "n2");
    writeMany(cluster, "key", 100, op, "QUORUM");
    cluster.run(50);
    cluster.network.heal();
  };
  cluster.run(3000);
  writeUnheardByOne(putOf("value"));
  assert.ok(records() < 300);
  cluster.run(10_000);
  assert.equal(records(), 300);
  writeUnheardByOne(DELETE);
  cluster.run(20_000);
  assert.equal(records(), 0);
});
