/** Each of these lets a bucket leave its datacenters, or gives a new placement replicas that lack its writes. */
import type { DirectedMutant } from "./mutant.js";

const PLACEMENTS = "core/cluster-log/placements.test";
const RESIDENCY = "core/coordinator/residency.test";

export const REGIONAL_MUTANTS: readonly DirectedMutant[] = [
  {
    name: "hints-offered-abroad",
    defect: "nodes outside the datacenters of a bucket are asked to keep its hints",
    edits: [{ file: "core/ring/ring.js", find: "!this.isForeign(id, placement)", replace: "true" }],
    killedBy: [RESIDENCY, "if n1 coordinates"],
  },
  {
    name: "foreign-coordinator-keeps-hints",
    defect: "a coordinator outside the datacenters of a bucket asks itself to keep a hint",
    edits: [
      {
        file: "core/coordinator/hinted-handoff.js",
        find: "if (!isForeignHere(deps, storageKey))",
        replace: "if (true)",
      },
    ],
    killedBy: [RESIDENCY, "if n4 coordinates"],
  },
  {
    name: "foreign-node-accepts-hints",
    defect: "a node outside the datacenters of a bucket keeps the hint that it is sent",
    edits: [{ file: "core/replica/hints.js", find: "this.deps.isForeign?.(storageKey)", replace: "false" }],
    killedBy: [RESIDENCY, "does not know better"],
  },
  {
    name: "foreign-hints-not-rerouted",
    defect: "a hint outside the datacenters of its bucket does not follow its key",
    edits: [
      {
        file: "core/rebalance/hint-rerouting.js",
        find: "!ring.isForeign(ring.self, placementIn(entry.storageKey))",
        replace: "true",
      },
    ],
    killedBy: [RESIDENCY, "follow their key"],
  },
  {
    name: "new-disk-ready-in-added-placement",
    defect: "a new disk counts in a placement of which it learns late",
    edits: [{ file: "core/replica/readiness.js", find: "isSameStore && this.missing", replace: "this.missing" }],
    killedBy: [PLACEMENTS, "a new disk"],
  },
  {
    name: "placement-with-buckets-reused",
    defect: "a placement gets other replicas although it has a bucket",
    edits: [{ file: "core/cluster-log/placements.js", find: "user?.placement !== placement", replace: "true" }],
    killedBy: [PLACEMENTS, "the last number"],
  },
  {
    name: "placement-without-format",
    defect: "a store with an added placement keeps the format that the previous release opens",
    edits: [{ file: "core/node/log-wiring.js", find: "topology.addedAt !== undefined", replace: "false" }],
    killedBy: [PLACEMENTS, "the new format"],
  },
  {
    name: "named-replication-follows-defaults",
    defect: "a new line of the cluster file shares a placement whose replication has been changed",
    edits: [{ file: "core/node/bucket-definitions.js", find: "isNamed && texts[shared] !== wanted", replace: "false" }],
    killedBy: [PLACEMENTS, "a new line"],
  },
];
