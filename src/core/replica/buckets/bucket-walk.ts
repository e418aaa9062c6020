/**
 * A walk over the durable entries of one bucket: first its agreements, and then its records. The key directory leads it
 * past the records of other buckets. Agreements are kept for about a minute, so it reads all of those in its placement.
 */

import { append } from "../../../util/long-lists.js";
import type { Limits } from "../../config/limits.js";
import type { JobRunner } from "../../jobs/runner.js";
import type { RecordCost } from "../../jobs/step-size.js";
import type { Read, Storage, StoreEntry } from "../../ports.js";
import type { Span } from "../../rpc/messages.js";
import { agreementKeyOf } from "../agreement/acceptor.js";
import { isPageKey } from "../agreement/page-records.js";
import { unlessDamaged } from "../damage.js";
import type { KeyDirectory } from "../listing/directory.js";
import { readSlice, type SliceSize, shareOfWalk } from "../slice.js";
import { bucketIn, isSoundRecord, positionAfter, positionAt, recordBounds, SPACE, TOKEN_MAX } from "../storage-keys.js";

export interface BucketWalkDeps {
  readonly storage: Pick<Storage, "scan">;
  readonly limits: Limits;
  readonly directory: Pick<KeyDirectory, "spans">;
}

/** An entry costs its reader more than a scan does, so a slice has this share of a scan's records. */
const SHARE_OF_SCAN = 1 / 4;

/** A walk from the beginning of a bucket, whose slices are the steps of a job. */
export function walkInSteps(
  deps: BucketWalkDeps & { readonly jobs: JobRunner },
  bucket: string,
  placement: number,
  cost: RecordCost,
): BucketWalk {
  const { limits, jobs } = deps;
  const usual = { rowsMax: Math.ceil(limits.scanRowsMax * SHARE_OF_SCAN), bytesMax: limits.scanBytesMax };
  return new BucketWalk(deps, bucket, placement, undefined, () => jobs.throttle.stepSize(cost, usual));
}

export class BucketWalk {
  /** Whether the walk has passed records that the disk cannot read. */
  hasGaps = false;
  /** Where the walk goes on, or undefined at its end. */
  position: Uint8Array | undefined;
  private readonly end: Uint8Array;

  constructor(
    private readonly deps: BucketWalkDeps,
    readonly bucket: string,
    readonly placement: number,
    position: Uint8Array | undefined,
    /** The size may change at any time, so each slice asks for it only once. */
    private readonly sliceSize: () => SliceSize,
  ) {
    const { from, to } = recordBounds(placement, 0n, TOKEN_MAX);
    this.position = position ?? agreementKeyOf(from);
    this.end = to;
  }

  get isOver(): boolean {
    return this.position === undefined;
  }

  get shareDone(): number {
    const { position, placement } = this;
    return position?.[0] === SPACE.records ? shareOfWalk(position, placement + 1) * (placement + 1) - placement : 0;
  }

  nextReads(): Read[] {
    const size = this.sliceSize();
    return this.nextSpans(size.rowsMax).map((span) => ({ ...span, ...size }));
  }

  /** The next records of the bucket. There may be none although the walk is not over. */
  next(): StoreEntry[] {
    const read = this.position?.[0] === SPACE.agreements ? this.nextAgreements() : this.nextRecords();
    return read.filter(({ key }) => bucketIn(key) === this.bucket);
  }

  private nextSpans(rowsMax: number): Span[] {
    const { position, end } = this;
    if (position === undefined) return [];
    if (position[0] === SPACE.agreements) return [{ from: position, to: agreementKeyOf(end) }];
    // The first span may be the empty rest of the last slice's.
    const spansMax = rowsMax + 1;
    const spans: Span[] = [];
    for (const span of this.deps.directory.spans(this.bucket, position, end, spansMax)) {
      if (spans.push(span) === spansMax) break;
    }
    return spans;
  }

  private nextAgreements(): StoreEntry[] {
    const { rowsMax, bytesMax } = this.sliceSize();
    const [{ from, to }] = this.nextSpans(rowsMax) as [Span];
    const records = unlessDamaged(() => this.deps.storage.scan(from, to, rowsMax, bytesMax), undefined);
    const last = records?.at(-1);
    this.hasGaps ||= records === undefined;
    this.position = last === undefined ? positionAt(this.placement, 0n, this.bucket) : positionAfter(last.key);
    return records ?? [];
  }

  /** The next records that the walk reads, once it is past the agreements. Some may be of other buckets. */
  nextRecords(): StoreEntry[] {
    const left = { ...this.sliceSize() };
    const spans = this.nextSpans(left.rowsMax);
    const isLast = spans.length <= left.rowsMax;
    const read: StoreEntry[] = [];
    for (const { from, to } of spans) {
      const { entries, next, gapFrom } = readSlice(this.deps.storage, from, to, left);
      this.hasGaps ||= gapFrom !== undefined;
      this.position = next ?? (to === this.end ? undefined : to);
      append(read, entries);
      left.rowsMax -= entries.length;
      for (const { value } of entries) left.bytesMax -= value.length;
      if (next !== undefined) return read;
    }
    if (isLast) this.position = undefined;
    return read;
  }
}

/** `findRecord` runs within one turn, so it gives up after so many short slices. */
const SEARCH_SLICES_MAX = 8;
const SEARCH_SLICE: SliceSize = { rowsMax: 16, bytesMax: 256 * 1024 };

/** Looks for a sound record of a bucket. Where the key directory is complete, the first slice tells. */
export function findRecord(deps: BucketWalkDeps, bucket: string, placement: number): StoreEntry | "none" | "unknown" {
  const walk = new BucketWalk(deps, bucket, placement, positionAt(placement, 0n, bucket), () => SEARCH_SLICE);
  let hasSkipped = false;
  for (let slice = 0; slice < SEARCH_SLICES_MAX && !walk.isOver; slice++) {
    const records = walk.next();
    const found = records.find(({ key, value }) => isSoundRecord(key, value) && !isPageKey(key));
    if (found !== undefined) return found;
    hasSkipped ||= records.length > 0;
  }
  return walk.isOver && !walk.hasGaps && !hasSkipped ? "none" : "unknown";
}
