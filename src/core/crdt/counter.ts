/**
 * The counter: any replica can increment and decrement it, and no increment is lost (a PN counter: Shapiro and others,
 * "A comprehensive study of convergent and commutative replicated data types", 2011, section 3.1.3).
 *
 * Each actor has a shard, the sum of its own increments (`Shards`). An increment that has an id is stored beside the
 * shards, under its own stamp, until its client may no longer retry it (`Pending`). The value is the sum of all:
 *
 *   shards   a: 5   b: -2
 *   pending  +1             the value is 4
 *
 * A delete removes what its client has seen, or without a context everything that was acknowledged: so the coordinator
 * reads a majority first. A shard is one sum. If its replica has counted on since the client read it, the part that the
 * client has seen cannot be separated from the rest, and the delete is refused (`removeObserved`).
 *
 * A deleted counter is absent. A counter with increments that cancel out is 0.
 */
import { MalformedBytes, NO_BYTES, Reader, utf8, Writer } from "../../util/bytes.js";
import { countBefore, joinSorted } from "../../util/sorted.js";
import {
  type Context,
  contextOfDot,
  contextUpTo,
  EMPTY_CONTEXT,
  includes,
  isEmptyContext,
  joinContexts,
  lastStampOf,
} from "./causal-context.js";
import {
  type JoinContexts,
  joinContextsOf,
  joinItems,
  prunedContextOf,
  renameItem,
  renameSeen,
  unseenItems,
} from "./dot-store.js";
import type { Forgotten, Lattice, View } from "./lattice.js";
import type { OpRefusal, StampedChange, UnstampedChange } from "./operation.js";
import { type Actor, compareActors, compareStamps, isAmong, type Renaming, type Stamp } from "./stamp.js";
import { StampPacker, StampUnpacker } from "./stamp-encoding.js";

/** A pending increment under the stamp of its change. */
interface PendingIncrement extends Stamp {
  readonly by: bigint;
}

/**
 * Pending increments: those that have an id and are not yet added into a shard. In ascending order of their dots, none
 * twice.
 *
 * Two replicas may have applied the same increment, and a sum cannot tell what went into it. So the increment keeps its
 * dot (dot-store.ts) until clients may no longer retry it. Until then it can be renamed, so that it counts once, and a
 * delete can remove it alone. Afterwards `foldPending` adds up the remaining increments, under the last of their dots.
 * A context that covers this dot covers them all, because the replicas do this only when all of them have the same
 * increments (core/replica/tombstones.ts).
 */
export type Pending = readonly PendingIncrement[];

export const NOTHING_PENDING: Pending = [];

export function joinPending(a: Pending, b: Pending, contexts: JoinContexts): Pending {
  // The replicas of a busy counter differ only in the last few of thousands of increments.
  let equal = 0;
  while (equal < a.length && equal < b.length && isSame(a[equal] as PendingIncrement, b[equal] as PendingIncrement))
    equal++;
  const ours = a.slice(equal);
  const theirs = b.slice(equal);
  const rest = joinItems(ours, theirs, contexts, larger);
  return rest === ours ? a : rest === theirs ? b : a.slice(0, equal).concat(rest);
}

function isSame(a: PendingIncrement, b: PendingIncrement): boolean {
  return a.timeUs === b.timeUs && a.actor === b.actor && a.by === b.by;
}

/** The pending increments with one more. */
export function withIncrement(pending: Pending, { timeUs, actor }: Stamp, by: number): Pending {
  const added = { timeUs, actor, by: BigInt(by) };
  const place = countBefore(pending, (each) => compareStamps(each, added) <= 0);
  return pending.toSpliced(place, 0, added);
}

export function sumPending(pending: Pending): bigint {
  return pending.reduce((sum, { by }) => sum + by, 0n);
}

/**
 * Whether `seen` covers some pending increments but not all. They cannot be separated safely, because another replica
 * may add them up at any moment.
 */
export function isMixedPending(pending: Pending, seen: Context): boolean {
  const unseen = unseenItems(pending, seen);
  return unseen.length > 0 && unseen.length < pending.length;
}

/** The pending increments up to a time. */
export function pendingUpTo(pending: Pending, timeUs: number): Pending {
  return pending.filter((addition) => addition.timeUs <= timeUs);
}

/**
 * Adds the increments up to `upToUs` together, under the last of their dots. Returns `pending` ITSELF when there are
 * fewer than two.
 */
export function foldPending(pending: Pending, upToUs: number): Pending {
  const early = pendingUpTo(pending, upToUs);
  const last = early.at(-1);
  if (last === undefined || early.length === 1) return pending;
  return [{ ...last, by: sumPending(early) }, ...pending.slice(early.length)];
}

/**
 * Gives each increment up to `upToUs` the amount that `folded` has under its dot. A join with `folded` then drops the
 * other increments that went into that sum, and keeps any that the replicas had not seen when they added up.
 */
export function withSums(pending: Pending, folded: Pending, { upToUs, repeats }: Forgotten): Pending {
  // An earlier copy of the sum's last increment may have arrived since the vote. Its dot is then gone, but was not removed.
  const isRenamed = (sum: Stamp) => repeats.some((dots) => isAmong(sum, dots) && isAmong(dots[0], pending));
  return joinSorted(pending, pendingUpTo(folded, upToUs), compareStamps, (ours, sum) =>
    sum !== undefined && (ours !== undefined || isRenamed(sum)) ? sum : ours,
  );
}

/**
 * Chooses between two increments with the same dot. They differ only in damaged or hand-made states, and all replicas
 * must choose the same one even then.
 */
function larger(ours: PendingIncrement, theirs: PendingIncrement): PendingIncrement {
  return ours.by >= theirs.by ? ours : theirs;
}

function writePending(writer: Writer, stamps: StampPacker, pending: Pending): void {
  writer.varint(pending.length);
  for (const addition of pending) {
    stamps.write(writer, addition);
    writer.u64(addition.by);
  }
}

/** Throws MalformedBytes for bytes that `writePending` cannot have written. */
function readPending(reader: Reader, stamps: StampUnpacker, seen: Context): Pending {
  const pending: PendingIncrement[] = [];
  let last: Stamp | undefined;
  for (let left = reader.varint(); left > 0; left--) {
    const addition = { timeUs: stamps.readTime(), actor: stamps.lastActor, by: reader.i64() };
    if (last !== undefined && compareStamps(last, addition) >= 0) throw new MalformedBytes("increments out of order");
    if (!stamps.isCovered(addition, seen))
      throw new MalformedBytes("a pending increment that its context does not cover");
    pending.push(addition);
    last = addition;
  }
  return pending;
}

/** The sum of all increments of an actor up to a time. */
interface Reading {
  readonly timeUs: number;
  readonly sum: bigint;
}

/** The increments of one actor. They count as `total` minus `base`. */
interface Shard {
  readonly actor: Actor;
  readonly total: Reading;
  /** The last reading that a reset has removed, never above `total`. It is undefined if there is none. */
  readonly base: Reading | undefined;
}

/**
 * The shards of a counter, in ascending order of actors, none twice.
 *
 * An actor adds only to its own shard, on top of all its earlier increments. So the later of two readings includes the
 * earlier one, and one signed sum does the work of the paper's two growing ones. A delete resets the shards: it raises
 * the base of each to the reading that its client has seen. So it removes exactly these increments, and a concurrent
 * one stays, even of the same actor.
 *
 * An actor without a shard, or with a reset one, begins with a base of its own, one microsecond before its total. There
 * are two reasons. If its old shard was removed by tombstone collection, another replica may still have that shard, and
 * the old base must not be subtracted from the new sum. And a client that read the counter before has a context that
 * covers nothing of the new sum.
 *
 * Sums have 64 bits. The value that a client sees is exact.
 */
export type Shards = readonly Shard[];

const NO_SHARDS: Shards = [];

const VALUE_MAX = BigInt(Number.MAX_SAFE_INTEGER);
/** The most bytes that one shard takes. */
export const SHARD_BYTES = 41;
/** The bytes of a shard's total, and of its base. */
const READING_BYTES = 16;
/**
 * The values of the byte before a shard's base. With `none` the shard has no base, with `all` the base equals the
 * total, and with `part` the base follows.
 */
export const BASE = { none: 0, all: 1, part: 2 } as const;

/** The join: the later total and the later base of each actor. Returns `a` ITSELF when `b` adds nothing. */
export function mergeShards(a: Shards, b: Shards): Shards {
  if (a === b || b.length === 0) return a;
  return joinSorted(a, b, compareActors, mergeShard);
}

/** Adds `by` to the shard of the stamp's actor. */
export function addToShards(shards: Shards, { actor, timeUs }: Stamp, by: number): Shards {
  const before = shards.find((shard) => shard.actor === actor);
  const former = before?.total.sum ?? 0n;
  const total = { timeUs, sum: former + BigInt(by) };
  const base = before === undefined || isResetShard(before) ? { timeUs: timeUs - 1, sum: former } : before.base;
  return mergeShards(shards, [{ actor, total, base }]);
}

/**
 * Why `by` cannot be added: the value would not fit into a double, or this actor's sum not into 64 bits. `elsewhere` is
 * the part of the value that is not in the shards.
 */
export function refusalOfAdd(shards: Shards, { actor }: Stamp, by: number, elsewhere = 0n): OpRefusal | undefined {
  const before = valueOfShards(shards) + elsewhere;
  const after = before + BigInt(by);
  const sum = (shards.find((shard) => shard.actor === actor)?.total.sum ?? 0n) + BigInt(by);
  // Concurrent increments may have led beyond the bound. Then a change that leads back is allowed.
  const isOut = magnitude(after) > VALUE_MAX && magnitude(after) > magnitude(before);
  if (!isOut && BigInt.asIntN(64, sum) === sum) return undefined;
  // The value is not named, because the writer may lack the right to read it.
  const detail = `adding ${by} exceeds the range of the counter, from -(2^53-1) to 2^53-1`;
  return { kind: "out-of-range", detail };
}

/**
 * Resets the shards that `seen` covers, or all shards without `seen`. A shard is one sum: if its actor has counted on
 * since, the whole shard stays (see `isMixed`).
 */
export function resetShards(shards: Shards, seen?: Context): Shards {
  const isTaken = (shard: Shard) =>
    !isResetShard(shard) && (seen === undefined || shard.total.timeUs <= seenUs(seen, shard));
  return shards.some(isTaken)
    ? shards.map((shard) => (isTaken(shard) ? { ...shard, base: shard.total } : shard))
    : shards;
}

/**
 * Resets shards like `resetShards`, and records the delete in the shard of the stamp's actor. Returns undefined if that
 * shard is not reset: a new time would make it look as if the actor had counted on.
 */
function deleteFromShards(shards: Shards, stamp: Stamp, seen?: Context): Shards | undefined {
  const left = resetShards(shards, seen);
  const isOwn = ({ actor }: Shard) => actor === stamp.actor;
  if (left.some((shard) => isOwn(shard) && !isResetShard(shard))) return undefined;
  return addToShards(left, stamp, 0).map((shard) => (isOwn(shard) ? { ...shard, base: shard.total } : shard));
}

/** Whether a shard has increments that `seen` covers and later ones, in one sum: only both can be removed, or none. */
export function isMixed(shards: Shards, seen: Context): boolean {
  return shards.some((shard) => {
    const knownUs = seenUs(seen, shard);
    return !isResetShard(shard) && knownUs < shard.total.timeUs && knownUs > (shard.base?.timeUs ?? 0);
  });
}

/** The time up to which a context covers an actor's changes. Lone dots do not count: they cover no sum. */
function seenUs({ vector }: Context, { actor }: Shard): number {
  return vector.find((stamp) => stamp.actor === actor)?.timeUs ?? 0;
}

/** Whether nothing was counted since the last reset; true when there are no shards. */
export function areReset(shards: Shards): boolean {
  return shards.every(isResetShard);
}

/** The sum of the shards. Single changes keep it within 2^53, but concurrent ones may lead beyond. */
export function valueOfShards(shards: Shards): bigint {
  return shards.reduce((value, { total, base }) => value + total.sum - (base?.sum ?? 0n), 0n);
}

/** The context of a client that has seen these shards. */
export function contextOfShards(shards: Shards): Context {
  return { vector: shards.map(({ actor, total }) => ({ actor, timeUs: total.timeUs })), dots: [] };
}

/**
 * Writes shards canonically: equal shards have equal bytes. Their number is not written, so they must come last, or
 * after their length.
 */
export function writeShards(writer: Writer, shards: Shards): void {
  for (const shard of shards) {
    const { actor, total, base } = shard;
    writeReading(writer.u64(actor), total);
    writer.u8(base === undefined ? BASE.none : isResetShard(shard) ? BASE.all : BASE.part);
    if (base !== undefined && !isResetShard(shard)) writeReading(writer, base);
  }
}

/** The number of bytes that `writeShards` writes. */
export function lengthOfShards(shards: Shards): number {
  let length = 0;
  for (const shard of shards) {
    length += shard.base === undefined || isResetShard(shard) ? SHARD_BYTES - READING_BYTES : SHARD_BYTES;
  }
  return length;
}

/** Reads `length` bytes of shards. Throws MalformedBytes for bytes that `writeShards` cannot have written. */
export function readShards(reader: Reader, length = reader.remaining): Shards {
  const shards: Shard[] = [];
  const bytesAfter = reader.remaining - length;
  while (reader.remaining > bytesAfter) {
    const actor = reader.u64();
    const last = shards.at(-1);
    if (last !== undefined && last.actor >= actor) throw new MalformedBytes("shards out of order");
    const total = readReading(reader);
    shards.push({ actor, total, base: readBase(reader, total) });
  }
  if (reader.remaining !== bytesAfter) throw new MalformedBytes("shards that are longer than announced");
  // An array that has grown keeps spare room, which a copy lacks. That matters in a map of many counters.
  return shards.slice();
}

function readBase(reader: Reader, total: Reading): Reading | undefined {
  const kind = reader.u8();
  if (kind === BASE.none) return undefined;
  if (kind === BASE.all) return total;
  if (kind !== BASE.part) throw new MalformedBytes("no shard");
  const base = readReading(reader);
  if (compareReadings(base, total) >= 0) throw new MalformedBytes("a base that is not below its total");
  return base;
}

function writeReading(writer: Writer, { timeUs, sum }: Reading): void {
  writer.u53(timeUs).u64(BigInt.asUintN(64, sum));
}

function readReading(reader: Reader): Reading {
  return { timeUs: reader.u53(), sum: BigInt.asIntN(64, reader.u64()) };
}

function mergeShard(a: Shard | undefined, b: Shard | undefined): Shard | undefined {
  if (a === undefined || b === undefined) return a ?? b;
  const total = later(a.total, b.total) as Reading;
  const base = later(a.base, b.base);
  if (total === a.total && base === a.base) return a;
  return total === b.total && base === b.base ? b : { actor: a.actor, total, base };
}

/** The later reading; `a` ITSELF when both are equal. */
function later(a: Reading | undefined, b: Reading | undefined): Reading | undefined {
  if (a === undefined || b === undefined) return a ?? b;
  return compareReadings(a, b) >= 0 ? a : b;
}

/**
 * Orders readings by time, then by sum. An actor's times never repeat, so the sums decide only in damaged or hand-made
 * states. All replicas must choose the same reading even then.
 */
function compareReadings(a: Reading, b: Reading): number {
  if (a.timeUs !== b.timeUs) return a.timeUs < b.timeUs ? -1 : 1;
  if (a.sum !== b.sum) return a.sum < b.sum ? -1 : 1;
  return 0;
}

/** Whether nothing was counted since the last reset. */
export function isResetShard({ total, base }: Shard): boolean {
  return base !== undefined && compareReadings(base, total) === 0;
}

function magnitude(value: bigint): bigint {
  return value < 0n ? -value : value;
}

export interface Counter {
  readonly shards: Shards;
  readonly pending: Pending;
  /** The context of all changes with an id, also of those that were removed since. */
  readonly seenPending: Context;
}

/** The usual size of a pending increment. */
const PENDING_BYTES = 15;
const TAG = 3;
/** The tag of a counter that has, or once had, changes with an id. */
const TAG_WITH_PENDING = 8;
const BOTTOM: Counter = { shards: NO_SHARDS, pending: NOTHING_PENDING, seenPending: EMPTY_CONTEXT };

function merge(a: Counter, b: Counter): Counter {
  if (a === b) return a;
  const shards = mergeShards(a.shards, b.shards);
  const contexts = joinContextsOf(a.seenPending, b.seenPending);
  const pending = joinPending(a.pending, b.pending, contexts);
  const seenPending = contexts.both;
  const isOurs = shards === a.shards && pending === a.pending && seenPending === a.seenPending;
  if (isOurs) return a;
  // Their state need not be encoded again.
  const isTheirs =
    pending === b.pending && includes(b.seenPending, a.seenPending) && mergeShards(b.shards, a.shards) === b.shards;
  return isTheirs ? b : { shards, pending, seenPending };
}

function mutate(state: Counter, { op, stamp, id, context }: StampedChange): Counter {
  const { shards, pending, seenPending } = state;
  const seen = id === undefined ? seenPending : joinContexts(seenPending, contextUpTo(stamp));
  if (op.kind !== "add") {
    const removed = isEmptyContext(context) ? undefined : context;
    const left = removed === undefined ? NOTHING_PENDING : unseenItems(pending, removed);
    const deleted = deleteFromShards(shards, stamp, removed);
    if (deleted !== undefined) return { shards: deleted, pending: left, seenPending: seen };
    const withDelete = joinContexts(seenPending, contextUpTo(stamp));
    return { shards: resetShards(shards, removed), pending: left, seenPending: withDelete };
  }
  if (id === undefined) return { ...state, shards: addToShards(shards, stamp, op.by) };
  return { shards, pending: withIncrement(pending, stamp, op.by), seenPending: seen };
}

function refusal({ shards, pending }: Counter, { op, stamp }: StampedChange): OpRefusal | undefined {
  return op.kind === "add" ? refusalOfAdd(shards, stamp, op.by, sumPending(pending)) : undefined;
}

function isBottom({ shards, seenPending }: Counter): boolean {
  return shards.length === 0 && isEmptyContext(seenPending);
}

function isReset({ shards, pending }: Counter): boolean {
  return pending.length === 0 && areReset(shards);
}

/** The context of all changes of a counter. */
export function contextOf({ shards, seenPending }: Counter): Context {
  return joinContexts(contextOfShards(shards), seenPending);
}

function view(state: Counter): View {
  // The digits come from the big integer: a value that concurrent increments led beyond 2^53 is still exact.
  const value = valueOfShards(state.shards) + sumPending(state.pending);
  const contents = isReset(state) ? [] : [{ contentType: "application/json", value: utf8(`{"value":${value}}`) }];
  return { contents, context: contextAfterRead(state) };
}

function removeObserved(state: Counter, { op, context }: UnstampedChange): Counter | undefined {
  if (op.kind !== "delete") return state;
  if (isMixed(state.shards, context) || isMixedPending(state.pending, context)) return undefined;
  const shards = resetShards(state.shards, context);
  const pending = unseenItems(state.pending, context);
  return shards === state.shards && pending === state.pending ? state : { ...state, shards, pending };
}

/** The context of a client that was shown the counter and had the context `before`. */
function contextAfterRead(state: Counter, before: Context = EMPTY_CONTEXT): Context {
  return prunedContextOf(joinContexts(contextOf(state), before), (stamps) => {
    for (const { actor, total } of state.shards.filter((shard) => !isResetShard(shard))) {
      stamps.note({ actor, timeUs: total.timeUs });
    }
    for (const addition of state.pending) stamps.note(addition);
  });
}

/**
 * The context of a client after its change. The reply to an increment shows the counter's value. The reply to a delete
 * shows none, and increments that its client has not seen may be left.
 */
function seenBy(after: Counter, { op, context, stamp }: StampedChange): Context {
  if (op.kind === "add") return contextAfterRead(after);
  return isReset(after) ? contextAfterRead(after, context) : joinContexts(context, contextOfDot(stamp));
}

function rename(state: Counter, renaming: Renaming): Counter {
  const seenPending = renameSeen(state.seenPending, renaming);
  const pending = renameItem(state.pending, state.seenPending, renaming);
  return pending === state.pending && seenPending === state.seenPending ? state : { ...state, pending, seenPending };
}

function fold(state: Counter, upToUs: number): Counter {
  const pending = foldPending(state.pending, upToUs);
  return pending === state.pending ? state : { ...state, pending };
}

function encode(state: Counter): Uint8Array {
  if (isBottom(state)) throw new TypeError("bottom is not encoded");
  const { shards, pending, seenPending } = state;
  const writer = new Writer(1 + SHARD_BYTES * shards.length + PENDING_BYTES * pending.length);
  if (isEmptyContext(seenPending)) writer.u8(TAG);
  else writeWithPending(writer.u8(TAG_WITH_PENDING), pending, seenPending);
  writeShards(writer, shards);
  return writer.finish();
}

function writeWithPending(writer: Writer, pending: Pending, seenPending: Context): void {
  const stamps = new StampPacker();
  stamps.noteContext(seenPending);
  for (const addition of pending) stamps.note(addition);
  stamps.writeTable(writer);
  stamps.writeContext(writer, seenPending);
  writePending(writer, stamps, pending);
}

function decode(bytes: Uint8Array): Counter {
  const reader = new Reader(bytes);
  const tag = reader.u8();
  if (tag !== TAG && tag !== TAG_WITH_PENDING) throw new MalformedBytes("not a counter");
  const { pending, seenPending } = tag === TAG ? BOTTOM : readWithPending(reader);
  if (tag === TAG && reader.remaining === 0) throw new MalformedBytes("a counter without shards");
  return { shards: readShards(reader), pending, seenPending };
}

function readWithPending(reader: Reader): Pick<Counter, "pending" | "seenPending"> {
  const stamps = new StampUnpacker(reader);
  const seenPending = stamps.readContext();
  if (isEmptyContext(seenPending)) throw new MalformedBytes("a counter for pending increments that never had any");
  const pending = readPending(reader, stamps, seenPending);
  stamps.endOfStamps();
  return { pending, seenPending };
}

function pendingBytes({ pending }: Counter, upToUs: number): Uint8Array {
  const early = pendingUpTo(pending, upToUs);
  if (early.length === 0) return NO_BYTES;
  const stamps = new StampPacker();
  const writer = new Writer();
  for (const addition of early) stamps.note(addition);
  stamps.writeTable(writer);
  writePending(writer, stamps, early);
  return writer.finish();
}

export const counter: Lattice<Counter> = {
  name: "counter",
  tag: TAG,
  blind: false,
  bottom: BOTTOM,
  merge,
  accepts: (kind) => kind === "add" || kind === "delete",
  readsFirst: ({ kind }) => kind === "delete",
  removeObserved,
  isRepeatable: ({ kind }) => kind === "add",
  refusal,
  mutate,
  seenBy,
  view,
  isDead: (state) => !isBottom(state) && isReset(state),
  lastStamp: (state) => lastStampOf(contextOf(state)),
  encode,
  decode,
  rename,
  seenIn: ({ seenPending }) => seenPending,
  pendingUpTo: pendingBytes,
  fold,
  withSumsOf: (state, folded, forgotten) => ({ ...state, pending: withSums(state.pending, folded.pending, forgotten) }),
};
