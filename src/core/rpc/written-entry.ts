/**
 * The entry of a client's write in a `merge`. It is written and read by hand, because every write has one.
 */

import { MalformedBytes, type Reader, type Writer } from "../../util/bytes.js";
import { DIGEST_BYTES } from "../../util/hash.js";
import { readStamp, writeStamp } from "../crdt/stamp.js";
import { digest, stamp } from "./codec-fields.js";
import { byHand, bytes, constant, type Field, omissible, optional, struct, type TypeOf, u53 } from "./fields.js";

export const datedState = {
  /** An encoded state of the bucket's lattice. */
  state: bytes,
  /**
   * When the state was stamped, or read from a ready replica; of several merged states the oldest. Microseconds since
   * 1970.
   */
  createdAtUs: u53,
};

const entryFields = struct({
  storageKey: bytes,
  ...datedState,
  /** The highest stamp that the client of this write had read, or undefined if it did not say. */
  seen: omissible(optional(stamp)),
  /**
   * The digest of the record from which an update has made this state. A replica that has this record need not merge.
   */
  base: omissible(optional(digest)),
  /** Asks the replica what it holds beyond this state; see core/coordinator/unseen-changes.ts. */
  asksForMore: omissible(optional(constant(true))),
  /** Says that `state` is a patch, by the digests of two records; see core/coordinator/far/patches.ts. */
  patch: omissible(optional(struct({ base: digest, result: digest }))),
  /** Asks the replica to keep the state as the base of later patches. */
  isKept: omissible(optional(constant(true))),
});

export type Entry = TypeOf<typeof entryFields>;

/** One byte says which of the optional fields follow. So an entry without a base has the same bytes as in earlier releases. */
const HAS_SEEN = 1;
const HAS_BASE = 2;
const ASKS_FOR_MORE = 4;
const HAS_PATCH = 8;
const IS_KEPT = 16;
const ALL_FLAGS = HAS_SEEN | HAS_BASE | ASKS_FOR_MORE | HAS_PATCH | IS_KEPT;

export function writeEntry(writer: Writer, entry: Entry): void {
  const { storageKey, state, createdAtUs, seen, base, asksForMore, patch, isKept } = entry;
  writer.long(storageKey).long(state).u53(createdAtUs);
  const fields = (seen === undefined ? 0 : HAS_SEEN) | (base === undefined ? 0 : HAS_BASE);
  const ofPatches = (patch === undefined ? 0 : HAS_PATCH) | (isKept ? IS_KEPT : 0);
  writer.u8(fields | ofPatches | (asksForMore ? ASKS_FOR_MORE : 0));
  if (seen !== undefined) writeStamp(writer, seen);
  if (base !== undefined) writer.raw(base);
  if (patch !== undefined) writer.raw(patch.base).raw(patch.result);
}

export function readEntry(reader: Reader): Entry {
  const storageKey = reader.long();
  const state = reader.long();
  const createdAtUs = reader.u53();
  const flags = reader.u8();
  if (flags > ALL_FLAGS) throw new MalformedBytes("an entry with unknown flags");

  const entry: Entry =
    flags & HAS_SEEN ? { storageKey, state, createdAtUs, seen: readStamp(reader) } : { storageKey, state, createdAtUs };
  if (flags & HAS_BASE) Object.assign(entry, { base: reader.raw(DIGEST_BYTES) });
  if (flags & HAS_PATCH)
    Object.assign(entry, { patch: { base: reader.raw(DIGEST_BYTES), result: reader.raw(DIGEST_BYTES) } });
  if (flags & IS_KEPT) Object.assign(entry, { isKept: true });
  return flags & ASKS_FOR_MORE ? Object.assign(entry, { asksForMore: true }) : entry;
}

export const writtenEntry: Field<Entry> = byHand(entryFields, { write: writeEntry, read: readEntry });
