/**
 * The purge: deletes the cells that a mark covers, so that a cleared range costs later reads nothing.
 *
 * It needs no vote, because the mark stands in for the cells that are gone (core/replica/rows/marks.ts). The purge
 * notes on disk are its queue. Each step takes some of them in their order, and deletes a slice of cells for each.
 *
 * A step waits for its commit and for the throttle, and clients may write any number of cells meanwhile. So steps grow
 * by what is written while the purge is under way, or busy queues would outrun it.
 *
 * Tombstones that are kept for their idempotency keys stay, so each later clear of their range reads them again.
 */
import { equalBytes } from "../../../util/bytes.js";
import { type ClearMark, purgedCell } from "../../crdt/rows/clear-mark.js";
import { blocked, busy, done, type Job, type JobStep, type Outcome, UNTIL_REPAIRED } from "../../jobs/job.js";
import type { JobRun } from "../../jobs/runner.js";
import { type Read, type Storage, StorageDamage, type StoreEntry } from "../../ports.js";
import { isUnusable } from "../../replica/damage.js";
import { type Marks, PURGE_NOTES, type PurgeNote, putPurgeNote } from "../../replica/rows/marks.js";
import { readSlice, SCAN_COST_RECORDS, type SliceSize } from "../../replica/slice.js";
import {
  bucketIn,
  encodeRecord,
  isStorageKey,
  positionAfter,
  sortIn,
  stateOfRecord,
  withSortKey,
} from "../../replica/storage-keys.js";
import type { SyncDeps } from "../blocks.js";

type PurgeDeps = Pick<SyncDeps, "storage" | "limits" | "meter" | "merkle" | "latticeOf" | "jobs"> & {
  readonly marks: Marks;
  /** Called for each damaged record; see record-repair.ts. */
  readonly onDamaged: (storageKey: Uint8Array) => void;
};

/** A delete costs much more than a read, so a step takes this share of the records that a scan may read. */
const SHARE_OF_SCAN = 1 / 4;
/** For each cell that is written, the purge may delete so many more. With more than one, a backlog shrinks. */
const CREDIT_PER_WRITE = 2;
/** A step grows by at most this many scans, because requests wait for it. */
const CREDIT_SCANS_MAX = 16;

export class Purge implements Job {
  readonly name = "purge";
  readonly priority = "steady";
  private readonly job: JobRun;
  /** The position among the purge notes at which the present round goes on. */
  private cursor = PURGE_NOTES.from;
  /** Whether the present round has found notes, and whether it has got any further with one of them. */
  private hasFound = false;
  private hasAdvanced = false;
  /** The last cell that the last step has read. The next one most likely goes on there. */
  private lastCell: Uint8Array | undefined;
  /** By how much the next steps may exceed their usual size. It is undefined while the purge rests. */
  private credit: { records: number; bytes: number } | undefined;

  constructor(private readonly deps: PurgeDeps) {
    this.job = deps.jobs.add(this);
    deps.merkle.watch({ onChange: (storageKey, _, record) => this.onStored(storageKey, record), onInvalid: () => {} });
  }

  start(): void {
    this.job.start();
  }

  /** There is a new purge note. */
  wake(): void {
    // The note may lie before the cursor, so another round must follow the present one.
    this.hasFound = true;
    this.hasAdvanced = true;
    this.credit ??= { records: 0, bytes: 0 };
    this.job.wake();
  }

  nextReads(): Read[] {
    const rowsMax = this.deps.limits.scanRowsMax + (this.credit?.records ?? 0);
    const bytesMax = this.deps.limits.scanBytesMax + (this.credit?.bytes ?? 0);
    const from = this.lastCell;
    return from === undefined ? [] : [{ from, to: withSortKey(from, Uint8Array.of(0xff)), rowsMax, bytesMax }];
  }

  step(step: JobStep): void {
    const { storage, limits } = this.deps;
    const credit = this.credit ?? { records: 0, bytes: 0 };
    const usualRecords = Math.ceil(limits.scanRowsMax * SHARE_OF_SCAN);
    const from = this.cursor;
    // The round ends here if no notes follow, or if they cannot be read.
    this.cursor = PURGE_NOTES.from;
    this.lastCell = undefined;
    const notes = storage.scan(from, PURGE_NOTES.to, Math.ceil(usualRecords / SCAN_COST_RECORDS) + credit.records);
    if (notes.length === 0) return step.end(this.endRound());
    this.hasFound = true;
    let rowsMax = usualRecords + credit.records;
    let bytesMax = limits.scanBytesMax + credit.bytes;
    for (const { key } of notes) {
      if (rowsMax <= 0 || bytesMax <= 0) break;
      this.cursor = positionAfter(key);
      const records = this.purgeSome(key, { rowsMax, bytesMax });
      rowsMax -= Math.max(1, records.length);
      for (const { value } of records) bytesMax -= value.length;
      this.lastCell = records.at(-1)?.key;
      step.count(records.length);
    }
    this.credit = {
      records: Math.max(0, Math.min(credit.records, rowsMax)),
      bytes: Math.max(0, Math.min(credit.bytes, bytesMax)),
    };
    step.commit([], () => busy());
  }

  private onStored(storageKey: Uint8Array, record: Uint8Array | undefined): void {
    const { credit } = this;
    const { limits, latticeOf } = this.deps;
    if (credit === undefined || record === undefined || latticeOf(bucketIn(storageKey)).hasMarks !== true) return;
    credit.records = Math.min(credit.records + CREDIT_PER_WRITE, CREDIT_SCANS_MAX * limits.scanRowsMax);
    credit.bytes = Math.min(credit.bytes + CREDIT_PER_WRITE * record.length, CREDIT_SCANS_MAX * limits.scanBytesMax);
  }

  private endRound(): Outcome {
    const { hasFound, hasAdvanced } = this;
    this.hasFound = false;
    this.hasAdvanced = false;
    if (!hasFound || !hasAdvanced) this.credit = undefined;
    if (!hasFound) return done();
    return hasAdvanced ? busy() : blocked(UNTIL_REPAIRED, this.deps.limits.recordRepairRetryMs);
  }

  /** Purges the next slice of the key with this note, and notes what is left. Returns the records that it has read. */
  private purgeSome(noteKey: Uint8Array, size: SliceSize): readonly StoreEntry[] {
    const { storage, marks, merkle } = this.deps;
    const markKey = noteKey.subarray(PURGE_NOTES.from.length);
    const left = marks.leftToPurge(markKey);
    // A flipped bit may have changed the key of the note.
    const mark = isStorageKey(markKey) ? marks.of(markKey, "latest") : undefined;
    if (left === undefined || mark === "damaged") return [];
    if (mark === undefined) {
      this.advance(markKey, undefined);
      return [];
    }
    const { present } = left;
    const from = present.from.length === 0 ? positionAfter(markKey) : withSortKey(markKey, present.from);
    const { entries, next, gapFrom } = readSlice(storage, from, withSortKey(markKey, present.to), size);
    const mayBeOutdated = entries.length > 0 && merkle.hasPendingBeside(markKey);
    const unpurged = entries.filter((record) => !this.purgeCell(record, mark, mayBeOutdated))[0]?.key;
    // While the mark is pending, so may be cells that it covers, and a scan does not show those.
    if (gapFrom !== undefined || isPending(storage, markKey)) {
      this.hasAdvanced ||= gapFrom === undefined;
    } else if (unpurged === undefined || unpurged !== entries[0]?.key) {
      const position = unpurged ?? next;
      if (position === undefined) this.advance(markKey, left.next && { present: left.next });
      else this.advance(markKey, { ...left, present: { from: sortIn(position), to: present.to } });
    }
    return entries;
  }

  private advance(markKey: Uint8Array, left: PurgeNote | undefined): void {
    this.hasAdvanced = true;
    this.deps.storage.commit([putPurgeNote(markKey, left)], () => {});
  }

  /**
   * Deletes a cell if it is covered. Returns false if that cannot be decided now. The cell is read again only if a pending commit
   * may have outdated its scanned record, because that read costs about as much as the delete.
   */
  private purgeCell({ key: storageKey, value: record }: StoreEntry, mark: ClearMark, mayBeOutdated: boolean): boolean {
    const { storage, merkle, meter, latticeOf } = this.deps;
    const stamp = mark.stampAt(sortIn(storageKey));
    if (stamp === undefined) return true;
    try {
      const stored = stateOfRecord(storageKey, record);
      const state = purgedCell(latticeOf(bucketIn(storageKey)), stored, stamp);
      if (state === stored) return true;
      const latest = mayBeOutdated ? storage.latest(storageKey) : record;
      if (latest === undefined || !equalBytes(latest, record)) return false;
      merkle.commit(storageKey, record, state && encodeRecord(storageKey, state), (error) => {
        if (error === undefined) meter.count("murmur_purged_cells_total");
      });
      return true;
    } catch (error) {
      if (!isUnusable(error)) throw error;
      this.deps.onDamaged(storageKey);
      return false;
    }
  }
}

/** Whether a record has a commit pending. An unreadable one may have. */
function isPending(storage: Storage, storageKey: Uint8Array): boolean {
  try {
    const durable = storage.durable(storageKey);
    const latest = storage.latest(storageKey);
    return durable === undefined || latest === undefined || !equalBytes(durable, latest);
  } catch (error) {
    if (!(error instanceof StorageDamage)) throw error;
    return true;
  }
}
