/**
 * Defects of the stamps that clients choose, and of their second rounds. Seeds must kill them all, which shows that the
 * simulator's main workload takes these paths, and that its checker can fail there.
 */
import type { Mutant } from "./mutant.js";

export const ROUND_MUTANTS: readonly Mutant[] = [
  {
    name: "second-round-is-not-asked-for",
    defect: "a node acknowledges a client's stamp although a higher one was there before the call",
    // The checker of sessions would notice it first.
    needs: ({ shape }) => shape.sessionGapMs === undefined,
    edits: [
      { file: "core/coordinator/write-rounds.js", find: "host.askForSecondRound(aboveUs)", replace: "return true" },
    ],
  },
  {
    name: "second-round-stays-at-its-clock",
    defect: "a second round is stamped by its client's clock, below the value that it must replace",
    edits: [
      { file: "core/coordinator/call-stamp.js", find: "aboveUs ?? 0", replace: "Math.min(aboveUs ?? 0, begunUs)" },
    ],
  },
  {
    name: "repeated-stamp-is-ignored",
    defect: "a node stamps each attempt of a call on its arrival, so a late one undoes later writes",
    needs: ({ steps }) => steps.some(({ deed }) => "operation" in deed && deed.operation.strandedMs !== undefined),
    edits: [
      { file: "core/coordinator/write-rounds.js", find: "this.sendCallStamp(callStamp)", replace: "this.stampHere()" },
    ],
  },
  {
    name: "log-takes-all-changes-for-concurrent",
    defect: "a replica hides the values that it held before a call, so no second round replaces them",
    edits: [{ file: "core/replica/replaced-stamps.js", find: "isMadeSince ||", replace: "true ||" }],
  },
];
