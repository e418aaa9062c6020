/**
 * The listing with which a reader starts: all keys of a bucket, as pages of changes.
 *
 * The cursor of the feed is taken before the first key is read, and the reader follows the feed from there after the last
 * one. So whatever the listing misses comes as a change. The cursors of a listing say where it stands, so that a reader
 * can go on with it after a restart:
 *
 *     the feed's cursor . when the listing began . a page token, as in a list of keys
 */

import type { KeyQuery } from "../../../api/parameters.js";
import type { Failed, ReadOutcome } from "../../../core/coordinator/coordinator.js";
import type { ListOutcome, ListPosition } from "../../../core/coordinator/list.js";
import type { RangeOutcome } from "../../../core/coordinator/range.js";
import { bytesOfView } from "../../../core/crdt/lattice.js";
import type { FeedChange } from "../../../core/feed/feed-api.js";
import { orderedToken } from "../../../core/replica/storage-keys.js";
import { equalBytes } from "../../../util/bytes.js";
import { tokenOf } from "../../../util/hash.js";
import { pageToken } from "../../../util/page-token.js";
import { timeLeftMs } from "../../../util/request-time.js";
import type { Edge } from "../../edge/edge.js";
import type { Account } from "../../edge/read-budget.js";
import { readPageToken } from "../routes/list.js";

/** How far a listing has come. */
export interface Listing {
  /** The cursor from which the feed is followed after the listing. */
  readonly feedCursor: string;
  /** When that cursor was taken, in milliseconds since 1970. */
  readonly beganMs: number;
  /** Where the listing goes on; undefined before its first key. */
  readonly after: ListPosition | undefined;
}

export function listingCursor(bucket: string, { feedCursor, beganMs, after }: Listing): string {
  return `${feedCursor}.${Math.floor(beganMs).toString(36)}.${after === undefined ? "" : pageToken(bucket, after)}`;
}

/** The listing that a cursor stands for, or undefined if it is not the cursor of a listing of this bucket. */
export function listingIn(bucket: string, cursor: string): Listing | undefined {
  const [, feedCursor, began, token] = /^([\w-]+)\.([0-9a-z]{1,9})\.([\w-]*)$/.exec(cursor) ?? [];
  if (feedCursor === undefined || began === undefined) return undefined;
  const after = token ? readPageToken(bucket, token) : undefined;
  return token && after === undefined ? undefined : { feedCursor, beganMs: Number.parseInt(began, 36), after };
}

/** A page of a listing. Its `next` is undefined after the last key. */
export type Listed = { readonly ok: true; readonly changes: FeedChange[]; readonly next: ListPosition | undefined };

/** A position behind all cells of a key. Sort keys are UTF-8, which never has this byte. */
const BEHIND_CELLS = Uint8Array.of(0xff);
/** The share of the deadline for finding keys, and after which no further rows are begun. */
const EARLY_SHARE = 0.5;
const ROWS_AT_ONCE_MAX = 64;

/** Reads one page. It ends before the first key that cannot be read, and fails only if that is its first one. */
export class ListingPage {
  private readonly startedMs = performance.now();
  private readonly changes: FeedChange[] = [];
  private valueBytes = 0;
  private position: ListPosition | undefined;
  private readonly itemsMax: number;
  /** Pays for the values that the page keeps while it reads further rows. */
  private readonly account: Account;

  constructor(
    private readonly edge: Edge,
    private readonly bucket: string,
    private readonly query: KeyQuery,
    private readonly after: ListPosition | undefined,
  ) {
    this.position = after;
    this.account = edge.readBudget.open();
    this.itemsMax = Math.min(query.keysMax, edge.limits.listKeysMax, edge.batchItemsMax);
  }

  async read(): Promise<Listed | Failed> {
    const listed = await this.listKeys();
    if (!listed.ok) return listed;
    const hasCells = this.edge.bucket(this.bucket).cells !== undefined;
    const end = await (hasCells ? this.readRows(listed.keys) : this.readKeys(listed.keys));
    this.account.close();
    if (typeof end === "object" && this.position === this.after) return end;
    return { ok: true, changes: this.changes, next: end === "all" ? listed.next : this.position };
  }

  private get reading() {
    const { timeoutMs, hedge } = this.query;
    const leftMs = timeLeftMs(timeoutMs, performance.now() - this.startedMs);
    return { bucket: this.bucket, level: "QUORUM", hedge, timeoutMs: leftMs, readRepair: true } as const;
  }

  private async listKeys(): Promise<ListOutcome> {
    const { key, prefix, timeoutMs } = this.query;
    if (key !== undefined) return { ok: true, keys: [key], next: undefined };
    const page = { after: this.after, prefix, keysMax: this.itemsMax, timeoutMs: timeoutMs * EARLY_SHARE };
    return new Promise((resolve) => this.edge.reads.list({ ...this.reading, ...page }, resolve));
  }

  private async readKeys(keys: readonly Uint8Array[]): Promise<"all" | "some" | Failed> {
    const { reading, edge } = this;
    const reads = keys.map((key) => ({ ...reading, key }));
    const outcomes = await new Promise<readonly ReadOutcome[]>((resolve) =>
      edge.reads.batch({ reads, writes: [] }, (outcome) => resolve(outcome.reads)),
    );
    for (const [index, key] of keys.entries()) {
      const outcome = outcomes[index] as ReadOutcome;
      if (!outcome.ok) {
        // The values of later keys may have filled the batch. A single key always has room.
        if (index > 0 || outcome.failure.kind !== "too-large" || keys.length === 1) return outcome;
        const { batchAnswerBytesMax, valueBytesMax, stateBytesMax } = edge.limits;
        const fitting = Math.max(1, Math.floor(batchAnswerBytesMax / Math.max(valueBytesMax, stateBytesMax)));
        const end = await this.readKeys(keys.slice(0, keys.length > fitting ? fitting : 1));
        return end === "all" ? "some" : end;
      }
      if (outcome.view.contents.length > 0) this.add({ kind: "state", key, sort: undefined, view: outcome.view });
      this.moveTo(key, BEHIND_CELLS);
    }
    return "all";
  }

  /** Reads ever more rows at a time, since the first one may fill the page, or each may have a single cell. */
  private async readRows(keys: readonly Uint8Array[]): Promise<"all" | "some" | Failed> {
    for (let first = 0, count = 1; first < keys.length; first += count, count = Math.min(2 * count, ROWS_AT_ONCE_MAX)) {
      const isLate = performance.now() - this.startedMs > this.query.timeoutMs * EARLY_SHARE;
      if (first > 0 && (isLate || this.isFull)) return "some";
      const some = keys.slice(first, first + count);
      const ranges = await Promise.all(some.map((key) => this.readCells(key).then((range) => this.kept(range))));
      for (const [index, key] of some.entries()) {
        const range = ranges[index] as RangeOutcome;
        if (!range.ok) return range;
        for (const { sort, view } of range.cells) {
          if (this.isFull) return "some";
          this.add({ kind: "state", key, sort, view });
          this.moveTo(key, Buffer.concat([sort, Uint8Array.of(0)]));
        }
        this.moveTo(key, range.next ?? BEHIND_CELLS);
        if (range.next !== undefined) return "some";
      }
    }
    return "all";
  }

  private kept(range: RangeOutcome): RangeOutcome {
    for (const { view } of range.ok ? range.cells : []) this.edge.readBudget.add(this.account, bytesOfView(view));
    return range;
  }

  private readCells(key: Uint8Array): Promise<RangeOutcome> {
    const { after, edge } = this;
    const from = after !== undefined && after.sort.length > 0 && equalBytes(after.key, key) ? after.sort : undefined;
    const cellsMax = Math.min(this.itemsMax - this.changes.length, edge.limits.rangeItemsMax);
    return new Promise((resolve) => edge.reads.range({ ...this.reading, key, from, to: undefined, cellsMax }, resolve));
  }

  private get isFull(): boolean {
    return this.changes.length >= this.itemsMax || this.valueBytes >= this.edge.limits.batchAnswerBytesMax;
  }

  private add(change: Extract<FeedChange, { kind: "state" }>): void {
    this.changes.push(change);
    for (const { value } of change.view.contents) this.valueBytes += value.length;
  }

  private moveTo(key: Uint8Array, sort: Uint8Array): void {
    this.position = { token: orderedToken(tokenOf(key)), key, sort };
  }
}
