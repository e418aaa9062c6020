/**
 * Estimates the work of a client's request, by which it waits in the request queue or passes it (request-queue.ts).
 *
 * The unit is the *weight* of a small put. A put says its own size. A read, a page or the change of a collection does
 * not, so it is taken to be like the last ones of its key or its kind. The entries of indexes count as a part of a write.
 */

import { bytesToMapKey } from "../../util/bytes.js";
import type { BatchOutcome, BatchRequest } from "../coordinator/batching/batch.js";
import { keyNameOf } from "../coordinator/diagnostics/hot-keys.js";
import type { ReadOutcome, ReadRequest, WriteOutcome, WriteRequest } from "../coordinator/requests.js";
import { BYTES_PER_WEIGHT, weightOf } from "../coordinator/slicing.js";
import type { View } from "../crdt/lattice.js";
import { bytesOfOp } from "../rpc/codec-fields.js";
import { isLarge } from "./queue-rule.js";
import type { Work } from "./request-queue.js";
import { SizeSampler } from "./size-sampler.js";

/** Each of the tables below forgets its oldest entry beyond this size. */
const ENTRIES_MAX = 1024;
/** One in so many changes of collections looks up the size of its record. */
const SAMPLE_CHANGES = 8;
/** The share by which one request moves a mean. */
const NEW_SHARE = 1 / 4;
/** One request that has met a pause or a hung replica counts as at most this multiple of the usual time. */
const OUTLIER_FACTOR = 3;
/** The first request of a kind has run out of time, and has not merely been refused, if it fails after this long. */
const SLOW_FAILURE_MS = 250;

/** What the indexes of a bucket add to its writes. Buckets have the names that clients use. */
export interface IndexCosts {
  /** The cost of a value's entries, in bytes. It is undefined if the bucket has no index. */
  costOf(bucket: string, keyBytes: number, valueBytes: number): number | undefined;
  /** Whether the arrays of a bucket have lately made a write heavy. */
  hasHeavyWrites(bucket: string): boolean;
}

const NO_INDEXES: IndexCosts = { costOf: () => undefined, hasHeavyWrites: () => false };

type Address = Pick<ReadRequest, "bucket" | "key" | "sort">;

export class RequestWeights {
  /** The weights of reads and of changes, for the keys at which these were large. */
  private readonly ofReads = new Map<string, number>();
  private readonly ofChanges = new Map<string, number>();
  /** The mean weights of pages and of the reads of batches, by `kindName`. */
  private readonly ofKinds = new Map<string, number>();
  /** The mean durations of large requests, by `kindName`. */
  private readonly durationsMs = new Map<string, number>();
  /** Until a request of a kind has ended, the age of the first one is the least that such requests take. */
  private readonly firstBegunMs = new Map<string, number>();
  private readonly changes = new SizeSampler(SAMPLE_CHANGES);
  private readonly deletes = new SizeSampler(SAMPLE_CHANGES);

  /** `storedBytesOf` is the size of a record in this node's own replica, or 0. */
  constructor(
    private readonly storedBytesOf: (address: Address) => number,
    private readonly indexCosts: IndexCosts = NO_INDEXES,
  ) {}

  ofRead(request: ReadRequest): number {
    // A read of a part of a collection costs far less than the size of its record says.
    const looksUp = request.allowance?.expectsLargeRecords === true && request.isInParts !== true;
    return weightIn(this.ofReads, request) ?? (looksUp ? weightOf(this.storedBytesOf(request)) : 1);
  }

  ofWrite(request: WriteRequest): number {
    const { op } = request;
    if (op.kind === "put") return this.ofValue(request, op.value.length);
    if (op.kind === "delete") return this.ofDelete(request);
    if (op.kind === "add") return 1;
    return Math.max(weightOf(bytesOfOp(op)), weightIn(this.ofChanges, request) ?? this.ofUnknownCollection(request));
  }

  private ofValue({ bucket, key, sort }: Address, bytes: number): number {
    return weightOf(bytes + (this.indexCosts.costOf(bucket, key.length + (sort?.length ?? 0), bytes) ?? 0));
  }

  /** In a bucket with indexes, a delete parses the stored value and removes its entries, so it weighs as much as its put. */
  private ofDelete(address: Address): number {
    const { indexCosts, deletes } = this;
    if (indexCosts.costOf(address.bucket, 0, 0) === undefined) return 1;
    const looksUp = deletes.takes() || indexCosts.hasHeavyWrites(address.bucket);
    const weight = this.ofValue(address, looksUp ? this.storedBytesOf(address) : 0);
    if (isLarge(weight)) deletes.onLarge();
    return weight;
  }

  private ofUnknownCollection(address: Address): number {
    const weight = this.changes.takes() ? weightOf(this.storedBytesOf(address)) : 1;
    if (isLarge(weight)) this.changes.onLarge();
    return weight;
  }

  /** The weight of an item of a batch. The reads of a batch are too many to look them up. */
  readonly ofItem = (item: ReadRequest | WriteRequest): number =>
    "op" in item ? this.ofWrite(item) : (weightIn(this.ofReads, item) ?? 1);

  /** The usual weight of a kind, or `unknown` before a request of that kind has ended. */
  ofKind(name: string, unknown: number): number {
    return this.ofKinds.get(name) ?? unknown;
  }

  onRead(request: ReadRequest, outcome: ReadOutcome): void {
    if (outcome.ok) noteKey(this.ofReads, request, weightOf(bytesOfValues(outcome.view)));
  }

  onWritten(request: WriteRequest, outcome: WriteOutcome): void {
    if (outcome.ok && request.op.kind !== "put") noteKey(this.ofChanges, request, weightOf(outcome.stateBytes ?? 0));
  }

  onBatch({ reads, writes }: BatchRequest, outcome: BatchOutcome): void {
    for (const [index, read] of reads.entries()) this.onRead(read, outcome.reads[index] as ReadOutcome);
    for (const [index, write] of writes.entries()) this.onWritten(write, outcome.writes[index] as WriteOutcome);
  }

  onKind(name: string, weight: number): void {
    renew(this.ofKinds, name, movedMean(this.ofKinds.get(name), weight));
  }

  /** Describes a request to the queue. Requests with one `name` take about the same time. */
  workOf(name: string, weight: () => number, more?: Pick<Work, "sharedName" | "weightOfItem">): Work {
    const { durationsMs, firstBegunMs } = this;
    const expectedMs = (nowMs: number) => durationsMs.get(name) ?? nowMs - (firstBegunMs.get(name) ?? nowMs);
    const onBegun = (nowMs: number) => {
      if (!durationsMs.has(name) && !firstBegunMs.has(name)) firstBegunMs.set(name, nowMs);
    };
    const onEnded = (tookMs: number, isSuccess: boolean) => {
      firstBegunMs.delete(name);
      const usualMs = durationsMs.get(name);
      // A failure may end early, but one that took long shows that the estimate was too low.
      if (!isSuccess && tookMs < (usualMs ?? SLOW_FAILURE_MS)) return;
      const sampleMs = usualMs === undefined ? tookMs : Math.min(tookMs, OUTLIER_FACTOR * (usualMs + 1));
      renew(durationsMs, name, movedMean(usualMs, sampleMs));
    };
    return { weight, expectedMs, onBegun, onEnded, ...more };
  }
}

/**
 * The name of the requests of one operation, bucket and level whose `size` is the same within a factor of two. The level
 * counts because a request at ALL may wait for a slow replica that one at QUORUM does without.
 */
export function kindName(
  operation: string,
  request: Pick<ReadRequest, "bucket" | "level"> | undefined,
  size: number,
): string {
  return `${operation}/${request?.bucket}/${request?.level}/${Math.clz32(size)}`;
}

/** The weight that the values of a page add to that of its items. */
export function weightOfValues(items: readonly { readonly view: View }[]): number {
  return items.reduce((sum, { view }) => sum + bytesOfValues(view), 0) / BYTES_PER_WEIGHT;
}

function bytesOfValues({ contents }: View): number {
  let bytes = 0;
  for (const { value } of contents) bytes += value.length;
  return bytes;
}

export function addressName({ bucket, key, sort }: Address): string {
  const name = keyNameOf(bucket, key);
  return sort === undefined ? name : `${name}\n${bytesToMapKey(sort)}`;
}

/** Most nodes know no large key, and their requests then need no name. */
function weightIn(table: ReadonlyMap<string, number>, address: Address): number | undefined {
  return table.size === 0 ? undefined : table.get(addressName(address));
}

function noteKey(table: Map<string, number>, address: Address, weight: number): void {
  if (isLarge(weight)) renew(table, addressName(address), weight);
  else if (table.size > 0) table.delete(addressName(address));
}

function renew(table: Map<string, number>, name: string, value: number): void {
  if (!table.has(name) && table.size >= ENTRIES_MAX) table.delete(table.keys().next().value as string);
  table.set(name, value);
}

function movedMean(mean: number | undefined, value: number): number {
  return mean === undefined ? value : mean + NEW_SHARE * (value - mean);
}
