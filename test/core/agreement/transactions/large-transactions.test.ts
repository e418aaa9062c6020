/** Transactions of more keys than usual: their window, and the readers that pass their locks. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { eachInWindow, WINDOW_KEYS } from "../../../../src/core/agreement/transactions/large-transactions.js";
import type { TransactOutcome } from "../../../../src/core/agreement/transactions/transaction-api.js";
import type { Message } from "../../../../src/core/rpc/messages.js";
import { keyOf, kindOf, putOf, TransactionCluster, textIn } from "./transaction-cluster.js";

const KEYS = Array.from({ length: 260 }, (_, index) => `k${index}`);
const SOME = KEYS.filter((_, index) => index % 100 === 0);
const large = (value: string) => ({ writes: KEYS.map((key) => putOf(key, value)), keysMax: 1000, timeoutMs: 4000 });
const isStep = (kind: string) => (message: Message) => message.kind === "propose" && message.step?.kind === kind;

/** n4 owns nothing, so all its steps cross the network. */
const clusterOf = () => TransactionCluster.started({ nodes: 4, spares: 1, partitions: 4 });

function begun(cluster: TransactionCluster, request: Parameters<TransactionCluster["begin"]>[1]) {
  const call: { outcome?: TransactOutcome } = {};
  cluster.begin("n4", request, (outcome) => {
    call.outcome = outcome;
  });
  return call;
}

test("readers neither wait for a large transaction that is slow, nor abort it", () => {
  const cluster = clusterOf();
  cluster.detain(isStep("decide"), 1500);
  const call = begun(cluster, large("1"));
  for (let round = 0; round < 4; round++) {
    cluster.run(300);
    assert.deepEqual(cluster.values("n1", SOME), [undefined, undefined, undefined]);
    assert.equal(call.outcome, undefined);
  }
  cluster.runUntil(() => call.outcome !== undefined);
  assert.equal(call.outcome?.ok, true);
  assert.equal(cluster.total("murmur_transaction_conflicts_total"), 0);
  assert.deepEqual(cluster.values("n2", SOME), ["1", "1", "1"]);
});

test("readers get the values of a large transaction whose coordinator died after its commit", () => {
  const cluster = clusterOf();
  cluster.abandon("n4", "resolve", large("1"));
  const beganMs = cluster.clock.nowMs();
  for (const key of SOME) assert.deepEqual(cluster.values("n1", [key]), ["1"]);
  assert.ok(cluster.clock.nowMs() - beganMs < 100);
});

test("no reader passes a large transaction that has validated its checks, and so has taken effect", () => {
  const cluster = clusterOf();
  cluster.detain(isStep("decide"), 400);
  const call = begun(cluster, { ...large("1"), checks: [{ ...keyOf("checked"), condition: { kind: "absent" } }] });
  cluster.run(200);
  assert.equal(kindOf(cluster.put("n1", "checked", "later")), "ok");
  const read = SOME.map((key) => cluster.get("n2", key));
  assert.deepEqual(
    read.map((outcome) => outcome.ok && textIn(outcome.view)),
    ["1", "1", "1"],
  );
  assert.equal(call.outcome?.ok, true);
});

test("of two large transactions on the same keys in opposite orders, both commit, and one has the last word", () => {
  const cluster = clusterOf();
  const call = begun(cluster, large("1"));
  const rival = large("2");
  assert.equal(kindOf(cluster.transact("n1", { ...rival, writes: rival.writes.reverse() })), "ok");
  cluster.runUntil(() => call.outcome !== undefined);
  assert.equal(call.outcome?.ok, true);
  assert.equal(new Set(cluster.values("n2", [...KEYS.slice(0, 20), ...KEYS.slice(-20)])).size, 1);
});

test("a window keeps the order, stops at a failure, and does not recurse", () => {
  const items = Array.from({ length: 50_000 }, (_, index) => index);
  const ended: number[][] = [];
  eachInWindow<number, number>(
    items,
    (item, done) => done(item),
    () => false,
    (results) => ended.push(results),
  );
  const open: (() => void)[] = [];
  eachInWindow<number, number>(
    items,
    (item, done) => open.push(() => done(item)),
    (item) => item === 1,
    (results) => ended.push(results),
  );
  assert.equal(open.length, WINDOW_KEYS);
  for (const end of open) end();
  assert.deepEqual(ended, [items, items.slice(0, WINDOW_KEYS + 1)]);
});
