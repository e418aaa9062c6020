/**
 * Lists the keys of a bucket, a page at a time, in the order of their tokens.
 *
 * One partition after the other is scanned (scan.ts), and several at once where keys are sparse. Keys on which the
 * replicas differ are read at the same level, which also repairs them. So a key that exists the whole time is listed
 * exactly once, and a key whose delete was acknowledged before is not listed, as with single reads.
 *
 * A listing can return the values too. Most of them come with the scans, and the others are read like the keys on which
 * the replicas differ.
 *
 * The work for one page is bounded: after `listRowsMax` records, or half of the deadline, the page ends and says where
 * to go on. So a bucket with few keys among many of other buckets does not time out. The scans of one wave share their
 * messages, as in a batch.
 */

import { compareBytes, equalBytes, NO_BYTES } from "../../../util/bytes.js";
import { each } from "../../../util/each.js";
import { append } from "../../../util/long-lists.js";
import { RequestTime } from "../../../util/request-time.js";
import type { Hedge } from "../../config/cluster.js";
import type { Level } from "../../config/limits.js";
import { type Agreed, agreed } from "../../crdt/agreement/agreed.js";
import { isDue } from "../../crdt/agreement/agreed-expiry.js";
import { bytesOfView, hasValue, type View } from "../../crdt/lattice.js";
import type { AnyLattice } from "../../crdt/registry.js";
import { pagesPerRoundTrip } from "../../jobs/distance.js";
import { unlessUnusable } from "../../replica/damage.js";
import {
  encodeStorageKey,
  hasKeyPrefix,
  hasSortKey,
  keyIn,
  partitionIn,
  partitionTokens,
  positionAfter,
  positionAt,
  positionBehindKey,
  sortIn,
  tokenIn,
} from "../../replica/storage-keys.js";
import type { Allowance } from "../allowance.js";
import { type BatchingDeps, type BatchOutcome, batch, withSharedMessages } from "../batching/batch.js";
import { type CoordinatorDeps, isAgreed } from "../deps.js";
import { sliceFactor } from "../far-slices.js";
import type { Checked } from "../requests.js";
import { EXPIRIES_AT_ONCE_MAX, type Failed, type Failure, refusalToBegin } from "../requests.js";
import { SLICE_RECORDS, SLICE_WEIGHT, type Slicing } from "../slicing.js";
import { type Candidate, type JoinedPage, type ScanOutcome, scan } from "./scan.js";

/** Where a page begins: after the cells of `key` up to `sort`, or at the first key of `token` if `key` is empty. */
export interface ListPosition {
  /** The key's token, unsigned as in the order of records. */
  readonly token: bigint;
  readonly key: Uint8Array;
  /** A position after a sort key, and not a sort key itself. After a listed key it is behind all cells of the key. */
  readonly sort: Uint8Array;
}

export interface ListRequest extends Checked {
  readonly bucket: string;
  readonly after: ListPosition | undefined;
  /**
   * Lists only keys that begin with these bytes. Keys are not in the order of their bytes, so replicas are asked for
   * all of them.
   */
  readonly prefix?: Uint8Array | undefined;
  /** Lists each key, or each cell of a row, with its value. The outcome then has `entries`, and its `keys` are empty. */
  readonly wantsValues?: boolean | undefined;
  /**
   * Lists without a write, for replicas whose disks take none. It shows the latest state that the responding replicas
   * have, which is neither repaired nor decided first, and lets values expire by this node's clock.
   */
  readonly isRescue?: boolean | undefined;
  readonly keysMax: number;
  readonly level: Level;
  readonly timeoutMs: number;
  readonly hedge: Hedge;
  readonly allowance?: Allowance | undefined;
}

/** A key or a cell, with what a read of it would return. */
export interface ListedEntry {
  readonly key: Uint8Array;
  readonly sort: Uint8Array | undefined;
  readonly view: View;
}

export type ListOutcome =
  /** A page may have fewer keys than asked for, even none. Only a page without `next` is the last one. */
  | {
      readonly ok: true;
      readonly keys: readonly Uint8Array[];
      readonly entries?: readonly ListedEntry[];
      readonly next: ListPosition | undefined;
    }
  | Failed;

/** Lists one page; `done` is called exactly once. */
export function list(
  deps: CoordinatorDeps,
  request: ListRequest,
  done: (outcome: ListOutcome) => void,
  slicing?: Slicing,
): void {
  const refusal = refusalToBegin(deps, request, deps.refusal());
  if (refusal === undefined) new ListPath(deps, request, done, slicing).nextWave();
  else done({ ok: false, failure: refusal });
}

/** The number of partitions in a wave grows by this factor at most. */
const WAVE_GROWTH = 4;
/** The page of one partition has at most twice its share of the keys, and this number more. */
const SPARE_KEYS = 16;
/** Once a page has taken this long, round trips cost more than scans of nearly empty partitions that are not needed. */
const SLOW_PAGE_MS = 50;
/** A wave of such partitions may have this multiple of `listRangesMax`. */
const SPARSE_WAVE_FACTOR = 16;
/** A response is encoded in one turn. So a page of a background request ends at this size while the node is busy. */
const YIELDING_PAGE_ENTRIES = 2 * SLICE_RECORDS;
/** While memory is tight, a page with so many bytes of values begins no further wave, since other reads wait for them. */
const TIGHT_PAGE_BYTES = 16 * 1024;

/** A record that a scan has found. */
interface Found {
  readonly storageKey: Uint8Array;
  /** What its state or its read has shown. A listing of keys needs neither for a unanimous record. */
  outcome: { readonly ok: true; readonly view: View } | Failed | undefined;
}

class ListPath {
  private readonly deps: BatchingDeps;
  private readonly placement: number;
  private readonly time: RequestTime;
  private readonly keys: Uint8Array[] = [];
  private readonly entries: ListedEntry[] = [];
  private valueBytes = 0;
  /** The position before which everything is listed. It is undefined at the end of the bucket. */
  private cursor: Uint8Array | undefined;
  private hasAdvanced = false;
  private recordsSeen = 0;
  private partitionsSeen = 0;
  private width = 1;
  /** The factor by which the distance of the replicas enlarges the slices of a background request, and its page. */
  private sliceFactor = 1;
  /** How many keys on which the replicas differ are read at once. */
  private readonly disputedMax: number;
  /** How many keys are read at once for any reason. It falls when their values do not fit into a batch. */
  private readsMax = Number.POSITIVE_INFINITY;

  constructor(
    private readonly alone: CoordinatorDeps,
    private readonly request: ListRequest,
    private readonly done: (outcome: ListOutcome) => void,
    private readonly slicing: Slicing | undefined,
  ) {
    const { bucket, after } = request;
    const deps = withSharedMessages(alone, () => {});
    this.deps = deps;
    this.disputedMax = isAgreed(deps, bucket) ? EXPIRIES_AT_ONCE_MAX : Number.POSITIVE_INFINITY;
    this.placement = deps.ring.placementOf(bucket);
    this.time = new RequestTime(deps.clock, request.timeoutMs);
    this.cursor =
      after === undefined || after.key.length === 0
        ? positionAt(this.placement, after?.token ?? 0n, bucket)
        : encodeStorageKey({ placement: this.placement, bucket, ...after });
  }

  nextWave(): void {
    const { cursor } = this;
    if (cursor === undefined || this.wanted === 0 || this.hasWorkedEnough()) return this.respond();
    const { allowance } = this.request;
    // Of the waves before, only the listed keys and their values are kept.
    allowance?.drop();
    if (this.valueBytes > 0 && allowance?.take(this.valueBytes, "arrived") !== undefined) return this.respond();

    if (!this.slicing?.mustYield()) return this.scanWave(cursor, () => {});
    // A wave may span partitions with near and with far replicas, and waits for the farthest.
    const factors = this.positionsFrom(cursor).map((position) => sliceFactor(this.deps, position, this.request.level));
    this.sliceFactor = Math.max(this.sliceFactor, ...factors);
    this.slicing.add(SLICE_WEIGHT, (onEnd) => this.scanWave(cursor, onEnd));
  }

  private scanWave(cursor: Uint8Array, onEnd: () => void): void {
    const positions = this.positionsFrom(cursor);
    const share = Math.ceil((2 * this.sought) / positions.length) + SPARE_KEYS;
    const keysMax = Math.min(this.sought, share);
    const { bucket, level, hedge, allowance, wantsValues, prefix = NO_BYTES } = this.request;
    const statesPrefix = wantsValues ? prefix : undefined;
    const timeoutMs = this.time.remainingMs;
    const scanFrom = (position: Uint8Array, done: (outcome: ScanOutcome) => void) =>
      scan(this.deps, { bucket, level, hedge, allowance, position, keysMax, statesPrefix, timeoutMs }, done);
    each(positions, scanFrom, (outcomes) => {
      onEnd();
      this.onWave(positions, outcomes);
    });
  }

  /** Takes the pages in order, up to the first one that is cut or has failed. */
  private onWave(positions: readonly Uint8Array[], outcomes: readonly ScanOutcome[]): void {
    const candidates: Candidate[] = [];
    let cursor = this.cursor;
    let failure: Failure | undefined;
    let taken = 0;
    let found = 0;
    for (const [index, outcome] of outcomes.entries()) {
      if (!outcome.ok) failure = outcome.failure;
      if (!outcome.ok) break;
      const { page } = outcome;
      append(
        candidates,
        page.candidates.filter(({ storageKey }) => this.hasPrefix(storageKey)),
      );
      found += page.candidates.length;
      this.recordsSeen += page.recordsSeen;
      cursor = this.endOf(page) ?? this.nextPartitionStart(positions[index] as Uint8Array);
      taken++;
      if (page.next !== undefined) break;
    }
    this.adjustWidth(this.partitionsNeeded(found, taken, positions[0] as Uint8Array), taken);
    // The pages behind one that is cut were read in vain, and would be again in a wave of the same width.
    if (outcomes.some((outcome) => outcome.ok && outcome.page.next !== undefined)) this.width = Math.max(1, taken);
    const last = candidates[this.wanted - 1];
    if (last === undefined) this.resolve(candidates, cursor, failure);
    else this.resolve(candidates.slice(0, this.wanted), positionAfter(last.storageKey), undefined);
  }

  private hasPrefix(storageKey: Uint8Array): boolean {
    return hasKeyPrefix(storageKey, this.request.prefix ?? NO_BYTES);
  }

  /** Where the scan goes on after a page that is cut. The other cells of a key without the prefix are skipped. */
  private endOf({ candidates, next }: JoinedPage): Uint8Array | undefined {
    const last = candidates.at(-1);
    if (next === undefined || last === undefined || this.hasPrefix(last.storageKey)) return next;
    const behind = positionBehindKey(last.storageKey);
    return compareBytes(next, behind) < 0 ? behind : next;
  }

  /** How many partitions have the missing keys, if they are as full as those of the wave that began at `start`. */
  private partitionsNeeded(found: number, taken: number, start: Uint8Array): number {
    const { wantsValues, prefix } = this.request;
    if (found === 0) return Number.POSITIVE_INFINITY;
    if (!wantsValues || prefix !== undefined) return Math.ceil((this.sought * taken) / found);

    // Each record that is found becomes an entry, so the estimate can be closer, and fewer states are sent in vain.
    const { partitions } = this.deps.ring;
    const { from, to } = partitionTokens(partitions, partitionIn(start, partitions));
    const scanned = taken - Number(tokenIn(start) - from) / Number(to - from);
    return Math.round((Math.min(this.sought, this.wanted - found) * scanned) / found);
  }

  private adjustWidth(needed: number, partitions: number): void {
    const grown = Math.min(this.width * WAVE_GROWTH, this.deps.limits.listRangesMax);
    this.partitionsSeen += partitions;
    this.width = Math.max(1, Math.min(needed, Math.max(grown, this.sparseWidth())));
  }

  /** For a slow page, the number of partitions that probably have no more records together than one scan may read. */
  private sparseWidth(): number {
    const isSlowByYielding = this.sliceFactor === 1 && this.slicing?.mustYield();
    if (this.time.elapsedMs < SLOW_PAGE_MS || isSlowByYielding) return 0;
    const { scanRowsMax, listRangesMax } = this.deps.limits;
    // The rest of a partition behind a key may be empty in a full bucket too.
    const wholePartitions = this.partitionsSeen - (this.request.after?.key.length ? 1 : 0);
    const fitting = Math.floor((scanRowsMax * wholePartitions) / (this.recordsSeen + 1));
    return Math.min(fitting, SPARSE_WAVE_FACTOR * listRangesMax);
  }

  /** Reads the keys that the scans have left in doubt, in one batch, and no more of them than have room in it. */
  private resolve(candidates: readonly Candidate[], cursor: Uint8Array | undefined, failure?: Failure): void {
    const { bucket, wantsValues } = this.request;
    const lattice = this.deps.latticeOf(bucket);
    const nowMs = this.deps.hybridClock.nowMs();
    const found: Found[] = [];
    const unread: Found[] = [];
    let disputed = 0;
    for (const { storageKey, isUnanimous, state } of candidates) {
      const view = state && unlessUnusable(() => settledView(lattice, state, nowMs), undefined);
      const record: Found = { storageKey, outcome: view && { ok: true, view } };
      if (wantsValues ? view === undefined : !isUnanimous) {
        // A record that only lacks its state needs no round of consensus.
        if (!isUnanimous || state !== undefined) disputed++;
        if (disputed > this.disputedMax || unread.length === this.readsMax) break;
        unread.push(record);
      }
      found.push(record);
    }

    this.read(unread, () => {
      if (found.length === candidates.length) this.take(found, cursor, failure);
      else this.take(found, positionAfter((found.at(-1) as Found).storageKey));
    });
  }

  private read(records: readonly Found[], onRead: () => void): void {
    const { bucket, level, hedge, allowance, wantsValues, isRescue } = this.request;
    const timeoutMs = this.time.remainingMs;
    const reads = records.map(({ storageKey }) => ({
      bucket,
      key: keyIn(storageKey),
      sort: sortIn(storageKey),
      level,
      hedge,
      allowance,
      timeoutMs,
      readRepair: !isRescue,
      isRescue,
      isInParts: !wantsValues,
    }));
    const onOutcome = (outcome: BatchOutcome) => {
      for (const [index, record] of records.entries()) record.outcome = outcome.reads[index];
      onRead();
    };
    batch(this.alone, { reads, writes: [] }, onOutcome, undefined, this.slicing);
  }

  /** Adds records to the page, up to the first one that could not be read or has no room. */
  private take(found: readonly Found[], cursor: Uint8Array | undefined, failure?: Failure): void {
    for (const [index, { storageKey, outcome }] of found.entries()) {
      if (outcome?.ok !== false && this.add(storageKey, outcome?.view)) continue;

      // The next page begins at this very record. So it waits for memory or fails, and does not end empty again.
      if (index > 0 || this.hasAdvanced) this.moveTo(storageKey);
      if (outcome?.ok !== false) return this.respond();
      return this.goOn(this.mayReadFewer(outcome.failure) ? undefined : outcome.failure);
    }
    this.moveTo(cursor);
    this.goOn(failure);
  }

  /**
   * Whether a read that failed may be tried with fewer keys. That is so if the values did not fit into one batch,
   * perhaps those of the first keys: the next try reads only as many keys as fit even with the largest values.
   * Sets, maps and siblings may be larger still, and are then read one at a time.
   */
  private mayReadFewer({ kind }: Failure): boolean {
    const { batchAnswerBytesMax, valueBytesMax } = this.deps.limits;
    const fitting = Math.max(1, Math.floor(batchAnswerBytesMax / valueBytesMax));
    const mayRead = kind === "too-large" && this.readsMax > 1;
    if (mayRead) this.readsMax = this.readsMax > fitting ? fitting : 1;
    return mayRead;
  }

  /**
   * Begins the next wave, or ends the page at a failure. A page that has advanced ends before the failure, and
   * succeeds. If the problem remains, the next page fails.
   */
  private goOn(failure: Failure | undefined): void {
    // The wave begins in a later turn: if this node owns everything, the whole listing would otherwise be one long
    // turn.
    if (failure === undefined) this.deps.clock.after(0, () => this.nextWave());
    else if (this.hasAdvanced) this.respond();
    else this.done({ ok: false, failure });
  }

  /** Adds a record to the page, unless it has no value. Returns false if the page has no room for it. */
  private add(storageKey: Uint8Array, view: View | undefined): boolean {
    if (view !== undefined && !hasValue(view)) return true;
    if (this.request.wantsValues) return this.addEntry(storageKey, view as View);

    // A key exists if one of its cells does, and is listed once.
    const key = keyIn(storageKey);
    const last = this.keys.at(-1);
    if (last === undefined || !equalBytes(last, key)) this.keys.push(key);
    this.moveTo(positionBehindKey(storageKey));
    return true;
  }

  /** The first entry always has room, as a read of its key would. */
  private addEntry(storageKey: Uint8Array, view: View): boolean {
    const valueBytes = this.valueBytes + bytesOfView(view);
    if (valueBytes > this.deps.limits.batchAnswerBytesMax && this.entries.length > 0) return false;
    this.valueBytes = valueBytes;
    this.entries.push({ key: keyIn(storageKey), sort: hasSortKey(storageKey) ? sortIn(storageKey) : undefined, view });
    return true;
  }

  /** Moves the cursor, but only forward: after a listed key, its other cells are skipped. */
  private moveTo(cursor: Uint8Array | undefined): void {
    if (this.cursor === undefined || (cursor !== undefined && compareBytes(cursor, this.cursor) < 0)) return;
    this.hasAdvanced ||= cursor !== this.cursor;
    this.cursor = cursor;
  }

  private respond(): void {
    const { cursor } = this;
    const next = cursor === undefined ? undefined : listPositionOf(cursor);
    this.done({ ok: true, keys: this.keys, next, ...(this.request.wantsValues && { entries: this.entries }) });
  }

  private positionsFrom(cursor: Uint8Array): Uint8Array[] {
    const positions = [cursor];
    for (let next = this.nextPartitionStart(cursor); next !== undefined && positions.length < this.width;) {
      positions.push(next);
      next = this.nextPartitionStart(next);
    }
    return positions;
  }

  /** Where the partition after that of `position` begins; undefined after the last one. */
  private nextPartitionStart(position: Uint8Array): Uint8Array | undefined {
    const { partitions } = this.deps.ring;
    const partition = partitionIn(position, partitions) + 1;
    if (partition === partitions) return undefined;
    return positionAt(this.placement, partitionTokens(partitions, partition).from, this.request.bucket);
  }

  private get wanted(): number {
    return this.request.keysMax - this.keys.length - this.entries.length;
  }

  /** How many keys the next wave asks for. Few of them may have the prefix. */
  private get sought(): number {
    const keys = this.request.prefix === undefined ? this.wanted : this.deps.limits.listKeysMax;
    return this.slicing?.mustYield() ? Math.min(keys, this.sliceFactor * SLICE_RECORDS) : keys;
  }

  private hasWorkedEnough(): boolean {
    const valueBytesMax = this.request.allowance?.isTight ? TIGHT_PAGE_BYTES : this.deps.limits.scanBytesMax;
    if (this.valueBytes >= valueBytesMax) return true;
    const pageFactor = Math.max(this.sliceFactor, pagesPerRoundTrip(this.slicing?.clientRoundTripMs ?? 0));
    if (this.entries.length >= pageFactor * YIELDING_PAGE_ENTRIES && this.slicing?.mustYield()) return true;
    return this.hasAdvanced && (this.time.isMostlyOver || this.recordsSeen >= this.deps.limits.listRowsMax);
  }
}

/**
 * What a read returns if its replicas all have this state. It is undefined if only consensus can tell: an agreed value
 * is due to expire, or a transaction has locked it.
 */
function settledView(lattice: AnyLattice, encoded: Uint8Array, nowMs: number): View | undefined {
  const state = lattice.decode(encoded);
  const cell = lattice.tag === agreed.tag ? (state as Agreed) : undefined;
  return cell?.slot?.kind === "lock" || isDue(cell, nowMs) ? undefined : lattice.view(state, nowMs);
}

function listPositionOf(position: Uint8Array): ListPosition {
  const key = keyIn(position);
  return { token: tokenIn(position), key, sort: key.length === 0 ? NO_BYTES : sortIn(position) };
}
