/**
 * The purge: deletes the cells that a mark covers, so that a cleared range costs later reads nothing.
 *
 * It needs no vote, because the mark answers for the cells that are gone (core/replica/marks.ts). The purge notes on disk are its
 * queue. Each turn takes some of them in their order, and deletes a slice of cells for each.
 */
import { equalBytes, MalformedBytes } from "../../util/bytes.js";
import { type ClearMark, purgedCell } from "../crdt/clear-mark.js";
import { type Cancel, type Row, type Storage, StorageDamage } from "../ports.js";
import { type Marks, PURGE_NOTES, type PurgeNote, putPurgeNote } from "../replica/marks.js";
import { whenCached } from "../replica/read-ahead.js";
import {
  bucketOfRow,
  encodeRecord,
  isRow,
  positionAfter,
  rowWithSort,
  sortOfRow,
  stateOfRecord,
} from "../replica/rows.js";
import { readSlice, SCAN_COST_ROWS, type SliceSize } from "../replica/slice.js";
import type { SyncParts } from "./blocks.js";

type PurgeParts = Pick<SyncParts, "clock" | "storage" | "limits" | "meter" | "merkle" | "latticeOf" | "throttle"> & {
  readonly marks: Marks;
  /** Called for each damaged row; see row-repair.ts. */
  readonly onDamaged: (row: Uint8Array) => void;
};

/** A delete costs much more than a read, so a turn takes this share of the rows that a scan may read. */
const SHARE_OF_SCAN = 1 / 4;

export class Purge {
  private phase: "stopped" | "idle" | "running" | "resting" = "stopped";
  /** The position among the purge notes at which the present round goes on. */
  private cursor = PURGE_NOTES.from;
  /** Whether the present round has found notes, and whether it has got any further with one of them. */
  private hasFound = false;
  private hasAdvanced = false;
  private cancel: Cancel | undefined;

  constructor(private readonly parts: PurgeParts) {}

  start(): void {
    this.phase = "idle";
    if (this.nextNotes(1)?.length !== 0) this.wake();
  }

  stop(): void {
    this.phase = "stopped";
    this.cancel?.();
  }

  /** There is a new purge note. */
  wake(): void {
    if (this.phase === "stopped") return;
    // The note may lie before the cursor, so another round must follow the present one.
    this.hasFound = true;
    this.hasAdvanced = true;
    if (this.phase === "running") return;
    this.cancel?.();
    this.phase = "running";
    this.scheduleTurn();
  }

  private scheduleTurn(): void {
    if (this.phase === "running") this.cancel = this.parts.throttle.soon(() => this.turn());
  }

  private turn(): void {
    const { storage, limits } = this.parts;
    let rowsMax = Math.ceil(limits.scanRowsMax * SHARE_OF_SCAN);
    const notes = this.nextNotes(Math.ceil(rowsMax / SCAN_COST_ROWS));
    this.hasFound ||= notes?.length !== 0;
    if (notes === undefined || notes.length === 0) return this.endRound();
    let bytesMax = limits.scanBytesMax;
    let goesOnAt: Uint8Array | undefined;
    for (const { key } of notes) {
      if (rowsMax <= 0 || bytesMax <= 0) break;
      this.cursor = positionAfter(key);
      const rows = this.purgeSome(key, { rowsMax, bytesMax });
      rowsMax -= rows.length;
      for (const { value } of rows) bytesMax -= value.length;
      goesOnAt = rows.at(-1)?.key;
    }
    storage.commit([], (error) => {
      if (this.phase !== "running") return;
      if (error !== undefined) return this.rest();
      if (goesOnAt === undefined) return this.scheduleTurn();
      const next = { from: goesOnAt, to: rowWithSort(goesOnAt, Uint8Array.of(0xff)), rowsMax: limits.scanRowsMax };
      this.cancel = whenCached(storage, { ...next, bytesMax: limits.scanBytesMax }, () =>
        this.parts.throttle.soon(() => this.turn()),
      );
    });
  }

  private endRound(): void {
    const { hasFound, hasAdvanced } = this;
    this.cursor = PURGE_NOTES.from;
    this.hasFound = false;
    this.hasAdvanced = false;
    if (!hasFound) this.phase = "idle";
    else if (hasAdvanced) this.scheduleTurn();
    else this.rest();
  }

  /** Waits for the repair of a damaged row, or for room on the disk. */
  private rest(): void {
    this.phase = "resting";
    this.cancel = this.parts.clock.after(this.parts.limits.healRetryMs, () => this.wake());
  }

  /** The notes from the cursor on, or undefined if they cannot be read. */
  private nextNotes(notesMax: number): readonly Row[] | undefined {
    try {
      return this.parts.storage.scan(this.cursor, PURGE_NOTES.to, notesMax);
    } catch (error) {
      if (!(error instanceof StorageDamage)) throw error;
      return undefined;
    }
  }

  /** Purges the next slice of the key with this note, and notes what is left. Returns the rows that it has read. */
  private purgeSome(noteKey: Uint8Array, size: SliceSize): readonly Row[] {
    const { storage, marks, merkle } = this.parts;
    const markRow = noteKey.subarray(PURGE_NOTES.from.length);
    const left = marks.leftToPurge(markRow);
    // A flipped bit may have changed the key of the note.
    const mark = isRow(markRow) ? marks.of(markRow, "latest") : undefined;
    if (left === undefined || mark === "damaged") return [];
    if (mark === undefined) {
      this.advance(markRow, undefined);
      return [];
    }
    const { present } = left;
    const from = present.from.length === 0 ? positionAfter(markRow) : rowWithSort(markRow, present.from);
    const { rows, next, gapFrom } = readSlice(storage, from, rowWithSort(markRow, present.to), size);
    const mayBeOutdated = rows.length > 0 && merkle.hasPendingBeside(markRow);
    const unpurged = rows.filter((row) => !this.purgeCell(row, mark, mayBeOutdated))[0]?.key;
    // While the mark is pending, so may be cells that it covers, and a scan does not show those.
    if (gapFrom !== undefined || isPending(storage, markRow)) {
      this.hasAdvanced ||= gapFrom === undefined;
    } else if (unpurged === undefined || unpurged !== rows[0]?.key) {
      const position = unpurged ?? next;
      if (position === undefined) this.advance(markRow, left.next && { present: left.next });
      else this.advance(markRow, { ...left, present: { from: sortOfRow(position), to: present.to } });
    }
    return rows;
  }

  private advance(markRow: Uint8Array, left: PurgeNote | undefined): void {
    this.hasAdvanced = true;
    this.parts.storage.commit([putPurgeNote(markRow, left)], () => {});
  }

  /**
   * Deletes a cell if it is covered. Returns false if that cannot be decided now. The cell is read again only if a pending commit
   * may have outdated its scanned record, because that read costs about as much as the delete.
   */
  private purgeCell({ key: row, value: record }: Row, mark: ClearMark, mayBeOutdated: boolean): boolean {
    const { storage, merkle, meter, latticeOf } = this.parts;
    const stamp = mark.stampAt(sortOfRow(row));
    if (stamp === undefined) return true;
    try {
      const stored = stateOfRecord(row, record);
      const state = purgedCell(latticeOf(bucketOfRow(row)), stored, stamp);
      if (state === stored) return true;
      const latest = mayBeOutdated ? storage.latest(row) : record;
      if (latest === undefined || !equalBytes(latest, record)) return false;
      merkle.commit(row, record, state && encodeRecord(row, state), (error) => {
        if (error === undefined) meter.count("murmur_purged_cells_total");
      });
      return true;
    } catch (error) {
      if (!(error instanceof StorageDamage) && !(error instanceof MalformedBytes)) throw error;
      this.parts.onDamaged(row);
      return false;
    }
  }
}

/** Whether a row has a commit pending. An unreadable one may have. */
function isPending(storage: Storage, row: Uint8Array): boolean {
  try {
    const durable = storage.durable(row);
    const latest = storage.latest(row);
    return durable === undefined || latest === undefined || !equalBytes(durable, latest);
  } catch (error) {
    if (!(error instanceof StorageDamage)) throw error;
    return true;
  }
}
