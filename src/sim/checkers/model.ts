/**
 * The interface of the models. A model knows one data type, and checks which changes a read shows. It is slow and
 * simple, and shares no code with the store.
 *
 * A change ends in one of three ways. Acknowledged: reads that meet enough of its replicas must show it (ownership.ts).
 * Refused: no read may show it. Unknown outcome: reads may show it, now or later.
 *
 * `ObservedRemoveModel` is the common half of the models of sets and maps.
 */

import { type Context, EMPTY_CONTEXT, isEmptyContext } from "../../core/crdt/causal-context.js";
import type { View } from "../../core/crdt/lattice.js";
import type { Op } from "../../core/crdt/operation.js";
import type { UpdateRequest } from "../script/script.js";
import type { Check, Checks } from "./checks.js";
import { heldByMore, ONE_REPLICA, type Ownership, type ReplicaCount } from "./ownership.js";

/** An operation as a client sends it. */
export interface ClientOperation {
  readonly name: string;
  /** A text that identifies the operation, and is the same for all of its tries. */
  readonly operationId: string;
  readonly key: number;
  readonly client: number;
  /** How many replicas respond at the operation's level, per datacenter. */
  readonly parts: readonly ReplicaCount[];
  /** How many replicas respond to the read that comes before a change, per datacenter. */
  readonly firstParts: readonly ReplicaCount[];
  /** Whether this is the read of one cell within a range. */
  readonly isOfRange?: boolean;
}

/** A change that was sent. Until one of the two callbacks is called, it may have happened or not. */
export interface Attempt {
  readonly op: Op;
  /** The context that the client sends. */
  readonly context: Context;
  /** Called when the change is acknowledged. `view` is the value after the change, if the response had it. */
  onAcknowledged(context: Context, view: View | undefined): void;
  /** The change did not happen, and will not. */
  onRefused(): void;
}

export interface Model {
  /**
   * Begins a read. The result is to be called with the response. `isRepaired`: replicas that were behind were repaired
   * before the response.
   */
  read(asked: ClientOperation, isRepaired: boolean): (view: View) => void;
  change(asked: ClientOperation, change: UpdateRequest): Attempt;
}

/** What all models need. */
export interface ModelWorld {
  readonly ownership: Ownership;
  readonly violations: string[];
  readonly checks: Checks;
  /** Probes that no metric counts. */
  readonly noted: Set<string>;
  /** The true time, in milliseconds since 1970. */
  nowMs(): number;
  /** The largest difference between a node's clock and the true time since then. */
  clocksOffMs(sinceMs: number): number;
  /** The highest time that a stamp may have which was made by this true time. */
  latestStampMs(atMs: number): number;
  /** How long an id is kept at least. */
  readonly idKeptMs: number;
  /** How long an id is kept at least after all replicas have agreed on it. */
  readonly writeAgeMsMax: number;
}

/** The base of the models: each keeps a state for every key. */
export abstract class ModelByKey<State> {
  private readonly keys = new Map<number, State>();

  constructor(protected readonly world: ModelWorld) {}

  protected abstract newModel(): State;

  protected modelOf(key: number): State {
    return this.keys.getOrInsertComputed(key, () => this.newModel());
  }

  protected violate({ name }: ClientOperation, what: string): void {
    this.world.violations.push(`${name}: ${what}`);
  }
}

/** An acknowledgement: at this tick, by so many replicas. */
export interface Acknowledgement {
  readonly tick: number;
  readonly parts: readonly ReplicaCount[];
  /**
   * The replicas that knew the value by the stamp under which it was read. Only removed or replaced values with an id
   * have this.
   */
  readonly known?: Known;
}

/**
 * The replicas that know a value by a certain stamp; undefined: it has only one stamp.
 *
 * A change with an id may have been made twice, under two stamps, and the context of a read covers only the stamps
 * known at the replicas that responded. A replica that knows only the other stamp shows the value beside its
 * replacement, until it learns that both stamps belong to one change. docs/guarantees.md allows that: it "may be
 * shown beside its replacement".
 */
export type Known = readonly ReplicaCount[] | undefined;

/** Whether a read that began at `tick` had to meet one of these facts. */
export function mustSee(
  ownership: Ownership,
  facts: readonly Acknowledgement[],
  { key, parts }: Pick<ClientOperation, "key" | "parts">,
  tick: number,
): boolean {
  return facts.some(
    (fact) =>
      fact.tick < tick &&
      ownership.mustMeet(key, fact.parts, parts) &&
      (fact.known === undefined || ownership.mustMeet(key, fact.known, parts)),
  );
}

/**
 * Begins a read, and returns a function for its response. That one counts the check, and gives the changes that the
 * read had to meet. Which they are is known only then, because a disk may be lost meanwhile.
 */
export function expectedOf<Written extends Pick<AddedValue, "held">>(
  { ownership, checks }: ModelWorld,
  check: Check,
  { key, parts }: ClientOperation,
  changes: Iterable<Written>,
): () => Written[] {
  const promised = [...changes]
    .map((change) => ({ change, held: change.held ?? [] }))
    .filter(({ held }) => ownership.overlap(key, held, parts));
  return () => {
    const met = promised.filter(({ held }) => ownership.mustMeet(key, held, parts));
    if (promised.length > 0) checks.count(check, met.length < promised.length);
    return met.map(({ change }) => change);
  };
}

/**
 * The replicas whose writes a change follows, if its level needs a majority: "its result is up to date"
 * (docs/guarantees.md). At a lower level it follows only one replica, and this returns undefined.
 */
export function followedBy({ ownership }: ModelWorld, asked: ClientOperation): ClientOperation | undefined {
  const parts = asked.parts.filter((part) => ownership.isMajority(asked.key, part));
  if (parts.length === 0) return undefined;
  return parts.length === asked.parts.length ? asked : { ...asked, parts: heldByMore(parts, ONE_REPLICA) };
}

/** Numbers for the order in which operations begin and end at the clients. */
export class Ticks {
  private last = 0;

  next(): number {
    return ++this.last;
  }
}

/** What stays the same in all tries of a change with an id. Without an id, each try is a change of its own. */
class FirstTries<Fact> {
  private readonly facts = new Map<string, Fact>();

  /** Returns what was given at the change's first try. */
  keep({ operationId }: ClientOperation, { isNamed }: UpdateRequest, fact: Fact): Fact {
    return isNamed ? this.facts.getOrInsert(operationId, fact) : fact;
  }
}

/** Finds the session whose context a change carries. A retry with an id sends the context of its first try. */
export class SentSessions<Session> {
  private readonly first = new FirstTries<Session | undefined>();

  of(asked: ClientOperation, change: UpdateRequest, sessions: ReadonlyMap<number, Session>): Session | undefined {
    return this.first.keep(asked, change, change.isAware ? sessions.get(asked.client) : undefined);
  }
}

/**
 * The writes that a change had to meet. "A retry changes nothing" (docs/idempotency.md), and any try of a change with an
 * id may be the one that happened. So it had to meet only those that each of its tries had to meet.
 */
export class MetByAllTries<Written> {
  private readonly common = new FirstTries<Set<Written>>();

  narrow(asked: ClientOperation, change: UpdateRequest, metByThisTry: Iterable<Written>): ReadonlySet<Written> {
    const met = new Set(metByThisTry);
    const common = this.common.keep(asked, change, met);
    for (const written of common) if (!met.has(written)) common.delete(written);
    return common;
  }
}

/** The value in the JSON of a counter, set or map; undefined if there is none. */
export function jsonValueOf({ contents }: View): unknown {
  const [content] = contents;
  return content === undefined ? undefined : JSON.parse(Buffer.from(content.value).toString()).value;
}

/** An element that was added to a set, or a value that was written to a field. */
export interface AddedValue {
  /** The path of the field; empty for a set. */
  readonly place: string;
  readonly value: string;
  /** Whether the change has an id. */
  readonly isNamed: boolean;
  /** The tick of the first try. */
  readonly tick: number;
  /** The number of tries that were not refused. With an id, all tries are one change. */
  tries: number;
  /** The tick after which the value cannot be added any more. */
  endTick: number;
  /** The replicas that acknowledged the value. */
  held: readonly ReplicaCount[] | undefined;
  /** The removals that had to see the value. */
  readonly taken: Acknowledgement[];
}

/** Values that a read had to meet, and the replicas that know them. */
export type VisibleValues = ReadonlyMap<AddedValue, Known>;

interface Removing {
  takes(adding: AddedValue): boolean;
  /** The last tick that the removal may have seen: it cannot have seen anything that began later. */
  seenTick: number;
  /** The tick at which the removal was acknowledged; 0 before that. */
  endTick: number;
}

/** The last response to a client. */
interface Session {
  readonly context: Context;
  readonly tick: number;
  /** Values that the response had to meet. */
  readonly met: VisibleValues;
}

/** A change of one key on its way: what it adds, and what it removes. */
interface PendingChange {
  /** The context that the client sends. */
  readonly context: Context;
  readonly addings: readonly AddedValue[];
  /** Values that the context must cover. */
  readonly seen: VisibleValues;
  /** Values that the change had to meet, if it reads first. */
  readonly metFirst: ReadonlySet<AddedValue>;
  onAcknowledged(): number;
  onRefused(): void;
}

/**
 * The values that were written to a key and those that were removed, where a removal removes only what it has seen
 * (observed-remove sets: Shapiro and others 2011).
 *
 * The model cannot read from a context which values it covers. So it uses the response that the context came with: a
 * removal cannot have seen what began after that response, and must have seen what that response had to meet. A removal
 * without a context is preceded by a read.
 */
export class ObservedRemoveModel {
  readonly addings = new Set<AddedValue>();
  readonly ticks = new Ticks();
  private readonly removings = new Set<Removing>();
  private readonly sessions = new Map<number, Session>();
  /** Values of changes with an id, by `ClientOperation.operationId`; may be empty. */
  private readonly named = new Map<string, readonly AddedValue[]>();
  private readonly sentSessions = new SentSessions<Session>();
  private readonly metByTries = new MetByAllTries<AddedValue>();

  constructor(private readonly ownership: Ownership) {}

  /** Begins a change. `takes`: whether the change removes a value that it sees. */
  send(
    asked: ClientOperation,
    change: UpdateRequest,
    brought: readonly Pick<AddedValue, "place" | "value">[],
    takes: Removing["takes"] | undefined,
  ): PendingChange {
    const { isNamed = false } = change;
    const known = this.sentSessions.of(asked, change, this.sessions);
    // A client that has read nothing sends no context.
    const session = known === undefined || isEmptyContext(known.context) ? undefined : known;
    const metFirst = this.metByTries.narrow(asked, change, this.metBy(asked.key, asked.firstParts).keys());
    // A change that reads first learns all stamps of the values that it meets.
    const met: VisibleValues = session?.met ?? new Map([...metFirst].map((adding) => [adding, undefined]));
    const addings = this.addValues(asked, brought, isNamed);
    const removing = { takes: takes ?? (() => false), seenTick: session?.tick ?? Number.POSITIVE_INFINITY, endTick: 0 };
    if (takes !== undefined) this.removings.add(removing);
    return {
      context: session?.context ?? EMPTY_CONTEXT,
      addings,
      seen: session?.met ?? new Map(),
      metFirst,
      onAcknowledged: () => {
        const tick = this.ticks.next();
        removing.endTick = tick;
        removing.seenTick = Math.min(removing.seenTick, tick);
        for (const adding of addings) {
          adding.held = heldByMore(adding.held ?? [], asked.parts);
          adding.endTick = tick;
        }
        for (const [adding, known] of met)
          if (removing.takes(adding)) adding.taken.push({ tick, parts: asked.parts, known });
        return tick;
      },
      onRefused: () => {
        this.removings.delete(removing);
        for (const adding of addings) if (--adding.tries === 0) this.addings.delete(adding);
      },
    };
  }

  /** Keeps a client's response. `isHeld`: as many replicas as its level needs now store the values. */
  onSeen(
    { client, parts }: ClientOperation,
    context: Context,
    {
      met = new Map(),
      shown,
      isHeld,
    }: { met?: VisibleValues | undefined; shown: readonly AddedValue[]; isHeld: boolean },
  ): void {
    const knowers = isHeld ? parts : ONE_REPLICA;
    const seen = [...met.keys(), ...shown].map((adding): [AddedValue, Known] => {
      return [adding, adding.isNamed ? heldByMore(met.get(adding) ?? [], knowers) : undefined];
    });
    this.sessions.set(client, { context, tick: this.ticks.next(), met: new Map(seen) });
  }

  /**
   * Notes a read that has repaired its replicas, so that later reads which meet them must not go back. They have what it
   * has `shown`, and the removals of the values that it had to meet and found `gone`.
   */
  onRepaired(asked: ClientOperation, shown: readonly AddedValue[], gone: readonly AddedValue[]): void {
    const { parts } = asked;
    const tick = this.ticks.next();
    for (const adding of shown) adding.held = heldByMore(adding.held ?? [], parts);
    for (const { taken } of gone) if (!mustSee(this.ownership, taken, asked, tick)) taken.push({ tick, parts });
  }

  /** Values that a read of these replicas must meet, because enough replicas acknowledged them. */
  metBy(key: number, parts: readonly ReplicaCount[]): VisibleValues {
    const met = new Map<AddedValue, Known>();
    for (const adding of this.addings) {
      const { isNamed, held } = adding;
      if (held === undefined || !this.ownership.mustMeet(key, held, parts)) continue;
      met.set(adding, isNamed ? this.ownership.metOf(key, held, parts) : undefined);
    }
    return met;
  }

  /** Writes of this value that a read which began at `tick` may still see. */
  shownBy(asked: ClientOperation, { place, value }: Pick<AddedValue, "place" | "value">, tick: number): AddedValue[] {
    return [...this.addings].filter(
      (adding) =>
        adding.place === place && adding.value === value && !mustSee(this.ownership, adding.taken, asked, tick),
    );
  }

  wasWritten({ place, value }: Pick<AddedValue, "place" | "value">): boolean {
    for (const adding of this.addings) if (adding.place === place && adding.value === value) return true;
    return false;
  }

  mayBeRemoved(adding: AddedValue): boolean {
    for (const removing of this.removings) if (removing.takes(adding) && adding.tick < removing.seenTick) return true;
    return false;
  }

  /** Whether a removal that has ended would have removed the value, but cannot have seen it. */
  hasOutlived(adding: AddedValue): boolean {
    for (const removing of this.removings)
      if (removing.takes(adding) && removing.endTick > adding.tick && adding.tick >= removing.seenTick) return true;
    return false;
  }

  private addValues(
    { operationId }: ClientOperation,
    brought: readonly Pick<AddedValue, "place" | "value">[],
    isNamed: boolean,
  ): readonly AddedValue[] {
    const earlier = isNamed ? this.named.get(operationId) : undefined;
    const tick = this.ticks.next();
    const endTick = Number.POSITIVE_INFINITY;
    const addings =
      earlier ?? brought.map((each) => ({ ...each, isNamed, tick, tries: 0, endTick, held: undefined, taken: [] }));
    for (const adding of addings) {
      adding.tries++;
      this.addings.add(adding);
    }
    if (isNamed) this.named.set(operationId, addings);
    return addings;
  }
}
