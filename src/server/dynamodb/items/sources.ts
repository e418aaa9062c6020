/**
 * Where the items of a page come from: the cells of one key, the entries of an index, or the listing of a bucket.
 */
import type { ListOutcome, ListPosition } from "../../../core/coordinator/listing/list.js";
import type { RangeOutcome } from "../../../core/coordinator/rows/range.js";
import type { FindOutcome } from "../../../core/indexes/find.js";
import type { IndexQuery } from "../../../core/indexes/terms.js";
import { orderedToken, positionAfter, TOKEN_MAX } from "../../../core/replica/storage-keys.js";
import { compareBytes, NO_BYTES, utf8 } from "../../../util/bytes.js";
import { tokenOf } from "../../../util/hash.js";
import { invalid } from "../errors.js";
import type { TableIndex } from "../tables/table.js";
import type { Cells } from "./cells.js";
import { NodeFailure } from "./failures.js";
import type { Cell } from "./keys.js";
import type { Source } from "./page.js";
import type { Selection } from "./selection.js";

/** The ordered texts of sort keys with `from` <= text < `to`, or with a prefix. */
export interface SortBounds {
  readonly from?: string;
  readonly to?: string;
  readonly prefix?: string;
}

/** The tokens with `from` <= token < `to`, in the order of records. */
export interface TokenRange {
  readonly from: bigint;
  readonly to: bigint;
}

export const ALL_TOKENS: TokenRange = { from: 0n, to: TOKEN_MAX + 1n };
export const NO_ITEMS: Source = async () => ({ views: [], hasMore: false });

export function tokenOfCell({ key }: Pick<Cell, "key">): bigint {
  return orderedToken(tokenOf(key));
}

export function rangeSource(
  cells: Cells,
  { table, start, isConsistent }: Selection,
  key: Uint8Array,
  bounds: SortBounds,
  isReverse: boolean,
): Source {
  const prefix = utf8(bounds.prefix ?? "");
  let from = bounds.from === undefined ? prefix : utf8(bounds.from);
  // UTF-8 never has the byte 0xff.
  let to = bounds.to === undefined ? Buffer.concat([prefix, Uint8Array.of(0xff)]) : utf8(bounds.to);
  const goOnAt = (next: Uint8Array) => {
    if (isReverse) to = next;
    else from = next;
  };
  if (start !== undefined) goOnAt(isReverse ? start.sort : positionAfter(start.sort));
  return async (cellsMax) => {
    if (compareBytes(from, to) >= 0) return NO_ITEMS(0);
    const page = await cells.page<RangeOutcome>(table.bucket, isConsistent, (options, done) =>
      cells.edge.reads.range({ ...options, key, from, to, isReverse, cellsMax, readRepair: true }, done),
    );
    if (page.next !== undefined) goOnAt(page.next);
    return { views: page.cells.map(({ view }) => view), hasMore: page.next !== undefined };
  };
}

export function indexSource(
  cells: Cells,
  { table, start, isConsistent }: Selection,
  index: TableIndex,
  query: IndexQuery,
  isReverse: boolean,
): Source {
  let after: Uint8Array | undefined;
  return async (itemsMax) => {
    const request = {
      index: index.storedName,
      query,
      isReverse,
      itemsMax,
      after,
      afterEntry: after ? undefined : start,
    };
    try {
      const page = await cells.page<FindOutcome>(table.bucket, isConsistent, (options, done) =>
        cells.edge.reads.find({ ...options, ...request }, done),
      );
      after = page.next;
      return { views: page.items.map(({ view }) => view), hasMore: after !== undefined };
    } catch (thrown) {
      const kind = thrown instanceof NodeFailure ? thrown.failure.kind : undefined;
      if (!index.isGlobal || (kind !== "index-building" && kind !== "no-such-index")) throw thrown;
      throw invalid(`Cannot read from backfilling global secondary index: ${index.name}`);
    }
  };
}

export function listingSource(
  cells: Cells,
  { table, start, isConsistent }: Pick<Selection, "table" | "start" | "isConsistent">,
  tokens: TokenRange,
): Source {
  const { bucket } = table;
  let after: ListPosition | undefined = start
    ? { token: tokenOfCell(start), key: start.key, sort: positionAfter(start.sort) }
    : { token: tokens.from, key: NO_BYTES, sort: NO_BYTES };
  return async (keysMax) => {
    const { entries = [], next } = await cells.page<ListOutcome>(bucket, isConsistent, (options, done) =>
      cells.edge.reads.list({ ...options, after, keysMax, wantsValues: true }, done),
    );
    after = next !== undefined && next.token < tokens.to ? next : undefined;
    // Only the last page of a segment can reach into the next one.
    const own = after === undefined ? entries.filter((entry) => tokenOfCell(entry) < tokens.to) : entries;
    return { views: own.map(({ view }) => view), hasMore: after !== undefined };
  };
}
