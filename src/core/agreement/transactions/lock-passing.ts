/**
 * Lets a read pass the lock of a slow or large transaction. Otherwise the read would have to wait for long, or abort it.
 *
 * The reader looks at the attempt's first key, and then reads its own key again. An attempt takes effect at its decision,
 * or, if it validates, after it has locked its first key (validation.ts). So if the first key has no slot of the attempt,
 * that has either not taken effect, or has resolved all its locks. If the second read still meets the lock, the value
 * below it was therefore current during the read.
 */

import { RequestTime } from "../../../util/request-time.js";
import { TransientMap } from "../../../util/transient-map.js";
import type { Lock } from "../../crdt/agreement/slot.js";
import type { AgreedDeps } from "../agreed-deps.js";
import type { ProposalEnd } from "../forwarded-proposal.js";
import { phaseRoundTripMs, travelMsAt } from "../replica-distance.js";
import { slotOf } from "./transaction-change.js";
import { nameOf, PATIENCE_MS } from "./transaction-finish.js";
import { lookAt } from "./transaction-phase.js";

/** What a look at the first key has shown of an attempt. It is `late` if the reader with the least time has none left. */
export type Progress = "open" | "committed" | "unknown" | "late";

/** Readers pass a lock until it is so many times as old as its patience. Then its coordinator is probably dead. */
const PATIENCES_MAX = 4;

/** Two nodes at the same distance do not measure quite the same round trip. */
const TRAVEL_TOLERANCE = 1.5;

/** A usual lock is gone sooner than a reader could pass it, also if its coordinator is as far away as the reader. */
export function isWorthPassing(deps: AgreedDeps, { attempt, first, patienceMs }: Lock): boolean {
  const usualMs = PATIENCE_MS + TRAVEL_TOLERANCE * travelMsAt(phaseRoundTripMs(deps, first));
  const ageMs = Math.abs(deps.hybridClock.nowMs() - attempt.timeUs / 1000);
  return patienceMs > usualMs && ageMs < PATIENCES_MAX * patienceMs;
}

interface Reader {
  readonly time: RequestTime;
  readonly done: (progress: Progress) => void;
}

/** The looks of this node's readers. Those of one attempt share them, since its record names all its keys. */
export class FirstKeyLooks {
  /** For each attempt with a look under way, the readers that came too late for it. */
  private readonly waiting = new TransientMap<string, Reader[]>();

  /** Tells what a look has shown that began after this call. */
  look(deps: AgreedDeps, lock: Lock, time: RequestTime, done: Reader["done"]): void {
    const waiting = this.waiting.get(nameOf(lock.attempt));
    if (waiting === undefined) this.begin(deps, lock, [{ time, done }]);
    else waiting.push({ time, done });
  }

  private begin(deps: AgreedDeps, lock: Lock, readers: readonly Reader[]): void {
    const name = nameOf(lock.attempt);
    const next: Reader[] = [];
    this.waiting.set(name, next);
    const leastMs = readers.reduce(
      (least, { time }) => Math.min(least, time.remainingMs),
      deps.limits.requestDeadlineMs,
    );
    // A first key that is lost looks like one at which nothing has committed.
    const isLost = () => deps.lostData.covers(() => lock.first);
    const wasLost = isLost();
    lookAt(deps, lock.first, new RequestTime(deps.clock, leastMs), (end) => {
      if (next.length === 0) this.waiting.delete(name);
      else deps.later(() => this.begin(deps, lock, next));
      const progress = wasLost || isLost() ? "unknown" : progressIn(end, lock);
      for (const { done } of readers) done(progress);
    });
  }
}

function progressIn(end: ProposalEnd, { attempt }: Lock): Progress {
  if ("failure" in end) return end.failure.kind === "timeout" ? "late" : "unknown";
  const slot = slotOf(end.state, attempt);
  if (slot === undefined) return "open";
  return slot.kind === "record" ? "committed" : "unknown";
}
