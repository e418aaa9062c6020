/**
 * Which peers have been upgraded to this release. A node stores that, so that it outlasts a restart while a member is
 * down. It also tells it in its handshakes, for nodes that are new, have a new disk, or were down meanwhile.
 *
 * For each peer it counts how often the release has changed, beginning with the previous one. So an odd count means that
 * the peer is upgraded, and of two counts the higher one is the later news, whatever the clocks say.
 */
import { PREVIOUS_VERSION, VERSION } from "../../core/membership/cluster-version.js";
import { parseUpgrades, UPGRADES_NAME, type Upgrades } from "../../core/membership/shared-settings.js";
import type { NodeId, Storage, Write } from "../../core/ports.js";
import { ownKey, ownRecord, readOwnRecord } from "../../core/replica/storage-keys.js";
import { NEW_DATA, versionNoteOf } from "../../core/replica/store-notes.js";
import { textOf, utf8 } from "../../util/bytes.js";
import { tryParseJson } from "../../util/exact-json.js";
import { USUAL_FORMAT } from "../storage/format.js";

const RECORD_KEY = ownKey(UPGRADES_NAME);

export class MemberVersions {
  /** The lowest version that a peer may have. */
  lowestAccepted: number;
  /** The notes of all data that this store may have or get without a gate. */
  private readonly notes: readonly Write[];
  private readonly changes: Map<NodeId, number>;
  /** What this process has last stored. */
  private saved: string | undefined;

  constructor(
    private readonly storage: Pick<Storage, "durable" | "commit" | "release">,
    formatAtStart: number,
  ) {
    const record = readOwnRecord(storage, RECORD_KEY);
    this.changes = new Map(record && parseUpgrades(tryParseJson(textOf(record) ?? "")));
    const allowed = NEW_DATA.filter(({ format }) => format <= Math.max(formatAtStart, USUAL_FORMAT));
    this.notes = allowed.map(({ version }) => versionNoteOf(version));
    this.lowestAccepted = Math.max(PREVIOUS_VERSION, ...allowed.map(({ version }) => version));
  }

  get upgrades(): Upgrades {
    return [...this.changes];
  }

  /** See `PeerVersions.isUpgraded`. */
  isUpgraded(peer: NodeId): boolean {
    return this.lowestAccepted === VERSION || (this.changes.get(peer) ?? 0) % 2 === 1;
  }

  /** Takes what a peer has told of others, and then the versions of the connected peers, which count for more. */
  learn(told: Upgrades, connected: Iterable<readonly [peer: NodeId, version: number]>): void {
    const { changes } = this;
    for (const [peer, count] of told) changes.set(peer, Math.max(count, changes.get(peer) ?? 0));
    for (const [peer, version] of connected) {
      const count = changes.get(peer) ?? 0;
      if (count % 2 !== Number(version >= VERSION)) changes.set(peer, count + 1);
    }
    this.save();
  }

  /**
   * This also raises the format of an older store. It is first called when a peer has accepted this node, or there is
   * none. So a node that was upgraded by mistake, in a cluster of an older release, can still go back.
   */
  save(): void {
    const text = JSON.stringify(this.upgrades);
    if (text === this.saved) return;
    this.saved = text;
    // The rebuild of a damaged store keeps its format, but may lose the notes, from which backups take theirs.
    this.storage.commit([ownRecord(RECORD_KEY, utf8(text)), ...this.notes], (error) => {
      if (error !== undefined) this.saved = undefined;
    });
    this.storage.release();
  }
}
