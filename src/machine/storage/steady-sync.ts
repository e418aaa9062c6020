/**
 * Syncs a large file in small pieces while it is written. One sync at its end would fill the queue of the disk, and
 * the commits of every store on that disk would wait behind it.
 */
import { syncFile } from "./files.js";

export const SYNC_EVERY_BYTES: number = 2 * 1024 * 1024;

export class SteadySync {
  private unsyncedBytes = 0;

  /** No other process may use the file, because each sync releases the locks that this process has on it. */
  constructor(private readonly file: string) {}

  onWritten(bytes: number): void {
    this.unsyncedBytes += bytes;
    if (this.unsyncedBytes < SYNC_EVERY_BYTES) return;
    this.unsyncedBytes = 0;
    syncFile(this.file);
  }
}
