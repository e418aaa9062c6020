/** Upkeep settles the states that a failed change has left at a minority. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { ALL_AGREEMENTS } from "../../../src/core/replica/agreement/acceptor.js";
import { kindOf, TransactionCluster } from "./transactions/transaction-cluster.js";

test("a state that one replica has accepted is settled, although the others always respond before it", () => {
  const cluster = TransactionCluster.started({ nodes: 3, partitions: 4 });
  assert.equal(kindOf(cluster.put("n1", "a", "1")), "ok");
  cluster.run(100);
  const heal = cluster.lose(({ kind }) => kind === "accept" || kind === "prepare");
  assert.equal(kindOf(cluster.put("n1", "a", "2")), "timeout");
  cluster.run(5000);
  heal();

  const [holder, ...others] = cluster.states().filter(({ value }) => Buffer.from(value).toString() === "2");
  assert.ok(holder !== undefined && others.length === 0);
  cluster.storage(holder.node).delaySyncs(30);
  cluster.run(200_000);
  const { from, to } = ALL_AGREEMENTS;
  for (const node of cluster.ids) assert.equal(cluster.storage(node).scan(from, to, 1).length, 0, node);
});
