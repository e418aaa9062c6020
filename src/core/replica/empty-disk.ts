/**
 * A store that began on an empty disk: is the cluster new, or was a disk replaced?
 *
 * The store cannot tell, but a peer can, if it remembers an earlier incarnation of this node
 * (core/membership/peer-incarnations.ts). Until all peers have said what they remember, the store keeps a note of the
 * partitions that became ready while too many other replicas were empty as well. In a new cluster the note is then
 * deleted. Otherwise it says in which partitions writes may be lost (lost-data.ts).
 *
 * A store that existed before never has such a note, even if its folder was copied or a power failure took its last
 * writes.
 */

import { MalformedBytes, Reader, setBit, Writer } from "../../util/bytes.js";
import type { Actor } from "../crdt/stamp.js";
import type { NodeId, Storage, Write } from "../ports.js";
import { type Loss, readBitmaps, writeBitmaps } from "./lost-data.js";
import { holdsRecords, ownKey, ownRecord, readOwnRecord } from "./storage-keys.js";

/** The key of the record of readiness.ts, under an old name that existing stores have. */
export const READINESS_KEY = ownKey("votes");
const RECORD_KEY = ownKey("empty-disk");
/**
 * The key of the record that takes the place of the note if no peer has remembered an earlier store. It has the actor
 * with which the store began.
 */
const FIRST_STORE_KEY = ownKey("first-store");
const RECORD_FORMAT = 1;
const READY_ONCE = 1;
const REPLACED = 2;
const CONFIRMED_NEW = 4;

interface Note {
  readonly beganUs: number;
  /** All incarnations of this store so far. If a peer remembers another one, that was another store. */
  readonly actors: Actor[];
  /** All partitions were ready once, so the disk is not empty any more. */
  wasReady: boolean;
  isReplaced: boolean;
  /** The store is ready only because the operator said that the cluster is new; see bootstrap.ts. */
  isConfirmedNew: boolean;
  /** The partitions in which writes may be lost, if the disk was replaced: see `Loss`. */
  readonly majority: Uint8Array[];
  readonly all: Uint8Array[];
}

export interface EmptyDiskOptions {
  readonly self: NodeId;
  readonly placements: number;
  readonly partitions: number;
  /** The other members. The list changes with them. */
  readonly others: readonly NodeId[];
  /** The present incarnation. */
  readonly actor: Actor;
  readonly nowUs: number;
  /** The placements without buckets, in which nothing can be lost. Each further peer may know of a bucket there. */
  readonly unusedPlacements?: () => readonly number[];
  /** Called when the disk turns out to be a replaced one, and when more is known about its losses. */
  readonly onLoss: (loss: Loss) => void;
  /** Called when the first peer says that it remembers an earlier store of this node. */
  readonly onReplaced: () => void;
}

export class EmptyDisk {
  private note: Note | undefined;
  private readonly responded = new Set<NodeId>();
  /** Partitions were noted that `onLoss` has not reported yet. */
  private hasUnreported = false;
  /** The last report has left out placements that seemed unused. */
  private hasLeftOut = false;

  constructor(
    private readonly storage: Storage,
    private readonly options: EmptyDiskOptions,
  ) {
    const { actor, nowUs } = options;
    this.note = readNote(readOwnRecord(storage, RECORD_KEY));
    // Other records of the node prove nothing: it may have been killed during its first start.
    if (readOwnRecord(storage, READINESS_KEY) === undefined && !holdsRecords(storage)) {
      const flags = { wasReady: false, isReplaced: false, isConfirmedNew: false };
      this.note ??= { beganUs: nowUs, actors: [], ...flags, majority: this.blank(), all: this.blank() };
    }
    // After a power failure or a copy the same store has a new incarnation, and peers may know only that one.
    if (this.note?.actors.includes(actor) !== false) return;
    this.note.actors.push(actor);
    this.save();
  }

  /** The store has only what it has fetched since it began, and may lack the rest. */
  get isEmpty(): boolean {
    return this.note?.wasReady === false;
  }

  /** A peer remembers an earlier store of this node. */
  get isReplaced(): boolean {
    return this.note?.isReplaced === true;
  }

  /**
   * Whether this is the first store of its node, as far as peers have said, and has lost nothing in `actor`, its present
   * incarnation. That outlasts a restart, because a new node may wait for long before it is added.
   */
  isFirstStore(actor: Actor): boolean {
    const { note } = this;
    if (note !== undefined) return !note.isReplaced && (this.isEmpty || note.actors[0] === actor);
    const record = readOwnRecord(this.storage, FIRST_STORE_KEY);
    return record !== undefined && new Reader(record).u64() === actor;
  }

  /** Whether this peer has said what it remembers. */
  hasResponded(peer: NodeId): boolean {
    return this.note === undefined || this.responded.has(peer);
  }

  /** This node became ready in a partition. `empty` of its `owners`, this node included, had an empty disk. */
  onReady(placement: number, partition: number, replicas: number, empty: number): void {
    const { note } = this;
    if (note === undefined || empty <= replicas / 2) return;
    // The cluster may have got more placements since this store began.
    for (const bitmaps of [note.majority, note.all]) {
      while (bitmaps.length <= placement) bitmaps.push(new Uint8Array(Math.ceil(this.options.partitions / 8)));
    }
    setBit(note.majority[placement] as Uint8Array, partition);
    if (empty === replicas) setBit(note.all[placement] as Uint8Array, partition);
    this.hasUnreported = true;
  }

  /** The operator says that the cluster is new, and this node is ready in all partitions. */
  onConfirmedNew(): void {
    if (this.note !== undefined) this.note.isConfirmedNew = true;
  }

  /** Undoes `onConfirmedNew`: the disk counts as empty again. Returns whether there was anything to undo. */
  withdraw(): boolean {
    const { note } = this;
    if (note?.isConfirmedNew !== true) return false;
    note.isConfirmedNew = false;
    note.wasReady = false;
    for (const bits of [...note.majority, ...note.all]) bits.fill(0);
    return true;
  }

  /** The ready partitions are stored. `isWhole` says that those are all that this node owns. */
  onReadyDurably(isWhole: boolean): void {
    const { note } = this;
    if (note === undefined) return;
    // One report for all of them, because there may be tens of thousands.
    if (this.hasUnreported && note.isReplaced) this.report(note);
    if (!isWhole || note.wasReady) return;
    note.wasReady = true;
    this.save();
    this.deleteIfDone();
  }

  /** The store has begun a new incarnation. */
  onRenewed(actor: Actor): void {
    this.note?.actors.push(actor);
  }

  /** A peer has said which earliest incarnation of this node it remembers. `earliest` is 0n if it remembers none. */
  onRemembered(peer: NodeId, earliest: Actor): void {
    const { note } = this;
    if (note === undefined) return;
    if (note.isReplaced && !this.responded.has(peer) && this.hasLeftOut) this.report(note);
    this.responded.add(peer);
    if (earliest !== 0n && !note.actors.includes(earliest) && !note.isReplaced) {
      note.isReplaced = true;
      this.options.onReplaced();
      this.save();
      this.report(note);
    }
    this.deleteIfDone();
  }

  /** The note as it is stored, in one commit with the ready partitions and the actor that it describes. */
  record(): readonly Write[] {
    if (this.note === undefined) return [];
    const { beganUs, actors, wasReady, isReplaced, isConfirmedNew, majority, all } = this.note;
    const flags = (wasReady ? READY_ONCE : 0) | (isReplaced ? REPLACED : 0) | (isConfirmedNew ? CONFIRMED_NEW : 0);
    const writer = new Writer().u8(RECORD_FORMAT).u53(beganUs).u8(flags).u32(actors.length);
    for (const actor of actors) writer.u64(actor);
    writeBitmaps(writer, majority);
    writeBitmaps(writer, all);
    return [ownRecord(RECORD_KEY, writer.finish())];
  }

  private report({ beganUs, majority, all }: Note): void {
    this.hasUnreported = false;
    const unused = this.options.unusedPlacements?.() ?? [];
    this.hasLeftOut = unused.length > 0;
    const copy = (bitmaps: readonly Uint8Array[]) =>
      bitmaps.map((bits, placement) => (unused.includes(placement) ? new Uint8Array(bits.length) : bits.slice()));
    if (copy(majority).some((bits) => bits.some((byte) => byte !== 0))) {
      this.options.onLoss({ node: this.options.self, beganUs, majority: copy(majority), all: copy(all) });
    }
  }

  /** Deletes the note once this node was ready and all peers have said what they remember. */
  private deleteIfDone(): void {
    if (this.note?.wasReady !== true || !this.options.others.every((peer) => this.responded.has(peer))) return;
    // Reported again, because an earlier process may have been killed before its report was stored.
    if (this.note.isReplaced) this.report(this.note);
    const firstActors = this.note.isReplaced ? [] : this.note.actors.slice(0, 1);
    const records = firstActors.map((actor) => ownRecord(FIRST_STORE_KEY, new Writer().u64(actor).finish()));
    this.note = undefined;
    this.storage.commit([{ key: RECORD_KEY, value: undefined }, ...records], () => {});
  }

  private save(): void {
    this.storage.commit(this.record(), () => {});
  }

  private blank(): Uint8Array[] {
    const { placements, partitions } = this.options;
    return Array.from({ length: placements }, () => new Uint8Array(Math.ceil(partitions / 8)));
  }
}

function readNote(bytes: Uint8Array | undefined): Note | undefined {
  if (bytes === undefined) return undefined;
  const reader = new Reader(bytes);
  if (reader.u8() !== RECORD_FORMAT)
    throw new MalformedBytes(
      "the stored note of an empty disk has an unknown format: another version may have written it",
    );
  const beganUs = reader.u53();
  const flags = reader.u8();
  const actors = Array.from({ length: reader.u32() }, () => reader.u64());
  return {
    beganUs,
    actors,
    wasReady: (flags & READY_ONCE) !== 0,
    isReplaced: (flags & REPLACED) !== 0,
    isConfirmedNew: (flags & CONFIRMED_NEW) !== 0,
    majority: readBitmaps(reader),
    all: readBitmaps(reader),
  };
}
