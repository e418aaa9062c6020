/** Transactions in whole simulated clusters without faults: conditions, names, limits, contention. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { IdPages } from "../../../../src/core/agreement/id-pages.js";
import { changeIdOf } from "../../../../src/core/coordinator/update.js";
import { agreed, concernsTransaction, NO_VERSION } from "../../../../src/core/crdt/agreement/agreed.js";
import { EMPTY_CONTEXT } from "../../../../src/core/crdt/causal-context.js";
import { hasNote } from "../../../../src/core/replica/store-notes.js";
import { keyOf, kindOf, putOf, QUORUM, TransactionCluster } from "./transaction-cluster.js";

const KEYS = ["a", "b", "c"];
const ABSENT = { condition: { kind: "absent" } } as const;
const DELETE = { op: { kind: "delete" } } as const;
const ID = changeIdOf("call", DELETE.op);
const all = (value: string, more = {}) => KEYS.map((key) => putOf(key, value, more));

test("a transaction makes all its writes under one version, or none and names all conditions that fail", () => {
  const cluster = TransactionCluster.started();
  const made = cluster.transact("n1", { writes: all("1", ABSENT) });
  const found = cluster.readTogether("n2", KEYS);
  assert.ok(made.ok && found.ok);
  for (const { context } of found.views) assert.deepEqual(context, made.context);
  const checks = [{ ...keyOf("e"), condition: { kind: "present" } } as const];
  const refused = cluster.transact("n2", { writes: [...all("2", ABSENT), putOf("d", "2")], checks });
  assert.ok(!refused.ok && !refused.failure.mayHaveApplied);
  assert.deepEqual(
    refused.failed?.map(({ list, index }) => `${list} ${index}`),
    ["writes 0", "writes 1", "writes 2", "checks 0"],
  );
  assert.deepEqual(cluster.values("n3", [...KEYS, "d"]), ["1", "1", "1", undefined]);
  cluster.run(200);
  assert.ok(!cluster.hasSlots);
  assert.equal(cluster.total("murmur_transaction_commits_total"), 1);
  assert.equal(cluster.total("murmur_transaction_conflicts_total"), 1);
  assert.equal(cluster.total("murmur_transactions_finished_by_others_total"), 0);
});

test("a key that was written and deleted is absent, but not unchanged", () => {
  const cluster = TransactionCluster.started();
  const checks = [{ ...keyOf("a"), condition: { kind: "unchanged", version: NO_VERSION } } as const];
  assert.equal(kindOf(cluster.transact("n1", { checks })), "ok");
  assert.deepEqual(cluster.states(), []);
  cluster.put("n1", "a", "1");
  cluster.put("n1", "a", "", DELETE);
  assert.equal(kindOf(cluster.transact("n1", { checks })), "unmet");
  assert.equal(kindOf(cluster.transact("n1", { checks, writes: [putOf("b", "1")] })), "unmet");
  assert.equal(kindOf(cluster.transact("n1", { checks: [{ ...keyOf("a"), ...ABSENT }] })), "ok");
});

test("fencing tokens count between transactions and single writes, at each key", () => {
  const cluster = TransactionCluster.started();
  assert.equal(kindOf(cluster.transact("n1", { writes: all("1", { fence: 7 }) })), "ok");
  for (const stale of KEYS) {
    assert.equal(kindOf(cluster.put("n2", stale, "2", { fence: 6 })), "fenced");
    const writes = KEYS.map((key) => putOf(key, "2", { fence: key === stale ? 6 : 9 }));
    assert.equal(kindOf(cluster.transact("n3", { writes })), "fenced");
  }
  assert.equal(kindOf(cluster.transact("n1", { writes: all("3", { fence: 7 }) })), "ok");
});

test("a repeated call counts once, even after more single writes than a key has room for ids", (t) => {
  const cluster = TransactionCluster.started({ limits: { keptIdsMax: 5 } });
  // Only a key without pages of ids runs out of room.
  t.mock.method(IdPages.prototype, "onDecided", () => {});
  const call = { writes: all("1"), id: ID, beganMs: cluster.clock.wallMs() };
  const first = cluster.transact("n1", call);
  for (const name of "stuvwxyz")
    for (const key of KEYS) cluster.put("n2", key, "2", { id: changeIdOf(name, DELETE.op) });
  assert.deepEqual(cluster.transact("n3", call), first);
  assert.deepEqual(cluster.values("n1", KEYS), ["2", "2", "2"]);
  assert.equal(kindOf(cluster.transact("n3", { ...call, id: { ...ID, body: new Uint8Array(8) } })), "id-reused");
  const more = Array.from({ length: 5 }, () => kindOf(cluster.transact("n1", { writes: all("3") })));
  assert.deepEqual(more, ["ok", "ok", "ok", "ok", "too-many-ids"]);
  cluster.run(31_000);
  assert.deepEqual(cluster.transact("n2", call), first);
  cluster.run(21_000);
  assert.equal(kindOf(cluster.transact("n1", { writes: all("4") })), "ok");
});

test("a busy key remembers a call for 30 s, although the clock of its client was behind", () => {
  const cluster = TransactionCluster.started({ limits: { keptIdsMax: 2 } });
  const call = { writes: all("1"), id: ID };
  const first = cluster.transact("n1", { ...call, beganMs: cluster.clock.wallMs() - 28_000 });
  assert.ok(first.ok);
  cluster.run(25_000);
  for (const value of "234") cluster.transact("n2", { writes: all(value) });
  assert.deepEqual(cluster.transact("n3", { ...call, beganMs: cluster.clock.wallMs() }), first);
});

test("a first attempt that a proxy sends twice does not fail on its own writes", () => {
  const cluster = TransactionCluster.started();
  const call = { writes: all("1", ABSENT), id: ID, isFirst: true };
  assert.deepEqual(cluster.transact("n1", call), cluster.transact("n2", call));
});

test("a late first attempt does not commit after its repetition was refused", () => {
  const cluster = TransactionCluster.started();
  cluster.put("n1", "b", "0");
  const call = { writes: all("1", ABSENT), id: ID };
  assert.equal(kindOf(cluster.transact("n2", call)), "unmet");
  cluster.put("n1", "b", "", DELETE);
  assert.equal(kindOf(cluster.transact("n1", { ...call, isFirst: true })), "unmet");
  assert.deepEqual(cluster.values("n3", KEYS), [undefined, undefined, undefined]);
});

test("a call whose name may be forgotten does not commit, and its outcome is unknown", () => {
  const cluster = TransactionCluster.started();
  const outcome = cluster.transact("n1", { writes: all("1"), id: ID, beganMs: cluster.clock.wallMs() - 31_000 });
  assert.ok(!outcome.ok && outcome.failure.mayHaveApplied);
  assert.deepEqual(cluster.values("n3", KEYS), [undefined, undefined, undefined]);
});

test("what cannot succeed is refused, and the largest transaction is made", () => {
  const limits = { frameBytesMax: 2 ** 21 };
  const cluster = TransactionCluster.started({ buckets: { plain: { isAgreed: false } }, limits });
  const many = (count: number, bytes: number) =>
    Array.from({ length: count }, (_, key) => putOf(`${key}`, "x".repeat(bytes)));
  for (const [request, detail] of [
    [{ writes: [putOf("a", "1"), putOf("b", "1", { bucket: "plain" })] }, /"plain" is none/],
    [{ writes: all("1"), checks: [{ ...keyOf("b"), ...ABSENT }] }, /checks\[0\].*only once/],
    [{ writes: many(102, 1) }, /at most 100 keys/],
    [{ writes: many(5, 2 ** 20) }, /at most 4194304 bytes/],
    [{ writes: all("1"), beganMs: cluster.clock.wallMs() + 60_000 }, /future/],
  ] as const) {
    const outcome = cluster.transact("n1", request);
    assert.match(outcome.ok ? "" : outcome.failure.detail, detail);
  }
  assert.deepEqual(cluster.states(), []);
  assert.equal(kindOf(cluster.transact("n1", { writes: many(101, 1) })), "ok");
  assert.equal(kindOf(cluster.transact("n1", { writes: many(2, 2 ** 20) })), "ok");
  assert.equal(kindOf(cluster.transact("n1", { writes: many(2, 2 ** 20) })), "too-large");
});

test("transactions and reads of several keys get through a stream of single writes, which all succeed", () => {
  const cluster = TransactionCluster.started();
  const write = (at: string, key: string) =>
    cluster.member(at).write({ ...putOf(key, "0"), ...QUORUM, context: EMPTY_CONTEXT }, (outcome) => {
      assert.equal(kindOf(outcome), "ok");
      write(at, key);
    });
  for (const key of KEYS) for (const at of cluster.ids) write(at, key);
  for (const at of cluster.ids) {
    cluster.run(10);
    assert.equal(kindOf(cluster.transact(at, { writes: all("1") })), "ok");
    assert.equal(kindOf(cluster.readTogether(at, KEYS)), "ok");
  }
});

test("transactions that want the same keys at once all commit", () => {
  const cluster = TransactionCluster.started();
  const kinds: string[] = [];
  for (let index = 0; index < 45; index++) {
    cluster.begin(`n${1 + (index % 3)}`, { writes: all(`${index}`) }, (outcome) => kinds.push(kindOf(outcome)));
  }
  cluster.runUntil(() => kinds.length === 45);
  assert.deepEqual(new Set(kinds), new Set(["ok"]));
  assert.equal(new Set(cluster.values("n1", KEYS)).size, 1);
});

test("a store notes its first transaction, also one that reaches it by a sync", () => {
  const cluster = TransactionCluster.started();
  const hasHad = (node: string) => hasNote(cluster.storage(node), "transactions");
  cluster.put("n1", "untouched", "1");
  cluster.run(200);
  assert.ok(!hasHad("n3"));
  cluster.crash("n3");
  assert.equal(kindOf(cluster.transact("n1", { writes: all("1") })), "ok");
  assert.ok(hasHad("n2"));
  cluster.put("n1", "untouched", "2");
  cluster.startAll(10_000);
  assert.ok(hasHad("n3"));
  const flags = cluster
    .states()
    .flatMap((state) => (state.key === "untouched" ? concernsTransaction(agreed.encode(state), 0) : []));
  assert.deepEqual(flags, [false, false, false]);
});

test("a busy key keeps few names beside its value, and still recognizes its first call", () => {
  const cluster = TransactionCluster.started();
  const commit = (serial: number) =>
    cluster.transact("n1", { writes: [putOf("a", "1")], id: changeIdOf(`${serial}`, { kind: "delete" }) });
  const [first] = Array.from({ length: 60 }, (_, serial) => commit(serial));
  assert.ok(cluster.states().every(({ calls }) => (calls?.count ?? 0) < 40));
  assert.deepEqual(commit(0), first);
});
