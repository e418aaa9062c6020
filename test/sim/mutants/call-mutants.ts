/**
 * Defects of the client's retries and of the stamps of its attempts. The histories of test/sim/calls/ have found each of
 * them: `npm run histories -- --mutant NAME` looks for such a history, and records it.
 */
import type { Edit, Mutant } from "./mutant.js";

const RULE = "core/coordinator/stamp-rule.js";
const ATTEMPT = "core/coordinator/repeated-write.js";
const OPERATION = "client/requests/operation.js";

function mutant(name: string, defect: string, ...edits: Edit[]): Mutant {
  return { name, defect, edits, killedBy: ["sim/calls/histories.test", `that has found ${name}`] };
}

export const CALL_MUTANTS: readonly Mutant[] = [
  mutant("final-retry-stays-low", "a retry is stamped below its first attempt, which brings a deleted value back", {
    file: ATTEMPT,
    find: "return attempt.role ?? (",
    replace: 'return attempt.role === "final" ? "retry" : attempt.role ?? (',
  }),
  mutant(
    "waiting-put-is-not-stored",
    "a put that has waited succeeds unstored if its read misses the higher value",
    {
      file: ATTEMPT,
      find: "const hasMissed =",
      replace: `if (found.ok && this.hasWaited && (this.met?.timeUs ?? 0) > (last?.timeUs ?? 0))
      return host.succeed(contextUpTo({ timeUs: this.arrivedUs, actor: CLIENT }));
      const hasMissed =`,
    },
    {
      file: RULE,
      find: 'age === "newer" && read === "untried"',
      replace: '(age === "newer" || facts.hasWaited) && read === "untried"',
    },
  ),
  mutant("stamp-from-after-a-pause", "a stamp that has waited for the disk is used, however late it has become", {
    file: ATTEMPT,
    find: "this.ticked = { stamp, createdAtUs };",
    replace: `if (hybridClock.nowMs() * 1000 > this.nowUs) return this.host.sendStamped(stamp, createdAtUs);
      this.ticked = { stamp, createdAtUs };`,
  }),
  mutant("stamp-from-after-a-restart", "an attempt that has come in time uses a stamp that is ahead", {
    file: RULE,
    find: "clockUs <= ceilingUs(facts)",
    replace: "facts.nowUs <= ceilingUs(facts)",
  }),
  mutant("first-attempt-has-a-long-interval", "a first attempt may be stamped above a value that its retry leaves", {
    file: RULE,
    find: "begunUs + intervalUs(timeoutMs)",
    replace: "begunUs + lateAfterMs(timeoutMs) * US_PER_MS",
  }),
  mutant("hedge-is-stamped-high", "a hedge is stamped above the attempt that ends the call beside it", {
    file: OPERATION,
    find: '"Murmur-Attempt", role)',
    replace: '"Murmur-Attempt", role && "final")',
  }),
  mutant("hedge-ends-the-call", "the success of a hedge ends the call, although it is stamped below earlier writes", {
    file: OPERATION,
    find: "!isSuccess ||",
    replace: "true ||",
  }),
  mutant("given-up-attempt-ends-the-call", "a first attempt ends the call while its final retry is under way", {
    file: OPERATION,
    find: "if (!this.attempts.isOpen(flight))",
    replace: "if (false)",
  }),
  mutant("retry-does-not-wait", "the client retries at once after a broken connection", {
    file: OPERATION,
    find: "if (waitMs > 0)",
    replace: "if (false)",
  }),
  mutant("second-retry-does-not-wait", "the client waits for its first attempt to become late, but not for a retry", {
    file: OPERATION,
    find: "if (failure.mayHaveApplied)",
    replace: "if (failure.mayHaveApplied && !this.wasMarked)",
  }),
  mutant("retry-passes-as-first", "a retry after a broken connection does not say that it is one", {
    file: OPERATION,
    find: "nowMs, this.isUnknown || this.flights.isAnyUnderWay)",
    replace: "nowMs, this.flights.isAnyUnderWay)",
  }),
  mutant("earlier-attempt-is-forgotten", "a call says not applied because its last attempt was refused", {
    file: OPERATION,
    find: "this.isUnknown ||= failure.mayHaveApplied;",
    replace: "this.isUnknown = failure.mayHaveApplied;",
  }),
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
