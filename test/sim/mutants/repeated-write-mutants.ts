/** Defects of repeated writes. Most need a late attempt or a wrong clock at one certain moment, and so name a test. */
import type { Mutant } from "./mutant.js";

const REPEATED = "core/coordinator/repeated-write.js";
const RULE = "core/coordinator/stamp-rule.js";
const FINISHED_CALLS = "core/coordinator/finished-calls.test";
const TESTS = "core/coordinator/repeated-writes.test";

export const REPEATED_WRITE_MUTANTS: readonly Mutant[] = [
  {
    name: "lost-write-is-repeated-at-once",
    defect: "a client repeats a write before its lost attempt is late, so that attempt can undo a later write",
    needs: ({ steps }) => steps.some(({ deed }) => "operation" in deed && deed.operation.strandedMs !== undefined),
    edits: [{ file: "util/late-attempts.js", find: "return REPEAT_SHARE * timeoutMs;", replace: "return 0;" }],
  },
  {
    name: "late-stamp-is-used",
    defect: "an attempt that has come in time is stamped above a write that follows its call",
    killedBy: [FINISHED_CALLS, "a batch at a node whose stamps are ahead"],
    edits: [{ file: RULE, find: " && clockUs <= ceilingUs(facts)", replace: "" }],
  },
  {
    name: "write-with-id-is-stamped-ahead",
    defect: "a register's write with an idempotency key gets a stamp from the future after a restart",
    killedBy: [FINISHED_CALLS, "a put with an idempotency key at a node whose stamps are ahead"],
    edits: [{ file: "core/replica/hybrid-clock.js", find: "onStamp(isUsable ?", replace: "onStamp(stamp ?" }],
  },
  {
    name: "unchanged-value-counts-as-newer",
    defect: "a repeated write is left out for a value from before its call, whose stamp is ahead",
    killedBy: [TESTS, "unless that changes"],
    edits: [{ file: REPEATED, find: "next.timeUs > met.timeUs + 1", replace: "true" }],
  },
  {
    name: "late-write-is-new",
    defect: "a write that comes late is stamped as a new one, above what its client has written since",
    killedBy: [TESTS, "a first attempt that comes late"],
    edits: [{ file: "util/late-attempts.js", find: "return LATE_SHARE * timeoutMs;", replace: "return Infinity;" }],
  },
  {
    name: "repeated-write-is-skipped",
    defect: "a repeated write is acknowledged and not made, although the present value may be older",
    killedBy: [TESTS, "which only the owners have noticed"],
    edits: [{ file: RULE, find: 'met.hasPassed || met.clocks === "right" ?', replace: "true ?" }],
  },
  {
    name: "overtaken-write-is-made",
    defect: "a second attempt replaces what was written after the first attempt had ended the call",
    killedBy: [TESTS, "a second attempt that the first has overtaken"],
    edits: [{ file: RULE, find: " && !mayFollowCall", replace: "" }],
  },
  {
    name: "skipped-by-the-clients-clock",
    defect: "a write is left out because the value is newer by the clock of its client",
    killedBy: [TESTS, "the clock of its client is behind"],
    edits: [{ file: RULE, find: "latestBeginningUs(facts) + WINDOW_US", replace: "facts.begunUs + WINDOW_US" }],
  },
  {
    name: "skipped-only-by-both-clocks",
    defect: "a repeated write replaces a newer value if the clock of its client is ahead",
    killedBy: [TESTS, "the clock of its client is ahead"],
    edits: [
      {
        file: RULE,
        find: "latestBeginningUs(facts) + WINDOW_US",
        replace: "Math.max(facts.begunUs, latestBeginningUs(facts)) + WINDOW_US",
      },
    ],
  },
  {
    name: "call-begins-with-its-repetition",
    defect: "a node takes the arrival of a repeated attempt for the beginning of its call",
    killedBy: [TESTS, "leaves what another client has written since"],
    edits: [{ file: RULE, find: "(arrivedUs - repeatedMs * US_PER_MS)", replace: "(arrivedUs)" }],
  },
  {
    name: "made-between-two-clocks",
    defect: "a write is not refused although the clocks of client and node disagree about its order",
    killedBy: [TESTS, "what another client wrote before it was sent"],
    edits: [{ file: RULE, find: "met.timeUs > facts.begunUs + WINDOW_US", replace: "false" }],
  },
  {
    name: "own-clock-jump-is-ignored",
    defect: "a node trusts the stamps from a time in which its clock was ahead",
    killedBy: [TESTS, "was ahead and has been set right"],
    edits: [{ file: REPEATED, find: " && !hasClockJumpedSince(timeUs)", replace: "" }],
  },
  {
    name: "new-owners-vouch-for-stamps",
    defect: "owners that have copied a stamp during the call confirm that it was not ahead",
    killedBy: [TESTS, "when the key has moved during the call"],
    edits: [{ file: REPEATED, find: "deps.haveReplicasChangedSince(sinceUs)", replace: "false" }],
  },
  {
    name: "waited-write-is-stamped-anew",
    defect: "a write that has waited in the request queue is stamped when it begins, above those that have passed it",
    killedBy: ["core/node/large-requests.test", "loses to the writes that have passed it"],
    edits: [
      { file: "core/node/client-requests.js", find: "() => this.arrivalOf(timeoutMs)", replace: "() => undefined" },
    ],
  },
];
