/**
 * The bytes of a store's logs: where they end, and what a loss of power may take. For the redo log see redo/records.ts.
 *
 *     store.db-wal   header of 32 bytes (page size at 8, salts at 16), then frames: a header of 24 bytes (salts at 8) and a page
 *     store.db-shm   index: number of frames at 16, salts at 32, frames that a checkpoint has begun to copy at 128
 *
 * The index is a file in shared memory, so what a killed process wrote last can be read afterwards. (The formats are
 * SQLite's: fileformat2.html section 4, and walformat.html.)
 */
import { crc32 } from "node:zlib";

export const LOG_HEADER_BYTES = 32;
const FRAME_HEADER_BYTES = 24;
const PAGE_SIZE_OFFSET = 8;
const LOG_SALTS_OFFSET = 16;
const FRAME_SALTS_OFFSET = 8;
const INDEX_FRAMES_OFFSET = 16;
const INDEX_SALTS_OFFSET = 32;
const INDEX_FOLDED_OFFSET = 128;
export const INDEX_HEAD_BYTES = 136;

/** A position in the log: a number of frames, in the generation of the log that has these salts. */
export interface LogMark {
  readonly salts: string;
  readonly frames: number;
}

/**
 * The end of the log, from the first bytes of its index. Numbers have the byte order of this machine, salts that of
 * the log.
 */
export function markOfIndex(head: Buffer): LogMark {
  return { salts: saltsAt(head, INDEX_SALTS_OFFSET), frames: head.readUInt32LE(INDEX_FRAMES_OFFSET) };
}

/** How many frames a checkpoint has synced and begun to copy. A loss of power takes none of them. */
export function foldedFrames(head: Buffer): number {
  return head.readUInt32LE(INDEX_FOLDED_OFFSET);
}

export function saltsOfLog(log: Buffer): string {
  return saltsAt(log, LOG_SALTS_OFFSET);
}

export function frameBytesOf(log: Buffer): number {
  return FRAME_HEADER_BYTES + log.readUInt32BE(PAGE_SIZE_OFFSET);
}

/** The number of valid frames from the start of the log. */
export function framesOfLog(log: Buffer): number {
  const salts = saltsOfLog(log);
  const frameBytes = frameBytesOf(log);
  let frames = 0;
  for (let at = LOG_HEADER_BYTES; at + frameBytes <= log.length; at += frameBytes) {
    if (saltsAt(log, at + FRAME_SALTS_OFFSET) !== salts) break;
    frames++;
  }
  return frames;
}

export interface RedoRecord {
  readonly number: number;
  readonly start: number;
  readonly end: number;
}

const REDO_NAME_BYTES = 8;
const REDO_HEAD_BYTES = 20;

export function redoNameOf(redo: Buffer): string {
  return redo.toString("hex", 0, REDO_NAME_BYTES);
}

/** The sound records of a redo log, with its header, in the order of their numbers. */
export function redoRecordsOf(redo: Buffer): RedoRecord[] {
  const name = redo.subarray(0, REDO_NAME_BYTES);
  const records: RedoRecord[] = [];
  for (let start = 0; start >= 0 && start + REDO_HEAD_BYTES <= redo.length; start = redo.indexOf(name, start + 1)) {
    const end = start + REDO_HEAD_BYTES + redo.readUInt32BE(start + 16) + 4;
    if (end > redo.length || crc32(redo.subarray(start, end - 4)) !== redo.readUInt32BE(end - 4)) continue;
    records.push({ number: Number(redo.readBigUInt64BE(start + REDO_NAME_BYTES)), start, end });
  }
  return records.sort((a, b) => a.number - b.number);
}

function saltsAt(bytes: Buffer, offset: number): string {
  return bytes.toString("hex", offset, offset + 8);
}
