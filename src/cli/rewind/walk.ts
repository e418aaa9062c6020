/**
 * Walks through backups and the listing of a live bucket side by side. All are in the order of storage keys, so the
 * walk needs only a page of each in memory.
 *
 * A record out of order would seem to be missing from its walk, and might be deleted. So each page is checked before it is
 * used. A rewind walks through its whole backup before its first write, and reads each live record again to correct it.
 */

import { encodeStorageKey, orderedToken } from "../../core/replica/storage-keys.js";
import { asBuffer, compareBytes, equalBytes, lastingCopy, NO_BYTES, utf8 } from "../../util/bytes.js";
import { tokenOf } from "../../util/hash.js";
import { failure } from "../exit.js";
import type { Write } from "../export/exported.js";
import type { Address } from "../export/from-cluster.js";
import { shown } from "../output/terminal.js";
import { isCorrect } from "./corrections.js";

/** A key or cell, with what the backup has there: nothing, a value, or several siblings. */
export interface PastRecord {
  readonly address: Address;
  readonly past: Write["content"][];
  /** With `--until`, what the mistake has left there. The record is corrected only while it still has this content. */
  readonly damaged?: Write["content"][] | undefined;
}

interface WalkedRecord {
  readonly address: Address;
  /** It has no bucket and no placement, which may differ between the walks. */
  readonly storageKey: Uint8Array;
  readonly contents: Write["content"][];
}

/** Records come page by page, because to await each one would cost more than to compare it. */
export type Walk = AsyncGenerator<readonly WalkedRecord[]>;

/** Hears of the records that are known to need no correction. */
export type OnSpared = (record: PastRecord) => void;

const BATCH_BYTES = 1024 * 1024;
/** About the memory of a record besides its texts and values. */
const RECORD_BYTES = 500;

/** The records on these pages, addressed to `bucket`. */
export async function* walkOf(pages: AsyncIterable<{ readonly writes: readonly Write[] }>, bucket: string): Walk {
  for await (const { writes } of pages) yield recordsOf(writes, bucket);
}

/** The siblings of a key are writes that follow each other. */
function recordsOf(writes: readonly Write[], bucket: string): WalkedRecord[] {
  const records: WalkedRecord[] = [];
  let last: Write | undefined;
  for (const write of writes) {
    const { key, key64, sort, content } = write;
    const address = key64 !== undefined ? { bucket, key64 } : sort ? { bucket, key, sort } : { bucket, key };
    if (key === last?.key && key64 === last.key64 && sort === last.sort) records.at(-1)?.contents.push(content);
    else records.push(recordAt(address, [content]));
    last = write;
  }
  return records;
}

/** A position in a walk. */
class Cursor {
  private page: readonly WalkedRecord[] = [];
  private index = 0;
  private isAtEnd = false;
  private lastKey: Uint8Array = NO_BYTES;

  constructor(private readonly walk: Walk) {}

  get head(): WalkedRecord | undefined {
    return this.page[this.index];
  }

  get needsPage(): boolean {
    return this.index === this.page.length && !this.isAtEnd;
  }

  async turnPage(): Promise<void> {
    const next = await this.walk.next();
    this.isAtEnd = next.done === true;
    this.page = next.done ? [] : next.value;
    this.index = 0;
    for (const { address, storageKey } of this.page) {
      if (compareBytes(this.lastKey, storageKey) >= 0) {
        const cause = `${addressText(address)} comes out of order, so the rewind cannot tell which keys to delete`;
        throw failure(`${cause}: run it again, through another node or with another backup`);
      }
      this.lastKey = storageKey;
    }
  }

  /** Passes the record with this storage key, and returns its contents. They are empty if the walk lacks it. */
  take(storageKey: Uint8Array): PastRecord["past"] {
    const { head } = this;
    if (head === undefined || !equalBytes(head.storageKey, storageKey)) return [];
    this.index++;
    return head.contents;
  }
}

/** Shows `choose` each address that any of the walks has, with its contents in each of them, and yields its results. */
export async function* sideBySide(
  walks: readonly Walk[],
  choose: (address: Address, contents: PastRecord["past"][], storageKey: Uint8Array) => PastRecord | undefined,
): AsyncGenerator<PastRecord> {
  const cursors = walks.map((walk) => new Cursor(walk));
  for (;;) {
    let first: WalkedRecord | undefined;
    for (const cursor of cursors) {
      while (cursor.needsPage) await cursor.turnPage();
      const { head } = cursor;
      if (first === undefined || (head && compareBytes(head.storageKey, first.storageKey) < 0)) first = head;
    }
    if (first === undefined) return;

    const { address, storageKey } = first;
    const contents = cursors.map((cursor) => cursor.take(storageKey));
    const chosen = choose(address, contents, storageKey);
    if (chosen !== undefined)
      yield { address, past: chosen.past.map(detached), damaged: chosen.damaged?.map(detached) };
  }
}

/** A value is a view of the page on which it was read. The few that are kept must not keep their pages in memory. */
function detached(content: Write["content"]): Write["content"] {
  return "op" in content ? content : { ...content, value: asBuffer(lastingCopy(content.value)) };
}

/** The records that may differ between a backup and the live bucket, if that exists. */
export function differing(backedUp: Walk, live: Walk | undefined, onSpared: OnSpared): AsyncGenerator<PastRecord> {
  return sideBySide(live === undefined ? [backedUp] : [backedUp, live], (address, [past = [], present = []]) => {
    const record = { address, past };
    return present.length > 0 && isCorrect(present, past) ? void onSpared(record) : record;
  });
}

export async function* inBatches(
  records: AsyncIterable<PastRecord> | PastRecord[],
  sizeMax: number,
): AsyncGenerator<PastRecord[]> {
  const batch: PastRecord[] = [];
  let bytes = 0;
  for await (const record of records) {
    bytes += bytesOfRecord(record);
    if (batch.push(record) < sizeMax && bytes < BATCH_BYTES) continue;
    yield batch.splice(0);
    bytes = 0;
  }
  yield batch;
}

export function bytesOfRecord({ address, past, damaged = [] }: PastRecord): number {
  const { key = "", key64 = "", sort = "" } = address;
  const values = [...past, ...damaged].map((content) => ("op" in content ? content.op : content.value));
  return [key, key64, sort, ...values].reduce((bytes, { length }) => bytes + length, RECORD_BYTES);
}

export function addressText({ key, key64, sort }: Address): string {
  return `${shown(key ?? `base64url:${key64}`)}${sort === undefined ? "" : ` ${shown(sort)}`}`;
}

function recordAt(address: Address, contents: WalkedRecord["contents"]): WalkedRecord {
  const key = keyOf(address);
  const sort = address.sort === undefined ? NO_BYTES : utf8(address.sort);
  const storageKey = encodeStorageKey({ placement: 0, token: orderedToken(tokenOf(key)), bucket: "", key, sort });
  return { address, storageKey, contents };
}

function keyOf({ key, key64 = "" }: Address): Uint8Array {
  return key === undefined ? Buffer.from(key64, "base64url") : utf8(key);
}
