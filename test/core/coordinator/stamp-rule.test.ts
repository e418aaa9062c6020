/** The rule for the stamps of attempts, as a table and as laws. test/sim/calls/ tries it with the real client. */
import assert from "node:assert/strict";
import { test } from "node:test";
import fc from "fast-check";
import { type AttemptFacts, type Met, nextStep, type Role } from "../../../src/core/coordinator/stamp-rule.js";
import "../../seed.js";

const BEGUN_US = 1_700_000_000_000_000;
/** A time in milliseconds after the call began. */
const at = (ms: number) => BEGUN_US + Math.round(ms * 1000);

function attempt(role: Role, sentMs: number, more: Partial<AttemptFacts> = {}): AttemptFacts {
  return {
    ...{ role, begunUs: BEGUN_US, repeatedMs: sentMs, timeoutMs: 2000 - sentMs, seenUs: 0 },
    ...{ arrivedUs: at(sentMs + 1), nowUs: at(sentMs + 1), hasWaited: false, hasLeft: false, clockSpreadMs: 0 },
    ...{ clockUs: undefined, read: "untried", met: undefined, ...more },
  };
}

const first = (more?: Partial<AttemptFacts>) => attempt("first", 0, more);
const final = (more?: Partial<AttemptFacts>) => attempt("final", 500, more);
const only = (more?: Partial<AttemptFacts>) => attempt("only", 0, { arrivedUs: BEGUN_US, ...more });
const arrivedAt = (ms: number) => ({ arrivedUs: at(ms), nowUs: at(ms) });
const waitedUntil = (ms: number) => ({ hasWaited: true, nowUs: at(ms) });

/** A reply to the write has named a higher stamp. */
function supersededBy(ms: number, more: Partial<Met> = {}) {
  return { met: { timeUs: at(ms), hasPassed: false, content: undefined, clocks: "right-here", ...more } } as const;
}

function found(ms: number, more: Partial<Met> = {}) {
  return { read: "done", ...supersededBy(ms, { content: "other", ...more }) } as const;
}

const DOUBT = { clocks: "doubtful" } as const;
const EDITED = { editedUs: at(500) };

const TABLE: [situation: string, facts: AttemptFacts, step: string][] = [
  ["a first attempt asks the clock", first(), "tick"],
  ["and uses its stamp", first({ clockUs: at(1) }), "send-by-clock"],
  ["a slow one stays within 200 ms", first({ ...arrivedAt(300), clockUs: at(300) }), "send 200"],
  ["a stamp that is a little ahead is not used", first({ clockUs: at(300) }), "send 1"],
  ["one that is far ahead makes it read", first({ clockUs: at(1000) }), "read"],
  ["and then get above an earlier value", first({ clockUs: at(1000), ...found(900, DOUBT) }), "send 900.001"],
  ["a superseded one asks the clock again", first(supersededBy(50)), "tick"],
  ["but reads if the value is newer", first({ ...supersededBy(300), nowUs: at(350) }), "read"],
  ["a late one reads", first(arrivedAt(401)), "read"],
  ["and is stamped at the beginning", first({ ...arrivedAt(401), ...found(-5) }), "send 0.001"],
  ["and replaces nothing from after the beginning", first({ ...arrivedAt(401), ...found(5) }), "refuse"],
  ["unless it is the same", first({ ...arrivedAt(401), ...found(5, { content: "same" }) }), "skip"],
  ["a late one reads also if it has waited", first({ ...arrivedAt(401), hasWaited: true }), "read"],
  ["one that has waited keeps its stamp", first({ ...waitedUntil(300), clockUs: at(1) }), "send-by-clock"],
  ["unless it has become late", first({ ...waitedUntil(700), clockUs: at(1) }), "send 0"],
  ["it replaces a value that is not late", first({ ...waitedUntil(700), ...found(390, DOUBT) }), "send 390.001"],
  ["but no such tombstone", first({ ...waitedUntil(700), ...found(90, { content: "tombstone" }) }), "refuse"],
  ["it leaves what has passed it", first({ ...waitedUntil(100), ...found(50, { hasPassed: true }) }), "skip"],
  ["a hedge is below all others", attempt("hedge", 500), "send -200"],
  ["a final retry reads", final(), "read"],
  ["and is above the first attempt", final(found(199)), "send 200.502"],
  ["also without a value", final({ read: "done" }), "send 200.502"],
  ["and if its read has failed", final({ read: "failed" }), "send 200.502"],
  ["it asks the replicas about a newer value", final(found(300)), "ask-clocks"],
  ["and leaves that if they agree", final(found(300, { clocks: "right" })), "skip"],
  ["and replaces it if they doubt", final(found(300, DOUBT)), "send 300.503"],
  ["unless it is from after the retry was sent", final(found(501, DOUBT)), "wait-for-change"],
  ["or the retry is late", final({ ...arrivedAt(900), ...found(300, DOUBT) }), "refuse"],
  ["or only the client's clock says that it is newer", final({ ...arrivedAt(700), ...found(300) }), "wait-for-change"],
  ["it gets above what its client has read", final({ seenUs: at(900), ...found(900) }), "send 900.503"],
  ["it is not far ahead after days", attempt("final", 1e9, { seenUs: at(1e9), read: "done" }), "send 1000000100.003"],
  ["the retry of an earlier client stays low", attempt("retry", 500, found(-5)), "send 0.001"],
  ["a write without a beginning uses any stamp", only({ clockUs: at(1000) }), "send-by-clock"],
  ["one that has waited counts from its arrival", only(waitedUntil(3000)), "send 0"],
  ["and gets above the edits of a value", only({ ...waitedUntil(900), ...found(40, EDITED) }), "send 500.001"],
  ["in doubt it wins while its caller waits", only({ ...waitedUntil(3000), ...found(900, DOUBT) }), "send 900.001"],
  [
    "or if the doubt has no measure",
    only({ ...waitedUntil(3000), ...found(900, DOUBT), hasLeft: true }),
    "send 900.001",
  ],
  [
    "and otherwise fails",
    only({ ...waitedUntil(3000), ...found(900, DOUBT), hasLeft: true, clockSpreadMs: 150 }),
    "refuse",
  ],
  ["to leave at once changes nothing", only({ ...supersededBy(900, DOUBT), hasLeft: true }), "tick"],
];

test("each situation has its step", () => {
  for (const [situation, facts, expected] of TABLE) {
    const step = nextStep(facts);
    assert.equal(step.kind === "send" ? `send ${(step.timeUs - BEGUN_US) / 1000}` : step.kind, expected, situation);
  }
});

/** The time of the stamp with which an attempt writes if the key has no value above its client's context. */
function stampUsOf(facts: AttemptFacts): number {
  const step = nextStep({ ...facts, read: "done", clockUs: Math.max(facts.nowUs, facts.seenUs + 1) });
  assert.ok(step.kind === "send" || step.kind === "send-by-clock");
  return step.kind === "send" ? step.timeUs : Math.max(facts.nowUs, facts.seenUs + 1);
}

test("with right clocks, hedges, the first attempt and final retries are stamped in this order, however they are delayed", () => {
  const delay = fc.nat(40_000);
  const drawn = [
    fc.integer({ min: 1, max: 30_000 }),
    fc.integer({ min: -5000, max: 5000 }),
    delay,
    delay,
    delay,
  ] as const;
  const law = fc.property(...drawn, (timeoutMs, seenMs, firstDelayMs, retryDelayMs, gapMs) => {
    const sent = (role: Role, sentMs: number, delayMs: number) =>
      stampUsOf(attempt(role, sentMs, { timeoutMs, seenUs: at(seenMs), ...arrivedAt(sentMs + delayMs) }));
    const retriedMs = Math.ceil(timeoutMs / 4);
    const [ofFirst, ofFinal] = [sent("first", 0, firstDelayMs), sent("final", retriedMs, retryDelayMs)];
    assert.ok(sent("hedge", retriedMs, retryDelayMs) < ofFirst && ofFirst < ofFinal);
    assert.ok(ofFinal < sent("final", retriedMs + 1 + gapMs, 0));
    assert.ok(seenMs > 0 || ofFinal <= at(retriedMs + retryDelayMs + 1), "no retry is stamped in the future");
  });
  fc.assert(law, { numRuns: 2000 });
});
