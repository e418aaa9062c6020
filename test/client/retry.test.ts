/** When the client sends a request again, as tables: the cause of each failure, and the action after each cause. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { PROBLEMS } from "../../src/api/problem-codes.js";
import {
  type AttemptFailure,
  failureOf,
  failureOfForeignJson,
  failureOfResponse,
} from "../../src/client/requests/attempt-failure.js";
import {
  type Action,
  type Cause,
  causeOf,
  type FailedAttempt,
  isClusterAway,
  isShortOfRoom,
  keepsEarlierError,
  nextAction,
  type Prospects,
  repeatWriteAfterMs,
} from "../../src/client/requests/retry.js";

const ofNode = (status: number, code: string, mayHaveApplied = false) =>
  failureOfResponse(status, undefined, Buffer.from(JSON.stringify({ code, mayHaveApplied })), true, "n1");
const ofProxy = (status: number) => failureOfResponse(status, undefined, Buffer.from("<html>"), true, "n1");
const broken = (wasSent: boolean) => failureOf({ kind: "broken", wasSent, reason: "reset" }, true, "n1");

type Facts = Omit<FailedAttempt, "failure">;
const PUT: Facts = {
  wasUnsent: false,
  isIdempotent: true,
  wasMarked: false,
  isTrusted: true,
  hadTooLongTimeout: false,
  wasMisdated: false,
};
const INCREMENT: Facts = { ...PUT, isIdempotent: false };

const NOTHING_LEFT: Prospects = {
  attempts: 2,
  attemptsMax: 4,
  isOtherUnderWay: false,
  hasUntriedAddress: false,
  hasHealthyNode: false,
  hasOtherReplica: false,
  hasBudget: false,
};
const ALL_LEFT: Prospects = {
  ...NOTHING_LEFT,
  hasUntriedAddress: true,
  hasHealthyNode: true,
  hasOtherReplica: true,
  hasBudget: true,
};

test("each failure of a write has its cause", () => {
  const table: [AttemptFailure, Facts, Cause][] = [
    [broken(false), { ...INCREMENT, wasUnsent: true }, "node-away"],
    [broken(true), INCREMENT, "in-doubt"],
    [broken(true), PUT, "broken-connection"],
    [ofNode(503, "draining"), INCREMENT, "node-away"],
    [ofNode(503, "unavailable"), INCREMENT, "too-few-replicas"],
    [ofNode(503, "behind"), PUT, "too-few-replicas"],
    [ofNode(503, "overloaded"), { ...PUT, wasMisdated: true }, "transient"],
    [ofNode(504, "timeout"), INCREMENT, "transient"],
    [ofNode(504, "timeout", true), INCREMENT, "in-doubt"],
    [ofNode(504, "timeout", true), PUT, "transient"],
    [ofNode(504, "timeout"), { ...PUT, wasMisdated: true }, "wrong-clock"],
    [ofNode(503, "failed"), { ...PUT, wasMisdated: true }, "transient"],
    [ofNode(400, "bad-request"), PUT, "refused"],
    [ofNode(400, "bad-request"), { ...PUT, wasMarked: true }, "refused"],
    [ofNode(400, "bad-request"), { ...PUT, wasMarked: true, hadTooLongTimeout: true }, "timeout-too-long"],
    [ofNode(403, "forbidden"), { ...PUT, wasMarked: true }, "refused"],
    [ofNode(417, "other-cluster"), { ...INCREMENT, isTrusted: false }, "other-cluster"],
    [ofNode(417, "other-cluster"), PUT, "refused"],
    [ofProxy(417), { ...PUT, isTrusted: false }, "proxy-refusal"],
    [ofProxy(400), { ...PUT, wasMarked: true }, "proxy-refusal"],
    [failureOfForeignJson("n1", true), PUT, "proxy-refusal"],
    [ofProxy(500), PUT, "proxy-outage"],
  ];
  for (const [failure, facts, cause] of table)
    assert.equal(causeOf({ failure, ...facts }), cause, JSON.stringify([failure, facts]));
});

const ACTIONS: Record<Cause, [withAllLeft: Action, withOnlyBudget: Action, withNothingLeft: Action]> = {
  "in-doubt": ["fail", "fail", "fail"],
  refused: ["fail", "fail", "fail"],
  "other-cluster": ["review-cluster", "review-cluster", "review-cluster"],
  "timeout-too-long": ["ask-best-node", "ask-best-node", "ask-best-node"],
  "wrong-clock": ["ask-same-node", "ask-same-node", "ask-same-node"],
  "node-away": ["ask-best-node", "back-off", "back-off"],
  "broken-connection": ["back-off", "back-off-on-budget", "exhausted"],
  "proxy-outage": ["ask-best-node", "back-off-on-budget", "exhausted"],
  "proxy-refusal": ["ask-best-node", "exhausted", "exhausted"],
  "too-few-replicas": ["ask-other-replica", "back-off-on-budget", "exhausted"],
  transient: ["back-off-on-budget", "back-off-on-budget", "exhausted"],
};
const CAUSES = Object.keys(ACTIONS) as Cause[];

test("each cause has its action, by the nodes and the budget that are left", () => {
  const columns = [ALL_LEFT, { ...NOTHING_LEFT, hasBudget: true }, NOTHING_LEFT];
  for (const cause of CAUSES) {
    const actions = columns.map((prospects) => nextAction(cause, prospects));
    assert.deepEqual(actions, ACTIONS[cause], cause);
  }

  const onlyUnhealthy = { ...ALL_LEFT, hasHealthyNode: false };
  assert.equal(nextAction("proxy-refusal", onlyUnhealthy), "ask-best-node");
  assert.equal(nextAction("too-few-replicas", onlyUnhealthy), "ask-other-replica");
  assert.equal(nextAction("proxy-outage", onlyUnhealthy), "back-off-on-budget");
  assert.equal(nextAction("node-away", onlyUnhealthy), "back-off");
  assert.equal(nextAction("broken-connection", onlyUnhealthy), "back-off");
});

test("a client with one address needs no token for the first retry after a broken connection", () => {
  assert.equal(nextAction("broken-connection", { ...NOTHING_LEFT, attempts: 1 }), "back-off");
});

test("a dead node hides no lack of replicas, unless it may have applied the write or no node is left", () => {
  const tooFew = { ...ofNode(503, "unavailable"), required: 3 };
  const table: [later: AttemptFailure, earlier: AttemptFailure, isAnyNodeUp: boolean, isKept: boolean][] = [
    [broken(false), tooFew, true, true],
    [broken(true), tooFew, true, false],
    [broken(false), tooFew, false, false],
    [broken(false), ofNode(503, "draining"), true, false],
    [ofNode(503, "overloaded"), tooFew, true, false],
  ];
  for (const [row, [failure, earlier, isAnyNodeUp, isKept]] of table.entries())
    assert.equal(keepsEarlierError({ ...PUT, failure }, earlier, isAnyNodeUp), isKept, `row ${row}`);
});

test("no failure leads to a retry beside another attempt, or after the last one", () => {
  for (const cause of CAUSES) {
    const last = cause === "other-cluster" ? 8 : 4;
    assert.equal(nextAction(cause, { ...ALL_LEFT, attempts: last - 1 }), ACTIONS[cause][0], cause);
    assert.equal(nextAction(cause, { ...ALL_LEFT, attempts: last }), "exhausted", cause);
    assert.equal(nextAction(cause, { ...ALL_LEFT, attempts: last, isOtherUnderWay: true }), "wait", cause);
  }
});

test("no increment that may have been applied is sent again", () => {
  // A node says `draining` only before any work.
  const codes = Object.keys(PROBLEMS).filter((code) => code !== "draining");
  const ofProxies = Array.from({ length: 400 }, (_, index) => ofProxy(200 + index));
  for (const failure of [broken(true), ...codes.map((code) => ofNode(503, code, true)), ...ofProxies]) {
    for (const isTrusted of [true, false])
      assert.equal(nextAction(causeOf({ ...INCREMENT, failure, isTrusted }), ALL_LEFT), "fail", failure.code);
  }
});

test("the cluster is away from when no node is up until one serves", () => {
  const table: [AttemptFailure, wasAway: boolean, isAnyNodeUp: boolean, isAway: boolean][] = [
    [ofNode(503, "draining"), false, false, true],
    [ofNode(503, "draining"), true, true, false],
    [ofProxy(502), false, false, true],
    [ofProxy(429), false, false, false],
    [ofNode(503, "unavailable"), true, true, true],
    [ofNode(503, "unavailable"), false, false, false],
    [ofNode(504, "timeout"), true, false, false],
  ];
  for (const [failure, wasAway, isAnyNodeUp, isAway] of table)
    assert.equal(isClusterAway({ ...PUT, failure }, wasAway, isAnyNodeUp), isAway, `${failure.code} ${wasAway}`);
});

test("a call is short of room from a refusal as overloaded until a node says something else", () => {
  const table: [AttemptFailure, wasShort: boolean, isShort: boolean][] = [
    [ofNode(503, "overloaded"), false, true],
    [ofNode(503, "overloaded", true), true, false],
    [ofNode(503, "draining"), true, true],
    [ofNode(503, "draining"), false, false],
    [ofNode(504, "timeout"), true, false],
    [ofProxy(503), true, false],
  ];
  for (const [failure, wasShort, isShort] of table)
    assert.equal(isShortOfRoom({ ...PUT, failure }, wasShort), isShort, `${failure.code} ${wasShort}`);
});

test("a write is repeated after a silence of a quarter of its timeout, but not within 250 ms", () => {
  assert.deepEqual([100, 1000, 8000].map(repeatWriteAfterMs), [250, 250, 2000]);
});
