/** Each step that gets past the hold of a backup leaves half a transaction in a restored cluster. */
import type { DirectedMutant } from "./mutant.js";

const TESTS = "core/agreement/transactions/backup-hold.test";
const UNHELD = 'step.kind === "lock" || step.kind === "verdict"';

function passing(what: string, condition: string, words: string): DirectedMutant {
  return {
    name: `hold-passes-${what}`,
    defect: `${what} are sent during the hold of a backup`,
    edits: [
      { file: "core/agreement/transactions/transaction-step.js", find: UNHELD, replace: `${UNHELD} || ${condition}` },
    ],
    killedBy: [TESTS, words],
  };
}

export const HOLD_MUTANTS: readonly DirectedMutant[] = [
  passing("decisions", 'step.kind === "decide"', "followed by no decision"),
  passing("resolutions", "step.isCommitted === true", "resolves no lock"),
  passing("drops", "step.isCommitted === false", "a decision of a minority"),
  passing("clearings", 'step.kind === "clear"', "keeps its record"),
  {
    name: "hold-passes-non-members",
    defect: "a node that is no member commits during the hold of a backup",
    edits: [{ file: "core/node/cluster-hold.js", find: "backupHold.tryStep()", replace: "true" }],
    killedBy: [TESTS, "no member"],
  },
];
