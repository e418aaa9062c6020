/**
 * The cluster version: the version that all members run. A feature that sends or stores something which the previous
 * release would misread begins only when the cluster `has` the version that has brought the feature.
 *
 * It falls again if a member goes back to the previous release. That ends with the first record that the previous release
 * must not use: the store then gets a format which that release cannot open, and the node refuses its peers.
 */
import type { NodeId, Write } from "../ports.js";

/** What this release tells its peers. Each release that sends or stores something new raises it by one. */
export const VERSION = 13;
/** The lowest version with which a node connects. */
export const PREVIOUS_VERSION: number = VERSION - 1;

/**
 * What a gate names. No member has a version below `PREVIOUS_VERSION`, so the gates of earlier versions are always open.
 * When `VERSION` rises, the compiler points at each of them, and they are deleted.
 */
export type NewVersion = typeof VERSION;

/** What the handshakes of a node know of its peers. */
export interface PeerVersions {
  /** Whether the last version that a peer has told is at least `VERSION`. The peer may be down now. */
  isUpgraded(peer: NodeId): boolean;
  /** Ends the connections with peers of the previous release, and refuses new ones. */
  refusePreviousRelease(): void;
}

/** The notes that a store has the data of a version, which earlier releases must not use (core/replica/store-notes.ts). */
export interface VersionNotes {
  /** The write of the note, which also gives the store the format of that version. */
  writeOf(version: number): Write;
  isDurable(version: number): boolean;
}

const NO_WRITES: readonly Write[] = [];

export class ClusterVersion {
  private hasNewData: boolean;
  private isNoteDurable = false;

  constructor(
    private readonly notes: VersionNotes,
    /** The other members. The list changes with them. */
    private readonly others: readonly NodeId[],
    private readonly peers: PeerVersions,
  ) {
    this.hasNewData = notes.isDurable(VERSION);
  }

  get current(): number {
    const areAllUpgraded = this.hasNewData || this.others.every((member) => this.peers.isUpgraded(member));
    return areAllUpgraded ? VERSION : PREVIOUS_VERSION;
  }

  /** Whether the features of this version may be used. Callers ask at each use, because a member may go back. */
  has(version: NewVersion): boolean {
    return this.current >= version;
  }

  /**
   * The writes that belong into each batch with a record that only this version can use, also if a peer has sent that
   * record. There are none once they are durable.
   */
  writesForNewData(version: NewVersion): readonly Write[] {
    this.isNoteDurable ||= this.notes.isDurable(version);
    if (this.isNoteDurable) return NO_WRITES;
    const note = this.notes.writeOf(version);
    if (!this.hasNewData) this.peers.refusePreviousRelease();
    this.hasNewData = true;
    return [note];
  }
}
