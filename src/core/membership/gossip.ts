/**
 * Gossip: how all nodes come to the same table of members (SWIM 3.2 and 4.1).
 *
 * Changed entries travel on the messages of the failure detector, the newest first. Some may get lost. So two nodes
 * also compare their whole tables: often while they find differences, as after a start, and rarely otherwise.
 *
 * A node refutes any wrong entry about itself with a higher version: a suspicion, or a report of an earlier process.
 */

import { equalBytes, lastingCopy, NO_BYTES } from "../../util/bytes.js";
import { DIGEST_BYTES, hash128, xorInto } from "../../util/hash.js";
import { jitter, pick } from "../../util/seeded-random.js";
import type { Limits } from "../config/limits.js";
import type { Actor } from "../crdt/stamp.js";
import type { NodeId, World } from "../ports.js";
import type { PushPull, PushPullReply } from "../rpc/messages.js";
import {
  declaredDead,
  decodeTable,
  encodeEntry,
  encodeTable,
  entryOf,
  type MemberEntry,
  type MemberReport,
  type MemberTable,
  mergeAmong,
  mergeEntries,
  NO_MEMBERS,
  NO_SUSPECTERS,
  refuted,
} from "./member-table.js";

const NO_RUMOURS: readonly Uint8Array[] = [];

/**
 * The queue of rumours: the members whose changed entries still travel with this node's messages (SWIM 4.1).
 *
 * Each change is sent lambda * log(n) times, which reaches all nodes with high probability (Bailey's epidemics). The
 * ones sent least go first, so that the newest spread fastest, and each message has room for a limited number of bytes.
 * The queue has only the names of members: what is sent is always the newest entry of the table.
 */
export class RumourQueue {
  /** The rumours, indexed by how often they were sent. Each set is in the order of arrival. */
  private readonly bySent: readonly Set<NodeId>[];
  /** The number of rumours in all sets, which mostly is 0. */
  private queued = 0;

  /** `factor` is SWIM's lambda, the multiplier for the number of retransmissions. */
  constructor(members: number, factor: number) {
    const sendsMax = Math.ceil(factor * Math.log(members + 1));
    this.bySent = Array.from({ length: sendsMax }, () => new Set());
  }

  /** The entry of a member has changed: its rumour counts as never sent. */
  add(node: NodeId): void {
    for (const rumours of this.bySent) if (rumours.delete(node)) this.queued--;
    this.bySent[0]?.add(node);
    this.queued++;
  }

  /** The rumours for one message, as many as fit into `bytesMax`. Each counts as sent once more. */
  take(bytesMax: number, encode: (node: NodeId) => Uint8Array): readonly Uint8Array[] {
    if (this.queued === 0) return NO_RUMOURS;
    const taken: Uint8Array[] = [];
    const names: NodeId[] = [];
    let bytes = 0;
    search: for (const rumours of this.bySent) {
      for (const node of rumours) {
        const rumour = encode(node);
        if (bytes + rumour.length > bytesMax) break search;
        bytes += rumour.length;
        taken.push(rumour);
        names.push(node);
      }
    }
    for (const node of names) this.onSent(node);
    return taken;
  }

  private onSent(node: NodeId): void {
    const sent = this.bySent.findIndex((rumours) => rumours.delete(node));
    if (sent + 1 < this.bySent.length) this.bySent[sent + 1]?.add(node);
    else this.queued--;
  }
}

interface GossipHost {
  /** What this node reports of itself now. */
  present(): Omit<MemberReport, "version">;
  isAlive(node: NodeId): boolean;
  pushPull(to: NodeId, request: PushPull, onReply: (reply: PushPullReply) => void): void;
  /** The entry of another member has changed. */
  onEntryChanged(node: NodeId, before: MemberEntry | undefined, after: MemberEntry): void;
  /** Another node has suspected this one, or taken it for dead. */
  onSuspected(): void;
  /** Others know this actor of the store, which may be that of an earlier incarnation. */
  onKnownAs(actor: Actor): void;
}

const TABLE_SEED = 0x6d656d62;
const PUSH_PULL_SPREAD = 0.2;

/** This node's copy of the table of members, and its exchange with the others. */
export class Gossip {
  private table: MemberTable = NO_MEMBERS;
  private own: MemberEntry;
  /** The xor of the digests of all entries: cheap to update, and enough to compare whole tables. */
  private readonly digest: Uint8Array = new Uint8Array(DIGEST_BYTES);
  private rumours: RumourQueue;
  private known: ReadonlySet<NodeId>;
  /** The last gossip of each member, encoded and decoded. */
  private readonly lastGossip = new Map<NodeId, { readonly gossip: Uint8Array; readonly table: MemberTable }>();
  /** Encoded entries, because each is sent many times. */
  private readonly encodings = new Map<NodeId, { readonly entry: MemberEntry; readonly bytes: Uint8Array }>();
  private presentIntervalMs: number;
  private nextPushPullMs = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly world: World,
    private readonly limits: Limits,
    private readonly self: NodeId,
    private readonly others: readonly NodeId[],
    private readonly host: GossipHost,
  ) {
    this.known = new Set(others);
    this.rumours = new RumourQueue(others.length + 1, limits.gossipFactor);
    this.presentIntervalMs = limits.pingIntervalMs;
    const { actor, isRebuilding } = host.present();
    this.own = entryOf({ version: 1, actor, isRebuilding }, "alive", NO_SUSPECTERS);
    this.announce(this.own);
  }

  entryOf(node: NodeId): MemberEntry | undefined {
    return this.table.get(node);
  }

  /**
   * Called when members have come or gone. Open rumours are dropped; the next comparison of tables makes up for them.
   */
  onMembersChanged(): void {
    this.known = new Set(this.others);
    this.rumours = new RumourQueue(this.others.length + 1, this.limits.gossipFactor);
    this.lastGossip.clear();
    this.nextPushPullMs = Number.NEGATIVE_INFINITY;
    const table = new Map(this.table);
    for (const [node, entry] of this.table) {
      if (node === this.self || this.known.has(node)) continue;
      xorInto(this.digest, hash128(TABLE_SEED, encodeEntry(node, entry)));
      table.delete(node);
    }
    this.table = table;
  }

  /** Compares tables with another member from time to time. */
  tick(nowMs: number): void {
    this.refresh();
    if (nowMs < this.nextPushPullMs) return;
    this.nextPushPullMs = nowMs + jitter(this.world.random, this.presentIntervalMs, PUSH_PULL_SPREAD);
    const candidates = this.others.filter((node) => this.host.isAlive(node));
    if (candidates.length === 0) return;
    const partner = pick(this.world.random, candidates);
    this.host.pushPull(partner, this.pushOf(NO_MEMBERS), (reply) => this.onPulled(partner, reply));
  }

  /**
   * The gossip to piggyback on a message to `to`: this node's own entry; the entry of `to` if that is news to it, so
   * that it can refute a suspicion at once (Lifeguard 4.3, the buddy system); then rumours. `report` is the entry that
   * `to` has sent of itself.
   */
  gossipFor(to: NodeId, report?: MemberEntry): Uint8Array {
    this.refresh();
    const parts = [this.encoded(this.self, this.own)];
    const known = this.table.get(to);
    const isNews = report === undefined ? known?.status !== "alive" : known && mergeEntries(report, known) !== report;
    if (known !== undefined && isNews === true) parts.push(this.encoded(to, known));
    const rumours = this.rumours.take(this.limits.gossipBytesMax, (node) =>
      this.encoded(node, this.table.get(node) as MemberEntry),
    );
    // Mostly there are no rumours, and nothing to copy.
    return parts.length + rumours.length === 1 ? (parts[0] as Uint8Array) : Buffer.concat([...parts, ...rumours]);
  }

  /**
   * Merges the gossip of a peer's message, and returns it decoded. Gossip that the peer repeats is not merged again.
   */
  receive(from: NodeId, gossip: Uint8Array): MemberTable {
    const last = this.lastGossip.get(from);
    if (last !== undefined && equalBytes(last.gossip, gossip)) return last.table;
    const table = decodeTable(gossip);
    if (this.known.has(from)) this.lastGossip.set(from, { gossip: lastingCopy(gossip), table });
    this.merge(table);
    return table;
  }

  /** Merges entries, and reports the changes. Returns whether there are any. */
  merge(heard: MemberTable): boolean {
    return this.mergeTable(heard, true);
  }

  onPushPull({ digest, table }: PushPull): PushPullReply {
    this.mergeTable(decodeTable(table), false);
    return { kind: "push-pull-reply", table: equalBytes(digest, this.digest) ? NO_BYTES : encodeTable(this.table) };
  }

  private mergeTable(heard: MemberTable, isGossip: boolean): boolean {
    const ownReported = heard.get(this.self);
    // 0n: the actor was not durable yet.
    if (ownReported !== undefined && ownReported.actor !== 0n) this.host.onKnownAs(ownReported.actor);
    if (ownReported !== undefined && mergeEntries(this.own, ownReported) !== this.own) this.refute(ownReported);
    const before = this.table;
    this.table = mergeAmong(this.known, before, heard);
    if (this.table === before) return false;
    for (const node of heard.keys()) {
      const old = before.get(node);
      const now = this.table.get(node);
      if (now === undefined || old === now || !this.known.has(node)) continue;
      this.onChanged(node, old, now);
      // If a whole table names a member that is new to this node, the others know it already. After a start that would
      // be rumours of all members at once, which would delay newer ones.
      if (isGossip || old !== undefined) this.rumours.add(node);
      this.host.onEntryChanged(node, old, now);
    }
    return true;
  }

  private onPulled(partner: NodeId, { table }: PushPullReply): void {
    const theirs = decodeTable(table);
    const { pingIntervalMs, pushPullIntervalMs } = this.limits;
    const intervalMs = this.presentIntervalMs * (this.mergeTable(theirs, false) ? 0.5 : 2);
    this.presentIntervalMs = Math.min(pushPullIntervalMs, Math.max(pingIntervalMs, intervalMs));
    if (theirs.size === 0) return;
    const isNews = (node: NodeId, ours: MemberEntry) => mergeEntries(theirs.get(node), ours) !== theirs.get(node);
    const lacking = [...this.table].filter(([node, ours]) => isNews(node, ours));
    if (lacking.length > 0) this.host.pushPull(partner, this.pushOf(new Map(lacking)), () => {});
  }

  private pushOf(table: MemberTable): PushPull {
    return { kind: "push-pull", digest: this.digest.slice(), table: encodeTable(table) };
  }

  private refute(reported: MemberEntry): void {
    this.announce(refuted(this.own, reported));
    // An old report of an earlier process is no suspicion.
    if (reported.status === "alive") return;
    this.world.meter.count("murmur_refutations_total");
    this.host.onSuspected();
  }

  /** This node stops. From now on it reports itself as dead. After a restart it refutes that. */
  leave(): void {
    this.announce(declaredDead(this.own));
  }

  /** Announces changes of this node with a new version. */
  private refresh(): void {
    const { actor, isRebuilding } = this.host.present();
    if (this.own.actor === actor && this.own.isRebuilding === isRebuilding) return;
    const { version, status, suspecters } = refuted(this.own, this.own);
    this.announce(entryOf({ version, actor, isRebuilding }, status, suspecters));
  }

  private announce(own: MemberEntry): void {
    const before = this.table.get(this.self);
    this.own = own;
    this.table = new Map(this.table).set(this.self, own);
    this.onChanged(this.self, before, own);
    this.rumours.add(this.self);
  }

  private onChanged(node: NodeId, before: MemberEntry | undefined, after: MemberEntry): void {
    if (before !== undefined) xorInto(this.digest, hash128(TABLE_SEED, encodeEntry(node, before)));
    xorInto(this.digest, hash128(TABLE_SEED, encodeEntry(node, after)));
  }

  private encoded(node: NodeId, entry: MemberEntry): Uint8Array {
    const known = this.encodings.get(node);
    if (known?.entry === entry) return known.bytes;
    const bytes = lastingCopy(encodeEntry(node, entry));
    this.encodings.set(node, { entry, bytes });
    return bytes;
  }
}
