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
});

export type Entry = TypeOf<typeof entryFields>;

/** One byte says which of the optional fields follow. So an entry without a base has the same bytes as in earlier releases. */
const HAS_SEEN = 1;
const HAS_BASE = 2;
const ASKS_FOR_MORE = 4;

export function writeEntry(writer: Writer, { storageKey, state, createdAtUs, seen, base, asksForMore }: Entry): void {
  writer.long(storageKey).long(state).u53(createdAtUs);
  const fields = (seen === undefined ? 0 : HAS_SEEN) | (base === undefined ? 0 : HAS_BASE);
  writer.u8(asksForMore ? fields | ASKS_FOR_MORE : fields);
  if (seen !== undefined) writeStamp(writer, seen);
  if (base !== undefined) writer.raw(base);
}

export function readEntry(reader: Reader): Entry {
  const storageKey = reader.long();
  const state = reader.long();
  const createdAtUs = reader.u53();
  const flags = reader.u8();
  if (flags > (HAS_SEEN | HAS_BASE | ASKS_FOR_MORE)) throw new MalformedBytes("an entry with unknown flags");

  const entry: Entry =
    flags & HAS_SEEN ? { storageKey, state, createdAtUs, seen: readStamp(reader) } : { storageKey, state, createdAtUs };
  if (flags & HAS_BASE) Object.assign(entry, { base: reader.raw(DIGEST_BYTES) });
  return flags & ASKS_FOR_MORE ? Object.assign(entry, { asksForMore: true }) : entry;
}

export const writtenEntry: Field<Entry> = byHand(entryFields, { write: writeEntry, read: readEntry });
