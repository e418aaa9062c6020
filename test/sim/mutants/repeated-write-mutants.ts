/** Defects of repeated writes. Most need a late attempt or a wrong clock at one certain moment, and so name a test. */
import type { Mutant } from "./mutant.js";

const LOG = "core/replica/replaced-stamps.js";
const CALL_STAMP = "core/coordinator/call-stamp.js";
const COMMIT_WAIT = "core/coordinator/commit-wait.js";
const LATER_WINS = "core/coordinator/commit-wait.test";
const STAMPED = "core/coordinator/call-stamps.test";
const FINISHED_CALLS = "core/coordinator/finished-calls.test";

export const REPEATED_WRITE_MUTANTS: readonly Mutant[] = [
  {
    name: "retry-without-actor-is-stamped",
    defect: "a put with Murmur-Began and no actor is stamped on its arrival, so that its retry undoes later writes",
    killedBy: ["server/http/missing-actor.test", "changes nothing"],
    edits: [{ file: "server/http/call-stamps.js", find: 'cells !== "register"', replace: "true" }],
  },
  {
    name: "write-with-id-is-stamped-ahead",
    defect: "a register's write with an idempotency key gets a stamp from the future after a restart",
    killedBy: [FINISHED_CALLS, "a put with an idempotency key at a node whose stamps are ahead"],
    edits: [
      { file: "core/replica/hybrid-clock.js", find: "onStamp(isUsable ?", replace: "onStamp(stamp ?" },
      { file: COMMIT_WAIT, find: "!hybridClock.isAhead", replace: "true" },
    ],
  },
  {
    name: "call-begins-with-its-repetition",
    defect: "a node takes the arrival of a repeated attempt for the beginning of its call",
    killedBy: [STAMPED, "never stored"],
    edits: [{ file: "core/coordinator/write-rounds.js", find: "request.attempt?.repeatedMs ?? 0", replace: "0" }],
  },
  {
    name: "log-ignores-the-calls-own-stamp",
    defect: "a slow hedge replaces what a reader has made of its first attempt",
    killedBy: [STAMPED, "a copy of a write"],
    edits: [{ file: LOG, find: "isSameActorSince(stored, stamp) || ", replace: "" }],
  },
  {
    name: "log-outlives-its-layout",
    defect: "replicas that have copied a value during the call say that it was not there before",
    killedBy: [STAMPED, "is emptied"],
    edits: [{ file: LOG, find: "layoutVersion !== this.layoutVersion", replace: "false" }],
  },
  {
    name: "log-outlives-a-sleep",
    defect: "changes from before a machine has slept count as recent",
    killedBy: [STAMPED, "is emptied"],
    edits: [{ file: LOG, find: "wallOffsetMs > this.wallOffsetMs + SLEEP_MS", replace: "false" }],
  },
  {
    name: "stamp-ahead-is-acknowledged-at-once",
    defect: "a put at ONE loses to an earlier one whose client's clock was a little ahead",
    killedBy: [STAMPED, "waits for its time"],
    edits: [{ file: COMMIT_WAIT, find: "timeUs + 1 - hybridClock.nowUs()", replace: "0" }],
  },
  {
    name: "stamp-ahead-has-an-allowance",
    defect: "a put is acknowledged 5 ms before its stamp has passed, and wins over the next write",
    killedBy: [LATER_WINS, "another client's put wins"],
    edits: [{ file: COMMIT_WAIT, find: "timeUs + 1 - ", replace: "timeUs - 5000 - " }],
  },
  {
    name: "nodes-stamp-whole-milliseconds",
    defect: "a put loses to one that was acknowledged earlier in the same millisecond",
    killedBy: [LATER_WINS, "a put that its node stamps"],
    edits: [
      {
        file: "core/replica/hybrid-clock.js",
        find: "Math.max(this.nextUs(), aboveUs + 1, askedUs)",
        replace: "Math.max(this.nextUs(), aboveUs + 1, askedUs - (askedUs % 1000))",
      },
    ],
  },
  {
    name: "put-takes-a-tick-that-is-ahead",
    defect: "a put through a node that has just restarted wins over later ones",
    killedBy: [LATER_WINS, "has just restarted"],
    edits: [{ file: COMMIT_WAIT, find: "!hybridClock.isAhead", replace: "true" }],
  },
  {
    name: "any-time-is-a-stamp",
    defect: "a client's clock that is far ahead gives a key its stamp",
    killedBy: [STAMPED, "far from"],
    edits: [
      {
        file: CALL_STAMP,
        find: "begunUs <= hybridClock.latestSaneUs() && entryAges.isAcceptable(begunUs)",
        replace: "true",
      },
    ],
  },
  {
    name: "ttl-counts-from-a-wrong-clock",
    defect: "a value expires by a client's clock that is wrong",
    killedBy: [STAMPED, "whose ttl"],
    edits: [{ file: CALL_STAMP, find: "> toleranceMs", replace: "> Infinity" }],
  },
  {
    name: "stamp-stays-below-its-session",
    defect: "a write loses to what its session has seen at another replica",
    killedBy: [STAMPED, "its session"],
    edits: [{ file: "core/coordinator/write-rounds.js", find: "seenUs >= stamp.timeUs", replace: "false" }],
  },
  {
    name: "second-round-stops-at-its-id",
    defect: "one attempt of a second round succeeds with a lower stamp than another may still write",
    killedBy: [STAMPED, "finds the id"],
    edits: [{ file: "core/coordinator/write.js", find: "callStamp?.isSecond === true", replace: "false" }],
  },
  {
    name: "exact-set-never-yields",
    defect: "a SET of an exact key whose caller has left undoes a later one",
    killedBy: [STAMPED, "agreed key"],
    edits: [{ file: "core/coordinator/passed-write.js", find: "waitedMs < WAITED_MS_MIN", replace: "true" }],
  },
  {
    name: "waited-write-is-stamped-anew",
    defect: "a write that has waited in the request queue is stamped when it begins, above those that have passed it",
    killedBy: ["core/node/large-requests.test", "loses to the writes that have passed it"],
    edits: [{ file: "core/node/client-requests.js", find: "() => this.arrivalOf()", replace: "() => undefined" }],
  },
];
