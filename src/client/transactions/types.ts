/**
 * The public types of transactions. Like those of options.ts, they use no library's types.
 */

import type { Buckets, InBucket, PutInBucket } from "../types/batch-types.js";
import type { Bucket } from "../types/bucket-types.js";
import type { Abort, Expiring, ForEachKey, KeyList, KeyOrCell, Narrowed } from "../types/options.js";
import type { Duration, Instant } from "../types/temporal.js";

/** A key, or a cell, of a bucket with `writes: agreed`. */
export interface TransactionKey {
  /** The name of the bucket. In the items of `transact`, also the bucket itself, whose type and schema then apply. */
  readonly bucket: string;
  /** The key in that bucket. */
  readonly key: string;
  /** The sort key of a cell, in a bucket of type `row`. */
  readonly sort?: string | undefined;
}

/** The option of a call or an item that may be about a cell. */
export interface TransactionCell {
  /** The sort key of a cell, in a bucket of type `row`. */
  readonly sort?: string | Instant | undefined;
}

/** A key with the condition under which the transaction commits. A check must have a condition, and a write may. */
export interface TransactionCheck extends TransactionKey {
  /** The key must still have this version. Undefined means that it must have no value. */
  readonly version?: string | undefined;
  /** The name of `version` over HTTP. It means the same, except that undefined is no condition. */
  readonly ifVersion?: string | undefined;
  /** The key must have no value. */
  readonly ifAbsent?: boolean | undefined;
  /** The key must have a value, of whatever version. */
  readonly ifExists?: true | undefined;
}

/** Options of `tx.delete`. */
export interface TransactionDeleteOptions extends TransactionCell {
  /** The `token` of a lock. The transaction rejects with the code `fenced` if the key has seen a higher one. */
  readonly fence?: number | undefined;
}

/** Options of `tx.put`. */
export interface TransactionPutOptions extends TransactionDeleteOptions, Expiring {
  /** The content type to store, as for `put`. */
  readonly contentType?: string | undefined;
  /**
   * The value expires after this time: `60s`, `1.5h`, `30d`, or a number of milliseconds. With `none` it never does. With
   * `keep`, it expires when the old one would have; in `transact` that needs a `version`.
   */
  readonly ttl?: "keep" | "none" | (string & {}) | number | Duration | undefined;
}

/** A put among the `writes` of `transact`. */
export interface TransactionPut extends TransactionCheck, Omit<TransactionPutOptions, "sort"> {
  /** A string is stored as text, a Uint8Array as bytes, anything else as JSON. */
  readonly value: unknown;
}

/** A delete among the `writes` of `transact`. */
export interface TransactionDelete extends TransactionCheck, Omit<TransactionDeleteOptions, "sort"> {
  /** Marks this item as a delete. */
  readonly delete: true;
}

/** What `transact` does. Both lists together have up to 100 keys or cells, and each of them only once. */
export interface TransactItems {
  /** The puts and deletes, which are applied atomically. */
  readonly writes?: readonly (TransactionPut | TransactionDelete)[] | undefined;
  /** The conditions on keys that are not written. */
  readonly checks?: readonly TransactionCheck[] | undefined;
}

/** The items of `transact`, which may have a bucket itself in place of its name, and an instant as their sort key. */
export interface TypedTransactItems<Written extends Buckets, Checked extends Buckets> {
  readonly writes?: { readonly [At in keyof Written]: TypedWrite<Written[At]> } | readonly [] | undefined;
  readonly checks?:
    | { readonly [At in keyof Checked]: InBucket<AtCell<TransactionCheck, Checked[At]>, Checked[At]> }
    | undefined;
}

type TypedWrite<Given> =
  PutInBucket<AtCell<TransactionPut, Given>, Given> | InBucket<AtCell<TransactionDelete, Given>, Given>;

/** An item whose sort key may be an instant. A function that stands in for `transact` sees strings, as for `InBucket`. */
type AtCell<Item, Given> = unknown extends Given ? Item : Omit<Item, "sort"> & TransactionCell;

/** Options of `transact`. */
export interface TransactOptions {
  /** Milliseconds for each request. One that fails is tried up to three times. Default: the `timeoutMs` of the client. */
  readonly timeoutMs?: number | Duration | undefined;
  /** An AbortSignal that ends the call. The transaction may have committed. */
  readonly signal?: Abort | undefined;
  /** Names the transaction, so that a retry with the same items is applied only once. Default: a random name. */
  readonly idempotencyKey?: string | true | undefined;
}

/** Options of `transaction`. */
export interface TransactionOptions extends Pick<TransactOptions, "timeoutMs" | "signal"> {
  /** How often the function runs at most. If others were faster each time, the call rejects with the code `conflict`. Default: 100. */
  readonly runsMax?: number | undefined;
}

/** The result of `transact`. */
export interface TransactResult {
  /** True if all writes were made. False if a condition did not hold, and then none was made. */
  readonly ok: boolean;
  /** The new version of each write, which is undefined for a delete. Empty unless `ok`. */
  readonly versions: readonly (string | undefined)[];
  /** The keys whose conditions were found not to hold. The conditions of others may not hold either. Empty if `ok`. */
  readonly failed: readonly TransactionKey[];
}

/** What a transaction has read of a key. */
export interface TransactionRead<Value = unknown> {
  /** False when the key has no value. */
  readonly found: boolean;
  /** Parsed JSON, a string for `text/*`, else a Uint8Array. Undefined when the key has no value. */
  readonly value: Value | undefined;
  /** The content type of `value`. */
  readonly contentType: string | undefined;
  /** The version of `value`. Undefined when the key has no value, or this transaction has written it. */
  readonly version: string | undefined;
  /** When the value expires. Undefined if it does not. The `ttl` of a write of this transaction is counted from the read. */
  readonly expiresAt?: Date;
}

/** What a transaction has read, with a `value` that is defined if `found` is true. */
export type NarrowedRead<Value = unknown> = Narrowed<TransactionRead<Value>, Value>;

/** A bucket of the same client, which brings its type and its schema along, or the name of a bucket. */
type BucketOrName<Value> = string | Bucket<Value, unknown>;

/** Lists of at least so many keys. TypeScript cannot count the keys of a call that has a type argument in another way. */
type AtLeast = {
  1: readonly [KeyOrCell, ...KeyOrCell[]];
  2: readonly [KeyOrCell, ...AtLeast[1]];
  3: readonly [KeyOrCell, ...AtLeast[2]];
  4: readonly [KeyOrCell, ...AtLeast[3]];
};

/** The same type, but not inferred from this argument. Compilers before TypeScript 5.4 lack `NoInfer`. */
type NotInferred<Value> = [Value][Value extends unknown ? 0 : never];

/**
 * What the function of `db.transaction` reads and writes with. It serves one run of that function. Each method takes the
 * name of a bucket, or the bucket itself, whose type and schema then apply.
 */
export interface Transaction {
  /** Reads a key, with what this transaction has written. The transaction commits only if nobody else changes the key. */
  get<Value = unknown>(
    bucket: BucketOrName<Value>,
    key: string,
    options?: TransactionCell,
  ): Promise<NarrowedRead<Value>>;
  /** Reads several keys, or cells such as `{ key, sort }`, in one request. The results are in the same order. */
  getMany<Value = unknown, Keys extends KeyList = AtLeast[4]>(
    bucket: BucketOrName<Value>,
    keys: Keys,
  ): Promise<ForEachKey<Keys, NarrowedRead<Value>>>;
  getMany<Value = unknown, Keys extends KeyList = AtLeast[3]>(
    bucket: BucketOrName<Value>,
    keys: Keys,
  ): Promise<ForEachKey<Keys, NarrowedRead<Value>>>;
  getMany<Value = unknown, Keys extends KeyList = AtLeast[2]>(
    bucket: BucketOrName<Value>,
    keys: Keys,
  ): Promise<ForEachKey<Keys, NarrowedRead<Value>>>;
  getMany<Value = unknown, Keys extends KeyList = AtLeast[1]>(
    bucket: BucketOrName<Value>,
    keys: Keys,
  ): Promise<ForEachKey<Keys, NarrowedRead<Value>>>;
  getMany<Value = unknown, Keys extends KeyList = readonly KeyOrCell[]>(
    bucket: BucketOrName<Value>,
    keys: Keys,
  ): Promise<ForEachKey<Keys, NarrowedRead<Value>>>;
  /** Buffers a value, which is stored when the transaction commits. */
  put<Value = unknown, Input = Value>(
    bucket: string | Bucket<Value, Input>,
    key: string,
    value: NotInferred<Input>,
    options?: TransactionPutOptions,
  ): void;
  /** Buffers a delete, which is applied when the transaction commits. */
  delete(bucket: BucketOrName<unknown>, key: string, options?: TransactionDeleteOptions): void;
}
