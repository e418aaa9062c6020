/**
 * Measures how long one group of commits holds the event loop, for `Storage.timeCommits`. Clients' writes share the
 * group, so each caller is told the share of its own entries.
 */

import { performance } from "node:perf_hooks";

export type OnTimed = (workedMs: number) => void;

export class CommitTimer {
  private readonly entriesByCaller = new Map<OnTimed, number>();
  private startedMs: number | undefined;
  private workedMs = 0;

  constructor(private readonly nowMs: () => number = () => performance.now()) {}

  count(caller: OnTimed, entries: number): void {
    this.entriesByCaller.set(caller, (this.entriesByCaller.get(caller) ?? 0) + entries);
  }

  /** The timer may be running already, because a group that needs no sync can call back within its write. */
  start(): void {
    this.startedMs ??= this.nowMs();
  }

  stop(): void {
    if (this.startedMs !== undefined) this.workedMs += this.nowMs() - this.startedMs;
    this.startedMs = undefined;
  }

  /** Stops the timer, and tells each caller its share. */
  report(entriesOfGroup: number): void {
    this.stop();
    for (const [onTimed, entries] of this.entriesByCaller) onTimed((this.workedMs * entries) / entriesOfGroup);
  }
}
