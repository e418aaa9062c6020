/**
 * How many places the window of transactions and updates has (call-window.ts).
 *
 * No fixed number would do: a far client needs many requests under way, and a small cluster refuses as many from a near
 * one. So the size follows the time that requests spend in queues, as in TCP Vegas (Brakmo and Peterson 1995).
 *
 * Two facts tell that time from distance. A queue delays the quick requests too, while distance only makes some requests
 * slower than others. And a queue shrinks with the window, while a way that has become longer stays as it is.
 */

/** A window begins with this size. Only a clear overload keeps it smaller, because latency has other causes too. */
export const USUAL_SIZE = 64;
const SIZE_MIN = 8;
/** Requests should spend this long in queues. A busy node refuses some when they take 100 ms (`admissionWaitMs`). */
const QUEUED_MS_GOAL = 50;
/** The requests of a far client come in waves. The nodes stay busy between them if the queue lasts for a round trip. */
const WAVE_MS_MAX = 80;
/** A request across regions passes a queue in each of its many round trips, and may spend this share of its time so. */
const QUEUED_SHARE = 1 / 8;
/** So long a time in queues is a clear overload, even if no node refuses: timeouts are near. */
const QUEUED_MS_MAX = 500;
/** Half the requests have at most half the queue. If more than this share of the delay is left, it is no queue. */
const LEFT_SHARE_MAX = 3 / 4;
/** A shorter delay that keeps the window from growing gets a trial so often. */
const TRIALS_APART_MS = 10_000;
/** The weight of each response in the recent latency. */
const RECENT_WEIGHT = 1 / 16;
/** A refused request waits for at most this time before its retry, as its node has asked. */
const RETRY_AFTER_MS_MAX = 3000;
/** Refusals within this time count as one, because a node revises its limit no more often. */
const REFUSALS_APART_MS = 100;
const NOT_YET = Number.POSITIVE_INFINITY;

/** Each kind has a latency of its own. */
export type RequestKind = "get" | "put" | "read" | "commit";

/** What a window's worth of requests has shown. */
export interface Round {
  /** The usual latency without queues. */
  readonly leastMs: number;
  readonly queuedMs: number;
  /** Whether a call had to wait. Otherwise nothing says that the cluster could take more. */
  readonly wasFull: boolean;
}

export function sizeAfter(size: number, { leastMs, queuedMs, wasFull }: Round): number {
  const goalMs = queuedMsGoal(leastMs);
  const hasRoom = queuedMs < goalMs / 2;
  if (size < USUAL_SIZE) return Math.min(USUAL_SIZE, hasRoom ? 2 * size : size + SIZE_MIN / 2);

  // If the cluster has no room after all, the larger window must not overload it at once.
  const growth = Math.min(2, 1 + QUEUED_MS_MAX / leastMs);
  const factor = hasRoom ? growth : Math.max(1 / 2, (leastMs + goalMs) / (leastMs + queuedMs));
  return factor > 1 && !wasFull ? size : Math.max(USUAL_SIZE, Math.round(size * factor));
}

/** A *trial* is a round with half the places. It relieves the cluster, or shows that the delay is no queue. */
export function needsTrial(size: number, { leastMs, queuedMs, wasFull }: Round, sinceTrialMs: number): boolean {
  if (!wasFull) return false;
  if (queuedMs > QUEUED_MS_MAX) return true;
  return size === USUAL_SIZE && queuedMs > queuedMsGoal(leastMs) && sinceTrialMs >= TRIALS_APART_MS;
}

function queuedMsGoal(leastMs: number): number {
  return Math.max(QUEUED_MS_GOAL, Math.min(WAVE_MS_MAX, leastMs), QUEUED_SHARE * leastMs);
}

function halved(size: number): number {
  return Math.max(SIZE_MIN, Math.floor(size / 2));
}

/**
 * The latencies of one kind. A round's quickest request is compared with a low quantile of the best round, and its median
 * with the slowest response of that round. So chance in the mix of near and far requests does not look like a queue.
 */
class Latencies {
  ofRound: number[] = [];
  /** Older requests count here too, because near ones may end a round before any far one has its response. */
  slowestMs = 0;
  private leastLowMs = Number.POSITIVE_INFINITY;
  private leastHighMs = Number.POSITIVE_INFINITY;

  /** Learns from the round, which must have a request. The median is not moved by popular keys or a hung node. */
  judge(): Omit<Round, "wasFull"> {
    const sorted = this.ofRound.sort((a, b) => a - b);
    const quantile = (share: number) => sorted[Math.floor(share * sorted.length)] as number;
    if (this.leastLowMs === Number.POSITIVE_INFINITY) {
      // There is no round to compare with. In a burst, the first request meets no queue, and the last ones all of it.
      this.leastLowMs = quantile(0);
      return { leastMs: quantile(0), queuedMs: quantile(7 / 8) - quantile(0) };
    }

    this.leastLowMs = Math.min(this.leastLowMs, quantile(1 / 8));
    this.leastHighMs = Math.min(this.leastHighMs, this.slowestMs);
    const queuedMs = Math.max(0, quantile(0) - this.leastLowMs, quantile(1 / 2) - this.leastHighMs);
    return { leastMs: quantile(1 / 2) - queuedMs, queuedMs };
  }

  clearRound(): void {
    this.ofRound = [];
    this.slowestMs = 0;
  }

  forget(): void {
    this.leastLowMs = Number.POSITIVE_INFINITY;
    this.leastHighMs = Number.POSITIVE_INFINITY;
  }
}

export class WindowSize {
  places: number = USUAL_SIZE;
  /** A moving average of the latency. It follows an overload long before a round ends. */
  recentMs = 0;
  private readonly latencies = new Map<RequestKind, Latencies>();
  private roundBeganMs = Number.NEGATIVE_INFINITY;
  /** A round ends when it has as many responses as the window has places. */
  private responses = 0;
  private wasFull = false;
  private refusedAtMs = Number.NEGATIVE_INFINITY;
  /** During a trial, the round before it. */
  private beforeTrial: { readonly places: number; readonly queuedMs: number } | undefined;
  private trialAtMs = Number.NEGATIVE_INFINITY;

  onFull(): void {
    this.wasFull = true;
  }

  /** A call has found a free place. A trial waits for that, since the calls from before it keep the queue long. */
  onAdmitted(nowMs: number): void {
    if (this.roundBeganMs === NOT_YET) this.roundBeganMs = nowMs;
  }

  onResponse(kind: RequestKind, startedMs: number, nowMs: number): void {
    const latencyMs = nowMs - startedMs;
    this.recentMs += RECENT_WEIGHT * (latencyMs - this.recentMs);

    const latencies = this.latencies.getOrInsertComputed(kind, () => new Latencies());
    latencies.slowestMs = Math.max(latencies.slowestMs, latencyMs);

    // An older request tells of the size before the last change.
    if (startedMs < this.roundBeganMs) return;
    latencies.ofRound.push(latencyMs);
    this.responses++;
    if (this.responses >= this.places) this.endRound(nowMs);
  }

  /** A node has refused a request of this client as `overloaded`. */
  onRefused(nowMs: number): void {
    if (nowMs - this.refusedAtMs < Math.max(REFUSALS_APART_MS, this.recentMs)) return;
    this.refusedAtMs = nowMs;
    this.beginRound(halved(this.places), nowMs);
  }

  wasRefusedLately(nowMs: number): boolean {
    return nowMs - this.refusedAtMs < RETRY_AFTER_MS_MAX;
  }

  private endRound(nowMs: number): void {
    const { places, beforeTrial } = this;
    const round = this.judgeRound();
    const { queuedMs } = round;

    if (beforeTrial !== undefined && queuedMs > LEFT_SHARE_MAX * beforeTrial.queuedMs) {
      // The way has become longer, so this round takes the place of the best one.
      for (const latencies of this.latencies.values()) latencies.forget();
      this.judgeRound();
      return this.beginRound(beforeTrial.places, nowMs);
    }

    if (needsTrial(places, round, nowMs - this.trialAtMs)) {
      this.beginRound(halved(places), NOT_YET);
      this.beforeTrial = { places, queuedMs };
      this.trialAtMs = nowMs;
      return;
    }

    // A trial takes the queue of other clients for distance, but a refusal shows that the cluster has no room.
    const placesMax = this.wasRefusedLately(nowMs) ? Math.max(USUAL_SIZE, places) : Number.POSITIVE_INFINITY;
    this.beginRound(Math.min(placesMax, sizeAfter(places, round)), nowMs);
  }

  /** Each kind counts by the number of its requests in this round. */
  private judgeRound(): Round {
    const round = { leastMs: 0, queuedMs: 0, wasFull: this.wasFull };
    for (const latencies of this.latencies.values()) {
      const share = latencies.ofRound.length / this.responses;
      if (share === 0) continue;
      const { leastMs, queuedMs } = latencies.judge();
      round.leastMs += share * leastMs;
      round.queuedMs += share * queuedMs;
    }
    return round;
  }

  private beginRound(places: number, beginsMs: number): void {
    this.places = places;
    this.roundBeganMs = beginsMs;
    this.responses = 0;
    this.wasFull = false;
    this.beforeTrial = undefined;
    for (const latencies of this.latencies.values()) latencies.clearRound();
  }
}
