/**
 * The cluster version: the version that all members run. A feature that sends or stores something which the previous
 * release would misread begins only when it is `VERSION`.
 *
 * It falls again if a member goes back to the previous release. That ends with the first record that the previous release
 * must not use: the store then gets a format which that release cannot open, and the node refuses its peers.
 */
import type { NodeId, Write } from "../ports.js";

/** What this release tells its peers. Each release that sends or stores something new raises it by one. */
export const VERSION = 12;
/** The lowest version with which a node connects. */
export const PREVIOUS_VERSION: number = VERSION - 1;
/** The format of a store with records that the previous release must not use. */
export const FORMAT_WITH_NEW_DATA = 9;

/** What the handshakes of a node know of its peers. */
export interface PeerVersions {
  /** Whether the last version that a peer has told is at least `VERSION`. The peer may be down now. */
  isUpgraded(peer: NodeId): boolean;
  /** Ends the connections with peers of the previous release, and refuses new ones. */
  refusePreviousRelease(): void;
}

const NO_WRITES: readonly Write[] = [];

export class ClusterVersion {
  private hasNewData: boolean;
  private isNoteDurable = false;

  constructor(
    /** The note that the store has records which the previous release must not use. */
    private readonly note: { readonly write: Write; isDurable(): boolean },
    /** The other members. The list changes with them. */
    private readonly others: readonly NodeId[],
    private readonly peers: PeerVersions,
  ) {
    this.hasNewData = note.isDurable();
  }

  /** Whether the features of this release may be used. Callers ask at each use, because a member may go back. */
  get isCurrent(): boolean {
    if (this.hasNewData) return true;
    for (const member of this.others) if (!this.peers.isUpgraded(member)) return false;
    return true;
  }

  get current(): number {
    return this.isCurrent ? VERSION : PREVIOUS_VERSION;
  }

  /**
   * The writes that belong into each batch with a record that the previous release must not use, also if a peer has sent
   * that record. There are none once they are durable.
   */
  writesForNewData(): readonly Write[] {
    this.isNoteDurable ||= this.note.isDurable();
    if (this.isNoteDurable) return NO_WRITES;
    if (!this.hasNewData) this.peers.refusePreviousRelease();
    this.hasNewData = true;
    return [{ ...this.note.write, format: FORMAT_WITH_NEW_DATA }];
  }
}
