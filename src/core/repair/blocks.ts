/**
 * Blocks: ranges of tokens whose records two replicas compare in a sync.
 *
 * Both sides split the ring in the same way, each block into sixteen parts, so no bounds need to be sent. The sums of
 * blocks down to the leaves of the hash tree are in memory. The records of a smaller block are read from the store, in
 * throttled turns; one reading gives its sum, those of its parts, and its records.
 */

import { bytesToMapKey, compareBytes, copyOf, equalBytes, MalformedBytes } from "../../util/bytes.js";
import { DIGEST_BYTES } from "../../util/hash.js";
import type { Random } from "../../util/seeded-random.js";
import { Trampoline } from "../../util/trampoline.js";
import type { Limits } from "../config/limits.js";
import type { AnyLattice } from "../crdt/registry.js";
import type { JobRunner } from "../jobs/runner.js";
import { type StepSize, scanSize } from "../jobs/step-size.js";
import type { Throttle } from "../jobs/throttle.js";
import type { Clock, Log, Meter, NodeId, Storage, StoreEntry } from "../ports.js";
import type { EntryAges } from "../replica/entry-age.js";
import { addRecord, countOf, digestOfSum, newSum, type Sum } from "../replica/merkle/leaves.js";
import { type Segment, sumOfSegments } from "../replica/merkle/segments.js";
import type { Merkle } from "../replica/merkle/tree.js";
import { whenCached } from "../replica/read-ahead.js";
import type { Readiness } from "../replica/readiness.js";
import type { Replica } from "../replica/replica.js";
import type { Marks } from "../replica/rows/marks.js";
import { readSlice, SCAN_COST_RECORDS, type Slice } from "../replica/slice.js";
import {
  bucketIn,
  digestOfRecord,
  partitionIn,
  placementIn,
  recordBounds,
  SPACE,
  TOKEN_BITS,
  TOKEN_OFFSET,
  tokenIn,
} from "../replica/storage-keys.js";
import type { Tombstones } from "../replica/tombstones.js";
import type { PartitionSet, Ring } from "../ring/ring.js";
import type { BlockSum, ListedRecord, Span, SummedBlock, TokenBlock } from "../rpc/messages.js";
import type { Rpc } from "../rpc/rpc.js";
import type { Shelf } from "./buckets/shelf.js";
import type { DiskNewsExchange } from "./disk-news.js";
import type { RestoredRecords } from "./restored-records.js";
import { CoveredCells } from "./rows/covered-cells.js";

/** The parts of a node that a sync uses. */
export interface SyncDeps {
  readonly clock: Clock;
  readonly random: Random;
  readonly meter: Meter;
  readonly log: Log;
  readonly storage: Storage;
  readonly limits: Limits;
  readonly rpc: Rpc;
  readonly ring: Ring;
  readonly replica: Replica;
  readonly shelf: Shelf;
  readonly marks: Marks;
  readonly merkle: Merkle;
  readonly readiness: Readiness;
  readonly entryAges: EntryAges;
  readonly latticeOf: (bucket: string) => AnyLattice;
  /** Identifies the current incarnations of this node's store and of the peer's. */
  readonly incarnationsWith: (peer: NodeId) => string;
  readonly tombstones: Tombstones;
  readonly restoredRecords: RestoredRecords;
  /** The keys of the store are out of order; see store-rebuild.ts. */
  readonly onDisorder: () => void;
  readonly isAlive: (node: NodeId) => boolean;
  readonly throttle: Throttle;
  readonly jobs: JobRunner;
  readonly diskNews: DiskNewsExchange;
}

/** Whether a record is so new that a difference is most likely a write on its way to the other replica. */
function isYoung(deps: SyncDeps, storageKey: Uint8Array, record: Uint8Array): boolean {
  const lattice = deps.latticeOf(bucketIn(storageKey));
  try {
    // Without checking the checksum: that takes milliseconds for a large value, and a wrong result only delays a
    // repair.
    const stamp = lattice.lastStamp(lattice.decode(record.subarray(DIGEST_BYTES)));
    const ageMs = deps.clock.wallMs() - (stamp?.timeUs ?? 0) / 1000;
    // A stamp in the future does not count as young, or the record would stay young until then.
    return ageMs >= 0 && ageMs < deps.limits.settleMs;
  } catch (error) {
    // A damaged record is worth a repair at any age.
    if (error instanceof MalformedBytes) return false;
    throw error;
  }
}

const PART_BITS = 4;
/** The number of parts into which a block or a span is split. */
export const PARTS = 2 ** PART_BITS;
const TOKENS = 1n << BigInt(TOKEN_BITS);

const TOKEN_END = TOKEN_OFFSET + TOKEN_BITS / 8;
const SMALL_SPAN_SEGMENTS = 2;
const CROWDED_SEGMENTS = 4;

export const WHOLE_RING: TokenBlock = { from: 0n, bits: 0 };

/** The parts of a block in ascending order. A single token has no parts. */
export function subBlocksOf({ from, bits }: TokenBlock): TokenBlock[] {
  const partBits = Math.min(PART_BITS, TOKEN_BITS - bits);
  const size = 1n << BigInt(TOKEN_BITS - bits - partBits);
  return Array.from({ length: 2 ** partBits }, (_, part) => ({
    from: from + BigInt(part) * size,
    bits: bits + partBits,
  }));
}

/** Validates a block from a peer: its token must be aligned, and `rest` must lie in the block. */
export function isBlock(placement: number, block: SummedBlock): boolean {
  const { from, bits, rest } = block;
  if (bits > TOKEN_BITS || from % (1n << BigInt(TOKEN_BITS - bits)) !== 0n) return false;
  if (rest === undefined) return true;
  const bounds = boundsOf(placement, block);
  return compareBytes(bounds.from, rest) <= 0 && compareBytes(rest, bounds.to) < 0;
}

export function boundsOf(placement: number, { from, bits }: TokenBlock): { from: Uint8Array; to: Uint8Array } {
  return recordBounds(placement, from, from + TOKENS / (1n << BigInt(bits)) - 1n);
}

/** The records of a block that are not compared yet. */
export function restOf(placement: number, block: SummedBlock): Span {
  const { from, to } = boundsOf(placement, block);
  return { from: block.rest ?? from, to };
}

/**
 * Validates two positions from a peer: they must be in this order, and have the records of one placement between them.
 */
export function isBoundedSpan(from: Uint8Array, to: Uint8Array): boolean {
  if (from[0] !== SPACE.records || from.length < TOKEN_END || compareBytes(from, to) >= 0) return false;
  const placement = placementIn(from);
  const isAtEnd = equalBytes(to, boundsOf(placement, WHOLE_RING).to);
  return isAtEnd || (to[0] === SPACE.records && to.length >= TOKEN_END && placementIn(to) === placement);
}

/** Whether so many records of a span are listed, and not split into parts. */
export function isSmallSpan(records: number, { syncSegmentRows }: Limits): boolean {
  return records <= SMALL_SPAN_SEGMENTS * syncSegmentRows;
}

/**
 * Whether a block with so many records, whose parts have no sums in memory, is compared by segments (crowded-block.ts).
 * It is nearly always one key with many cells, which have one token.
 */
export function isCrowded(records: number, { syncSegmentRows }: Limits): boolean {
  return records > CROWDED_SEGMENTS * syncSegmentRows;
}

/**
 * The time after which a node that serves a request begins no more reading. The rest of the deadline is for the
 * network, and for a reading that was begun just before.
 */
export function responseDueMs({ clock, limits }: SyncDeps): number {
  return clock.nowMs() + limits.syncDeadlineMs / 4;
}

/** `unknown`: some records cannot be read, or their leaf is being computed. `late`: the time is over. */
type SegmentsFound = readonly Segment[] | "unknown" | "late";

/** The result of reading a block from the store. */
export interface BlockRead {
  readonly sum: Sum;
  readonly parts: readonly Sum[];
  /** The records of the block, or undefined if there are too many to list. */
  readonly records: readonly ListedRecord[] | undefined;
  /** Some records could not be read. */
  readonly isDamaged: boolean;
}

/** As many of a block's records as fit into one message. */
export interface BlockListing extends Listing {
  readonly isDamaged: boolean;
}

interface RunningRead {
  readonly block: TokenBlock;
  readonly placement: number;
  readonly listedMax: number;
  readonly sum: Sum;
  readonly parts: Sum[];
  records: ListedRecord[] | undefined;
}

/** This node's records in the partitions that it compares with one peer. */
export class Blocks {
  private readonly shared: readonly ReadonlySet<number>[];
  /** How much may still be read in this turn. */
  private readonly allowance = { records: 0, bytes: 0 };
  private readonly steps = new Trampoline();

  constructor(
    private readonly deps: SyncDeps,
    compared: PartitionSet,
    /** The result of `responseDueMs`, if a peer waits for what is read. */
    private readonly dueMs = Number.POSITIVE_INFINITY,
  ) {
    this.shared = compared.byPlacement;
  }

  /** The sum of a block, from memory, or undefined if the block is smaller than a leaf. */
  sumOf(placement: number, block: TokenBlock): BlockSum | undefined {
    const shared = this.shared[placement] as ReadonlySet<number>;
    const sum = this.deps.merkle.sumOf(placement, block, (partition) => shared.has(partition));
    if (sum === undefined) return undefined;
    const all = this.deps.merkle.sumOf(placement, block, () => true) as Sum;
    return { digest: digestOfSum(sum), count: countOf(all) };
  }

  /** Reads a block from the store, in throttled turns. Its records are listed if they are not more than `listedMax`. */
  read(placement: number, block: TokenBlock, listedMax: number, onRead: (read: BlockRead) => void): void {
    const { from, to } = boundsOf(placement, block);
    const running: RunningRead = {
      block,
      placement,
      listedMax,
      sum: newSum(),
      parts: subBlocksOf(block).map(newSum),
      records: [],
    };
    const take = ({ entries }: Slice) => {
      for (const record of entries) this.add(running, record);
      return true;
    };
    this.walk({ to, take, isDamaged: false, onEnd: (isDamaged) => onRead({ ...running, isDamaged }) }, from);
  }

  /** The sum of a span, or undefined if it is unknown. The first time, the records up to its end are read. */
  sumOfSpan(span: Span, onSum: (sum: BlockSum | undefined) => void): void {
    const always = Number.POSITIVE_INFINITY;
    this.findSegments(span, always, always, (found) =>
      onSum(typeof found === "string" ? undefined : blockSum(sumOfSegments(found))),
    );
  }

  /** The segments of a span, each small enough to be listed. It reads records for that until the time `untilMs`. */
  smallSegmentsOf(span: Span, untilMs: number, onFound: (found: SegmentsFound) => void): void {
    this.findSegments(span, SMALL_SPAN_SEGMENTS * this.deps.limits.syncSegmentRows, untilMs, onFound);
  }

  /** Cuts the segments of a span in throttled turns, at least once, until none has more than `rowsMax` records. */
  private findSegments(span: Span, rowsMax: number, untilMs: number, onFound: (found: SegmentsFound) => void): void {
    const { clock, merkle, storage, throttle } = this.deps;
    const { segments } = merkle;
    const shared = this.shared[placementIn(span.from)] as ReadonlySet<number>;
    const look = (mayRead: boolean): void => {
      if (!segments.hasSums(span)) return onFound("unknown");
      const cut = segments.nextCut(span, rowsMax);
      if (cut === undefined) return onFound(segments.segmentsIn(span, (partition) => shared.has(partition)));
      const size = this.stepSize;
      if (!mayRead) return void whenCached(storage, { ...cut, ...size }, () => throttle.soon(() => look(true)));
      if (!segments.cut(cut, size)) onFound("unknown");
      else if (clock.nowMs() > untilMs) onFound("late");
      else look(false);
    };
    look(false);
  }

  /** Lists the first records of a span, as many as fit into one message. Covered cells are left out. */
  list({ from, to }: Span, onListed: (listing: BlockListing) => void): void {
    const { scanRowsMax, syncBatchBytesMax } = this.deps.limits;
    const placement = placementIn(from);
    const records: ListedRecord[] = [];
    let bytes = 0;
    // These count toward the size of the page, or one request would read a whole cleared range.
    let leftOut = 0;
    let next: Uint8Array | undefined;
    const take = (slice: Slice) => {
      const covered = new CoveredCells(this.deps);
      for (const { key, value } of slice.entries) {
        if (bytes >= syncBatchBytesMax) {
          next = key;
          return false;
        }
        if (!this.isShared(placement, key)) continue;
        if (covered.leavesOut(key, value.subarray(DIGEST_BYTES))) {
          leftOut++;
          continue;
        }
        records.push(this.listed(key, value));
        bytes += bytesOfListed(key);
      }
      if (records.length + leftOut < scanRowsMax) return true;
      next = slice.next;
      return false;
    };
    this.walk({ to, take, isDamaged: false, onEnd: (isDamaged) => onListed({ records, next, isDamaged }) }, from);
  }

  /**
   * A late response goes on in steps of the usual size. With short steps and long pauses, an overloaded node might miss
   * the peer's deadline at the same block in every session.
   */
  private get stepSize(): StepSize {
    const { clock, limits, throttle } = this.deps;
    const usual = scanSize(limits);
    return clock.nowMs() > this.dueMs ? usual : throttle.stepSize("light", usual);
  }

  /** Reads the slices of a walk from a position on. `isCached` says that the next slice has been read ahead. */
  private walk(walk: Walk, from: Uint8Array, isCached = false): void {
    const { throttle, storage, onDisorder } = this.deps;
    const { allowance } = this;
    if (allowance.records <= 0 || allowance.bytes <= 0) {
      throttle.soon(() => {
        const { rowsMax, bytesMax } = this.stepSize;
        Object.assign(allowance, { records: rowsMax, bytes: bytesMax });
        this.walk(walk, from);
      });
      return;
    }
    const size = { rowsMax: allowance.records, bytesMax: allowance.bytes };
    const onCached = () => void throttle.soon(() => this.walk(walk, from, true));
    if (!isCached && storage.readAhead?.([{ from, to: walk.to, ...size }], onCached) === true) return;
    const slice = readSlice(storage, from, walk.to, size);
    if (slice.gapFrom !== undefined || slice.hasDisorder) walk.isDamaged = true;
    // Rebuilt at once: until then nothing here can be compared, and the scrubber may take days to find this.
    if (slice.hasDisorder) onDisorder();
    allowance.records -= SCAN_COST_RECORDS + slice.entries.length;
    for (const { value } of slice.entries) allowance.bytes -= value.length;
    const { next } = slice;
    if (walk.take(slice) && next !== undefined) this.steps.run(() => this.walk(walk, next));
    else walk.onEnd(walk.isDamaged);
  }

  private add(running: RunningRead, { key: storageKey, value: record }: StoreEntry): void {
    const { placement, block, parts, sum } = running;
    if (!this.isShared(placement, storageKey)) return;
    addRecord(sum, record);
    const shift = BigInt(TOKEN_BITS - block.bits) - BigInt(Math.log2(parts.length));
    addRecord(parts[Number((tokenIn(storageKey) - block.from) >> shift)] as Sum, record);
    if (countOf(sum) > running.listedMax) running.records = undefined;
    running.records?.push(this.listed(storageKey, record));
  }

  private isShared(placement: number, storageKey: Uint8Array): boolean {
    return (this.shared[placement] as ReadonlySet<number>).has(partitionIn(storageKey, this.deps.ring.partitions));
  }

  private listed(storageKey: Uint8Array, record: Uint8Array): ListedRecord {
    return { storageKey, digest: copyOf(digestOfRecord(record)), young: isYoung(this.deps, storageKey, record) };
  }
}

/** A walk over stored records, one slice in each turn. */
interface Walk {
  readonly to: Uint8Array;
  /** Handles one slice. The walk ends if this returns false. */
  readonly take: (slice: Slice) => boolean;
  isDamaged: boolean;
  readonly onEnd: (isDamaged: boolean) => void;
}

/** The size of a listed record in a message. */
export function bytesOfListed(storageKey: Uint8Array): number {
  return storageKey.length + DIGEST_BYTES;
}

export function blockSum(sum: Sum): BlockSum {
  return { digest: digestOfSum(sum), count: countOf(sum) };
}

export function isSame(ours: BlockSum, theirs: BlockSum): boolean {
  return equalBytes(ours.digest, theirs.digest);
}

/** Records of one replica from some position on, in their order. */
export interface Listing {
  readonly records: readonly ListedRecord[];
  /** The position where more may follow. */
  readonly next?: Uint8Array | undefined;
}

interface ListingDifference {
  /** Records of the peer that are missing here, or differ. */
  readonly theirs: readonly ListedRecord[];
  /** Records of this node that are missing at the peer. */
  readonly ours: readonly ListedRecord[];
  /** Where the comparison goes on, or undefined if it is complete. */
  readonly next: Uint8Array | undefined;
}

/**
 * Compares the records of a block one by one.
 *
 * All cells of a key have the same token, and a token cannot be split. So a block may have more records than one
 * message can list. Each side lists as many as it can, and the comparison goes on where the shorter list ends.
 */
export function differenceOf(ours: Listing, theirs: Listing): ListingDifference {
  const [next] = [ours.next, theirs.next].filter((each) => each !== undefined).sort(compareBytes);
  const isCompared = ({ storageKey }: ListedRecord) => next === undefined || compareBytes(storageKey, next) < 0;
  const unmatched = new Map(
    ours.records.filter(isCompared).map((listed) => [bytesToMapKey(listed.storageKey), listed]),
  );
  const differing = theirs.records.filter(isCompared).filter(({ storageKey, digest }) => {
    const mapKey = bytesToMapKey(storageKey);
    const own = unmatched.get(mapKey);
    unmatched.delete(mapKey);
    return own === undefined || !equalBytes(own.digest, digest);
  });
  return { theirs: differing, ours: [...unmatched.values()], next };
}
