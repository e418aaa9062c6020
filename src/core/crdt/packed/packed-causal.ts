/**
 * Partial decoding (partial-decoding.ts) for the types whose state is a list of entries beside a causal context: the
 * set and the map.
 */
import type { Reader, Writer } from "../../../util/bytes.js";
import { type Context, covers, EMPTY_CONTEXT, isEmptyContext, joinContexts } from "../causal-context.js";
import {
  type Causal,
  type DotStore,
  type DotStoreKind,
  type Entries,
  type Entry,
  isWholeWhenPruned,
  renameCausal,
} from "../dot-store.js";
import {
  type EnclosingContexts,
  nameLengthOf,
  readCausalHead,
  type SkimStore,
  skimEntry,
  writeCausalHead,
  writeEachEntry,
} from "../encoding.js";
import type { Content, GrowthLimits, Lattice, Part, View } from "../lattice.js";
import type { Op, OpRefusal, StampedChange, UnstampedChange } from "../operation.js";
import type { Renaming } from "../stamp.js";
import type { StampPacker, StampUnpacker } from "../stamp-encoding.js";
import { assemble, Rest } from "./packed-assembly.js";
import { ascending } from "./packed-index.js";
import { type Absorbs, PackedState, type Packing } from "./packed-state.js";
import { type MaybePacked, type OrWhole, WHOLE, withPartialDecoding } from "./partial-decoding.js";
import type { Skimmer } from "./skimmer.js";

/** The trait of an entry that clients see. */
export const HAS_VALUE = 1;
/** The trait of an entry with a counter's shards in it. A removal resets them, so dots do not say what becomes of it. */
export const HAS_COUNTER = 2;
/** The trait of an entry with pending increments (counter.ts) in it. Forgetting ids changes no other entry. */
export const HAS_PENDING = 4;

type State<Inner extends DotStore> = Causal<Entries<Inner>>;
type Packed<Inner extends DotStore> = PackedState<State<Inner>, Entry<Inner>>;

/** Finds the entries of a list that an edit concerns, and says for each, by its index, what is needed of it. */
export type Concerns = (
  list: Pick<Packed<DotStore>, "indexOf" | "hasLetter" | "count" | "skim">,
) => Map<number, Concern>;

/** An edit needs an entry `whole`, or has `removed` what its client has seen of it, or concerns some entries within it. */
export type Concern = "whole" | "removed" | Concerns;

/** What partial decoding needs of a type, besides its lattice. */
export interface CausalType<Inner extends DotStore> {
  readonly lattice: Lattice<State<Inner>>;
  readonly stores: DotStoreKind<Entries<Inner>>;
  /** The lattice's `refusal` for a part of a state. `elsewhereBytes` is the size of all other entries. */
  refusal(
    part: State<Inner>,
    change: StampedChange,
    limits: GrowthLimits,
    elsewhereBytes: number,
  ): OpRefusal | undefined;
  /** Whether an edit is accepted whatever the state is, so that no entry has to be decoded to check it. */
  isNeverRefused?(op: Op): boolean;
  readonly absorbs?: Absorbs;
  /** Does any part of `removeObserved` ahead, in a cheaper way. Returns `packed` ITSELF when it changes nothing. */
  resetCounters?(packed: Packed<Inner>, change: UnstampedChange): Packed<Inner>;
  read(reader: Reader, stamps: StampUnpacker, place: EnclosingContexts, count: number): Entries<Inner>;
  write(writer: Writer, stamps: StampPacker, entries: Entries<Inner>): void;
  readonly skim: SkimStore;
  sizeOf(entries: Entries<Inner>): number;
  /** What an operation needs of the state's entries. */
  concernOf(op: Op): Concerns | "removed";
  /** The type of the list within an entry of this name, if there is such a list. */
  typeWithin?(name: string): CausalType<Inner> | undefined;
  /** Implements `SetOrMap.size`. */
  count(packed: Packed<Inner>): number;
  /** Implements `SetOrMap.get`. */
  get(packed: Packed<Inner>, text: string): string | undefined;
  /** The whole value, if the type can write it out without decoding the state. */
  content?(packed: Packed<Inner>): Content;
}

export function packedCausal<Inner extends DotStore>(type: CausalType<Inner>, bytesMin: number): Lattice<unknown> {
  const { lattice, stores } = type;
  const packing = packingOf(type, bytesMin);
  /** A pruned context and the size of a map may take a pass over all entries, so a cached state keeps its view. */
  const views = new WeakMap<Packed<Inner>, View>();

  /** Splits a state into the part that an operation needs and the rest. Entries that `seen` covers may be in neither. */
  function split(packed: Packed<Inner>, concern: Concerns | "removed", seen: Context) {
    const { entries, rest } = splitList(packed, concern, seen, false);
    return { part: packing.withEntries(packed.head, entries), rest };
  }

  /** The context that a reader gets. One that is pruned depends on all entries. */
  function contextOf({ head: { context } }: Packed<Inner>): OrWhole<Context> {
    return isWholeWhenPruned(context) ? context : WHOLE;
  }

  function viewInParts(state: MaybePacked<State<Inner>, Entry<Inner>>, nowMs: number): View {
    if (!(state instanceof PackedState)) return newView(new PackedState(packing, lattice.encode(state)), nowMs);
    return views.getOrInsertComputed(state, () => newView(state, nowMs));
  }

  function newView(packed: Packed<Inner>, nowMs: number): View {
    const known = contextOf(packed);
    const context = known === WHOLE ? lattice.view(lattice.decode(packed.bytes), nowMs).context : known;
    if (stores.isNone(packed.sample.store)) return { contents: [], context };
    const get = (text: string) => type.get(packed, text);
    let count: number | undefined;
    const size = () => (count ??= type.count(packed));
    return { contents: [], context, collection: { bytes: packed.bytes.length, size, get } };
  }

  return withPartialDecoding<State<Inner>, Entry<Inner>>(
    lattice,
    {
      packing,
      refusal(packed, change, limits) {
        if (change.op.kind === "delete" || type.isNeverRefused?.(change.op)) return undefined;
        const { part } = split(packed, type.concernOf(change.op), EMPTY_CONTEXT);
        const refusal = type.refusal(part, change, limits, packed.size - type.sizeOf(part.store));
        // A removed field that was not decoded whole was counted as if it stayed.
        const mayBeWrong = refusal?.kind === "too-large" && lattice.readsFirst(change.op, change.context);
        return mayBeWrong ? WHOLE : refusal;
      },
      mutate(packed, change) {
        // Without a context, a change removes everything that this replica has.
        const { part, rest } = split(
          packed,
          type.concernOf(change.op),
          isEmptyContext(change.context) ? packed.head.context : change.context,
        );
        return assemble(lattice.mutate(part, change), rest);
      },
      removeObserved(before, change) {
        const packed = type.resetCounters?.(before, change) ?? before;
        const { part, rest } = split(packed, type.concernOf(change.op), EMPTY_CONTEXT);
        const after = lattice.removeObserved?.(part, change);
        return after === part ? packed : after && assemble(after, rest);
      },
      changePending: (packed, change) => changePart(type, packed, entriesWithPending, change),
      renameAll: (packed, renamings) =>
        changePart(type, packed, entriesWithDotsOf(renamings), (part) =>
          renamings.reduce((state, renaming) => renameCausal(stores, state, renaming), part),
        ),
      partFor(packed, ops) {
        const concerns = ops.map(type.concernOf);
        return concerns.every((each) => each !== "removed") ? partOf(type, packed, joinConcerns(concerns)) : undefined;
      },
      pendingPart: (packed) => split(packed, entriesWithPending, EMPTY_CONTEXT).part,
      seenBy(after, change) {
        const { head } = after;
        const seen = joinContexts(head.context, change.context);
        // The context after a delete depends on the values that are left, if there are any.
        const needsEntries = change.op.kind === "delete" && !stores.isNone(after.sample.store);
        return !needsEntries && isWholeWhenPruned(seen) ? lattice.seenBy(head, change) : WHOLE;
      },
      view(packed) {
        const context = contextOf(packed);
        if (context === WHOLE) return WHOLE;
        if (stores.isNone(packed.sample.store)) return { contents: [], context };
        return type.content === undefined ? WHOLE : { contents: [type.content(packed)], context };
      },
      viewInParts,
    },
    bytesMin,
  ) as Lattice<unknown>;
}

/** Implements `Part` for the entries that `concerns` finds. */
function partOf<Inner extends DotStore>(
  type: CausalType<Inner>,
  packed: Packed<Inner>,
  concerns: Concerns,
): Part<MaybePacked<State<Inner>, Entry<Inner>>> & { readonly state: State<Inner> } {
  const { entries, rest } = splitList(packed, concerns, EMPTY_CONTEXT, false);
  const state = packed.packing.withEntries(packed.head, entries);
  return {
    state,
    elsewhereBytes: packed.size - type.sizeOf(entries),
    // A change of a decoded state gives a decoded state.
    rejoin: (changed) => (changed === state ? packed : assemble(changed as State<Inner>, rest)),
  };
}

function changePart<Inner extends DotStore>(
  type: CausalType<Inner>,
  packed: Packed<Inner>,
  concerns: Concerns,
  change: (part: State<Inner>) => State<Inner>,
): MaybePacked<State<Inner>, Entry<Inner>> {
  const { state, rejoin } = partOf(type, packed, concerns);
  return rejoin(change(state));
}

function packingOf<Inner extends DotStore>(
  type: CausalType<Inner>,
  bytesMin: number,
): Packing<State<Inner>, Entry<Inner>> {
  const { tag, name } = type.lattice;
  return {
    readHead(reader) {
      const { stamps, context } = readCausalHead(reader, tag, `a ${name}`);
      return { state: { context, store: [] }, stamps, count: reader.varint() };
    },
    writeHead(writer, stamps, { context }, count) {
      writeCausalHead(writer, stamps, tag, context);
      writer.varint(count);
    },
    entriesOf: ({ store }) => store,
    withEntries: ({ context }, store) => ({ context, store }),
    read: (reader, stamps, { context }) =>
      type.read(reader, stamps, { context, removed: EMPTY_CONTEXT }, 1)[0] as Entry<Inner>,
    note: type.stores.note,
    write: (writer, stamps, entry) => type.write(writer, stamps, [entry]),
    sizeOf: type.sizeOf,
    nameLength: nameLengthOf,
    skim: (skimmer, prefix, nameAt) => skimEntry(skimmer, prefix, nameAt, type.skim, 1),
    isRemovedBy: ({ context }, skimmed) => isCovered(skimmed, context),
    absorbs: type.absorbs,
    nesting: type.typeWithin && {
      bytesMin,
      packingWithin(entryName) {
        const inner = type.typeWithin?.(entryName);
        return inner && packingOf(inner, bytesMin);
      },
      entryWith: (entryName, entries) => ({
        name: entryName,
        store: entries as DotStore as Inner,
        removed: EMPTY_CONTEXT,
      }),
      writeStart(writer, stamps, entry) {
        writeEachEntry(writer, stamps, [entry], () => {});
        return entry.store as Entries<Inner>;
      },
    },
  };
}

/** Whether the entry that was just skimmed has nothing but reset counters, which no removal changes. */
export function hasOnlyResetCounters({ isPlain, traits }: Skimmer): boolean {
  return isPlain && traits === HAS_COUNTER;
}

/**
 * Whether a removal of what `seen` covers takes away the entry that was just skimmed, or leaves it as it is. The result
 * is undefined if the entry has to be decoded for that.
 */
function isCovered(skimmed: Skimmer, seen: Context): boolean | undefined {
  if (hasOnlyResetCounters(skimmed)) return false;
  const isSingle = skimmed.isPlain && skimmed.dots === 1 && (skimmed.traits & HAS_COUNTER) === 0;
  return isSingle ? covers(seen, skimmed.lastDot) : undefined;
}

interface Split<Inner extends DotStore> {
  readonly entries: Entry<Inner>[];
  readonly rest: Rest<State<Inner>, Entry<Inner>>;
}

const NOTHING_WITHIN: Concerns = () => new Map();

/** Finds the entries that have pending increments, at any depth. */
const entriesWithPending: Concerns = (list) => {
  const concerns = new Map<number, Concern>();
  for (let index = 0; index < list.count; index++) {
    if ((list.skim(index).traits & HAS_PENDING) !== 0) concerns.set(index, entriesWithPending);
  }
  return concerns;
};

/** Finds the entries that may have an item which is renamed, at any depth. */
function entriesWithDotsOf(renamings: readonly Renaming[]): Concerns {
  const timesUs = new Set(renamings.map(({ from }) => from?.timeUs));
  const find: Concerns = (list) => {
    const concerns = new Map<number, Concern>();
    for (let index = 0; index < list.count; index++) {
      const skimmed = list.skim(index);
      if (skimmed.dots > 1 || (skimmed.dots === 1 && timesUs.has(skimmed.lastDotUs))) concerns.set(index, find);
    }
    return concerns;
  };
  return find;
}

/** Finds all that several edits need. What one of them removes depends on those before it, so it is decoded whole. */
function joinConcerns(all: readonly Concerns[]): Concerns {
  return (list) => {
    const needs = new Map<number, Concern[]>();
    for (const [index, concern] of all.flatMap((concerns) => [...concerns(list)]))
      needs.getOrInsert(index, []).push(concern);
    const joined = (concerns: Concern[]): Concern =>
      concerns.every((each) => typeof each === "function") ? joinConcerns(concerns) : "whole";
    return new Map([...needs].map(([index, concerns]) => [index, joined(concerns)]));
  };
}

/**
 * Decodes the entries of a list that an operation needs. `seen` is what a removal takes away. A list within an entry
 * `needsWitness`: see `Rest`.
 */
function splitList<Inner extends DotStore>(
  list: Packed<Inner>,
  concern: Concerns | "removed",
  seen: Context,
  needsWitness: boolean,
): Split<Inner> {
  if (concern === "removed") return splitRemoved(list, seen, needsWitness);
  const concerns = concern(list);
  for (const index of list.irregular) concerns.set(index, "whole");
  let witness = 0;
  while (concerns.has(witness)) witness++;
  if (needsWitness && witness < list.count) concerns.set(witness, NOTHING_WITHIN);
  const indexes = ascending(concerns.keys());
  const split: Split<Inner> = { entries: [], rest: Rest.without(list, indexes) };
  for (const index of indexes) decodeInto(split, list, index, concerns.get(index) as Concern, seen);
  return split;
}

/** Splits a list from which all is removed that `seen` covers. For most entries a look at their dot is enough. */
function splitRemoved<Inner extends DotStore>(list: Packed<Inner>, seen: Context, needsWitness: boolean): Split<Inner> {
  const split: Split<Inner> = { entries: [], rest: new Rest(list.packing) };
  let lacksWitness = needsWitness;
  for (let index = 0; index < list.count; index++) {
    const isRemoved = isCovered(list.skim(index), seen);
    if (isRemoved === true) continue;
    if (isRemoved === undefined || lacksWitness) decodeInto(split, list, index, "removed", seen);
    else split.rest.add(list, index, index + 1);
    if (isRemoved === false) lacksWitness = false;
  }
  return split;
}

function decodeInto<Inner extends DotStore>(
  { entries, rest }: Split<Inner>,
  list: Packed<Inner>,
  index: number,
  concern: Concern,
  seen: Context,
): void {
  const inner = concern !== "whole" && list.isLarge(index) ? list.listWithin(index) : undefined;
  if (inner === undefined || concern === "whole") return void entries.push(list.entryAt(index));
  const name = list.nameAt(index);
  const within = splitList(inner, concern, seen, true);
  entries.push(list.entryWith(name, within.entries));
  rest.addWithin(name, within.rest);
}
