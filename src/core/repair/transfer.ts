/**
 * The transfer of records during a sync.
 *
 * Records that differ, or that only the peer has, are pulled and merged here. Records that the peer lacks are pushed,
 * and so are records in which the merge has joined changes of both sides. Both ways use the same idempotent merge, one
 * message at a time.
 *
 * A range of which this node lacks most is fetched: page by page in the order of the records, without a list of them
 * first.
 */

import { assert } from "../../util/assert.js";
import { compareBytes, equalBytes } from "../../util/bytes.js";
import { each } from "../../util/each.js";
import type { NodeId } from "../ports.js";
import { writtenAtUs } from "../replica/entry-age.js";
import { markKeyOf } from "../replica/marks.js";
import { bucketIn, isStorageKey } from "../replica/storage-keys.js";
import {
  type Entry,
  type MergeResult,
  type RecordResponse,
  type ReplyTo,
  type Request,
  type RequestOf,
  type SyncScope,
  TRY_AGAIN_LATER,
} from "../rpc/messages.js";
import type { SyncDeps } from "./blocks.js";
import { CoveredCells } from "./covered-cells.js";
import type { Move } from "./exchange.js";

/** What a transfer needs from its `SyncSession` (exchange.ts). */
export interface TransferHost {
  readonly peer: NodeId;
  readonly move: Move | undefined;
  isExtra(): boolean;
  /** Sends a request to the peer. If the peer does not reply, the session ends, and `onReply` is not called. */
  call<Kind extends Request["kind"]>(request: RequestOf<Kind>, onReply: (reply: ReplyTo[Kind]) => void): void;
  /** A record did not arrive, so its partition is not in sync yet. */
  onNotSynced(storageKey: Uint8Array): void;
}

/** Fetched pages that may wait for the disk: one is synced while the next ones come. */
const PAGES_PENDING_MAX = 3;

export class Transfer {
  private readonly toPull: Uint8Array[] = [];
  private readonly toPush: Uint8Array[] = [];
  /** Records moved so far. */
  readonly moved = { pulled: 0, pushed: 0 };

  constructor(
    private readonly deps: SyncDeps,
    private readonly host: TransferHost,
  ) {}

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
   * Merges the peer's records from `from` up to `to`, then calls `onFetched`. Nothing is promised of the result: the
   * caller compares the range afterwards.
   */
  fetch(from: Uint8Array, to: Uint8Array, scope: SyncScope | undefined, onFetched: () => void): void {
    let position: Uint8Array | undefined = from;
    let isAsking = false;
    let pending = 0;
    const goOn = () => {
      if (isAsking || pending >= PAGES_PENDING_MAX) return;
      if (position === undefined) return pending === 0 ? onFetched() : undefined;
      isAsking = true;
      this.fetchPage({ kind: "sync-fetch", from: position, to, scope }, (entries, next) => {
        pending++;
        this.deps.replica.merge("sync", entries, () => {
          pending--;
          goOn();
        });
        position = next;
        this.pushMissedMarks(entries, () => {
          isAsking = false;
          goOn();
        });
      });
    };
    goOn();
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

  /**
   * Asks for one page of a fetch. The peer reads each page in a throttled turn, which sets the pace here too. The pages
   * of further peers would multiply that pace, so they wait for this node's own throttle.
   */
  private fetchPage(
    request: RequestOf<"sync-fetch">,
    onPage: (entries: readonly Entry[], next: Uint8Array | undefined) => void,
  ): void {
    const requestedUs = this.deps.entryAges.nowUs();
    const isAsked = (storageKey: Uint8Array) =>
      compareBytes(request.from, storageKey) <= 0 && compareBytes(storageKey, request.to) < 0;
    this.host.call(request, (page) => {
      const responses = page.records.filter(({ storageKey }) => isStorageKey(storageKey) && isAsked(storageKey));
      const entries = this.entriesOf(
        responses.map(({ storageKey }) => storageKey),
        responses,
        requestedUs,
      );
      this.onPulled(entries);
      const { next } = page;
      const goesOn = next !== undefined && isAsked(next) && !equalBytes(next, request.from);
      const store = () => onPage(entries, goesOn ? next : undefined);
      if (this.host.isExtra()) this.deps.throttle.soon(store);
      else store();
    });
  }

  private onPulled(entries: readonly Entry[]): void {
    this.count("pulled", entries.length);
    this.host.move?.onPulled(entries.reduce((sum, { storageKey, state }) => sum + storageKey.length + state.length, 0));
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
      this.onPulled(entries);
      this.deps.replica.merge("sync", entries, (results) => {
        this.onMerged(entries, results);
        this.deps.throttle.soon(() => this.run(onMoved));
      });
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
    const storageKeys = this.toPush.slice(0, this.deps.limits.syncBatchRowsMax);
    // Before the records are read, so that no entry seems younger than it is.
    const nowUs = this.deps.entryAges.nowUs();
    const responses = this.deps.replica.read(storageKeys);
    assert(responses.length > 0, "a read of rows answers at least the first");
    this.toPush.splice(0, responses.length);
    const entries = this.entriesOf(storageKeys, responses, nowUs);
    this.count("pushed", entries.length);
    const onPushed = (): void => void this.deps.throttle.soon(() => this.run(onMoved));
    if (entries.length === 0) return onPushed();
    this.host.call({ kind: "merge", cause: "sync", entries }, ({ results }) => {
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
    const { replica, entryAges, latticeOf, ring, limits, throttle } = this.deps;
    const nowUs = entryAges.nowUs();
    const responses = replica.read(this.toPush.slice(0, limits.syncBatchRowsMax), true);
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
