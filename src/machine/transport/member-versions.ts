/**
 * Which peers have been upgraded to this release. A node stores that, so that it outlasts a restart while a member is
 * down. It also tells it in its handshakes, for nodes that are new, have a new disk, or were down meanwhile.
 *
 * For each peer it counts how often the release has changed, beginning with the previous one. So an odd count means that
 * the peer is upgraded, and of two counts the higher one is the later news, whatever the clocks say.
 */
import { FORMAT_WITH_NEW_DATA, PREVIOUS_VERSION, VERSION } from "../../core/membership/cluster-version.js";
import { parseUpgrades, type Upgrades } from "../../core/membership/shared-settings.js";
import type { NodeId, Storage } from "../../core/ports.js";
import { ownKey, ownRecord, readOwnRecord } from "../../core/replica/storage-keys.js";
import { noteOf } from "../../core/replica/store-notes.js";
import { textOf, utf8 } from "../../util/bytes.js";
import { tryParseJson } from "../../util/exact-json.js";
import { USUAL_FORMAT } from "../storage/format.js";

const RECORD_KEY = ownKey(`upgrades-to-${VERSION}`);

export class MemberVersions {
  /** The lowest version that a peer may have. */
  lowestAccepted: number;
  private readonly changes: Map<NodeId, number>;
  /** What this process has last stored. */
  private saved: string | undefined;

  constructor(
    private readonly storage: Pick<Storage, "durable" | "commit" | "release">,
    private readonly formatAtStart: number,
  ) {
    const record = readOwnRecord(storage, RECORD_KEY);
    this.changes = new Map(record && parseUpgrades(tryParseJson(textOf(record) ?? "")));
    this.lowestAccepted = formatAtStart >= FORMAT_WITH_NEW_DATA ? VERSION : PREVIOUS_VERSION;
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
    const record = { ...ownRecord(RECORD_KEY, utf8(text)), format: USUAL_FORMAT };
    // The rebuild of a damaged store keeps its format, but may lose the note, from which backups take theirs.
    const notes = this.formatAtStart >= FORMAT_WITH_NEW_DATA ? [noteOf("version-12")] : [];
    this.storage.commit([record, ...notes], (error) => {
      if (error !== undefined) this.saved = undefined;
    });
    this.storage.release();
  }
}
