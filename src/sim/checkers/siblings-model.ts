/**
 * The model of siblings: a value stays until a write that had read it replaces it, and then never comes back.
 *
 * Each write has a text of its own, so values can be told apart. A context covers the values that the client was
 * shown with it. A delete without a context may replace every value of its time, and must replace those that
 * its level has to meet. A value with an id must be gone for a read that
 * meets both its replacement and the replicas that knew the value by the stamp under which it was read.
 */

import { type Context, EMPTY_CONTEXT, isEmptyContext } from "../../core/crdt/causal-context.js";
import type { View } from "../../core/crdt/lattice.js";
import { utf8 } from "../../util/bytes.js";
import type { UpdateRequest } from "../script/script.js";
import {
  type Acknowledgement,
  type Attempt,
  type ClientOperation,
  expectedOf,
  type Known,
  MetByAllTries,
  type Model,
  ModelByKey,
  mustSee,
  SentSessions,
  Ticks,
} from "./model.js";
import { heldByMore, ONE_REPLICA, type ReplicaCount } from "./ownership.js";

interface Expiry {
  readonly fromMs: number;
  readonly byMs: number;
}

const NEVER: Expiry = { fromMs: Number.POSITIVE_INFINITY, byMs: Number.POSITIVE_INFINITY };

interface Value {
  readonly text: string;
  /** Whether the write has an id. */
  readonly isNamed: boolean;
  /** The true time of the first try. */
  readonly sinceMs: number;
  /** The number of tries that were not refused. With an id, all tries are one write. */
  tries: number;
  /** The earliest and the latest expiry among the tries. */
  expiry: Expiry;
  /** Replicas that acknowledged the value, or store it since a read repair. */
  held: readonly ReplicaCount[] | undefined;
  /** The number of writes that had read the value, and may have happened. */
  successors: number;
  /** The acknowledged writes among the successors. */
  readonly replaced: Acknowledgement[];
}

/** When a client was shown a value, and which replicas knew it then. */
interface Shown {
  readonly atMs: number;
  readonly known: Known;
}

interface Session {
  readonly context: Context;
  readonly seen: ReadonlyMap<Value, Shown>;
}

interface KeyModel {
  readonly values: Map<string, Value>;
  /** Values without successors. */
  readonly live: Set<Value>;
  /** Deletes without a context that may still happen, and the values that each may replace. */
  readonly blindDeletes: Set<Value[]>;
  readonly sessions: Map<number, Session>;
}

export const SIBLING_EXPIRED = "a sibling expired";

export class SiblingsModel extends ModelByKey<KeyModel> implements Model {
  private readonly ticks = new Ticks();
  private readonly sentSessions = new SentSessions<Session>();
  private readonly metByTries = new MetByAllTries<Value>();

  read(asked: ClientOperation, isRepaired: boolean): (view: View) => void {
    const model = this.modelOf(asked.key);
    const tick = this.ticks.next();
    const atMs = this.world.nowMs();
    const expected = expectedOf(this.world, "siblingKept", asked, model.live);
    return (view) => {
      const shown = this.shownTo(asked, model, view, tick, atMs);
      for (const value of expected()) {
        if (value.successors > 0 || shown.has(value)) continue;
        if (this.world.nowMs() + this.world.clocksOffMs(value.sinceMs) < value.expiry.fromMs)
          this.violate(asked, `lost a sibling: ${value.text}`);
        else this.world.noted.add(SIBLING_EXPIRED);
      }
      if (isRepaired) for (const value of shown) value.held = heldByMore(value.held ?? [], asked.parts);
      const knowers = isRepaired ? asked.parts : ONE_REPLICA;
      const seen = new Map([...shown].map((value) => [value, { atMs, known: knownBy(value, knowers) }]));
      model.sessions.set(asked.client, { context: view.context, seen });
    };
  }

  change(asked: ClientOperation, change: UpdateRequest): Attempt {
    const model = this.modelOf(asked.key);
    const session = this.sentSessions.of(asked, change, model.sessions);
    const { context, seen } = session ?? { context: EMPTY_CONTEXT, seen: new Map<Value, Shown>() };
    const isBlindDelete = change.kind === "delete" && isEmptyContext(context);
    const value = change.kind === "put" ? this.valueFor(model, asked, change) : undefined;
    const atMs = this.world.nowMs();
    const expiresAtMs = change.ttlMs === undefined ? undefined : atMs + change.ttlMs;
    if (value !== undefined && expiresAtMs !== undefined) this.expire(value, expiresAtMs);
    // Including values that another write may already replace: that write may still be refused.
    const replaces = isBlindDelete ? [...model.values.values()] : [...seen.keys()];
    for (const old of replaces) addSuccessor(model, old);
    if (isBlindDelete) model.blindDeletes.add(replaces);
    const certain = isBlindDelete ? this.metByDelete(asked, change, replaces) : [];
    return {
      op:
        value === undefined
          ? { kind: "delete" }
          : { kind: "put", contentType: "text/plain", value: utf8(value.text), expiresAtMs },
      context,
      onAcknowledged: (returned) => {
        model.blindDeletes.delete(replaces);
        const tick = this.ticks.next();
        const { parts } = asked;
        for (const [old, shown] of seen)
          if (this.world.checks.count("siblingGone", this.mayHaveTwoStamps(old, shown)))
            old.replaced.push({ tick, parts, known: shown.known });
        for (const old of certain) old.replaced.push({ tick, parts });
        if (value !== undefined) value.held = heldByMore(value.held ?? [], parts);
        const own = value === undefined ? [] : [[value, { atMs, known: knownBy(value, parts) }] as const];
        model.sessions.set(asked.client, { context: returned, seen: new Map([...seen, ...own]) });
      },
      onRefused: () => {
        model.blindDeletes.delete(replaces);
        for (const old of replaces) if (--old.successors === 0 && model.values.has(old.text)) model.live.add(old);
        if (value === undefined || --value.tries > 0) return;
        model.values.delete(value.text);
        model.live.delete(value);
      },
    };
  }

  /** Below a majority, a delete without a context "may remove only what one replica has" (docs/types.md). */
  private metByDelete(asked: ClientOperation, change: UpdateRequest, values: readonly Value[]): Iterable<Value> {
    const { ownership } = this.world;
    const readsFirst = change.isNamed || asked.parts.some((part) => ownership.isMajority(asked.key, part));
    const read = readsFirst ? asked.firstParts : ONE_REPLICA;
    const met = values.filter(({ held }) => held !== undefined && ownership.mustMeet(asked.key, held, read));
    return this.metByTries.narrow(asked, change, met);
  }

  private shownTo(asked: ClientOperation, model: KeyModel, { contents }: View, tick: number, atMs: number): Set<Value> {
    const shown = new Set<Value>();
    for (const content of contents) {
      const text = Buffer.from(content.value).toString();
      const value = model.values.get(text);
      if (value === undefined) {
        this.violate(asked, `read what nobody wrote: ${text}`);
        continue;
      }
      if (shown.has(value)) this.violate(asked, `read one value twice: ${text}`);
      shown.add(value);
      // A range "is not a snapshot" (docs/guarantees.md), so it may have read this cell when it began.
      const overdueMs = (asked.isOfRange ? atMs : this.world.nowMs()) - value.expiry.byMs;
      const isOverdue = overdueMs > 0 && overdueMs > this.world.clocksOffMs(atMs);
      if (value.expiry !== NEVER) this.world.checks.count("siblingExpiry", overdueMs > 0 && !isOverdue);
      if (isOverdue) this.violate(asked, `read what had expired: ${text}`);
      if (mustSee(this.world.ownership, value.replaced, asked, tick))
        this.violate(asked, `read what had been replaced: ${text}`);
    }
    return shown;
  }

  /**
   * Whether the replicas may have forgotten that the value has two stamps, since the client was shown one of them. Its
   * context covers only that stamp, so the value "stays for ever" beside its replacement (docs/guarantees.md).
   */
  private mayHaveTwoStamps({ isNamed, sinceMs, tries }: Value, shown: Shown): boolean {
    const { nowMs, clocksOffMs, idKeptMs, writeAgeMsMax } = this.world;
    if (!isNamed || tries <= 1) return false;
    // Replicas agree on an id before they forget it, and then they send both stamps.
    return nowMs() - sinceMs >= idKeptMs - clocksOffMs(sinceMs) && nowMs() - shown.atMs >= writeAgeMsMax;
  }

  /** Records when a value expires. Each try has an expiry time of its own. */
  private expire(value: Value, expiresAtMs: number): void {
    const former = value.tries === 1 ? expiresAtMs : value.expiry.fromMs;
    value.expiry = { fromMs: Math.min(former, expiresAtMs), byMs: expiresAtMs };
  }

  /** The value that a write sets. All tries of a write with an id are one value. */
  private valueFor(model: KeyModel, { name, operationId }: ClientOperation, { isNamed = false }: UpdateRequest): Value {
    const text = `value ${isNamed ? operationId : name}`;
    const value = model.values.get(text) ?? this.newValue(model, text, isNamed);
    value.tries++;
    return value;
  }

  private newValue(model: KeyModel, text: string, isNamed: boolean): Value {
    const value: Value = {
      text,
      isNamed,
      sinceMs: this.world.nowMs(),
      tries: 0,
      expiry: NEVER,
      held: undefined,
      successors: 0,
      replaced: [],
    };
    model.values.set(text, value);
    model.live.add(value);
    for (const replaces of model.blindDeletes) {
      addSuccessor(model, value);
      replaces.push(value);
    }
    return value;
  }

  protected newModel(): KeyModel {
    return { values: new Map(), live: new Set(), blindDeletes: new Set(), sessions: new Map() };
  }
}

function knownBy({ isNamed }: Value, knowers: readonly ReplicaCount[]): Known {
  return isNamed ? knowers : undefined;
}

/** A write that may replace the value has begun. */
function addSuccessor({ live }: KeyModel, value: Value): void {
  value.successors++;
  live.delete(value);
}
