/**
 * Decides which buckets are in the key directory (directory.ts), and adds or deletes their entries accordingly.
 *
 * Each node decides alone. All buckets are in it from their first record on, except the *large* ones: they have so many
 * of their placement's records that a listing gains little, so their writes pay nothing. A large bucket returns when
 * listings find it sparse. Only the steps of this job change the coverage, and a change holds once it is durable.
 */

import { equalBytes, wordAt } from "../../../util/bytes.js";
import type { Limits } from "../../config/limits.js";
import { blocked, busy, done, idle, type Job, type JobStep, UNTIL_REPAIRED, UNTIL_WRITABLE } from "../../jobs/job.js";
import type { JobRun, JobRunner } from "../../jobs/runner.js";
import { type StepSize, scanSize } from "../../jobs/step-size.js";
import { type Read, StorageDamage, type StoreEntry, type World, type Write } from "../../ports.js";
import type { Span } from "../../rpc/messages.js";
import { unlessDamaged } from "../damage.js";
import type { HybridClock } from "../hybrid-clock.js";
import { countOf } from "../merkle/leaves.js";
import type { Merkle } from "../merkle/tree.js";
import type { Ownership } from "../readiness.js";
import { shareOfWalk } from "../slice.js";
import {
  ALL_RECORDS,
  bucketIn,
  isSoundRecord,
  isStorageKey,
  placementIn,
  positionAfter,
  SPACE,
  TOKEN_OFFSET,
} from "../storage-keys.js";
import {
  ALL_ENTRIES,
  type Build,
  type Coverage,
  entriesOfBucket,
  entryOf,
  isBeingBuilt,
  putCoverage,
  putEntry,
  readCoverage,
  recordsOfEntry,
} from "./directory-records.js";

export interface DirectoryDeps {
  readonly world: World;
  readonly limits: Limits;
  readonly ownership: Ownership;
  readonly merkle: Merkle;
  readonly hybridClock: HybridClock;
  readonly jobs: JobRunner;
  /** Called when the disk returns entries out of order. */
  readonly onDisorder: () => void;
  /** Called when an entry is damaged or missing, so that earlier walks may have passed over its records. */
  readonly onIncomplete: () => void;
}

/** A large bucket has the keys of so many scans, and a key for every `LARGE_RATIO` records of its placement. */
const LARGE_SCANS = 10;
const LARGE_RATIO = 16;
/** A bucket is sparse if listings have read `LARGE_SCANS` scans, and less than one record in so many was its own. */
const SPARSE_RATIO = 2 * LARGE_RATIO;
/** A bucket's size is estimated from so many entries, once in so many new ones. */
const SAMPLE_ENTRIES_MAX = 256;

export class DirectoryUpkeep implements Job {
  readonly name = "key-directory";
  readonly priority = "yielding";
  private readonly job: JobRun;
  private coverage: Coverage;
  /** Whether commits may be pending that were made under another list of large buckets. Scans do not show them yet. */
  private hasEarlierCommits = false;
  /** The large buckets that may still have entries. */
  private undropped: string[];
  /** The bucket whose size is estimated next. */
  private growing: string | undefined;
  /** How many records the listings of each large bucket have read lately, and how many of those were its own. */
  private readonly listed = new Map<string, { read: number; own: number }>();
  private readonly sparse = new Set<string>();
  /** Whether damage was found for which no build is stored yet. */
  private isDamaged = false;

  constructor(private readonly deps: DirectoryDeps) {
    this.coverage = readCoverage(deps.world.storage);
    this.undropped = [...this.coverage.large];
    this.job = deps.jobs.add(this);
  }

  start(): void {
    this.job.start();
  }

  isLarge(bucket: string): boolean {
    return this.coverage.large.includes(bucket);
  }

  /** Whether each durable record of the bucket has its entry. */
  isComplete(bucket: string): boolean {
    if (this.isTrusted) return !this.isLarge(bucket) && !isBeingBuilt(this.coverage, bucket);
    this.job.wake();
    return false;
  }

  /** Returns the write of a record's new entry. */
  add(storageKey: Uint8Array): Write {
    // Tokens are random, so no bucket needs a counter.
    if (wordAt(storageKey, TOKEN_OFFSET + 4) % this.sampleSize === 0) {
      this.growing = bucketIn(storageKey);
      this.job.wake();
    }
    return putEntry(entryOf(storageKey));
  }

  /** A listing of the bucket has read these records. */
  onListed(bucket: string, records: readonly StoreEntry[]): void {
    if (!this.isLarge(bucket)) return;
    const counts = this.listed.getOrInsertComputed(bucket, () => ({ read: 0, own: 0 }));
    counts.read += records.length;
    for (const { key } of records) if (bucketIn(key) === bucket) counts.own++;
    if (counts.read < LARGE_SCANS * this.deps.limits.scanRowsMax) return;
    this.listed.delete(bucket);
    if (counts.own * SPARSE_RATIO >= counts.read) return;
    this.sparse.add(bucket);
    this.job.wake();
  }

  /** The scrubber has read these records. Only this finds an entry that the disk has lost without an error. */
  onScrubbed(records: readonly StoreEntry[]): void {
    if (!this.isTrusted) return this.job.wake();
    const lacking = this.withoutEntries(records, (bucket) => !isBeingBuilt(this.coverage, bucket));
    if (lacking.some(({ key, value }) => isSoundRecord(key, value))) this.onDamaged();
  }

  /** An entry is damaged or missing. A damaged key may have been that of any bucket, and may hide its neighbours. */
  onDamaged(): void {
    this.deps.world.log.warn("the key directory is damaged: listings read all records until it is built again");
    this.isDamaged = true;
    this.deps.onIncomplete();
    this.job.wake();
  }

  shareDone(): number {
    const { build } = this.coverage;
    return build?.position[0] === SPACE.records ? shareOfWalk(build.position, this.deps.ownership.placements) : 0;
  }

  nextReads(): Read[] {
    const { rowsMax, bytesMax } = this.stepSize;
    const [dropped] = this.undropped;
    const { build } = this.coverage;
    if (dropped !== undefined) return [{ ...entriesOfBucket(dropped), rowsMax, bytesMax }];
    if (build === undefined) return [];
    const { to } = build.position[0] === SPACE.records ? ALL_RECORDS : ALL_ENTRIES;
    return [{ from: build.position, to, rowsMax, bytesMax }];
  }

  step(step: JobStep): void {
    if (!this.isTrusted) return this.buildAll(step);
    if (this.hasEarlierCommits) {
      return step.commit([], () => {
        this.hasEarlierCommits = false;
        return busy();
      });
    }
    const { growing, coverage } = this;
    this.growing = undefined;
    if (growing !== undefined && !this.isLarge(growing) && this.seemsLarge(growing)) this.exclude(step, growing);
    else if (this.undropped[0] !== undefined) this.dropEntries(step, this.undropped[0]);
    else if (coverage.build === undefined) this.includeSparse(step);
    else if (coverage.build.position[0] === SPACE.records) this.buildNext(step, coverage.build);
    else this.clearNext(step, coverage.build.position);
  }

  /** A copy or a rebuild of the store may have lost entries, and releases up to 0.3.0 write none. */
  private get origin(): string {
    return `${this.deps.hybridClock.upgradedAtUs} ${this.deps.world.storage.identity()}`;
  }

  private get isTrusted(): boolean {
    return !this.isDamaged && this.coverage.origin === this.origin;
  }

  private get stepSize(): StepSize {
    return this.deps.jobs.throttle.stepSize("light", scanSize(this.deps.limits));
  }

  private get sampleSize(): number {
    return Math.min(SAMPLE_ENTRIES_MAX, this.deps.limits.scanRowsMax);
  }

  private buildAll(step: JobStep): void {
    const build: Build = { buckets: "all", position: ALL_ENTRIES.from };
    const coverage = { origin: this.origin, large: this.coverage.large, build };
    step.commit([putCoverage(coverage)], () => {
      this.isDamaged = false;
      this.coverage = coverage;
      return busy();
    });
  }

  private clearNext(step: JobStep, from: Uint8Array): void {
    const { rowsMax } = this.stepSize;
    const deletes = this.deletesIn({ from, to: ALL_ENTRIES.to }, rowsMax);
    const last = deletes[rowsMax - 1];
    step.count(deletes.length);
    this.advance(step, deletes, { buckets: "all", position: last ? positionAfter(last.key) : ALL_RECORDS.from });
  }

  /** A record that cannot be read blocks the build, because its bucket is unknown. */
  private buildNext(step: JobStep, { buckets, position }: Build): void {
    const { storage } = this.deps.world;
    const { recordRepairRetryMs } = this.deps.limits;
    const { rowsMax, bytesMax } = this.stepSize;
    const records = storage.scan(position, ALL_RECORDS.to, rowsMax, bytesMax);
    // A damaged key could lead the walk past other records, or end a scan before them.
    const last = records.findLast(({ key, value }) => isSoundRecord(key, value));
    if (last === undefined && storage.scan(position, ALL_RECORDS.to, 1, bytesMax, "descending").length > 0) {
      return step.end(blocked(UNTIL_REPAIRED, recordRepairRetryMs));
    }
    const lacking = this.withoutEntries(records, (bucket) => isBeingBuilt(this.coverage, bucket));
    const writes = lacking.map(({ key }) => this.add(key));
    const bytes = writes.reduce((sum, { key, value }) => sum + key.length + (value?.length ?? 0), 0);
    if (bytes > 0 && !storage.claimRoom(bytes)) return step.end(blocked(UNTIL_WRITABLE, recordRepairRetryMs));
    step.count(records.length);
    this.advance(step, writes, last && { buckets, position: positionAfter(last.key) });
  }

  private advance(step: JobStep, writes: readonly Write[], build: Build | undefined): void {
    const coverage = { ...this.coverage, build };
    step.commit([...writes, putCoverage(coverage)], () => {
      this.coverage = coverage;
      return build === undefined ? done(0) : busy();
    });
  }

  /** One record for each entry that is missing or damaged, in those buckets that are wanted and not large. */
  private withoutEntries(records: readonly StoreEntry[], isWanted: (bucket: string) => boolean): StoreEntry[] {
    let previous: Uint8Array | undefined;
    return records.filter(({ key: storageKey }) => {
      const bucket = bucketIn(storageKey);
      if (this.isLarge(bucket) || !isWanted(bucket) || !isStorageKey(storageKey)) return false;
      const entry = entryOf(storageKey);
      if (previous !== undefined && equalBytes(previous, entry)) return false;
      previous = entry;
      const record = unlessDamaged(() => this.deps.world.storage.latest(entry), undefined);
      return record === undefined || !isSoundRecord(entry, record);
    });
  }

  /**
   * Estimates a bucket's keys from how far its first entries reach into the partitions that have records here. So a
   * build recognizes a large bucket after a few steps.
   */
  private seemsLarge(bucket: string): boolean {
    const { world, limits, ownership, merkle } = this.deps;
    const { from, to } = entriesOfBucket(bucket);
    const last = unlessDamaged(() => world.storage.scan(from, to, this.sampleSize), [])[this.sampleSize - 1];
    if (last === undefined || !isSoundRecord(last.key, last.value) || !merkle.isBuilt) return false;
    const position = recordsOfEntry(last.key).from;
    if (placementIn(position) >= ownership.placements) return false;
    const reached = (wordAt(position, TOKEN_OFFSET) / 2 ** 32) * ownership.partitions;
    let records = 0;
    let partitions = 0;
    let sampled = 0;
    for (let partition = 0; partition < ownership.partitions; partition++) {
      const count = countOf(merkle.leaves.root(placementIn(position), partition));
      if (count === 0) continue;
      records += count;
      partitions++;
      sampled += Math.max(0, Math.min(1, reached - partition));
    }
    const keys = Math.min(records, (this.sampleSize * partitions) / sampled);
    return keys >= LARGE_SCANS * limits.scanRowsMax && keys * LARGE_RATIO >= records;
  }

  private exclude(step: JobStep, bucket: string): void {
    let { large, build } = this.coverage;
    if (build !== undefined && build.buckets !== "all") {
      const buckets = build.buckets.filter((each) => each !== bucket);
      build = buckets.length === 0 ? undefined : { ...build, buckets };
    }
    this.setLarge(step, [...large, bucket], build);
  }

  /** Not all of a long list of buckets can still be large, so its oldest ones return even if nobody lists them. */
  private includeSparse(step: JobStep): void {
    const { large } = this.coverage;
    const surplus = large.length - SPARSE_RATIO * this.deps.ownership.placements;
    const buckets = large.filter((bucket, index) => index < surplus || this.sparse.has(bucket));
    if (buckets.length === 0) return step.end(idle());
    const others = large.filter((bucket) => !buckets.includes(bucket));
    this.setLarge(step, others, { buckets, position: ALL_RECORDS.from });
  }

  private setLarge(step: JobStep, large: readonly string[], build: Build | undefined): void {
    const coverage = { origin: this.coverage.origin, large, build };
    step.commit([putCoverage(coverage)], () => {
      this.coverage = coverage;
      this.hasEarlierCommits = true;
      this.undropped = [...large];
      this.listed.clear();
      for (const bucket of this.sparse) if (!this.isLarge(bucket)) this.sparse.delete(bucket);
      return busy();
    });
  }

  private dropEntries(step: JobStep, bucket: string): void {
    const { rowsMax } = this.stepSize;
    const deletes = this.deletesIn(entriesOfBucket(bucket), rowsMax);
    step.count(deletes.length);
    step.commit(deletes, () => {
      if (deletes.length < rowsMax) this.undropped.shift();
      return busy();
    });
  }

  /** The deletes of the first entries of a span. Entries that cannot be read stay, until a build writes over them. */
  private deletesIn({ from, to }: Span, rowsMax: number): Write[] {
    const { world, onDisorder } = this.deps;
    try {
      return world.storage.scan(from, to, rowsMax).map(({ key }) => ({ key, value: undefined }));
    } catch (error) {
      if (!(error instanceof StorageDamage)) throw error;
      if (error.isDisorder) onDisorder();
      return [];
    }
  }
}
