/**
 * Lets a client's small calls share one coordinator. They then share its messages, system calls and commits at all
 * replicas, where each key's own first replica would wake every node for a few of them.
 *
 * This only puts one replica before the others. Whether that gets the request is still decided by its health and its lag
 * (nodes.ts), so a client leaves it as it leaves any other first replica.
 */

import { below } from "../../util/seeded-random.js";
import { type Endpoint, HEALTH } from "../connection/endpoint.js";
import type { ClientWorld } from "../time/world.js";

/** More pending requests share nothing further, because a message between nodes has at most so many keys. */
export const PENDING_MAX = 32;
/** More batches are better spread, because one coordinator would let the other nodes wait. */
export const PENDING_BATCHES_MAX = 4;
/** The nodes take turns, so that all get the same load, however few clients there are and whichever node was down. */
export const TURN_MS = 1000;
/** A write after such a pause has none to share with. So the writes of many quiet clients still meet at one replica. */
const PAUSE_MS = 100;
/** Reads share a coordinator from when so many requests are pending, and until there has been a pause in that. */
const BUSY_PENDING_MIN = 8;
/** A key is hot if it was among so many last changes. */
const HOT_CHANGES = 64;
/** The reads of a key follow its write for this time, in which the other replicas normally get it too. */
export const FOLLOW_MS = 1000;
const SLOTS = 4096;

type Candidate = Pick<Endpoint, "health" | "pending" | "callsPending" | "datacenter">;

type HasRoom = (node: Candidate) => boolean;

const hasRoomForKey: HasRoom = ({ pending }) => pending < PENDING_MAX;
const hasRoomForBatch: HasRoom = ({ callsPending }) => callsPending < PENDING_BATCHES_MAX;

/** What is known of the last key whose hash has fallen into a slot. */
interface RecentWrite<Node> {
  hash: number;
  /** The number of its last change among those of this client. */
  number: number;
  /** The node that has acknowledged its last write, and until when that is asked first. */
  coordinator: Node | undefined;
  followUntilMs: number;
}

export class SharedCoordinator<Node extends Candidate = Endpoint> {
  private readonly recent: (RecentWrite<Node> | undefined)[] = new Array(SLOTS);
  private changes = 0;
  private lastWriteMs = Number.NEGATIVE_INFINITY;
  private lastBusyMs = Number.NEGATIVE_INFINITY;
  private lastCrowdedMs = Number.NEGATIVE_INFINITY;
  private followUntilMs = Number.NEGATIVE_INFINITY;
  /** Each client begins with another node. */
  private firstTurn: number | undefined;

  constructor(
    private readonly world: Pick<ClientWorld, "nowMs" | "random">,
    private readonly known: { readonly nodes: readonly Node[] },
  ) {}

  /** Notes a change of a counter, set or map. Returns whether its key is hot. */
  countChange(bucket: string, key: string): boolean {
    const hash = hashOf(bucket, key);
    const slot = this.slotOf(hash);
    const isHot = slot.number > 0 && this.changes - slot.number < HOT_CHANGES;
    slot.number = ++this.changes;
    return isHot;
  }

  /** The replicas of a write that any of them coordinates equally well, with the shared one first. */
  forWrite(replicas: readonly Node[]): readonly Node[] {
    return withFirst(this.nextWriter(replicas, hasRoomForKey), replicas);
  }

  /** The same for a small batch of writes, or undefined if it may go to any node. */
  forBatch(replicas: readonly Node[]): readonly Node[] | undefined {
    const shared = this.nextWriter(replicas, hasRoomForBatch);
    return shared && withFirst(shared, replicas);
  }

  /**
   * As `forWrite`, but only for a client that is busy and not crowded. With few reads there is nothing to share, and with
   * many each node has enough. The first replicas then use the disks and the caches of all nodes.
   */
  forRead(replicas: readonly Node[]): readonly Node[] {
    const nowMs = this.world.nowMs();
    let pending = 0;
    for (const node of this.known.nodes) pending += node.pending;
    if (pending >= BUSY_PENDING_MIN) this.lastBusyMs = nowMs;
    if (pending >= PENDING_MAX) this.lastCrowdedMs = nowMs;
    if (nowMs - this.lastBusyMs > PAUSE_MS || nowMs - this.lastCrowdedMs <= PAUSE_MS) return replicas;
    return withFirst(this.sharedAmong(replicas, hasRoomForKey, nowMs), replicas);
  }

  onWritten(bucket: string, key: string, coordinator: Node): void {
    const slot = this.slotOf(hashOf(bucket, key));
    this.followUntilMs = this.world.nowMs() + FOLLOW_MS;
    slot.coordinator = coordinator;
    slot.followUntilMs = this.followUntilMs;
  }

  /**
   * The replicas with the coordinator of the key's recent write first, or undefined if there was none. The first replica
   * need not be among those that have acknowledged the write, so a read at ONE might miss it there.
   */
  afterWriteOf(bucket: string, key: string, replicas: readonly Node[]): readonly Node[] | undefined {
    const nowMs = this.world.nowMs();
    if (nowMs >= this.followUntilMs) return undefined;
    const hash = hashOf(bucket, key);
    const slot = this.recent[hash % SLOTS];
    return slot?.hash === hash && nowMs < slot.followUntilMs ? withFirst(slot.coordinator, replicas) : undefined;
  }

  private nextWriter(replicas: readonly Node[], hasRoom: HasRoom): Node | undefined {
    const nowMs = this.world.nowMs();
    const isAfterPause = nowMs - this.lastWriteMs > PAUSE_MS;
    this.lastWriteMs = nowMs;
    return isAfterPause ? undefined : this.sharedAmong(replicas, hasRoom, nowMs);
  }

  /** All nodes have a rank, so that keys with other replicas still have few coordinators. */
  private sharedAmong(replicas: readonly Node[], hasRoom: HasRoom, nowMs: number): Node | undefined {
    if (replicas.length < 2) return undefined;
    const { nodes } = this.known;
    this.firstTurn ??= below(this.world.random, 2 ** 20);
    const turn = this.firstTurn + Math.floor(nowMs / TURN_MS);

    let best: Node | undefined;
    let bestRank = Number.POSITIVE_INFINITY;
    for (const replica of replicas) {
      const rank = (nodes.indexOf(replica) + turn) % nodes.length;
      const isFit = hasRoom(replica) && replica.datacenter === replicas[0]?.datacenter;
      if (rank > bestRank || !isFit || replica.health(nowMs) !== HEALTH.ready) continue;
      best = replica;
      bestRank = rank;
    }
    return best;
  }

  private slotOf(hash: number): RecentWrite<Node> {
    const index = hash % SLOTS;
    this.recent[index] ??= { hash, number: 0, coordinator: undefined, followUntilMs: 0 };
    const slot = this.recent[index];
    if (slot.hash !== hash) {
      slot.hash = hash;
      slot.number = 0;
      slot.followUntilMs = 0;
    }
    return slot;
  }
}

function withFirst<Node>(first: Node | undefined, replicas: readonly Node[]): readonly Node[] {
  const index = first === undefined ? -1 : replicas.indexOf(first);
  if (index <= 0) return replicas;
  const ordered = [first as Node];
  for (const replica of replicas) if (replica !== first) ordered.push(replica);
  return ordered;
}

/** FNV-1a, folded into a small integer. Two keys with one hash are only routed less well. */
function hashOf(bucket: string, key: string): number {
  let hash = 0x811c9dc5;
  for (let at = 0; at < bucket.length; at++) hash = Math.imul(hash ^ bucket.charCodeAt(at), 0x01000193);
  for (let at = 0; at < key.length; at++) hash = Math.imul(hash ^ key.charCodeAt(at), 0x01000193);
  return (hash ^ (hash >>> 15)) & 0x3fffffff;
}
