/**
 * Changes with ids (idempotency.ts) in a state with lives (with-lives.ts).
 *
 * Two replicas may have applied one change in different lives. It then stays in both under its first stamp, so it lasts
 * as long as either of them, and counts once where they are shown together.
 */
import { equalBytes, NO_BYTES, Writer } from "../../../util/bytes.js";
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
      pendingUpTo: (state, upToUs) => pendingIn(inner, state, upToUs),
    }),
    ...(fold && {
      fold: (state, upToUs) =>
        mapParts(state, (part, life) => (mayFold(inner, expiringOf(state), life, upToUs) ? fold(part, upToUs) : part)),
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

/** Whether a life, or else the lasting part, may add up its pending increments. */
function mayFold<Inner>(
  inner: InnerLattice<Inner>,
  state: Expiring<Inner>,
  life: Life<Inner> | undefined,
  upToUs: number,
): boolean {
  return life === undefined ? mayFoldLasting(inner, state, upToUs) : mayFoldLife(inner, state, life);
}

/**
 * An increment that another part has too would count in both sums, so they stay apart until the next change unites the
 * lives, or a vote removes one.
 */
function mayFoldLife<Inner>(
  inner: InnerLattice<Inner>,
  { lasting, lives }: Expiring<Inner>,
  life: Life<Inner>,
): boolean {
  const others = [lasting, ...lives.flatMap((each) => (each === life ? [] : [each.inner]))];
  return !others.some((part) => shareActors(inner, part, life.inner));
}

/**
 * The lasting part is never united with a life, so it cannot wait for that. It waits only if its sum would change the
 * value: an increment that a life has removed would return within the sum, or would take the whole sum with it.
 */
function mayFoldLasting<Inner>(
  inner: InnerLattice<Inner>,
  { lasting, lives }: Expiring<Inner>,
  upToUs: number,
): boolean {
  const sharing = lives.filter((life) => shareActors(inner, lasting, life.inner));
  const valueWith = (part: Inner) => {
    const merged = sharing.reduce((value, life) => inner.merge(value, life.inner), part);
    return inner.view(merged, 0).contents[0]?.value ?? NO_BYTES;
  };
  return sharing.length === 0 || equalBytes(valueWith(lasting), valueWith(inner.fold?.(lasting, upToUs) ?? lasting));
}

/** Each part adds up its own increments, so the replicas must also agree on which part has which. */
function pendingIn<Inner>(inner: InnerLattice<Inner>, state: WithLives<Inner>, upToUs: number): Uint8Array {
  const pendingUpTo = inner.pendingUpTo as NonNullable<Lattice<Inner>["pendingUpTo"]>;
  if (!(state instanceof Expiring)) return pendingUpTo(state, upToUs);
  const writer = new Writer();
  if (mayFoldLasting(inner, state, upToUs)) writer.raw(pendingUpTo(state.lasting, upToUs));
  for (const life of state.lives) {
    const pending = pendingUpTo(life.inner, upToUs);
    if (pending.length > 0 && mayFoldLife(inner, state, life)) writer.long(pending);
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
