/**
 * Deletes the records of forgotten generations (core/ring/generations.ts).
 *
 * Each node does so alone, without tombstones or votes, because no replica takes such a row again. The notes of
 * core/replica/stored-buckets.ts are the queue, so a restart or a restored disk takes the work up again.
 */

import { each } from "../../util/each.js";
import { blocked, busy, done, idle, type Job, type Step, UNTIL_REPAIRED, UNTIL_WRITABLE } from "../jobs/job.js";
import type { JobRun } from "../jobs/runner.js";
import type { Read, Row } from "../ports.js";
import { BucketWalk, type BucketWalkParts } from "../replica/bucket-walk.js";
import { unlessDamaged } from "../replica/damage.js";
import { bucketOfRow, isSoundRecord, placementOfRow, SPACE } from "../replica/rows.js";
import { isForgotten } from "../ring/generations.js";
import type { Topology } from "../ring/topology.js";
import type { SyncParts } from "./blocks.js";
import { isPossibleRow } from "./scrub.js";

type BucketPurgeParts = BucketWalkParts & Pick<SyncParts, "storage" | "ring" | "merkle" | "replica" | "jobs">;

export class BucketPurge implements Job {
  readonly name = "bucket-purge";
  readonly priority = "steady";
  private readonly job: JobRun;
  /** The placements of the generations that may have records here, by stored name. */
  private readonly queue = new Map<string, number>();
  /** The pause after the last walk of each generation that has met unreadable records. */
  private readonly retryMs = new Map<string, number>();
  private walk: BucketWalk | undefined;

  constructor(private readonly parts: BucketPurgeParts) {
    this.job = parts.jobs.add(this);
  }

  start(): void {
    this.job.start(Number.POSITIVE_INFINITY);
    this.follow(undefined);
  }

  follow(previous: Topology | undefined): void {
    const { ring, replica } = this.parts;
    if (ring.topology.drops === previous?.drops) return;
    for (const [bucket, placement] of replica.buckets.placements) this.consider(bucket, placement);
    // An acceptor may have records of a bucket of which it never had a row.
    for (const [bucket, { placement }] of previous?.drops?.closed ?? []) this.consider(bucket, placement);
  }

  /** The scrubber has read these rows. Only this finds a generation whose note is missing. */
  onScrubbed(rows: readonly Row[]): void {
    const { topology } = this.parts.ring;
    if (topology.drops === undefined) return;
    for (const { key, value } of rows) {
      const bucket = bucketOfRow(key);
      if (isForgotten(topology, bucket) && isSoundRecord(key, value)) this.consider(bucket, placementOfRow(key));
    }
  }

  shareDone(): number {
    return this.walk?.shareDone ?? 0;
  }

  nextReads(): Read[] {
    return this.walk?.nextReads() ?? [];
  }

  step(step: Step): void {
    const { walk } = this;
    if (walk === undefined) return this.beginWalk(step);
    if (walk.isOver) return this.endWalk(step, walk);
    const records = walk.next();
    step.count(records.length);
    const deleteOne = (record: Row, onDone: (isDeleted: boolean) => void) => this.delete(record, onDone);
    each(records, deleteOne, (deleted) => {
      if (!deleted.includes(false)) return step.end(busy());
      this.walk = undefined;
      step.end(blocked(UNTIL_WRITABLE, this.parts.limits.healRetryMs));
    });
  }

  private consider(bucket: string, placement: number): void {
    if (this.queue.has(bucket) || !isForgotten(this.parts.ring.topology, bucket)) return;
    this.queue.set(bucket, placement);
    this.job.wake();
  }

  private beginWalk(step: Step): void {
    const [first] = this.queue;
    if (first === undefined) return step.end(idle());
    // A scan does not show the writes from before the drop until they are durable.
    step.commit([], () => {
      this.walk = new BucketWalk(this.parts, ...first);
      return busy();
    });
  }

  private endWalk(step: Step, { bucket, hasGaps }: BucketWalk): void {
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
    this.parts.replica.buckets.forget(bucket);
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
