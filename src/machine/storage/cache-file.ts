/**
 * Prepares a walk through a whole store, by a command that has a process of its own.
 */
import { closeSync, fstatSync, openSync, readSync } from "node:fs";
import { freemem } from "node:os";

const PIECE_BYTES = 1024 * 1024;
/**
 * The largest share of the free memory that a cached file may take. A larger file would push its own beginning out of
 * the page cache, and the pages that the nodes need.
 */
const MEMORY_SHARE = 0.5;

/**
 * Reads the file from its beginning to its end, so that SQLite finds its pages cached. SQLite follows the order of the
 * keys, and would wait for the disk at each page. No connection may be open: closing a file releases its locks.
 */
export function cacheFile(file: string): void {
  let descriptor: number;
  try {
    descriptor = openSync(file, "r");
  } catch {
    // The walk meets the same error, and knows what it means.
    return;
  }
  cacheOpenFile(descriptor);
  closeSync(descriptor);
}

/** Does what `cacheFile` does while a connection is open. The caller closes the descriptor after that connection. */
export function cacheOpenFile(descriptor: number, onStep?: () => void): void {
  const roomBytes = Math.min(freemem(), process.constrainedMemory() || Number.POSITIVE_INFINITY);
  try {
    const bytes = fstatSync(descriptor).size;
    if (bytes > MEMORY_SHARE * roomBytes) return;
    const piece = Buffer.allocUnsafe(PIECE_BYTES);
    for (let at = 0; at < bytes; at += PIECE_BYTES) {
      readSync(descriptor, piece, 0, PIECE_BYTES, at);
      onStep?.();
    }
  } catch {
    // The walk meets the same error, and knows what it means: a backup goes on behind an unreadable page.
  }
}
