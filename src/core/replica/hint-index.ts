/**
 * The index of hints in memory, the format of a hint on disk, and the search that fills the index after a start.
 *
 * hints.ts decides what is kept, and stores it.
 */

import { bytesToMapKey, Reader, utf8, Writer } from "../../util/bytes.js";
import type { Limits } from "../config/limits.js";
import { type NodeId, StorageDamage, type StoreEntry, type World } from "../ports.js";
import type { Entry } from "../rpc/messages.js";
import type { Ownership } from "./readiness.js";
import { encodeRecord, isStorageKey, placementIn, positionAfter, SPACE, stateOfRecord } from "./storage-keys.js";

export interface Hint {
  /** The storage key, as a map key. */
  readonly mapKey: string;
  /** When the oldest part of the state was written, in microseconds since 1970. */
  readonly createdAtUs: number;
  /** The size of its record and of the storage key, which may be much longer. */
  readonly bytes: number;
  /** The numbers of the first undelivered and of the last write in it. */
  readonly first: number;
  readonly last: number;
}

/** A hint on its way to its replica. */
export interface SentHint {
  readonly hint: Hint;
  readonly entry: Entry;
  readonly record: Uint8Array;
  /** Whether the record was the newest, so that it contains all writes up to `hint.last`. */
  readonly isNewest: boolean;
}

export interface HintCounts {
  readonly node: NodeId;
  readonly hints: number;
  readonly bytes: number;
  /** The age of the oldest hint, or undefined if there is no hint. */
  readonly oldestAgeMs: number | undefined;
  /** The replica was down for so long that no more hints are kept for it. */
  readonly hasExpired: boolean;
}

/** The storage key of a hint. */
export function storageKeyOfHint({ mapKey }: Pick<Hint, "mapKey">): Uint8Array {
  return Buffer.from(mapKey, "latin1");
}

export type Bounds = Pick<Limits, "hintRowsMax" | "hintBytesMax">;

/**
 * The hints for one replica: their storage keys, sizes and ages. The states are on disk.
 *
 * The map keeps the order in which records were added, so the first hint is the oldest. Each hint has the number of its
 * first undelivered write. So it is known when all hints from before some moment have been delivered.
 */
export class HintIndex {
  private hints = new Map<string, Hint>();
  private bytesKept = 0;
  /** Hints whose deletion is not durable yet. They still need room, because they come back if the disk fails. */
  private readonly leaving = { count: 0, bytes: 0 };
  /** A hint has become too old: no more are kept until the replica is back. */
  hasExpired = false;

  get count(): number {
    return this.hints.size;
  }

  get bytes(): number {
    return this.bytesKept;
  }

  get oldest(): Hint | undefined {
    for (const hint of this.hints.values()) return hint;
    return undefined;
  }

  get(mapKey: string): Hint | undefined {
    return this.hints.get(mapKey);
  }

  /** At most `count` hints, the oldest first, without the first `after`. Hints may be removed during the iteration. */
  *first(count: number, after: number): Iterable<Hint> {
    let index = 0;
    for (const hint of this.hints.values()) {
      if (index >= after + count) return;
      if (index++ >= after) yield hint;
    }
  }

  /** Adds or replaces a hint. One that has become younger goes to the end. */
  set(hint: Hint): void {
    const before = this.hints.get(hint.mapKey);
    this.bytesKept += hint.bytes - (before?.bytes ?? 0);
    if (before !== undefined && before.createdAtUs < hint.createdAtUs) this.hints.delete(hint.mapKey);
    this.hints.set(hint.mapKey, hint);
  }

  /**
   * The limit that a hint of so many bytes would exceed, if it replaces `before`, or undefined if it would exceed none.
   */
  boundAt(
    before: Hint | undefined,
    bytes: number,
    { hintRowsMax, hintBytesMax }: Bounds,
  ): "count" | "bytes" | undefined {
    if (this.count + this.leaving.count + (before === undefined ? 1 : 0) > hintRowsMax) return "count";
    return this.bytes + this.leaving.bytes - (before?.bytes ?? 0) + bytes > hintBytesMax ? "bytes" : undefined;
  }

  /** Whether more is kept than the limits allow: they may have been lowered before this start. */
  isOver({ hintRowsMax, hintBytesMax }: Bounds): boolean {
    return this.count > hintRowsMax || this.bytes > hintBytesMax;
  }

  /** Removes a hint. The caller calls the returned function when the deletion has ended: that frees the hint's room. */
  leave({ mapKey, bytes }: Hint): () => void {
    this.delete(mapKey);
    this.leaving.count++;
    this.leaving.bytes += bytes;
    return () => {
      this.leaving.count--;
      this.leaving.bytes -= bytes;
    };
  }

  delete(mapKey: string): void {
    this.bytesKept -= this.hints.get(mapKey)?.bytes ?? 0;
    this.hints.delete(mapKey);
  }

  /** Adds the hints of an earlier process, in front of those that this one has kept since its start. */
  addFound(found: Hint[]): void {
    const since = this.hints;
    this.hints = new Map();
    this.bytesKept = 0;
    found.sort((a, b) => a.createdAtUs - b.createdAtUs || (a.mapKey < b.mapKey ? -1 : 1));
    for (const hint of found) if (!since.has(hint.mapKey)) this.set(hint);
    for (const hint of since.values()) this.set(hint);
  }
}

/** The storage keys of all hints; `to` is the first key behind them. */
export const ALL_HINTS = { from: Uint8Array.of(SPACE.hints), to: Uint8Array.of(SPACE.hints + 1) };

const FORMAT = 1;

/** A hint as it is stored, under its replica and storage key, with a checksum like a record. */
export interface KeptHint {
  /** When the oldest part of the state was written, in microseconds since 1970. */
  readonly createdAtUs: number;
  /** An encoded state of the bucket's lattice. */
  readonly state: Uint8Array;
}

export function hintKey(target: NodeId, storageKey: Uint8Array): Uint8Array {
  const name = utf8(target);
  return new Writer(2 + name.length + storageKey.length).u8(SPACE.hints).short(name).raw(storageKey).finish();
}

/** The replica and the storage key of a hint. Only for keys that `hintKey` has made. */
export function partsOfHintKey(key: Uint8Array): { target: NodeId; storageKey: Uint8Array } {
  const reader = new Reader(key.subarray(1));
  return { target: Buffer.from(reader.short()).toString("utf8"), storageKey: reader.rest() };
}

export function encodeHint(key: Uint8Array, { createdAtUs, state }: KeptHint): Uint8Array {
  const writer = new Writer(9 + state.length).u8(FORMAT).u53(createdAtUs).raw(state);
  return encodeRecord(key, writer.finish());
}

/** Decodes a stored hint. Throws StorageDamage when the record is not what was written under this key. */
export function hintOfRecord(key: Uint8Array, record: Uint8Array): KeptHint {
  const reader = new Reader(stateOfRecord(key, record));
  const format = reader.u8();
  if (format !== FORMAT) throw new StorageDamage(`a hint has the unknown format ${format}`);
  return { createdAtUs: reader.u53(), state: reader.rest() };
}

export interface SearchDeps {
  readonly world: World;
  readonly limits: Limits;
  readonly ownership: Ownership;
}

/**
 * Scans the disk for the hints of earlier processes, a slice per turn, so that the node serves meanwhile. A damaged
 * hint is deleted: its replica gets that write by sync.
 */
export function findHints(deps: SearchDeps, onFound: (found: ReadonlyMap<NodeId, Hint[]>) => void): void {
  const found = new Map<NodeId, Hint[]>();
  searchFrom(deps, ALL_HINTS.from, found, () => onFound(found));
}

function searchFrom(deps: SearchDeps, from: Uint8Array, found: Map<NodeId, Hint[]>, onEnd: () => void): void {
  const { world, limits } = deps;
  try {
    const entries = world.storage.scan(from, ALL_HINTS.to, limits.scanRowsMax, limits.scanBytesMax);
    const damaged = entries.filter((entry) => !isAdded(deps, entry, found));
    if (damaged.length > 0) drop(world, damaged);
    const last = entries.at(-1);
    if (last === undefined) onEnd();
    else world.clock.after(0, () => searchFrom(deps, positionAfter(last.key), found, onEnd));
  } catch (error) {
    if (!(error instanceof StorageDamage)) throw error;
    world.log.warn("some hints cannot be read: the replicas get those writes by anti-entropy", {
      damage: error.message,
    });
    onEnd();
  }
}

/** Adds a stored hint to `found`. Returns false if the hint is damaged. */
function isAdded({ ownership }: SearchDeps, { key, value }: StoreEntry, found: Map<NodeId, Hint[]>): boolean {
  try {
    const { createdAtUs } = hintOfRecord(key, value);
    const { target, storageKey } = partsOfHintKey(key);
    if (!isStorageKey(storageKey) || placementIn(storageKey) >= ownership.placements) return false;
    const hints = found.getOrInsert(target, []);
    hints.push({
      mapKey: bytesToMapKey(storageKey),
      createdAtUs,
      bytes: storageKey.length + value.length,
      first: 0,
      last: 0,
    });
    return true;
  } catch (error) {
    if (!(error instanceof StorageDamage)) throw error;
    return false;
  }
}

function drop({ meter, storage }: World, entries: readonly StoreEntry[]): void {
  meter.count("murmur_hints_dropped_total", { reason: "damaged" }, entries.length);
  storage.commit(
    entries.map(({ key }) => ({ key, value: undefined })),
    () => {},
  );
}
