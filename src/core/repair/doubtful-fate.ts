/**
 * What becomes of a doubtful record of a restored disk. restored-records.ts gathers the facts, and acts on the result.
 *
 * Deleted records may go to the shelf needlessly: those from before an accepted loss of data, in all partitions, and
 * any if all other replicas have begun a new incarnation since the backup.
 */

export interface DoubtFacts {
  /** Whether N-W+1 other replicas are ready; undefined if too few are, but some have not reported. */
  readonly areEnoughReady: boolean | undefined;
  /** Enough of them have sent their table of lost data since they are ready, so that a loss would be known here. */
  readonly hasNews: boolean;
  /** A majority of the partition's disks was empty at the same time, and no operator has accepted that. */
  readonly isLossOpen: boolean;
  /** An operator has accepted a loss since the record's last change. The table no longer says in which partitions. */
  readonly isLossAccepted: boolean;
  /**
   * One of the ready replicas is in an incarnation that this disk remembers, so it would have noticed a loss. Otherwise
   * all nodes may have begun on empty disks, and have taken themselves for a new cluster.
   */
  readonly hasWitness: boolean;
}

/** The fates in which the other replicas' state, or their lack of one, takes the place of the record. */
export type Removal = "shelve-accepted-loss" | "shelve-no-witness" | "discard";

export type Fate = "wait" | "merge" | Removal;

export function fateOf(facts: DoubtFacts): Fate {
  if (facts.areEnoughReady === false) return "merge";
  // This disk's own table is as old as its records: it may lack a loss, or have one that was accepted since.
  if (facts.areEnoughReady === undefined || !facts.hasNews) return "wait";
  if (facts.isLossOpen) return "merge";
  // Clients have been told that lost keys do not exist, and the operator may have written them again.
  if (facts.isLossAccepted) return "shelve-accepted-loss";
  return facts.hasWitness ? "discard" : "shelve-no-witness";
}

export function isRemoval(fate: Fate): fate is Removal {
  return fate !== "wait" && fate !== "merge";
}
