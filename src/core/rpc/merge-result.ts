/**
 * What a replica says of one entry of a `merge`. It is written and read by hand, because every write has some.
 */

import { MalformedBytes, type Reader, type Writer } from "../../util/bytes.js";
import { readStamp, writeStamp } from "../crdt/stamp.js";
import { context, stamp } from "./codec-fields.js";
import {
  bool,
  byHand,
  bytes,
  type Field,
  omissible,
  oneOf,
  optional,
  readOneOf,
  struct,
  type TypeOf,
  variant,
} from "./fields.js";

const STATUSES = ["ok", "superseded", "disk-full", "damaged", "overloaded", "refused", "stale"] as const;

/** The record after a merge: the `state` itself if that is small, and otherwise its `context`. */
const merged = variant("as", { state: { state: bytes }, context: { context } });

const resultFields = struct({
  /**
   * With `ok` the write is stored durably. With `superseded` a newer write is there, durable or about to be. Any other
   * status means that the write was not stored; `stale` says that the entry is too old.
   */
  status: oneOf(STATUSES),
  isReady: bool,
  /**
   * With the status `superseded`, the stamp of the newer write. With `ok`, the stamp of a value that this write
   * replaced and that its client had not read: a lost update (core/replica/replica.ts).
   */
  stamp: optional(stamp),
  /** What a ready replica holds now, if the entry `asksForMore`, and that is more than the entry's state. */
  more: omissible(optional(merged)),
});

export type MergeResult = TypeOf<typeof resultFields>;
export type More = TypeOf<typeof merged>;

/** One byte says which of the optional fields follow. */
const HAS_STAMP = 1;
const HAS_MORE = 2;

export function writeMergeResult(writer: Writer, { status, isReady, stamp, more }: MergeResult): void {
  writer.u8(STATUSES.indexOf(status)).u8(Number(isReady));
  writer.u8((stamp === undefined ? 0 : HAS_STAMP) | (more === undefined ? 0 : HAS_MORE));
  if (stamp !== undefined) writeStamp(writer, stamp);
  if (more !== undefined) merged.write(writer, more);
}

export function readMergeResult(reader: Reader): MergeResult {
  const status = readOneOf(reader, STATUSES);
  const isReady = bool.read(reader);
  const flags = reader.u8();
  if (flags > (HAS_STAMP | HAS_MORE)) throw new MalformedBytes("a result with unknown flags");
  const stamp = flags & HAS_STAMP ? readStamp(reader) : undefined;
  return flags & HAS_MORE ? { status, isReady, stamp, more: merged.read(reader) } : { status, isReady, stamp };
}

export const mergeResult: Field<MergeResult> = byHand(resultFields, { write: writeMergeResult, read: readMergeResult });
