/**
 * The hold that keeps half transactions out of backups.
 *
 * Each store has its snapshot at another moment, and a restored cell has the state with the highest ballot in any of them.
 * That state includes all that was decided before the first snapshot. It may include anything that was sent before the last
 * one, even if only a minority had accepted it.
 *
 * Three phases of a transaction rely on what is decided at another key:
 *
 *   decide    on the locks
 *   resolve   on the decision, or on the bar if it drops the lock
 *   clear     on all locks being resolved
 *
 * During the hold no node sends one of these. So each such phase in a backup was sent before the first snapshot, and
 * the backup has what it relies on. Phases that are still on their way therefore do no harm. It would not be enough to
 * hold decisions and clearings: one that a minority has accepted can be completed or barred between two snapshots.
 *
 * Safety needs no clock. A node counts the phases that it sends, and the backup compares the counts before and after.
 *
 * The cuts of the archive are snapshots too, which each node takes by its own clock. Near a cut, a phase waits for as
 * long as the clocks may differ. If what the phase relies on came after one node's cut, the phase then comes after the
 * cuts of all.
 */

import { CUT_SKEW_MS_MAX, nextCutMs } from "../../config/archive.js";
import type { Cancel, Clock, NodeId } from "../../ports.js";

/** How long running attempts get to end. The keys that they still have locked then stay so during the hold. */
export const DRAIN_MS_MAX = 1000;

/** How often a hold that waits for other hosts looks whether a member has gone down. */
const CHECK_MEMBERS_MS = 100;

/** One run of `murmur backup`. */
export interface Holder {
  readonly name: string;
  /** The hold also lasts until some holder has reported a snapshot of each of these nodes. */
  readonly awaited: readonly NodeId[];
}

export class BackupHold {
  private phase: "free" | "draining" | "held" = "free";
  private steps = 0;
  private attempts = 0;
  private readonly holders = new Set<string>();
  private readonly awaited = new Set<NodeId>();
  private readonly opened = new Set<NodeId>();
  private readonly waiting = new Set<() => void>();
  private readonly onHeld: (() => void)[] = [];
  private readonly timers: Cancel[] = [];

  constructor(
    private readonly clock: Pick<Clock, "after" | "wallMs">,
    private readonly hasArchive = false,
  ) {}

  /** The number of phases that this process has let pass. */
  get phasesSent(): number {
    return this.steps;
  }

  /** Whether new attempts have to wait. */
  get isTaken(): boolean {
    return this.phase !== "free";
  }

  /** The nodes whose snapshots the present hold waits for, or the last one has waited for in vain. */
  get missing(): NodeId[] {
    return [...this.awaited.difference(this.opened)];
  }

  /**
   * Calls `begin` when an attempt may lock its keys, which is at once without a hold. The attempt calls `onEnd` once, when
   * it sends no more phases. This only keeps keys free for single reads and writes during the hold.
   */
  beforeAttempt(begin: (onEnd: () => void) => void): Cancel {
    return this.runOrWait(this.isTaken, () => {
      this.attempts++;
      begin(() => {
        this.attempts--;
        if (this.attempts === 0) this.endDraining();
      });
    });
  }

  /** Calls `send` when a phase that decides, resolves or clears may leave, which is at once without a hold. */
  beforePhase(send: () => void): Cancel {
    const pass = () =>
      this.runOrWait(this.phase === "held", () => {
        this.steps++;
        send();
      });
    const delayMs = this.delayForCutMs();
    if (delayMs === 0) return pass();
    let cancel = this.clock.after(delayMs, () => {
      cancel = pass();
    });
    return () => cancel();
  }

  /** Like `beforePhase`, for a phase that cannot wait here. Returns whether it may go on. */
  tryPhase(): boolean {
    if (this.phase === "held" || this.delayForCutMs() > 0) return false;
    this.steps++;
    return true;
  }

  /**
   * Begins the hold for at most `forMs`, or joins it without making it longer. `onHeld` comes when phases have stopped.
   * No other host can join the hold while a member is down, so it then waits for none.
   */
  take({ name, awaited }: Holder, forMs: number, isMemberDown: () => boolean, onHeld: () => void): void {
    if (this.phase === "free") {
      this.phase = "draining";
      this.awaited.clear();
      this.opened.clear();
      this.timers.push(this.clock.after(DRAIN_MS_MAX, () => this.endDraining()));
      this.timers.push(this.clock.after(forMs, () => this.end()));
      this.watchMembers(isMemberDown);
    }
    this.holders.add(name);
    for (const node of awaited) this.awaited.add(node);
    if (this.phase === "held") return onHeld();
    this.onHeld.push(onHeld);
    if (this.attempts === 0) this.endDraining();
  }

  /** Notes that a holder has opened the snapshots of these nodes, and ends the hold unless it waits for others. */
  release(name: string, opened: readonly NodeId[]): void {
    if (!this.holders.delete(name)) return;
    for (const node of opened) this.opened.add(node);
    if (this.holders.size === 0 && this.missing.length === 0) this.end();
  }

  /** Cancels the timers, because this node stops. */
  stop(): void {
    for (const cancel of this.timers.splice(0)) cancel();
  }

  private watchMembers(isMemberDown: () => boolean): void {
    const check = () => (this.missing.length > 0 && isMemberDown() ? this.end() : this.watchMembers(isMemberDown));
    this.timers.push(this.clock.after(CHECK_MEMBERS_MS, check));
  }

  private delayForCutMs(): number {
    if (!this.hasArchive) return 0;
    const slowestClockMs = this.clock.wallMs() - CUT_SKEW_MS_MAX;
    const leftMs = nextCutMs(slowestClockMs) - slowestClockMs;
    return leftMs > 2 * CUT_SKEW_MS_MAX ? 0 : Math.min(leftMs, CUT_SKEW_MS_MAX);
  }

  private runOrWait(mustWait: boolean, run: () => void): Cancel {
    if (mustWait) this.waiting.add(run);
    else run();
    return () => void this.waiting.delete(run);
  }

  private endDraining(): void {
    if (this.phase !== "draining") return;
    this.phase = "held";
    for (const onHeld of this.onHeld.splice(0)) onHeld();
  }

  private end(): void {
    this.endDraining();
    this.stop();
    this.phase = "free";
    this.holders.clear();
    for (const run of [...this.waiting]) if (this.waiting.delete(run)) run();
  }
}
