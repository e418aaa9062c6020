/** Defects that the episodes must find: `npm run torture -- product --mutant NAME`. */
import type { Mutant } from "../../../sim/mutants/mutant.js";

export const MUTANT_EPISODES_MAX = 5;

export interface ProductMutant extends Mutant {
  /** The checks that count as a kill. Any other failure may be a fault of the sound product. */
  readonly checks: RegExp;
  /** Whether only episodes in several datacenters can find it. */
  readonly needsRegions?: true;
}

/** Gives a call of the edge a request at ONE in place of one at QUORUM, if the request has come by the direct path. */
function lowered(call: string, request: string): Mutant["edits"] {
  const isLowered = `"message" in exchange && ${request}.level === "QUORUM"`;
  const replace = `${call}(${isLowered} ? { ...${request}, level: "ONE" } : ${request},`;
  return [{ file: "server/edge/edge.js", find: `${call}(${request},`, replace }];
}

export const PRODUCT_MUTANTS: readonly ProductMutant[] = [
  {
    name: "direct-read-at-one",
    defect: "the direct path answers a read at QUORUM from one replica",
    edits: lowered("this.reads.read", "get.request"),
    checks: /^read at QUORUM/,
  },
  {
    name: "direct-write-at-one",
    defect: "the direct path acknowledges a write at QUORUM when one replica has it",
    edits: lowered("this.node.write", "request"),
    checks: /^read at QUORUM/,
  },
  {
    name: "session-never-asks-further",
    defect: "a session is content with a replica that lacks what it has seen",
    edits: [{ file: "core/coordinator/sessions.js", find: "seen === undefined || !outcome.ok", replace: "true" }],
    checks: /^read at \w+ in a session/,
  },
  {
    name: "hints-kept-abroad",
    defect: "a coordinator outside the datacenters of a bucket keeps its hints",
    edits: [
      {
        file: "core/coordinator/hinted-handoff.js",
        find: "if (!isForeignHere(deps, storageKey))",
        replace: "if (true)",
      },
      { file: "core/replica/hints.js", find: "this.deps.isForeign?.(storageKey)", replace: "false" },
    ],
    checks: /^residency/,
    needsRegions: true,
  },
  {
    name: "local-quorum-of-one",
    defect: "one replica of the datacenter meets LOCAL_QUORUM",
    edits: [
      { file: "core/coordinator/quorum.js", find: "locals(replicas, quorumOf,", replace: "locals(replicas, () => 1," },
    ],
    checks: /^(read|entries) at (LOCAL|QUORUM)/,
    needsRegions: true,
  },
  {
    name: "agreed-read-in-one-datacenter",
    defect: "a local majority serves a read of an agreed bucket that spans datacenters",
    edits: [
      { file: "core/coordinator/requests.js", find: "refusalOfLocalQuorum(deps, bucket) :", replace: "undefined :" },
    ],
    checks: /^(local agreed read|read at QUORUM)/,
    needsRegions: true,
  },
];
