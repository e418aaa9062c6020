/**
 * Upkeep of agreements (core/replica/agreement/acceptor.ts): raises the floor of this store behind the clocks, and
 * deletes the records below it. If an accepted state is still not known to be decided then, its proposer went away
 * half-way: this node settles it.
 *
 * If only one replica has accepted a state, and it is always the last to respond, it may keep that record until the key
 * is written again.
 */

import { jitter } from "../../util/seeded-random.js";
import { busy, done, idle, type Job, type JobStep } from "../jobs/job.js";
import type { JobRun } from "../jobs/runner.js";
import type { Read } from "../ports.js";
import type { SyncDeps } from "../repair/blocks.js";
import { type Acceptor, ALL_AGREEMENTS } from "../replica/agreement/acceptor.js";
import { unlessDamaged } from "../replica/damage.js";
import type { HybridClock } from "../replica/hybrid-clock.js";
import { shareOfWalk } from "../replica/slice.js";
import { positionAfter } from "../replica/storage-keys.js";

interface UpkeepDeps extends Pick<SyncDeps, "jobs" | "ring" | "random" | "limits" | "storage" | "entryAges"> {
  readonly acceptor: Acceptor;
  readonly hybridClock: Pick<HybridClock, "advance">;
  /** Whether a peer has responded since the start. Until then nothing shows whether this node's clock is right. */
  readonly isConfirmed: () => boolean;
  /** Brings a cell to a decided state. */
  readonly settle: (storageKey: Uint8Array, onEnd: () => void) => void;
}

const INTERVAL_MS = 10_000;
/** The pause between two slices of records, while there are more. */
const PAUSE_MS = 50;
const SPREAD = 0.2;
/** How far the floor stays behind the slowest clock. A change takes less time, and so do most pauses of a process. */
const FLOOR_AGE_MS = 60_000;
/** How long after the slowest clock the floor has usually passed a time. */
export const FLOOR_LAG_MS = FLOOR_AGE_MS + INTERVAL_MS;
const SETTLED_PER_SLICE = 16;

export class AgreementUpkeep implements Job {
  readonly name = "agreement-upkeep";
  readonly priority = "steady";
  private readonly job: JobRun;
  private position: Uint8Array = ALL_AGREEMENTS.from;

  constructor(
    private readonly deps: UpkeepDeps,
    private readonly isNeeded: () => boolean,
  ) {
    this.job = deps.jobs.add(this);
  }

  /** Begins later: until this node has compared its clock with others, it may be wrong, and the floor never falls. */
  start(): void {
    const { acceptor, storage } = this.deps;
    const { from, to } = ALL_AGREEMENTS;
    acceptor.directory.isComplete = unlessDamaged(() => storage.scan(from, to, 1).length === 0, false);
    this.job.start(this.about(INTERVAL_MS));
  }

  shareDone(): number {
    return shareOfWalk(this.position, this.deps.ring.placements);
  }

  nextReads(): Read[] {
    const { scanRowsMax: rowsMax, scanBytesMax: bytesMax } = this.deps.limits;
    return this.isNeeded() ? [{ from: this.position, to: ALL_AGREEMENTS.to, rowsMax, bytesMax }] : [];
  }

  /** Prunes and settles one slice of records. */
  step(step: JobStep): void {
    if (!this.isNeeded()) return step.end(idle(this.about(INTERVAL_MS)));
    const { storage, limits, acceptor, entryAges, hybridClock, isConfirmed, settle } = this.deps;
    const from = this.position;
    const isFirst = from === ALL_AGREEMENTS.from;
    if (isFirst && isConfirmed() && !entryAges.isClockOff) {
      acceptor.raiseFloor(Math.floor((entryAges.passedMs - FLOOR_AGE_MS) * 1000), () => {});
    }
    // If the scan meets damage, the walk begins again, so that the floor still rises.
    this.position = ALL_AGREEMENTS.from;
    const keys = storage.scan(from, ALL_AGREEMENTS.to, limits.scanRowsMax, limits.scanBytesMax).map(({ key }) => key);
    step.count(keys.length);
    // Peers remember how far the clock was, so a disk that is set back to an earlier state is recognized.
    if (isFirst && keys.length > 0) hybridClock.advance();
    for (const storageKey of acceptor.prune(keys).slice(0, SETTLED_PER_SLICE)) settle(storageKey, () => {});
    const last = keys.at(-1);
    acceptor.directory.isComplete ||= last === undefined;
    if (last === undefined) return step.end(done(this.about(INTERVAL_MS)));
    this.position = positionAfter(last);
    step.end(busy(this.about(PAUSE_MS)));
  }

  private about(pauseMs: number): number {
    return jitter(this.deps.random, pauseMs, SPREAD);
  }
}
