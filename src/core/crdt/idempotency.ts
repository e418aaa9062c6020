/**
 * Idempotency: a change that has an id counts once, even if it is applied several times, or at several owners.
 * `withIds` adds this to any lattice.
 *
 * The ids are stored beside the state, in the same row, and merge with it. So a change and its id are always stored
 * together or not at all. An owner that knows an id does not apply a second change with it. Two owners that have not
 * heard from each other may both apply the change. When they merge, the earlier stamp counts, and `rename` moves the
 * change from the later stamp to it, in the whole state. So the two become one, and so do their later removals. A
 * register cannot do this, because it keeps only its last change: there the second one counts again.
 *
 * The owners forget old ids together, after they have agreed on them (core/replica/tombstones.ts). `floorUs` is the time up
 * to which ids are forgotten. Before a merge, the state with the lower floor also forgets the ids up to the higher one.
 * This is correct only because all owners had the same ids up to that time.
 *
 * A state that never had ids is the inner state itself, and has the same bytes.
 */
import { bytesToMapKey, MalformedBytes, NO_BYTES, Reader, Writer } from "../../util/bytes.js";
import { countBefore, joinSorted } from "../../util/sorted.js";
import { type Context, contextOfDot, covers, joinContexts } from "./causal-context.js";
import { coversAnyStampOf } from "./dot-store.js";
import type { GrowthLimits, Lattice } from "./lattice.js";
import { BODY_BYTES, type Change, type ChangeId, ID_BYTES, type OpRefusal, type UnstampedChange } from "./operation.js";
import { compareStamps, isAmong, type Renaming, type Stamp } from "./stamp.js";
import { StampPacker, StampUnpacker } from "./stamp-encoding.js";

/** A change that has an id. */
interface IdempotentChange {
  /** The change's id and the hash of its operation, with one character for each byte. */
  readonly name: string;
  /** The stamps under which owners applied the change, ascending. The first one counts. */
  readonly dots: readonly [Stamp, ...Stamp[]];
}

/**
 * The ids of a key's changes, in ascending order of names, none twice. They merge by union.
 *
 * Another operation with the same id is another change here. An owner that knows the first one refuses it.
 */
type Ids = readonly IdempotentChange[];

const NO_IDS: Ids = [];

const NAME_BYTES = ID_BYTES + BODY_BYTES;

interface JoinedIds {
  /** The union of both lists of ids. It is our list ITSELF when theirs adds nothing. */
  readonly ids: Ids;
  readonly inOurs: readonly Renaming[];
  readonly inTheirs: readonly Renaming[];
}

const NO_RENAMINGS: readonly Renaming[] = [];

function joinIds(ours: Ids, theirs: Ids): JoinedIds {
  if (ours === theirs) return { ids: ours, inOurs: NO_RENAMINGS, inTheirs: NO_RENAMINGS };
  const inOurs: Renaming[] = [];
  const inTheirs: Renaming[] = [];
  const ids = joinSorted(ours, theirs, compareNames, (a, b) => {
    const both = a === undefined || b === undefined ? ((a ?? b) as IdempotentChange) : joinStampsOfChange(a, b);
    noteRenaming(inOurs, a, both);
    noteRenaming(inTheirs, b, both);
    return both;
  });
  return { ids, inOurs, inTheirs };
}

function compareNames(a: IdempotentChange, b: IdempotentChange): number {
  return a.name < b.name ? -1 : a.name > b.name ? 1 : 0;
}

function noteRenaming(renamings: Renaming[], known: IdempotentChange | undefined, { dots }: IdempotentChange): void {
  if (known?.dots.length === dots.length) return;
  renamings.push({ from: known?.dots[0], to: dots[0], learnt: without(dots, known?.dots ?? []) });
}

function without(dots: readonly Stamp[], known: readonly Stamp[]): Stamp[] {
  return dots.filter((dot) => !isAmong(dot, known));
}

/** Returns `a` ITSELF when `b` adds no stamp. */
function joinStampsOfChange(a: IdempotentChange, b: IdempotentChange): IdempotentChange {
  const added = without(b.dots, a.dots);
  if (added.length === 0) return a;
  const [first, ...others] = [...a.dots, ...added].sort(compareStamps) as [Stamp, ...Stamp[]];
  return { name: a.name, dots: [first, ...others] };
}

/**
 * The first stamp of the change with this id. Returns undefined if the id is not known, and `other-body` if another
 * operation has used it.
 */
function findId(ids: Ids, { id, body }: ChangeId): Stamp | "other-body" | undefined {
  const idName = bytesToMapKey(id);
  const bodyName = bytesToMapKey(body);
  const name = idName + bodyName;
  for (let at = indexOf(ids, idName); ids[at]?.name.startsWith(idName); at++) {
    if (ids[at]?.name === name) return ids[at]?.dots[0];
  }
  return ids[indexOf(ids, idName)]?.name.startsWith(idName) ? "other-body" : undefined;
}

/** Adds an id that is not known yet. */
function withId(ids: Ids, { id, body }: ChangeId, dot: Stamp): Ids {
  const name = bytesToMapKey(id) + bytesToMapKey(body);
  return ids.toSpliced(indexOf(ids, name), 0, { name, dots: [dot] });
}

/** Extends `context` by the first stamp of each change of which it covers a later stamp. */
function withFirstStamps(ids: Ids, context: Context): Context {
  let seen = context;
  for (const { dots } of ids) {
    const [first, ...others] = dots;
    if (others.some((dot) => covers(context, dot))) seen = joinContexts(seen, contextOfDot(first));
  }
  return seen;
}

/** The ids of changes whose first stamp is later than `timeUs`; `ids` ITSELF when that is all. */
function idsAfter(ids: Ids, timeUs: number): Ids {
  const after = ids.filter(({ dots }) => dots[0].timeUs > timeUs);
  return after.length === ids.length ? ids : after;
}

/** The time of the last change that is not among the latest `count`, or 0 if there are no more than `count`. */
function timeOfAllBut(ids: Ids, count: number): number {
  if (ids.length <= count) return 0;
  const times = ids.map(({ dots }) => dots[0].timeUs).sort((a, b) => a - b);
  return times[ids.length - count - 1] as number;
}

/** Writes ids canonically. `readIds` finds their end by itself, so the inner state can follow without a length. */
function writeIds(writer: Writer, ids: Ids): void {
  writer.varint(ids.length);
  if (ids.length === 0) return;
  const stamps = new StampPacker();
  for (const { dots } of ids) for (const dot of dots) stamps.note(dot);
  stamps.writeTable(writer);
  for (const { name, dots } of ids) {
    writer.latin1(name).varint(dots.length);
    for (const dot of dots) stamps.write(writer, dot);
  }
}

/** Throws MalformedBytes for bytes that `writeIds` cannot have written. */
function readIds(reader: Reader): Ids {
  const count = reader.varint();
  if (count === 0) return NO_IDS;
  if (count > reader.remaining / NAME_BYTES) throw new MalformedBytes("more ids than bytes");
  const stamps = new StampUnpacker(reader);
  const ids: IdempotentChange[] = [];
  for (let index = 0; index < count; index++) {
    const name = reader.mapKey(NAME_BYTES);
    const last = ids.at(-1);
    if (last !== undefined && last.name >= name) throw new MalformedBytes("ids out of order");
    ids.push({ name, dots: readDots(reader, stamps) });
  }
  stamps.endOfStamps();
  return ids;
}

function readDots(reader: Reader, stamps: StampUnpacker): [Stamp, ...Stamp[]] {
  const dots: Stamp[] = [];
  for (let left = reader.varint(); left > 0; left--) {
    const dot = stamps.read();
    const last = dots.at(-1);
    if (last !== undefined && compareStamps(last, dot) >= 0) throw new MalformedBytes("stamps out of order");
    dots.push(dot);
  }
  if (dots.length === 0) throw new MalformedBytes("an id of no change");
  return dots as [Stamp, ...Stamp[]];
}

/** The index of the first name that is not before `name`. */
function indexOf(ids: Ids, name: string): number {
  return countBefore(ids, (each) => each.name < name);
}

const TAG = 7;

/** A state that has ids, or had ids that are forgotten now. */
class Identified<State> {
  constructor(
    /** The ids of changes whose first stamp is up to this time are forgotten. It is 0 while none are. */
    readonly floorUs: number,
    readonly ids: Ids,
    readonly inner: State,
  ) {}
}

type WithIds<State> = State | Identified<State>;

/** The operations by which owners forget old ids together. */
interface Forgetting<State> {
  /**
   * The time up to which ids can be forgotten: those up to `beforeUs`, and all but the latest `idsKept`. Returns 0 if
   * no id can be forgotten.
   */
  forgettableUs(state: State, beforeUs: number, idsKept: number): number;
  /** The time of the id that can be forgotten first, or undefined if there is none. */
  oldestIdUs(state: State): number | undefined;
  /** Everything that `forget` would change, encoded. All owners must have the same bytes before any of them forgets. */
  forgettable(state: State, upToUs: number): Uint8Array;
  /** The state without the ids up to `upToUs`. This does not move up the lattice: see core/replica/tombstones.ts. */
  forget(state: State, upToUs: number): State;
}

/** Whether an encoded state may have ids. It looks at the first byte only: most states have none. */
export function mayHaveIds(encoded: Uint8Array): boolean {
  return encoded[0] === TAG;
}

export interface LatticeWithIds<State> extends Lattice<State>, Forgetting<State> {
  /** Whether there is no value, though ids may still be stored. */
  isAbsent(state: State, nowMs: number): boolean;
}

export function withIds<State>(inner: Lattice<State>): LatticeWithIds<WithIds<State>> {
  const { isBlind, supersedes, answersTo, viewInParts, entriesSize } = inner;
  return {
    name: inner.name,
    tag: inner.tag,
    blind: inner.blind,
    bottom: inner.bottom,
    merge: (a, b) => merge(inner, a, b),
    accepts: (kind) => inner.accepts(kind),
    readsFirst: (op, context) => inner.readsFirst(op, context),
    isRepeatable: (op, context) => inner.isRepeatable(op, context),
    refusal: (state, change, limits) => refusal(inner, state, change, limits),
    mutate: (state, change) => mutate(inner, state, change),
    seenBy: (after, change) =>
      inner.seenBy(innerOf(after), withWholeContext(idsOf(after), withFirstStamp(after, change))),
    view: (state, nowMs) => inner.view(innerOf(state), nowMs),
    isAbsent: (state, nowMs) => (inner.isAbsent ?? inner.isDead)(innerOf(state), nowMs),
    // A retry of a delete must still find its id.
    isDead: (state, nowMs) => idsOf(state).length === 0 && inner.isDead(innerOf(state), nowMs),
    ...(inner.deadFromMs && { deadFromMs: (state) => inner.deadFromMs?.(innerOf(state)) ?? 0 }),
    oldestIdUs: (state) => oldestIdUs(idsOf(state)),
    lastStamp: (state) => inner.lastStamp(innerOf(state)),
    encode: (state) => encode(inner, state),
    decode: (bytes) => decode(inner, bytes),
    forgettableUs: (state, beforeUs, idsKept) => forgettableUs(idsOf(state), beforeUs, idsKept),
    forgettable: (state, upToUs) => forgettable(inner, state, upToUs),
    forget: (state, upToUs) => withFloor(inner, state, upToUs),
    ...(inner.removeObserved === undefined
      ? {}
      : { removeObserved: (state, change) => removeObserved(inner, state, change) }),
    ...(viewInParts && { viewInParts: (state, nowMs) => viewInParts(innerOf(state), nowMs) }),
    ...(entriesSize && { entriesSize: (state) => entriesSize(innerOf(state)) }),
    ...(isBlind && { isBlind }),
    ...(supersedes && { supersedes: (present, incoming) => supersedes(innerOf(present), innerOf(incoming)) }),
    ...(answersTo && { answersTo: (state, change) => answersTo(innerOf(state), change) }),
  };
}

function removeObserved<State>(
  inner: Lattice<State>,
  state: WithIds<State>,
  change: UnstampedChange,
): WithIds<State> | undefined {
  const before = innerOf(state);
  const ids = idsOf(state);
  if (isKnown(ids, change)) return state;
  const after = inner.removeObserved?.(before, { ...change, context: withFirstStamps(ids, change.context) });
  if (after === before) return state;
  return after !== undefined && state instanceof Identified ? new Identified(state.floorUs, ids, after) : after;
}

function merge<State>(inner: Lattice<State>, a: WithIds<State>, b: WithIds<State>): WithIds<State> {
  if (!(a instanceof Identified) && !(b instanceof Identified)) return inner.merge(a, b);
  if (a === b || b === inner.bottom) return a;
  if (a === inner.bottom) return b;
  const floorUs = Math.max(floorOf(a), floorOf(b));
  const ours = withFloor(inner, a, floorUs);
  const theirs = withFloor(inner, b, floorUs);
  const { ids, inOurs, inTheirs } = joinIds(ours.ids, theirs.ids);
  const state = inner.merge(renamed(inner, ours.inner, inOurs), renamed(inner, theirs.inner, inTheirs));
  const isOurs = ours === a && ids === ours.ids && state === ours.inner;
  return isOurs ? a : new Identified(floorUs, ids, state);
}

/** The state after ids up to `floorUs` are forgotten; `state` ITSELF when they are already. */
function withFloor<State>(inner: Lattice<State>, state: WithIds<State>, floorUs: number): Identified<State> {
  if (state instanceof Identified && state.floorUs >= floorUs) return state;
  const before = innerOf(state);
  return new Identified(floorUs, idsAfter(idsOf(state), floorUs), inner.fold?.(before, floorUs) ?? before);
}

function renamed<State>(inner: Lattice<State>, state: State, renamings: readonly Renaming[]): State {
  const { rename, seenIn } = inner;
  if (rename === undefined || seenIn === undefined || renamings.length === 0) return state;
  // A renaming goes over the whole state, and an owner that was away lacks thousands of ids. So only those are done
  // that concern changes in this state.
  const seen = seenIn(state);
  return renamings.filter((renaming) => coversAnyStampOf(seen, renaming)).reduce(rename, state);
}

function refusal<State>(
  inner: Lattice<State>,
  state: WithIds<State>,
  change: Change,
  limits: GrowthLimits,
): OpRefusal | undefined {
  const refused = refusalOfId(idsOf(state), change, limits);
  if (refused !== undefined) return refused;
  // A retry of a known change must not be refused because of its own effect.
  if (isKnown(idsOf(state), change)) return undefined;
  return inner.refusal(innerOf(state), innerChange(state, change), limits);
}

function refusalOfId(ids: Ids, { id }: Change, limits: GrowthLimits): OpRefusal | undefined {
  const known = id === undefined ? undefined : findId(ids, id);
  if (known === "other-body") {
    return {
      kind: "id-reused",
      detail: "this Idempotency-Key was used for another operation on this key: use a new one",
    };
  }
  if (id !== undefined && known === undefined && ids.length >= 2 * limits.keptIdsMax) {
    const detail = `the key has ${ids.length} changes with an Idempotency-Key, twice the limit (keptIdsMax); try again after some have expired`;
    return { kind: "too-many-ids", detail };
  }
  return undefined;
}

function isKnown(ids: Ids, { id }: UnstampedChange): boolean {
  return id !== undefined && findId(ids, id) !== undefined;
}

function mutate<State>(inner: Lattice<State>, state: WithIds<State>, change: Change): WithIds<State> {
  const { id, stamp } = change;
  const ids = idsOf(state);
  if (isKnown(ids, change)) return state;
  const after = inner.mutate(innerOf(state), innerChange(state, change));
  if (id === undefined && !(state instanceof Identified)) return after;
  return new Identified(floorOf(state), id === undefined ? ids : withId(ids, id, stamp), after);
}

/** The change as the inner lattice gets it. */
function innerChange<State>(state: WithIds<State>, change: Change): Change {
  const after = withWholeContext(idsOf(state), change);
  return after.id === undefined ? after : { ...after, floorUs: floorOf(state) };
}

/** The change with a context that also covers the first stamps, which count. */
function withWholeContext(ids: Ids, change: Change): Change {
  const context = withFirstStamps(ids, change.context);
  return context === change.context ? change : { ...change, context };
}

/** The change under its first stamp, if it was applied before. */
function withFirstStamp<State>(after: WithIds<State>, change: Change): Change {
  const first = change.id === undefined ? undefined : findId(idsOf(after), change.id);
  return first === undefined || first === "other-body" ? change : { ...change, stamp: first };
}

function encode<State>(inner: Lattice<State>, state: WithIds<State>): Uint8Array {
  return state instanceof Identified ? bytesOf({ ...state, inner: inner.encode(state.inner) }) : inner.encode(state);
}

function decode<State>(inner: Lattice<State>, bytes: Uint8Array): WithIds<State> {
  const opened = open(bytes);
  if (!(opened instanceof Identified)) return inner.decode(opened);
  return new Identified(opened.floorUs, opened.ids, inner.decode(opened.inner));
}

function bytesOf({ floorUs, ids, inner }: Identified<Uint8Array>): Uint8Array {
  const writer = new Writer(16 + 40 * ids.length + inner.length).u8(TAG).u53(floorUs);
  writeIds(writer, ids);
  return writer.raw(inner).finish();
}

/** Decodes the ids, and leaves the inner state encoded. */
function open(bytes: Uint8Array): WithIds<Uint8Array> {
  if (!mayHaveIds(bytes)) return bytes;
  const reader = new Reader(bytes);
  reader.u8();
  const floorUs = reader.u53();
  const ids = readIds(reader);
  if (floorUs === 0 && ids.length === 0) throw new MalformedBytes("a state for ids that has none");
  if (idsAfter(ids, floorUs) !== ids) throw new MalformedBytes("an id that is forgotten");
  return new Identified(floorUs, ids, reader.rest());
}

/**
 * Implements `Forgetting.forgettableUs`. The result is the time of an id, and not `beforeUs`, which may come from a
 * clock that is ahead. So all later changes have higher stamps.
 */
function forgettableUs(ids: Ids, beforeUs: number, idsKept: number): number {
  const upToUs = Math.max(timeOfAllBut(ids, idsKept), beforeUs);
  return ids.reduce((latestUs, { dots: [{ timeUs }] }) => (timeUs > upToUs ? latestUs : Math.max(latestUs, timeUs)), 0);
}

function oldestIdUs(ids: Ids): number | undefined {
  return ids.length === 0 ? undefined : timeOfAllBut(ids, ids.length - 1);
}

function forgettable<State>(inner: Lattice<State>, state: WithIds<State>, upToUs: number): Uint8Array {
  const writer = new Writer().u53(upToUs);
  writeIds(
    writer,
    idsOf(state).filter(({ dots }) => dots[0].timeUs <= upToUs),
  );
  return writer.raw(inner.pendingUpTo?.(innerOf(state), upToUs) ?? NO_BYTES).finish();
}

function innerOf<State>(state: WithIds<State>): State {
  return state instanceof Identified ? state.inner : state;
}

function idsOf<State>(state: WithIds<State>): Ids {
  return state instanceof Identified ? state.ids : NO_IDS;
}

function floorOf<State>(state: WithIds<State>): number {
  return state instanceof Identified ? state.floorUs : 0;
}
