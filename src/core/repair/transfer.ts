/**
 * The transfer of records during a sync.
 *
 * Records that differ, or that only the peer has, are pulled and merged here. Records that the peer lacks are pushed,
 * and so are records in which the merge has joined changes of both sides. Both ways use the same idempotent merge, one
 * message at a time.
 *
 * A range of which this node lacks most is fetched: page by page in the order of the records, without a list of them
 * first. On a slow link, pages of several spans are in flight together (fetch-window.ts).
 */

import { assert } from "../../util/assert.js";
import { compareBytes, equalBytes } from "../../util/bytes.js";
import { each } from "../../util/each.js";
import { type StepSize, syncBatchSize } from "../jobs/step-size.js";
import type { Priority } from "../jobs/throttle.js";
import type { NodeId } from "../ports.js";
import { writtenAtUs } from "../replica/entry-age.js";
import { markKeyOf } from "../replica/rows/marks.js";
import { bucketIn, isStorageKey } from "../replica/storage-keys.js";
import {
  type Entry,
  type MergeResult,
  type RecordResponse,
  type ReplyTo,
  type Request,
  type RequestOf,
  type Span,
  type SyncScope,
  TRY_AGAIN_LATER,
} from "../rpc/messages.js";
import type { SyncDeps } from "./blocks.js";
import type { Move } from "./exchange.js";
import { nextWindow } from "./fetch-window.js";
import { MergeQueue } from "./merge-queue.js";
import { CoveredCells } from "./rows/covered-cells.js";

/** What a transfer needs from its `SyncSession` (exchange.ts). */
export interface TransferHost {
  readonly peer: NodeId;
  readonly move: Move | undefined;
  isExtra(): boolean;
  hasEnded(): boolean;
  /** See `PageSample`. */
  roundTripMs(): number;
  /** Sends a request to the peer. If the peer does not reply, the session ends, and `onReply` is not called. */
  call<Kind extends Request["kind"]>(request: RequestOf<Kind>, onReply: (reply: ReplyTo[Kind]) => void): void;
  /** A record did not arrive, so its partition is not in sync yet. */
  onNotSynced(storageKey: Uint8Array): void;
}

/** A fetch may hold so many pages beyond its window: these are stored while the next ones come. */
const SPARE_PAGES = 2;

export class Transfer {
  private readonly toPull: Uint8Array[] = [];
  private readonly toPush: Uint8Array[] = [];
  private readonly merges: MergeQueue;
  private isFetching = false;
  /** The pages of a fetch that may be in flight. */
  private windowPages = 1;
  /** Records moved so far. */
  readonly moved = { pulled: 0, pushed: 0 };
  /** The peer has not stored a record that it lacks, as when its disk is full. */
  wasPushRefused = false;

  constructor(
    private readonly deps: SyncDeps,
    private readonly host: TransferHost,
  ) {
    this.merges = new MergeQueue(deps, {
      priority: () => this.mergePriority,
      hasEnded: () => host.hasEnded(),
      onMerging: (entries) => this.onPulled(entries),
    });
  }

  /** The number of records to be moved. */
  get waiting(): number {
    return this.toPull.length + this.toPush.length;
  }

  pull(storageKey: Uint8Array): void {
    this.toPull.push(storageKey);
  }

  push(storageKey: Uint8Array): void {
    this.toPush.push(storageKey);
  }

  /** Moves all waiting records, then calls `onMoved`. */
  run(onMoved: () => void): void {
    const { storage, limits, throttle } = this.deps;
    const storageKeys = (this.toPull.length > 0 ? this.toPull : this.toPush).slice(0, limits.syncBatchRowsMax);
    const onCached = () => void throttle.soon(() => this.moveSome(onMoved));
    if (storage.readAhead?.(storageKeys, onCached) !== true) this.moveSome(onMoved);
  }

  private moveSome(onMoved: () => void): void {
    if (this.toPull.length > 0) this.pullSome(onMoved);
    else if (this.toPush.length === 0) onMoved();
    else if (this.host.move?.kind === "hand-over") this.handOverSome(onMoved);
    else this.pushSome(onMoved);
  }

  /**
   * Merges the peer's records in these spans, then calls `onFetched`. Nothing is promised of the result: the caller
   * compares the spans afterwards.
   */
  fetch(spans: readonly Span[], scope: SyncScope | undefined, onFetched: () => void): void {
    const waiting = [...spans];
    let inFlight = 0;
    let unstored = 0;
    const hasRoom = () => inFlight < this.windowPages && inFlight + unstored < this.windowPages + SPARE_PAGES;
    const goOn = () => {
      this.isFetching = waiting.length + inFlight + unstored > 0;
      if (!this.isFetching) return onFetched();
      while (waiting.length > 0 && hasRoom()) ask(waiting.shift() as Span);
    };
    const onStored = () => {
      unstored--;
      goOn();
    };
    const ask = ({ from, to }: Span) => {
      inFlight++;
      this.fetchPage({ kind: "sync-fetch", from, to, scope }, (entries, next) => {
        unstored++;
        this.merges.add(entries, () => {}, onStored);
        this.pushMissedMarks(entries, () => {
          // A span is finished before another begins, so that a broken fetch leaves few of them half done.
          if (next !== undefined) waiting.unshift({ from: next, to });
          inFlight--;
          goOn();
        });
      });
    };
    goOn();
  }

  /**
   * The peer reads each page of a fetch in a throttled turn, which sets the pace of an idle or a rebuilding node too. The
   * pages of further peers would multiply that pace, so they always wait for this node's own throttle.
   */
  private get mergePriority(): Priority | undefined {
    const { throttle, readiness } = this.deps;
    if (this.isFetching && this.host.isExtra()) return "yielding";
    if (!throttle.isBusy) return undefined;
    return readiness.rebuilding > 0 ? "urgent" : "yielding";
  }

  /** The peer merges a message in one turn, so this size bounds its step too. */
  private get pushSize(): StepSize {
    return this.deps.throttle.stepSize("medium", syncBatchSize(this.deps.limits));
  }

  /**
   * A peer that sends covered cells has missed a clear. It gets the mark before the fetch goes on, so that it leaves the
   * rest of the cleared range out.
   */
  private pushMissedMarks(fetched: readonly Entry[], onPushed: () => void): void {
    const covered = new CoveredCells(this.deps);
    let last: Uint8Array | undefined;
    for (const { storageKey, state } of fetched) {
      if (!covered.isCovered(storageKey, state)) continue;
      const markKey = markKeyOf(storageKey);
      if (last === undefined || !equalBytes(last, markKey)) this.push(markKey);
      last = markKey;
    }
    if (last === undefined) onPushed();
    else this.run(onPushed);
  }

  private fetchPage(
    request: RequestOf<"sync-fetch">,
    onPage: (entries: readonly Entry[], next: Uint8Array | undefined) => void,
  ): void {
    const { clock, entryAges, limits } = this.deps;
    const requestedUs = entryAges.nowUs();
    const requestedMs = clock.nowMs();
    const isAsked = (storageKey: Uint8Array) =>
      compareBytes(request.from, storageKey) <= 0 && compareBytes(storageKey, request.to) < 0;
    this.host.call(request, (page) => {
      const pageMs = clock.nowMs() - requestedMs;
      const sample = { roundTripMs: this.host.roundTripMs(), pageMs, pageBytes: bytesOf(page.records) };
      this.windowPages = nextWindow(this.windowPages, sample, limits);

      const responses = page.records.filter(({ storageKey }) => isStorageKey(storageKey) && isAsked(storageKey));
      const entries = this.entriesOf(
        responses.map(({ storageKey }) => storageKey),
        responses,
        requestedUs,
      );
      const { next } = page;
      const goesOn = next !== undefined && isAsked(next) && !equalBytes(next, request.from);
      onPage(entries, goesOn ? next : undefined);
    });
  }

  private onPulled(entries: readonly Entry[]): void {
    this.count("pulled", entries.length);
    this.host.move?.onPulled(bytesOf(entries));
  }

  private pullSome(onMoved: () => void): void {
    const storageKeys = this.toPull.slice(0, this.deps.limits.syncBatchRowsMax);
    const requestedUs = this.deps.entryAges.nowUs();
    this.host.call({ kind: "read", storageKeys }, ({ responses }) => {
      // No responses at all: the next sync tries these records again.
      for (const storageKey of responses.length === 0 ? storageKeys : []) this.host.onNotSynced(storageKey);
      this.toPull.splice(0, Math.max(1, responses.length));
      for (const [index, { status }] of responses.entries()) {
        if (status === "damaged") this.host.onNotSynced(storageKeys[index] as Uint8Array);
      }
      const entries = this.entriesOf(storageKeys, responses, requestedUs);
      const onDone = (): void => void this.deps.throttle.soon(() => this.run(onMoved));
      this.merges.add(entries, (merged, results) => this.onMerged(merged, results), onDone);
    });
  }

  private onMerged(entries: readonly Entry[], results: readonly MergeResult[]): void {
    const stored = this.deps.replica.read(entries.map(({ storageKey }) => storageKey));
    for (const [index, { storageKey, state }] of entries.entries()) {
      if (results[index]?.status !== "ok") this.host.onNotSynced(storageKey);
      const merged = stored[index]?.state;
      // Changes of both sides were joined: the peer needs the result. (After TRY_AGAIN_LATER the next sync does.)
      const isNews = merged !== undefined && !equalBytes(merged, state);
      if (isNews && results[index]?.status !== TRY_AGAIN_LATER) this.toPush.push(storageKey);
    }
  }

  private pushSome(onMoved: () => void): void {
    const { rowsMax, bytesMax } = this.pushSize;
    const storageKeys = this.toPush.slice(0, rowsMax);
    // Before the records are read, so that no entry seems younger than it is.
    const nowUs = this.deps.entryAges.nowUs();
    const responses = this.deps.replica.read(storageKeys, false, bytesMax);
    assert(responses.length > 0, "a read of rows answers at least the first");
    this.toPush.splice(0, responses.length);
    const entries = this.entriesOf(storageKeys, responses, nowUs);
    this.count("pushed", entries.length);
    const onPushed = (): void => void this.deps.throttle.soon(() => this.run(onMoved));
    if (entries.length === 0) return onPushed();
    this.host.call({ kind: "merge", cause: "sync", entries }, ({ results }) => {
      this.wasPushRefused ||= results.some(({ status }) => status !== "ok" && status !== "stale");
      this.decideRefused(
        entries.filter((_, index) => results[index]?.status === "stale"),
        onPushed,
      );
    });
  }

  /**
   * Sends records that this node no longer owns. They are current if it was ready when it left, and no tombstone was
   * forgotten since. Otherwise they carry their own age, and the peer refuses those that may have been deleted.
   */
  private handOverSome(onMoved: () => void): void {
    const { replica, entryAges, latticeOf, ring, throttle } = this.deps;
    const { rowsMax, bytesMax } = this.pushSize;
    const nowUs = entryAges.nowUs();
    const responses = replica.read(this.toPush.slice(0, rowsMax), true, bytesMax);
    const storageKeys = this.toPush.splice(0, responses.length);
    const isAwaited = ring.topology.leaving.includes(ring.self);
    const entries = responses.flatMap(({ state, isReady }, index): Entry[] => {
      const storageKey = storageKeys[index] as Uint8Array;
      // A stray record goes to the shelf when its partition is deleted.
      if (!state || replica.isStray(storageKey, state)) return [];
      const lattice = latticeOf(bucketIn(storageKey));
      return [
        {
          storageKey,
          state,
          createdAtUs: isReady && isAwaited ? nowUs : writtenAtUs(lattice, lattice.decode(state), nowUs),
        },
      ];
    });
    this.count("pushed", entries.length);
    this.host.call({ kind: "merge", cause: "sync", entries }, ({ results }) => {
      const tooOld: Entry[] = [];
      for (const [index, entry] of entries.entries()) {
        const status = results[index]?.status;
        if (status === "stale" && entry.createdAtUs < nowUs) tooOld.push(entry);
        else if (status !== "ok") this.host.onNotSynced(entry.storageKey);
      }
      // Such a record may have been deleted since, but it may also be the only copy of a write.
      const shelve = ({ storageKey, state }: Entry, onDone: (result: undefined) => void) =>
        this.deps.shelf.keep(storageKey, state, (error) => {
          if (error !== undefined) this.host.onNotSynced(storageKey);
          onDone(undefined);
        });
      each(tooOld, shelve, () => void throttle.soon(() => this.run(onMoved)));
    });
  }

  /** Decides about entries that the peer has refused as too old: this node's disk may be a restored one. */
  private decideRefused(entries: readonly Entry[], onDone: () => void): void {
    const { restoredRecords } = this.deps;
    let undecided = entries.length;
    if (undecided === 0) return onDone();
    for (const entry of entries) {
      restoredRecords.decide(this.deps, entry, (isDecided) => {
        if (!isDecided) this.host.onNotSynced(entry.storageKey);
        undecided--;
        if (undecided === 0) onDone();
      });
    }
  }

  private entriesOf(
    storageKeys: readonly Uint8Array[],
    responses: readonly Omit<RecordResponse, "status">[],
    readUs: number,
  ): Entry[] {
    return responses.flatMap(({ state, isReady }, index) => {
      const storageKey = storageKeys[index] as Uint8Array;
      if (state === undefined) return [];
      const createdAtUs = isReady ? readUs : this.deps.restoredRecords.createdAtUs(storageKey, state, readUs);
      return [{ storageKey, state, createdAtUs }];
    });
  }

  private count(direction: keyof Transfer["moved"], records: number): void {
    this.moved[direction] += records;
    this.deps.meter.count("murmur_sync_rows_total", { direction }, records);
  }
}

function bytesOf(records: readonly Pick<Entry, "storageKey" | "state">[]): number {
  return records.reduce((sum, { storageKey, state }) => sum + storageKey.length + state.length, 0);
}
