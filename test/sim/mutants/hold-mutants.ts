/** Each step that gets past the hold of a backup leaves half a transaction in a restored cluster. */
import type { DirectedMutant } from "./mutant.js";

const TESTS = "core/agreement/transactions/backup-hold.test";
const UNHELD = 'phase.kind === "lock" || phase.kind === "verdict"';

function passing(what: string, condition: string, words: string): DirectedMutant {
  return {
    name: `hold-passes-${what}`,
    defect: `${what} are sent during the hold of a backup`,
    edits: [
      { file: "core/agreement/transactions/transaction-phase.js", find: UNHELD, replace: `${UNHELD} || ${condition}` },
    ],
    killedBy: [TESTS, words],
  };
}

export const HOLD_MUTANTS: readonly DirectedMutant[] = [
  passing("decisions", 'phase.kind === "decide"', "followed by no decision"),
  passing("resolutions", "phase.isCommitted === true", "resolves no lock"),
  passing("drops", "phase.isCommitted === false", "a decision of a minority"),
  passing("clearings", 'phase.kind === "clear"', "keeps its record"),
  {
    name: "hold-passes-non-members",
    defect: "a node that is no member commits during the hold of a backup",
    edits: [{ file: "core/node/cluster-hold.js", find: "backupHold.tryPhase()", replace: "true" }],
    killedBy: [TESTS, "no member"],
  },
];
