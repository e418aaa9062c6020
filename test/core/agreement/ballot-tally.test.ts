/** What follows from the replies to one round of Paxos, as tables. */
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  allOf,
  BallotTally,
  type ProposerHistory,
  type Refusal,
  type Verdict,
} from "../../../src/core/agreement/ballot-tally.js";
import type { AgreementResponse } from "../../../src/core/rpc/agreement-messages.js";

const THREE = [["a", "b", "c"]];
const MOVING = [...THREE, ["b", "c", "d"]];
const OK: AgreementResponse = { status: "ok", above: undefined, state: undefined, isDecided: false };

const FRESH: ProposerHistory = { isSent: false, isOutbidFromFuture: false };
const SENT = { ...FRESH, isSent: true };
const FUTURE = { ...FRESH, isOutbidFromFuture: true };

type Refusals = Record<string, Refusal | "other-topology" | "not-asked">;

function tallyAfter(sets: string[][], refusals: Refusals): BallotTally {
  const asked = allOf(sets).filter((node) => refusals[node] !== "not-asked");
  const tally = new BallotTally(sets, asked);
  for (const [node, refusal] of Object.entries(refusals)) {
    if (refusal === "other-topology") tally.onRefused(node, "unable", true);
    else if (refusal !== "not-asked") tally.onRefused(node, refusal, false);
  }
  return tally;
}

test("a round succeeds once, when each set has a majority", () => {
  const table: [sets: string[][], agreeing: string, outcomes: string, responses: number][] = [
    [[["a"]], "a", "majority", 1],
    [THREE, "abc", "too-few majority surplus", 2],
    [THREE, "aab", "too-few too-few majority", 2],
    [MOVING, "bca", "too-few majority surplus", 2],
    [MOVING, "abd", "too-few too-few majority", 3],
  ];
  for (const [sets, agreeing, outcomes, responses] of table) {
    const tally = tallyAfter(sets, {});
    assert.equal([...agreeing].map((node) => tally.onAgreed(node, OK)).join(" "), outcomes, agreeing);
    assert.equal(tally.responses.length, responses, agreeing);
  }
});

test("a lost round is tried again, unless that cannot help and nothing was sent", () => {
  const table: [sets: string[][], Refusals, ProposerHistory, Verdict][] = [
    [THREE, { a: "outbid" }, SENT, "open"],
    [THREE, { a: "clock-skew" }, FUTURE, "open"],
    [THREE, { a: "unable", b: "unable" }, FRESH, "refused"],
    [THREE, { a: "unable", b: "unable" }, SENT, "retry"],
    [THREE, { a: "not-asked", b: "not-asked" }, FUTURE, "refused"],
    [THREE, { a: "not-asked", b: "not-asked" }, SENT, "retry"],
    [THREE, { a: "outbid", b: "unable" }, FRESH, "retry"],
    [THREE, { a: "other-topology", b: "unable" }, FRESH, "retry"],
    [THREE, { a: "clock-skew", b: "clock-skew" }, FRESH, "refused"],
    [THREE, { a: "clock-skew", b: "outbid" }, FUTURE, "ballot-in-future"],
    [THREE, { a: "outbid", b: "outbid" }, FUTURE, "retry"],
    [MOVING, { a: "unable", d: "unable" }, FRESH, "open"],
    [MOVING, { c: "unable", d: "unable" }, FRESH, "refused"],
  ];
  for (const [sets, refusals, history, verdict] of table)
    assert.equal(tallyAfter(sets, refusals).verdict(history), verdict, JSON.stringify([refusals, history]));
});

test("a round has left no trace only if every replica has outbid it", () => {
  const table: [sets: string[][], third: Refusals, isOutbidByAll: boolean][] = [
    [THREE, { c: "outbid" }, true],
    [THREE, {}, false],
    [THREE, { c: "unable" }, false],
    [THREE, { c: "not-asked" }, false],
    [MOVING, { c: "outbid" }, false],
    [MOVING, { c: "outbid", d: "outbid" }, true],
  ];
  for (const [sets, third, expected] of table)
    assert.equal(
      tallyAfter(sets, { a: "outbid", b: "outbid", ...third }).isOutbidByAll,
      expected,
      JSON.stringify(third),
    );
});

test("a round awaits the replicas that were asked and have not replied", () => {
  const tally = tallyAfter(MOVING, { a: "not-asked", d: "unable" });
  tally.onAgreed("b", OK);
  assert.deepEqual(tally.awaited, ["c"]);
});
