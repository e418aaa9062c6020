/**
 * Finds keys by a secondary index, a page at a time.
 *
 * A round (index-scan.ts) gets the candidates: the entries of enough replicas of every partition. So a key whose last
 * write was acknowledged before is among them. An entry may be outdated, so each candidate is read at the same level,
 * once for a page, and its value decides where it is listed. A page ends at a place, which means the same to all nodes
 * in any layout.
 *
 * A replica reads its entries at one moment, so a key that moves within their span is a candidate at its old or its new
 * place. Between two rounds a key can move behind the query's back, so a page uses up one round before it begins another.
 *
 * Several elements of an array may match. The value is returned at the first of them, which a page can tell from the value
 * alone, without knowing the pages before it.
 *
 * The work for one page is bounded as for a listing: after `listRowsMax` entries, or half of the deadline, the page ends
 * and says where to go on.
 */

import { bytesToMapKey, compareBytes } from "../../util/bytes.js";
import { RequestTime } from "../../util/request-time.js";
import { batch } from "../coordinator/batching/batch.js";
import { isAgreed } from "../coordinator/deps.js";
import { locate } from "../coordinator/locate.js";
import {
  EXPIRIES_AT_ONCE_MAX,
  type Failed,
  type Failure,
  failureBeforeSending,
  type ReadOutcome,
  type ReadRequest,
  refusalIfStuck,
  refusalToBegin,
} from "../coordinator/requests.js";
import { untrustedClockFailure } from "../coordinator/untrusted-clock.js";
import type { Content, View } from "../crdt/lattice.js";
import { hasExpiry } from "../crdt/lattice.js";
import type { LostData } from "../replica/lost-data.js";
import { keyIn, positionAfter, sortIn } from "../replica/storage-keys.js";
import { publicNameOf } from "../ring/generations.js";
import type { IndexEntries, KeptIndex } from "./index-entries.js";
import { type Candidate, type IndexScanDeps, type JoinedEntries, scanIndex } from "./index-scan.js";
import { type FoundItem, PageItems } from "./page-items.js";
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

export type { FoundItem };

export interface FoundPage {
  readonly ok: true;
  /** A page may have fewer items than asked for, even none. Only a page without `next` is the last one. */
  readonly items: readonly FoundItem[];
  readonly next: Uint8Array | undefined;
  /** How many rounds the page took. After only one, it has every key that has moved within its span. */
  readonly rounds: number;
}

export type FindOutcome = FoundPage | Failed;

/** In an agreed bucket, a value that is being replaced has an entry for its record and one for the accepted state. */
const AGREED_ENTRIES_PER_VALUE = 2;

const DATA_LOST_DETAIL =
  "all replicas of some keys had their disks replaced at the same time, so the query might miss them: write them again from a backup, and run `murmur accept-data-loss`";

/** Finds one page; `done` is called exactly once. */
export function find(deps: FindDeps, request: FindRequest, done: (outcome: FindOutcome) => void): void {
  const { bucket, level } = request;
  const refuse = (failure: Failure) => done({ ok: false, failure });
  const refusal = refusalToBegin(deps, request, deps.refusal()) ?? refusalIfStuck(deps, level);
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
    entry && Buffer.concat([termOf(index.parsedFields, entry.tuple), locate(deps, { ...entry, bucket }).storageKey]);
  new FindPath(deps, after ? { ...request, after } : request, index, done).nextRound();
}

class FindPath {
  private readonly time: RequestTime;
  private readonly bounds: TermBounds;
  private readonly items: PageItems;
  /** The places of each record that this page has read. Further entries of such a record add nothing. */
  private readonly placesByStorageKey = new Map<string, readonly Uint8Array[]>();
  /** The last place that is done with. */
  private after: Uint8Array | undefined;
  private entriesSeen = 0;
  private rounds = 0;
  /** How many candidates gave no item at their own place. The more there were, the more the next round asks for. */
  private dropped = 0;
  /** How many of those no longer had their term. */
  private stale = 0;
  /** How many candidates are read at once. */
  private readsMax: number;
  private readonly compare = (a: Uint8Array, b: Uint8Array): number =>
    this.request.isReverse ? compareBytes(b, a) : compareBytes(a, b);

  constructor(
    private readonly deps: FindDeps,
    private readonly request: FindRequest,
    private readonly index: KeptIndex,
    private readonly done: (outcome: FindOutcome) => void,
  ) {
    this.time = new RequestTime(deps.clock, request.timeoutMs);
    this.bounds = boundsOf(index.parsedFields, request.query);
    this.items = new PageItems(this.compare, request.itemsMax, deps.limits.batchAnswerBytesMax);
    this.after = request.after;
    // The read of each agreed candidate may have to decide its expiry.
    this.readsMax = isAgreed(deps, index.bucket) ? EXPIRIES_AT_ONCE_MAX : Number.POSITIVE_INFINITY;
  }

  nextRound(): void {
    const { index, after } = this;
    const { isReverse, level, hedge, allowance } = this.request;
    if (this.items.isEmpty) allowance?.drop();
    let { from, to } = this.bounds;
    if (after !== undefined && isReverse && compareBytes(after, to) < 0) to = after;
    if (after !== undefined && !isReverse && compareBytes(after, from) >= 0) from = positionAfter(after);
    const entriesPerValue = isAgreed(this.deps, index.bucket) ? AGREED_ENTRIES_PER_VALUE : 1;
    const sought = Math.min(entriesPerValue * this.wanted, this.deps.limits.listKeysMax);
    const round = { index, from, to, isReverse, sought, level, hedge, allowance, timeoutMs: this.time.remainingMs };
    this.rounds++;
    scanIndex(this.deps, round, (outcome) => {
      if (!outcome.ok) return this.fail(outcome.failure);
      this.entriesSeen += outcome.entriesSeen;
      this.readSome(outcome);
    });
  }

  /** Reads the records of the first candidates of a round in one batch, unless their states are known. */
  private readSome(round: JoinedEntries): void {
    const { bucket, level, hedge, allowance } = this.request;
    const candidates = round.candidates.slice(0, Math.min(this.wanted, this.deps.limits.listKeysMax, this.readsMax));
    const unread = new Map<string, Uint8Array>();
    // Only the first candidate of a record is looked at, and replicas leave a large state out of the others.
    const seen = new Set<string>();
    for (const { storageKey, state } of candidates) {
      const name = bytesToMapKey(storageKey);
      if (state === undefined && !seen.has(name) && !this.placesByStorageKey.has(name)) unread.set(name, storageKey);
      seen.add(name);
    }
    const asked = { bucket, level, hedge, timeoutMs: this.time.remainingMs, readRepair: true, allowance };
    const reads = Array.from(unread.values(), (storageKey) => ({
      ...asked,
      key: keyIn(storageKey),
      sort: sortIn(storageKey),
    }));
    if (reads.length > 0) this.deps.meter.count("murmur_index_reads_total", undefined, reads.length);
    batch(this.deps, { reads, writes: [] }, (outcome) => {
      const readsByStorageKey = new Map(
        Array.from(unread.keys(), (name, at) => [name, outcome.reads[at] as ReadOutcome]),
      );
      this.take(candidates, readsByStorageKey, { ...round, candidates: round.candidates.slice(candidates.length) });
    });
  }

  /** Takes the candidates in order, and goes on with the `rest` of their round. */
  private take(candidates: readonly Candidate[], reads: ReadonlyMap<string, ReadOutcome>, rest: JoinedEntries): void {
    const { latticeOf, hybridClock, limits, clock } = this.deps;
    const lattice = latticeOf(this.request.bucket);
    const nowMs = hybridClock.nowMs();
    const { isClockOff } = this.deps.entryAges;
    for (const candidate of candidates) {
      if (this.isFull) return this.respond(this.after);
      const recordName = bytesToMapKey(candidate.storageKey);
      let places = this.placesByStorageKey.get(recordName);
      if (places === undefined) {
        const read = reads.get(recordName);
        if (read?.ok === false) return this.onFailedRead(read.failure);
        const state = read === undefined ? lattice.decode(candidate.state as Uint8Array) : lattice.bottom;
        if (isClockOff && hasExpiry(lattice, state))
          return this.onFailedRead(untrustedClockFailure(this.request.level));
        places = this.list(candidate.storageKey, read?.view ?? lattice.view(state, nowMs));
        this.placesByStorageKey.set(recordName, places);
      }
      if (!places.some((place) => this.compare(place, candidate.place) === 0)) this.countDropped(candidate, places);
      this.after = candidate.place;
    }

    const isRoundOver = rest.candidates.length === 0;
    if (isRoundOver) this.after = rest.last;
    const hasWorkedEnough = this.time.isMostlyOver || this.entriesSeen >= limits.listRowsMax;
    if (this.after === undefined || this.isFull || hasWorkedEnough) this.respond(this.after);
    // The page goes on in a later turn: if this node owns everything, the whole page would otherwise be one long turn.
    else clock.after(0, () => (isRoundOver ? this.nextRound() : this.readSome(rest)));
  }

  /** Adds a record to the page at the places that its values have now, unless an earlier page has passed them. */
  private list(storageKey: Uint8Array, view: View): Uint8Array[] {
    const { after } = this.request;
    const places: Uint8Array[] = [];
    for (const content of view.contents) {
      const term = this.firstTermOf(content);
      if (term === undefined) continue;
      const place = Buffer.concat([term, storageKey]);
      if (places.some((other) => place.equals(other))) continue;
      places.push(place);
      if (after !== undefined && this.compare(place, after) <= 0) continue;
      this.items.add(place, { key: keyIn(storageKey), sort: sortIn(storageKey), view });
    }
    return places;
  }

  /** The first of a value's matching terms in the direction of the query, or undefined if the value does not match. */
  private firstTermOf(content: Content): Uint8Array | undefined {
    const { parsedFields } = this.index;
    const tuples = tuplesOf(parsedFields, jsonFor([this.index], content));
    if (typeof tuples === "string") return undefined;
    let first: Uint8Array | undefined;
    for (const tuple of tuples) {
      if (!matches(this.request.query, tuple)) continue;
      const term = termOf(parsedFields, tuple);
      if (first === undefined || this.compare(term, first) < 0) first = term;
    }
    return first;
  }

  /** Counts an entry at which its record is not listed. It is stale unless it may be that of a further element. */
  private countDropped(candidate: Candidate, places: readonly Uint8Array[]): void {
    const isOfArray = this.index.parsedFields.some(({ inElement }) => inElement !== undefined);
    const isFurtherElement = isOfArray && places.some((place) => this.compare(place, candidate.place) < 0);
    this.dropped++;
    if (!isFurtherElement) this.stale++;
  }

  /** If the values did not fit into one batch, the next round reads only as many as fit even if all are the largest. */
  private onFailedRead(failure: Failure): void {
    const { batchAnswerBytesMax, valueBytesMax, stateBytesMax } = this.deps.limits;
    const fitting = Math.max(1, Math.floor(batchAnswerBytesMax / Math.max(valueBytesMax, stateBytesMax)));
    if (failure.kind !== "too-large" || this.readsMax <= fitting || this.listed > 0) return this.fail(failure);
    this.readsMax = fitting;
    this.deps.clock.after(0, () => this.nextRound());
  }

  /** A page that has advanced ends before the failure, and succeeds. If the problem remains, the next page fails. */
  private fail(failure: Failure): void {
    if (this.after === this.request.after) this.done({ ok: false, failure });
    else this.respond(this.after);
  }

  /** The number of items up to the last place that is done with. */
  private get listed(): number {
    return this.after === undefined ? 0 : this.items.countUpTo(this.after);
  }

  /** How many more candidates should fill the page. */
  private get wanted(): number {
    return this.request.itemsMax - this.listed + this.dropped;
  }

  private get isFull(): boolean {
    return this.after !== undefined && this.items.isFullAt(this.after);
  }

  private respond(end: Uint8Array | undefined): void {
    if (this.stale > 0) this.deps.meter.count("murmur_index_stale_entries_total", undefined, this.stale);
    this.done({ ok: true, ...this.items.pageUpTo(end), rounds: this.rounds });
  }
}
