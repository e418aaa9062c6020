/**
 * Partial decoding: changes and merges of encoded states that decode only the entries concerned.
 *
 * Replicas store states as bytes (`StateInBytes`). A set of 100,000 elements takes a tenth of a second to decode and
 * encode, but a change concerns one element, and two replicas differ in a few. Entries are in the order of their names,
 * and the meaning of their bytes depends on nothing but the table of stamps (stamp-encoding.ts). So the bytes of all
 * other entries are copied. The result is exactly the encoding that the whole lattice would have given.
 *
 * The whole state is decoded where other entries may change too: when the table of stamps becomes another one (the
 * first change of an actor, or the removal of the earliest stamp), while entries remember removals, and when the
 * client's context is pruned (dot-store.ts).
 */

import { asBuffer, MalformedBytes, Writer } from "../../util/bytes.js";
import { type Context, EMPTY_CONTEXT, joinContexts, lastStampOf } from "./causal-context.js";
import {
  type Causal,
  type DotStore,
  type DotStoreKind,
  type Entries,
  type Entry,
  entryAt,
  isWholeWhenPruned,
  joinContextsOf,
} from "./dot-store.js";
import { type EnclosingContexts, PartialReader, type Skimmed, type SkimStore } from "./encoding.js";
import type { ChangedBytes, GrowthLimits, Lattice, MergedBytes, PackedLattice } from "./lattice.js";
import type { Change, Op, OpRefusal } from "./operation.js";
import type { Stamp } from "./stamp.js";
import { StampPacker, StampUnpacker } from "./stamp-encoding.js";

interface MergedStates<State> {
  /** The joined state. It is our state ITSELF when theirs adds nothing. */
  readonly both: StateInBytes<State>;
  /** The highest stamp in their state. */
  readonly theirLast: Stamp | undefined;
}

interface ChangedState<State> {
  /** The state after the change. It is the former state ITSELF when the change was known already. */
  readonly after: StateInBytes<State>;
  /** The client's context after the change, as `Lattice.seenBy` gives it. */
  readonly seen: Context;
}

/**
 * A state that is encoded and decoded only when needed. Merges and changes use partial decoding where the lattice has
 * it.
 */
export class StateInBytes<State> {
  private encoded: Uint8Array | undefined;
  private decoded: { readonly state: State } | undefined;

  private constructor(private readonly lattice: Lattice<State>) {}

  /** Wraps an encoded state. Undefined stands for bottom. */
  static of<State>(lattice: Lattice<State>, bytes: Uint8Array | undefined): StateInBytes<State> {
    const created = new StateInBytes(lattice);
    created.encoded = bytes;
    return created;
  }

  private static ofState<State>(lattice: Lattice<State>, state: State): StateInBytes<State> {
    const created = new StateInBytes(lattice);
    created.decoded = { state };
    return created;
  }

  /** The encoded state. Throws for bottom, which has no encoding. */
  get bytes(): Uint8Array {
    this.encoded ??= this.lattice.encode(this.state);
    return this.encoded;
  }

  /** The decoded state. Throws MalformedBytes if the bytes are no state. */
  get state(): State {
    const { lattice, encoded } = this;
    this.decoded ??= { state: encoded === undefined ? lattice.bottom : lattice.decode(encoded) };
    return this.decoded.state;
  }

  get lastStamp(): Stamp | undefined {
    return this.packedLast ?? this.lattice.lastStamp(this.state);
  }

  /**
   * Joins both states. Throws MalformedBytes when `theirs` is not a valid state, but entries that both sides have are
   * not checked.
   */
  merge(theirs: StateInBytes<State>): MergedStates<State> {
    const { lattice } = this;
    const packed = this.isPacked && theirs.isPacked ? lattice.packed?.merge(this.bytes, theirs.bytes) : undefined;
    if (packed !== undefined) {
      const { state, theirLast } = packed;
      return { both: state === this.bytes ? this : StateInBytes.of(lattice, state), theirLast };
    }
    const merged = lattice.merge(this.state, theirs.state);
    const both =
      merged === this.state ? this : merged === theirs.state ? theirs : StateInBytes.ofState(lattice, merged);
    return { both, theirLast: lattice.lastStamp(theirs.state) };
  }

  change(change: Change, limits: GrowthLimits): OpRefusal | ChangedState<State> {
    const { lattice } = this;
    const packed = this.isPacked ? lattice.packed?.change(this.bytes, change, limits) : undefined;
    if (packed !== undefined) {
      return "kind" in packed ? packed : { after: StateInBytes.of(lattice, packed.state), seen: packed.seen };
    }
    const refusal = lattice.refusal(this.state, change, limits);
    if (refusal !== undefined) return refusal;
    const after = lattice.mutate(this.state, change);
    const seen = lattice.seenBy(after, change);
    return { after: after === this.state ? this : StateInBytes.ofState(lattice, after), seen };
  }

  private get packedLast(): Stamp | undefined {
    return this.isPacked ? this.lattice.packed?.lastStamp(this.bytes) : undefined;
  }

  /** True while the state is not decoded: once it is, partial decoding saves nothing. */
  private get isPacked(): boolean {
    return this.encoded !== undefined && this.decoded === undefined;
  }
}

/** The parts of a lattice (set, map) that partial decoding needs. */
export interface Packing<Inner extends DotStore> {
  readonly tag: number;
  readonly stores: DotStoreKind<Entries<Inner>>;
  readonly skim: SkimStore;
  read(reader: PartialReader, stamps: StampUnpacker, place: EnclosingContexts, count: number): Entries<Inner>;
  note(stamps: StampPacker, entries: Entries<Inner>): void;
  write(writer: Writer, stamps: StampPacker, entries: Entries<Inner>): void;
  /** The names of the entries that a change concerns, ascending, none twice. Returns undefined if it concerns all. */
  namesIn(op: Op): readonly string[] | undefined;
}

/** The position of an entry's bytes. For an absent entry `from` and `to` are equal: it would be inserted there. */
interface Slot {
  readonly from: number;
  readonly to: number;
}

/** The new content of a slot. An undefined `entry` leaves the slot empty. */
interface Patch<Inner extends DotStore> {
  readonly slot: Slot;
  readonly entry: Entry<Inner> | undefined;
}

/** The space for patches when a state is encoded again: most changes add less. */
const PATCH_BYTES = 256;

/** An encoded state whose context is decoded, and whose entries are not. */
class Packed<Inner extends DotStore> {
  readonly context: Context;
  /** The position of the first entry. */
  readonly start: number;
  /** The number of entries. */
  readonly count: number;
  readonly reader: PartialReader;
  readonly stamps: StampUnpacker;

  constructor(
    readonly packing: Packing<Inner>,
    readonly bytes: Uint8Array,
  ) {
    this.reader = new PartialReader(bytes);
    if (this.reader.u8() !== packing.tag) throw new MalformedBytes("a state of another type");
    this.stamps = new StampUnpacker(this.reader);
    this.context = this.stamps.readContext();
    this.count = this.reader.varint();
    this.start = this.reader.position;
  }

  get end(): number {
    return this.bytes.length;
  }

  read({ from, to }: Slot): Entry<Inner> | undefined {
    if (from === to) return undefined;
    this.reader.moveTo(from);
    const { context } = this;
    return this.packing.read(this.reader, this.stamps, { context, removed: EMPTY_CONTEXT }, 1)[0];
  }

  /**
   * The encoding with another context and with patches, which ascend. `keepsEarliest` says whether an entry that is
   * copied has the earliest time. Returns undefined when the table of stamps would change, and with it all other
   * entries.
   */
  patched(context: Context, patches: readonly Patch<Inner>[], keepsEarliest: boolean): Uint8Array | undefined {
    const { packing, bytes } = this;
    const added = patches.flatMap(({ entry }) => entry ?? []);
    const stamps = new StampPacker();
    stamps.noteContext(context);
    packing.note(stamps, added);
    if (keepsEarliest) stamps.noteTime(this.stamps.earliestUs);
    if (!stamps.hasTableOf(this.stamps)) return undefined;
    const writer = new Writer(bytes.length + PATCH_BYTES).u8(packing.tag);
    stamps.writeTable(writer);
    stamps.writeContext(writer, context);
    writer.varint(this.count + added.length - patches.filter(({ slot }) => slot.from < slot.to).length);
    let at = this.start;
    for (const { slot, entry } of patches) {
      writer.raw(bytes.subarray(at, slot.from));
      if (entry !== undefined) packing.write(writer, stamps, [entry]);
      at = slot.to;
    }
    return writer.raw(bytes.subarray(at)).finish();
  }
}

/** The slots of an entry that differs between two states. */
interface Differing {
  readonly ours: Slot;
  readonly theirs: Slot;
}

interface Difference {
  /** The entries that differ, in the order of their names. */
  readonly entries: readonly Differing[];
  /** Whether an entry that is equal in both has a stamp of the earliest time. */
  readonly keepsEarliest: boolean;
}

/**
 * Finds the entries in which two states with the same table of stamps differ, by comparing bytes. Undefined when
 * `theirs` is malformed, or when entries remember removals: then a join may also change entries that are equal.
 */
function differenceOf<Inner extends DotStore>(ours: Packed<Inner>, theirs: Packed<Inner>): Difference | undefined {
  const left = new Walk(ours);
  const right = new Walk(theirs);
  const entries: Differing[] = [];
  let keepsEarliest = false;
  let wasSame = true;
  while (!left.isOver || !right.isOver) {
    const isSame = left.isSameAs(right);
    // Entries that are equal to ours are in order, as ours are.
    if (!isSame || !wasSame) right.checkOrder();
    wasSame = isSame;
    if (isSame) keepsEarliest ||= left.metEarliest;
    const order = isSame ? 0 : left.compare(right);
    if (!isSame) entries.push({ ours: left.slot(order <= 0), theirs: right.slot(order >= 0) });
    if (order <= 0) left.next();
    if (order >= 0) right.next();
  }
  const isMalformed = right.isOutOfOrder || theirs.reader.remaining > 0;
  const isOpaque = isMalformed || ours.reader.metRemoved || theirs.reader.metRemoved;
  return isOpaque ? undefined : { entries, keepsEarliest };
}

/** Goes through the entries of one state. */
class Walk<Inner extends DotStore> {
  metEarliest = false;
  isOutOfOrder = false;
  private before: Skimmed | undefined;
  private entry: Skimmed | undefined;
  private from: number;
  private left: number;

  constructor(private readonly packed: Packed<Inner>) {
    this.from = packed.start;
    this.left = packed.count;
    this.next();
  }

  get isOver(): boolean {
    return this.entry === undefined;
  }

  next(): void {
    const { reader, packing } = this.packed;
    this.before = this.entry;
    this.from = reader.position;
    reader.metEarliest = false;
    this.entry = this.left-- > 0 ? reader.entry(packing.skim) : undefined;
    this.metEarliest = reader.metEarliest;
  }

  checkOrder(): void {
    const { packed, before, entry } = this;
    if (before !== undefined && entry !== undefined && compareNames(packed.bytes, before, packed.bytes, entry) >= 0) {
      this.isOutOfOrder = true;
    }
  }

  /**
   * The slot of the current entry. `isHere` is false for a name that this state does not have: then the slot is empty.
   */
  slot(isHere: boolean): Slot {
    return { from: this.from, to: isHere ? this.packed.reader.position : this.from };
  }

  /** Whether the current entries of both have the same bytes. */
  isSameAs(other: Walk<Inner>): boolean {
    const a = this.packed.bytes;
    const b = other.packed.bytes;
    const from = this.from;
    const to = this.packed.reader.position;
    const otherFrom = other.from;
    if (this.isOver || other.isOver || to - from !== other.packed.reader.position - otherFrom) return false;
    for (let index = from; index < to; index++) if (a[index] !== b[otherFrom + index - from]) return false;
    return true;
  }

  /** Compares the names of the current entries. The end of a state is after all names. */
  compare(other: Walk<Inner>): number {
    if (this.entry === undefined) return 1;
    return other.entry === undefined
      ? -1
      : compareNames(this.packed.bytes, this.entry, other.packed.bytes, other.entry);
  }
}

function compareNames(a: Uint8Array, ours: Skimmed, b: Uint8Array, theirs: Skimmed): number {
  return asBuffer(a).compare(b, theirs.nameAt, theirs.nameEnd, ours.nameAt, ours.nameEnd);
}

/** `refusal` and `mutate` of a lattice, for some of its entries. `elsewhereBytes` is the size of all others. */
interface ChangingPart<Inner extends DotStore> {
  refusal(
    part: Causal<Entries<Inner>>,
    change: Change,
    limits: GrowthLimits,
    elsewhereBytes: number,
  ): OpRefusal | undefined;
  mutate(part: Causal<Entries<Inner>>, change: Change): Causal<Entries<Inner>>;
}

/** Partial decoding for a lattice whose states are entries beside a context: the set and the map. */
export function packedCausal<Inner extends DotStore>(
  packing: Packing<Inner>,
  changing: ChangingPart<Inner>,
): PackedLattice {
  return {
    context: (state) => new Packed(packing, state).context,
    lastStamp: (state) => lastStampOfAll(new Packed(packing, state)),
    merge: (a, b) => merge(new Packed(packing, a), new Packed(packing, b)),
    change: (state, change, limits) => {
      const names = packing.namesIn(change.op);
      return names && changeSome(new Packed(packing, state), names, change, limits, changing);
    },
  };
}

/**
 * The highest stamp of a state. Returns undefined when entries remember removals: then the whole state has to be
 * decoded.
 */
function lastStampOfAll<Inner extends DotStore>({ packing, reader, context, count }: Packed<Inner>): Stamp | undefined {
  for (let left = count; left > 0; left--) reader.entry(packing.skim);
  return reader.metRemoved ? undefined : lastStampOf(context);
}

/** Applies a change that concerns only the entries of these names. */
function changeSome<Inner extends DotStore>(
  packed: Packed<Inner>,
  names: readonly string[],
  change: Change,
  limits: GrowthLimits,
  { refusal, mutate }: ChangingPart<Inner>,
): OpRefusal | ChangedBytes | undefined {
  const found = isWholeWhenPruned(packed.context) ? find(packed, names) : undefined;
  if (found === undefined) return undefined;
  const store = found.slots.flatMap((slot) => packed.read(slot) ?? []);
  const before = { context: packed.context, store };
  const refused = refusal(before, change, limits, found.elsewhereBytes);
  if (refused !== undefined) return refused;
  const after = mutate(before, change);
  const patches = found.slots.map((slot, index) => ({ slot, entry: entryAt(after.store, names[index] as string) }));
  const bytes = packed.patched(after.context, patches, found.keepsEarliest);
  const seen = joinContexts(after.context, change.context);
  return bytes === undefined || !isWholeWhenPruned(seen) ? undefined : { state: bytes, seen };
}

/** Finds the slots of the entries with these names; undefined when entries remember removals. */
function find<Inner extends DotStore>({ packing, reader, count, start, end }: Packed<Inner>, names: readonly string[]) {
  const slots: Slot[] = [];
  let elsewhereBytes = 0;
  let keepsEarliest = false;
  let from = start;
  for (let left = count; left > 0; left--, from = reader.position) {
    reader.metEarliest = false;
    const entry = reader.entry(packing.skim);
    let order = 1;
    while (slots.length < names.length && order > 0) {
      order = reader.compareName(entry, names[slots.length] as string);
      if (order > 0) slots.push({ from, to: from });
    }
    if (order === 0) {
      slots.push({ from, to: reader.position });
      continue;
    }
    keepsEarliest ||= reader.metEarliest;
    elsewhereBytes += entry.nameEnd - entry.nameAt + entry.storeBytes;
  }
  while (slots.length < names.length) slots.push({ from: end, to: end });
  return reader.metRemoved ? undefined : { slots, elsewhereBytes, keepsEarliest };
}

function merge<Inner extends DotStore>(ours: Packed<Inner>, theirs: Packed<Inner>): MergedBytes | undefined {
  const difference = isSameTable(ours.stamps, theirs.stamps) ? differenceOf(ours, theirs) : undefined;
  if (difference === undefined) return undefined;
  const differing = difference.entries.map((each) => {
    const left = ours.read(each.ours);
    const right = theirs.read(each.theirs);
    return { slot: each.ours, left, right, name: left?.name ?? right?.name ?? "" };
  });
  const left = differing.flatMap((each) => each.left ?? []);
  const right = differing.flatMap((each) => each.right ?? []);
  const contexts = joinContextsOf(ours.context, theirs.context);
  const joined = ours.packing.stores.join(left, right, contexts);
  const theirLast = lastStampOf(theirs.context);
  if (contexts.both === ours.context && joined === left) return { state: ours.bytes, theirLast };
  const patches = differing.map(({ slot, name }) => ({ slot, entry: entryAt(joined, name) }));
  const state = ours.patched(contexts.both, patches, difference.keepsEarliest);
  return state === undefined ? undefined : { state, theirLast };
}

function isSameTable(ours: StampUnpacker, theirs: StampUnpacker): boolean {
  const isSame = ours.actors.length === theirs.actors.length && ours.earliestUs === theirs.earliestUs;
  return isSame && ours.actors.every((actor, number) => actor === theirs.actors[number]);
}
