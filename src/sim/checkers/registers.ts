/**
 * The checker of registers: it compares every answer with what earlier answers have promised.
 *
 * For each key it keeps, per number of owners, the highest stamp that so many are known to store: among all owners
 * and in each datacenter. A read of R of N owners must see every stamp that more than N - R of them stored when the
 * read began (R + W > N: Gifford 1979), whether a write or an earlier read has put it there (monotonic reads). An
 * acknowledged write must also have a higher stamp than these, and than all stamps in its context. A stamp belongs to
 * one write of one key, and a value that is read was written by a client.
 */

import type { Level } from "../../core/config/limits.js";
import { type Context, lastStampOf } from "../../core/crdt/causal-context.js";
import type { View } from "../../core/crdt/lattice.js";
import { CLIENT, CLOCKS_DIFFER_MS, compareStamps, type Stamp, stampAfter } from "../../core/crdt/stamp.js";
import type { ModelWorld } from "./model.js";
import { ALL, type OwnerCount, type Owners } from "./owners.js";

/** The state of the checker when an operation began. */
export interface Ticket {
  readonly key: number;
  readonly name: string;
  /** How many owners answer at the operation's level, per datacenter. */
  readonly parts: readonly OwnerCount[];
  readonly floor: Stamp | undefined;
  /** The number of operations that had begun. */
  readonly turn: number;
  /** The true time when the operation began. */
  readonly atMs: number;
}

/** When a value may expire at the earliest, and must have expired at the latest, in true time. */
interface Expiry {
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
}

interface KeyHistory {
  /** For each datacenter and number of owners, the highest stamp that so many are known to store. */
  readonly held: ReadonlyMap<string, (Stamp | undefined)[]>;
  readonly values: Map<string, string>;
  /** For the stamps that are known only from deletes, the true time at which each was first seen. */
  readonly deletedMs: Map<string, number>;
  /** The values whose clients were answered, with the turn of the answer. */
  readonly answered: Map<string, number>;
  /** The acknowledged writes, with the turn in which each began. */
  readonly written: { readonly stamp: Stamp; readonly turn: number }[];
  /** For each value, the number of tries that were not refused. */
  readonly attempted: Map<string, number>;
  /** Deletes and expiring writes that may have happened. */
  readonly vanishings: Set<Vanishing>;
  /** Values that expire. */
  readonly expiring: Map<string, Expiry>;
  /** For each stamp and judge, the turn in which the value was first found to have expired. */
  readonly expired: Map<string, number>;
}

/** How much later than its attempt a write may be stamped: its deadline, and the error of clocks. */
const ATTEMPT_MS_MAX = 3000;

const GONE = "-";

/** The time of a run whose clocks may be off by any amount. */
const UNTIMED = { nowMs: () => 0, clocksOffMs: Number.POSITIVE_INFINITY };

export class Checker {
  readonly violations: string[] = [];
  /** The cells that a clear may have reached. Its one stamp is that of all their tombstones, and outlasts later ones. */
  readonly cleared = new Set<number>();
  private readonly keys = new Map<number, KeyHistory>();
  /** The key that each stamp belongs to; and the stamps of acknowledged puts. */
  private readonly stamped = new Map<string, number>();
  private readonly acknowledged = new Set<string>();
  private turn = 0;

  /**
   * `forgets`: whether the tombstone of a delete at that true time may have been collected. Older values must not
   * come back even then. `time`: the clock for expiry.
   */
  constructor(
    readonly owners: Owners,
    private readonly forgets: (atMs: number) => boolean = () => false,
    private readonly time: Pick<ModelWorld, "nowMs" | "clocksOffMs"> = UNTIMED,
  ) {}

  /** Begins an operation that a node of `datacenter` coordinates. */
  begin(key: number, name: string, level: Level, datacenter?: string): Ticket {
    const parts = this.owners.partsOf(key, level, datacenter);
    return { key, name, parts, floor: this.floorOf(key, parts), turn: ++this.turn, atMs: this.time.nowMs() };
  }

  /**
   * The ticket of a repeated write. Its stamp must be above all stamps that were stored when the client began the call,
   * not when it repeated it: the nodes of the two tries may be in two datacenters, which know of different writes.
   */
  repeated(ticket: Ticket, first: Ticket): Ticket {
    const floor = isBelow(first.floor, ticket.floor) ? first.floor : ticket.floor;
    return { ...ticket, floor, turn: first.turn, atMs: first.atMs };
  }

  /** A value is about to be written; from now on reads may return it. */
  onAttempt(key: number, value: string, expiresAtMs: number | undefined): void {
    const history = this.historyOf(key);
    history.attempted.set(value, (history.attempted.get(value) ?? 0) + 1);
    if (expiresAtMs === undefined) return;
    const { clocksOffMs } = this.time;
    const { fromMs, byMs } = history.expiring.get(value) ?? { fromMs: Number.POSITIVE_INFINITY, byMs: 0 };
    // Each try has an expiry time of its own.
    history.expiring.set(value, {
      fromMs: Math.min(fromMs, expiresAtMs - clocksOffMs),
      byMs: Math.max(byMs, expiresAtMs + clocksOffMs),
    });
  }

  /**
   * A delete, or a value that expires, is about to be written. With `seen` the delete covers only what its client has
   * read.
   */
  onVanish(key: number, atMs: number, seen?: Stamp): Vanishing {
    const vanishing = { atMs, stamp: seen && stampAfter(seen), isLate: seen !== undefined };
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
  onAbsent(ticket: Ticket): boolean {
    const { floor } = ticket;
    if (floor === undefined) return false;
    const isGone = [...this.historyOf(ticket.key).vanishings].some(
      ({ stamp }) => stamp === undefined || !isBelow(stamp, floor),
    );
    if (!isGone) this.violate(ticket, "passed over what was held", undefined);
    return true;
  }

  /** Records an acknowledged write. `seen` is the context that the write carried. */
  onWritten(ticket: Ticket, value: string | undefined, context: Context, seen: Context): void {
    const stamp = lastStampOf(context) as Stamp;
    const id = idOf(stamp);
    // A repeated write that found a newer one has no stamp of its own, only one right below that.
    if (stamp.actor !== CLIENT) {
      this.onValue(ticket, stamp, id, value ?? GONE);
      // A repeated delete is answered with the stamp of whichever delete or expired value it finds.
      if (value !== undefined) {
        if (this.acknowledged.has(id)) this.violate(ticket, "two writes have one stamp", stamp);
        this.acknowledged.add(id);
      }
      if (!isBelow(lastStampOf(seen), stamp)) this.violate(ticket, "acknowledged below its own context", stamp);
    }
    if (isBelow(stamp, ticket.floor)) this.violate(ticket, "acknowledged below what was there", stamp);
    const { answered, written } = this.historyOf(ticket.key);
    if (value !== undefined) answered.set(value, this.turn);
    written.push({ stamp, turn: ticket.turn });
    this.onHeld(ticket, stamp);
  }

  /** Records an acknowledged clear of one cell. `asked` is the ticket of its question to the owners, if that must see all. */
  onCleared(ticket: Ticket, stamp: Stamp, asked: Ticket | undefined): void {
    if (asked !== undefined && isBelow(stamp, asked.floor)) this.violate(asked, "cleared below what was there", stamp);
    this.onHeld(ticket, stamp);
  }

  /**
   * Checks a new stamp. A write that comes late must not be stamped above what was written after its client had been
   * answered.
   */
  private onNewStamp(ticket: Ticket, stamp: Stamp, value: string): void {
    // A node cannot know that a request is late if its clock is behind.
    if (this.time.clocksOffMs > CLOCKS_DIFFER_MS) return;
    const { answered, written } = this.historyOf(ticket.key);
    const endedIn = answered.get(value) ?? Number.POSITIVE_INFINITY;
    if (written.some((later) => later.turn > endedIn && isBelow(later.stamp, stamp)))
      this.violate(ticket, `came back above a later write: ${value}`, stamp);
  }

  /**
   * A delete of what its client had read was acknowledged. Its stamp comes directly after that, so that every later
   * write wins.
   */
  onTaken(ticket: Ticket, context: Context, seen: Context): void {
    const stamp = lastStampOf(context) as Stamp;
    const isExact = compareStamps(stamp, stampAfter(lastStampOf(seen) as Stamp)) === 0;
    if (!isExact) this.violate(ticket, "deleted more than it had seen", stamp);
    this.onValue(ticket, stamp, idOf(stamp), GONE);
    this.onHeld(ticket, stamp);
  }

  /**
   * Checks the answer to a read. With `isRepaired`, replicas that were behind were repaired before the answer, so
   * enough owners store the value now. `judge` is the process that decided what has expired, if its clock does not go
   * back.
   */
  onRead(ticket: Ticket, { contents, context }: View, isRepaired: boolean, judge?: string): void {
    const stamp = lastStampOf(context);
    const mayBeMark = contents.length === 0 && this.cleared.has(ticket.key);
    const isForgotten =
      (stamp === undefined || mayBeMark || this.isLate(ticket.key, stamp)) && this.mayBeForgotten(ticket);
    if (isBelow(stamp, ticket.floor) && !isForgotten) this.violate(ticket, "read less than was held", stamp);
    if (stamp === undefined) return;
    const [content] = contents;
    const value = content === undefined ? GONE : Buffer.from(content.value).toString();
    const id = idOf(stamp);
    this.onValue(ticket, stamp, id, value);
    if (judge !== undefined) this.onJudged(ticket, stamp, value, `${id} ${judge}`);
    if (isRepaired) this.onHeld(ticket, stamp);
  }

  /** See `Owners.areHintsDelivered`. */
  onHintsDelivered(): void {
    for (const key of this.keys.keys()) {
      const held = this.heldAmong(key, ALL);
      const { number } = this.owners;
      held[number] = later(held[number], held[0]);
    }
  }

  /** The stamp that a client sends if it has read everything. */
  lastSeen(key: number): Stamp | undefined {
    return this.floorOf(key, [{ among: ALL, count: this.owners.number }]);
  }

  private isLate(key: number, stamp: Stamp): boolean {
    const isOf = (late: Vanishing) => late.isLate && late.stamp !== undefined && compareStamps(late.stamp, stamp) === 0;
    return [...this.historyOf(key).vanishings].some(isOf);
  }

  /** Whether the tombstone that a read had to see may have been collected. */
  private mayBeForgotten({ key, floor }: Ticket): boolean {
    const floorMs = (floor?.timeUs ?? 0) / 1000;
    return [...this.historyOf(key).vanishings].some(
      ({ atMs, stamp }) =>
        this.forgets(atMs) && (stamp === undefined ? atMs + ATTEMPT_MS_MAX >= floorMs : !isBelow(stamp, floor)),
    );
  }

  /** The highest stamp that a read of these owners must see. */
  private floorOf(key: number, parts: readonly OwnerCount[]): Stamp | undefined {
    let floor: Stamp | undefined;
    for (const part of parts) {
      const held = this.heldAmong(key, part.among);
      const least = this.owners.leastHolders(key, part);
      if (least === undefined) continue;
      for (let holders = least; holders < held.length; holders++) floor = later(floor, held[holders]);
    }
    return floor;
  }

  private onHeld({ key, parts }: Ticket, stamp: Stamp): void {
    for (const { among, count } of parts) {
      const held = this.heldAmong(key, among);
      held[count] = later(held[count], stamp);
    }
  }

  private heldAmong(key: number, among: string): (Stamp | undefined)[] {
    return this.historyOf(key).held.get(among) as (Stamp | undefined)[];
  }

  private onValue(ticket: Ticket, stamp: Stamp, id: string, value: string): void {
    const { values, deletedMs, attempted, expiring } = this.historyOf(ticket.key);
    // The stamp that a delete was answered with may turn out to be that of a value which had expired by then.
    const expiry = expiring.get(value);
    if (expiry !== undefined && deletedMs.has(id) && expiry.fromMs <= (deletedMs.get(id) as number)) {
      values.delete(id);
      deletedMs.delete(id);
    }
    const known = values.get(id);
    if (value !== GONE || !this.cleared.has(ticket.key)) {
      // A delete of what its client has seen takes its stamp from a context, and two keys may have the same context.
      const isShared = (this.stamped.get(id) ?? ticket.key) !== ticket.key && !this.isLate(ticket.key, stamp);
      if (isShared) this.violate(ticket, "two keys have one stamp", stamp);
      this.stamped.set(id, ticket.key);
    }
    if (value !== GONE && (attempted.get(value) ?? 0) < 1)
      this.violate(ticket, `read what nobody wrote: ${value}`, stamp);
    if (known === undefined) {
      this.onNewStamp(ticket, stamp, value);
      const isDelete = value === GONE && ticket.name.startsWith("delete");
      if (value !== GONE || isDelete) values.set(id, value);
      if (isDelete) deletedMs.set(id, this.time.nowMs());
    } else if (known !== value && !(value === GONE && expiring.has(known))) {
      this.violate(ticket, `one stamp has two values: ${known} and ${value}`, stamp);
    } else if (known !== value && this.time.nowMs() < (expiring.get(known) as Expiry).fromMs) {
      this.violate(ticket, `gone before its time: ${known}`, stamp);
    }
    if (ticket.atMs > (expiry?.byMs ?? Number.POSITIVE_INFINITY))
      this.violate(ticket, `read after its time: ${value}`, stamp);
  }

  /**
   * A value that has expired by one clock must not come back by the same clock. `judged`: the stamp and the judge. A
   * range decides on its first cells before it has read the last, so only values that had expired before it began
   * count.
   */
  private onJudged(ticket: Ticket, stamp: Stamp, value: string, judged: string): void {
    const { expired } = this.historyOf(ticket.key);
    const foundTurn = expired.get(judged);
    if (value === GONE) expired.set(judged, foundTurn ?? this.turn);
    else if (foundTurn !== undefined && foundTurn < ticket.turn) {
      this.violate(ticket, `read what had expired: ${value}`, stamp);
    }
  }

  private violate(ticket: Ticket, what: string, stamp: Stamp | undefined): void {
    this.violations.push(`${ticket.name}: ${what} (${textOf(stamp)}, expected at least ${textOf(ticket.floor)})`);
  }

  private historyOf(key: number): KeyHistory {
    const known = this.keys.get(key);
    if (known !== undefined) return known;
    const held = new Map([...this.owners.groupsOf(key).keys()].map((among) => [among, []]));
    const sets = { values: new Map(), attempted: new Map<string, number>(), expiring: new Map<string, Expiry>() };
    const history = {
      held,
      deletedMs: new Map<string, number>(),
      answered: new Map<string, number>(),
      written: [],
      ...sets,
      vanishings: new Set<Vanishing>(),
      expired: new Map<string, number>(),
    };
    this.keys.set(key, history);
    return history;
  }
}

function later(a: Stamp | undefined, b: Stamp | undefined): Stamp | undefined {
  return isBelow(a, b) ? b : a;
}

function isBelow(a: Stamp | undefined, b: Stamp | undefined): boolean {
  return b !== undefined && (a === undefined || compareStamps(a, b) < 0);
}

function idOf({ timeUs, actor }: Stamp): string {
  return `${timeUs}/${actor.toString(16)}`;
}

function textOf(stamp: Stamp | undefined): string {
  return stamp === undefined ? "nothing" : `${stamp.timeUs} by ${stamp.actor.toString(16)}`;
}
