/**
 * The scrubber: reads all stored records in the background and checks them against their checksums.
 *
 * A record that is never read can be damaged unnoticed, and on the day it is needed it may be the last copy. So the
 * whole store is read once in `scrubIntervalMs`, throttled like all background work. The position of the walk follows
 * from the clock, so that a node that restarts every day still gets through its store. After a power cut the disk may
 * have torn pages: then a walk without pauses begins at once, and begins again if it is interrupted. It passes over the
 * records that the building of the hash trees has just read and found sound, so that the store is read only once.
 *
 * It finds:
 * - a damaged record: record-repair.ts fetches it from the other replicas;
 * - a stray, a record whose key has a flipped bit, so that no request can find it: it is deleted, and the original
 *   record comes back by sync;
 * - a leaf of the hash tree whose sum differs from the stored records, because the disk has lost some: it is summed up
 *   again, so that the next sync finds the difference. The records that come back may lack the last changes, if these
 *   are only on a replica that is down. So this node first gets a new incarnation, as in record repair;
 * - keys out of order, or not found by a search: then no search can be trusted, and the whole store is rebuilt
 *   (store-rebuild.ts).
 */

import { bytesToMapKey, compareBytes, equalBytes } from "../../util/bytes.js";
import { tokenOf } from "../../util/hash.js";
import { blocked, busy, done, idle, type Job, type JobStep } from "../jobs/job.js";
import type { JobRun } from "../jobs/runner.js";
import { type Read, StorageDamage, type StorageError, type StoreEntry } from "../ports.js";
import type { HybridClock } from "../replica/hybrid-clock.js";
import { hasLeaf, LeafCheck } from "../replica/merkle/check.js";
import { readSlice, type Slice, type SliceSize } from "../replica/slice.js";
import {
  ALL_RECORDS,
  bucketIn,
  isSoundRecord,
  isStorageKey,
  keyIn,
  orderedToken,
  positionAfter,
  tokenIn,
} from "../replica/storage-keys.js";
import { isForgotten } from "../ring/generations.js";
import type { SyncDeps } from "./blocks.js";

type ScrubDeps = Pick<
  SyncDeps,
  "clock" | "meter" | "storage" | "limits" | "ring" | "merkle" | "jobs" | "onDisorder"
> & {
  readonly hybridClock: Pick<HybridClock, "renewKeepingReadiness" | "isUnchecked" | "isCopyOfRunning">;
  readonly onDamaged: (storageKey: Uint8Array) => void;
  /** Called with the records of each step, unless the walk repairs nothing. */
  readonly onScrubbed: (records: readonly StoreEntry[]) => void;
  /** Records are missing here: sync with the peers at once. */
  readonly onMissing: () => void;
  /** Whether a peer has said since the start what it remembers of this store, so that the store is no old copy. */
  readonly isConfirmed: () => boolean;
  /** Whether this node has compared its clock with those of its peers, which ends the first moments after a start. */
  readonly isClockCompared: () => boolean;
};

/**
 * The damage found, by kind. `row`: wrong checksum. `stray`: impossible key. `gap`: a range that the disk cannot read.
 * `leaf`: a sum that differs from the records. `order`: keys out of order.
 */
export interface ScrubFound {
  row: number;
  stray: number;
  gap: number;
  leaf: number;
  order: number;
}

export interface ScrubReport {
  readonly records: number;
  /** How much of the store has been read, from 0 to 1. */
  readonly progress: number;
  readonly found: Readonly<ScrubFound>;
}

export interface ScrubOrder {
  /** Only count the damage, and repair nothing. */
  readonly isCheck: boolean;
  /** The bucket whose records are checked, or undefined for all buckets. */
  readonly bucket: string | undefined;
}

const WHOLE: ScrubOrder = { isCheck: false, bucket: undefined };

/** One walk over all stored records. */
interface Pass extends ScrubOrder {
  records: number;
  /** How many leaves the walk has passed. The slow walk begins anywhere, and goes round. */
  leaves: number;
  readonly found: ScrubFound;
  /** Called at the end of the walk. It is undefined for the slow walk, which never ends. */
  readonly onEnd: ((report: ScrubReport) => void) | undefined;
}

/** The records from `from` up to `to` are sound. */
interface SoundRange {
  readonly from: Uint8Array;
  to: Uint8Array;
}

export class Scrub implements Job {
  readonly name = "scrub";
  readonly priority = "yielding";
  private readonly job: JobRun;
  private readonly leaves: LeafCheck;
  private pass: Pass;
  private position: Uint8Array = ALL_RECORDS.from;
  /** The position is the beginning of a leaf. */
  private isAtLeaf = true;
  /**
   * The incarnation was renewed for missing records. The slow walk may do so once in each turn, any other walk once.
   */
  private hasRenewed = false;
  /** Strays that could not be deleted, by map key. */
  private readonly undeletable = new Set<string>();
  /** What the first walk after a power cut need not read, in the order of the records. */
  private sound: SoundRange[] = [];
  /** Whether the walk has its position. */
  private hasBegun = false;
  private hasDoubtedTrees = false;

  constructor(private readonly deps: ScrubDeps) {
    this.leaves = new LeafCheck(deps.ring, deps.merkle);
    this.pass = newPass(WHOLE, undefined);
    this.job = deps.jobs.add(this);
  }

  /** Begins the slow walk, unless another one is running. */
  start(): void {
    if (this.pass.onEnd !== undefined) return;
    this.hasBegun = false;
    this.job.startWith((step) => this.step(step));
  }

  /**
   * The store may have lost writes. A copy that was written over its files looks like a killed store at first, and its
   * saved trees may count records that it lacks.
   */
  onDoubted(): void {
    const { hybridClock } = this.deps;
    if (!hybridClock.isCopyOfRunning || this.hasDoubtedTrees) return;
    this.hasDoubtedTrees = true;
    this.leaves.recheck(0, this.leaves.total);
    hybridClock.isUnchecked = true;
    if (this.hasBegun) this.start();
  }

  /**
   * Whether to wait for a peer to confirm that this store is no old copy. If a record is missed before that, the store
   * loses its readiness in all partitions. That is not worth the first moments after a start. And while the layout
   * changes, the replicas that it would need to become ready again may have been given up as dead.
   */
  private awaitsPeer(): boolean {
    const { ring, isConfirmed, isClockCompared } = this.deps;
    return !isConfirmed() && (!isClockCompared() || ring.topology.new !== undefined);
  }

  /**
   * Checks a slice that was read for the hash trees at the start. One with any damage is left to the walk. So is what
   * follows the last record of a range: a damaged key may have ended the reading too early.
   */
  onReadAtStart(from: Uint8Array, { entries, gapFrom, hasDisorder }: Slice): void {
    const last = entries.at(-1);
    if (!this.deps.hybridClock.isUnchecked || last === undefined || gapFrom !== undefined || hasDisorder) return;
    if (!entries.every(({ key, value }) => isSoundRecord(key, value))) return;
    const range = this.sound.at(-1);
    const to = positionAfter(last.key);
    if (range !== undefined && equalBytes(range.to, from)) range.to = to;
    else this.sound.push({ from, to });
  }

  /** Walks through the whole store now. A running walk is ended: its `onEnd` gets the report so far. */
  run(order: ScrubOrder, onEnd: (report: ScrubReport) => void): void {
    const interrupted = this.pass;
    const report = this.report();
    this.sound = [];
    this.begin(newPass(order, onEnd), 0);
    interrupted.onEnd?.(report);
    this.job.start();
  }

  /** The report of the current walk so far. */
  report(): ScrubReport {
    const { records, found } = this.pass;
    return { records, progress: this.leaves.numberOf(this.position) / this.leaves.total, found: { ...found } };
  }

  /** Resumes the slow walk where it should be at this time; an unchecked store first gets a walk without pauses. */
  private resume(): void {
    const { clock, limits, hybridClock } = this.deps;
    const share = (clock.wallMs() % limits.scrubIntervalMs) / limits.scrubIntervalMs;
    const [onEnd, leaf] = hybridClock.isUnchecked ? [() => {}, 0] : [undefined, Math.floor(share * this.leaves.total)];
    this.begin(newPass(WHOLE, onEnd), leaf);
  }

  private begin(pass: Pass, leaf: number): void {
    this.pass = pass;
    this.hasBegun = true;
    this.hasRenewed = false;
    this.position = this.leaves.startOf(leaf);
    this.isAtLeaf = true;
  }

  /** The pause after a step that has checked so many leaves. Only the slow walk pauses. */
  private pauseMs(leaves: number): number {
    return this.pass.onEnd === undefined ? (this.deps.limits.scrubIntervalMs * leaves) / this.leaves.total : 0;
  }

  private get sliceSize(): SliceSize {
    const { jobs, limits } = this.deps;
    return jobs.throttle.stepSize("medium", { rowsMax: limits.scanRowsMax, bytesMax: limits.scrubBytesMax });
  }

  shareDone(): number {
    return Math.min(1, this.pass.leaves / this.leaves.total);
  }

  nextReads(): Read[] {
    return this.hasBegun ? [{ from: this.position, to: ALL_RECORDS.to, ...this.sliceSize }] : [];
  }

  step(step: JobStep): void {
    if (this.hasBegun) return this.checkNext(step);
    if (!this.awaitsPeer()) {
      this.resume();
      step.end(busy(this.pauseMs(1)));
    } else step.end(blocked("a peer has answered", this.deps.limits.syncRetryMs));
  }

  private checkNext(step: JobStep): void {
    const { storage, meter } = this.deps;
    if (this.pass.onEnd === undefined) this.hasRenewed = false;
    const first = this.leaves.numberOf(this.position);
    const slice = readSlice(storage, this.position, ALL_RECORDS.to, this.sliceSize);
    const records = this.checkSlice(slice, first);
    this.pass.records += records.length;
    meter.count("murmur_scrubbed_rows_total", {}, records.length);
    this.checkRecords(records);
    if (!this.pass.isCheck) this.deps.onScrubbed(records);
    this.skipSound();
    step.count(records.length);
    const isAtEnd = slice.next === undefined;
    const leaves = isAtEnd ? Math.max(1, this.leaves.total - first) : this.leaves.numberOf(this.position) - first;
    this.pass.leaves += leaves;
    if (isAtEnd) this.sound = [];
    if (this.pass.onEnd === undefined) this.goRound(step, leaves, isAtEnd);
    else if (isAtEnd) this.finish(step);
    else step.end(busy());
  }

  /** A pass of the slow walk is complete when it is back where it began. */
  private goRound(step: JobStep, leaves: number, isAtEnd: boolean): void {
    if (isAtEnd) this.begin(this.pass, 0);
    if (this.pass.leaves < this.leaves.total) return step.end(busy(this.pauseMs(leaves)));
    this.pass = newPass(WHOLE, undefined);
    step.end(done(this.pauseMs(leaves)));
  }

  /** Ends a walk without pauses, and goes back to the slow one. */
  private finish(step: JobStep): void {
    const { onEnd, isCheck, bucket } = this.pass;
    const report = { ...this.report(), progress: 1 };
    const isComplete = !isCheck && bucket === undefined;
    if (isComplete) this.deps.hybridClock.isUnchecked = false;
    this.resume();
    step.end(isComplete ? done(this.pauseMs(1)) : idle(this.pauseMs(1)));
    onEnd?.(report);
  }

  private skipSound(): void {
    for (let [range] = this.sound; range && compareBytes(range.from, this.position) <= 0; [range] = this.sound) {
      this.sound.shift();
      if (compareBytes(range.to, this.position) <= 0) continue;
      this.leaves.giveUp();
      this.moveTo(range.to, false);
    }
  }

  /** Checks the leaves that the slice has read to their end, and moves on behind them; returns their records. */
  private checkSlice({ entries, next, gapFrom, hasDisorder }: Slice, first: number): readonly StoreEntry[] {
    const isWhole = this.isAtLeaf;
    if (hasDisorder) this.onDisorder();
    const end = next === undefined ? this.leaves.total : this.leaves.numberOf(next);
    if (gapFrom !== undefined) {
      this.leaves.giveUp();
      this.onGap(this.leaves.numberOf(gapFrom), end + 1);
      this.moveTo(next ?? ALL_RECORDS.to, false);
      return entries;
    }
    if (next !== undefined && end === first) {
      this.leaves.readPart(first, entries, isWhole);
      this.moveTo(next, false);
      return entries;
    }
    this.moveTo(this.leaves.startOf(end), true);
    const complete = next === undefined ? entries : entries.filter(({ key }) => this.leaves.numberOf(key) < end);
    if (isWhole) this.checkLeaves(first, end, complete);
    else {
      this.leaves.readPart(first, complete, false);
      if (this.leaves.isUntrue(first)) this.onWrongLeaf(first, first + 1);
      this.checkLeaves(first + 1, end, complete);
    }
    return complete;
  }

  private moveTo(position: Uint8Array, isAtLeaf: boolean): void {
    this.position = position;
    this.isAtLeaf = isAtLeaf;
  }

  private onGap(first: number, end: number): void {
    this.note("gap");
    // From now on these leaves differ from those of every peer, so the next sync compares their unreadable records.
    if (!this.pass.isCheck) this.leaves.recheck(first, end);
  }

  private checkLeaves(first: number, end: number, records: readonly StoreEntry[]): void {
    const isCounted = ({ key }: StoreEntry) => this.leaves.numberOf(key) >= first && this.leaves.numberOf(key) < end;
    if (!this.leaves.areTrue(first, end, records.filter(isCounted))) this.onWrongLeaf(first, end);
  }

  private onWrongLeaf(first: number, end: number): void {
    this.note("leaf");
    if (this.pass.isCheck) return;
    this.onLost();
    this.leaves.recheck(first, end);
    this.deps.onMissing();
  }

  private checkRecords(records: readonly StoreEntry[]): void {
    const { bucket } = this.pass;
    for (const record of records) if (bucket === undefined || bucketIn(record.key) === bucket) this.checkRecord(record);
  }

  private checkRecord({ key, value }: StoreEntry): void {
    let found: Uint8Array | undefined;
    try {
      found = this.deps.storage.durable(key);
    } catch (error) {
      if (!(error instanceof StorageDamage)) throw error;
      return this.onDamagedRecord(key);
    }
    if (found === undefined || !equalBytes(found, value)) return this.onDisorder();
    if (isSoundRecord(key, value)) return;
    // A flipped name may look like that of a dropped generation. No repair takes such a record, and no purge finds it.
    const { ring } = this.deps;
    if (isPossibleStorageKey(ring, key) && !isForgotten(ring.topology, bucketIn(key))) this.onDamagedRecord(key);
    else this.onStray(key);
  }

  private onDamagedRecord(storageKey: Uint8Array): void {
    this.note("row");
    if (!this.pass.isCheck) this.deps.onDamaged(storageKey);
  }

  private onStray(storageKey: Uint8Array): void {
    const { merkle, storage, ring } = this.deps;
    this.note("stray");
    if (this.pass.isCheck) return;
    if (!this.undeletable.has(bytesToMapKey(storageKey))) this.onLost();
    const onRemoved = (error?: StorageError) => this.onRemoved(storageKey, error);
    // The original record is missing, most likely from the same leaf.
    if (hasLeaf(ring, storageKey)) merkle.replace(storageKey, undefined, onRemoved);
    else storage.commit([{ key: storageKey, value: undefined }], onRemoved);
  }

  private onRemoved(storageKey: Uint8Array, error: StorageError | undefined): void {
    const { limits, onMissing } = this.deps;
    const mapKey = bytesToMapKey(storageKey);
    this.undeletable.delete(mapKey);
    if (error !== undefined && this.undeletable.size < limits.recordRepairsPendingMax) this.undeletable.add(mapKey);
    onMissing();
  }

  /** Renews the incarnation once for all records found missing together, before the first of them comes back. */
  private onLost(): void {
    if (this.hasRenewed) return;
    this.hasRenewed = true;
    this.deps.hybridClock.renewKeepingReadiness("rows are missing");
  }

  private onDisorder(): void {
    this.note("order");
    if (!this.pass.isCheck) this.deps.onDisorder();
  }

  private note(kind: keyof ScrubFound): void {
    this.pass.found[kind]++;
    this.deps.meter.count("murmur_scrub_found_total", { kind });
  }
}

/** Whether a record can have been written here under this key. */
export function isPossibleStorageKey(ring: ScrubDeps["ring"], storageKey: Uint8Array): boolean {
  return (
    isStorageKey(storageKey) &&
    hasLeaf(ring, storageKey) &&
    tokenIn(storageKey) === orderedToken(tokenOf(keyIn(storageKey)))
  );
}

function newPass({ isCheck, bucket }: ScrubOrder, onEnd: Pass["onEnd"]): Pass {
  return { isCheck, bucket, onEnd, records: 0, leaves: 0, found: { row: 0, stray: 0, gap: 0, leaf: 0, order: 0 } };
}
