/** Late steps of transactions at their first key, in orders that walks seldom meet. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { UNTOUCHED } from "../../../../src/core/agreement/agreed-rules.js";
import { READING } from "../../../../src/core/agreement/forwarded-proposal.js";
import { judgePhase } from "../../../../src/core/agreement/transactions/transaction-change.js";
import { PLAIN_VERDICT } from "../../../../src/core/agreement/transactions/transaction-phase.js";
import { DEFAULT_LIMITS } from "../../../../src/core/config/limits.js";
import { changeIdOf } from "../../../../src/core/coordinator/update.js";
import type { TransactionPhase } from "../../../../src/core/rpc/agreement-messages.js";
import { at } from "../../crdt/arbitraries.js";

const storageKey = Uint8Array.of(1);
const op = { kind: "delete" } as const;
const LOCK: TransactionPhase = { kind: "lock", first: storageKey, beganMs: 0, since: at(1, 1n), patienceMs: 500 };
const DECIDE: TransactionPhase = { kind: "decide", beganMs: 0, others: [Uint8Array.of(2)] };

/** Whether an attempt has committed after these steps, each with the time of its attempt. */
function commits(...steps: [TransactionPhase, number][]): boolean {
  let cell = UNTOUCHED;
  for (const [step, timeUs] of steps) {
    const version = at(timeUs, 1n);
    const request = {
      ...READING,
      op: undefined,
      storageKey,
      version,
      ...(step === DECIDE && { op, id: changeIdOf("call", op) }),
    };
    const judged = judgePhase(cell, request, step, { ballot: version, nowMs: 0, limits: DEFAULT_LIMITS });
    if (judged.kind === "next") cell = judged.state;
  }
  return cell.slot?.kind === "record";
}

test("an attempt that has locked its first key commits in spite of the verdict on a later one", () => {
  assert.ok(commits([LOCK, 5], [PLAIN_VERDICT, 9], [DECIDE, 5]));
});

test("an attempt below the mark of a transaction hears that it is overtaken, and not that it is barred", () => {
  const cell = { ...UNTOUCHED, version: at(9, 1n), barredUs: 9 };
  const request = { ...READING, op, id: changeIdOf("call", op), storageKey, version: at(5, 1n) };
  const judged = judgePhase(cell, request, DECIDE, { ballot: at(10, 1n), nowMs: 0, limits: DEFAULT_LIMITS });
  assert.equal(judged.kind === "same" && judged.status, "overtaken");
});

test("an attempt never commits after its own verdict", () => {
  assert.ok(!commits([LOCK, 5], [PLAIN_VERDICT, 5], [DECIDE, 5]));
  assert.ok(!commits([PLAIN_VERDICT, 5], [LOCK, 5], [DECIDE, 5]));
  for (const attempt of [5, 9])
    assert.ok(!commits([LOCK, 5], [PLAIN_VERDICT, 9], [PLAIN_VERDICT, 5], [DECIDE, attempt]));
});
