/**
 * Merges the records that a sync has brought, in the order of their arrival.
 *
 * A message has more records than a busy node may merge in one step. Smaller messages would cost more round trips, so
 * a message is merged in several steps instead.
 */

import { Trampoline } from "../../util/trampoline.js";
import { type StepSize, syncBatchSize } from "../jobs/step-size.js";
import type { Priority } from "../jobs/throttle.js";
import type { Entry, MergeResult } from "../rpc/messages.js";
import type { SyncDeps } from "./blocks.js";

export interface MergeQueueHost {
  /** The priority of the next step, or undefined if it is made at once. */
  priority(): Priority | undefined;
  /** Whether the session has ended, so that the records which still wait are given up. */
  hasEnded(): boolean;
  onMerging(entries: readonly Entry[]): void;
}

type OnMerged = (entries: readonly Entry[], results: readonly MergeResult[]) => void;

interface Arrival {
  readonly left: Entry[];
  pendingSteps: number;
  readonly onDone: () => void;
  readonly onMerged: OnMerged;
}

/** The steps that may wait for the disk. They share a commit, so more of them would make a long turn again. */
const STEPS_PENDING_MAX = 3;

export class MergeQueue {
  private readonly arrivals: Arrival[] = [];
  private readonly steps = new Trampoline();
  private pendingSteps = 0;
  private isScheduled = false;

  constructor(
    private readonly deps: Pick<SyncDeps, "limits" | "replica" | "throttle">,
    private readonly host: MergeQueueHost,
  ) {}

  /** `onMerged` gets the results of each step, and `onDone` is called when all entries are durable or refused. */
  add(entries: readonly Entry[], onMerged: OnMerged, onDone: () => void): void {
    this.arrivals.push({ left: [...entries], pendingSteps: 0, onDone, onMerged });
    this.schedule();
  }

  private schedule(): void {
    if (this.isScheduled || this.arrivals.length === 0 || this.pendingSteps >= STEPS_PENDING_MAX) return;
    this.isScheduled = true;
    const priority = this.host.priority();
    if (priority === undefined) this.steps.run(() => this.step());
    else this.deps.throttle.soon(() => this.step(), priority);
  }

  private step(): void {
    const { limits, replica, throttle } = this.deps;
    if (this.host.hasEnded()) return;
    const arrival = this.arrivals[0] as Arrival;
    const entries = takeFirst(arrival.left, throttle.stepSize("heavy", syncBatchSize(limits)));
    if (arrival.left.length === 0) this.arrivals.shift();

    this.pendingSteps++;
    arrival.pendingSteps++;
    this.host.onMerging(entries);
    replica.merge("sync", entries, (results) => {
      this.pendingSteps--;
      arrival.pendingSteps--;
      arrival.onMerged(entries, results);
      if (arrival.left.length === 0 && arrival.pendingSteps === 0) arrival.onDone();
      this.schedule();
    });

    this.isScheduled = false;
    this.schedule();
  }
}

function takeFirst(entries: Entry[], { rowsMax, bytesMax }: StepSize): Entry[] {
  let count = 0;
  for (let bytes = 0; count < Math.min(entries.length, rowsMax) && bytes < bytesMax; count++) {
    bytes += (entries[count] as Entry).state.length;
  }
  return entries.splice(0, count);
}
