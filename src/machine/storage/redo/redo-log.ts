/**
 * Appends groups to the redo log. The file has its header, and then two halves that are filled in turn. So it never
 * grows beyond them, and a sync soon has no new blocks to allocate.
 *
 * A half is written over only when SQLite has committed all its groups, and the WAL has been synced since.
 */
import { randomBytes } from "node:crypto";
import { fdatasyncSync, ftruncateSync, readSync, writeSync } from "node:fs";
import type { Write } from "../../../core/ports.js";
import { utf8, Writer } from "../../../util/bytes.js";
import { WalReadAhead } from "../read-ahead/wal-read-ahead.js";
import { bodiesIn, encodeGroup, encodeHeader, groupsAfter, NAME_BYTES } from "./records.js";

/** The header has a block of its own, which no append touches. */
const HEADER_BYTES = 4096;

/** The largest size of the file. */
export function logFileBytes(halfBytes: number): number {
  return HEADER_BYTES + 2 * halfBytes;
}

/** Whether the disk takes a write that needs no room. It goes to the unused end of the header's block. */
export function isWritable(file: number): boolean {
  try {
    return writeSync(file, Buffer.alloc(1), 0, 1, HEADER_BYTES - 1) === 1;
  } catch {
    return false;
  }
}

export class RedoLog {
  readonly name: Uint8Array = randomBytes(NAME_BYTES);
  private readonly writer = new Writer(16 * 1024);
  private readonly readAhead: WalReadAhead;
  private halfStart = HEADER_BYTES;
  private isOtherHalfFree = true;
  private end = HEADER_BYTES;
  private lastRecordBytes = 0;

  /**
   * Begins a new log in the file, and syncs it. `unsyncedInBoot` is the id of this boot if appends will not be synced,
   * and otherwise empty. Throws the errors of the file system.
   */
  constructor(
    private readonly file: number,
    private readonly halfBytes: number,
    unsyncedInBoot: string,
  ) {
    this.readAhead = new WalReadAhead(file);
    ftruncateSync(file, 0);
    this.write(encodeHeader(this.writer, this.name, utf8(unsyncedInBoot)), 0);
    fdatasyncSync(file);
  }

  /** Whether the present half has room for a record of this length. */
  fits(recordBytes: number): boolean {
    return this.end + recordBytes <= this.halfStart + this.halfBytes;
  }

  /**
   * Goes on in the other half, if that is free. SQLite must have committed all groups. `syncWal` calls back when the WAL
   * is synced.
   */
  turn(syncWal: (onSynced: () => void) => void): boolean {
    if (!this.isOtherHalfFree) return false;
    this.halfStart = this.halfStart === HEADER_BYTES ? HEADER_BYTES + this.halfBytes : HEADER_BYTES;
    this.end = this.halfStart;
    this.isOtherHalfFree = false;
    syncWal(() => {
      this.isOtherHalfFree = true;
    });
    return true;
  }

  /** Throws the errors of the file system, and then the log is as before. */
  append(number: number, writes: readonly Write[]): void {
    const record = encodeGroup(this.writer, this.name, number, writes);
    this.write(record, this.end);
    this.end += record.length;
    this.lastRecordBytes = record.length;
    this.readAhead.moveTo(this.end);
  }

  /** Erases the last record. After the next sync, no replay can find it. */
  withdraw(): void {
    this.end -= this.lastRecordBytes;
    this.write(Buffer.alloc(this.lastRecordBytes), this.end);
  }

  /** Reads the writes of the groups after `committed` up to `last` back. Throws if the file does not have them all. */
  readBack(committed: number, last: number): Write[] {
    const bytes = Buffer.alloc(this.end - this.halfStart);
    readSync(this.file, bytes, 0, bytes.length, this.halfStart);
    const bodies = bodiesIn(bytes, this.name, committed);
    // The next group may be waiting for its sync.
    bodies.delete(last + 1);
    const { writes, lastNumber } = groupsAfter(bodies, committed);
    if (lastNumber !== last) throw new Error("a record is damaged");
    return writes;
  }

  private write(bytes: Uint8Array, offset: number): void {
    for (let at = 0; at < bytes.length;) at += writeSync(this.file, bytes, at, bytes.length - at, offset + at);
  }
}
