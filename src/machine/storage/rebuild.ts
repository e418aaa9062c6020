/**
 * Rebuilds a store whose B-tree is damaged: copies all readable rows into a new file of the same format.
 *
 * A walk along the pages of the tree finds rows that no search finds. An unreadable page ends the walk. Then a second
 * one comes from the other end, and searches find the rows between the two. The rows go into a new file,
 * `store.db.salvaged`. Repairing the old one in place is not safe, because its free list may be damaged too, and pages
 * may be used twice.
 *
 * A worker thread copies the rows. Meanwhile nothing is written, and reads go on from the old file. Then the old file
 * is closed, which removes its WAL, and the new one is renamed over it. A crash leaves one complete file or the other,
 * and never a WAL beside the wrong one.
 */
import { existsSync } from "node:fs";
import { dirname } from "node:path";
import type { StoreEntry, Write } from "../../core/ports.js";
import { readSlice } from "../../core/replica/slice.js";
import { ALL_RECORDS, isSoundRecord } from "../../core/replica/storage-keys.js";
import { compareBytes, NO_BYTES } from "../../util/bytes.js";
import { hasField } from "../system/own-messages.js";
import { ThreadFile } from "../system/threads.js";
import { damageOf, diskBroken, errorCode, hasNoRoom } from "./errors.js";
import { copyOf, putInPlace, removeCopy, syncDirectory } from "./files.js";
import { formatOf, hasLargeTable, raiseFormat, tableFormatOf } from "./format.js";
import { type Connection, connect, writeStore } from "./open.js";
import { POSITION_KEY } from "./redo/position.js";
import { checkSameSqlite } from "./sqlite-library.js";
import { Table } from "./table.js";

/** The number of copied rows, or the error. */
export type RebuildResult = { readonly rows: number } | { readonly error: string };

export interface RebuildOrder {
  readonly file: string;
  /** The writes of the redo log that SQLite could not commit. The new file has them, and needs no log. */
  readonly unapplied: readonly Write[];
}

const THREAD = new ThreadFile(
  new URL("./rebuild-worker.js", import.meta.url),
  hasField("rows", "error"),
  checkSameSqlite,
);
const STEP = { rowsMax: 256, bytesMax: 4 * 1024 * 1024 };

/** Copies the rows in a worker thread. Nothing may be written meanwhile. */
export function copyInThread(order: RebuildOrder, onCopied: (copied: RebuildResult) => void): void {
  let copied: RebuildResult | undefined;
  THREAD.start<RebuildResult>(
    { workerData: order },
    {
      onMessage: (message) => {
        copied = message;
      },
      onEnd: (reason) => onCopied(copied ?? { error: reason }),
    },
  );
}

/** Replaces the closed store with its copy. Returns false if another process still reads the old one. */
export function replaceWithCopy(file: string): boolean {
  if (existsSync(`${file}-wal`)) return false;
  try {
    // Without this sync the removed WAL could come back after a power cut, and would be applied to the new file.
    syncDirectory(dirname(file));
    putInPlace(file);
  } catch (error) {
    throw diskBroken(file, error);
  }
  return true;
}

/** Copies all readable rows; returns their number. An incomplete copy is removed, so that it takes no space. */
export function copyRows({ file, unapplied }: RebuildOrder): number {
  removeCopy(file);
  try {
    return copyInto(copyOf(file), file, unapplied);
  } catch (error) {
    removeCopy(file);
    throw error;
  }
}

function copyInto(target: string, file: string, unapplied: readonly Write[]): number {
  using from = connect(file);
  const write = (to: Connection) => {
    const copy = new RowCopier(from, to);
    if (!copy.walk("ASC")) {
      copy.walk("DESC");
      copy.search();
    }
    copy.takeLostValues();
    for (const write of unapplied) copy.apply(write);
    // The record that gave the store its format may be among the lost ones.
    raiseFormat(to, formatOf(from));
    return copy.rows;
  };
  return writeStore(target, "WAL", write, tableFormatOf(from));
}

/** A row as the table `rows` has it: a number is the id of a large value. Damage may give both fields any type. */
interface Entry {
  readonly key: unknown;
  readonly value: unknown;
}

/** Copies rows from one file into another, of the same format or not. */
export class RowCopier {
  rows = 0;
  /** Whether a row or a page was unreadable. */
  hasLost = false;
  private readonly to: Table;
  private readonly largeValue;

  constructor(
    private readonly from: Connection,
    to: Connection,
  ) {
    this.to = new Table(to);
    this.largeValue = hasLargeTable(tableFormatOf(from))
      ? from.prepare<[number, Uint8Array]>("SELECT value FROM large WHERE id = ? AND key = ?").pluck()
      : undefined;
  }

  /** Copies rows along the pages of the tree, from one end. Returns false if an unreadable page ended the walk. */
  walk(direction: "ASC" | "DESC"): boolean {
    return this.each(`rows ORDER BY key ${direction}`, (entry) => this.take(entry));
  }

  /** Copies the rows between the unreadable pages. */
  search(): void {
    const rowsFrom = this.from.prepare<[Uint8Array, Uint8Array], Entry>(
      "SELECT key, value FROM rows WHERE key >= ? AND key < ? ORDER BY key",
    );
    const scan = (from: Uint8Array, to: Uint8Array, rowsMax: number) =>
      this.takeFrom(rowsFrom.iterate(from, to), from, rowsMax);
    for (let from: Uint8Array | undefined = ALL_RECORDS.from; from !== undefined;) {
      from = readSlice({ scan }, from, ALL_RECORDS.to, STEP).next;
    }
  }

  /**
   * Copies the large values whose entries in `rows` are unreadable or have a wrong id. A value whose key `rows` does not
   * have is left out: it may have been deleted.
   */
  takeLostValues(): void {
    if (!this.hasLost || this.largeValue === undefined) return;
    const find = this.from.prepare<[Uint8Array]>("SELECT 1 FROM rows WHERE key = ?");
    const take = (entry: Entry) => {
      if (!isSound(entry) || this.to.get(entry.key) !== undefined) return;
      if (this.read(() => find.get(entry.key) === undefined) !== true) this.take(entry);
    };
    if (!this.each("large ORDER BY id ASC", take)) this.each("large ORDER BY id DESC", take);
  }

  /** Writes over what was copied. */
  apply({ key, value }: Write): void {
    this.rows += Number(value !== undefined) - Number(this.to.get(key) !== undefined);
    this.to.put(key, value);
  }

  /** Walks through a table. Returns false if an unreadable page ended the walk. */
  private each(source: string, onEntry: (entry: Entry) => void): boolean {
    const isComplete = this.read(() => {
      for (const entry of this.from.prepare<[], Entry>(`SELECT key, value FROM ${source}`).iterate()) onEntry(entry);
      return true;
    });
    return isComplete === true;
  }

  /** Runs a read of the old file. Returns undefined if the file is unreadable there. */
  private read<Result>(read: () => Result): Result | undefined {
    try {
      return read();
    } catch (error) {
      const code = errorCode(error);
      if (hasNoRoom(code) || !/^SQLITE_(CORRUPT|IOERR)/.test(code)) throw error;
      this.hasLost = true;
      return undefined;
    }
  }

  /**
   * Returns up to `rowsMax` keys in order. Keys in a wrong place are left out: they do not show how far the search is.
   */
  private takeFrom(entries: Iterable<Entry>, from: Uint8Array, rowsMax: number): StoreEntry[] {
    const passed: StoreEntry[] = [];
    try {
      for (const entry of entries) {
        const row = this.take(entry);
        const isPassed = isSound(row) && compareBytes(passed.at(-1)?.key ?? from, row.key) <= 0;
        if (isPassed) passed.push({ key: row.key, value: NO_BYTES });
        if (passed.length === rowsMax) break;
      }
      return passed;
    } catch (error) {
      throw damageOf(error);
    }
  }

  /** Copies a row, and returns it. A damaged tree may have two rows of one key: the one with a valid checksum is kept. */
  private take({ key, value }: Entry): Entry {
    if (key === POSITION_KEY) return { key, value };
    const isId = typeof value === "number" && key instanceof Uint8Array;
    const row = { key, value: isId ? this.read(() => this.largeValue?.get(value, key)) : value };
    if (!areBytes(row)) {
      this.hasLost = true;
      return row;
    }
    const taken = this.to.get(row.key);
    if (taken === undefined) this.rows++;
    if (taken === undefined || (isSound(row) && !isSoundRecord(row.key, taken))) this.to.put(row.key, row.value);
    return row;
  }
}

/** Whether key and value are bytes. A flipped bit may have turned them into text or a number. */
function areBytes(entry: Entry): entry is StoreEntry {
  return entry.key instanceof Uint8Array && entry.value instanceof Uint8Array;
}

function isSound(entry: Entry): entry is StoreEntry {
  return areBytes(entry) && isSoundRecord(entry.key, entry.value);
}
