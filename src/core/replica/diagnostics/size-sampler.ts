/**
 * How much of each bucket a running node stores, for the dashboard.
 *
 * A running count would make every write slower, so the records are read when somebody asks. Of a large store, only the
 * same share of each partition is read: tokens are hashes, so the first records of a partition are as good as any.
 */

import type { World } from "../../ports.js";
import { isDropped, publicNameOf } from "../../ring/generations.js";
import type { Ring } from "../../ring/ring.js";
import { countOf, placementsOf } from "../merkle/leaves.js";
import type { Merkle } from "../merkle/tree.js";
import { partitionBytes } from "../partition-bytes.js";
import { readSlice, type SliceSize } from "../slice.js";
import { bucketIn, partitionBounds } from "../storage-keys.js";

const SAMPLE: SliceSize = { rowsMax: 20_000, bytesMax: 32 * 1024 * 1024 };
const SLICE: SliceSize = { rowsMax: 256, bytesMax: 256 * 1024 };
/** A result is renewed after so many times the duration of its reading, so that an open dashboard costs little. */
const REST_RATIO = 20;
const REST_MS_MIN = 2000;
const REST_MS_MAX = 15_000;
/** A result whose renewal has been due for so long is not given out any more. */
const OVERDUE_MS_MAX = 60_000;

export interface BucketSize {
  readonly bucket: string;
  /** The records, with tombstones. */
  readonly rows: number;
  /** The bytes of their keys and records. */
  readonly bytes: number;
}

export interface StoreSizes {
  readonly buckets: readonly BucketSize[];
  /** Whether some records were not read. A small bucket may then be missing. */
  readonly estimated: boolean;
}

interface SamplerDeps {
  readonly world: Pick<World, "storage" | "clock">;
  readonly ring: Ring;
  readonly merkle: Merkle;
}

export class SizeSampler {
  private last: { readonly sizes: StoreSizes; readonly dueMs: number } | undefined;
  private isReading = false;
  private isStopped = false;

  constructor(private readonly deps: SamplerDeps) {}

  /** The last result, by public names; undefined if there is no recent one. Begins to renew it, if that is due. */
  sizes(): StoreSizes | undefined {
    const { last } = this;
    const { world, ring } = this.deps;
    const overdueMs = last === undefined ? 0 : world.clock.nowMs() - last.dueMs;
    if (overdueMs >= 0 && !this.isReading) this.renew();
    if (last === undefined || overdueMs > OVERDUE_MS_MAX) return undefined;

    const present = last.sizes.buckets.filter(({ bucket }) => !isDropped(ring.topology, bucket));
    return { ...last.sizes, buckets: present.map((size) => ({ ...size, bucket: publicNameOf(size.bucket) })) };
  }

  stop(): void {
    this.isStopped = true;
  }

  private renew(): void {
    const { clock } = this.deps.world;
    const startMs = clock.nowMs();
    const slices = readSample(this.deps);
    const readNext = () => {
      const step = this.deps.merkle.isBuilt && !this.isStopped ? slices.next() : undefined;
      this.isReading = step?.done === false;
      if (this.isReading) clock.after(1, readNext);
      if (!step?.done) return;

      const pauseMs = Math.min(REST_MS_MAX, Math.max(REST_MS_MIN, REST_RATIO * (clock.nowMs() - startMs)));
      this.last = { sizes: step.value, dueMs: clock.nowMs() + pauseMs };
    };
    readNext();
  }
}

/** Returns the sizes by stored names. It yields before each slice, so that the node serves requests in between. */
function* readSample({ world: { storage }, ring, merkle }: SamplerDeps): Generator<void, StoreSizes> {
  const counts = placementsOf(ring).map((placement) =>
    Array.from({ length: ring.partitions }, (_, partition) => countOf(merkle.leaves.root(placement, partition))),
  );
  const totalOf = (figures: number[][]) => figures.flat().reduce((sum, figure) => sum + figure, 0);
  const totalBytes = totalOf(partitionBytes(storage, ring, merkle));
  // Each record of the sample stands for so many records of the store.
  const weight = Math.ceil(Math.max(1, totalOf(counts) / SAMPLE.rowsMax, totalBytes / SAMPLE.bytesMax));

  const sizes = new Map<string, BucketSize>();
  let estimated = weight > 1;
  let remainder = 0;
  for (const [placement, partitions] of counts.entries()) {
    for (const [partition, count] of partitions.entries()) {
      const { from, to } = partitionBounds(placement, ring.partitions, partition);
      let wanted = Math.floor((remainder + count) / weight);
      remainder = (remainder + count) % weight;
      for (let position: Uint8Array | undefined = from; position !== undefined && wanted > 0;) {
        yield;
        const slice = readSlice(storage, position, to, { ...SLICE, rowsMax: Math.min(wanted, SLICE.rowsMax) });
        for (const { key, value } of slice.entries)
          addSize(sizes, { bucket: bucketIn(key), rows: weight, bytes: weight * (key.length + value.length) });
        estimated ||= slice.gapFrom !== undefined;
        wanted -= slice.entries.length;
        position = slice.next;
      }
    }
  }
  return { buckets: [...sizes.values()], estimated };
}

/** Adds a size to the sum of its bucket. */
export function addSize(sums: Map<string, BucketSize>, { bucket, rows, bytes }: BucketSize): void {
  const sum = sums.get(bucket);
  sums.set(bucket, { bucket, rows: rows + (sum?.rows ?? 0), bytes: bytes + (sum?.bytes ?? 0) });
}
