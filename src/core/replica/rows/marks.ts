/**
 * The marks of cleared ranges at one replica (core/crdt/rows/clear-mark.ts), and the work that they leave.
 *
 * A clear is safe by these rules:
 *
 * 1. Its stamp is above those of all cells at a quorum (core/coordinator/rows/clear.ts, and cell-stamps.ts).
 * 2. A replica responds for a covered or absent cell in a cleared range with a tombstone of that stamp, so that the
 *    response wins over an old value at a replica without the mark. Each page of a range has the mark (scan.ts).
 * 3. A client's put below the mark is superseded, and is stamped again. Any other covered state is acknowledged, and
 *    not stored.
 * 4. Each replica *purges* its covered cells: it deletes them in the background, without any vote
 *    (core/repair/rows/purge.ts).
 * 5. The mark is collected like a tombstone, but a replica votes for that only when it has purged (tombstones.ts).
 *
 * The range that is left to purge is stored before the mark, in a *purge note*, so that the work goes on after a
 * restart.
 */
import { compareBytes, NO_BYTES, Reader, Writer } from "../../../util/bytes.js";
import { BEHIND_ALL_SORTS, ClearMark, containsRange, type SortRange } from "../../crdt/rows/clear-mark.js";
import { type Storage, StorageDamage, type Write } from "../../ports.js";
import { isUnusable } from "../damage.js";
import { ownKey, ownRecord, positionAfter, sortIn, stateOfRecord, withSortKey } from "../storage-keys.js";

/**
 * The storage keys of purge notes: `from`, followed by the storage key of a mark. `to` is `from` with its last letter
 * raised.
 */
export const PURGE_NOTES = { from: ownKey("purge"), to: ownKey("purgf") };

const ALL_SORTS: SortRange = { from: NO_BYTES, to: BEHIND_ALL_SORTS };

/** The storage key of the mark that belongs to a cell, or to a position among the cells of a key. */
export function markKeyOf(storageKey: Uint8Array): Uint8Array {
  return withSortKey(storageKey, NO_BYTES);
}

function purgeNoteKeyOf(markKey: Uint8Array): Uint8Array {
  return Buffer.concat([PURGE_NOTES.from, markKey]);
}

/** The ranges in which covered cells may still be stored. */
export interface PurgeNote {
  /** What is left of the range that is being purged. It never grows, so frequent clears cannot keep the purge from its end. */
  readonly present: SortRange;
  /** The range to purge afterwards, for the clears that have come meanwhile. */
  readonly next?: SortRange | undefined;
}

/** The write that notes what is left to purge, or that deletes the note if nothing is left. */
export function putPurgeNote(markKey: Uint8Array, left: PurgeNote | undefined): Write {
  const key = purgeNoteKeyOf(markKey);
  if (left === undefined) return { key, value: undefined };
  const writer = new Writer().long(left.present.from).long(left.present.to);
  if (left.next !== undefined) writer.long(left.next.from).long(left.next.to);
  return ownRecord(key, writer.finish());
}

/** The note that also has this range. Returns `note` ITSELF if it has the range already. */
function withRange(note: PurgeNote | undefined, range: SortRange): PurgeNote {
  if (note === undefined) return { present: range };
  const { present, next } = note;
  if (containsRange(present, range) || (next !== undefined && containsRange(next, range))) return note;
  const from = next === undefined || compareBytes(range.from, next.from) < 0 ? range.from : next.from;
  const to = next === undefined || compareBytes(range.to, next.to) > 0 ? range.to : next.to;
  return { present, next: { from, to } };
}

/** The mark of a key, or undefined if it has none. While it is `damaged`, no cell may be read or written, since any may be covered. */
export type StoredMark = ClearMark | undefined | "damaged";

interface MarksDeps {
  readonly storage: Storage;
  /** Called for each mark that cannot be read; see core/repair/record-repair.ts. */
  readonly onDamaged: (storageKey: Uint8Array) => void;
  /** Called when a purge note has become durable. */
  readonly onPurgeDue: () => void;
}

export class Marks {
  constructor(private readonly deps: MarksDeps) {}

  /** The mark of the key that this storage key or position belongs to, in one of the store's two views. */
  of(storageKey: Uint8Array, view: "latest" | "durable"): StoredMark {
    const markKey = markKeyOf(storageKey);
    try {
      const { storage } = this.deps;
      // Each write of a cell asks for the mark of its row.
      const record = view === "latest" ? storage.latest(markKey, true) : storage.durable(markKey);
      return record === undefined ? undefined : ClearMark.decode(stateOfRecord(markKey, record));
    } catch (error) {
      if (!isUnusable(error)) throw error;
      this.deps.onDamaged(markKey);
      return "damaged";
    }
  }

  /** Must be called before a mark is committed that may cover cells in this range. */
  beforeMark(markKey: Uint8Array, range: SortRange): void {
    const note = withRange(this.leftToPurge(markKey), range);
    this.notePurge(markKey, note);
  }

  /**
   * A cell is stored although it is covered. Mostly its purge is under way; if not, as after a record repair, it begins
   * now.
   */
  onCovered(storageKey: Uint8Array): void {
    const sort = sortIn(storageKey);
    const left = this.leftToPurge(markKeyOf(storageKey));
    const note = withRange(left, { from: sort, to: positionAfter(sort) });
    if (note !== left) this.notePurge(markKeyOf(storageKey), note);
  }

  /** The purge note of a key, or undefined if no covered cells are left. A damaged note stands for all cells. */
  leftToPurge(markKey: Uint8Array): PurgeNote | undefined {
    const key = purgeNoteKeyOf(markKey);
    try {
      const record = this.deps.storage.latest(key);
      if (record === undefined) return undefined;
      const reader = new Reader(stateOfRecord(key, record));
      const readRange = () => ({ from: reader.long(), to: reader.long() });
      return { present: readRange(), next: reader.remaining > 0 ? readRange() : undefined };
    } catch (error) {
      if (!(error instanceof StorageDamage)) throw error;
      return { present: ALL_SORTS };
    }
  }

  private notePurge(markKey: Uint8Array, note: PurgeNote): void {
    // If this commit fails, so do the later ones that are pending, and the mark is among them.
    this.deps.storage.commit([putPurgeNote(markKey, note)], (error) => {
      if (error === undefined) this.deps.onPurgeDue();
    });
  }
}
