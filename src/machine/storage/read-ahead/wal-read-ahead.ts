/**
 * Reading ahead in the write-ahead log (WAL), which is written over again and again. So is the redo log.
 *
 * Its frames do not begin where the blocks of the file system do. So the kernel must have a block's old bytes before it
 * can write a frame, and if the page cache has lost them, each commit waits for the disk on the event loop. One large
 * read in the thread pool gets them in time.
 */
import { read } from "node:fs";

const PIECE_BYTES = 512 * 1024;
/** One buffer serves all WALs and all reads at once, because nobody looks at the bytes. */
const SCRATCH = Buffer.allocUnsafeSlow(2 * PIECE_BYTES);

export class WalReadAhead {
  private piece = -1;

  constructor(private readonly walFile: number) {}

  /** Reads ahead from `offset`, where the next frame will be written. */
  moveTo(offset: number): void {
    const piece = Math.floor(offset / PIECE_BYTES);
    if (piece === this.piece) return;
    this.piece = piece;
    // An error only costs time: the write meets it too, and reports it.
    read(this.walFile, SCRATCH, 0, SCRATCH.length, offset, () => {});
  }
}
