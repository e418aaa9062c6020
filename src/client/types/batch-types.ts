/**
 * The public types of batches: their items, options and results. Like those of options.ts, they use no library's types.
 */

import type { Bucket } from "./bucket-types.js";
import type { MapEdit, SetEdit } from "./collection-types.js";
import type {
  Abort,
  BatchFailed,
  Consistency,
  Expiring,
  Extending,
  GetResult,
  LevelOptions,
  Narrowed,
  Plain,
  WriteResult,
} from "./options.js";
import type { Duration, Instant, ZonedDateTime } from "./temporal.js";

/** A `get` in a batch: the key, or the cell, to read. */
export interface BatchRead {
  /** The name of the bucket, or the bucket itself, whose type and schema then apply. */
  readonly bucket: string;
  /** The key in that bucket. */
  readonly key: string;
  /** The sort key of a cell, in a bucket of type `row`. */
  readonly sort?: string | Instant | undefined;
}

/** A `put` in a batch, with its options. */
export interface BatchPut extends BatchRead, Expiring {
  /** A string is stored as text, a Uint8Array as bytes, anything else as JSON. */
  readonly value: unknown;
  /** The content type to store. */
  readonly contentType?: string | undefined;
  /** The value expires after this time: `60s`, `12h`, or a number of milliseconds. With `none` it never does. */
  readonly ttl?: "none" | (string & {}) | number | Duration | undefined;
  /** The `context` of an earlier response: this write replaces or removes what that response has seen. */
  readonly context?: string | undefined;
  /** Makes this write idempotent, as for `put`: it is applied once, however often it is sent. */
  readonly idempotencyKey?: string | true | undefined;
  /** The timestamp of this write in microseconds since 1970, in a bucket with `clientStamps`. */
  readonly stamp?: number | Instant | ZonedDateTime | undefined;
  /** Write only if the key has no value, as `create` does. Otherwise the result has the error `precondition-failed`. */
  readonly ifAbsent?: boolean | undefined;
  /** Write only if the key still has this version, as for `put`. Undefined means that it has no value. */
  readonly version?: string | undefined;
  /** The name of `version` over HTTP. It means the same, except that undefined is no condition. */
  readonly ifVersion?: string | undefined;
  /** The `token` of a lock. The write fails with the code `fenced` if the key has seen a higher one. */
  readonly fence?: number | undefined;
}

/** A `delete` in a batch, with its options. */
export interface BatchDelete extends BatchRead {
  /** Marks this item as a delete. */
  readonly delete: true;
  /** The `context` of an earlier response: this write replaces or removes what that response has seen. */
  readonly context?: string | undefined;
  /** Makes this write idempotent, as for `put`: it is applied once, however often it is sent. */
  readonly idempotencyKey?: string | true | undefined;
  /** The timestamp of this write in microseconds since 1970, in a bucket with `clientStamps`. */
  readonly stamp?: number | Instant | ZonedDateTime | undefined;
  /** Delete only if the key still has this version, as for `delete`. */
  readonly version?: string | undefined;
  /** The name of `version` over HTTP. It means the same, except that undefined is no condition. */
  readonly ifVersion?: string | undefined;
  /** The `token` of a lock. The write fails with the code `fenced` if the key has seen a higher one. */
  readonly fence?: number | undefined;
}

/** A change of a counter, a set or a map in a batch, or a `touch`. */
export interface BatchChange extends BatchRead, Extending {
  /**
   * What `add`, `editSet` or `editMap` take: `{ add: 1 }`, `{ add: ['red'] }`, `{ set: { name: 'Ada' } }`. With
   * `{ touch: true }`, the `value` of the result says whether the key exists.
   */
  readonly op: { readonly add: number } | SetEdit | MapEdit | { readonly touch: true };
  /** The `context` of an earlier response: this write replaces or removes what that response has seen. */
  readonly context?: string | undefined;
  /** Makes this write idempotent, as for `put`: it is applied once, however often it is sent. */
  readonly idempotencyKey?: string | true | undefined;
}

/** The consistency levels of a batch whose reads and writes need different ones. */
export interface BatchLevels {
  /** The consistency level of the reads. */
  readonly read?: Consistency | undefined;
  /** The consistency level of the writes. */
  readonly write?: Consistency | undefined;
}

/** The items of a batch. The other options may stand beside them, or in a second argument. */
export interface BatchOptions extends Pick<LevelOptions, "r" | "w"> {
  /** The keys and cells to read. */
  readonly reads?: readonly BatchRead[] | undefined;
  /**
   * The puts, deletes and changes. A key or cell may come only once, because the writes of a batch have no order.
   * Increments may come more often.
   */
  readonly writes?: readonly (BatchPut | BatchDelete | BatchChange)[] | undefined;
  /** One consistency level for all items, or `{ read: 'ONE', write: 'QUORUM' }`. */
  readonly consistency?: Consistency | BatchLevels | undefined;
  /** Milliseconds for the whole batch, retries included. Default: the `timeoutMs` of the client. */
  readonly timeoutMs?: number | Duration | undefined;
  /** When the node sends a read to one more replica, as for `get`: `p95`, `10ms`, `tied` or `never`. */
  readonly hedge?: string | Duration | undefined;
  /** With `never`, the reads do not repair replicas that are behind. */
  readonly readRepair?: "never" | undefined;
  /** With `never`, the reads return the siblings, even if a bucket has a merge function. */
  readonly merge?: "never" | undefined;
  /** A read of a key with more than one value fails with a SiblingsError. */
  readonly single?: boolean | undefined;
  /**
   * With false, the call rejects when any item fails. The other writes stay, because a batch is never atomic.
   * Default: each item has its own result.
   */
  readonly partial?: boolean | undefined;
  /** With `minimal`, the results of writes have no values and no contexts. */
  readonly return?: "minimal" | "representation" | undefined;
  /** An AbortSignal that ends the call. Its writes may have been applied. */
  readonly signal?: Abort | undefined;
}

/** The most items that a node takes in one batch, by default. */
export const BATCH_ITEMS_MAX = 1000;

/** The result of one read of a batch. Check `ok` first. */
export type BatchReadResult<Value = unknown> =
  ({ readonly ok: true } & Omit<GetResult<Value>, "replicas" | "written"> & Plain) | BatchFailed;
/**
 * The result of one write of a batch. Check `ok` first.
 *
 * `value` is the counter, set or map after an `op`. It is undefined for puts and deletes, with `return: "minimal"`,
 * and when the response had no more room. `context` is empty with `return: "minimal"`.
 */
export type BatchWriteResult = ({ readonly ok: true; readonly value?: unknown } & WriteResult) | BatchFailed;

/** The results of a batch, in the order of its items. */
export interface BatchResult<Value = unknown> {
  /** One result for each of `reads`. */
  readonly reads: readonly BatchReadResult<Value>[];
  /** One result for each of `writes`. */
  readonly writes: readonly BatchWriteResult[];
}

/** The results of a batch with `single: true`. */
export interface SingleBatchResult<Value = unknown> extends BatchResult<Value> {
  /** One result for each of `reads`, whose `value` is defined if it was `found`. */
  readonly reads: readonly (Narrowed<Exclude<BatchReadResult<Value>, BatchFailed>, Value> | BatchFailed)[];
}

/**
 * An item whose bucket is `Given`: a name, or a bucket itself. A function that stands in for `batch` or `transact` gets no
 * `Given`, and sees names, as in earlier releases.
 */
export type InBucket<Item, Given> = Omit<Item, "bucket" | "value"> & {
  readonly bucket: unknown extends Given ? string : Given extends string | Bucket ? Given : never;
};

/** Such an item with a value of the type that its bucket takes. */
export type PutInBucket<Put, Given> = InBucket<Put, Given> & {
  readonly value: [Given] extends [Bucket<infer _Value, infer Input>] ? Input : unknown;
};

/** The bucket of each item of a list. */
export type Buckets = readonly unknown[];
export type AnyBuckets = (string | Bucket)[];

/** A batch of such items. The empty tuple makes TypeScript tell the items of a literal list apart. */
export interface TypedBatch<Read extends Buckets, Written extends Buckets>
  extends Omit<BatchOptions, "reads" | "writes"> {
  readonly reads?: { readonly [At in keyof Read]: InBucket<BatchRead, Read[At]> } | readonly [] | undefined;
  readonly writes?: { readonly [At in keyof Written]: TypedWrite<Written[At]> } | readonly [] | undefined;
}

type TypedWrite<Given> = PutInBucket<BatchPut, Given> | InBucket<BatchDelete, Given> | InBucket<BatchChange, Given>;

/** `Result`, in which each read has the type of its bucket, if any bucket has one. */
export type TypedResult<Result, Read extends Buckets, IsSingle = false> = { [At in keyof Read]: unknown } extends {
  [At in keyof Read]: ValueOf<Read[At]>;
}
  ? Result
  : Pick<BatchResult, "writes"> & {
      readonly reads: { readonly [At in keyof Read]: ReadOf<ValueOf<Read[At]>, IsSingle> };
    };

type ValueOf<Given> = Given extends Bucket<infer Value, infer _Input> ? Value : unknown;
type ReadOf<Value, IsSingle> = (IsSingle extends true ? SingleBatchResult<Value> : BatchResult<Value>)["reads"][number];
