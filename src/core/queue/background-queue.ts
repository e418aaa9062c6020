/**
 * The first stage of the request queue (request-queue.ts), in which clients' background requests wait while the node is
 * busy (Dean and Barroso 2013, "The Tail at Scale": classes of service, and short slices against head-of-line blocking).
 *
 * A request consists of *pieces*: a single key, some items of a batch, or a short scan. The queue begins one *slice* of
 * pieces at a time, and callers take turns. So a normal request finds at most one slice of each coordinator before it.
 *
 * Most of a slice's work is done at other nodes, where the throttle of this node's jobs cannot see it. So a slice lasts
 * until its replicas have responded, and then they get as much time for other work. Pieces for far replicas are larger
 * (core/jobs/distance.ts).
 */

import { BACKGROUND_WAIT_SHARE } from "../../util/priority.js";
import { type BeginPiece, SLICE_WEIGHT, type Slicing } from "../coordinator/slicing.js";
import { LAG_KEPT } from "../jobs/throttle.js";
import type { Cancel, Clock, Meter } from "../ports.js";

/** After this time a slice is taken to wait for a hung replica or a far datacenter, and holds up no other. */
export const SLICE_MS_MAX = 8;
/**
 * A slice can last longer only if its timer is late, because this node is short of CPU time. So it is while V8 compiles
 * the code of a load that has just begun. The rests then grow by this multiple of the lag, up to their bound.
 */
const LAG_FACTOR = 2;
const REST_MS_MAX = 80;
/** Timers are late by this much on an idle node too. */
const TIMER_SLACK_MS = 1;

/** Marks the calls that the node gets for one background request. All of them share one limit for waiting. */
export class BackgroundRequest {
  /** For how long any of its pieces has been in the queue. */
  waitedMs = 0;
  /** The period in which it may wait. Its first call fixes that. */
  period: { readonly fromMs: number; readonly untilMs: number } | undefined;

  constructor(
    /** Requests with the same caller, such as a connection, share one turn. */
    readonly caller: unknown,
    /** The time that it has spent on its way to the node, which counts as waiting. */
    readonly ageMs: number = 0,
    public mayWait: boolean = true,
    /** The round trip to the client, if the client has told it. */
    readonly clientRoundTripMs: number = 0,
  ) {}

  /** This lets the mark serve as a `Requester` of which nothing else is known. */
  get background(): BackgroundRequest {
    return this;
  }

  /** Nobody reports the wait of a request that has only this mark. */
  onWaited(): void {}
}

/** Marks work that does not yield, but does not make the node busy either. */
export const WITHOUT_WAITING: BackgroundRequest = new BackgroundRequest(undefined, 0, false);

interface Piece {
  readonly request: BackgroundRequest;
  readonly weight: number;
  readonly begin: BeginPiece;
}

/** A request that has pieces in the queue. */
interface Waiting {
  readonly pieces: Set<Piece>;
  /** Up to when its `waitedMs` is counted. */
  countedMs: number;
  /** When half of its period is over. */
  readonly halfwayMs: number;
  readonly cancelDeadline: Cancel;
}

interface QueueDeps {
  readonly clock: Pick<Clock, "nowMs" | "after">;
  readonly meter: Pick<Meter, "count">;
  readonly isBusy: () => boolean;
}

export class BackgroundQueue {
  /** The pieces of each caller, in their order. The first caller has the next turn. */
  private readonly callers = new Map<unknown, Set<Piece>>();
  private readonly waiting = new Map<BackgroundRequest, Waiting>();
  /** Cancels the timer of the present slice or rest. It is undefined while the queue is idle. */
  private cancelTimer: Cancel | undefined;
  private lagMs = 0;

  constructor(private readonly deps: QueueDeps) {}

  /**
   * Returns undefined for a request that need not wait at all. A read keeps what it has fetched while it waits, so it
   * stops waiting when that `memory` becomes short.
   */
  slicingFor(
    request: BackgroundRequest,
    timeoutMs: number,
    memory?: { readonly isTight: boolean },
  ): Slicing | undefined {
    if (!request.mayWait) return undefined;
    const { clock, isBusy } = this.deps;
    const sentMs = clock.nowMs() - request.ageMs;
    request.period ??= { fromMs: sentMs, untilMs: sentMs + timeoutMs * BACKGROUND_WAIT_SHARE };
    const { fromMs, untilMs } = request.period;

    const slicing: Slicing = {
      clientRoundTripMs: request.clientRoundTripMs,
      mustYield: () => request.mayWait && clock.nowMs() < untilMs && isBusy() && memory?.isTight !== true,
      add: (weight, begin) => this.add({ request, weight, begin }, fromMs, untilMs),
    };
    return slicing.mustYield() ? slicing : undefined;
  }

  /** Passes the waiting pieces of a request on to the next stage, and lets it yield no more. */
  endWait(request: BackgroundRequest): void {
    request.mayWait = false;
    for (const piece of this.waiting.get(request)?.pieces ?? []) {
      this.remove(piece);
      piece.begin(() => {});
    }
  }

  endAllWaits(): void {
    for (const request of this.waiting.keys()) this.endWait(request);
  }

  private add(piece: Piece, fromMs: number, untilMs: number): void {
    const { clock } = this.deps;
    const { request } = piece;
    const nowMs = clock.nowMs();
    const waiting = this.waiting.get(request) ?? {
      pieces: new Set(),
      countedMs: nowMs,
      halfwayMs: (fromMs + untilMs) / 2,
      cancelDeadline: clock.after(Math.max(0, untilMs - nowMs), () => this.endWait(request)),
    };
    waiting.pieces.add(piece);
    this.waiting.set(request, waiting);
    this.callers.getOrInsertComputed(request.caller, () => new Set()).add(piece);
    this.cancelTimer ??= clock.after(0, () => this.beginSlice());
  }

  private remove(piece: Piece): void {
    const { request } = piece;
    const ofCaller = this.callers.get(request.caller) as Set<Piece>;
    ofCaller.delete(piece);
    if (ofCaller.size === 0) this.callers.delete(request.caller);

    const waiting = this.waiting.get(request) as Waiting;
    const waitedMs = this.deps.clock.nowMs() - waiting.countedMs;
    waiting.countedMs += waitedMs;
    request.waitedMs += waitedMs;
    if (waitedMs > 0) this.deps.meter.count("murmur_background_wait_seconds_total", undefined, waitedMs / 1000);

    waiting.pieces.delete(piece);
    if (waiting.pieces.size > 0) return;
    waiting.cancelDeadline();
    this.waiting.delete(request);
  }

  private beginSlice(): void {
    const { clock, isBusy } = this.deps;
    if (!isBusy()) this.endAllWaits();
    const slice = this.takeSlice();
    this.cancelTimer = undefined;
    if (slice.length === 0) return;

    const begunMs = clock.nowMs();
    let running = slice.length;
    const end = () => {
      running = 0;
      this.restAfter(clock.nowMs() - begunMs);
    };
    const onPieceEnded = () => {
      if (--running === 0) end();
    };
    this.cancelTimer = clock.after(SLICE_MS_MAX, end);
    for (const { begin } of slice) begin(onPieceEnded);
  }

  /** Takes the pieces of the first caller, and those of the next ones if room is left. */
  private takeSlice(): Piece[] {
    const slice: Piece[] = [];
    let weight = 0;
    for (const [caller, pieces] of this.callers) {
      for (const piece of pieces) {
        if (slice.length > 0 && weight + piece.weight > SLICE_WEIGHT) {
          const hasHadTurn = slice.at(-1)?.request.caller === caller;
          if (hasHadTurn) this.moveToEnd(caller, pieces);
          return slice;
        }
        this.remove(piece);
        slice.push(piece);
        weight += piece.weight;
      }
    }
    return slice;
  }

  private moveToEnd(caller: unknown, pieces: Set<Piece>): void {
    this.callers.delete(caller);
    this.callers.set(caller, pieces);
  }

  private restAfter(sliceMs: number): void {
    const { clock } = this.deps;
    const lateMs = Math.min(REST_MS_MAX, sliceMs - SLICE_MS_MAX - TIMER_SLACK_MS);
    this.lagMs = Math.max(lateMs, this.lagMs * LAG_KEPT);
    const restMs = Math.min(REST_MS_MAX, sliceMs + LAG_FACTOR * this.lagMs);

    // A request that runs out of time yields no more. Slices without rests between them do less harm.
    const [longest] = this.waiting.values();
    const isBehind = longest !== undefined && clock.nowMs() > longest.halfwayMs;
    this.cancelTimer?.();
    this.cancelTimer = clock.after(isBehind ? 0 : restMs, () => this.beginSlice());
  }
}
