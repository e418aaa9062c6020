/**
 * What a user may rely on in one bucket, at each consistency level and in sessions.
 *
 * A *slot* is whatever holds one value: a register, a cell, a field, an element, or one bit of a counter (see entries.ts).
 * Its name ends with a slash, and a delete covers all slots whose names begin with its scope. So the delete of a key, the
 * clear of a row and the drop of the bucket are writes like any other, and generations need no rule of their own.
 *
 * - A request must *meet* an acknowledged write if their levels overlap, if its session has made or read that write, or
 *   if a read has returned the write, and both are at majorities that overlap. So a local request need not meet the
 *   local writes of another datacenter.
 * - A write replaces those that it must meet. A read cannot find what was replaced by a write that the read must meet.
 * - Across a *risk*, such as the loss of a disk, a request that waits for a single replica promises nothing. Neither
 *   does a local one during a drop, of which its datacenter may not have heard.
 * - A counter, set or map expires no later than one of its changes since its last delete allows (docs/types.md).
 * - A refused write changes nothing.
 * - A write with an unknown outcome never ends, because it may arrive late.
 */
import { MurmurError } from "../../../../src/client/client.js";
import { levelsOverlap, type Reach } from "./levels.js";

export const NEVER = Number.POSITIVE_INFINITY;
/** The scope of all slots. */
export const WHOLE_BUCKET = "";

export interface Entry {
  readonly value: number;
  /** `NEVER` if the value does not expire; undefined if the answer does not tell. */
  readonly expiresAtMs?: number | undefined;
  /** Whether it is a part of a counter, a set or a map, whose other changes may extend its life. */
  readonly isExtensible?: boolean;
}

/** What a read has found, by slot. */
export type Entries = ReadonlyMap<string, Entry>;

export interface Effect extends Pick<Entry, "isExtensible"> {
  readonly scope: string;
  /** A delete has none. */
  readonly value?: number;
  /** Without one, the ttl of the bucket applies. `any` is for an expiry that the model does not know. */
  readonly ttlMs?: number | "any" | undefined;
}

export interface Period {
  readonly beganMs: number;
  endedMs: number;
}

/** What a request has asked for. */
export interface Terms extends Reach {
  readonly session?: { readonly id: number; readonly remember: "all" | "writes" } | undefined;
  /** A drop replaces all earlier writes, and all later ones replace it, whatever their levels are. */
  readonly isDrop?: boolean;
}

type Request = Period & Terms;

interface Write extends Effect, Period, Terms {
  isAcknowledged: boolean;
  /** The first read of each kind that has returned the write. */
  reads?: Map<string, Request>;
}

interface Risk extends Period {
  readonly kind: "loss" | "drop";
}

const EMPTY: Write = { scope: WHOLE_BUCKET, beganMs: -NEVER, endedMs: -NEVER, isAcknowledged: true, isDrop: true };

/** The time of day, without the jumps of a clock that is set. */
export function nowMs(): number {
  return performance.timeOrigin + performance.now();
}

export class Model {
  private writes: Write[] = [EMPTY];
  private readonly written = new Set<string>();
  /** The periods in which a node may have given each ttl to new values. They overlap while the ttl changes. */
  private readonly ttls: (Period & { readonly ttlMs: number })[] = [];
  private readonly risks: Risk[] = [];

  constructor(
    /** How far the nodes' clocks may be off. */
    readonly slackMs: number,
    private readonly now: () => number = nowMs,
  ) {}

  /** A model for the reads up to now, which no later write or restore changes. */
  copy(): Model {
    const copy = new Model(this.slackMs, this.now);
    copy.writes = this.writes.map((write) => ({ ...write }));
    copy.ttls.push(...this.ttls);
    copy.risks.push(...this.risks);
    return copy;
  }

  /** All keys that may ever have had a value. */
  keys(): string[] {
    return [...this.written];
  }

  /** Notes what `send` does, and passes on its error. */
  async write(effects: readonly Effect[], send: () => Promise<unknown>, terms: Terms = {}): Promise<void> {
    const begun = { ...terms, beganMs: this.now(), endedMs: NEVER, isAcknowledged: false };
    const writes = effects.map((effect) => ({ ...effect, ...begun }));
    this.writes.push(...writes);
    for (const { scope, value } of effects) if (value !== undefined) this.written.add(keyOf(scope));
    try {
      await send();
      for (const write of writes) Object.assign(write, { endedMs: this.now(), isAcknowledged: true });
    } catch (error) {
      const isRefused = error instanceof MurmurError && !error.mayHaveApplied;
      if (isRefused) this.writes = this.writes.filter((write) => !writes.includes(write));
      throw error;
    }
  }

  /** Notes the values that a read has returned, as far as each can only be from one write. */
  onRead(found: Entries, read: Request): void {
    const session = read.session?.remember === "all" ? read.session : undefined;
    if ((read.strength === "ONE" && session === undefined) || this.isLocalDuringDrop(read)) return;

    const kind = `${read.strength} ${read.local?.datacenter} ${session?.id}`;
    for (const [slot, { value }] of found) {
      const [write, ...others] = this.possibleIn(slot, read).filter((each) => each.value === value);
      if (write === undefined || others.length > 0 || write.endedMs >= read.beganMs) continue;
      write.reads ??= new Map();
      write.reads.getOrInsert(kind, { ...read, session });
    }
  }

  /** From now on a single replica may lose what it has, or serve a dropped bucket. Call the result when that is over. */
  beginRisk(kind: Risk["kind"]): () => void {
    const risk = { kind, beganMs: this.now(), endedMs: NEVER };
    this.risks.push(risk);
    return () => {
      risk.endedMs = this.now();
    };
  }

  /** From now on new values may get this ttl. Call the result when no node gives them an earlier one any more. */
  beginTtl(ttlMs: number): () => void {
    const earlier = this.ttls.filter(({ endedMs }) => endedMs === NEVER);
    this.ttls.push({ ttlMs, beganMs: this.now(), endedMs: NEVER });
    return () => {
      for (const period of earlier) period.endedMs = Math.min(period.endedMs, this.now());
    };
  }

  /** Goes back to a backup that was made in this period. It may or may not have the writes that were under way. */
  rewind({ beganMs, endedMs }: Period): void {
    this.writes = this.writes.filter((write) => write.beganMs <= endedMs);
    for (const write of this.writes) if (write.endedMs >= beganMs) write.isAcknowledged = false;
  }

  /** Takes a read of the whole bucket as the truth. Only writes with an unknown outcome may still change it. */
  settle(found: Entries, read: Period): void {
    const unknown = this.writes.filter(({ endedMs }) => endedMs === NEVER);
    const settled = effectsOf(found, read.beganMs).map((effect) => ({ ...effect, ...read, isAcknowledged: true }));
    this.writes = [EMPTY, ...unknown, ...settled];
  }

  /**
   * Why a read in this period cannot have found these entries; undefined if it can. The read covers the slots of `scope`.
   * Without one it may miss any, as the query of an index does.
   */
  faultOf(found: Entries, read: Request, scope?: string): string | undefined {
    const isRead = (write: Write) => scope !== undefined && write.value !== undefined && write.scope.startsWith(scope);
    for (const slot of new Set([...found.keys(), ...this.writes.filter(isRead).map((write) => write.scope)])) {
      const entry = found.get(slot);
      const possible = this.possibleIn(slot, read);
      if (possible.some((write) => this.explains(write, entry, read))) continue;
      const shown = possible.map((write) => this.show(write, read)).join("; ");
      return `${slot} has ${showEntry(entry, read.beganMs)}, but may only have: ${shown}`;
    }

    const extensible = [...found].filter(([, { isExtensible }]) => isExtensible);
    for (const [key, entry] of new Map(extensible.map(([slot, entry]) => [keyOf(slot), entry]))) {
      if (entry.expiresAtMs === undefined || this.mayLiveUntil(key, entry.expiresAtMs, read)) continue;
      return `${key} has ${showEntry(entry, read.beganMs)}, but no change has extended it so far`;
    }
    return undefined;
  }

  private possibleIn(slot: string, read: Request): Write[] {
    const covers = ({ scope, value }: Write) => (value === undefined ? slot.startsWith(scope) : slot === scope);
    const writes = this.writes.filter((write) => covers(write) && write.beganMs <= read.endedMs);
    const met = writes.filter((write) => write.isAcknowledged && this.mustMeet(read, write)).reverse();
    return writes.filter((write) => !met.some((later) => this.replaces(later, write)));
  }

  private replaces(later: Write, write: Write): boolean {
    if (later.isDrop || write.isDrop) return write.endedMs < later.beganMs;
    // The level of a write says how many replicas store it. What it reads first may come from only a majority.
    return this.mustMeet(later.strength === "ALL" ? { ...later, strength: "EACH" } : later, write);
  }

  private mustMeet(request: Request, write: Write): boolean {
    if (write.endedMs >= request.beganMs || this.isAtRisk(request, write)) return false;
    if (levelsOverlap(request, write)) return true;

    const isOwn = ({ session }: Terms) => session !== undefined && session.id === request.session?.id;
    const isOnMajority = (read: Request) =>
      read.strength !== "ONE" && request.strength !== "ONE" && levelsOverlap(read, request);
    const isBinding = (read: Request) => read.endedMs < request.beganMs && (isOwn(read) || isOnMajority(read));
    return isOwn(write) || (write.reads?.values().some(isBinding) ?? false);
  }

  private isAtRisk(request: Request, write: Write): boolean {
    if (this.isLocalDuringDrop(request) || this.isLocalDuringDrop(write)) return true;
    const both = { beganMs: write.beganMs, endedMs: request.endedMs };
    const isWeak = request.strength === "ONE" || write.strength === "ONE";
    const isAlone = isAtOneReplica(request) || isAtOneReplica(write);
    return isAlone && this.risks.some((risk) => (isWeak || risk.kind === "loss") && overlap(risk, both));
  }

  private isLocalDuringDrop(request: Request): boolean {
    return request.local !== undefined && this.risks.some((risk) => risk.kind === "drop" && overlap(risk, request));
  }

  private explains(write: Write, entry: Entry | undefined, read: Period): boolean {
    if (write.value === undefined || write.ttlMs === "any") return write.value === entry?.value;
    const now = this.now();
    return this.ttlsOf(write).some((ttlMs) => {
      if (namesNoExpiry(write, ttlMs)) return write.value === entry?.value;
      const earliestMs = write.beganMs + ttlMs - this.slackMs;
      // The end of a key that can be extended is left to `mayLiveUntil`.
      const latestMs = write.isExtensible ? NEVER : this.latestExpiryOf(write, ttlMs);
      if (entry === undefined) return earliestMs <= now;
      const { value, expiresAtMs = latestMs } = entry;
      return value === write.value && read.beganMs <= latestMs && earliestMs <= expiresAtMs && expiresAtMs <= latestMs;
    });
  }

  /** Whether some change can have given a counter, set or map this expiry, or a later one. */
  private mayLiveUntil(key: string, expiresAtMs: number, read: Request): boolean {
    const scope = `${key}/`;
    const begun = this.writes.filter((write) => write.beganMs <= read.endedMs);
    const changes = begun.filter((write) => write.scope.startsWith(scope) && write.scope !== scope);
    const deletes = begun.filter((write) => write.value === undefined && scope.startsWith(write.scope));

    // A change beside a delete may carry the expiry on. A rewind is one call that deletes, and then changes.
    const endsLife = (write: Write) => {
      const isOfSameCall = (change: Write) => change.beganMs === write.beganMs;
      const isOrdered = (change: Write) => this.replaces(write, change) || this.replaces(change, write);
      // A delete of many keys lists them first, and so may leave an empty set with its expiry.
      const findsKey = write.isDrop || write.scope === scope || changes.some(isOfSameCall);
      return findsKey && this.mustMeet(read, write) && changes.every((each) => isOfSameCall(each) || isOrdered(each));
    };
    const end = deletes.findLast((write) => write.isAcknowledged && endsLife(write));

    const removals = [...deletes, ...changes.filter(({ value }) => value === undefined)];
    const isCreatedBefore = (change: Write) => (earlier: Write) =>
      earlier.isAcknowledged &&
      earlier.value !== undefined &&
      this.replaces(change, earlier) &&
      !removals.some((removal) => overlap(removal, { beganMs: earlier.beganMs, endedMs: change.endedMs }));
    const allows = (change: Write, ttlMs: number) =>
      namesNoExpiry(change, ttlMs)
        ? !changes.some(isCreatedBefore(change))
        : expiresAtMs <= this.latestExpiryOf(change, ttlMs);
    return changes
      .filter((change) => end === undefined || !this.replaces(end, change))
      .some((change) => change.ttlMs === "any" || this.ttlsOf(change).some((ttlMs) => allows(change, ttlMs)));
  }

  private latestExpiryOf(write: Write, ttlMs: number): number {
    return Math.min(write.endedMs, this.now()) + ttlMs + this.slackMs;
  }

  private ttlsOf(write: Write): number[] {
    if (typeof write.ttlMs === "number") return [write.ttlMs];
    return this.ttls.filter((period) => overlap(period, write)).map(({ ttlMs }) => ttlMs);
  }

  private show(write: Write, read: Period): string {
    const time = (ms: number) => (Number.isFinite(ms) ? `${Math.round(ms - read.beganMs)} ms` : "unknown");
    const ttl = write.ttlMs === "any" ? "any" : [...new Set(this.ttlsOf(write))].join(" or ");
    const what =
      write.value === undefined ? `nothing, by a delete of "${write.scope}"` : `${write.value} with ttl ${ttl}`;
    const level = [write.strength ?? "EACH", ...(write.local?.datacenter ? [write.local.datacenter] : [])].join(" in ");
    return `${what} (at ${level} from ${time(write.beganMs)} to ${time(write.endedMs)})`;
  }
}

/** The writes, beginning at `atMs`, that give these entries again, with their expiry. */
export function effectsOf(entries: Entries, atMs: number): Effect[] {
  return [...entries].map(([scope, { value, expiresAtMs, isExtensible = false }]) => {
    return { scope, value, isExtensible, ttlMs: expiresAtMs === undefined ? "any" : expiresAtMs - atMs };
  });
}

function keyOf(slot: string): string {
  return slot.split("/", 1)[0] as string;
}

/** Such a change of a counter, set or map keeps the expiry of its key, and makes a new key permanent. */
function namesNoExpiry(write: Write, ttlMs: number): boolean {
  return write.isExtensible === true && write.ttlMs === undefined && ttlMs === NEVER;
}

function isAtOneReplica({ strength, local }: Reach): boolean {
  return strength === "ONE" || local?.isAlone === true;
}

export function overlap(one: Period, other: Period): boolean {
  return one.beganMs <= other.endedMs && other.beganMs <= one.endedMs;
}

export function showEntry(entry: Entry | undefined, atMs: number): string {
  if (entry === undefined) return "nothing";
  const { value, expiresAtMs } = entry;
  return expiresAtMs === undefined ? `${value}` : `${value} with ${Math.round(expiresAtMs - atMs)} ms to live`;
}
