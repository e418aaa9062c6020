/**
 * Deletes the records of forgotten generations (core/ring/generations.ts).
 *
 * Each node does so alone, without tombstones or votes, because no replica takes such a row again. The notes of
 * core/replica/stored-buckets.ts are the queue, so a restart or a restored disk takes the work up again.
 *
 * It also deletes the rows that do not fit the type which the cluster log gives their bucket. Release 0.4.0 stored such
 * rows for requests that met the creation of their bucket. No request can read them, and no replica takes them again.
 */

import { textOf } from "../../util/bytes.js";
import { each } from "../../util/each.js";
import type { AnyLattice } from "../crdt/registry.js";
import { blocked, busy, done, idle, type Job, type JobStep, UNTIL_REPAIRED, UNTIL_WRITABLE } from "../jobs/job.js";
import type { JobRun } from "../jobs/runner.js";
import type { Read, Row } from "../ports.js";
import { BucketWalk, type BucketWalkParts } from "../replica/bucket-walk.js";
import { unlessDamaged, unlessUnusable } from "../replica/damage.js";
import { isPageRow } from "../replica/page-rows.js";
import { bucketOfRow, isRow, isSoundRecord, keyOfRow, placementOfRow, SPACE, stateOfRecord } from "../replica/rows.js";
import { storedTypeOf } from "../replica/stored-buckets.js";
import { isForgotten, publicNameOf } from "../ring/generations.js";
import type { Topology } from "../ring/topology.js";
import type { SyncParts } from "./blocks.js";
import { isPossibleRow } from "./scrub.js";

type BucketPurgeParts = BucketWalkParts &
  Pick<SyncParts, "storage" | "ring" | "merkle" | "replica" | "jobs" | "log"> & {
    readonly buckets: {
      latticeOf(bucket: string): AnyLattice;
      hasCells(bucket: string): boolean | undefined;
      hasLoggedType(bucket: string): boolean;
    };
  };

export class BucketPurge implements Job {
  readonly name = "bucket-purge";
  readonly priority = "steady";
  private readonly job: JobRun;
  /** The placements of the generations that may have records here, by stored name. */
  private readonly queue = new Map<string, number>();
  /** The pause after the last walk of each generation that has met unreadable records. */
  private readonly retryMs = new Map<string, number>();
  private walk: BucketWalk | undefined;
  /** Whether the walk deletes all records of its bucket, and not only those that do not fit. */
  private isWhole = false;

  constructor(private readonly parts: BucketPurgeParts) {
    this.job = parts.jobs.add(this);
  }

  start(): void {
    this.job.start(Number.POSITIVE_INFINITY);
    this.follow(undefined);
  }

  follow(previous: Topology | undefined): void {
    const { ring, replica } = this.parts;
    if (ring.step === previous?.step && ring.topology.drops === previous.drops) return;
    for (const { bucket, placement } of replica.buckets.all.values()) {
      if (this.isNotedWrongly(bucket)) this.enqueue(bucket, placement);
      else this.consider(bucket, placement);
    }
    // An acceptor may have records of a bucket of which it never had a row.
    for (const [bucket, { placement }] of previous?.drops?.closed ?? []) this.consider(bucket, placement);
  }

  /** The scrubber has read these rows. Only this finds a generation whose note is missing, and single rows that do not fit. */
  onScrubbed(rows: readonly Row[]): void {
    const { topology } = this.parts.ring;
    if (topology.drops === undefined) return;
    for (const row of rows) {
      const bucket = bucketOfRow(row.key);
      const isDue = isForgotten(topology, bucket) ? isSoundRecord(row.key, row.value) : this.isMisfit(row);
      if (isDue) this.enqueue(bucket, placementOfRow(row.key));
    }
  }

  shareDone(): number {
    return this.walk?.shareDone ?? 0;
  }

  nextReads(): Read[] {
    return this.walk?.nextReads() ?? [];
  }

  step(step: JobStep): void {
    const { walk } = this;
    if (walk === undefined) return this.beginWalk(step);
    if (walk.isOver) return this.endWalk(step, walk);
    const read = walk.next();
    step.count(read.length);
    const { isWhole } = this;
    const records = isWhole ? read : read.filter((record) => this.isMisfit(record));
    if (!isWhole) for (const { key } of records) this.warnOfMisfit(key);
    const deleteOne = (record: Row, onDone: (isDeleted: boolean) => void) => this.delete(record, onDone);
    each(records, deleteOne, (deleted) => {
      if (!deleted.includes(false)) return step.end(busy());
      this.walk = undefined;
      step.end(blocked(UNTIL_WRITABLE, this.parts.limits.healRetryMs));
    });
  }

  private consider(bucket: string, placement: number): void {
    if (isForgotten(this.parts.ring.topology, bucket)) this.enqueue(bucket, placement);
  }

  private enqueue(bucket: string, placement: number): void {
    if (this.queue.has(bucket)) return;
    this.queue.set(bucket, placement);
    this.job.wake();
  }

  private typeOf(bucket: string): string {
    const { buckets } = this.parts;
    return storedTypeOf(buckets.latticeOf(bucket), buckets.hasCells(bucket) === true);
  }

  /** Whether the first row of a bucket had another type than the cluster log gives it. */
  private isNotedWrongly(bucket: string): boolean {
    const noted = this.parts.replica.buckets.all.get(bucket);
    return noted !== undefined && this.parts.buckets.hasLoggedType(bucket) && noted.type !== this.typeOf(bucket);
  }

  private isMisfit({ key, value }: Row): boolean {
    const { buckets, replica } = this.parts;
    const bucket = bucketOfRow(key);
    if (!isRow(key) || !buckets.hasLoggedType(bucket)) return false;
    if (!replica.hasShapeOfBucket(key)) return isSoundRecord(key, value);
    if (!this.isNotedWrongly(bucket) || isPageRow(key) || !isSoundRecord(key, value)) return false;
    return unlessUnusable(() => void buckets.latticeOf(bucket).decode(stateOfRecord(key, value)), true) === true;
  }

  private warnOfMisfit(row: Uint8Array): void {
    const bucket = publicNameOf(bucketOfRow(row));
    const sentence = `a record of bucket ${bucket} was written for another type, before the bucket was created, and is deleted`;
    this.parts.log.warn(sentence, { bucket, key: textOf(keyOfRow(row)) });
  }

  private beginWalk(step: JobStep): void {
    const [first] = this.queue;
    if (first === undefined) return step.end(idle());
    // A scan does not show the writes from before the drop until they are durable.
    step.commit([], () => {
      this.walk = new BucketWalk(this.parts, ...first);
      this.isWhole = isForgotten(this.parts.ring.topology, this.walk.bucket);
      return busy();
    });
  }

  private endWalk(step: JobStep, { bucket, hasGaps }: BucketWalk): void {
    const placement = this.queue.get(bucket) as number;
    this.walk = undefined;
    this.queue.delete(bucket);
    if (hasGaps) {
      this.queue.set(bucket, placement);
      const { healRetryMs, healRetryMsMax } = this.parts.limits;
      const pauseMs = Math.min(healRetryMsMax, 2 * (this.retryMs.get(bucket) ?? healRetryMs));
      this.retryMs.set(bucket, pauseMs);
      return step.end(this.retryMs.size < this.queue.size ? busy() : blocked(UNTIL_REPAIRED, pauseMs));
    }
    this.retryMs.delete(bucket);
    const { buckets } = this.parts.replica;
    if (this.isWhole) buckets.forget(bucket);
    else if (this.isNotedWrongly(bucket)) buckets.note({ bucket, type: this.typeOf(bucket), placement });
    // The bucket may have been dropped during a walk that only looked for rows that do not fit.
    else this.consider(bucket, placement);
    step.end(this.queue.size === 0 ? done() : busy());
  }

  private delete({ key, value }: Row, onDone: (isDeleted: boolean) => void): void {
    const { storage, merkle, ring } = this.parts;
    const onCommitted = (error: unknown) => onDone(error === undefined);
    if (key[0] === SPACE.agreements) return storage.commit([{ key, value: undefined }], onCommitted);
    // Another job may be deleting the row.
    const record = unlessDamaged(() => storage.latest(key), value);
    if (record === undefined || isSoundRecord(key, record)) merkle.commit(key, record, undefined, onCommitted);
    else if (isPossibleRow(ring, key)) merkle.replace(key, undefined, onCommitted);
    // The key is damaged, and may have been that of any row. The scrubber deals with those.
    else onDone(true);
  }
}
