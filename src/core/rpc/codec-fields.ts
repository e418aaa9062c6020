/**
 * The fields that several messages share: digests, stamps, contexts and operations.
 *
 * Whether an operation makes sense (no element both added and removed) is checked where it comes from a client.
 */

import { unreachable } from "../../util/assert.js";
import { bytesToMapKey, MalformedBytes, Reader, type Writer } from "../../util/bytes.js";
import { DIGEST_BYTES } from "../../util/hash.js";
import { type Context, encodeContext, readContext } from "../crdt/causal-context.js";
import { MAP_DEPTH_MAX } from "../crdt/map-fields.js";
import { BODY_BYTES, type EditMap, expiryOf, ID_BYTES, type Op } from "../crdt/operation.js";
import type { AnyEdit } from "../crdt/redis/redis-dependent-edits.js";
import { RANGE_KINDS } from "../crdt/redis/redis-range.js";
import { bytesOfText, COLLECTIONS, EXPIRE_WHEN, RESPONSE_STATUSES } from "../crdt/redis/redis-value.js";
import { readStamp, type Stamp, writeStamp } from "../crdt/stamp.js";
import {
  bool,
  byHand,
  bytes,
  bytesOrNone,
  checked,
  constant,
  type Field,
  fixed,
  list,
  longText,
  oneOf,
  optional,
  pair,
  struct,
  u53,
  u64,
  variant,
} from "./fields.js";
import type { KeyChange } from "./messages.js";

export const digest = fixed(DIGEST_BYTES);
export const stamp: Field<Stamp> = { write: writeStamp, read: readStamp };
export const changeId = struct({ id: fixed(ID_BYTES), body: fixed(BODY_BYTES) });
/**
 * One bitmap for each placement, with a bit for each partition in which the replying node is ready. An empty list means
 * that it is ready in all that it owns.
 */
export const readyPartitions = list(bytes);

export const recordResponse = checked(
  struct({
    /**
     * `absent`: no such record. `damaged`: the record cannot be read; this is an error, and never reported as `absent`.
     */
    status: oneOf(["found", "absent", "damaged"]),
    /** False while the replica rebuilds this partition: its response is merged, but does not count towards a quorum. */
    isReady: bool,
    /** The encoded state when found. */
    state: bytesOrNone,
  }),
  "a found row without a state, or a state of a row that is not found",
  ({ status, state }) => (status === "found") === (state !== undefined),
);

export const context: Field<Context> = {
  write: (writer, value) => writer.long(encodeContext(value)),
  read: (reader) => readContext(new Reader(reader.long())),
};

/** The sequence number of a request that must not be executed twice; see at-most-once.ts. */
export const serial = struct({
  /** A random id of the sending process. */
  sender: u64,
  /** The request's number. It counts up from 1, separately for each receiver. */
  number: checked(u53, "sequence number 0: they start at 1", (number) => number > 0),
});

/** A safe integer: its sign, then its amount. */
export const signed: Field<number> = {
  write: (writer, value) => writer.u8(value < 0 ? 1 : 0).u53(Math.abs(value)),
  read(reader) {
    const isDown = bool.read(reader);
    const amount = reader.u53();
    if (isDown && amount === 0) throw new MalformedBytes("a negative zero");
    return isDown ? -amount : amount;
  },
};

const setEdits = { add: list(longText), remove: list(longText) };
const named = <Value>(field: Field<Value>) => list(pair(longText, field));

/** The edits of a map that may have so many levels of maps below it. */
function mapEdits(levelsBelow: number) {
  const inner: Field<EditMap> = levelsBelow === 0 ? TOO_DEEP : editMap(levelsBelow - 1);
  return {
    set: named(longText),
    counters: named(struct({ kind: constant("add"), by: signed })),
    sets: named(struct({ kind: constant("edit-set"), ...setEdits })),
    maps: named(inner),
    remove: list(longText),
  };
}

function editMap(levelsBelow: number): Field<EditMap> {
  return checked(struct({ kind: constant("edit-map"), ...mapEdits(levelsBelow) }), TWICE, changesFieldsOnce);
}

/**
 * The field for a map beyond the greatest depth, which always fails. Clients cannot send such a map: their JSON has
 * fewer levels.
 */
const TOO_DEEP: Field<EditMap> = { write: refuseDepth, read: refuseDepth };

function refuseDepth(): never {
  throw new MalformedBytes(`maps more than ${MAP_DEPTH_MAX} deep`);
}

const TWICE = "a field that is changed twice in one edit";

/**
 * Whether an edit names each field at most once. Two changes of one field would lead to a state that cannot be decoded.
 */
function changesFieldsOnce(edit: Op): boolean {
  if (edit.kind !== "edit-map") return true;
  const { set, counters, sets, maps, remove } = edit;
  const names = [...[...set, ...counters, ...sets, ...maps].map(([name]) => name), ...remove];
  return new Set(names).size === names.length;
}

/** A string with one character for each byte. */
export const binary: Field<string> = byHand(longText, {
  write: (writer, value) => writer.long(bytesOfText(value)),
  read: (reader) => bytesToMapKey(reader.long()),
});

const redisEdit = variant("kind", {
  set: { text: binary, expiresAtMs: optional(u53), keepsExpiry: bool, returnsOld: bool },
  delete: {},
  expire: { atMs: optional(u53), when: oneOf(EXPIRE_WHEN) },
  put: { type: oneOf(COLLECTIONS), entries: list(pair(binary, binary)) },
  remove: { type: oneOf(COLLECTIONS), entries: list(pair(binary, optional(binary))) },
  add: { type: oneOf(["string", "hash", "zset"]), name: binary, by: binary },
  "get-expire": { atMs: optional(u53), keepsExpiry: bool },
  "remove-range": { by: oneOf(RANGE_KINDS), min: binary, max: binary },
  "put-scores": { entries: list(pair(binary, binary)) },
});

export const redisResponses = list(struct({ status: oneOf(RESPONSE_STATUSES), text: optional(binary) }));

export const expiry = struct({ atMs: u53, isDefault: bool });

/** The operations on a single value. */
export const VALUE_OPS = { put: { contentType: longText, value: bytes, expiresAtMs: optional(u53) }, delete: {} };
const OPS = {
  ...VALUE_OPS,
  add: { by: signed },
  "edit-set": setEdits,
  "edit-map": mapEdits(MAP_DEPTH_MAX - 1),
  "edit-redis": { nowMs: u53, edits: list(redisEdit) },
  touch: { expiry },
};

const plainOp = checked<Op>(variant("kind", OPS), TWICE, changesFieldsOnce);

/** This byte and the expiry precede a change of a counter, set or map that has one. No kind has this number. */
const WITH_EXPIRY = 255;
/** This byte and `seen` precede an edit of a Redis key that has it. */
const WITH_SEEN = 254;

export const op: Field<Op> = byHand(plainOp, {
  write(writer, value) {
    const own = value.kind === "touch" ? undefined : expiryOf(value);
    if (own !== undefined) expiry.write(writer.u8(WITH_EXPIRY), own);
    if (value.kind === "edit-redis" && value.seen !== undefined) context.write(writer.u8(WITH_SEEN), value.seen);
    plainOp.write(writer, value);
  },
  read(reader) {
    if (reader.skipIf(WITH_SEEN)) return readEditWithSeen(reader);
    if (!reader.skipIf(WITH_EXPIRY)) return plainOp.read(reader);
    const own = expiry.read(reader);
    const value = plainOp.read(reader);
    if (value.kind === "add" || value.kind === "edit-set" || value.kind === "edit-map")
      return { ...value, expiry: own };
    throw new MalformedBytes("an expiry of an operation that takes none");
  },
});

function readEditWithSeen(reader: Reader): Op {
  const seen = context.read(reader);
  const value = plainOp.read(reader);
  if (value.kind !== "edit-redis") throw new MalformedBytes("a context of an operation that takes none");
  return { kind: value.kind, nowMs: value.nowMs, edits: value.edits, seen };
}

/** Writes an operation without the expiry of a counter, set or map. */
export function writeOp(writer: Writer, value: Op): void {
  plainOp.write(writer, value);
}

/** The approximate size of a change. */
export function bytesOfKeyChange({ storageKey, op, known }: KeyChange): number {
  return storageKey.length + bytesOfOp(op) + (known?.state.length ?? 0);
}

export function bytesOfOp(op: Op): number {
  switch (op.kind) {
    case "put":
      return op.value.length + op.contentType.length;
    case "delete":
    case "add":
    case "touch":
      return SMALL_OP_BYTES;
    case "edit-set":
      return op.add.concat(op.remove).reduce((sum, element) => sum + element.length, SMALL_OP_BYTES);
    case "edit-map": {
      const texts = op.set.reduce((sum, [name, json]) => sum + name.length + json.length, SMALL_OP_BYTES);
      const nested = [...op.counters, ...op.sets, ...op.maps];
      const inner = nested.reduce((sum, [name, each]) => sum + name.length + bytesOfOp(each), 0);
      return op.remove.reduce((sum, name) => sum + name.length, texts + inner);
    }
    case "edit-redis":
      return op.edits.reduce((sum, edit) => sum + bytesOfEdit(edit), 0);
    default:
      return unreachable(op);
  }
}

function bytesOfEdit(edit: AnyEdit): number {
  if (edit.kind === "set") return SMALL_OP_BYTES + edit.text.length;
  if (edit.kind === "add") return SMALL_OP_BYTES + edit.name.length;
  if (edit.kind === "remove-range") return SMALL_OP_BYTES + edit.min.length + edit.max.length;
  let bytes = SMALL_OP_BYTES;
  if ("entries" in edit)
    for (const [name, text = ""] of edit.entries) bytes += SMALL_OP_BYTES + name.length + text.length;
  return bytes;
}

const SMALL_OP_BYTES = 8;
