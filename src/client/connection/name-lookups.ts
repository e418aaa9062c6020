/**
 * Looks up the names of nodes so that a slow lookup stalls neither the client nor the application.
 *
 * Node.js runs two DNS lookups at a time for the whole process, and cannot cancel one. A lookup may take seconds
 * because one packet is lost, or because the name server is always that slow to resolve or refuse the name. So all
 * connections to a name share one lookup, and once a lookup is slow, the name's further lookups take turns with those
 * of other doubtful names at one thread. The first of them is due at once, which makes up for a lost packet. A
 * connection that has waited too long for all that takes the name's last address.
 */

import dns, { type LookupOptions } from "node:dns";
import type { LookupFunction, Socket } from "node:net";
import { type ClientWorld, REAL_WORLD } from "../time/world.js";

/** A lookup that takes this long has held a thread for long enough to matter. */
const SLOW_MS = 250;
/** The address may have changed, so the last one is used only after a second lookup has had its time too. */
const OVERDUE_MS = 2 * SLOW_MS;
/** For how long the last address may be used. A client in use looks up its given names more often. */
const ADDRESS_LIFE_MS = 300_000;
/** After a slow failure, a learned name that has never resolved is left alone for this many times as long. */
const PAUSE_FACTOR = 10;
const PAUSE_MS_MAX = 60_000;
const NAMES_MAX = 1000;

type OnResult = Parameters<LookupFunction>[2];
type Result = Parameters<OnResult>;

interface LastLookup {
  readonly error: Error | null;
  readonly isSlow: boolean;
  /** The end of the pause after a failure, or of the life of the address. */
  readonly recentUntilMs: number;
}

/** What the earlier lookups of a name have shown. */
export interface NameHistory {
  hasResolved: boolean;
  last: LastLookup | undefined;
}

/** What to do for a connection to a name. `isLearned` is false if the application has given the address. */
export function lookupPlanOf(
  { hasResolved, last }: NameHistory,
  isLearned: boolean,
  nowMs: number,
): "at-once" | "in-turn" | "fail-again" {
  const isUnproven = isLearned && !hasResolved;
  if (!last?.isSlow) return isUnproven ? "in-turn" : "at-once";
  const isRecent = nowMs < last.recentUntilMs;
  if (last.error) return isUnproven && isRecent ? "fail-again" : "in-turn";
  // Without an address to fall back on, a given name that resolves must not wait behind names that do not.
  return isLearned || isRecent ? "in-turn" : "at-once";
}

class Name implements NameHistory {
  hasResolved = false;
  last: (LastLookup & { readonly result: Result }) | undefined;
  query: Query | undefined;

  constructor(
    readonly host: string,
    readonly options: LookupOptions,
  ) {}

  record(result: Result, tookMs: number, nowMs: number): void {
    const [error] = result;
    const recentMs = error ? Math.min(PAUSE_MS_MAX, PAUSE_FACTOR * tookMs) : ADDRESS_LIFE_MS;
    this.hasResolved ||= !error;
    this.last = { result, error, isSlow: tookMs >= SLOW_MS, recentUntilMs: nowMs + recentMs };
  }

  lastAddress(nowMs: number): Result | undefined {
    const { last } = this;
    return last !== undefined && !last.error && nowMs < last.recentUntilMs ? last.result : undefined;
  }
}

/** open: it may also be waiting for its address. failed: it was closed before anything had arrived on it. */
export type ConnectionState = "open" | "closed" | "failed";

/** The socket is undefined while it is being created. */
export function connectionStateOf(socket: Socket | undefined): ConnectionState {
  if (!socket?.destroyed) return "open";
  return socket.bytesRead > 0 ? "closed" : "failed";
}

interface Connection {
  readonly state: () => ConnectionState;
  readonly onResult: OnResult;
}

/** The wait of a name's connections for its next result. It has up to two lookups, and ends with the first result. */
class Query {
  connections: Connection[] = [];
  readonly cancelTimers: (() => void)[] = [];
  lookups = 0;
  isGiven = false;
  /** Whether the name is trusted to be quick, so that its first lookup needs no turn, and a slow one is a surprise. */
  isExpectedQuick = false;
  isSlow = false;
  isOverdue = false;
  /** The connections that have taken the last address. The result is needed for later ones, even if none waits yet. */
  readonly usersOfLast: Connection[] = [];

  constructor(readonly name: Name) {}

  /** If the last address has failed a connection, the name may have moved, and the others wait for the result. */
  get mayUseLast(): boolean {
    return this.isOverdue && !this.usersOfLast.some(({ state }) => state() === "failed");
  }

  /** Drops the connections that have been given up, and returns whether any is left. */
  isAwaited(): boolean {
    this.connections = this.takeConnections();
    return this.connections.length > 0;
  }

  takeConnections(): Connection[] {
    return this.connections.splice(0).filter(({ state }) => state() === "open");
  }
}

export class NameLookups {
  private readonly names = new Map<string, Name>();
  /** The queries that wait for their turn. */
  private readonly queue = new Set<Query>();
  private isTurnTaken = false;
  private wasLastTurnForGiven = false;

  constructor(
    private readonly lookup: LookupFunction,
    private readonly world: Pick<ClientWorld, "nowMs" | "afterIdle">,
  ) {}

  /** The option `lookup` for one connection. */
  lookupFor(isLearned: boolean, state: () => ConnectionState): LookupFunction {
    return (host, options, onResult) => {
      const name = this.nameOf(host, options);
      const plan = lookupPlanOf(name, isLearned, this.world.nowMs());
      if (plan === "fail-again") return process.nextTick(onResult, name.last?.error);

      const query = name.query ?? this.beginQuery(name);
      query.connections = query.takeConnections();
      query.connections.push({ state, onResult });
      query.isGiven ||= !isLearned;
      query.isExpectedQuick ||= plan === "at-once";
      this.advance(query);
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

  private beginQuery(name: Name): Query {
    name.query = new Query(name);
    this.markAfter(OVERDUE_MS, name.query, "isOverdue");
    return name.query;
  }

  private markAfter(delayMs: number, query: Query, mark: "isSlow" | "isOverdue"): void {
    const cancel = this.world.afterIdle(delayMs, () => {
      query[mark] = true;
      this.advance(query);
    });
    query.cancelTimers.push(cancel);
  }

  private endQuery(query: Query): void {
    query.name.query = undefined;
    this.queue.delete(query);
    for (const cancel of query.cancelTimers) cancel();
  }

  /** Does what is due when a connection has joined a query, or time has passed. */
  private advance(query: Query): void {
    const lastAddress = query.mayUseLast ? query.name.lastAddress(this.world.nowMs()) : undefined;
    if (lastAddress !== undefined) {
      for (const connection of query.takeConnections()) {
        query.usersOfLast.push(connection);
        process.nextTick(connection.onResult, ...lastAddress);
      }
    }

    if (query.lookups === 0 && query.isExpectedQuick) return this.run(query);
    const mayBeLost = query.lookups === 1 && query.isExpectedQuick && query.isSlow;
    if (query.lookups > 0 && !mayBeLost) return;
    this.queue.add(query);
    this.beginTurn();
  }

  private beginTurn(): void {
    if (this.isTurnTaken) return;
    for (const query of this.queue) {
      if (query.isAwaited() || query.usersOfLast.length > 0) continue;
      if (query.lookups === 0) this.endQuery(query);
      else this.queue.delete(query);
    }

    // Given names go first, but only in every other turn, or two that never resolve would keep all others out.
    const waiting = [...this.queue];
    const next = waiting.find(({ isGiven }) => isGiven !== this.wasLastTurnForGiven) ?? waiting[0];
    if (next === undefined) return;
    this.wasLastTurnForGiven = next.isGiven;
    this.isTurnTaken = true;
    this.run(next, () => this.endTurn());
  }

  private endTurn(): void {
    this.isTurnTaken = false;
    if ([...this.queue].some((query) => query.isAwaited())) this.beginTurn();
    // A lookup keeps the process alive. One that no connection waits for lets a process that has finished end first.
    else if (this.queue.size > 0) this.world.afterIdle(SLOW_MS, () => this.beginTurn());
  }

  private run(query: Query, onEnd?: () => void): void {
    const { name } = query;
    const startedMs = this.world.nowMs();
    this.queue.delete(query);
    if (++query.lookups === 1) this.markAfter(SLOW_MS, query, "isSlow");
    this.lookup(name.host, name.options, (...result) => {
      // The later of two results is ignored: if the other lookup was quick, only a packet was lost.
      if (name.query === query) {
        const endedMs = this.world.nowMs();
        name.record(result, endedMs - startedMs, endedMs);
        this.endQuery(query);
      }
      onEnd?.();
      for (const { onResult } of query.takeConnections()) onResult(...result);
    });
  }
}

/** All clients share it, as they share the threads. It reads `dns.lookup` each time, as DNS caches replace that. */
export const NAME_LOOKUPS: NameLookups = new NameLookups((...given) => dns.lookup(...given), REAL_WORLD);
