/**
 * The checker of registers: it compares every response with what earlier responses have promised.
 *
 * For each key it keeps, per number of replicas, the highest stamp that so many are known to store: among all replicas
 * and in each datacenter. A read of R of N replicas must see every stamp that more than N - R of them stored when the
 * read began (R + W > N: Gifford 1979), whether a write or an earlier read has put it there (monotonic reads). An
 * acknowledged write must also have a higher stamp than these, and than all stamps in its context. A stamp belongs to
 * one write of one key, and a value that is read was written by a client. The stamp with which a call ends is "at least
 * as high as any that another attempt of the call has, or can still get" (docs/internals/invariants.md).
 */

import type { Level } from "../../core/config/limits.js";
import type { WriteRequest } from "../../core/coordinator/requests.js";
import { type Context, lastStampOf } from "../../core/crdt/causal-context.js";
import type { View } from "../../core/crdt/lattice.js";
import { compareStamps, type Stamp, stampAfter } from "../../core/crdt/stamp.js";
import { Checks } from "./checks.js";
import type { Ownership, ReplicaCount } from "./ownership.js";

/** What is known about the clocks of a run. Arguments are true times, in milliseconds since 1970. */
export interface RunTime {
  nowMs(): number;
  /** The most by which a node's clock has differed from the true time since then. */
  offMs(sinceMs: number): number;
  /** The highest time that a stamp can have had then. */
  latestStampMs(atMs: number): number;
}

/** A stamp that so many replicas are known to store. */
interface Held extends ReplicaCount {
  readonly stamp: Stamp;
}

/** The state of the checker when an operation began. */
export interface OperationStart {
  readonly key: number;
  readonly name: string;
  /** How many replicas respond at the operation's level, per datacenter. */
  readonly parts: readonly ReplicaCount[];
  /** The stamps that earlier operations have left, in all datacenters. */
  readonly held: readonly Held[];
  /** Whether an earlier attempt of this write, which may have been applied, had the same stamp. */
  readonly isRetry?: boolean;
  readonly isSecondRound?: boolean;
  /** The number of operations that had begun. */
  readonly tick: number;
  /** The true time when the operation began. */
  readonly atMs: number;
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

interface KeyHistory {
  /** For each datacenter, era and number of replicas, the highest stamp that so many are known to store. */
  held: readonly Held[];
  readonly values: Map<string, string>;
  /** For each value whose call has succeeded, the stamp with which it has ended. */
  readonly completed: Map<string, Stamp>;
  /** Whether a retried call has ended since the last read. */
  hasRetried: boolean;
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

const GONE = "-";

/** The time of a run whose clocks may be off by any amount. */
const UNTIMED: RunTime = {
  nowMs: () => 0,
  offMs: () => Number.POSITIVE_INFINITY,
  latestStampMs: () => Number.POSITIVE_INFINITY,
};

export class Checker {
  readonly violations: string[] = [];
  readonly checks = new Checks();
  /** The cells that a clear may have reached. Its one stamp is that of all their tombstones, and outlasts later ones. */
  readonly cleared = new Set<number>();
  private readonly keys = new Map<number, KeyHistory>();
  /** The key that each stamp belongs to; and the stamps of acknowledged writes. */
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
   * The start of an attempt of a write. Its stamp must be above the stamps that its own replicas had when the client began the
   * call. The first try may have been in another datacenter, which knows of other writes.
   */
  repeated(opStart: OperationStart, { held, tick, atMs }: OperationStart, sent?: WriteRequest): OperationStart {
    const isRetry = sent?.attempt?.repeatedMs !== undefined;
    return { ...opStart, held, tick, atMs, isRetry, isSecondRound: sent?.callStamp?.isSecond === true };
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
    this.onValue(opStart, stamp, id, value ?? GONE);
    if (this.acknowledged.has(id)) this.violate(opStart, "two writes have one stamp", stamp);
    this.acknowledged.add(id);
    if (lastStampOf(seen) !== undefined) this.checks.count("aboveContext");
    if (!isBelow(lastStampOf(seen), stamp)) this.violate(opStart, "acknowledged below its own context", stamp);

    const floor = this.countedFloorOf(opStart);
    if (opStart.isSecondRound && floor !== undefined) this.checks.count("secondRound");
    if (isBelow(stamp, floor)) this.violate(opStart, "acknowledged below what was there", stamp);

    const history = this.historyOf(opStart.key);
    if (value !== undefined) history.completed.set(value, stamp);
    history.hasRetried ||= value !== undefined && opStart.isRetry === true;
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
    const [content] = contents;
    const value = content === undefined ? GONE : Buffer.from(content.value).toString().trimEnd();
    const id = idOf(stamp);
    this.onValue(opStart, stamp, id, value);
    const history = this.historyOf(opStart.key);
    const { values, expiring } = history;
    // An attempt that loses is never seen, so its check counts as made when a read could have shown it.
    if (history.hasRetried) this.checks.count("repeatedStamp");
    history.hasRetried = false;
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
    return this.historyOf(key).vanishings.values().some(isOf);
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

  private onValue(opStart: OperationStart, stamp: Stamp, id: string, value: string): void {
    const { values, completed, attempted, expiring } = this.historyOf(opStart.key);
    const expiry = expiring.get(value);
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
    if (isBelow(completed.get(value) ?? stamp, stamp))
      this.violate(opStart, `came back above the end of its call: ${value}`, stamp);
    if (known === undefined) {
      if (value !== GONE || opStart.name.startsWith("delete")) values.set(id, value);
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
    return this.keys.getOrInsertComputed(key, () => ({
      held: [],
      values: new Map(),
      completed: new Map(),
      hasRetried: false,
      attempted: new Map(),
      vanishings: new Set(),
      expiring: new Map(),
      expired: new Map(),
    }));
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
