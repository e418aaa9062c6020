/**
 * The public types of batches: their items, options and results. Like those of options.ts, they use no library's types.
 */
import type {
  Abort,
  BatchFailed,
  Consistency,
  GetResult,
  LevelOptions,
  MapEdit,
  Plain,
  SetEdit,
  WriteResult,
} from "./options.js";

export interface BatchRead {
  readonly bucket: string;
  readonly key: string;
  /** The sort key of a cell, in a bucket of type `row`. */
  readonly sort?: string | undefined;
}

/** A `put` in a batch, with its options. */
export interface BatchPut extends BatchRead {
  readonly value: unknown;
  readonly contentType?: string | undefined;
  readonly ttl?: string | number | undefined;
  readonly context?: string | undefined;
  readonly idempotencyKey?: string | true | undefined;
  readonly stamp?: number | undefined;
  /** Only if the key has no value, as `create`. Otherwise its result has the error `precondition-failed`. */
  readonly ifAbsent?: boolean | undefined;
  /** As for `put`: in an agreed bucket, undefined means that the key has no value. */
  readonly version?: string | undefined;
  /** As for `put`. */
  readonly ifVersion?: string | undefined;
  readonly fence?: number | undefined;
}

/** A `delete` in a batch, with its options. */
export interface BatchDelete extends BatchRead {
  readonly delete: true;
  readonly context?: string | undefined;
  readonly idempotencyKey?: string | true | undefined;
  readonly stamp?: number | undefined;
  readonly version?: string | undefined;
  readonly ifVersion?: string | undefined;
  readonly fence?: number | undefined;
}

/** A change of a counter, a set or a map in a batch. */
export interface BatchChange extends BatchRead {
  /** What `add`, `editSet` or `editMap` take: `{ add: 1 }`, `{ add: ['red'] }`, `{ set: { name: 'Ada' } }`. */
  readonly op: { readonly add: number } | SetEdit | MapEdit;
  readonly context?: string | undefined;
  readonly idempotencyKey?: string | true | undefined;
}

/** The levels of a batch whose reads and writes need different ones. */
export interface BatchLevels {
  readonly read?: Consistency | undefined;
  readonly write?: Consistency | undefined;
}

/** The items of a batch. The other options may stand beside them, or in a second argument. */
export interface BatchOptions extends Pick<LevelOptions, "r" | "w"> {
  readonly reads?: readonly BatchRead[] | undefined;
  /** A key or cell may come only once, because writes of a batch have no order. Increments may come more often. */
  readonly writes?: readonly (BatchPut | BatchDelete | BatchChange)[] | undefined;
  /** One level for all items, or `{ read: 'ONE', write: 'QUORUM' }`. */
  readonly consistency?: Consistency | BatchLevels | undefined;
  /** Milliseconds for the whole batch, retries included. Default: the `timeoutMs` of the client. */
  readonly timeoutMs?: number | undefined;
  /** As for `get`. */
  readonly hedge?: string | undefined;
  /** `never`: do not repair replicas that are behind. */
  readonly readRepair?: "never" | undefined;
  /** @deprecated The same as `readRepair`, by its name in release 0.1.0. */
  readonly mend?: "never" | undefined;
  /** `never`: return the siblings, even if a bucket has a merge function. */
  readonly merge?: "never" | undefined;
  /** A read of a key with more than one value fails with a SiblingsError. */
  readonly single?: boolean | undefined;
  /**
   * False: reject when any item fails. The other writes stay, because a batch is never atomic. Default: each item has its
   * own result.
   */
  readonly partial?: boolean | undefined;
  /** `minimal`: the results of writes have no values and no contexts. */
  readonly return?: "minimal" | "representation" | undefined;
  /** An AbortSignal that ends the call. Its writes may have been applied. */
  readonly signal?: Abort | undefined;
}

/** The most items that a node takes in one batch, by default. */
export const BATCH_ITEMS_MAX = 1000;

export type BatchReadResult<Value = unknown> =
  | ({ readonly ok: true } & Omit<GetResult<Value>, "replicas"> & Plain)
  | BatchFailed;
/**
 * `value` is what an `op` has left: undefined for puts and deletes, with `return: "minimal"`, and when the answer had
 * no more room. `context` is empty with `return: "minimal"`.
 */
export type BatchWriteResult = ({ readonly ok: true; readonly value?: unknown } & WriteResult) | BatchFailed;

/** The results of a batch, in the order of its items. */
export interface BatchResult<Value = unknown> {
  readonly reads: readonly BatchReadResult<Value>[];
  readonly writes: readonly BatchWriteResult[];
}
