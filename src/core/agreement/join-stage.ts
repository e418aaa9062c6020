/**
 * How far a store has come on its way back into agreements, which agreement-join.ts describes and carries out. Pure.
 *
 * The stage is not stored, but follows from the facts at each step, because a new incarnation, a new layout or a wrong
 * clock can throw the store back at any time.
 */

/** The first of these that applies is the stage. */
export type JoinStage =
  /** The replica first gets its ordinary records back. */
  | "rebuilding"
  /** The store is asking a peer, or deleting old records. */
  | "busy"
  /** The node may have lost its disk, and not know yet what it owns. */
  | "owns-nothing"
  /** The node is new or alone, so nobody counts on an earlier promise. The store is admitted at once. */
  | "nothing-forgotten"
  /** No bucket is agreed, so the store may stay outside. */
  | "not-needed"
  /** Some clock may not have passed the ballots that the former store has promised. */
  | "awaiting-floor"
  /** Further replicas must raise their floors, and hand over their records. */
  | "asking-peers"
  /** The records of an old copy must go, and then the peers are asked again. */
  | "deleting-old-records"
  /** The store knows each decided state. It raises its own floor, and is admitted. */
  | "caught-up";

export interface JoinFacts {
  readonly isRebuilding: boolean;
  readonly isBusy: boolean;
  /** The node is a replica of some partition. */
  readonly ownsAny: boolean;
  /** The cluster has no other node. */
  readonly isAlone: boolean;
  /** The node has had no store before, as far as the peers that are up remember. */
  readonly isFirstStore: boolean;
  /** Some bucket is agreed. */
  readonly isNeeded: boolean;
  readonly isClockOff: boolean;
  /** By this node's clock, all trusted clocks have passed the floor. */
  readonly hasFloorPassed: boolean;
  /** In each partition, enough replicas have handed over their records. */
  readonly isCovered: boolean;
  /** The acceptor has records from before this incarnation. */
  readonly hasOldRecords: boolean;
}

export function joinStageOf(facts: JoinFacts): JoinStage {
  if (facts.isRebuilding) return "rebuilding";
  if (facts.isBusy) return "busy";
  if (!facts.ownsAny) return "owns-nothing";
  if (facts.isAlone || facts.isFirstStore) return "nothing-forgotten";
  if (!facts.isNeeded) return "not-needed";
  if (facts.isClockOff || !facts.hasFloorPassed) return "awaiting-floor";
  if (!facts.isCovered) return "asking-peers";
  return facts.hasOldRecords ? "deleting-old-records" : "caught-up";
}
