/**
 * The public types of secondary indexes. Like those of options.ts, they use no library's types.
 */

import type { SpeltLevels } from "./level-spelling.js";
import type { CallOptions, GetResult, OneValue, Paged, Single } from "./options.js";
import type { Duration, Instant } from "./temporal.js";

/** A secondary index of a bucket. `Value` is the type of the bucket's values. */
export interface Index<Value = unknown> {
  /** The name of the index. */
  readonly name: string;
  /**
   * Finds one page of the keys whose values match, in the order of the index.
   *
   *     const { items, next } = await byCustomer.find({ equal: ['ada'], from: '2026-12', limit: 20 })
   */
  find<Read extends Value = Value, Level extends string = string>(
    options: Single<FindOptions> & SpeltLevels<Level>,
  ): Promise<SingleFoundPage<Read>>;
  find<Read extends Value = Value, Level extends string = string>(
    options?: FindOptions & SpeltLevels<Level>,
  ): Promise<FoundPage<Read>>;
  /**
   * Finds all keys whose values match, page after page. `limit` and `timeoutMs` are for each page.
   *
   *     for await (const { key, value } of byCustomer.each({ equal: ['ada'] })) console.log(key, value)
   */
  each<Read extends Value = Value, Level extends string = string>(
    options: Single<FindOptions> & Paged & SpeltLevels<Level>,
  ): AsyncGenerator<Found<Read> & OneValue<Read>, void, undefined>;
  each<Read extends Value = Value, Level extends string = string>(
    options?: FindOptions & Paged & SpeltLevels<Level>,
  ): AsyncGenerator<Found<Read>, void, undefined>;
}

/** What a field of an index can be compared with. Values of different types are never equal. */
export type FieldValue = string | number | boolean | null | Instant;

/** Options of `find` and `each`. Without `equal` and bounds, all values that have an entry match. Any other option is refused. */
export interface FindOptions extends CallOptions {
  /** The values of the first fields of the index, in their order. */
  readonly equal?: readonly FieldValue[] | undefined;
  /** The lower bound of the next field (inclusive), even if the index sorts it in descending order. */
  readonly from?: string | number | Instant | undefined;
  /** The upper bound of the next field (exclusive). */
  readonly to?: string | number | Instant | undefined;
  /** Find only values whose next field is a string with this prefix. */
  readonly prefix?: string | undefined;
  /** Read the index in reverse order. `from` stays the lower bound, and `to` the upper one. */
  readonly reverse?: boolean | undefined;
  /** The maximum number of items on one page. Default: 100. The node has its own limit, 1000 by default. */
  readonly limit?: number | undefined;
  /** The `next` of the previous page of the same query. `null` and undefined ask for the first page. */
  readonly after?: string | null | undefined;
  /** When the node asks one more replica, as for `get`: `p95`, `10ms`, `tied` or `never`. */
  readonly hedge?: string | Duration | undefined;
  /** Reject with a SiblingsError when a key has more than one value. */
  readonly single?: boolean | undefined;
}

/** A key that a query has found, with what a `get` of it returns. Siblings are not merged by the bucket's merge function. */
export interface Found<Value = unknown> extends Omit<GetResult<Value>, "found" | "replicas" | "written"> {
  /** The key. It is empty if the key is not text: see `key64`. */
  readonly key: string;
  /** The key in base64url, only if it is not text. Redis' clients can write such keys. */
  readonly key64?: string;
  /** The sort key of the cell, in a bucket of type `row`. */
  readonly sort?: string;
}

/** One page of a query. */
export interface FoundPage<Value = unknown> {
  /** The keys that match, in the order of the index. Large values or the end of `timeoutMs` can cut a page short. */
  readonly items: readonly Found<Value>[];
  /** Give this as `after` to get the next page. Undefined after the last page. */
  readonly next: string | undefined;
}

/** The result of `find` with `single: true`. */
export interface SingleFoundPage<Value = unknown> extends FoundPage<Value> {
  /** The keys that match, each with one value. */
  readonly items: readonly (Found<Value> & OneValue<Value>)[];
}
