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
import { pageToken } from "../../../api/wire/page-token.js";
import type { ListedEntry, ListOutcome, ListPosition } from "../../../core/coordinator/listing/list.js";
import type { Failed, ReadOutcome, ReadRequest } from "../../../core/coordinator/requests.js";
import type { RangeOutcome } from "../../../core/coordinator/rows/range.js";
import { hasValue } from "../../../core/crdt/lattice.js";
import type { FeedChange } from "../../../core/feed/feed-api.js";
import { cursorIn } from "../../../core/feed/feed-cursor.js";
import { levelOfCursor } from "../../../core/feed/feed-majorities.js";
import { orderedToken } from "../../../core/replica/storage-keys.js";
import { equalBytes } from "../../../util/bytes.js";
import { tokenOf } from "../../../util/hash.js";
import type { Exchange } from "../../edge/exchange.js";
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

/** Reads one page. It ends before the first key that cannot be read, and fails only if that is its first one. */
export async function readListingPage(
  exchange: Exchange,
  bucket: string,
  { key, prefix, keysMax, timeoutMs, hedge }: KeyQuery,
  { feedCursor, after }: Listing,
): Promise<Listed | Failed> {
  const { edge } = exchange;
  // The feed reads at this level too, so no listed key goes back.
  const reading = { bucket, level: levelOfCursor(cursorIn(bucket, feedCursor)), hedge, timeoutMs };
  if (key !== undefined) {
    const request = { ...reading, key, readRepair: true };
    return edge.bucket(bucket).cells === undefined
      ? readKey(exchange, request)
      : readRow(exchange, request, keysMax, after);
  }

  const page = { after, prefix, keysMax: Math.min(keysMax, edge.limits.listKeysMax), wantsValues: true };
  const listed = await new Promise<ListOutcome>((done) =>
    edge.reads.list({ ...reading, ...page }, done, exchange.asRequester()),
  );
  return listed.ok ? pageOf(listed.entries ?? [], listed.next) : listed;
}

async function readKey(exchange: Exchange, request: ReadRequest): Promise<Listed | Failed> {
  const outcome = await new Promise<ReadOutcome>((done) =>
    exchange.edge.reads.read(request, done, exchange.asRequester()),
  );
  if (!outcome.ok) return outcome;
  const { view } = outcome;
  return pageOf(hasValue(view) ? [{ key: request.key, sort: undefined, view }] : [], undefined);
}

async function readRow(
  exchange: Exchange,
  request: ReadRequest,
  itemsMax: number,
  after: ListPosition | undefined,
): Promise<Listed | Failed> {
  const { edge } = exchange;
  const { key } = request;
  const from = after !== undefined && after.sort.length > 0 && equalBytes(after.key, key) ? after.sort : undefined;
  const page = { from, to: undefined, cellsMax: Math.min(itemsMax, edge.limits.rangeItemsMax) };
  const range = await new Promise<RangeOutcome>((done) =>
    edge.reads.range({ ...request, ...page }, done, exchange.asRequester()),
  );
  if (!range.ok) return range;

  const entries = range.cells.map(({ sort, view }) => ({ key, sort, view }));
  return pageOf(entries, range.next && { token: orderedToken(tokenOf(key)), key, sort: range.next });
}

function pageOf(entries: readonly ListedEntry[], next: ListPosition | undefined): Listed {
  return { ok: true, changes: entries.map(({ key, sort, view }) => ({ kind: "state", key, sort, view })), next };
}
