/**
 * The model of counters.
 *
 * An acknowledged addition counts once, one with an unknown outcome at most once, and a refused one not at all.
 * Increments and decrements are counted separately, so that neither hides the loss of the other. An addition with an id
 * is one addition, however often it was tried.
 *
 * A delete removes the additions that its own read has found: all that this read had to meet (ownership.ts), and
 * perhaps others that began before the delete ended. If the delete carries the context of an earlier response, it
 * removes no addition that began after that response, and all that both the response and its own read had to meet. The
 * others fall under "increments that no majority has yet may stay" (docs/types.md). A delete with an unknown outcome may
 * still happen later.
 */

import { type Context, EMPTY_CONTEXT, isEmptyContext } from "../../core/crdt/causal-context.js";
import type { View } from "../../core/crdt/lattice.js";
import type { UpdateRequest } from "../script/script.js";
import {
  type Acknowledgement,
  type Attempt,
  type ClientOperation,
  expectedOf,
  followedBy,
  jsonValueOf,
  MetByAllTries,
  type Model,
  ModelByKey,
  mustSee,
  SentSessions,
  Ticks,
} from "./model.js";
import { heldByMore, ONE_REPLICA, type ReplicaCount } from "./ownership.js";

interface Addition {
  readonly by: number;
  readonly tick: number;
  /** The number of tries that were not refused. With an id, all tries are one addition. */
  tries: number;
  /** The replicas that acknowledged the addition. */
  held: readonly ReplicaCount[] | undefined;
  /** The deletes that removed the addition. */
  readonly taken: Acknowledgement[];
}

/** The last response to a client. */
interface Session {
  readonly context: Context;
  readonly tick: number;
  /** The additions that the response had to count. */
  readonly met: ReadonlySet<Addition>;
}

/** A delete that may still happen. It removes no addition that began after this tick. */
interface OpenDelete {
  readonly seenTick: number;
}

interface KeyModel {
  readonly additions: Set<Addition>;
  /** Additions with an id, by `ClientOperation.operationId`. */
  readonly named: Map<string, Addition>;
  readonly openDeletes: Set<OpenDelete>;
  /** Deletes with a known outcome may have removed additions up to this tick; 0: there was no delete. */
  deletedTick: number;
  readonly sessions: Map<number, Session>;
  /** Whether there was no decrement and no delete so far. */
  isRising: boolean;
  /** For each number of replicas, the highest value that so many are known to store. */
  readonly highest: Map<readonly ReplicaCount[], number>;
}

/** Probe: the delete must not remove an addition that was made at the same time. */
export const BESIDE_DELETE = "a counter was deleted beside an addition";

export class CounterModel extends ModelByKey<KeyModel> implements Model {
  private readonly ticks = new Ticks();
  private readonly sentSessions = new SentSessions<Session>();
  private readonly metByTries = new MetByAllTries<Addition>();

  read(asked: ClientOperation, isRepaired: boolean): (view: View) => void {
    const model = this.modelOf(asked.key);
    const tick = this.ticks.next();
    const expected = expectedOf(this.world, "counterBounds", asked, model.additions);
    const sums = model.isRising ? [...model.highest].map(([held, sum]) => ({ held, sum })) : [];
    const expectedSums = expectedOf(this.world, "counterRises", asked, sums);
    return (view) => {
      const value = Number(jsonValueOf(view) ?? 0);
      const met = new Set(expected());
      const { least, most } = this.boundsOf(model, asked, met, tick);
      if (value < least) this.violate(asked, `counts ${value}, less than was acknowledged: ${least}`);
      if (value > most) this.violate(asked, `counts ${value}, more than was added: ${most}`);
      const floor = model.isRising ? Math.max(...expectedSums().map(({ sum }) => sum)) : value;
      if (value < floor) this.violate(asked, `went back to ${value} from ${floor}`);
      if (isRepaired) raise(model, asked, value);
      this.onSeen(asked, view.context, met);
    };
  }

  change(asked: ClientOperation, change: UpdateRequest): Attempt {
    return change.kind === "delete" ? this.delete(asked, change) : this.add(asked, change);
  }

  private add(asked: ClientOperation, { by = 1, isNamed = false }: UpdateRequest): Attempt {
    const model = this.modelOf(asked.key);
    const tick = this.ticks.next();
    const earlier = isNamed ? model.named.get(asked.operationId) : undefined;
    const addition: Addition = earlier ?? { by, tick, tries: 0, held: undefined, taken: [] };
    const followed = followedBy(this.world, asked)?.parts ?? ONE_REPLICA;
    const source = { ...asked, parts: isNamed ? asked.firstParts : followed };
    const expected = expectedOf(this.world, "counterBounds", source, model.additions);
    addition.tries++;
    model.additions.add(addition);
    if (isNamed) model.named.set(asked.operationId, addition);
    if (by < 0) model.isRising = false;
    if (model.openDeletes.size > 0) this.world.noted.add(BESIDE_DELETE);
    return {
      op: { kind: "add", by },
      context: EMPTY_CONTEXT,
      onAcknowledged: (context, view) => {
        addition.held = heldByMore(addition.held ?? [], asked.parts);
        if (view === undefined) return;
        const value = Number(jsonValueOf(view) ?? 0);
        const met = new Set([addition, ...expected()]);
        const { least, most } = this.boundsOf(model, source, met, tick);
        if (value < least || value > most) this.violate(asked, `answers ${value}, not from ${least} to ${most}`);
        raise(model, asked, value);
        this.onSeen(asked, context, met);
      },
      onRefused: () => {
        if (--addition.tries === 0) model.additions.delete(addition);
      },
    };
  }

  private delete(asked: ClientOperation, change: UpdateRequest): Attempt {
    const model = this.modelOf(asked.key);
    const session = this.sentSessions.of(asked, change, model.sessions);
    const found = this.metByTries.narrow(asked, change, this.metBy(model, asked.key, asked.firstParts));
    const takes = session === undefined ? new Set(found) : found.intersection(session.met);
    const open = { seenTick: session?.tick ?? Number.POSITIVE_INFINITY };
    model.openDeletes.add(open);
    model.isRising = false;
    return {
      op: { kind: "delete" },
      context: session?.context ?? EMPTY_CONTEXT,
      onAcknowledged: () => {
        model.openDeletes.delete(open);
        const tick = this.ticks.next();
        model.deletedTick = Math.max(model.deletedTick, Math.min(tick, open.seenTick));
        for (const { taken } of takes) taken.push({ tick, parts: asked.parts });
      },
      onRefused: () => model.openDeletes.delete(open),
    };
  }

  /**
   * Keeps the context of a response about this counter, or about the map that it is in. Without a context the client
   * has read nothing.
   */
  onSeen({ key, client }: ClientOperation, context: Context, met: Iterable<Addition>): void {
    if (!isEmptyContext(context))
      this.modelOf(key).sessions.set(client, { context, tick: this.ticks.next(), met: new Set(met) });
  }

  /** The least and the greatest value that a read may return. */
  private boundsOf(
    model: KeyModel,
    { key, parts }: Pick<ClientOperation, "key" | "parts">,
    expected: ReadonlySet<Addition>,
    tick: number,
  ): { readonly least: number; readonly most: number } {
    let least = 0;
    let most = 0;
    for (const addition of model.additions) {
      const { by, taken } = addition;
      const isOpen = model.openDeletes.values().some(({ seenTick }) => addition.tick < seenTick);
      const mayBeTaken = isOpen || addition.tick < model.deletedTick;
      const mustCount = expected.has(addition) && !mayBeTaken;
      const mayCount = !mustSee(this.world.ownership, taken, { key, parts }, tick);
      if (by > 0 ? mustCount : mayCount) least += by;
      if (by > 0 ? mayCount : mustCount) most += by;
    }
    return { least, most };
  }

  /** Additions that a read of these replicas must meet, because enough replicas acknowledged them. */
  private metBy({ additions }: KeyModel, key: number, parts: readonly ReplicaCount[]): Set<Addition> {
    const { ownership } = this.world;
    return new Set(additions.values().filter(({ held }) => held !== undefined && ownership.mustMeet(key, held, parts)));
  }

  protected newModel(): KeyModel {
    const none = { additions: new Set<Addition>(), named: new Map(), highest: new Map() };
    return { ...none, openDeletes: new Set(), deletedTick: 0, sessions: new Map(), isRising: true };
  }
}

/** Records that as many replicas as responded store at least this value. */
function raise({ highest }: KeyModel, { parts }: ClientOperation, value: number): void {
  highest.set(parts, Math.max(value, highest.get(parts) ?? value));
}
