/** The touch of an agreed value, beside other writes, transactions and feeds. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { judgeAll, type QueuedRequest } from "../../../src/core/agreement/agreed-change.js";
import { UNTOUCHED, written } from "../../../src/core/agreement/agreed-rules.js";
import { READING } from "../../../src/core/agreement/forwarded-proposal.js";
import { DEFAULT_LIMITS } from "../../../src/core/config/limits.js";
import type { WriteRequest } from "../../../src/core/coordinator/requests.js";
import { changeIdOf } from "../../../src/core/coordinator/update.js";
import type { Agreed } from "../../../src/core/crdt/agreement/agreed.js";
import { hasValue } from "../../../src/core/crdt/lattice.js";
import { NEVER_MS, type Put, type Touch } from "../../../src/core/crdt/operation.js";
import { jsonOf, stringValue } from "../../../src/core/crdt/redis/redis-value.js";
import { NO_BYTES, utf8 } from "../../../src/util/bytes.js";
import { at } from "../crdt/arbitraries.js";
import { putOf } from "../indexed-cluster.js";
import { ExpiringCluster, HOUR_MS } from "./expiring-cluster.js";

const until = (atMs: number, isDefault = false): Touch => ({ kind: "touch", expiry: { atMs, isDefault } });
const putUntil = (expiresAtMs?: number): Put => ({ kind: "put", contentType: "", value: utf8("1"), expiresAtMs });
const LIVING: Agreed = written(UNTOUCHED, putUntil(1000), at(7, 2n), 0);

/** Whether the key was there, or the kind of the failure. */
function touch(cluster: ExpiringCluster, op: Touch, options: Partial<WriteRequest> = {}): boolean | string {
  const outcome = cluster.write(cluster.other, { ...putOf("k", 0), op, ...options });
  return outcome.ok ? outcome.view !== undefined && hasValue(outcome.view) : outcome.failure.kind;
}

const expiryIn = (cluster: ExpiringCluster) => cluster.view().contents[0]?.expiresAtMs;

/** The state after these requests, which one proposer decides together, and their statuses. */
function judged(state: Agreed, ...requests: Partial<QueuedRequest["request"]>[]) {
  const base = { ...READING, storageKey: NO_BYTES, isRepeated: false, timeoutMs: 1 };
  const queue = requests.map((request, index) => {
    return { request: { ...base, version: at(10 + index), ...request }, reply() {}, untilMs: 0, isSent: false };
  });
  const batch = judgeAll(state, queue, { ballot: at(20, 1n), nowMs: 100, limits: DEFAULT_LIMITS });
  return { state: batch.state as Agreed, statuses: queue.map((each) => batch.responses.get(each)?.status) };
}

test("a touch extends a value with its version, and neither shortens, creates nor revives one", () => {
  const cluster = new ExpiringCluster({ limits: { tombstoneCollectionIntervalMs: 100 } }).build();
  assert.equal(touch(cluster, until(cluster.timeIn(HOUR_MS))), false);
  assert.equal(cluster.set({ n: 1 }, 1000), "ok");
  const { context } = cluster.view();
  const endMs = cluster.timeIn(5000);
  assert.deepEqual([touch(cluster, until(endMs)), touch(cluster, until(endMs - 3000))], [true, true]);

  cluster.run(3000);
  assert.deepEqual([cluster.get(), cluster.view().context, expiryIn(cluster)], [{ n: 1 }, context, endMs]);
  assert.equal(cluster.keys({ at: cluster.other }).length, 1, "its entry in the index lives as long");
  cluster.run(2100);
  assert.equal(touch(cluster, until(cluster.timeIn(HOUR_MS))), false);
  assert.equal(cluster.get(), undefined);
});

test("a permanent key stays so, and a key with its expiry inside is refused", () => {
  const cluster = new ExpiringCluster();
  const endMs = cluster.timeIn(HOUR_MS);
  cluster.set(1, 1000);
  assert.deepEqual([touch(cluster, until(NEVER_MS)), expiryIn(cluster)], [true, undefined]);
  assert.deepEqual([touch(cluster, until(endMs)), touch(cluster, until(endMs, true))], ["permanent-key", true]);
  assert.equal(expiryIn(cluster), undefined);

  cluster.set(1, undefined, { op: { kind: "put", ...jsonOf(stringValue("v", endMs)), expiresAtMs: undefined } });
  assert.equal(touch(cluster, until(endMs + 1)), "type-mismatch");
});

test("the replay of a touch extends nothing", () => {
  const cluster = new ExpiringCluster();
  const endMs = cluster.timeIn(HOUR_MS);
  cluster.set(1, 1000);
  for (const op of [until(endMs), until(endMs + 5)])
    assert.equal(touch(cluster, op, { id: changeIdOf("once", op) }), true);
  assert.equal(expiryIn(cluster), endMs);
});

test("a touch undoes no write, and a put that keeps the expiry undoes no touch", () => {
  const longer = { op: until(9000) };
  assert.equal(judged(LIVING, { op: { kind: "delete" } }, longer).state.tombstone, true);
  assert.equal(judged(LIVING, longer, { op: putUntil(500) }).state.expiresAtMs, 500);
  const condition = { kind: "keeping", versions: [LIVING.version] } as const;
  const kept = judged(LIVING, longer, { op: putUntil(), condition });
  assert.deepEqual([kept.statuses, kept.state.expiresAtMs], [["done", "done"], 9000]);

  const late = judged(LIVING, { ...longer, version: at(6) });
  assert.deepEqual([late.statuses, late.state], [["overtaken"], LIVING]);
});

test("a put that renews its key takes the later expiry, and so undoes no touch", () => {
  const condition = { kind: "renewing", versions: [LIVING.version] } as const;
  const table = [
    [9000, 7000, 9000],
    [7000, 9000, 9000],
    [9000, undefined, 9000],
    [NEVER_MS, 7000, undefined],
  ] as const;
  for (const [touchedMs, putMs, expectedMs] of table) {
    const { statuses, state } = judged(LIVING, { op: until(touchedMs) }, { op: putUntil(putMs), condition });
    assert.deepEqual([statuses, state.expiresAtMs], [["done", "done"], expectedMs]);
  }
});

test("a touch waits for a transaction, whose put keeps the expiry that the key has when it is locked", () => {
  const step = { kind: "lock", beganMs: 0, first: utf8("other"), since: at(11), patienceMs: 1 } as const;
  const lock = { step, op: putUntil(), condition: { kind: "keeping", versions: [LIVING.version] } } as const;
  const resolve = { step: { kind: "resolve", isCommitted: true }, version: at(11) } as const;
  const { state, statuses } = judged(LIVING, { op: until(5000) }, lock, { op: until(9000) }, resolve);
  assert.deepEqual([statuses, state.version, state.expiresAtMs], [["done", "done", "locked", "done"], at(11), 5000]);
});
