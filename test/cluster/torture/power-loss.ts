/**
 * Simulates a loss of power after a node was killed: bytes of its two logs that were not synced are cut off or
 * overwritten.
 *
 * Synced bytes stay. How far the log was synced is known from the notes of synced.ts, and from SQLite's index: a
 * checkpoint syncs the frames that it copies.
 */
import {
  closeSync,
  existsSync,
  ftruncateSync,
  openSync,
  readFileSync,
  rmSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import { join } from "node:path";
import { below, happens, type Random } from "../../../src/util/seeded-random.js";
import {
  foldedFrames,
  frameBytesOf,
  framesOfLog,
  INDEX_HEAD_BYTES,
  LOG_HEADER_BYTES,
  markOfIndex,
  redoNameOf,
  redoRecordsOf,
  saltsOfLog,
} from "./log-files.js";
import { readNote, readRedoNote, writeNote } from "./synced.js";

/** Disks lose whole blocks. */
const BLOCK_BYTES = 512;

/** Damages what was not synced of the logs in `dir`. Returns its length in bytes. */
export function losePower(random: Random, dir: string, noteFile: string): number {
  return damageRedoLog(random, join(dir, "store.db-redo"), noteFile) + damageWal(random, dir, noteFile);
}

function damageRedoLog(random: Random, file: string, noteFile: string): number {
  if (!existsSync(file)) return 0;
  const redo = readFileSync(file);
  const note = readRedoNote(noteFile);
  const syncedNumber = note?.name === redoNameOf(redo) ? note.number : -1;
  const unsynced = redoRecordsOf(redo).filter(({ number }) => number > syncedNumber);
  for (const { start, end } of unsynced) {
    if (!happens(random, Math.max(0.1, 0.7 / unsynced.length))) continue;
    const from = start + below(random, end - start);
    garbage(random, Math.min(BLOCK_BYTES, end - from)).copy(redo, from);
  }
  writeFileSync(file, redo, { flag: "r+" });
  return unsynced.reduce((sum, { start, end }) => sum + end - start, 0);
}

function damageWal(random: Random, dir: string, noteFile: string): number {
  const file = join(dir, "store.db-wal");
  const indexFile = join(dir, "store.db-shm");
  if (!existsSync(file)) return 0;
  const log = readFileSync(file);
  if (log.length < LOG_HEADER_BYTES) return 0;
  const frames = durableFrames(log, indexFile, noteFile);
  // The next process may die before it has an index, or has synced anything.
  writeNote(noteFile, { salts: saltsOfLog(log), frames });
  const durableBytes = LOG_HEADER_BYTES + frames * frameBytesOf(log);
  const endBytes = LOG_HEADER_BYTES + framesOfLog(log) * frameBytesOf(log);
  // The index is in memory, which a loss of power clears.
  rmSync(indexFile, { force: true });
  if (endBytes <= durableBytes) return 0;
  const descriptor = openSync(file, "r+");
  if (happens(random, 0.5)) {
    ftruncateSync(descriptor, durableBytes + below(random, endBytes - durableBytes));
  } else {
    for (let at = durableBytes; at < endBytes; at += BLOCK_BYTES) {
      if (happens(random, 0.5))
        writeSync(descriptor, garbage(random, Math.min(BLOCK_BYTES, endBytes - at)), 0, null, at);
    }
  }
  closeSync(descriptor);
  return endBytes - durableBytes;
}

/** Zeroes, as in a block that was never written, or random bytes. */
function garbage(random: Random, length: number): Buffer {
  const bytes = Buffer.alloc(length);
  if (happens(random, 0.5)) for (let at = 0; at < length; at++) bytes[at] = below(random, 256);
  return bytes;
}

function durableFrames(log: Buffer, indexFile: string, noteFile: string): number {
  const salts = saltsOfLog(log);
  const note = readNote(noteFile);
  const noted = note?.salts === salts ? note.frames : 0;
  const index = existsSync(indexFile) ? readFileSync(indexFile) : Buffer.alloc(0);
  // A process that is killed while it opens the store may leave an index of a few bytes.
  const isOfThisLog = index.length >= INDEX_HEAD_BYTES && markOfIndex(index).salts === salts;
  return Math.max(noted, isOfThisLog ? foldedFrames(index) : 0);
}
