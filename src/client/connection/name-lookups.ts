/**
 * Looks up the names of nodes so that those which do not resolve leave a thread to the application.
 *
 * Node.js runs two DNS lookups at a time for the whole process, and cannot cancel one. A name server may take seconds to
 * refuse a name, and behind a tunnel or a published port it knows none of the names that the nodes tell. So all
 * connections to a name share one running lookup, and doubtful names take turns at one thread.
 */

import dns, { type LookupOptions } from "node:dns";
import type { LookupFunction } from "node:net";
import { REAL_WORLD } from "../time/world.js";

/** A failure that takes this long has held a thread for long enough to matter. */
const SLOW_MS = 250;
/** After a slow failure, a learned name that has never resolved is left alone for this many times as long. */
const PAUSE_FACTOR = 10;
const PAUSE_MS_MAX = 60_000;
const NAMES_MAX = 1000;

/** What the earlier lookups of a name have shown. */
export interface NameHistory {
  hasResolved: boolean;
  /** The last lookup, if it has failed slowly. */
  slowFailure: { readonly error: Error; readonly pausedUntilMs: number } | undefined;
}

/** What to do for a connection to a name. `isLearned` is false if the application has given the address. */
export function lookupPlanOf(
  { hasResolved, slowFailure }: NameHistory,
  isLearned: boolean,
  nowMs: number,
): "at-once" | "in-turn" | "fail-again" {
  const isUnproven = isLearned && !hasResolved;
  if (slowFailure === undefined) return isUnproven ? "in-turn" : "at-once";
  return isUnproven && nowMs < slowFailure.pausedUntilMs ? "fail-again" : "in-turn";
}

interface Connection {
  readonly isLearned: boolean;
  /** Returns false once the connection has been given up. */
  readonly isWaiting: () => boolean;
  readonly onResult: Parameters<LookupFunction>[2];
}

class Name implements NameHistory {
  hasResolved = false;
  slowFailure: NameHistory["slowFailure"];
  isRunning = false;
  connections: Connection[] = [];

  constructor(
    readonly host: string,
    readonly options: LookupOptions,
  ) {}

  get isGiven(): boolean {
    return this.connections.some(({ isLearned }) => !isLearned);
  }

  dropAbandoned(): void {
    this.connections = this.connections.filter(({ isWaiting }) => isWaiting());
  }
}

export class NameLookups {
  private readonly names = new Map<string, Name>();
  /** The doubtful names that wait for their turn. */
  private readonly queue = new Set<Name>();
  private isTurnTaken = false;
  private wasLastTurnForGiven = false;

  constructor(
    private readonly lookup: LookupFunction,
    private readonly nowMs: () => number,
  ) {}

  /** The option `lookup` for one connection. */
  lookupFor(isLearned: boolean, isWaiting: () => boolean): LookupFunction {
    return (host, options, onResult) => {
      const name = this.nameOf(host, options);
      const plan = lookupPlanOf(name, isLearned, this.nowMs());
      if (plan === "fail-again") return process.nextTick(onResult, name.slowFailure?.error);

      name.dropAbandoned();
      name.connections.push({ isLearned, isWaiting, onResult });
      if (name.isRunning) return;
      if (plan === "at-once") return this.run(name);
      this.queue.add(name);
      this.beginTurn();
    };
  }

  private nameOf(host: string, options: LookupOptions): Name {
    // The options decide the form of the result.
    const key = `${host} ${JSON.stringify(options)}`;
    const name = this.names.get(key) ?? new Name(host, options);
    this.names.delete(key);
    this.names.set(key, name);
    const [leastRecent] = this.names.keys();
    if (this.names.size > NAMES_MAX) this.names.delete(leastRecent as string);
    return name;
  }

  private beginTurn(): void {
    if (this.isTurnTaken) return;
    // A lookup keeps the process alive, so none begins for a client that has been closed.
    for (const name of this.queue) {
      name.dropAbandoned();
      if (name.connections.length === 0) this.queue.delete(name);
    }

    // Given names go first, but only in every other turn, or two that never resolve would keep all others out.
    const waiting = [...this.queue];
    const next = waiting.find(({ isGiven }) => isGiven !== this.wasLastTurnForGiven) ?? waiting[0];
    if (next === undefined) return;
    this.wasLastTurnForGiven = next.isGiven;
    this.isTurnTaken = true;
    this.run(next, () => {
      this.isTurnTaken = false;
      this.beginTurn();
    });
  }

  private run(name: Name, onEnd?: () => void): void {
    const startedMs = this.nowMs();
    this.queue.delete(name);
    name.isRunning = true;
    this.lookup(name.host, name.options, (error, address, family) => {
      const endedMs = this.nowMs();
      const tookMs = endedMs - startedMs;
      const pausedUntilMs = endedMs + Math.min(PAUSE_MS_MAX, PAUSE_FACTOR * tookMs);
      name.isRunning = false;
      name.hasResolved ||= !error;
      name.slowFailure = error && tookMs >= SLOW_MS ? { error, pausedUntilMs } : undefined;

      onEnd?.();
      name.dropAbandoned();
      for (const { onResult } of name.connections.splice(0)) onResult(error, address, family);
    });
  }
}

/** All clients share it, as they share the threads. It reads `dns.lookup` each time, because DNS caches replace that. */
export const NAME_LOOKUPS: NameLookups = new NameLookups((...given) => dns.lookup(...given), REAL_WORLD.nowMs);
