/**
 * The agreed register: the value of a cell on whose changes a majority of its owners agrees, one after the other.
 *
 * A state is never changed at one replica, so `mutate` does not exist here: coordinator/proposer.ts makes each state from
 * the one before, and only decided states are merged. So the merge is simple: the later decision wins.
 *
 * A state has two stamps:
 * - `stamp` is the ballot under which it was decided. It orders the states.
 * - `version` names the content. A state that is only confirmed gets a new ballot and keeps its version. The versions of
 *   one cell rise strictly, also over deletions.
 */
import { MalformedBytes, NO_BYTES, Reader, textOf, utf8, Writer } from "../../util/bytes.js";
import { contextUpTo, EMPTY_CONTEXT } from "./causal-context.js";
import { KNOWN_CHANGE_BYTES, KnownChanges, NO_CHANGES } from "./known-changes.js";
import type { Lattice, View } from "./lattice.js";
import { compareStamps, readStamp, type Stamp, writeStamp } from "./stamp.js";

export interface Agreed {
  readonly stamp: Stamp;
  readonly version: Stamp;
  readonly tombstone: boolean;
  readonly contentType: string;
  readonly value: Uint8Array;
  /** The highest fencing token that any change of the cell had, or 0 if none had one. */
  readonly fence: number;
  readonly known: KnownChanges;
}

/** The version of a cell that never had a value. Its state exists only if a majority has confirmed that. */
export const NO_VERSION: Stamp = { timeUs: 0, actor: 0n };

const TAG = 8;
const IS_TOMBSTONE = 1;
const HAS_FENCE = 2;
const HAS_KNOWN = 4;

type State = Agreed | undefined;

/** The content of a state that says that there is no value. */
export const NOTHING: Pick<Agreed, "tombstone" | "contentType" | "value"> = {
  tombstone: true,
  contentType: "",
  value: NO_BYTES,
};

function merge(a: State, b: State): State {
  if (b === undefined || a === b) return a;
  if (a === undefined) return b;
  return compareStamps(a.stamp, b.stamp) >= 0 ? a : b;
}

function view(state: State): View {
  if (state === undefined) return { contents: [], context: EMPTY_CONTEXT };
  const { tombstone, contentType, value, version } = state;
  return { contents: tombstone ? [] : [{ contentType, value }], context: contextOf(version) };
}

/** The causal context of a client that has read this version. */
export function contextOf(version: Stamp) {
  return compareStamps(version, NO_VERSION) === 0 ? EMPTY_CONTEXT : contextUpTo(version);
}

function encode(state: State): Uint8Array {
  if (state === undefined) throw new TypeError("bottom is not encoded");
  const { stamp, version, tombstone, fence, known, value } = state;
  const contentType = utf8(state.contentType);
  const writer = new Writer(64 + contentType.length + value.length + known.bytes.length);
  const flags = (tombstone ? IS_TOMBSTONE : 0) | (fence > 0 ? HAS_FENCE : 0) | (known.count > 0 ? HAS_KNOWN : 0);
  writer.u8(TAG).u8(flags);
  writeStamp(writer, stamp);
  writeStamp(writer, version);
  if (fence > 0) writer.u53(fence);
  if (known.count > 0) writer.varint(known.count).raw(known.bytes);
  return writer.short(contentType).raw(value).finish();
}

function decode(bytes: Uint8Array): State {
  const reader = new Reader(bytes);
  const tag = reader.u8();
  const flags = reader.u8();
  if (tag !== TAG || flags > (IS_TOMBSTONE | HAS_FENCE | HAS_KNOWN)) throw new MalformedBytes("not an agreed register");
  const stamp = readStamp(reader);
  const version = readStamp(reader);
  const fence = flags & HAS_FENCE ? reader.u53() : 0;
  const known = flags & HAS_KNOWN ? readKnown(reader) : NO_CHANGES;
  const contentType = textOf(reader.short());
  const value = reader.rest();
  const tombstone = (flags & IS_TOMBSTONE) !== 0;
  if (contentType === undefined) throw new MalformedBytes("a content type that is not UTF-8");
  if (((flags & HAS_FENCE) !== 0) !== fence > 0) throw new MalformedBytes("a fencing token of 0");
  if (tombstone && contentType.length + value.length > 0) throw new MalformedBytes("a tombstone with a value");
  return { stamp, version, tombstone, contentType, value, fence, known };
}

function readKnown(reader: Reader): KnownChanges {
  const count = reader.varint();
  if (count === 0) throw new MalformedBytes("a wrong number of known changes");
  return new KnownChanges(reader.raw(count * KNOWN_CHANGE_BYTES));
}

/**
 * The lattice of agreed registers. `blind` is false and `accepts` refuses all operations, so that only consensus
 * changes a cell. In particular, a node that takes the bucket for an ordinary one cannot change it with an ordinary
 * write.
 */
export const agreed: Lattice<State> = {
  name: "agreed",
  tag: TAG,
  blind: false,
  bottom: undefined,
  merge,
  accepts: () => false,
  readsFirst: () => false,
  isRepeatable: () => false,
  refusal: () => undefined,
  mutate: (state) => state,
  seenBy: (_after, { stamp }) => contextUpTo(stamp),
  view,
  isAbsent: (state) => state?.tombstone === true,
  // A repeated delete must still find its id.
  isDead: (state, nowMs) => state?.tombstone === true && [...state.known].every(({ untilMs }) => untilMs <= nowMs),
  lastStamp: (state) => state?.stamp,
  encode,
  decode,
};
