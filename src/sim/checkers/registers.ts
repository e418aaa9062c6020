/**
 * The checker of registers: it compares every response with what earlier responses have promised.
 *
 * For each key it keeps, per number of replicas, the highest stamp that so many are known to store: among all replicas
 * and in each datacenter. A read of R of N replicas must see every stamp that more than N - R of them stored when the
 * read began (R + W > N: Gifford 1979), whether a write or an earlier read has put it there (monotonic reads). An
 * acknowledged write must also have a higher stamp than these, and than all stamps in its context. A stamp belongs to
 * one write of one key, and a value that is read was written by a client.
 */

import type { Level } from "../../core/config/limits.js";
import { type Context, lastStampOf } from "../../core/crdt/causal-context.js";
import type { View } from "../../core/crdt/lattice.js";
import { CLIENT, compareStamps, type Stamp, stampAfter } from "../../core/crdt/stamp.js";
import { Checks } from "./checks.js";
import type { Ownership, ReplicaCount } from "./ownership.js";

/** What is known about the clocks of a run. Arguments are true times, in milliseconds since 1970. */
export interface RunTime {
  nowMs(): number;
  /** The most by which a node's clock has differed from the true time since then. */
  offMs(sinceMs: number): number;
  /** The highest time that a stamp can have had then. */
  latestStampMs(atMs: number): number;
  /** Whether a clock, or a client's copy of one, was so wrong that a late attempt of a call may not seem late. */
  mayHideDelay(begunMs: number, timeoutMs?: number): boolean;
}

/** A stamp that so many replicas are known to store. */
interface Held extends ReplicaCount {
  readonly stamp: Stamp;
}

/** An acknowledged put: the tick and the true time of its response, and when its call began. */
interface CompletedWrite {
  readonly stamp: Stamp;
  readonly tick: number;
  readonly atMs: number;
  readonly begunMs: number;
  readonly timeoutMs: number | undefined;
}

/** The state of the checker when an operation began. */
export interface OperationStart {
  readonly key: number;
  readonly name: string;
  /** How many replicas respond at the operation's level, per datacenter. */
  readonly parts: readonly ReplicaCount[];
  /** The stamps that earlier operations have left, in all datacenters. */
  readonly held: readonly Held[];
  /** Whether this is a later try of a write. */
  readonly isRetry?: true;
  /** The number of operations that had begun. */
  readonly tick: number;
  /** The true time when the operation began. */
  readonly atMs: number;
  /** The timeout of a write whose client may repeat it. */
  readonly timeoutMs?: number;
}

/** When a value was first tried, and the earliest and the latest expiry among its tries. */
interface Expiry {
  readonly sinceMs: number;
  readonly fromMs: number;
  readonly byMs: number;
}

/** A delete, or a write of a value that expires. */
export interface Vanishing {
  /** The true time of the attempt. */
  readonly atMs: number;
  /** The stamp of the delete or write; undefined while it is not known. */
  stamp: Stamp | undefined;
  /**
   * Whether the delete covers only what its client had read. It may win once the tombstones of later writes are
   * collected.
   */
  readonly isLate: boolean;
  readonly expiresAtMs: number | undefined;
}

interface StampedWrite {
  readonly stamp: Stamp;
  readonly tick: number;
}

interface KeyHistory {
  /** For each datacenter, era and number of replicas, the highest stamp that so many are known to store. */
  held: readonly Held[];
  readonly values: Map<string, string>;
  /** For the stamps that are known only from deletes, the true time at which each was first seen. */
  readonly deletedMs: Map<string, number>;
  /** The values whose clients got a response. */
  readonly completed: Map<string, CompletedWrite>;
  /** The retried puts that no read has followed since they were overwritten. */
  readonly retried: Set<CompletedWrite>;
  /** The acknowledged writes, with the tick at which each began. */
  readonly written: StampedWrite[];
  /** For each value, the number of tries that were not refused. */
  readonly attempted: Map<string, number>;
  /** Deletes and expiring writes that may have happened. */
  readonly vanishings: Set<Vanishing>;
  /** Values that expire. */
  readonly expiring: Map<string, Expiry>;
  /** For each stamp and judge, the tick at which the value was first found to have expired. */
  readonly expired: Map<string, number>;
}

/** How much later than its attempt a write may be stamped: its deadline, and the error of clocks. */
const ATTEMPT_MS_MAX = 3000;

/** A retry may replace what was written within this time after its call began (core/coordinator/dated-attempts.ts). */
const WINDOW_MS = 200;

const GONE = "-";

/** The time of a run whose clocks may be off by any amount. */
const UNTIMED: RunTime = {
  nowMs: () => 0,
  offMs: () => Number.POSITIVE_INFINITY,
  latestStampMs: () => Number.POSITIVE_INFINITY,
  mayHideDelay: () => true,
};

export class Checker {
  readonly violations: string[] = [];
  readonly checks = new Checks();
  /** The cells that a clear may have reached. Its one stamp is that of all their tombstones, and outlasts later ones. */
  readonly cleared = new Set<number>();
  private readonly keys = new Map<number, KeyHistory>();
  /** The key that each stamp belongs to; and the stamps of acknowledged puts. */
  private readonly stamped = new Map<string, number>();
  private readonly acknowledged = new Set<string>();
  private tick = 0;

  /**
   * `forgets`: whether the tombstone of a delete at that true time may have been collected. Older values must not
   * come back even then.
   */
  constructor(
    readonly ownership: Ownership,
    private readonly forgets: (atMs: number) => boolean = () => false,
    private readonly time: RunTime = UNTIMED,
  ) {}

  /** Begins an operation that a node of `datacenter` coordinates. */
  begin(key: number, name: string, level: Level, datacenter?: string): OperationStart {
    const parts = this.ownership.partsOf(key, level, datacenter);
    return { key, name, parts, held: this.historyOf(key).held, tick: ++this.tick, atMs: this.time.nowMs() };
  }

  /**
   * The start of a repeated write. Its stamp must be above the stamps that its own replicas had when the client began the
   * call. The first try may have been in another datacenter, which knows of other writes.
   */
  repeated(opStart: OperationStart, first: OperationStart): OperationStart {
    return opStart === first
      ? opStart
      : { ...opStart, isRetry: true, held: first.held, tick: first.tick, atMs: first.atMs };
  }

  /** A value is about to be written; from now on reads may return it. */
  onAttempt(key: number, value: string, expiresAtMs: number | undefined): void {
    const history = this.historyOf(key);
    history.attempted.set(value, (history.attempted.get(value) ?? 0) + 1);
    if (expiresAtMs === undefined) return;
    const { sinceMs = this.time.nowMs(), fromMs = expiresAtMs, byMs = 0 } = history.expiring.get(value) ?? {};
    history.expiring.set(value, { sinceMs, fromMs: Math.min(fromMs, expiresAtMs), byMs: Math.max(byMs, expiresAtMs) });
  }

  /**
   * A delete, or a value that expires, is about to be written. With `seen` the delete covers only what its client has
   * read.
   */
  onVanish(key: number, atMs: number, seen?: Stamp, expiresAtMs?: number): Vanishing {
    const vanishing = { atMs, stamp: seen && stampAfter(seen), isLate: seen !== undefined, expiresAtMs };
    this.historyOf(key).vanishings.add(vanishing);
    return vanishing;
  }

  /** The attempt did not happen, and will not. */
  onRefused(key: number, value: string | undefined, vanishing: Vanishing | undefined): void {
    const { attempted, vanishings } = this.historyOf(key);
    if (value !== undefined) attempted.set(value, (attempted.get(value) ?? 0) - 1);
    if (vanishing !== undefined) vanishings.delete(vanishing);
  }

  /** A read found nothing, without a stamp. Returns whether there had been a value. */
  onAbsent(opStart: OperationStart): boolean {
    const floor = this.countedFloorOf(opStart);
    if (floor === undefined) return false;
    const { time } = this;
    const causes = [...this.historyOf(opStart.key).vanishings].filter(
      ({ stamp, atMs, expiresAtMs }) =>
        (stamp === undefined
          ? time.latestStampMs(atMs + ATTEMPT_MS_MAX) * 1000 >= floor.timeUs
          : !isBelow(stamp, floor)) &&
        (expiresAtMs === undefined || time.nowMs() + time.offMs(atMs) >= expiresAtMs),
    );
    this.checks.count("rangeGap", causes.length > 0 && causes.every(({ stamp }) => stamp === undefined));
    if (causes.length === 0) this.violate(opStart, "passed over what was held", undefined);
    return true;
  }

  /** Records an acknowledged write. `seen` is the context that the write carried. */
  onWritten(opStart: OperationStart, value: string | undefined, context: Context, seen: Context): void {
    const stamp = lastStampOf(context) as Stamp;
    const id = idOf(stamp);
    // A repeated write that found a newer one has no stamp of its own, only one right below that.
    if (stamp.actor !== CLIENT) {
      this.onValue(opStart, stamp, id, value ?? GONE);
      // A repeated delete returns the stamp of whichever delete or expired value it finds.
      if (value !== undefined) {
        if (this.acknowledged.has(id)) this.violate(opStart, "two writes have one stamp", stamp);
        this.acknowledged.add(id);
      }
      if (lastStampOf(seen) !== undefined) this.checks.count("aboveContext");
      if (!isBelow(lastStampOf(seen), stamp)) this.violate(opStart, "acknowledged below its own context", stamp);
    }
    if (isBelow(stamp, this.countedFloorOf(opStart))) this.violate(opStart, "acknowledged below what was there", stamp);
    const { completed, retried, written } = this.historyOf(opStart.key);
    if (value !== undefined) {
      const response = {
        stamp,
        tick: this.tick,
        atMs: this.time.nowMs(),
        begunMs: opStart.atMs,
        timeoutMs: opStart.timeoutMs,
      };
      completed.set(value, response);
      if (opStart.isRetry) retried.add(response);
    }
    written.push({ stamp, tick: opStart.tick });
    this.onHeld(opStart, stamp);
  }

  /**
   * Records an acknowledged clear of one cell. `asked` is the start of its question to the replicas, who may not trust
   * a stamp above `trustedUs`.
   */
  onCleared(opStart: OperationStart, stamp: Stamp, asked: OperationStart, trustedUs: number): void {
    const floor = this.floorOf(asked);
    if (floor !== undefined && this.checks.count("clearCovers", floor.timeUs > trustedUs) && isBelow(stamp, floor))
      this.violate(asked, "cleared below what was there", stamp);
    this.onHeld(opStart, stamp);
  }

  /** Checks a new stamp. No attempt may get above both the stamp with which its call has ended and a write that follows. */
  private onNewStamp(opStart: OperationStart, stamp: Stamp, value: string): void {
    const { completed, written } = this.historyOf(opStart.key);
    const response = completed.get(value);
    if (response === undefined || !isBelow(response.stamp, stamp)) return;
    if (this.time.mayHideDelay(response.begunMs, response.timeoutMs)) return;
    if (this.wasRaised(opStart.key, stamp, response)) return;
    // A delete of an earlier value is below the call too, and removes none of its attempts.
    const follows = (later: StampedWrite) => later.tick > response.tick && isBelow(response.stamp, later.stamp);
    if (written.some((later) => follows(later) && isBelow(later.stamp, stamp)))
      this.violate(opStart, `came back above a later write: ${value}`, stamp);
  }

  /**
   * Whether an attempt was stamped right above another value before its call had ended, as docs/guarantees.md allows.
   * A value whose stamp was ahead of the time may never have been read.
   */
  private wasRaised(key: number, { timeUs }: Stamp, response: CompletedWrite): boolean {
    const isAhead = timeUs > response.atMs * 1000;
    if (isAhead) return timeUs <= this.time.latestStampMs(response.atMs) * 1000;
    const isConcurrent = ({ stamp, tick }: StampedWrite) => stamp.timeUs === timeUs - 1 && tick <= response.tick;
    return timeUs > (response.begunMs + WINDOW_MS) * 1000 && this.historyOf(key).written.some(isConcurrent);
  }

  /** A late attempt that loses is never seen. So `onNewStamp` counts as made when a read could have shown one. */
  private countRetried(key: number): void {
    const { retried, written } = this.historyOf(key);
    for (const response of retried) {
      if ((written.at(-1)?.tick ?? 0) <= response.tick) continue;
      retried.delete(response);
      this.checks.count("lateWrite", this.time.mayHideDelay(response.begunMs, response.timeoutMs));
    }
  }

  /**
   * A delete of what its client had read was acknowledged. Its stamp comes directly after that, so that every later
   * write wins.
   */
  onTaken(opStart: OperationStart, context: Context, seen: Context): void {
    const stamp = lastStampOf(context) as Stamp;
    const isExact = compareStamps(stamp, stampAfter(lastStampOf(seen) as Stamp)) === 0;
    this.checks.count("taken");
    if (!isExact) this.violate(opStart, "deleted more than it had seen", stamp);
    this.onValue(opStart, stamp, idOf(stamp), GONE);
    this.historyOf(opStart.key).written.push({ stamp, tick: opStart.tick });
    this.onHeld(opStart, stamp);
  }

  /**
   * Checks the response to a read. With `isRepaired`, replicas that were behind were repaired before the response, so
   * enough replicas store the value now. `judge` is the process that decided what has expired, if its clock does not go
   * back.
   */
  onRead(opStart: OperationStart, { contents, context }: View, isRepaired: boolean, judge?: string): void {
    const stamp = lastStampOf(context);
    const mayBeMark = contents.length === 0 && this.cleared.has(opStart.key);
    const isForgotten =
      (stamp === undefined || mayBeMark || this.isLate(opStart.key, stamp)) && this.mayBeForgotten(opStart);
    if (isBelow(stamp, this.countedFloorOf(opStart, isForgotten)) && !isForgotten)
      this.violate(opStart, "read less than was held", stamp);
    if (stamp === undefined) return;
    this.countRetried(opStart.key);
    const [content] = contents;
    const value = content === undefined ? GONE : Buffer.from(content.value).toString().trimEnd();
    const id = idOf(stamp);
    this.onValue(opStart, stamp, id, value);
    const { values, expiring } = this.historyOf(opStart.key);
    if (value === GONE && expiring.has(values.get(id) ?? GONE)) this.checks.count("staysExpired", judge === undefined);
    if (judge !== undefined) this.onJudged(opStart, stamp, value, `${id} ${judge}`);
    if (isRepaired) this.onHeld(opStart, stamp);
  }

  /** The stamp that a client sends if it has read everything. */
  lastSeen(key: number): Stamp | undefined {
    return this.floorOf({
      key,
      parts: this.ownership.partsOf(key, "ALL", undefined),
      held: this.historyOf(key).held,
    });
  }

  private isLate(key: number, stamp: Stamp): boolean {
    const isOf = (late: Vanishing) => late.isLate && late.stamp !== undefined && compareStamps(late.stamp, stamp) === 0;
    return [...this.historyOf(key).vanishings].some(isOf);
  }

  /** Whether the tombstone that a read had to see may have been collected. */
  private mayBeForgotten(opStart: OperationStart): boolean {
    const { key } = opStart;
    const floor = this.floorOf(opStart);
    const floorMs = (floor?.timeUs ?? 0) / 1000;
    return [...this.historyOf(key).vanishings].some(
      ({ atMs, stamp }) =>
        this.forgets(atMs) && (stamp === undefined ? atMs + ATTEMPT_MS_MAX >= floorMs : !isBelow(stamp, floor)),
    );
  }

  /** The highest stamp that an operation must see. A disk may be lost while it runs, so only its response can tell. */
  private floorOf(opStart: Pick<OperationStart, "key" | "parts" | "held">): Stamp | undefined {
    const { key, parts } = opStart;
    let floor: Stamp | undefined;
    for (const held of this.promisedTo(opStart))
      if (this.ownership.mustMeet(key, [held], parts)) floor = later(floor, held.stamp);
    return floor;
  }

  /** The stamps that an operation's replicas have in common with earlier operations, unless a fault excuses them. */
  private promisedTo({ key, parts, held }: Pick<OperationStart, "key" | "parts" | "held">): Held[] {
    return held.filter((each) => this.ownership.overlap(key, [each], parts));
  }

  /** Like `floorOf`, and counts the check of the highest stamp that was promised. */
  private countedFloorOf(opStart: OperationStart, isExcused = false): Stamp | undefined {
    const floor = this.floorOf(opStart);
    const [top] = this.promisedTo(opStart).sort((a, b) => compareStamps(b.stamp, a.stamp) || b.count - a.count);
    if (top === undefined) return floor;
    const check = top.count === 0 ? "hinted" : this.ownership.isMajority(opStart.key, top) ? "majority" : "minority";
    this.checks.count(check, isExcused || isBelow(floor, top.stamp));
    return floor;
  }

  private onHeld({ key, parts }: OperationStart, stamp: Stamp): void {
    const history = this.historyOf(key);
    for (const part of parts) {
      const held = { ...part, stamp };
      if (history.held.some((known) => implies(known, held))) continue;
      history.held = [...history.held.filter((known) => !implies(held, known)), held];
    }
  }

  // biome-ignore lint/complexity/noExcessiveCognitiveComplexity: This function is older than the limit.
  private onValue(opStart: OperationStart, stamp: Stamp, id: string, value: string): void {
    const { values, deletedMs, attempted, expiring } = this.historyOf(opStart.key);
    // The stamp that a delete has returned may turn out to be that of a value which had expired by then.
    const expiry = expiring.get(value);
    if (expiry !== undefined && deletedMs.has(id) && this.earliestMs(expiry) <= (deletedMs.get(id) as number)) {
      values.delete(id);
      deletedMs.delete(id);
    }
    const known = values.get(id);
    this.checks.count("origin");
    this.countExpiry(expiry ?? expiring.get(known ?? GONE));
    if (value !== GONE || !this.cleared.has(opStart.key)) {
      // A delete of what its client has seen takes its stamp from a context, and two keys may have the same context.
      const isShared = (this.stamped.get(id) ?? opStart.key) !== opStart.key && !this.isLate(opStart.key, stamp);
      if (isShared) this.violate(opStart, "two keys have one stamp", stamp);
      this.stamped.set(id, opStart.key);
    }
    if (value !== GONE && (attempted.get(value) ?? 0) < 1)
      this.violate(opStart, `read what nobody wrote: ${value}`, stamp);
    if (known === undefined) {
      this.onNewStamp(opStart, stamp, value);
      const isDelete = value === GONE && opStart.name.startsWith("delete");
      if (value !== GONE || isDelete) values.set(id, value);
      if (isDelete) deletedMs.set(id, this.time.nowMs());
    } else if (known !== value && !(value === GONE && expiring.has(known))) {
      this.violate(opStart, `one stamp has two values: ${known} and ${value}`, stamp);
    } else if (known !== value && this.time.nowMs() < this.earliestMs(expiring.get(known) as Expiry)) {
      this.violate(opStart, `gone before its time: ${known}`, stamp);
    }
    if (expiry !== undefined && opStart.atMs > expiry.byMs + this.time.offMs(opStart.atMs))
      this.violate(opStart, `read after its time: ${value}`, stamp);
  }

  /** The true time from which some clock may have taken a value for expired. */
  private earliestMs({ sinceMs, fromMs }: Expiry): number {
    return fromMs - this.time.offMs(sinceMs);
  }

  private countExpiry(expiry: Expiry | undefined): void {
    if (expiry === undefined) return;
    const nowMs = this.time.nowMs();
    this.checks.count("expiry", nowMs >= this.earliestMs(expiry) && nowMs <= expiry.byMs + this.time.offMs(nowMs));
  }

  /**
   * A value that has expired by one clock must not come back by the same clock. `judged`: the stamp and the judge. A
   * range decides on its first cells before it has read the last, so only values that had expired before it began
   * count.
   */
  private onJudged(opStart: OperationStart, stamp: Stamp, value: string, judged: string): void {
    const { expired } = this.historyOf(opStart.key);
    const foundTick = expired.get(judged);
    if (value === GONE) expired.set(judged, foundTick ?? this.tick);
    else if (foundTick !== undefined && foundTick < opStart.tick) {
      this.violate(opStart, `read what had expired: ${value}`, stamp);
    }
  }

  private violate(opStart: OperationStart, what: string, stamp: Stamp | undefined): void {
    this.violations.push(
      `${opStart.name}: ${what} (${textOf(stamp)}, expected at least ${textOf(this.floorOf(opStart))})`,
    );
  }

  private historyOf(key: number): KeyHistory {
    const known = this.keys.get(key);
    if (known !== undefined) return known;
    const sets = { values: new Map(), attempted: new Map<string, number>(), expiring: new Map<string, Expiry>() };
    const history = {
      held: [],
      deletedMs: new Map<string, number>(),
      completed: new Map<string, CompletedWrite>(),
      retried: new Set<CompletedWrite>(),
      written: [],
      ...sets,
      vanishings: new Set<Vanishing>(),
      expired: new Map<string, number>(),
    };
    this.keys.set(key, history);
    return history;
  }
}

/** Whether every read that must see `b` must see `a`, which is no lower. */
function implies(a: Held, b: Held): boolean {
  return a.among === b.among && a.count === b.count && (a.era ?? 0) >= (b.era ?? 0) && !isBelow(a.stamp, b.stamp);
}

function later(a: Stamp | undefined, b: Stamp | undefined): Stamp | undefined {
  return isBelow(a, b) ? b : a;
}

export function isBelow(a: Stamp | undefined, b: Stamp | undefined): boolean {
  return b !== undefined && (a === undefined || compareStamps(a, b) < 0);
}

function idOf({ timeUs, actor }: Stamp): string {
  return `${timeUs}/${actor.toString(16)}`;
}

function textOf(stamp: Stamp | undefined): string {
  return stamp === undefined ? "nothing" : `${stamp.timeUs} by ${stamp.actor.toString(16)}`;
}
