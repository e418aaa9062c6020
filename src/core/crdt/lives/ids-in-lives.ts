/**
 * Changes with ids (idempotency.ts) in a state with lives (with-lives.ts).
 *
 * Two replicas may have applied one change in different lives. It then stays in both under its first stamp, so it lasts
 * as long as either of them, and counts once where they are shown together.
 */
import { Writer } from "../../../util/bytes.js";
import { type Context, covers, joinContexts } from "../causal-context.js";
import { coversAnyStampOf } from "../dot-store.js";
import type { Forgotten, Lattice } from "../lattice.js";
import type { Renaming } from "../stamp.js";
import { type InnerLattice, shareActors } from "./lifetimes.js";
import { Expiring, expiringOf, type Life, mapParts, partsOf, spansMeet, type WithLives } from "./lives-state.js";

export function idMethods<Inner>(inner: InnerLattice<Inner>): Partial<Lattice<WithLives<Inner>>> {
  const { pendingUpTo, fold, withSumsOf } = inner;
  const seenIn = inner.seenIn as (state: Inner) => Context;
  return {
    rename: (state, renaming) => renamed(inner, state, [renaming]),
    renameAll: (state, renamings) => renamed(inner, state, renamings),
    seenIn(state) {
      return state instanceof Expiring ? partsOf(state).map(seenIn).reduce(joinContexts) : seenIn(state);
    },
    ...(pendingUpTo && {
      pendingUpTo: (state, upToUs) => pendingIn(inner, state, (part) => pendingUpTo(part, upToUs)),
    }),
    ...(fold && {
      fold: (state, upToUs) =>
        mapParts(state, (part, life) => (life && !mayFold(inner, expiringOf(state), life) ? part : fold(part, upToUs))),
    }),
    ...(withSumsOf && { withSumsOf: (state, folded, forgotten) => withSums(inner, state, folded, forgotten) }),
  };
}

function renamed<Inner>(
  inner: InnerLattice<Inner>,
  state: WithLives<Inner>,
  renamings: readonly Renaming[],
): WithLives<Inner> {
  const rename = inner.rename as (state: Inner, renaming: Renaming) => Inner;
  const renameAll = (part: Inner, own: readonly Renaming[]) => {
    const all = [...own, ...own.flatMap(otherStampsOf)];
    return inner.renameAll?.(part, all) ?? all.reduce(rename, part);
  };
  if (!(state instanceof Expiring)) return renameAll(state, renamings);
  return mapParts(state, (part) => {
    const seen = inner.contextOf(part);
    // A part that lacks a change must not learn its stamp, or it would remove the change from the part that has it.
    const own = renamings
      .map((each) => (each.from === undefined || covers(seen, each.from) ? each : { ...each, from: undefined }))
      .filter((each) => coversAnyStampOf(seen, each));
    return own.length === 0 ? part : renameAll(part, own);
  });
}

/** Adds all stamps of a change to the context of a part, which would otherwise depend on the order of the merges. */
function otherStampsOf({ to, learnt }: Renaming): Renaming[] {
  return learnt.filter((stamp) => stamp !== to).map((stamp) => ({ from: undefined, to: stamp, learnt: [to] }));
}

/**
 * Whether a life may add up its pending increments. One that another part has too would count in both sums, so they stay
 * apart until the next change unites the lives, or a vote removes one.
 */
function mayFold<Inner>(inner: InnerLattice<Inner>, { lasting, lives }: Expiring<Inner>, life: Life<Inner>): boolean {
  const others = [lasting, ...lives.flatMap((each) => (each === life ? [] : [each.inner]))];
  return !others.some((part) => shareActors(inner, part, life.inner));
}

/** Each life adds up its own increments, so the replicas must also agree on which life has which. */
function pendingIn<Inner>(
  inner: InnerLattice<Inner>,
  state: WithLives<Inner>,
  pendingOf: (part: Inner) => Uint8Array,
): Uint8Array {
  if (!(state instanceof Expiring)) return pendingOf(state);
  const writer = new Writer().raw(pendingOf(state.lasting));
  for (const life of state.lives) {
    const pending = pendingOf(life.inner);
    if (pending.length > 0 && mayFold(inner, state, life)) writer.long(pending);
  }
  return writer.finish();
}

function withSums<Inner>(
  inner: InnerLattice<Inner>,
  state: WithLives<Inner>,
  folded: WithLives<Inner>,
  forgotten: Forgotten,
): WithLives<Inner> {
  const withSumsOf = inner.withSumsOf as NonNullable<Lattice<Inner>["withSumsOf"]>;
  const { lasting, lives } = expiringOf(folded);
  return mapParts(state, (part, life) => {
    if (life === undefined) return part === inner.bottom ? part : withSumsOf(part, lasting, forgotten);
    const meeting = lives.filter((each) => spansMeet(each, life));
    return meeting.reduce((summed, each) => withSumsOf(summed, each.inner, forgotten), part);
  });
}
