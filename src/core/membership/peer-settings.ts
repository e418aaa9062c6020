/**
 * The settings of the peers, as far as this node knows them. It reports to the operator where they differ from its own,
 * and refuses requests for buckets that a running node does not know yet.
 *
 * A new bucket comes into the cluster file of one node after the other. A node that lacks it would take it for one with
 * the default settings, and store rows that the others cannot read. So no node reads or writes such a bucket until all
 * that run know it.
 */
import type { Ability, Log, NodeId } from "../ports.js";
import {
  bucketsOfOtherKind,
  type Departure,
  declaredIn,
  differencesOf,
  hasExactKeys,
  haveEqualFiles,
  isBarred,
  isUnknownTo,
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
  readonly ofOtherKind: readonly string[];
}

export class PeerSettings {
  /** When each former member left, as the cluster log has it. */
  departures: Readonly<Record<NodeId, Departure>> = {};
  /** The abilities without which a peer is refused, because this node's store has records that need them. */
  readonly requiredAbilities = new Set<Ability>();
  /**
   * The settings that each peer reported when it last connected. Peers of older releases report none, so no difference
   * is shown for them.
   */
  private readonly settingsOf = new Map<NodeId, SharedSettings>();
  private readonly variantOf = new Map<NodeId, Variant>();
  /**
   * The differences that were logged for each peer. Every reconnection finds them again, and must not repeat the line.
   */
  private readonly logged = new Map<NodeId, ReadonlySet<string>>();
  /** The nodes that do not know a bucket, by bucket; mostly empty. */
  private lacking: ReadonlyMap<string, readonly NodeId[]> = new Map();
  /** The peers whose files give a bucket another type, by bucket; mostly empty. */
  private readonly ofOtherKind = new Map<string, readonly NodeId[]>();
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

  /** The abilities of which a peer knows that all members have had them. */
  commonAbilitiesOf(peer: NodeId): readonly string[] {
    return this.settingsOf.get(peer)?.commonAbilities ?? [];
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

  /** A peer has connected. `settings` is undefined for a peer of an older release. */
  learn(peer: NodeId, settings: SharedSettings | undefined): void {
    const variant = settings && this.variantWith(settings);
    if (settings === undefined || variant === undefined) {
      this.settingsOf.delete(peer);
      this.variantOf.delete(peer);
    } else {
      const { address, standing, commonAbilities } = settings;
      this.settingsOf.set(peer, { ...variant.settings, address, standing, commonAbilities });
      this.variantOf.set(peer, variant);
    }
    this.lacking = this.findLacking();
    this.ofOtherKind.clear();
    for (const [node, { ofOtherKind }] of this.variantOf) {
      for (const name of ofOtherKind) this.ofOtherKind.set(name, [...(this.ofOtherKind.get(name) ?? []), node]);
    }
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

  /** Whether the cluster file of this node lacks a bucket that a peer knows. */
  lacks(bucket: string): boolean {
    return this.lacking.get(bucket)?.includes(this.self) === true;
  }

  /** Why this bucket cannot be used now; undefined: all nodes that run know it. */
  unknownBucketRefusal(bucket: string, isAlive: (node: NodeId) => boolean): string | undefined {
    // This node itself always counts: a peer that has the bucket may be running although this node does not reach it.
    const nodes = this.lacking.get(bucket)?.filter((node) => node === this.self || isAlive(node));
    if (nodes === undefined || nodes.length === 0) return undefined;
    const [verb, them] = nodes.length === 1 ? ["does", "it"] : ["do", "them"];
    return `${nodes.join(", ")} ${verb} not know the bucket ${bucket} yet: give ${them} the same cluster.yaml and restart ${them}`;
  }

  /** The same for a bucket that was dropped, whose line may change in one cluster file after the other. */
  refusalAfterDrop(bucket: string, isAlive: (node: NodeId) => boolean): string | undefined {
    const nodes = this.ofOtherKind.get(bucket)?.filter(isAlive);
    if (nodes === undefined || nodes.length === 0) return undefined;
    return `the bucket ${bucket} has another type at ${nodes.join(", ")} than at ${this.self}: restart all nodes with the same cluster.yaml`;
  }

  /** Whether the cluster file of a peer has a line for a bucket. */
  isDeclaredAtPeer(bucket: string): boolean {
    return [...this.settingsOf.values()].some(
      ({ buckets, redeclared }) => buckets.has(bucket) || redeclared?.has(bucket),
    );
  }

  isAgreedAtPeer(bucket: string): boolean {
    return [...this.settingsOf.values()].some((theirs) => declaredIn(theirs, bucket).has("writes"));
  }

  /** Where the settings of peers differ from those of this node. */
  differences(): ({ readonly node: NodeId } & SettingDifference)[] {
    return [...this.variantOf].flatMap(([node, { differences }]) => differences.map((each) => ({ node, ...each })));
  }

  private variantWith(settings: SharedSettings): Variant {
    const { own } = this;
    const known = [...new Set(this.variantOf.values())].find((each) => haveEqualFiles(each.settings, settings));
    if (known !== undefined) return known;
    return { settings, differences: differencesOf(own, settings), ofOtherKind: bucketsOfOtherKind(own, settings) };
  }

  private findLacking(): Map<string, readonly NodeId[]> {
    const nodesWith = new Map([[this.own, [this.self]]]);
    for (const [node, { settings }] of this.variantOf)
      nodesWith.set(settings, [...(nodesWith.get(settings) ?? []), node]);
    const all = [...nodesWith];
    const lacking = new Map<string, readonly NodeId[]>();
    for (const [settings] of all) {
      for (const name of settings.buckets.keys()) {
        if (lacking.has(name)) continue;
        const nodes = all.flatMap(([each, nodes]) => (isUnknownTo(each, name, settings) ? nodes : []));
        if (nodes.length > 0) lacking.set(name, nodes.sort());
      }
    }
    return lacking;
  }
}
