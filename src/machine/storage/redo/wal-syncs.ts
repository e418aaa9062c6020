/**
 * Syncs the WAL in the thread pool. The kernel reports a failure to only one of several syncs that run at once, so none
 * counts as done before all are.
 */
import { fdatasync } from "node:fs";
import { diskBroken } from "../errors.js";
import type { StoreFiles } from "../open.js";

export class WalSyncs {
  private running = 0;
  private readonly waiting: (() => void)[] = [];

  constructor(private readonly files: Pick<StoreFiles, "file" | "walFile">) {}

  sync(onSynced: () => void): void {
    this.running++;
    this.waiting.push(onSynced);
    fdatasync(this.files.walFile, (failure) => {
      if (failure !== null) throw diskBroken(this.files.file, failure);
      if (--this.running === 0) for (const callback of this.waiting.splice(0)) callback();
    });
  }

  /** Calls back when no sync uses the file, which may be at once. */
  whenIdle(onIdle: () => void): void {
    if (this.running === 0) onIdle();
    else this.waiting.push(onIdle);
  }
}
