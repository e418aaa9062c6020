/**
 * Finds keys by a secondary index, a page at a time.
 *
 * A round (index-scan.ts) gets the candidates: the entries of enough replicas of every partition. So a key whose last
 * write was acknowledged before is among them. An entry may be that of a replica that is behind, so each candidate is read
 * at the same level, and is kept only if it still has the entry's term. A page ends at a place, which means the same to
 * all nodes in any layout.
 *
 * Several elements of an array may match. The value is returned at the first of them, which a page can tell from the value
 * alone, without knowing the pages before it.
 *
 * The work for one page is bounded as for a listing: after `listRowsMax` entries, or half of the deadline, the page ends
 * and says where to go on.
 */

import { compareBytes } from "../../util/bytes.js";
import { RequestTime } from "../../util/request-time.js";
import { batch } from "../coordinator/batch.js";
import {
  EXPIRIES_AT_ONCE_MAX,
  type Failed,
  type Failure,
  failureBeforeSending,
  isAgreed,
  locate,
  type ReadOutcome,
  type ReadRequest,
  refusalToBegin,
} from "../coordinator/coordinator.js";
import type { Content, View } from "../crdt/lattice.js";
import type { LostData } from "../replica/lost-data.js";
import { keyOfRow, positionAfter, sortOfRow } from "../replica/rows.js";
import { publicNameOf } from "../ring/generations.js";
import type { IndexEntries, KeptIndex } from "./index-entries.js";
import { type Candidate, type IndexScanDeps, type JoinedEntries, scanIndex } from "./index-scan.js";
import { boundsOf, type IndexQuery, jsonFor, matches, type TermBounds, termOf } from "./terms.js";
import { type Tuple, tuplesOf } from "./tuples.js";

export interface FindDeps extends IndexScanDeps {
  readonly indexEntries: Pick<IndexEntries, "indexesOf">;
  readonly lostData: Pick<LostData, "covers" | "coversAnyOf">;
}

export interface FindRequest
  extends Pick<ReadRequest, "bucket" | "level" | "timeoutMs" | "hedge" | "allowance" | "checkedAtVersion"> {
  /** The name of the index. */
  readonly index: string;
  /** A query that `queryFault` has accepted. */
  readonly query: IndexQuery;
  readonly isReverse: boolean;
  /** The `next` of the page before. Other bytes do no harm. */
  readonly after: Uint8Array | undefined;
  /** In place of `after`: the entry that this key or cell has with this tuple, or would have. */
  readonly afterEntry?: (Pick<ReadRequest, "key" | "sort"> & { readonly tuple: Tuple }) | undefined;
  readonly itemsMax: number;
}

export interface FoundItem {
  readonly key: Uint8Array;
  /** The sort key of a cell. It is empty for a plain key. */
  readonly sort: Uint8Array;
  /** What a read returns, with all siblings. */
  readonly view: View;
}

export type FindOutcome =
  /** A page may have fewer items than asked for, even none. Only a page without `next` is the last one. */
  { readonly ok: true; readonly items: readonly FoundItem[]; readonly next: Uint8Array | undefined } | Failed;

const DATA_LOST_DETAIL =
  "all replicas of some keys had their disks replaced at the same time, so the query might miss them: write them again from a backup, and run `murmur accept-data-loss`";

/** Finds one page; `done` is called exactly once. */
export function find(deps: FindDeps, request: FindRequest, done: (outcome: FindOutcome) => void): void {
  const { bucket, level } = request;
  const refuse = (failure: Failure) => done({ ok: false, failure });
  const refusal = refusalToBegin(deps, request, deps.refusal());
  if (refusal !== undefined) return refuse(refusal);
  const index = deps.indexEntries.indexesOf(bucket).find(({ name }) => name === request.index);
  if (index === undefined) {
    const detail = `the bucket ${publicNameOf(bucket)} has no index ${request.index}: \`murmur index list\` shows the indexes`;
    return refuse(failureBeforeSending("no-such-index", level, detail));
  }
  if (deps.lostData.coversAnyOf(deps.ring.placementOf(bucket))) {
    return refuse(failureBeforeSending("data-lost", level, DATA_LOST_DETAIL));
  }
  const entry = request.afterEntry;
  const after =
    entry && Buffer.concat([termOf(index.parsedFields, entry.tuple), locate(deps, { ...entry, bucket }).row]);
  new FindPath(deps, after ? { ...request, after } : request, index, done).nextRound();
}

class FindPath {
  private readonly time: RequestTime;
  private readonly bounds: TermBounds;
  private readonly items: FoundItem[] = [];
  /** The last place that is done with. */
  private after: Uint8Array | undefined;
  private entriesSeen = 0;
  private valueBytes = 0;
  /** How many candidates gave no item. The more there were, the more the next round asks for. */
  private dropped = 0;
  /** How many of those no longer had their term. */
  private stale = 0;
  /** How many candidates are read at once. */
  private readsMax = Number.POSITIVE_INFINITY;

  constructor(
    private readonly deps: FindDeps,
    private readonly request: FindRequest,
    private readonly index: KeptIndex,
    private readonly done: (outcome: FindOutcome) => void,
  ) {
    this.time = new RequestTime(deps.clock, request.timeoutMs);
    this.bounds = boundsOf(index.parsedFields, request.query);
    this.after = request.after;
  }

  nextRound(): void {
    const { index, after } = this;
    const { isReverse, itemsMax, level, hedge, allowance } = this.request;
    if (this.items.length === 0) allowance?.drop();
    let { from, to } = this.bounds;
    if (after !== undefined && isReverse && compareBytes(after, to) < 0) to = after;
    if (after !== undefined && !isReverse && compareBytes(after, from) >= 0) from = positionAfter(after);
    // The read of each agreed candidate may have to decide its expiry.
    const roundMax = isAgreed(this.deps, index.bucket) ? EXPIRIES_AT_ONCE_MAX : Number.POSITIVE_INFINITY;
    const sought = Math.min(itemsMax - this.items.length + this.dropped, this.deps.limits.listKeysMax, roundMax);
    const round = { index, from, to, isReverse, sought, level, hedge, allowance, timeoutMs: this.time.remainingMs };
    scanIndex(this.deps, round, (outcome) => (outcome.ok ? this.onRound(outcome, sought) : this.fail(outcome.failure)));
  }

  /** Reads the first candidates whose states are not known yet, in one batch. */
  private onRound({ candidates: all, last, entriesSeen }: JoinedEntries, sought: number): void {
    const { bucket, level, hedge, allowance } = this.request;
    this.entriesSeen += entriesSeen;
    const candidates = all.slice(0, Math.min(sought, this.readsMax));
    const end = candidates.length < all.length ? candidates.at(-1)?.place : last;
    const timeoutMs = this.time.remainingMs;
    const reads = candidates
      .filter(({ state }) => state === undefined)
      .map(({ row }) => ({
        bucket,
        key: keyOfRow(row),
        sort: sortOfRow(row),
        level,
        hedge,
        timeoutMs,
        readRepair: true,
        allowance,
      }));
    if (reads.length > 0) this.deps.meter.count("murmur_index_reads_total", undefined, reads.length);
    batch(this.deps, { reads, writes: [] }, (outcome) => this.take(candidates, outcome.reads, end));
  }

  /** Takes the candidates in order. `end` is the place up to which they are complete, or undefined if none follows. */
  private take(candidates: readonly Candidate[], reads: readonly ReadOutcome[], end: Uint8Array | undefined): void {
    const { latticeOf, hybridClock, limits, clock } = this.deps;
    const lattice = latticeOf(this.request.bucket);
    const nowMs = hybridClock.nowMs();
    let nextRead = 0;
    for (const candidate of candidates) {
      if (this.isFull) return this.respond(this.after);
      const read = candidate.state === undefined ? reads[nextRead++] : undefined;
      if (read?.ok === false) return this.onFailedRead(read.failure);
      const view = read?.view ?? lattice.view(lattice.decode(candidate.state as Uint8Array), nowMs);
      const { place, row } = candidate;
      const term = place.subarray(0, place.length - row.length);
      const ranks = view.contents.map((content) => this.rankOf(term, content));
      if (ranks.every((rank) => rank === "absent")) this.stale++;
      if (ranks.includes("first")) {
        for (const { value } of view.contents) this.valueBytes += value.length;
        if (this.valueBytes > limits.batchAnswerBytesMax && this.items.length > 0) return this.respond(this.after);
        this.items.push({ key: keyOfRow(row), sort: sortOfRow(row), view });
      } else this.dropped++;
      this.after = place;
    }
    this.after = end;
    const hasWorkedEnough = this.time.isMostlyOver || this.entriesSeen >= limits.listRowsMax;
    if (end === undefined || this.isFull || hasWorkedEnough) this.respond(end);
    // The round begins in a later turn: if this node owns everything, the whole page would otherwise be one long turn.
    else clock.after(0, () => this.nextRound());
  }

  /** Where a term comes among the matching terms of a value. Behind the first one, it is not looked for. */
  private rankOf(term: Uint8Array, content: Content): "first" | "later" | "absent" {
    const { parsedFields } = this.index;
    const { query, isReverse } = this.request;
    const tuples = tuplesOf(parsedFields, jsonFor([this.index], content));
    if (typeof tuples === "string") return "absent";
    let isPresent = false;
    // Arrays are often sorted, and then this order meets an earlier term at once.
    for (const tuple of isReverse ? tuples.reverse() : tuples) {
      if (!matches(query, tuple)) continue;
      const order = compareBytes(termOf(parsedFields, tuple), term) * (isReverse ? -1 : 1);
      if (order < 0 && tuples.length > 1) return "later";
      isPresent ||= order === 0;
    }
    return isPresent ? "first" : "absent";
  }

  /** If the values did not fit into one batch, the next round reads only as many as fit even if all are the largest. */
  private onFailedRead(failure: Failure): void {
    const { batchAnswerBytesMax, valueBytesMax, stateBytesMax } = this.deps.limits;
    const fitting = Math.max(1, Math.floor(batchAnswerBytesMax / Math.max(valueBytesMax, stateBytesMax)));
    if (failure.kind !== "too-large" || this.readsMax <= fitting || this.items.length > 0) return this.fail(failure);
    this.readsMax = fitting;
    this.deps.clock.after(0, () => this.nextRound());
  }

  /** A page that has advanced ends before the failure, and succeeds. If the problem remains, the next page fails. */
  private fail(failure: Failure): void {
    if (this.after === this.request.after) this.done({ ok: false, failure });
    else this.respond(this.after);
  }

  private get isFull(): boolean {
    return this.items.length >= this.request.itemsMax;
  }

  private respond(next: Uint8Array | undefined): void {
    if (this.stale > 0) this.deps.meter.count("murmur_index_stale_entries_total", undefined, this.stale);
    this.done({ ok: true, items: this.items, next });
  }
}
