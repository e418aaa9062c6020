/** Defects of the rule that a write begins while its repetition would still be recognized, or never. */
import type { Mutant } from "./mutant.js";

const LATE_WRITES = "core/node/late-writes.js";

export const LATE_WRITE_MUTANTS: readonly Mutant[] = [
  {
    name: "woken-node-begins-what-it-finds",
    defect: "after a standstill, a node begins the writes that have lain in its sockets",
    edits: [{ file: LATE_WRITES, find: "return !isFresh && hasPeers();", replace: "return false;" }],
    killedBy: ["sim/suspensions.test", "a node that wakes after minutes"],
  },
  {
    name: "write-of-any-age-begins",
    defect: "a node begins a write whose idempotency key may have been forgotten",
    edits: [{ file: LATE_WRITES, find: "if (sentMs === undefined ||", replace: "if (true ||" }],
    killedBy: ["sim/calls/late-writes.test", "a proxy has held"],
  },
  {
    name: "client-retries-a-forgotten-write",
    defect: "the client sends an attempt when the nodes may have forgotten an earlier one",
    edits: [
      {
        file: "client/requests/operation.js",
        find: "return this.usedOfWindowMs >= this.deps.nodeLimits.rememberedMs;",
        replace: "return false;",
      },
    ],
    killedBy: ["sim/calls/late-writes.test", "sends no retry"],
  },
  {
    name: "late-retry-outlasts-its-window",
    defect: "a retry from the end of its window may arrive after that end",
    edits: [{ file: "client/requests/retry-window.js", find: "Math.max(0, usedMs - windowMs / 2)", replace: "0" }],
    killedBy: ["sim/calls/late-writes.test", "but arrives when its key may be forgotten"],
  },
];
