/**
 * Rebuilds a store whose B-tree is damaged: copies all readable rows into a new file.
 *
 * A walk along the pages of the tree finds rows that no search finds. An unreadable page ends the walk. Then a second
 * one comes from the other end, and searches find the rows between the two. The rows go into a new file,
 * `store.db.salvaged`. Repairing the old one in place is not safe, because its free list may be damaged too, and pages
 * may be used twice.
 *
 * A worker thread copies the rows. Meanwhile nothing is written, and reads go on from the old file. Then the old file
 * is closed, which removes its log, and the new one is renamed over it. A crash leaves one complete file or the other,
 * and never a log beside the wrong one.
 */
import { existsSync } from "node:fs";
import { dirname } from "node:path";
import { Worker } from "node:worker_threads";
import type { Row } from "../../ports.js";
import { ALL_ROWS, isSoundRecord } from "../../replica/rows.js";
import { readSlice } from "../../replica/slice.js";
import { compareBytes, NO_BYTES } from "../../util/bytes.js";
import { damageOf, diskBroken, errorCode } from "./errors.js";
import { copyOf, putInPlace, removeCopy, syncDirectory } from "./files.js";
import { type Connection, connect, writeStore } from "./open.js";

/** The number of copied rows, or the error. */
export type Copied = { readonly rows: number } | { readonly error: string };

const STEP = { rowsMax: 256, bytesMax: 4 * 1024 * 1024 };

/** Copies the rows in a worker thread. Nothing may be written meanwhile. */
export function copyInThread(file: string, onCopied: (copied: Copied) => void): void {
  const worker = new Worker(new URL("./rebuild-worker.js", import.meta.url), { workerData: file });
  let copied: Copied = { error: "the worker thread ended" };
  worker.on("message", (message: Copied) => {
    copied = message;
  });
  worker.on("error", (error) => {
    copied = { error: String(error) };
  });
  worker.on("exit", () => onCopied(copied));
}

/** Replaces the closed store with its copy. False: another process still reads the old one. */
export function takeCopy(file: string): boolean {
  if (existsSync(`${file}-wal`)) return false;
  try {
    // Without this sync the removed log could come back after a power cut, and would be applied to the new file.
    syncDirectory(dirname(file));
    putInPlace(file);
  } catch (error) {
    throw diskBroken(file, error);
  }
  return true;
}

/** Copies all readable rows; returns their number. An incomplete copy is removed, so that it takes no space. */
export function copyRows(file: string): number {
  removeCopy(file);
  try {
    return copyInto(copyOf(file), file);
  } catch (error) {
    removeCopy(file);
    throw error;
  }
}

function copyInto(target: string, file: string): number {
  const from = connect(file);
  try {
    return writeStore(target, "WAL", (to) => {
      const copy = new Copy(to);
      if (!copy.walk(from, "ASC")) {
        copy.walk(from, "DESC");
        copy.search(from);
      }
      return copy.rows;
    });
  } finally {
    from.close();
  }
}

class Copy {
  rows = 0;
  private readonly insert;
  private readonly find;
  private readonly replace;

  constructor(connection: Connection) {
    this.insert = connection.prepare<[Uint8Array, Uint8Array]>("INSERT OR IGNORE INTO rows (key, value) VALUES (?, ?)");
    this.find = connection.prepare<[Uint8Array], Uint8Array>("SELECT value FROM rows WHERE key = ?").pluck();
    this.replace = connection.prepare<[Uint8Array, Uint8Array]>("UPDATE rows SET value = ? WHERE key = ?");
  }

  /** Copies rows along the pages of the tree, from one end. False: an unreadable page ended the walk. */
  walk(from: Connection, direction: "ASC" | "DESC"): boolean {
    try {
      for (const row of from.prepare<[], Row>(`SELECT key, value FROM rows ORDER BY key ${direction}`).iterate()) {
        this.take(row);
      }
      return true;
    } catch (error) {
      if (!errorCode(error).startsWith("SQLITE_CORRUPT") && !errorCode(error).startsWith("SQLITE_IOERR")) throw error;
      return false;
    }
  }

  /** Copies the rows between the unreadable pages. */
  search(connection: Connection): void {
    const rowsFrom = connection.prepare<[Uint8Array, Uint8Array], Row>(
      "SELECT key, value FROM rows WHERE key >= ? AND key < ? ORDER BY key",
    );
    const scan = (from: Uint8Array, to: Uint8Array, rowsMax: number) =>
      this.takeFrom(rowsFrom.iterate(from, to), from, rowsMax);
    for (let from: Uint8Array | undefined = ALL_ROWS.from; from !== undefined; ) {
      from = readSlice({ scan }, from, ALL_ROWS.to, STEP).next;
    }
  }

  /**
   * Returns up to `rowsMax` keys in order. Keys in a wrong place are left out: they do not show how far the search is.
   */
  private takeFrom(rows: Iterable<Row>, from: Uint8Array, rowsMax: number): Row[] {
    const passed: Row[] = [];
    try {
      for (const row of rows) {
        this.take(row);
        const isPassed = isSound(row) && compareBytes(passed.at(-1)?.key ?? from, row.key) <= 0;
        if (isPassed) passed.push({ key: row.key, value: NO_BYTES });
        if (passed.length === rowsMax) break;
      }
      return passed;
    } catch (error) {
      throw damageOf(error);
    }
  }

  /** Copies a row. A damaged tree may have two rows of one key: the one with a valid checksum is kept. */
  private take(row: Row): void {
    const { key, value } = row;
    if (!areBytes(row)) return;
    if (this.insert.run(key, value).changes > 0) {
      this.rows++;
    } else if (isSound(row) && !isSoundRecord(key, this.find.get(key) as Uint8Array)) {
      this.replace.run(value, key);
    }
  }
}

/** False if a flipped bit has turned the bytes into text or a number. */
function areBytes({ key, value }: Row): boolean {
  return key instanceof Uint8Array && value instanceof Uint8Array;
}

function isSound(row: Row): boolean {
  return areBytes(row) && isSoundRecord(row.key, row.value);
}
