/**
 * Partial decoding (partial-decoding.ts) for the types whose state is a list of entries beside a causal context: the
 * set and the map.
 */
import type { Reader, Writer } from "../../util/bytes.js";
import { type Context, covers, EMPTY_CONTEXT, isEmptyContext, joinContexts } from "./causal-context.js";
import {
  type Causal,
  type DotStore,
  type DotStoreKind,
  type Entries,
  type Entry,
  isWholeWhenPruned,
} from "./dot-store.js";
import {
  type EnclosingContexts,
  nameLengthOf,
  readCausalHead,
  type SkimStore,
  skimEntry,
  writeCausalHead,
} from "./encoding.js";
import type { Content, GrowthLimits, Lattice, View } from "./lattice.js";
import type { Change, Op, OpRefusal } from "./operation.js";
import { addRun, ascending, assemble, PackedState, type Packing, type Run } from "./packed-state.js";
import { type MaybePacked, type OrWhole, WHOLE, withPartialDecoding } from "./partial-decoding.js";
import type { Skimmer } from "./skimmer.js";
import type { StampPacker, StampUnpacker } from "./stamp-encoding.js";

/** The trait of an entry that clients see. */
export const HAS_VALUE = 1;
/** The trait of an entry with a counter in it. A removal resets a counter, so its dots do not say what becomes of it. */
export const HAS_COUNTER = 2;

type State<Inner extends DotStore> = Causal<Entries<Inner>>;
type Packed<Inner extends DotStore> = PackedState<State<Inner>, Entry<Inner>>;

/** What partial decoding needs of a type, besides its lattice. */
export interface CausalType<Inner extends DotStore> {
  readonly lattice: Lattice<State<Inner>>;
  readonly stores: DotStoreKind<Entries<Inner>>;
  /** The lattice's `refusal` for a part of a state. `elsewhereBytes` is the size of all other entries. */
  refusal(part: State<Inner>, change: Change, limits: GrowthLimits, elsewhereBytes: number): OpRefusal | undefined;
  read(reader: Reader, stamps: StampUnpacker, place: EnclosingContexts, count: number): Entries<Inner>;
  write(writer: Writer, stamps: StampPacker, entries: Entries<Inner>): void;
  readonly skim: SkimStore;
  sizeOf(entries: Entries<Inner>): number;
  /** The names of the entries that an operation concerns. Returns undefined for a delete, which concerns all. */
  namesIn(op: Op): readonly string[] | undefined;
  /** Implements `SetOrMap.size`. */
  count(packed: Packed<Inner>): number;
  /** Implements `SetOrMap.get`. */
  get(packed: Packed<Inner>, text: string): string | undefined;
  /** The whole value, if the type can write it out without decoding the state. */
  content?(packed: Packed<Inner>): Content;
}

export function packedCausal<Inner extends DotStore>(type: CausalType<Inner>, bytesMin: number): Lattice<unknown> {
  const { lattice, stores } = type;
  const packing = packingOf(type);

  /** The indexes of the entries that an edit has to decode; undefined for a delete. */
  function concerned(packed: Packed<Inner>, op: Op): number[] | undefined {
    const found = type.namesIn(op)?.map((name) => packed.indexOf(name));
    return found && ascending([...packed.irregular, ...found.filter((index) => index >= 0)]);
  }

  /** The context that a reader gets. One that is pruned depends on all entries. */
  function contextOf({ head: { context } }: Packed<Inner>): OrWhole<Context> {
    return isWholeWhenPruned(context) ? context : WHOLE;
  }

  function viewInParts(state: MaybePacked<State<Inner>, Entry<Inner>>, nowMs: number): View {
    const packed = state instanceof PackedState ? state : new PackedState(packing, lattice.encode(state));
    const known = contextOf(packed);
    const context = known === WHOLE ? lattice.view(lattice.decode(packed.bytes), nowMs).context : known;
    if (stores.isNone(packed.sample.store)) return { contents: [], context };
    const get = (text: string) => type.get(packed, text);
    return { contents: [], context, collection: { bytes: packed.bytes.length, size: () => type.count(packed), get } };
  }

  return withPartialDecoding<State<Inner>, Entry<Inner>>(
    lattice,
    {
      packing,
      refusal(packed, change, limits) {
        const part = packed.part(concerned(packed, change.op) ?? []);
        return type.refusal(part, change, limits, packed.size - type.sizeOf(part.store));
      },
      mutate(packed, change) {
        const indexes = concerned(packed, change.op);
        if (indexes === undefined) return deleteFrom(lattice, packed, change);
        return assemble(lattice.mutate(packed.part(indexes), change), packed.runsWithout(indexes));
      },
      removeObserved(packed, change) {
        const indexes = concerned(packed, change.op) ?? withCounters(packed);
        const before = packed.part(indexes);
        const after = lattice.removeObserved?.(before, change);
        return after === before ? packed : after && assemble(after, packed.runsWithout(indexes));
      },
      seenBy({ head }, change) {
        const seen = joinContexts(head.context, change.context);
        return change.op.kind !== "delete" && isWholeWhenPruned(seen) ? lattice.seenBy(head, change) : WHOLE;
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

function packingOf<Inner extends DotStore>(type: CausalType<Inner>): Packing<State<Inner>, Entry<Inner>> {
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
  };
}

/** Whether `seen` covers the entry that was just skimmed; undefined unless the entry is plain and has just one dot. */
function isCovered(skimmed: Skimmer, seen: Context): boolean | undefined {
  const isSingle = skimmed.isPlain && skimmed.dots === 1 && (skimmed.traits & HAS_COUNTER) === 0;
  return isSingle ? covers(seen, skimmed.lastDot) : undefined;
}

/** The indexes of the irregular entries, and of those with counters. */
function withCounters<Inner extends DotStore>(packed: Packed<Inner>): number[] {
  const indexes: number[] = [];
  for (let index = 0; index < packed.count; index++) {
    const { isPlain, traits } = packed.skim(index);
    if (!isPlain || (traits & HAS_COUNTER) !== 0) indexes.push(index);
  }
  return indexes;
}

/** Applies a delete. It removes what its client has seen, or without a context everything. */
function deleteFrom<Inner extends DotStore>(
  lattice: Lattice<State<Inner>>,
  packed: Packed<Inner>,
  change: Change,
): MaybePacked<State<Inner>, Entry<Inner>> {
  const seen = isEmptyContext(change.context) ? packed.head.context : change.context;
  const indexes: number[] = [];
  const runs: Run<State<Inner>, Entry<Inner>>[] = [];
  for (let index = 0; index < packed.count; index++) {
    const isRemoved = isCovered(packed.skim(index), seen);
    if (isRemoved === undefined) indexes.push(index);
    else if (!isRemoved) addRun(runs, packed, index, index + 1);
  }
  return assemble(lattice.mutate(packed.part(indexes), change), runs);
}
