/**
 * The queue in which large requests wait at their coordinator, while small ones pass.
 *
 * Behind the coordinator all work is served in order, so a request takes as long as all that has begun before it (Little
 * 1961). The queue therefore lets only a few milliseconds of large work be under way. Requests end one after the other
 * instead of missing their deadlines together, and one that cannot end in time is refused before it begins
 * (queue-rule.ts). As in CockroachDB's admission control, work is queued only before it begins, and never at a replica.
 *
 * Work is measured by *weight* (request-weights.ts), and begins in *pieces*: a slice of a batch, or any other request as
 * a whole. A piece makes room for the next when its replicas have responded, when this node has been idle for as long
 * as their work should take, or when many small requests have passed it. So far replicas, slow disks and hung peers
 * cost little throughput.
 *
 * Each consistency level has a queue and room of its own. Requests at ALL may wait for a slow replica, and must not hold
 * up those that do without it.
 *
 * A request of middling weight waits only while the node has many of them.
 *
 * A background request first yields to all normal ones (background-queue.ts), and then waits here whatever its weight.
 */

import type { Level } from "../config/limits.js";
import { type BeginPiece, SLICE_WEIGHT, type Slicing } from "../coordinator/slicing.js";
import type { WaitingClient } from "../coordinator/waiting-client.js";
import { LATELY_MS } from "../jobs/client-activity.js";
import type { Cancel, Clock, Meter } from "../ports.js";
import { kindOfLevel } from "../ring/majorities.js";
import type { BackgroundRequest } from "./background-queue.js";
import {
  ALONE,
  isOvertaken,
  type LateVerdict,
  lateVerdictOf,
  MIDDLING_WEIGHT_MAX,
  type Pace,
  paceOf,
  type QueueVerdict,
  rankOf,
  sizeOf,
  usableMs,
  verdictOf,
} from "./queue-rule.js";

/**
 * A busy node is never idle, so it also gives up waiting for a piece after this time. It gives
 * up only one at a time, because its replicas may simply be short of CPU time.
 */
export const PIECE_MS_MAX = 250;
/** After a wait of this length the queue counts as contended for `CONTENDED_FOR_MS`, and as overloaded if it was in vain. */
const LONG_WAIT_MS = 100;
const CONTENDED_FOR_MS = 1000;

/** What the queue knows of the client of a request, and tells it. */
export interface Requester extends WaitingClient {
  /** Set if the client has said that this request may wait. */
  readonly background?: BackgroundRequest | undefined;
  /** How much of its timeout the request has used at its client, waiting for a connection. */
  readonly ageMs?: number;
  /** A pipeline has one coordinator, while a client spreads its batches over all. So it gets larger slices. */
  readonly isPipeline?: boolean;
}

/** The work of a request. Both numbers may change while the request waits, because others like it have ended. */
export interface Work {
  weight(): number;
  expectedMs(nowMs: number): number;
  onBegun(nowMs: number): void;
  /** Called when the request has ended, with the time since it began. */
  onEnded(tookMs: number, isSuccess: boolean): void;
  /** Waiting reads with the same name begin together, so that they still share one request to their replicas. */
  readonly sharedName?: string | undefined;
  /** The weight of each item, if the request is a batch and begins in slices. */
  readonly weightOfItem?: Slicing["weightOfItem"];
}

interface QueuedRequest {
  readonly work: Work;
  readonly level: Level;
  readonly timeoutMs: number;
  readonly requester: Requester | undefined;
  /** Defined if the request first yields as background work. */
  readonly yielding: Slicing | undefined;
  /** Called in place of the first piece. */
  refuse(): void;
}

interface Piece {
  readonly waiter: Waiter;
  readonly weight: number;
  readonly begin: BeginPiece;
  /** Fails the rest of a batch that has begun. */
  readonly refuseRest?: (() => void) | undefined;
  cancelDeadline?: Cancel;
}

interface PieceUnderWay {
  readonly weight: number;
  /** What it adds to the weight under way. */
  readonly room: number;
  readonly begunMs: number;
  readonly idleMs: number;
  /** `RequestQueue.smallRequests` when it began. */
  readonly smallRequests: number;
}

interface QueueDeps {
  readonly clock: Pick<Clock, "nowMs" | "after" | "idleMs">;
  readonly meter: Pick<Meter, "count" | "gauge">;
}

/** The place of one request in the queue. All its pieces go through `add`, and `end` must follow its outcome. */
export class Waiter implements Slicing {
  /** When the timeout of the request began to run. */
  readonly arrivedMs: number;
  readonly rank: number;
  readonly weightOfItem: Slicing["weightOfItem"];
  /** When the first piece began. */
  begunMs: number | undefined;
  /** How much of its timeout the request had used by then. */
  usedMs = 0;
  /** Set when a batch has used half of the time that it had at its beginning. */
  lateVerdict: LateVerdict | undefined;
  /** Makes room, if the request is under way as one piece. */
  private endWhole: (() => void) | undefined;

  constructor(
    private readonly queue: LevelQueue,
    private readonly clock: Pick<Clock, "nowMs">,
    readonly request: QueuedRequest,
    private readonly number: number,
  ) {
    const { work, requester } = request;
    this.arrivedMs = clock.nowMs() - (requester?.ageMs ?? 0);
    this.rank = rankOf({
      arrivedMs: this.arrivedMs,
      weight: work.weight(),
      isBackground: requester?.background?.mayWait === true,
    });
    this.weightOfItem = work.weightOfItem;
  }

  get mustHurry(): boolean {
    return this.lateVerdict === "hurry";
  }

  precedes(other: Waiter): boolean {
    if (this.mustHurry !== other.mustHurry) return this.mustHurry;
    return this.rank === other.rank ? this.number < other.number : this.rank < other.rank;
  }

  get clientRoundTripMs(): number {
    return this.request.yielding?.clientRoundTripMs ?? 0;
  }

  get sliceWeight(): number | undefined {
    const { yielding, requester } = this.request;
    if (yielding?.mustYield()) return undefined;
    return (requester?.isPipeline ? ALONE : this.queue.pace).sliceWeight;
  }

  mustYield(): boolean {
    if (this.lateVerdict === "begin-rest") return false;
    return this.weightOfItem !== undefined || this.request.yielding?.mustYield() === true;
  }

  add(weight: number, begin: BeginPiece, refuseRest?: () => void): void {
    const { yielding, requester } = this.request;
    if (!yielding?.mustYield()) return this.enqueue(weight, begin, refuseRest);
    yielding.add(weight, (onEnd) => {
      // A request that has yielded for as long as it may goes on as a normal one.
      if (!requester?.background?.mayWait) return this.enqueue(weight, begin, refuseRest);
      this.markBegun(this.clock.nowMs() - this.arrivedMs);
      begin(onEnd);
    });
  }

  private enqueue(weight: number, begin: BeginPiece, refuseRest: Piece["refuseRest"]): void {
    if (this.weightOfItem !== undefined) return this.queue.add({ waiter: this, weight, begin, refuseRest });
    if (this.begunMs !== undefined) return begin(() => {});
    const beginWhole: BeginPiece = (onEnd) => {
      this.endWhole = onEnd;
      begin(() => {});
    };
    this.queue.add({ waiter: this, weight, begin: beginWhole });
  }

  markBegun(usedMs: number): void {
    if (this.begunMs !== undefined) return;
    this.begunMs = this.clock.nowMs();
    this.usedMs = usedMs;
    if (this.request.yielding === undefined) this.request.work.onBegun(this.begunMs);
  }

  end(isSuccess: boolean): void {
    const { work, yielding } = this.request;
    this.endWhole?.();
    // The pauses between the slices of background work say nothing about other requests.
    const hasPaused = yielding !== undefined && this.endWhole === undefined;
    if (this.begunMs !== undefined && !hasPaused) work.onEnded(this.clock.nowMs() - this.begunMs, isSuccess);
  }
}

export class RequestQueue {
  isClosed = false;
  /** How many small requests have passed the queue. */
  smallRequests = 0;
  private readonly levels = new Map<string, LevelQueue>();
  private waiters = 0;
  private waitingPieces = 0;
  /** Until when the pace is careful, because small requests have passed, or middling ones. */
  private readonly carefulUntilMs = { small: Number.NEGATIVE_INFINITY, middling: Number.NEGATIVE_INFINITY };
  /** The weight of the middling requests in the node, whether they have passed the queue or joined it. */
  private middlingWeight = 0;

  constructor(private readonly deps: QueueDeps) {}

  /** Whether a request of this weight joins the queue. A normal request that passes makes the pace careful. */
  takes(weight: number, isNormal: boolean): boolean {
    const size = sizeOf(weight);
    if (size === "large") return true;
    if (size === "middling" && this.middlingWeight + weight > MIDDLING_WEIGHT_MAX) {
      // Those that have passed are part of the same crowd, and need no protection from it.
      this.carefulUntilMs.middling = Number.NEGATIVE_INFINITY;
      return true;
    }
    if (size === "small") this.smallRequests++;
    if (isNormal) this.carefulUntilMs[size] = this.deps.clock.nowMs() + LATELY_MS;
    return false;
  }

  /** Counts a middling request until the returned callback gets its outcome. */
  counting<Outcome>(weight: number, done: (outcome: Outcome) => void): (outcome: Outcome) => void {
    if (sizeOf(weight) !== "middling") return done;
    // Whole numbers add up to 0 again.
    const counted = Math.ceil(weight);
    this.middlingWeight += counted;
    return (outcome) => {
      this.middlingWeight -= counted;
      done(outcome);
    };
  }

  get hasSmallRequests(): boolean {
    return this.deps.clock.nowMs() < Math.max(this.carefulUntilMs.small, this.carefulUntilMs.middling);
  }

  /** Returns undefined if the request is refused at once. */
  waiterFor(request: QueuedRequest): Waiter | undefined {
    if (request.requester?.joinQueue?.() === false) return void this.refuse(request);
    return new Waiter(this.at(request.level), this.deps.clock, request, this.waiters++);
  }

  /** The levels that are numbers share one queue, since clients may name any number. */
  at(level: Level): LevelQueue {
    const name = typeof level === "number" ? "number" : kindOfLevel(level);
    return this.levels.getOrInsertComputed(name, () => new LevelQueue(this.deps, this));
  }

  /** Begins all that waits, and lets nothing wait any more, because the node stops. */
  close(): void {
    this.isClosed = true;
    for (const queue of this.levels.values()) queue.beginNext();
  }

  countWaiting(change: 1 | -1): void {
    this.waitingPieces += change;
    this.deps.meter.gauge("murmur_requests_queued", this.waitingPieces);
  }

  refuse(request: QueuedRequest): void {
    this.deps.meter.count("murmur_shed_total", { work: "large", from: "client" });
    request.refuse();
  }
}

/** The requests of one consistency level, and the room for their work. */
class LevelQueue {
  /** The waiting pieces, by rank. A request has at most one here. */
  private waiting: Piece[] = [];
  private readonly underWay = new Set<PieceUnderWay>();
  private underWayWeight = 0;
  private gaveUpMs = Number.NEGATIVE_INFINITY;
  private contendedUntilMs = Number.NEGATIVE_INFINITY;
  private overloadedUntilMs = Number.NEGATIVE_INFINITY;
  private timer: { readonly delayMs: number; readonly cancel: Cancel } | undefined;
  constructor(
    private readonly deps: QueueDeps,
    private readonly all: RequestQueue,
  ) {}

  get pace(): Pace {
    const nowMs = this.deps.clock.nowMs();
    const next = this.waiting[0]?.waiter;
    return paceOf({
      hasSmallRequests: this.all.hasSmallRequests,
      isBehind: next !== undefined && nowMs - next.arrivedMs > next.request.timeoutMs / 2,
      isOverloaded: nowMs < this.overloadedUntilMs,
      mustHurry: next?.mustHurry === true,
    });
  }

  /** For `Waiter`. */
  add(piece: Piece): void {
    const { waiter } = piece;
    const { timeoutMs } = waiter.request;
    const isNext = this.waiting[0]?.waiter.precedes(waiter) !== true;
    const waitedMs = this.waitedMsOf(piece);
    const verdict = this.verdictOn(piece, isNext && this.hasRoom(), waitedMs, true);
    if (verdict !== "wait") return this.obey(verdict, piece, waitedMs);

    const mayGetLate = waiter.begunMs !== undefined && waiter.lateVerdict === undefined;
    const untilMs = mayGetLate ? (timeoutMs + waiter.usedMs) / 2 : usableMs(timeoutMs);
    piece.cancelDeadline = this.deps.clock.after(Math.max(0, untilMs - waitedMs), () => {
      this.remove(piece);
      if (mayGetLate) this.onLate(piece);
      else this.obey("refuse", piece, this.waitedMsOf(piece));
    });
    this.waiting.splice(this.waiting.findLastIndex((other) => other.waiter.precedes(waiter)) + 1, 0, piece);
    this.all.countWaiting(1);
    this.beginNextAfter(this.msUntilRoom());
  }

  private onLate(piece: Piece): void {
    const { waiter } = piece;
    waiter.lateVerdict = lateVerdictOf({
      weight: waiter.request.work.weight(),
      waitingWeight: this.waiting.reduce((sum, other) => sum + other.waiter.request.work.weight(), 0),
      isOverloaded: this.deps.clock.nowMs() < this.overloadedUntilMs,
    });
    if (waiter.mustHurry) this.add(piece);
    else this.obey("begin", piece, this.waitedMsOf(piece));
  }

  beginNext(): void {
    this.timer?.cancel();
    this.timer = undefined;
    for (let piece = this.waiting[0]; piece !== undefined; piece = this.waiting[0]) {
      const waitedMs = this.waitedMsOf(piece);
      const verdict = this.verdictOn(piece, this.hasRoom(), waitedMs, false);
      if (verdict === "wait") return this.beginNextAfter(this.msUntilRoom());
      this.remove(piece);
      this.obey(verdict, piece, waitedMs);
    }
  }

  private beginNextAfter(delayMs: number): void {
    if (this.timer !== undefined && this.timer.delayMs <= delayMs) return;
    this.timer?.cancel();
    this.timer = { delayMs, cancel: this.deps.clock.after(delayMs, () => this.beginNext()) };
  }

  private verdictOn({ waiter }: Piece, hasRoom: boolean, waitedMs: number, isJoining: boolean): QueueVerdict {
    if (waiter.begunMs !== undefined) return hasRoom ? "begin" : "wait";
    const { work, timeoutMs, requester } = waiter.request;
    const nowMs = this.deps.clock.nowMs();
    if (waitedMs >= LONG_WAIT_MS && !isJoining) this.contendedUntilMs = nowMs + CONTENDED_FOR_MS;
    return verdictOf({
      hasRoom,
      isContended: nowMs < this.contendedUntilMs,
      isOverloaded: nowMs < this.overloadedUntilMs,
      hasClientLeft: requester?.hasLeft === true,
      isJoining,
      timeoutMs,
      waitedMs,
      behindMs: Math.max(0, waiter.rank - (this.waiting[0]?.waiter ?? waiter).rank),
      expectedMs: work.expectedMs(nowMs),
    });
  }

  private obey(verdict: "begin" | "refuse", piece: Piece, waitedMs: number): void {
    const { waiter } = piece;
    const { work } = waiter.request;
    if (waiter.begunMs === undefined) this.countWait(waiter);
    if (verdict === "refuse") {
      if (waitedMs >= LONG_WAIT_MS && !waiter.request.requester?.hasLeft) this.onWaitedInVain();
      return waiter.begunMs === undefined ? this.all.refuse(waiter.request) : piece.refuseRest?.();
    }

    const sharers = work.sharedName === undefined ? [] : this.takeNamed(work.sharedName);
    waiter.markBegun(waitedMs);
    piece.begin(this.holdRoom(work.weightOfItem === undefined ? work.weight() : piece.weight));
    for (const sharer of sharers) {
      this.countWait(sharer.waiter);
      // Reads are coalesced only if they have the same time left.
      sharer.waiter.markBegun(waitedMs);
      sharer.begin(() => {});
    }
  }

  private onWaitedInVain(): void {
    this.overloadedUntilMs = this.deps.clock.nowMs() + CONTENDED_FOR_MS;
    this.contendedUntilMs = this.overloadedUntilMs;
  }

  /** Returns the function that gives the room back. */
  private holdRoom(weight: number): () => void {
    // Whole numbers add up to 0 again.
    const room = Math.min(Math.ceil(weight), this.pace.sliceWeight);
    const { smallRequests } = this.all;
    const held = { weight, room, begunMs: this.deps.clock.nowMs(), idleMs: this.idleMs(), smallRequests };
    this.underWay.add(held);
    this.underWayWeight += held.room;
    return () => {
      if (this.release(held) && this.waiting.length > 0) this.beginNextAfter(0);
    };
  }

  private release(held: PieceUnderWay): boolean {
    const wasUnderWay = this.underWay.delete(held);
    if (wasUnderWay) this.underWayWeight -= held.room;
    return wasUnderWay;
  }

  private hasRoom(): boolean {
    if (this.underWayWeight === 0 || this.all.isClosed) return true;
    const { pace } = this;
    for (const held of this.underWay) {
      const passedBy = this.all.smallRequests - held.smallRequests;
      if (this.msUntilStale(held, pace) <= 0 || isOvertaken(held.weight, passedBy)) this.release(held);
    }
    if (this.underWayWeight >= pace.underWayWeight && this.msUntilGivingUp() <= 0) this.giveUpSlice(pace);
    return this.underWayWeight < pace.underWayWeight;
  }

  /** Makes the room of one slice, from the oldest pieces. */
  private giveUpSlice({ sliceWeight }: Pace): void {
    const leftWeight = this.underWayWeight - sliceWeight;
    this.gaveUpMs = this.deps.clock.nowMs();
    for (const held of this.underWay) if (this.underWayWeight > leftWeight) this.release(held);
  }

  private msUntilGivingUp(): number {
    const [oldest] = this.underWay;
    return Math.max(oldest?.begunMs ?? 0, this.gaveUpMs) + PIECE_MS_MAX - this.deps.clock.nowMs();
  }

  /** How much longer this node must be idle until a piece no longer counts as under way. */
  private msUntilStale({ weight, idleMs }: PieceUnderWay, { weightPerIdleMs }: Pace): number {
    return idleMs + Math.max(weight, SLICE_WEIGHT) / weightPerIdleMs - this.idleMs();
  }

  private msUntilRoom(): number {
    if (this.hasRoom()) return 0;
    const { pace } = this;
    const untilStaleMs = Array.from(this.underWay, (held) => this.msUntilStale(held, pace));
    return Math.max(1, Math.min(this.msUntilGivingUp(), ...untilStaleMs));
  }

  private idleMs(): number {
    return this.deps.clock.idleMs?.() ?? this.deps.clock.nowMs();
  }

  /** A request that begins at once keeps its exact timeout, without which reads are not coalesced. */
  private waitedMsOf({ waiter }: Piece): number {
    return Math.floor(this.deps.clock.nowMs() - waiter.arrivedMs);
  }

  private countWait({ request, arrivedMs }: Waiter): void {
    const { requester } = request;
    const waitedMs =
      this.deps.clock.nowMs() - arrivedMs - (requester?.ageMs ?? 0) - (requester?.background?.waitedMs ?? 0);
    if (waitedMs < 1) return;
    this.deps.meter.count("murmur_queue_wait_seconds_total", undefined, waitedMs / 1000);
    requester?.onWaited(waitedMs);
  }

  private takeNamed(sharedName: string): Piece[] {
    const named = this.waiting.filter(({ waiter }) => waiter.request.work.sharedName === sharedName);
    for (const piece of named) this.remove(piece);
    return named;
  }

  private remove(piece: Piece): void {
    piece.cancelDeadline?.();
    this.waiting.splice(this.waiting.indexOf(piece), 1);
    this.all.countWaiting(-1);
  }
}
