/**
 * Dot stores: the common state of siblings, sets and maps (the causal dot stores of Almeida, Shoker and Baquero, "Delta
 * state replicated data types", 2018, section 6).
 *
 * An item is data under the dot of the change that wrote it. A store is a list of items, or of named entries with
 * stores of their own. One causal context stands beside the store. Both together tell what became of a change:
 *
 *   its dot is in           the change
 *   neither                 has not arrived yet
 *   the context and store   is there
 *   the context alone       was removed
 *
 * Each dot only moves down this table. Removed items leave nothing but the context, which grows with the number of
 * actors and not with the number of changes.
 *
 * A client that removes an entry may have seen more of it than the replica that applies the removal. Then the entry
 * itself keeps what the client has seen of it (`removed`), until the context covers that. Other entries are not
 * affected.
 */
import { compareNames, countBefore, joinSorted } from "../../util/sorted.js";
import {
  type Context,
  contextOfDot,
  contextUpTo,
  covers,
  EMPTY_CONTEXT,
  isEmptyContext,
  joinContexts,
} from "./causal-context.js";
import type { StampedChange } from "./operation.js";
import { compareStamps, type Renaming, type Stamp } from "./stamp.js";
import { StampPacker } from "./stamp-encoding.js";

/** The contexts of a join: of either side, and of the result. */
export interface JoinContexts {
  readonly ours: Context;
  readonly theirs: Context;
  readonly both: Context;
}

/**
 * A dot store: a list of items or entries. An entry whose store is empty is left out, unless it remembers a removal.
 */
export type DotStore = readonly unknown[];

/**
 * A dot store under a name. The name has one character for each byte of its UTF-8 (`entryNameOf` in encoding.ts), so
 * names are in the order of these bytes.
 */
export interface Entry<Inner extends DotStore> {
  readonly name: string;
  readonly store: Inner;
  /**
   * The changes of this entry that clients had seen when they removed it, without those that the context beside the
   * store covers.
   */
  readonly removed: Context;
}

/** A list of entries in ascending order of names, with no name twice. */
export type Entries<Inner extends DotStore> = readonly Entry<Inner>[];

type JoinStores<Inner extends DotStore> = (name: string, a: Inner, b: Inner, contexts: JoinContexts) => Inner;

export function joinContextsOf(ours: Context, theirs: Context): JoinContexts {
  return { ours, theirs, both: joinContexts(ours, theirs) };
}

/**
 * The join of two lists of items: the items that both have, and those that one has and the other has not seen. Returns
 * `a` ITSELF when that is the result. `pick` chooses between two items with one dot. These differ only in damaged or
 * hand-made states, and all replicas must choose the same one even then. Items are in ascending order of their dots,
 * none twice.
 */
export function joinItems<Item extends Stamp>(
  a: readonly Item[],
  b: readonly Item[],
  { ours: seenByA, theirs: seenByB }: JoinContexts,
  pick: (ours: Item, theirs: Item) => Item,
): readonly Item[] {
  if (b.length === 0) return unseenItems(a, seenByB);
  if (a.length === 0) return b.every((one) => covers(seenByA, one)) ? a : unseenItems(b, seenByA);
  if (isOne(a) && isOne(b) && compareStamps(a[0], b[0]) === 0 && pick(a[0], b[0]) === a[0]) return a;
  return joinSorted(a, b, compareStamps, (ours, theirs) => {
    if (ours === undefined) return unlessSeen(theirs as Item, seenByA);
    return theirs === undefined ? unlessSeen(ours, seenByB) : pick(ours, theirs);
  });
}

/**
 * Whether a list has exactly one item. That is so for nearly all elements of sets, so `joinItems` has a shortcut for
 * it.
 */
function isOne<Item>(kept: readonly Item[]): kept is readonly [Item] {
  return kept.length === 1;
}

/** The items that `seen` does not cover; `kept` ITSELF when it covers none. */
export function unseenItems<Item extends Stamp>(kept: readonly Item[], seen: Context): readonly Item[] {
  return kept.some((one) => covers(seen, one)) ? kept.filter((one) => !covers(seen, one)) : kept;
}

function unlessSeen<Item extends Stamp>(kept: Item, seen: Context): Item | undefined {
  return covers(seen, kept) ? undefined : kept;
}

/** The join of two lists of entries, store by store. Returns `a` ITSELF when `b` changes nothing. */
export function joinEntries<Inner extends DotStore>(
  a: Entries<Inner>,
  b: Entries<Inner>,
  contexts: JoinContexts,
  join: JoinStores<Inner>,
): Entries<Inner> {
  return joinSorted(a, b, compareNames, (ours, theirs) => joinEntry(ours, theirs, contexts, join));
}

function joinEntry<Inner extends DotStore>(
  ours: Entry<Inner> | undefined,
  theirs: Entry<Inner> | undefined,
  contexts: JoinContexts,
  join: JoinStores<Inner>,
): Entry<Inner> | undefined {
  const { name } = (ours ?? theirs) as Entry<Inner>;
  const a = storeOf(ours);
  const b = storeOf(theirs);
  const removedByA = ours?.removed ?? EMPTY_CONTEXT;
  const removedByB = theirs?.removed ?? EMPTY_CONTEXT;
  const isPlain = isEmptyContext(removedByA) && isEmptyContext(removedByB);
  const removed = isPlain
    ? removedByA
    : joinContexts(subtractContext(removedByA, contexts.both), subtractContext(removedByB, contexts.both));
  const store = join(name, a, b, isPlain ? contexts : seenWithin(contexts, removedByA, removedByB));
  if (store.length === 0 && isEmptyContext(removed)) return undefined;
  if (ours !== undefined && store === a && removed === removedByA) return ours;
  return { name, store, removed };
}

function storeOf<Inner extends DotStore>(entry: Entry<Inner> | undefined): Inner {
  return entry?.store ?? ([] as DotStore as Inner);
}

function seenWithin({ ours, theirs, both }: JoinContexts, removedByA: Context, removedByB: Context): JoinContexts {
  return {
    ours: joinContexts(ours, removedByA),
    theirs: joinContexts(theirs, removedByB),
    both: joinContexts(both, joinContexts(removedByA, removedByB)),
  };
}

/** The part of `context` that `seen` does not cover; `context` ITSELF when that is all of it. */
export function subtractContext(context: Context, seen: Context): Context {
  const upTo: Context = { vector: seen.vector, dots: [] };
  const vector = context.vector.filter((stamp) => !covers(upTo, stamp));
  const dots = context.dots.filter((dot) => !covers(seen, dot));
  const isAll = vector.length === context.vector.length && dots.length === context.dots.length;
  return isAll ? context : { vector, dots };
}

/** The entry of this name, if there is one. */
export function entryAt<Inner extends DotStore>(entries: Entries<Inner>, name: string): Entry<Inner> | undefined {
  const entry = entries[countBefore(entries, (each) => each.name < name)];
  return entry?.name === name ? entry : undefined;
}

/** Everything that the entries remember of removals, but not the entries within their stores. */
export function removedFrom(entries: Entries<DotStore>): Context {
  return entries.reduce(
    (seen, { removed }) => (isEmptyContext(removed) ? seen : joinContexts(seen, removed)),
    EMPTY_CONTEXT,
  );
}

/**
 * The context of the items that an add or an assignment replaces. `kept` are the items in its place, and `ownerContext`
 * is the context of the replica that applies it. A change without an id replaces all these items. One with an id
 * replaces less.
 *
 * Two replicas may apply a change with an id, one of them late. Both become one change under the earlier stamp when the
 * replicas merge. If the late one replaced everything that it finds, it would remove writes that were acknowledged in
 * between. And if two replicas applied two of these changes in opposite orders, each change would remove the other. So
 * a change with an id replaces only what its client has seen, which is the same at every replica. It also replaces
 * items that are as old as forgotten ids, because otherwise items would pile up.
 */
export function replacedContext(
  kept: readonly Stamp[],
  ownerContext: Context,
  { floorUs, context }: Pick<StampedChange, "floorUs" | "context">,
): Context {
  const stays = (dot: Stamp) => floorUs !== undefined && dot.timeUs > floorUs && !covers(context, dot);
  if (!kept.some(stays)) return ownerContext;
  return { vector: [], dots: kept.filter((dot) => !stays(dot)).map(({ timeUs, actor }) => ({ timeUs, actor })) };
}

/** Moves the item of a change to the earlier stamp that now counts. Returns `kept` ITSELF when it has no such item. */
export function renameItem<Item extends Stamp>(
  kept: readonly Item[],
  seen: Context,
  { from, to, learnt }: Renaming,
): readonly Item[] {
  const at = from === undefined ? -1 : kept.findIndex((one) => compareStamps(one, from) === 0);
  if (at < 0) return kept;
  // The change was removed here already, under a stamp that was not known to be the same change.
  if (learnt.some((dot) => covers(seen, dot))) return kept.toSpliced(at, 1);
  if (from === to) return kept;
  const { timeUs, actor } = to;
  return kept.with(at, { ...(kept[at] as Item), timeUs, actor }).toSorted(compareStamps);
}

/** Renames a change in all entries, store by store; `entries` ITSELF when nothing changes. */
export function renameEntries<Inner extends DotStore>(
  entries: Entries<Inner>,
  seen: Context,
  rename: (name: string, store: Inner, seen: Context) => Inner,
  renaming: Renaming,
): Entries<Inner> {
  let isSame = true;
  const seenAfter = renameSeen(seen, renaming);
  const renamed = entries.map((entry) => {
    const isPlain = isEmptyContext(entry.removed);
    const store = rename(entry.name, entry.store, isPlain ? seen : joinContexts(seen, entry.removed));
    const removed = isPlain
      ? entry.removed
      : subtractContext(renameSeen(entry.removed, { ...renaming, from: undefined }), seenAfter);
    if (store === entry.store && removed === entry.removed) return entry;
    isSame = false;
    return { name: entry.name, store, removed };
  });
  return isSame ? entries : renamed.filter(({ store, removed }) => store.length > 0 || !isEmptyContext(removed));
}

/** A context that covers any stamp of a change also covers the stamp to which the change is renamed. */
export function renameSeen(seen: Context, renaming: Renaming): Context {
  return coversAnyStampOf(seen, renaming) ? joinContexts(seen, contextOfDot(renaming.to)) : seen;
}

/** Whether `seen` covers any stamp of the change: otherwise there is nothing to rename. */
export function coversAnyStampOf(seen: Context, { from, learnt }: Renaming): boolean {
  return from !== undefined || learnt.some((dot) => covers(seen, dot));
}

/**
 * How many of the latest actors a pruned context keeps. With the actors of all siblings added, it stays under 4 KiB.
 */
const ACTORS_MAX = 128;
/** The most actors in a pruned context. */
const PRUNED_ACTORS_MAX = 240;

export function isWholeWhenPruned({ vector }: Context): boolean {
  return vector.length <= ACTORS_MAX;
}

/**
 * Pruned context: the part of a key's context that is sent to clients, because it must fit into one header.
 *
 * Each incarnation of a replica that changes a key adds an actor to the key's context, for ever. A failing disk may
 * begin an incarnation every minute. So when there are many actors, clients get only the latest ones, and those that
 * still have items in the state: `noteLeft` notes the stamps of these. This is safe, because a client that has seen
 * less removes less.
 *
 * In a counter, set or map too many actors may still have items. Then clients get an empty context, because with half
 * of one a removal would leave part of what its client saw. A removal without a context removes what a quorum has.
 */
export function prunedContextOf(context: Context, noteLeft: (stamps: StampPacker) => void): Context {
  if (isWholeWhenPruned(context)) return context;
  const { vector, dots } = context;
  const left = new StampPacker();
  noteLeft(left);
  const last = new Set(vector.toSorted(compareStamps).slice(-ACTORS_MAX));
  const pruned = vector.filter((stamp) => last.has(stamp) || left.hasActor(stamp.actor));
  return pruned.length > PRUNED_ACTORS_MAX ? EMPTY_CONTEXT : { vector: pruned, dots };
}

/** The most lone dots in a client's context. Most belong to values that were replaced long ago. */
const LONE_DOTS_MAX = 64;

/** A causal state: a store beside the context of everything that was seen. Siblings, sets and maps are such states. */
export interface Causal<Store> {
  readonly context: Context;
  readonly store: Store;
}

/** The operations on one kind of store. */
export interface DotStoreKind<Store> {
  readonly empty: Store;
  /** Returns `a` ITSELF when `b` changes nothing. */
  join(a: Store, b: Store, contexts: JoinContexts): Store;
  /** The store after it is known that one change got several stamps; `store` ITSELF when that changes nothing. */
  rename(store: Store, seen: Context, renaming: Renaming): Store;
  /** Whether the store has no items: it may still remember removals. */
  isNone(store: Store): boolean;
  /** Notes the stamps of all items. */
  note(stamps: StampPacker, store: Store): void;
}

/** Returns `a` ITSELF when `b` adds nothing new. */
export function mergeCausal<Store>(stores: DotStoreKind<Store>, a: Causal<Store>, b: Causal<Store>): Causal<Store> {
  if (a === b) return a;
  const contexts = joinContextsOf(a.context, b.context);
  const store = stores.join(a.store, b.store, contexts);
  return contexts.both === a.context && store === a.store ? a : { context: contexts.both, store };
}

/** Implements `Lattice.rename` for a causal state. */
export function renameCausal<Store>(
  stores: DotStoreKind<Store>,
  state: Causal<Store>,
  renaming: Renaming,
): Causal<Store> {
  const context = renameSeen(state.context, renaming);
  const store = stores.rename(state.store, state.context, renaming);
  return context === state.context && store === state.store ? state : { context, store };
}

/**
 * The state after a change that removes what `removed` covers and adds `added` under the dot `stamp`.
 *
 * The change is joined like a state of its own, whose context is its own dot and what it removes (a delta, as in the
 * paper above). So it can only move the state up. Then the dot goes into the vector, because the replica has all
 * earlier changes of its actor.
 */
export function changeCausal<Store>(
  stores: DotStoreKind<Store>,
  { context, store }: Causal<Store>,
  stamp: Stamp,
  removed: Context,
  added: Store,
): Causal<Store> {
  const both = joinContexts(joinContexts(context, removed), contextUpTo(stamp));
  const contexts = { ours: context, theirs: joinContexts(removed, contextOfDot(stamp)), both };
  return { context: both, store: stores.join(store, added, contexts) };
}

/** The context of a client that was shown the whole state. */
export function contextAfterRead<Store>(stores: DotStoreKind<Store>, { context, store }: Causal<Store>): Context {
  return prunedContextOf(context, (stamps) => stores.note(stamps, store));
}

/** The context of a client whose change returned the new state: that of the state and its own. */
export function contextAfterShownChange<Store>(
  stores: DotStoreKind<Store>,
  after: Causal<Store>,
  { context }: StampedChange,
): Context {
  return contextAfterRead(stores, { ...after, context: joinContexts(after.context, context) });
}

/**
 * The context of a client whose change did not return the new state. If the client has seen everything that is
 * left, it is the context of the state; otherwise it is the client's own context and the change. The client's context
 * is always included, because a retry of a known change does not add it to the state: without it, the client's next
 * change would not replace what the client has read. Only the newest lone dots are returned. Otherwise the context of a
 * client that writes again and again without reading would grow without end. A smaller context is safe: it removes
 * less.
 */
export function contextAfterUnshownChange<Store>(
  stores: DotStoreKind<Store>,
  after: Causal<Store>,
  { context, stamp }: StampedChange,
): Context {
  const seen = joinContexts(context, contextOfDot(stamp));
  const contexts = { ours: after.context, theirs: seen, both: after.context };
  return stores.isNone(stores.join(after.store, stores.empty, contexts))
    ? contextAfterRead(stores, { ...after, context: joinContexts(after.context, seen) })
    : newestDots(seen);
}

function newestDots({ vector, dots }: Context): Context {
  return { vector, dots: dots.slice(-LONE_DOTS_MAX) };
}
