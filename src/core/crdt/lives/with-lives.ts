/**
 * Expiry for counters, sets and maps. `withLives` adds it to their lattices, below `withIds`, so that idempotency keys
 * outlive the value and a replay revives nothing.
 *
 * The whole key expires. A change that finds it absent begins a *life*, which has a state of the inner lattice and a
 * deadline. Later changes go to that life, and can only raise the deadline. A delete ends it.
 *
 *   life 1   born 12:00   deadline 12:01   counter 7      expired, and hidden
 *   life 2   born 12:05   deadline 12:06   counter 2      the value is 2
 *
 * An expired life is hidden and not deleted, because this replica may have missed its extension. If life 1 turns out to
 * last until 13:00, the lives overlap, and the value is 9. So no acknowledged change vanishes before its own deadline.
 * Replicas that create a key at the same time begin overlapping lives too. The next change unites them.
 *
 * A vote of all replicas removes expired lives (core/repair/collection/), and surplus.ts bounds them until then. Both
 * remove only the deadlines that they have seen. A life that was extended at the same time stays, with the changes that
 * its replica has. Changes of it that only others had may then return or not, depending on the order of the merges. This
 * is the one exception from associativity, and the replicas still converge.
 *
 * lives-state.ts has the state, lifetimes.ts what it shows, and life-change.ts its changes. aliases.ts says why lives
 * add up, ids-in-lives.ts how a change counts once in all of them, and permanence.ts when a life may follow a permanent
 * value.
 */
import { type Context, contextOfDot, lastStampOf } from "../causal-context.js";
import { isWholeWhenPruned } from "../dot-store.js";
import type { Lattice, Lives, Part, View } from "../lattice.js";
import { withExpiry } from "../lazy-fields.js";
import { expiryOf, NEVER_MS, type Op, type StampedChange, type UnstampedChange } from "../operation.js";
import { compareStamps, type Stamp } from "../stamp.js";
import { idMethods } from "./ids-in-lives.js";
import { judgedMsOf, LifeChange } from "./life-change.js";
import { historyOf, type InnerLattice, mattersTo, presentAt, succession } from "./lifetimes.js";
import {
  decodeExpiring,
  Expiring,
  encodeExpiring,
  expiringOf,
  isExpiringState,
  type Life,
  mapParts,
  mergeWithLives,
  type WithLives,
} from "./lives-state.js";
import { deleteAsMade, mutateLasting, wasPermanent } from "./permanence.js";

/** `contextOf` gives the context of all changes in a state, for a lattice whose `seenIn` has only some of them. */
export function withLives<Inner>(
  lattice: Lattice<Inner>,
  contextOf = lattice.seenIn as (state: Inner) => Context,
): Lattice<WithLives<Inner>> {
  const inner: InnerLattice<Inner> = { ...lattice, contextOf };
  const { isPlainlyAlive } = inner;
  return {
    name: inner.name,
    tag: inner.tag,
    blind: false,
    bottom: inner.bottom,
    merge: (a, b) => mergeWithLives(inner, a, b),
    accepts: (kind) => kind === "touch" || inner.accepts(kind),
    readsFirst: inner.readsFirst,
    isRepeatable: (op, context) => op.kind === "touch" || inner.isRepeatable(op, context),
    ...changeMethods(inner),
    view: (state, nowMs) =>
      state instanceof Expiring ? viewOf(inner, state, nowMs, inner.view) : inner.view(state, nowMs),
    isDead: (state, nowMs) =>
      state instanceof Expiring ? presentAt(inner, state, nowMs).deadlineMs === 0 : inner.isDead(state, nowMs),
    ...(isPlainlyAlive && { isPlainlyAlive: (bytes) => !isExpiringState(bytes) && isPlainlyAlive(bytes) }),
    deadFromMs: (state) => (state instanceof Expiring ? presentAt(inner, state, 0).deadlineMs : 0),
    lives: livesOf(inner),
    lastStamp: (state) => (state instanceof Expiring ? lastStampOf(historyOf(inner, state)) : inner.lastStamp(state)),
    encode: (state) => (state instanceof Expiring ? encodeExpiring(inner, state) : inner.encode(state)),
    decode: (bytes) => (isExpiringState(bytes) ? decodeExpiring(inner, bytes) : inner.decode(bytes)),
    ...collectionMethods(inner),
    ...idMethods(inner),
  };
}

type Methods<Inner, Name extends keyof Lattice<Inner>> = Pick<Lattice<WithLives<Inner>>, Name>;

/** Whether neither a state nor its change has to do with expiry. The inner lattice then makes the change alone. */
function isPlain<Inner>(state: WithLives<Inner>, { op }: StampedChange): state is Inner {
  return !(state instanceof Expiring) && expiryOf(op) === undefined;
}

function changeMethods<Inner>(
  inner: InnerLattice<Inner>,
): Methods<Inner, "refusal" | "mutate" | "seenBy" | "dotOf" | "isSwayedByExpiry" | "removeObserved"> {
  return {
    refusal: (state, change, limits) =>
      isPlain(state, change)
        ? inner.refusal(state, change, limits)
        : new LifeChange(inner, state, change).refusal(limits),
    mutate: (state, change) =>
      isPlain(state, change) ? mutateLasting(inner, state, change) : new LifeChange(inner, state, change).after,
    seenBy: (after, change) => seenBy(inner, after, change),
    dotOf: (state, change) => (isPlain(state, change) ? change.stamp : new LifeChange(inner, state, change).dot),
    isSwayedByExpiry: (state, change) =>
      isPlain(state, change) ? inner.isDead(state, 0) : new LifeChange(inner, state, change).isSwayedByExpiry,
    ...(inner.removeObserved && { removeObserved: (state, change) => removeObserved(inner, state, change) }),
  };
}

function seenBy<Inner>(inner: InnerLattice<Inner>, after: WithLives<Inner>, change: StampedChange): Context {
  // A touch shows no value, and may have changed nothing.
  if (change.op.kind === "touch") return contextOfDot(lastStampOf(historyOf(inner, expiringOf(after))) as Stamp);
  if (!(after instanceof Expiring))
    return inner.seenBy(after, change.op.kind === "delete" ? deleteAsMade(inner, after, change) : change);
  const { value, deadlineMs } = presentAt(inner, after, judgedMsOf(change));
  return deadlineMs === 0 ? contextOfAbsent(historyOf(inner, after)) : inner.seenBy(value, change);
}

/** The context of a reader who finds no value. It covers no alias, and so removes nothing from a life that returns. */
function contextOfAbsent(history: Context): Context {
  return isWholeWhenPruned(history) ? history : contextOfDot(lastStampOf(history) as Stamp);
}

function viewOf<Inner>(
  inner: InnerLattice<Inner>,
  state: Expiring<Inner>,
  nowMs: number,
  innerView: Lattice<Inner>["view"],
): View {
  const { value, deadlineMs } = presentAt(inner, state, nowMs);
  const history = historyOf(inner, state);
  if (deadlineMs === 0) return { contents: [], context: contextOfAbsent(history), history };
  const view = innerView(value, nowMs);
  if (deadlineMs === NEVER_MS) return { ...view, history };
  const { context, collection } = view;
  const contents = view.contents.map((content) => withExpiry(content, deadlineMs));
  if (collection === undefined) return { contents, context, history };
  return { contents, context, history, collection: { ...collection, expiresAtMs: deadlineMs } };
}

function removeObserved<Inner>(
  inner: InnerLattice<Inner>,
  state: WithLives<Inner>,
  change: UnstampedChange,
): WithLives<Inner> | undefined {
  if (change.op.kind === "touch") return state;
  let isSeparable = true;
  const after = mapParts(state, (part) => {
    const left = inner.removeObserved?.(part, change);
    isSeparable &&= left !== undefined;
    return left ?? part;
  });
  return isSeparable ? after : undefined;
}

function livesOf<Inner>(inner: InnerLattice<Inner>): Lives<WithLives<Inner>> {
  /** A context that covers the deadlines of lives removes these lives in a merge. */
  const endOf = (lives: readonly Life<Inner>[]) => {
    const dots = lives.flatMap(({ deadlines }) => deadlines.map(({ timeUs, actor }) => ({ timeUs, actor })));
    const context = { vector: [], dots: dots.sort(compareStamps) };
    return lives.length === 0 ? inner.bottom : new Expiring(context, inner.bottom, []);
  };
  return {
    startsUs: (state) => (state instanceof Expiring ? succession(inner, state).startsUs : []),
    endBefore(state, upToUs) {
      const { followed, startsUs } = succession(inner, expiringOf(state));
      return endOf(followed.flatMap(({ lives }, index) => ((startsUs[index + 1] as number) <= upToUs ? lives : [])));
    },
    endAll: (state) => endOf(expiringOf(state).lives),
    wasPermanent: (state, nowMs) => wasPermanent(inner, expiringOf(state), nowMs),
  };
}

/** The methods by which large sets and maps are read and changed in parts (partial-decoding.ts). */
function collectionMethods<Inner>(inner: InnerLattice<Inner>): Partial<Lattice<WithLives<Inner>>> {
  const { viewInParts, entriesSize, collectionBytes, decodeLike, partFor } = inner;
  const latestOf = (state: WithLives<Inner>) =>
    state instanceof Expiring ? (state.lives.at(-1)?.inner ?? state.lasting) : state;
  return {
    ...(viewInParts && {
      viewInParts: (state, nowMs) =>
        state instanceof Expiring ? viewOf(inner, state, nowMs, viewInParts) : viewInParts(state, nowMs),
    }),
    ...(entriesSize && {
      entriesSize: (state) => entriesSize(state instanceof Expiring ? presentAt(inner, state, 0).value : state),
    }),
    ...(collectionBytes && {
      collectionBytes: (bytes) => (isExpiringState(bytes) ? bytes.length : collectionBytes(bytes)),
    }),
    ...(decodeLike && {
      decodeLike(bytes, earlier) {
        const decode = (own: Uint8Array) => decodeLike(own, latestOf(earlier));
        return isExpiringState(bytes) ? decodeExpiring({ decode, bottom: inner.bottom }, bytes) : decode(bytes);
      },
    }),
    ...(partFor && { partFor: (state, ops) => partWithLives(inner, state, ops) }),
  };
}

/** A part of the only life. Several lives may have to be united, which takes all their entries. */
function partWithLives<Inner>(
  inner: InnerLattice<Inner>,
  state: WithLives<Inner>,
  ops: readonly Op[],
): Part<WithLives<Inner>> | undefined {
  // A part cannot show that a key is permanent.
  if (!(state instanceof Expiring)) return ops.some(expiryOf) ? undefined : inner.partFor?.(state, ops);
  const [life, ...others] = state.lives;
  if (life === undefined || others.length > 0 || mattersTo(inner, state.lasting, life.inner)) return undefined;
  const part = inner.isDead(life.inner, 0) ? undefined : inner.partFor?.(life.inner, ops);
  if (part === undefined || part.elsewhereBytes === 0) return undefined;
  const own = new Expiring(state.context, state.lasting, [{ ...life, inner: part.state, isPartial: true }]);
  const whole = ({ isPartial, ...each }: Life<Inner>) =>
    isPartial ? { ...each, inner: part.rejoin(each.inner) } : each;
  return {
    state: own,
    elsewhereBytes: part.elsewhereBytes,
    rejoin(changed) {
      const { context, lasting, lives } = expiringOf(changed);
      return changed === own ? state : new Expiring(context, lasting, lives.map(whole));
    },
  };
}
