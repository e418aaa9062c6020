/**
 * The settings of the peers, as far as this node knows them. It reports to the operator where they differ from its own,
 * and finds the buckets that may be in dispute (core/node/bucket-disputes.ts).
 */
import type { Log, NodeId } from "../ports.js";
import {
  bucketsWithOtherLine,
  type Departure,
  declaredIn,
  differencesOf,
  hasExactKeys,
  haveEqualFiles,
  isBarred,
  isDeclaredIn,
  type NodeAddress,
  type SettingDifference,
  type SharedSettings,
  type Standing,
} from "./shared-settings.js";

function hasState(settings: SharedSettings | undefined): boolean {
  return (settings?.standing?.step ?? 0) > 0;
}

/** The settings of one or more peers with equal cluster files. They are kept, and compared with this node's, once. */
interface Variant {
  readonly settings: SharedSettings;
  readonly differences: readonly SettingDifference[];
  readonly otherLines: readonly string[];
}

export class PeerSettings {
  /** When each former member left, as the cluster log has it. */
  departures: Readonly<Record<NodeId, Departure>> = {};
  /** The settings that each peer reported when it last connected. */
  private readonly settingsOf = new Map<NodeId, SharedSettings>();
  private readonly variantOf = new Map<NodeId, Variant>();
  /**
   * The differences that were logged for each peer. Every reconnection finds them again, and must not repeat the line.
   */
  private readonly logged = new Map<NodeId, ReadonlySet<string>>();
  /** The peers that may give a bucket another type or placement, by bucket; mostly empty. */
  withOtherLine: ReadonlyMap<string, readonly NodeId[]> = new Map();
  /** The peers whose cluster files differ from that of this node in whether Redis' keys are exact; mostly empty. */
  withOtherRedisKeys: readonly NodeId[] = [];

  constructor(
    readonly self: NodeId,
    public own: SharedSettings,
    private readonly log: Log,
    /** Called when a peer that has the cluster log is refused for its layout. */
    readonly onOtherLayout: () => void,
  ) {}

  /** The nodes that have told their settings, members or not. */
  get peers(): NodeId[] {
    return [...this.settingsOf.keys()];
  }

  peersWithState(): NodeId[] {
    return this.peers.filter((peer) => hasState(this.settingsOf.get(peer)));
  }

  /** Where a peer's own cluster file places it. */
  placeOf(peer: NodeId): Standing | undefined {
    return this.settingsOf.get(peer)?.standing;
  }

  /** Whether one of the two nodes is about to take the layout of the other, so that theirs may differ now. */
  isAdopting(theirs: SharedSettings): boolean {
    const asks = ({ standing }: SharedSettings) => standing?.isAsking === true;
    return (asks(this.own) && hasState(theirs)) || (asks(theirs) && hasState(this.own));
  }

  /** Whether a node may connect though it is no member: it waits to be added, or knows members that this one does not. */
  mayVisit(theirs: SharedSettings | undefined): boolean {
    return theirs?.address !== undefined && theirs.standing !== undefined && (hasState(theirs) || hasState(this.own));
  }

  /** Whether a peer has a folder from before it left the cluster. */
  isBarred(peer: NodeId, theirs = this.settingsOf.get(peer)): boolean {
    const departure = Object.hasOwn(this.departures, peer) ? this.departures[peer] : undefined;
    return theirs !== undefined && isBarred(departure, theirs.standing ?? { step: 0, bornStep: 1 });
  }

  /** A node that is no member has closed its connection. */
  forget(peer: NodeId): void {
    this.learn(peer, undefined);
    this.logged.delete(peer);
  }

  /** A peer has connected. Without `settings`, those that it has told before are dropped. */
  learn(peer: NodeId, settings: SharedSettings | undefined): void {
    const variant = settings && this.variantWith(settings);
    if (settings === undefined || variant === undefined) {
      this.settingsOf.delete(peer);
      this.variantOf.delete(peer);
    } else {
      const { address, standing } = settings;
      this.settingsOf.set(peer, { ...variant.settings, address, standing });
      this.variantOf.set(peer, variant);
    }
    const withOtherLine = new Map<string, NodeId[]>();
    for (const [node, { otherLines }] of this.variantOf) {
      for (const name of otherLines) withOtherLine.getOrInsert(name, []).push(node);
    }
    this.withOtherLine = withOtherLine;
    this.withOtherRedisKeys = [...this.settingsOf].flatMap(([node, theirs]) =>
      hasExactKeys(theirs) === hasExactKeys(this.own) ? [] : node,
    );
    // A node that asks for the state announces its file, and has the cluster's settings at its next connection.
    const differences = variant === undefined || this.isAdopting(settings as SharedSettings) ? [] : variant.differences;
    const known = this.logged.get(peer);
    const sentences = new Set<string>();
    for (const { field, ours, theirs } of differences) {
      const sentence = `${peer} has another setting: ${field} is ${ours} here and ${theirs} there`;
      sentences.add(sentence);
      if (known?.has(sentence) !== true) this.log.warn(sentence, { peer, field, ours, theirs });
    }
    this.logged.set(peer, sentences);
  }

  /** The address that a peer has reported of itself; undefined: only this node's cluster file has one. */
  addressOf(peer: NodeId): NodeAddress | undefined {
    return this.settingsOf.get(peer)?.address;
  }

  /** The settings of this node, or those that a peer has last reported. */
  of(node: NodeId): SharedSettings | undefined {
    return node === this.self ? this.own : this.settingsOf.get(node);
  }

  /** This node has changed the definitions of its buckets, so they are compared with those of all peers again. */
  redefine({ buckets, redeclared }: SharedSettings): void {
    this.own = { ...this.own, buckets, redeclared };
    this.variantOf.clear();
    for (const [peer, settings] of [...this.settingsOf]) this.learn(peer, settings);
  }

  /** Whether the cluster file of a peer has a line for a bucket. */
  isDeclaredAtPeer(bucket: string): boolean {
    return this.settingsOf.values().some((theirs) => isDeclaredIn(theirs, bucket));
  }

  isAgreedAtPeer(bucket: string): boolean {
    return this.settingsOf.values().some((theirs) => declaredIn(theirs, bucket).has("writes"));
  }

  /** Where the settings of peers differ from those of this node. */
  differences(): ({ readonly node: NodeId } & SettingDifference)[] {
    return [...this.variantOf].flatMap(([node, { differences }]) => differences.map((each) => ({ node, ...each })));
  }

  private variantWith(settings: SharedSettings): Variant {
    const { own } = this;
    const known = [...new Set(this.variantOf.values())].find((each) => haveEqualFiles(each.settings, settings));
    if (known !== undefined) return known;
    return { settings, differences: differencesOf(own, settings), otherLines: bucketsWithOtherLine(own, settings) };
  }
}
