/**
 * Defects of the client's retries and of the stamps of its attempts. The histories of test/sim/calls/ have found those that
 * name no test: `npm run histories -- --mutant NAME` looks for such a history, and records it.
 */
import type { Edit, Mutant } from "./mutant.js";

const ROUNDS = "core/coordinator/write-rounds.js";
const WRITE = "core/coordinator/write.js";
const CLIENT_STAMP = "client/requests/call-stamp.js";
const OPERATION = "client/requests/operation.js";

function mutant(name: string, defect: string, ...edits: Edit[]): Mutant {
  return { name, defect, edits, killedBy: ["sim/calls/histories.test", `that has found ${name}`] };
}

/** A step of the protocol, which a test tries by itself. */
function step(killedBy: Required<Mutant>["killedBy"], name: string, defect: string, edit: Edit): Mutant {
  return { name, defect, edits: [edit], killedBy };
}

export const CALL_MUTANTS: readonly Mutant[] = [
  step(
    ["sim/calls/histories.test", "a retry leaves the value"],
    "retry-takes-a-new-stamp",
    "each attempt has its own stamp, so one that was given up can undo a later write",
    {
      file: CLIENT_STAMP,
      find: "if (!mayBeApplied)",
      replace: "if (true)",
    },
  ),
  step(
    ["sim/calls/histories.test", "whose clock is behind"],
    "first-round-always-ends-the-call",
    "a write succeeds below a value that was there before its call",
    {
      file: ROUNDS,
      find: "aboveUs === 0)",
      replace: "true)",
    },
  ),
  step(
    ["core/coordinator/call-stamps.test", "a second round goes above"],
    "node-raises-a-calls-stamp",
    "a node begins the second round of a call that may have ended",
    {
      file: ROUNDS,
      find: "if (this.request.callStamp !== undefined)",
      replace: "if (false)",
    },
  ),
  step(
    ["sim/calls/histories.test", "a retry leaves the value"],
    "second-round-goes-above-the-present",
    "the log is not asked, so a retry replaces what has followed its first attempt",
    {
      file: ROUNDS,
      find: "onHeld(reply.heldUs, reply.wasStored)",
      replace: "onHeld()",
    },
  ),
  step(
    ["sim/calls/histories.test", "whose clock is behind"],
    "log-looks-too-far-back",
    "a replica hides a value that it has got before the call began",
    {
      file: "core/replica/replaced-stamps.js",
      find: "atMs > beganMs",
      replace: "atMs > beganMs - 1000",
    },
  ),
  step(
    ["client/lost-attempts.test", "gives up the attempts of the first"],
    "first-round-is-not-given-up",
    "an attempt of the first round ends the call while the second is under way",
    {
      file: OPERATION,
      find: "this.flights.drop();\n        this.flights.awaitDeadline();",
      replace: "this.flights.underWay.clear(); this.flights.awaitDeadline();",
    },
  ),
  step(
    ["client/lost-attempts.test", "whose second round is refused"],
    "second-round-is-not-applied",
    "a call says not applied because its second round was refused",
    {
      file: OPERATION,
      find: "isInDoubt ? asMaybeApplied(cause) : cause",
      replace: "cause",
    },
  ),
  step(
    ["sim/calls/histories.test", "whose clock is behind"],
    "write-with-id-stays-below",
    "a write with an idempotency key succeeds below the value that it has read",
    {
      file: WRITE,
      find: "(isBelow || hasDoubtfulExpiry(deps, request))",
      replace: "false",
    },
  ),
  step(
    ["sim/calls/histories.test", "a retry leaves the value"],
    "retry-passes-as-first",
    "a retry after a broken connection does not say that it is one",
    {
      file: OPERATION,
      find: "nowMs, this.isUnknown || this.flights.isAnyUnderWay)",
      replace: "nowMs, this.flights.isAnyUnderWay)",
    },
  ),
  step(
    ["client/unknown-outcomes.test", "if a retry is refused"],
    "earlier-attempt-is-forgotten",
    "a call says not applied because its last attempt was refused",
    {
      file: OPERATION,
      find: "this.isUnknown ||= failure.mayHaveApplied;",
      replace: "this.isUnknown = failure.mayHaveApplied;",
    },
  ),
  mutant(
    "silent-attempt-is-not-applied",
    "a write whose node is silent until the deadline is reported as not applied",
    {
      file: OPERATION,
      find: "const mayHaveApplied = this.isUnknown || (this.call.isWrite && wasSent);",
      replace: "const mayHaveApplied = this.isUnknown;",
    },
  ),
];
