/** The definitions of buckets and the shelf, each time with a guess in the place of a guard. Release 0.5.0 made them all. */
import type { DirectedMutant } from "./mutant.js";

const BUCKETS = "core/node/buckets.js";
const DISPUTES = "core/node/bucket-disputes.js";
const RESERVED = "core/cluster-log/reservations.test";
const SEARCH = "sim/definitions/search.test";
const SHELF = "core/repair/buckets/shelf.test";

function mutant(
  name: string,
  defect: string,
  killedBy: DirectedMutant["killedBy"],
  ...edits: readonly (readonly [file: string, find: string, replace: string])[]
): DirectedMutant {
  return {
    name: `definition-${name}`,
    defect,
    killedBy,
    edits: edits.map(([file, find, replace]) => ({ file, find, replace })),
  };
}

export const DEFINITION_MUTANTS: readonly DirectedMutant[] = [
  mutant(
    "creation-reserves-nothing",
    "writes go on between the question for keys and the creation, which hides them",
    [RESERVED, "a put, and an agreed bucket"],
    ["core/cluster-log/reservations.js", "this.held.length > 0 &&", "false &&"],
  ),
  mutant(
    "restart-ends-a-reservation",
    "a node takes writes after a restart, although their bucket's creation may still be made",
    [RESERVED, "outlasts a restart"],
    ["core/cluster-log/reservations.js", "readReservations(world.storage)", "[]"],
  ),
  mutant(
    "one-replica-vouches-for-a-majority",
    "a bucket counts as empty although a majority of some replicas has not said so",
    [RESERVED, "could take a write without it"],
    ["server/layout/bucket-keys.js", "2 * unknown.length > replicas.length", "unknown.length === replicas.length"],
  ),
  mutant(
    "without-placement",
    "nodes compare the type of a bucket, but not its replication",
    [SEARCH, "from a dropped bucket"],
    [DISPUTES, "&& announcedPlacement(ours) === announcedPlacement(theirs)", ""],
  ),
  mutant(
    "ignores-holdings",
    "each node that reports counts as empty",
    [SEARCH, "from an unused log"],
    ["server/layout/bucket-keys.js", "?.holdings?.get(storedNameOf(drops, name))", " && { isCertain: true }"],
  ),
  mutant(
    "from-an-old-file",
    "a node without a line ignores silent peers, and creates the bucket from its defaults",
    [SEARCH, "keys that one node lacks"],
    [DISPUTES, "(isCredible ?", "(true ?"],
    [BUCKETS, "if (!knowsAllLines || peerSettings?.isDeclaredAtPeer(name))", "if (false)"],
  ),
  mutant(
    "stops-the-start",
    "a wrong line keeps a node from starting",
    [SEARCH, "from a declared bucket"],
    [
      "server/data-directory.js",
      "settingMismatches(storage, config, opened.layout)",
      "misconfiguredBuckets(storage, file)",
    ],
  ),
  mutant(
    "deletes-misfits",
    "rows that do not fit their bucket are deleted",
    [SEARCH, "rows from before a creation"],
    ["core/repair/buckets/bucket-purge.js", "if (isSound && !isMeantByDrop)", "if (false)"],
  ),
  mutant(
    "drops-lost-generations",
    "a generation that the log lacks counts as dropped",
    [SHELF, "further creations"],
    [BUCKETS, "isEndedByDrop(state, bucket)", "true"],
  ),
  mutant(
    "drops-blind-writes",
    "a drop takes the later writes of a node without a state",
    [SHELF, "under a dropped name"],
    [BUCKETS, "|| notes().get(bucket)?.isUnconfirmed === true", ""],
  ),
  mutant(
    "drops-hints",
    "a hint that no replica stores is deleted",
    [SHELF, "only copy"],
    ["core/repair/hint-delivery.js", "if (this.isUndeliverable(hint, status))", "if (false)"],
  ),
  mutant(
    "trusts-missing-notes",
    "a bucket without a note has no rows",
    [SHELF, "is damaged"],
    ["core/node/definition-upkeep.js", "if (!isQuick && this.notes.isComplete)", "if (true)"],
  ),
  mutant(
    "agreed-by-files",
    "only the files that a node has seen tell whether a dropped bucket was agreed",
    [SHELF, "outcomes of transactions"],
    [BUCKETS, "unheardMembers(deps).length > 0", "false"],
  ),
  mutant(
    "drops-old-rows",
    "a hand-over deletes the rows that were refused as too old",
    ["core/rebalance/moves.test", "has left brings nothing back"],
    ["core/repair/transfer.js", "each(tooOld,", "each([],"],
  ),
];
