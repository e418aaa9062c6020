/**
 * The incarnations of each peer's store that this node remembers, so that a restored disk is recognized.
 *
 * A store never returns to an earlier incarnation. If a peer uses the actor of one, its disk was restored to an older
 * state, and lacks later writes. The peer cannot know that. So its report is ignored, and the response says that its
 * store is outdated.
 */

import { Reader, Writer } from "../../util/bytes.js";
import type { Actor } from "../crdt/stamp.js";
import type { NodeId } from "../ports.js";

/** The response to an earlier incarnation: above any bound that a store can know, so that it begins a new one. */
export const FORMER_BOUND_US = Number.MAX_SAFE_INTEGER;
/**
 * How many former incarnations are remembered of each peer. An incarnation ends only when a disk or a clock fails, so
 * 64 reach far back.
 */
export const FORMER_INCARNATIONS_MAX = 64;

/** The incarnations of one peer's store. The oldest are removed first. */
export class IncarnationHistory {
  private present: Actor | undefined;
  private lastReported: Actor | undefined;
  /** The highest bound of stamps that the peer has reported for its present incarnation. */
  private boundUs = 0;
  /** The actors of the earlier incarnations, the oldest first. `present` is never among them. */
  private readonly former = new Set<Actor>();
  private firstReady: Actor | undefined;

  /** The actor that the peer reported last. It may be an earlier one: of a restored disk that does not know it yet. */
  get actor(): Actor | undefined {
    return this.lastReported;
  }

  /** The earliest incarnation that was ready anywhere, so that it may have had acknowledged writes; 0n: none. */
  get earliest(): Actor {
    return this.firstReady ?? 0n;
  }

  /** The bound that is remembered of an incarnation; 0: none. */
  boundOf(actor: Actor): number {
    if (this.former.has(actor)) return FORMER_BOUND_US;
    return actor === this.present ? this.boundUs : 0;
  }

  /**
   * The peer has reported its actor and bound. Returns whether that is a new incarnation. `isLate`: the report is older
   * than another one that has arrived, which may be of another incarnation.
   */
  observe(actor: Actor, boundUs: number, isLate: boolean): boolean {
    // The actor is not durable yet, and a crash may undo it.
    if (boundUs === 0) return false;
    if (!isLate) this.lastReported = actor;
    if (this.former.has(actor)) return false;
    if (actor !== this.present) {
      if (!isLate) this.begin(actor, boundUs);
      return !isLate;
    }
    this.boundUs = Math.max(this.boundUs, boundUs);
    return false;
  }

  /** The peer is ready in some partition. Returns whether that was unknown. */
  onReadyAnywhere(): boolean {
    if (this.firstReady !== undefined || this.lastReported === undefined) return false;
    this.firstReady = this.lastReported;
    return true;
  }

  write(writer: Writer): void {
    const incarnations = this.present === undefined ? [] : [...this.former, this.present];
    writer.u53(this.boundUs).u8(incarnations.length);
    for (const actor of incarnations) writer.u64(actor);
    writer.u64(this.earliest);
  }

  /** Reads what `write` wrote. The actor that the peer reported last is not part of it. */
  static read(reader: Reader, format: number): IncarnationHistory {
    const incarnations = new IncarnationHistory();
    const boundUs = reader.u53();
    const actors = Array.from({ length: reader.u8() }, () => reader.u64());
    for (const actor of actors) incarnations.begin(actor, boundUs);
    incarnations.firstReady = (format === RECORD_FORMAT_BEFORE ? actors[0] : reader.u64()) || undefined;
    return incarnations;
  }

  private begin(actor: Actor, boundUs: number): void {
    if (this.present !== undefined) this.former.add(this.present);
    const [oldest] = this.former;
    if (oldest !== undefined && this.former.size > FORMER_INCARNATIONS_MAX) this.former.delete(oldest);
    this.present = actor;
    this.boundUs = boundUs;
  }
}

/** Where this node stores the incarnations. */
export interface IncarnationStore {
  read(): Uint8Array | undefined;
  write(bytes: Uint8Array): void;
}

const RECORD_FORMAT = 2;
/** The format before the first ready incarnation was added. The earliest one is taken for it. */
const RECORD_FORMAT_BEFORE = 1;
const SAVE_INTERVAL_MS = 60_000;

/**
 * The incarnations of all peers. They are stored on disk: if a whole cluster was stopped and one disk was restored,
 * only the stored incarnations can show it.
 */
export class PeerIncarnations {
  private readonly incarnations: Map<NodeId, IncarnationHistory>;

  constructor(
    nodes: readonly NodeId[],
    private readonly store: IncarnationStore,
    private savedMs: number,
  ) {
    const stored = incarnationsIn(store.read());
    this.incarnations = new Map(nodes.map((node) => [node, stored.get(node) ?? new IncarnationHistory()]));
  }

  of(node: NodeId): IncarnationHistory {
    return this.incarnations.getOrInsertComputed(node, () => new IncarnationHistory());
  }

  /**
   * A peer has left the cluster. A node that is added under its name later is a new member: its empty disk replaces no
   * store that the cluster counts on.
   */
  forget(node: NodeId): void {
    this.incarnations.delete(node);
    this.saveSoon();
  }

  tick(nowMs: number): void {
    if (nowMs - this.savedMs < SAVE_INTERVAL_MS) return;
    this.savedMs = nowMs;
    this.save();
  }

  /** Stores the incarnations at the next tick: a new one may be the only later proof that a disk was replaced. */
  saveSoon(): void {
    this.savedMs = Number.NEGATIVE_INFINITY;
  }

  /** Stores the incarnations now. */
  save(): void {
    const writer = new Writer().u8(RECORD_FORMAT).u32(this.incarnations.size);
    for (const [node, incarnations] of this.incarnations) incarnations.write(writer.text(node));
    this.store.write(writer.finish());
  }
}

export function incarnationsIn(bytes: Uint8Array | undefined): ReadonlyMap<NodeId, IncarnationHistory> {
  const stored = new Map<NodeId, IncarnationHistory>();
  if (bytes === undefined) return stored;
  const reader = new Reader(bytes);
  const format = reader.u8();
  if (format !== RECORD_FORMAT && format !== RECORD_FORMAT_BEFORE) return stored;
  for (let left = reader.u32(); left > 0; left--) stored.set(reader.text(), IncarnationHistory.read(reader, format));
  return stored;
}
