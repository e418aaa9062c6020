/**
 * Lists the keys of a bucket, a page at a time, in the order of their tokens.
 *
 * One partition after the other is scanned (`scan`), and several at once where keys are sparse. Keys on which the
 * replicas differ are read at the same level, which also repairs them. So a key that exists the whole time is listed
 * exactly once, and a key whose delete was acknowledged before is not listed, as with single reads.
 *
 * The work for one page is bounded: after `listRowsMax` records, or half of the deadline, the page ends and says where
 * to go on. So a bucket with few keys among many of other buckets does not time out. The scans of one wave share their
 * messages, as in a batch.
 */

import { bytesToMapKey, compareBytes, equalBytes, NO_BYTES } from "../../util/bytes.js";
import { each } from "../../util/each.js";
import { RequestTime } from "../../util/request-time.js";
import type { Hedge } from "../config/cluster.js";
import type { Level } from "../config/limits.js";
import { hasValue } from "../crdt/lattice.js";
import { SLICE_RECORDS, SLICE_WEIGHT, type Slicing } from "../jobs/background-queue.js";
import type { NodeId } from "../ports.js";
import {
  encodeStorageKey,
  isPosition,
  isStorageKey,
  keyIn,
  partitionIn,
  partitionTokens,
  positionAfter,
  positionAt,
  positionBehindKey,
  sortIn,
  tokenIn,
} from "../replica/storage-keys.js";
import type { Refused, ScanPage, ScanReply } from "../rpc/messages.js";
import type { Allowance } from "./allowance.js";
import { type BatchingDeps, batch, withSharedMessages } from "./batch.js";
import type { Checked } from "./coordinator.js";
import {
  type CoordinatorDeps,
  EXPIRIES_AT_ONCE_MAX,
  type Failed,
  type Failure,
  failureBeforeSending,
  hereOf,
  isAgreed,
  locateRecord,
  type ReadOutcome,
  type RestartOptions,
  refusalToBegin,
} from "./coordinator.js";
import { countedResponses, planFor } from "./quorum.js";
import { QuorumRequest } from "./quorum-request.js";

interface ScanRequest {
  readonly bucket: string;
  /** Where the page begins. The page ends at the end of this partition at the latest. */
  readonly position: Uint8Array;
  readonly keysMax: number;
  readonly level: Level;
  readonly timeoutMs: number;
  readonly hedge: Hedge;
  readonly allowance?: Allowance | undefined;
}

interface Candidate {
  readonly storageKey: Uint8Array;
  /**
   * Whether all replicas that count have the record with the same digest, so that it exists. Otherwise only a read can
   * tell.
   */
  readonly isUnanimous: boolean;
}

interface JoinedPage {
  /** The keys that any replica has listed, in the order of their records. */
  readonly candidates: readonly Candidate[];
  /** Where the page ends, or undefined if it reaches the end of the partition. */
  readonly next: Uint8Array | undefined;
  /** The largest number of records that one replica has looked at. */
  readonly recordsSeen: number;
}

interface Scanned {
  readonly ok: true;
  readonly page: JoinedPage;
}

type ScanOutcome = Scanned | Failed;

/**
 * Scans one page of a bucket's keys in one partition, at a level; `done` is called exactly once.
 *
 * The path is that of a read: plan, ask, respond or fail. If all replicas have the same digest of a record, a read of
 * that key would find the same.
 */
function scan(deps: CoordinatorDeps, request: ScanRequest, done: (outcome: ScanOutcome) => void): void {
  const { bucket, keysMax, position } = request;
  const plan = planFor(request.level, locateRecord(deps, position).replicas, hereOf(deps));
  if (plan.ok)
    new ScanPath(deps, request, plan, { kind: "scan", bucket, keysMax, positions: [position] }, done).begin();
  else done({ ok: false, failure: failureBeforeSending(plan.kind, request.level, plan.detail, plan) });
}

class ScanPath extends QuorumRequest<"scan", Scanned> {
  declare protected readonly request: ScanRequest;
  private readonly pages = new Map<NodeId, ScanPage>();

  protected beginAgain(again: RestartOptions): void {
    scan(this.deps, { ...this.request, ...again }, this.done);
  }

  protected onReply(node: NodeId, reply: ScanReply | Refused): void {
    const page = reply.kind === "scan-reply" ? reply.pages[0] : undefined;
    if (page?.isReady && isWellFormed(page)) this.pages.set(node, page);
    else this.onUncounted(node, reply);
  }

  protected received(): number {
    return countedResponses(
      this.plan.groups,
      ({ replicas }) => replicas.filter(({ node }) => this.pages.has(node)).length,
    );
  }

  protected respond(): void {
    this.done({ ok: true, page: joinPages([...this.pages.values()]) });
  }
}

function isWellFormed({ keys, next }: ScanPage): boolean {
  return keys.every(({ storageKey }) => isStorageKey(storageKey)) && (next === undefined || isPosition(next));
}

/**
 * Joins the pages of several replicas. The result ends where the shortest page ends: behind it one replica has not
 * looked.
 */
export function joinPages(pages: readonly ScanPage[]): JoinedPage {
  const next = pages
    .map((page) => page.next)
    .reduce((least, end) => (least === undefined || (end && compareBytes(end, least) < 0) ? end : least), undefined);
  const responses = new Map<string, { storageKey: Uint8Array; digest: Uint8Array | undefined; count: number }>();
  for (const { storageKey, digest } of pages.flatMap((page) => page.keys)) {
    if (next !== undefined && compareBytes(storageKey, next) >= 0) continue;
    const mapKey = bytesToMapKey(storageKey);
    const known = responses.get(mapKey);
    if (known === undefined) responses.set(mapKey, { storageKey, digest, count: digest === undefined ? 0 : 1 });
    else if (digest !== undefined && known.digest !== undefined && equalBytes(digest, known.digest)) known.count++;
  }
  const candidates = [...responses.values()]
    .map(({ storageKey, count }) => ({ storageKey, isUnanimous: count === pages.length }))
    .sort((a, b) => compareBytes(a.storageKey, b.storageKey));
  return { candidates, next, recordsSeen: Math.max(...pages.map((page) => page.recordsSeen)) };
}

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
  /** Lists a key once for each of its cells, whose sort keys the outcome has in `sorts`. */
  readonly isOfCells?: boolean | undefined;
  readonly keysMax: number;
  readonly level: Level;
  readonly timeoutMs: number;
  readonly hedge: Hedge;
  readonly allowance?: Allowance | undefined;
}

export type ListOutcome =
  /** A page may have fewer keys than asked for, even none. Only a page without `next` is the last one. */
  | {
      readonly ok: true;
      readonly keys: readonly Uint8Array[];
      readonly sorts?: readonly Uint8Array[];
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

class ListPath {
  private readonly deps: BatchingDeps;
  private readonly placement: number;
  private readonly time: RequestTime;
  private readonly keys: Uint8Array[] = [];
  private readonly sorts: Uint8Array[] = [];
  /** The position before which everything is listed. It is undefined at the end of the bucket. */
  private cursor: Uint8Array | undefined;
  private hasAdvanced = false;
  private recordsSeen = 0;
  private partitionsSeen = 0;
  private width = 1;
  /** How many keys on which the replicas differ are read at once. */
  private disputedMax: number;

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
    if (this.slicing?.mustYield()) this.slicing.add(SLICE_WEIGHT, (onEnd) => this.scanWave(cursor, onEnd));
    else this.scanWave(cursor, () => {});
  }

  private scanWave(cursor: Uint8Array, onEnd: () => void): void {
    const positions = this.positionsFrom(cursor);
    const share = Math.ceil((2 * this.sought) / positions.length) + SPARE_KEYS;
    const keysMax = Math.min(this.sought, share);
    const { bucket, level, hedge, allowance } = this.request;
    // Of the waves before, only the listed keys are kept.
    allowance?.drop();
    const scanFrom = (position: Uint8Array, done: (outcome: ScanOutcome) => void) =>
      scan(this.deps, { bucket, level, hedge, allowance, position, keysMax, timeoutMs: this.time.remainingMs }, done);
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
      candidates.push(...page.candidates.filter(({ storageKey }) => this.hasPrefix(storageKey)));
      found += page.candidates.length;
      this.recordsSeen += page.recordsSeen;
      cursor = this.endOf(page) ?? this.nextPartitionStart(positions[index] as Uint8Array);
      taken++;
      if (page.next !== undefined) break;
    }
    this.adjustWidth(found, taken);
    // The pages behind one that is cut were read in vain, and would be again in a wave of the same width.
    if (outcomes.some((outcome) => outcome.ok && outcome.page.next !== undefined)) this.width = Math.max(1, taken);
    const last = candidates[this.wanted - 1];
    if (last === undefined) this.resolve(candidates, cursor, failure);
    else this.resolve(candidates.slice(0, this.wanted), positionAfter(last.storageKey), undefined);
  }

  private hasPrefix(storageKey: Uint8Array): boolean {
    const { prefix } = this.request;
    return prefix === undefined || equalBytes(keyIn(storageKey).subarray(0, prefix.length), prefix);
  }

  /** Where the scan goes on after a page that is cut. The other cells of a key without the prefix are skipped. */
  private endOf({ candidates, next }: JoinedPage): Uint8Array | undefined {
    const last = candidates.at(-1);
    if (next === undefined || last === undefined || this.hasPrefix(last.storageKey)) return next;
    const behind = positionBehindKey(last.storageKey);
    return compareBytes(next, behind) < 0 ? behind : next;
  }

  /** Gives the next wave as many partitions as are needed for the missing keys, if they are as full as these. */
  private adjustWidth(found: number, partitions: number): void {
    const needed = found === 0 ? Number.POSITIVE_INFINITY : Math.ceil((this.sought * partitions) / found);
    const grown = Math.min(this.width * WAVE_GROWTH, this.deps.limits.listRangesMax);
    this.partitionsSeen += partitions;
    this.width = Math.max(1, Math.min(needed, Math.max(grown, this.sparseWidth())));
  }

  /** For a slow page, the number of partitions that probably have no more records together than one scan may read. */
  private sparseWidth(): number {
    if (this.time.elapsedMs < SLOW_PAGE_MS || this.slicing?.mustYield()) return 0;
    const { scanRowsMax, listRangesMax } = this.deps.limits;
    // The rest of a partition behind a key may be empty in a full bucket too.
    const wholePartitions = this.partitionsSeen - (this.request.after?.key.length ? 1 : 0);
    const fitting = Math.floor((scanRowsMax * wholePartitions) / (this.recordsSeen + 1));
    return Math.min(fitting, SPARSE_WAVE_FACTOR * listRangesMax);
  }

  /** Reads the keys on which the replicas differ, in one batch, and no more of them than have room in it. */
  private resolve(candidates: readonly Candidate[], cursor: Uint8Array | undefined, failure?: Failure): void {
    const { bucket, level, hedge, allowance } = this.request;
    const disputed = candidates.filter(({ isUnanimous }) => !isUnanimous);
    const over = candidates.indexOf(disputed[this.disputedMax] as Candidate);
    if (over > 0) {
      const last = candidates[over - 1] as Candidate;
      return this.resolve(candidates.slice(0, over), positionAfter(last.storageKey));
    }
    const rest = {
      bucket,
      level,
      hedge,
      allowance,
      timeoutMs: this.time.remainingMs,
      readRepair: true,
      isInParts: true,
    };
    const reads = disputed.map(({ storageKey }) => ({
      ...rest,
      key: keyIn(storageKey),
      sort: sortIn(storageKey),
    }));
    batch(this.alone, { reads, writes: [] }, (outcome) => {
      const outcomes = new Map(disputed.map((candidate, index) => [candidate, outcome.reads[index] as ReadOutcome]));
      this.take(candidates, outcomes, cursor, failure);
    });
  }

  private take(
    candidates: readonly Candidate[],
    outcomes: ReadonlyMap<Candidate, ReadOutcome>,
    cursor: Uint8Array | undefined,
    failure?: Failure,
  ): void {
    for (const candidate of candidates) {
      const outcome = outcomes.get(candidate);
      if (outcome?.ok === false) return this.goOn(this.mayReadFewer(outcome.failure) ? undefined : outcome.failure);
      const isAlive = outcome === undefined || hasValue(outcome.view);
      if (isAlive) this.list(candidate.storageKey);
      this.moveTo(
        isAlive && !this.request.isOfCells
          ? positionBehindKey(candidate.storageKey)
          : positionAfter(candidate.storageKey),
      );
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
    const mayRead = kind === "too-large" && this.disputedMax > 1;
    if (mayRead) this.disputedMax = this.disputedMax > fitting ? fitting : 1;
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

  /** Adds a key to the page. A key exists if one of its cells does, and is listed once. */
  private list(storageKey: Uint8Array): void {
    const { isOfCells } = this.request;
    const key = keyIn(storageKey);
    const last = this.keys.at(-1);
    if (isOfCells) this.sorts.push(sortIn(storageKey));
    if (isOfCells || last === undefined || !equalBytes(last, key)) this.keys.push(key);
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
    this.done({ ok: true, keys: this.keys, next, ...(this.request.isOfCells && { sorts: this.sorts }) });
  }

  private positionsFrom(cursor: Uint8Array): Uint8Array[] {
    const positions = [cursor];
    for (let next = this.nextPartitionStart(cursor); next !== undefined && positions.length < this.width; ) {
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
    return this.request.keysMax - this.keys.length;
  }

  /** How many keys the next wave asks for. Few of them may have the prefix. */
  private get sought(): number {
    const keys = this.request.prefix === undefined ? this.wanted : this.deps.limits.listKeysMax;
    return this.slicing?.mustYield() ? Math.min(keys, SLICE_RECORDS) : keys;
  }

  private hasWorkedEnough(): boolean {
    return this.hasAdvanced && (this.time.isMostlyOver || this.recordsSeen >= this.deps.limits.listRowsMax);
  }
}

function listPositionOf(position: Uint8Array): ListPosition {
  const key = keyIn(position);
  return { token: tokenIn(position), key, sort: key.length === 0 ? NO_BYTES : sortIn(position) };
}
