/**
 * The journal of one feed on one node: the keys whose records have changed on this disk, in the order of their commits.
 *
 *     storage key | 6 | number of the feed | position |
 *     bytes         1   4                    8
 *
 * A position is a time in microseconds, raised if necessary to be above the one before. Each entry names the position
 * before it, so a reader notices when entries are missing: trimmed, damaged, or lost with a disk that was set back.
 *
 * The last entry is never trimmed, because it tells the next process where the journal ends. The value at position 0 is
 * no entry: it says that all records since were committed with their entries.
 */

import { asBuffer, MalformedBytes, Reader, Writer } from "../../util/bytes.js";
import type { SortRange } from "../crdt/rows/clear-mark.js";
import { type Read, type Storage, StorageDamage, type StoreEntry, type Write } from "../ports.js";
import { unlessDamaged } from "../replica/damage.js";
import { ownRecord, SPACE, stateOfRecord } from "../replica/storage-keys.js";

/** The storage keys of all journals; `to` is the first key behind them. */
export const ALL_JOURNALS = { from: Uint8Array.of(SPACE.journals), to: Uint8Array.of(SPACE.journals + 1) };

const KEY_BYTES = 13;
/** The bytes of a stored entry beside its key and sort key, about. */
const ENTRY_BYTES = 48;
const IS_COPY = 1;
const IS_CLEAR = 2;

/** What an entry says about a change. */
export interface Journaled {
  readonly key: Uint8Array;
  readonly sort: Uint8Array;
  /** The cells that were cleared, if the change is one of the key's mark of cleared ranges. */
  readonly cleared: SortRange | undefined;
  /** The time of a value that the node has only copied: readers that have come far beyond that time skip the entry. */
  readonly copiedUs: number | undefined;
}

export interface JournalEntry extends Journaled {
  readonly position: number;
  /** The position of the entry before this one, or 0 if this is the first. */
  readonly before: number;
  /** The size of all entries before this one, trimmed ones included. */
  readonly offset: number;
}

/** The end of a journal: the position of its last entry, and the size of all that it ever had. */
export interface JournalEnd {
  readonly position: number;
  readonly offset: number;
}

function journalKey(feed: number, position: number): Uint8Array {
  return new Writer(KEY_BYTES).u8(SPACE.journals).u32(feed).u53(position).finish();
}

/** The first storage key behind the journal of a feed. */
export function behindJournal(feed: number): Uint8Array {
  return journalKey(feed, Number.MAX_SAFE_INTEGER);
}

/** The number of the feed in a storage key of a journal, or undefined if the key is damaged. */
export function feedOfKey(key: Uint8Array): number | undefined {
  return key.length === KEY_BYTES ? asBuffer(key).readUInt32BE(1) : undefined;
}

export class Journal {
  /** Where the entries on the disk end. Readers see no more than these. */
  durable: JournalEnd;
  /** How many entries this process has added. */
  appended = 0;
  /**
   * Whether the commit that begins the journal is pending. Earlier commits may be pending with it. They have no
   * entries, and a reader that began now would not find their records in its listing either.
   */
  isBeginning = false;
  /** Where the entries end, pending commits included. */
  private latest: JournalEnd;
  /** The batch that has the latest entry. */
  private latestBatch: readonly Write[] | undefined;

  constructor(
    private readonly storage: Storage,
    readonly feed: number,
    readonly bucket: string,
    nowUs: number,
  ) {
    this.durable = this.storedEnd(nowUs);
    this.latest = this.durable;
  }

  /** Whether the disk says that this journal was begun. */
  get isBegun(): boolean {
    return unlessDamaged(() => this.storage.durable(journalKey(this.feed, 0)) !== undefined, false);
  }

  /** The write that begins the journal. If some entries are left from an earlier time, their readers are cut off. */
  begin(): Write {
    if (this.durable.position > 0) this.durable = { ...this.durable, position: this.durable.position + 1 };
    this.latest = this.durable;
    return ownRecord(journalKey(this.feed, 0), Uint8Array.of(1));
  }

  /** Adds an entry to a batch, and returns where the journal ends with it. */
  append({ key, sort, cleared, copiedUs }: Journaled, nowUs: number, batch: Write[]): JournalEnd {
    // The storage cannot know an earlier entry of the same batch yet.
    const isLatestLost = batch !== this.latestBatch && this.hasFailed();
    this.latestBatch = batch;
    const { position: before, offset } = isLatestLost ? this.durable : this.latest;
    const position = Math.max(before + 1, nowUs);
    const flags = (copiedUs === undefined ? 0 : IS_COPY) | (cleared === undefined ? 0 : IS_CLEAR);
    const writer = new Writer(32 + key.length + sort.length).u8(flags).varint(position - before);
    writer.varint(offset).varint(key.length).raw(key);
    if (copiedUs !== undefined) writer.u53(copiedUs);
    if (cleared !== undefined) writer.long(cleared.from).long(cleared.to);
    batch.push(ownRecord(journalKey(this.feed, position), writer.raw(sort).finish()));
    this.appended++;
    this.latest = { position, offset: offset + sizeOf(key, sort) };
    return this.latest;
  }

  /**
   * The stored entries behind a position, up to `durable`. The disk may have more, whose commits are about to call back.
   * Throws StorageDamage.
   */
  storedAfter(position: number, rowsMax: number): StoreEntry[] {
    const { storage, feed, durable } = this;
    if (position >= durable.position) return [];
    return storage.scan(journalKey(feed, position + 1), journalKey(feed, durable.position + 1), rowsMax);
  }

  /** The scan that `storedAfter` makes, for reading ahead. */
  readAfter(position: number, rowsMax: number): Read {
    const { feed } = this;
    return {
      from: journalKey(feed, position + 1),
      to: behindJournal(feed),
      rowsMax,
      bytesMax: Number.MAX_SAFE_INTEGER,
    };
  }

  /**
   * Whether the commit of the last entry has failed. The storage is asked, because the callback of an earlier commit that
   * failed with it may write again before the journal is told.
   */
  private hasFailed(): boolean {
    if (this.latest === this.durable) return false;
    return unlessDamaged(() => this.storage.latest(journalKey(this.feed, this.latest.position)) === undefined, false);
  }

  /** If the last entry is damaged, the journal goes on from a position that no reader has, so that all of them notice. */
  private storedEnd(nowUs: number): JournalEnd {
    let position = 0;
    try {
      const [last] = this.storage.scan(journalKey(this.feed, 1), behindJournal(this.feed), 1, undefined, "descending");
      if (last === undefined) return { position, offset: 0 };
      position = positionOfKey(last.key) ?? 0;
      const { offset, key, sort } = entryIn(last);
      return { position, offset: offset + sizeOf(key, sort) };
    } catch (error) {
      if (error instanceof StorageDamage) return { position: position || nowUs, offset: 0 };
      throw error;
    }
  }
}

/** The position in a storage key of a journal, or undefined if the key is damaged. */
function positionOfKey(key: Uint8Array): number | undefined {
  const position = key.length === KEY_BYTES ? Number(asBuffer(key).readBigUInt64BE(5)) : Number.NaN;
  return Number.isSafeInteger(position) ? position : undefined;
}

/** Decodes a stored entry. Throws StorageDamage. */
export function entryIn({ key: storageKey, value }: StoreEntry): JournalEntry {
  try {
    const reader = new Reader(stateOfRecord(storageKey, value));
    const position = new Reader(storageKey.subarray(5)).u53();
    const flags = reader.u8();
    const before = position - reader.varint();
    const offset = reader.varint();
    const key = reader.raw(reader.varint());
    const copiedUs = flags & IS_COPY ? reader.u53() : undefined;
    const cleared = flags & IS_CLEAR ? { from: reader.long(), to: reader.long() } : undefined;
    return { position, before, offset, key, sort: reader.rest(), cleared, copiedUs };
  } catch (error) {
    throw error instanceof MalformedBytes ? new StorageDamage("an entry of a journal cannot be decoded") : error;
  }
}

export function sizeOf(key: Uint8Array, sort: Uint8Array): number {
  return ENTRY_BYTES + key.length + sort.length;
}
