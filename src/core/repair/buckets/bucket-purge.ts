/**
 * Takes the records that fit no living generation (core/ring/generations.ts) out of service. It deletes those that a
 * drop has meant, and moves all others to the shelf (shelf.ts).
 *
 * Each node does so alone, without tombstones or votes, because no replica takes such a record again. The notes of
 * core/replica/buckets/stored-buckets.ts are the queue, so a restart or a restored disk takes the work up again.
 *
 * An unreadable record blocks the purge until the disk is replaced. A corrupt key that spells the dropped name stays
 * until the scrubber reaches it, and an agreed bucket stays while one of its records is corrupt at all replicas.
 */

import { each } from "../../../util/each.js";
import { DIGEST_BYTES } from "../../../util/hash.js";
import { blocked, busy, done, idle, type Job, type JobStep, UNTIL_REPAIRED, UNTIL_WRITABLE } from "../../jobs/job.js";
import type { JobRun } from "../../jobs/runner.js";
import type { Read, StoreEntry } from "../../ports.js";
import { storageKeyOfAgreement } from "../../replica/agreement/acceptor.js";
import { type BucketWalk, type BucketWalkDeps, findRecord, walkInSteps } from "../../replica/buckets/bucket-walk.js";
import { CONVERTED_TYPE, type Definition, isSameDefinition } from "../../replica/buckets/stored-buckets.js";
import { unlessDamaged, unlessUnusable } from "../../replica/damage.js";
import { stateInRecord } from "../../replica/derived.js";
import { bucketIn, isSoundRecord, isStorageKey, placementIn, SPACE } from "../../replica/storage-keys.js";
import { isDropped, isForgotten } from "../../ring/generations.js";
import type { Topology } from "../../ring/topology.js";
import type { SyncDeps } from "../blocks.js";
import { isPossibleStorageKey } from "../scrub.js";

type BucketPurgeDeps = BucketWalkDeps &
  Pick<SyncDeps, "storage" | "ring" | "merkle" | "replica" | "jobs" | "shelf"> & {
    readonly buckets: {
      loggedDefinition(bucket: string): Definition | undefined;
      isOrphaned(bucket: string): boolean;
    };
    hasClusterState(): boolean;
  };

export class BucketPurge implements Job {
  readonly name = "bucket-purge";
  readonly priority = "steady";
  private readonly job: JobRun;
  /** The placements in which generations may have records to be removed, by stored name. */
  private readonly queue = new Map<string, Set<number>>();
  /** The generations of `retire`, each with its callback. */
  private readonly retiring = new Map<string, () => void>();
  /** The pause after the last walk of each generation that has met unreadable records. */
  private readonly retryMs = new Map<string, number>();
  private walk: BucketWalk | undefined;
  /** Whether the walk removes all records of its bucket, and not only those that do not fit. */
  private isWhole = false;

  constructor(private readonly deps: BucketPurgeDeps) {
    this.job = deps.jobs.add(this);
  }

  start(): void {
    this.job.start(Number.POSITIVE_INFINITY);
    this.follow(undefined);
    for (const bucket of this.deps.replica.buckets.all.keys()) this.findMisplaced(bucket);
  }

  follow(previous: Topology | undefined): void {
    const { ring, replica, buckets, hasClusterState } = this.deps;
    for (const note of replica.buckets.all.values()) {
      const { bucket, placement } = note;
      const isAlive = note.isUnconfirmed && hasClusterState() && !isDropped(ring.topology, bucket);
      if (isAlive) replica.buckets.note({ ...note, isUnconfirmed: false });
      // All records of a register fit the converted bucket, so no walk has to look at them.
      if (note.type === "register" && buckets.loggedDefinition(bucket)?.type === CONVERTED_TYPE)
        replica.buckets.note({ bucket, placement, type: CONVERTED_TYPE });
      if (this.isNotedWrongly(bucket)) this.enqueue(bucket, placement);
      else this.consider(bucket, placement);
    }
    // An acceptor may have agreements of a bucket of which it never had a record.
    for (const [bucket, { placement }] of previous?.drops?.closed ?? []) this.consider(bucket, placement);
  }

  /** Moves all records of a noted generation to the shelf, and forgets its note. The node takes no new ones meanwhile. */
  retire(bucket: string, onDone: () => void): void {
    this.retiring.set(bucket, onDone);
    this.enqueue(bucket, (this.deps.replica.buckets.all.get(bucket) as Definition).placement);
  }

  isRetiring(bucket: string): boolean {
    return this.retiring.size > 0 && this.retiring.has(bucket);
  }

  /**
   * The scrubber has read these records. Only this finds a generation whose note is missing, and single records that do
   * not fit.
   */
  onScrubbed(records: readonly StoreEntry[]): void {
    const { topology } = this.deps.ring;
    for (const record of records) {
      const bucket = bucketIn(record.key);
      const isDue = isForgotten(topology, bucket) ? isSoundRecord(record.key, record.value) : this.isMisfit(record);
      if (isDue) this.enqueue(bucket, placementIn(record.key));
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
    // No client adds to a dropped bucket, so this steady job can afford to pause for its commits too.
    this.deps.jobs.throttle.timed(() => this.removeNext(step, walk));
  }

  private removeNext(step: JobStep, walk: BucketWalk): void {
    const read = walk.next();
    step.count(read.length);

    const records = this.isWhole ? read : read.filter((record) => this.isMisfit(record));
    const removeOne = (record: StoreEntry, onDone: (isRemoved: boolean) => void) => this.remove(record, onDone);
    each(records, removeOne, (removed) => {
      if (!removed.includes(false)) return step.end(busy());
      this.walk = undefined;
      step.end(blocked(UNTIL_WRITABLE, this.deps.limits.recordRepairRetryMs));
    });
  }

  private isOutOfService(bucket: string): boolean {
    return isForgotten(this.deps.ring.topology, bucket) || this.isRetiring(bucket);
  }

  private consider(bucket: string, placement: number): void {
    if (this.isOutOfService(bucket)) this.enqueue(bucket, placement);
  }

  private enqueue(bucket: string, placement: number): void {
    const placements = this.queue.get(bucket) ?? new Set();
    if (placements.has(placement)) return;
    this.queue.set(bucket, placements.add(placement));
    this.job.wake();
  }

  /** Release 0.5.0 could store one generation in two placements, of which the note has only the first. */
  private findMisplaced(bucket: string): void {
    const logged = this.deps.buckets.loggedDefinition(bucket);
    if (logged === undefined) return;
    for (let placement = 0; placement < this.deps.ring.placements; placement++) {
      const hasRecord = placement !== logged.placement && typeof findRecord(this.deps, bucket, placement) === "object";
      if (hasRecord) this.enqueue(bucket, placement);
    }
  }

  /** Whether the first record of a bucket had another definition than the cluster log gives it. */
  private isNotedWrongly(bucket: string): boolean {
    const noted = this.deps.replica.buckets.all.get(bucket);
    const logged = this.deps.buckets.loggedDefinition(bucket);
    return noted !== undefined && logged !== undefined && !isSameDefinition(noted, logged);
  }

  /** Whether a record does not fit the definition that the cluster log gives its bucket. */
  private isMisfit({ key, value }: StoreEntry): boolean {
    const { buckets, replica } = this.deps;
    if (buckets.loggedDefinition(bucketIn(key)) === undefined) return false;
    // The scrubber asks for each record, so the checksum is verified last.
    if (isStorageKey(key)) return replica.isStray(key, value.subarray(DIGEST_BYTES)) && isSoundRecord(key, value);
    const state = unlessUnusable(() => stateInRecord(key, value), undefined);
    return state !== undefined && replica.isStray(storageKeyOfAgreement(key), state);
  }

  private beginWalk(step: JobStep): void {
    const [first] = this.queue;
    if (first === undefined) return step.end(idle());
    const [bucket, [placement]] = first;
    // A scan does not show the writes from before the drop until they are durable.
    step.commit([], () => {
      this.walk = walkInSteps(this.deps, bucket, placement as number, "heavy");
      this.isWhole = this.isOutOfService(bucket);
      return busy();
    });
  }

  private endWalk(step: JobStep, { bucket, placement, hasGaps }: BucketWalk): void {
    const placements = this.queue.get(bucket) as Set<number>;
    this.walk = undefined;
    this.queue.delete(bucket);
    if (hasGaps) {
      this.queue.set(bucket, placements);
      const { recordRepairRetryMs, recordRepairRetryMsMax } = this.deps.limits;
      const pauseMs = Math.min(recordRepairRetryMsMax, 2 * (this.retryMs.get(bucket) ?? recordRepairRetryMs));
      this.retryMs.set(bucket, pauseMs);
      return step.end(this.retryMs.size < this.queue.size ? busy() : blocked(UNTIL_REPAIRED, pauseMs));
    }
    this.retryMs.delete(bucket);

    // The bucket may have been dropped during a walk that only looked for records that do not fit.
    if (this.isWhole || !this.isOutOfService(bucket)) placements.delete(placement);
    if (placements.size > 0) this.queue.set(bucket, placements);
    else this.updateNote(bucket);
    step.end(this.queue.size === 0 ? done() : busy());
  }

  private updateNote(bucket: string): void {
    const { replica, buckets } = this.deps;
    if (this.isWhole) {
      const onRetired = this.retiring.get(bucket);
      this.retiring.delete(bucket);
      replica.buckets.forget(bucket);
      onRetired?.();
    } else if (this.isNotedWrongly(bucket)) {
      replica.buckets.note({ bucket, ...(buckets.loggedDefinition(bucket) as Definition) });
    }
  }

  private remove({ key, value }: StoreEntry, onDone: (isRemoved: boolean) => void): void {
    const { storage, merkle, ring, shelf, buckets } = this.deps;
    const onCommitted = (error: unknown) => onDone(error === undefined);
    const bucket = bucketIn(key);
    const isMeantByDrop = isForgotten(ring.topology, bucket) && !buckets.isOrphaned(bucket);
    // Another job may be deleting the record.
    const record = unlessDamaged(() => storage.latest(key), value);
    const isSound = record !== undefined && isSoundRecord(key, record);

    if (isSound && !isMeantByDrop) shelf.move({ key, value: record }, onCommitted);
    else if (key[0] === SPACE.agreements) storage.commit([{ key, value: undefined }], onCommitted);
    else if (record === undefined || isSound) merkle.commit(key, record, undefined, onCommitted);
    else if (isPossibleStorageKey(ring, key)) merkle.replace(key, undefined, onCommitted);
    // The key is damaged, and may have been that of any record. The scrubber deals with those.
    else onDone(true);
  }
}
