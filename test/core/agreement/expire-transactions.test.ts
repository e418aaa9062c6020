/** Where the expiry of agreed values meets transactions, and changes that are sent again. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { judgeAll } from "../../../src/core/agreement/agreed-change.js";
import { UNTOUCHED, written } from "../../../src/core/agreement/agreed-rules.js";
import { expireIfDue } from "../../../src/core/agreement/expire.js";
import { READING } from "../../../src/core/agreement/forwarded-proposal.js";
import { DEFAULT_LIMITS } from "../../../src/core/config/limits.js";
import { type Agreed, NOTHING } from "../../../src/core/crdt/agreement/agreed.js";
import { KnownChanges } from "../../../src/core/crdt/agreement/known-changes.js";
import type { Put } from "../../../src/core/crdt/operation.js";
import { NO_BYTES, utf8 } from "../../../src/util/bytes.js";
import { at } from "../crdt/arbitraries.js";
import { keyOf, kindOf, putOf, TransactionCluster } from "./transactions/transaction-cluster.js";

const putUntil = (expiresAtMs: number): Put => ({ kind: "put", contentType: "", value: utf8("1"), expiresAtMs });
const DUE: Agreed = written(UNTOUCHED, putUntil(100), at(7, 2n), 5);
const MOMENT = { ballot: at(20, 1n), nowMs: 100, limits: DEFAULT_LIMITS };
const PRESENT = { ...keyOf("a"), condition: { kind: "present" } } as const;

test("an expiry keeps the record, the bar and the names of transactions", () => {
  const calls = KnownChanges.of({ id: new Uint8Array(16), body: new Uint8Array(8), version: at(7), untilMs: 900 });
  const state: Agreed = { ...DUE, slot: { kind: "record", attempt: DUE.version, others: [] }, barredUs: 6, calls };
  assert.equal(expireIfDue(state, { ...MOMENT, nowMs: 99 }), state);
  const changes = { ...NOTHING, expiresAtMs: undefined, version: at(8, 0n), stamp: MOMENT.ballot };
  assert.deepEqual(expireIfDue(state, MOMENT), { ...state, ...changes });
});

test("a change without an id that is sent again as its value expires is known as made", () => {
  const request = {
    ...READING,
    op: putUntil(100),
    storageKey: NO_BYTES,
    version: DUE.version,
    isRepeated: true,
    timeoutMs: 1,
  };
  const waiting = { request, reply() {}, untilMs: 0, isSent: true };
  const { state, responses } = judgeAll(DUE, [waiting], MOMENT);
  assert.deepEqual([responses.get(waiting)?.status, state?.tombstone], ["done", true]);
});

test("the writes of a transaction expire, and its checks and reads see that", () => {
  const cluster = TransactionCluster.started({ limits: { tombstoneCollectionIntervalMs: 3_600_000 } });
  const keys = ["a", "b", "c"];
  const op = putUntil(cluster.clock.wallMs() + 500);
  assert.equal(kindOf(cluster.transact("n1", { writes: keys.map((key) => ({ ...keyOf(key), op })) })), "ok");
  const dependent = { checks: [PRESENT], writes: [putOf("d", "1")] };
  assert.equal(kindOf(cluster.transact("n2", dependent)), "ok");
  cluster.run(500);
  assert.equal(kindOf(cluster.transact("n2", dependent)), "unmet");
  assert.deepEqual(cluster.values("n3", keys), [undefined, undefined, undefined]);
});

test("a value that a transaction has checked expires only when its lock is gone, which a read brings about", () => {
  const cluster = TransactionCluster.started({
    nodes: 4,
    spares: 1,
    limits: { tombstoneCollectionIntervalMs: 3_600_000 },
  });
  cluster.put("n1", "a", "", { op: putUntil(cluster.clock.wallMs() + 1000) });
  // Checks get locks only if one of their keys keeps changing.
  cluster.network.distanceMs = (from) => (from === "n4" ? 20 : 0);
  const stop = cluster.keepChanging("n1", "c");
  cluster.abandon("n4", "decide", { checks: [PRESENT, { ...PRESENT, ...keyOf("c") }], writes: [putOf("b", "1")] });
  stop();
  const isLocked = () => cluster.states().some(({ key, slot }) => key === "a" && slot !== undefined);
  cluster.run(5000);
  assert.ok(isLocked());
  assert.deepEqual(cluster.values("n1", ["a"]), [undefined]);
  cluster.run(200);
  assert.ok(!isLocked(), "the transaction was finished first");
});
