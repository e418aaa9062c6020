/** Defects of the queues and shortcuts for contended keys: each lacks one guard. */

import type { DirectedMutant } from "./mutant.js";

const QUEUED = "core/agreement/transactions/queued-transaction.js";
const TICKETS = "core/agreement/tickets/tickets.js";
const CONTENTION = "core/agreement/transactions/contention.test";

export const TICKET_MUTANTS: readonly DirectedMutant[] = [
  {
    name: "early-refusal-asks-no-verdict",
    defect: "a repeated call is refused because of its own commit",
    killedBy: [CONTENTION, "that it has made itself"],
    edits: [{ file: QUEUED, find: "if (id === undefined)", replace: "if (true)" }],
  },
  {
    name: "early-refusal-is-forgotten",
    defect: "a call can commit after it was refused without locks",
    killedBy: [CONTENTION, "remembered under its name"],
    edits: [{ file: QUEUED, find: "refuses: isFirst !== true", replace: "refuses: false" }],
  },
  {
    name: "early-refusal-hides-fence",
    defect: "a former holder of a lock is told to try again",
    killedBy: [CONTENTION, "both outdated and fenced"],
    edits: [{ file: QUEUED, find: "wanted.fence !== undefined", replace: "false" }],
  },
  {
    name: "dead-keeper-is-awaited",
    defect: "requests wait for their tickets at a node that is down",
    killedBy: [CONTENTION, "the death of any node"],
    edits: [{ file: TICKETS, find: "if (this.isUsable(keeper))", replace: "if (true)" }],
  },
  {
    name: "unknown-group-runs-again",
    defect: "Redis' changes that have shared a transaction are repeated after an unknown outcome",
    killedBy: ["server/redis/change-group.test", "may have been made"],
    edits: [{ file: "server/redis/change-group.js", find: "!thrown.failure.mayHaveApplied", replace: "true" }],
  },
];
