/**
 * How many places the window of transactions and updates has (call-window.ts).
 *
 * No fixed number would do: a far client needs many requests under way, and a small cluster refuses as many from a near
 * one. So the size follows the time that requests spend in queues, which is their latency beyond the least one, as in
 * TCP Vegas (Brakmo and Peterson 1995).
 */

/** A window begins with this size. Only a clear overload makes it smaller, because latency has other causes too. */
export const USUAL_SIZE = 64;
const SIZE_MIN = 8;
/** Requests should spend this long in queues. A busy node refuses some when they take 100 ms (`admissionWaitMs`). */
const QUEUED_MS_GOAL = 50;
/** The requests of a far client come in waves. The nodes stay busy between them if the queue lasts for a round trip. */
const QUEUED_MS_GOAL_MAX = 80;
/** So long a time in queues is a clear overload, even if no node refuses: timeouts are near. */
const QUEUED_MS_MAX = 500;
/** The weight of each response in the recent latency. */
const RECENT_WEIGHT = 1 / 16;
/** A refused request waits for at most this time before its retry, as its node has asked. */
const RETRY_AFTER_MS_MAX = 3000;
/** Refusals within this time count as one, because a node revises its limit no more often. */
const REFUSALS_APART_MS = 100;
/** The least latency is forgotten after one or two such periods, because the way to the nodes may become longer. */
const PERIOD_MS = 10_000;

/** Each kind has a latency of its own. */
export type RequestKind = "get" | "put" | "read" | "commit";

/** What a window's worth of requests has shown. */
export interface Round {
  /** The latency without queues. */
  readonly leastMs: number;
  readonly queuedMs: number;
  /** Whether a call had to wait. Otherwise nothing says that the cluster could take more. */
  readonly wasFull: boolean;
}

export function sizeAfter(size: number, { leastMs, queuedMs, wasFull }: Round): number {
  if (queuedMs > QUEUED_MS_MAX) return halved(size);
  if (size < USUAL_SIZE) return Math.min(USUAL_SIZE, size + SIZE_MIN / 2);
  const goalMs = Math.min(QUEUED_MS_GOAL_MAX, Math.max(QUEUED_MS_GOAL, leastMs));
  const hasRoom = queuedMs < goalMs / 2;
  const factor = hasRoom ? 2 : Math.max(1 / 2, (leastMs + goalMs) / (leastMs + queuedMs));
  return factor > 1 && !wasFull ? size : Math.max(USUAL_SIZE, Math.round(size * factor));
}

function halved(size: number): number {
  return Math.max(SIZE_MIN, Math.floor(size / 2));
}

class Latencies {
  ofRound: number[] = [];
  private presentLeastMs = Number.POSITIVE_INFINITY;
  private formerLeastMs = Number.POSITIVE_INFINITY;
  private periodEndMs = Number.NEGATIVE_INFINITY;

  get leastMs(): number {
    return Math.min(this.presentLeastMs, this.formerLeastMs);
  }

  /** Unlike a mean, it is not moved by the few requests that wait for a popular key or a hung node. */
  get medianMs(): number {
    return this.ofRound.sort((a, b) => a - b)[this.ofRound.length >> 1] ?? 0;
  }

  age(nowMs: number): void {
    if (nowMs < this.periodEndMs) return;
    this.formerLeastMs = this.presentLeastMs;
    this.presentLeastMs = Number.POSITIVE_INFINITY;
    this.periodEndMs = nowMs + PERIOD_MS;
  }

  add(latencyMs: number): void {
    this.presentLeastMs = Math.min(this.presentLeastMs, latencyMs);
    this.ofRound.push(latencyMs);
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

  onFull(): void {
    this.wasFull = true;
  }

  onResponse(kind: RequestKind, startedMs: number, nowMs: number): void {
    this.recentMs += RECENT_WEIGHT * (nowMs - startedMs - this.recentMs);

    // An older request tells of the size before the last change.
    if (startedMs < this.roundBeganMs) return;
    const latencies = this.latencies.get(kind) ?? new Latencies();
    this.latencies.set(kind, latencies);
    // A larger window keeps a queue, which would come to count as distance. A longer way makes the window small first.
    if (this.places <= USUAL_SIZE) latencies.age(nowMs);
    latencies.add(nowMs - startedMs);
    this.responses++;
    if (this.responses < this.places) return;

    const leastMs = this.meanOfKinds("leastMs");
    const round = { leastMs, queuedMs: this.meanOfKinds("medianMs") - leastMs, wasFull: this.wasFull };
    this.beginRound(sizeAfter(this.places, round), nowMs);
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

  /** Each kind counts by the number of its requests in this round. */
  private meanOfKinds(figure: "leastMs" | "medianMs"): number {
    let sumMs = 0;
    for (const latencies of this.latencies.values()) sumMs += latencies[figure] * latencies.ofRound.length;
    return sumMs / this.responses;
  }

  private beginRound(places: number, nowMs: number): void {
    this.places = places;
    this.roundBeganMs = nowMs;
    this.responses = 0;
    this.wasFull = false;
    for (const latencies of this.latencies.values()) latencies.ofRound = [];
  }
}
