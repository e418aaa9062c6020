/**
 * The public types of the client: options and results.
 *
 * They use no types of any library, so that the package type-checks wherever it is installed.
 */

import type { MurmurError, Sibling, Written } from "../errors.js";
import type { ClientLimits } from "../limits.js";
import type { ConsistencyLevel, ReplicaRole, ReplicaState } from "./closed-sets.js";
import type { MapFields } from "./collection-types.js";
import type { Duration, Instant, ZonedDateTime } from "./temporal.js";

/**
 * How many replicas must respond: `ONE`, `TWO`, `THREE`, `QUORUM`, `ALL`, `LOCAL_ONE`, `LOCAL_QUORUM`, `EACH_QUORUM`,
 * for writes also `ANY`, in upper or lower case; or a number. Default: the consistency level of the bucket.
 */
export type Consistency = ConsistencyLevel | (string & {}) | number;

/** The consistency levels of a call. As options of a client or a bucket, they are the default of its calls. */
export interface LevelOptions {
  /** How many replicas must respond, such as `QUORUM`. Default: the level of the bucket. */
  readonly consistency?: Consistency | undefined;
  /** The consistency level of reads alone, as over HTTP. Writes ignore it. */
  readonly r?: Consistency | undefined;
  /** The consistency level of writes alone, as over HTTP. Reads ignore it. */
  readonly w?: Consistency | undefined;
}

/** The options of `new MurmurClient()`. Only `nodes` is required. */
export interface MurmurClientOptions extends LevelOptions {
  /**
   * Addresses of one or more nodes, such as `http://127.0.0.1:8101`. The client learns the other nodes from them, and
   * speaks with all of them as with these: with `https://` addresses always over TLS.
   */
  readonly nodes: readonly string[];
  /** The only cluster that the client may talk to, as `NAME` or `NAME/ID`. Default: the one that `nodes` lead to. */
  readonly cluster?: string | undefined;
  /** The content of the cluster's `ca.crt` (PEM), for `https://`. Default: the certificate authorities of the system. */
  readonly ca?: string | Uint8Array | undefined;
  /**
   * Send requests only to nodes of this datacenter, so that `LOCAL_QUORUM` always means the same one. Local levels need it
   * in a cluster of several. With a list, the client falls back to the next one while no node of its own responds.
   */
  readonly datacenter?: string | readonly string[] | undefined;
  /** The access token, or a function that returns the current one. The function is called for each request. */
  readonly token?: string | (() => string | undefined) | undefined;
  /** Send the token over `http://` to other machines too, where anybody on the way can read it. Default: false. */
  readonly allowPlainToken?: boolean | undefined;
  /**
   * With `background`, this client's requests yield to other clients' requests, as bulk work should. Default: `normal`.
   */
  readonly priority?: "normal" | "background" | undefined;
  /** Milliseconds for a whole call, retries included. Default: 2000, or 10000 with the priority `background`. */
  readonly timeoutMs?: number | Duration | undefined;
  /** With `never`, the client sends no hedged reads or writes: it does not ask a second node when the first is slow. */
  readonly hedge?: "never" | undefined;
  /**
   * Collect increments of a counter for this many milliseconds, and send only their sum. Default: 0, send each at once.
   */
  readonly coalesceMs?: number | Duration | undefined;
  /** Other limits of the client by name, such as `{ socketsMax: 16 }`. */
  readonly limits?: { readonly [Name in keyof ClientLimits]?: Limit<Name> | undefined } | undefined;
  /** Send requests to `nodes` alone, and to no address that they name, which admin ports require. */
  readonly onlyGivenNodes?: boolean | undefined;
  /**
   * Read every integer beyond ±(2^53-1) as a BigInt, and write such a number with an exponent, so that it stays a number.
   * With false, only an integer whose digits a number would change is read as a BigInt. Default: true.
   */
  readonly useBigInt?: boolean | undefined;
  /** @internal For the command `murmur`: further headers of each request to the node at this address. */
  readonly headersFor?: ((url: string) => Readonly<Record<string, string>>) | undefined;
  /** @internal For the command `murmur`: called when a node has let a batch wait. */
  readonly onYielded?: (() => void) | undefined;
}

/** A limit of the client. Those in milliseconds take a duration too. */
type Limit<Name> = Name extends `${string}Ms${"" | "Max" | "Min"}` ? number | Duration : number;

/** The options of `client.ready()`. */
export interface ReadyOptions {
  /** Milliseconds to wait at most. Default: 60000. */
  readonly timeoutMs?: number | Duration | undefined;
  /** Ends the wait, which then rejects with the signal's reason. */
  readonly signal?: Abort | undefined;
}

/** The options of `client.close()`. */
export interface CloseOptions {
  /** Reject new calls, and let the calls in flight finish first. Default: false. */
  readonly drain?: boolean | undefined;
  /** Milliseconds after which a drain rejects the calls that are left. Default: 8000. */
  readonly timeoutMs?: number | Duration | undefined;
}

/** What a client has sent besides the first request of each call, or has held back, since it was made. */
export interface ClientStats {
  /** Reads that the client sent to a further node, because the first was slow. Hedges of nodes are in `replicas`. */
  readonly hedgesSent: number;
  /** How many of these hedges gave the result. */
  readonly hedgesWon: number;
  /** Calls whose hedge was due, and was held back because the budget for hedges was spent. */
  readonly hedgesWithoutBudget: number;
  /** Calls whose hedge was due, and was held back because all other nodes were late or down too. */
  readonly hedgesWithoutSpare: number;
  /** Requests that the client sent again: after a failure, or because a node seemed lost. */
  readonly retries: number;
}

/** The options of `client.bucket()`. They are the defaults of the calls on the bucket that it returns. */
export interface BucketOptions extends LevelOptions {
  /**
   * Collect increments of a counter for this many milliseconds, and send only their sum. Default: the client's setting.
   */
  readonly coalesceMs?: number | Duration | undefined;
}

/** The options of a bucket that validates the values which are written through it. */
export interface SchemaOptions<Value = unknown, Input = Value> extends BucketOptions {
  /** A Standard Schema, as of zod or valibot. A write stores its output, or is refused. Reads are not validated. */
  readonly schema: Schema<Value, Input>;
}

/** The part of a Standard Schema (standardschema.dev) that the client uses. */
export type Schema<Value = unknown, Input = Value> = {
  readonly "~standard": {
    readonly version: 1;
    readonly vendor: string;
    readonly validate: (value: unknown) => SchemaResult<Value> | Promise<SchemaResult<Value>>;
    readonly types?: { readonly input: Input; readonly output: Value } | undefined;
  };
};

/** What a schema says of a value. */
export type SchemaResult<Value> =
  { readonly value: Value; readonly issues?: undefined } | { readonly issues: readonly SchemaIssue[] };

/** One reason for which a schema refuses a value. */
export interface SchemaIssue {
  /** What is wrong, in the words of the schema. */
  readonly message: string;
  /** The names and indexes that lead to the wrong field. */
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

/** The part of an AbortSignal that the client uses. */
export interface Abort {
  readonly aborted: boolean;
  readonly reason?: unknown;
  addEventListener(type: "abort", listener: () => void): void;
  removeEventListener(type: "abort", listener: () => void): void;
}

/** The options that all reads and writes of a bucket take. */
export interface CallOptions extends LevelOptions {
  /** Milliseconds for the whole call, retries included. Default: the `timeoutMs` of the client. */
  readonly timeoutMs?: number | Duration | undefined;
  /** An AbortSignal that ends the call. An aborted write may have been applied. */
  readonly signal?: Abort | undefined;
}

/** The options of a call about one key, or about one cell of a key. */
export interface CellOptions extends CallOptions {
  /** The sort key of a cell, in a bucket of type `row`. */
  readonly sort?: string | Instant | undefined;
}

/** Options of `get`, `count`, `elements` and `fields`. */
export interface GetOptions extends CellOptions {
  /**
   * When the node sends the read to one more replica, because the first ones are slow: `p95`, `p99.9`, `10ms`, `tied` or
   * `never`. With `never`, the client does not send it to a second node either.
   */
  readonly hedge?: string | Duration | undefined;
  /** With `never`, this read does not repair replicas that are behind. */
  readonly readRepair?: "never" | undefined;
  /** With `never`, the read returns the siblings, even if the bucket has a merge function. */
  readonly merge?: "never" | undefined;
  /** Reject with a SiblingsError when the key has more than one value. */
  readonly single?: boolean | undefined;
  /** Only for `get` of a register or of siblings: tell when each value was written. */
  readonly written?: boolean | undefined;
}

/** Options of `getMany`. */
export type GetManyOptions = Omit<GetOptions, "sort" | "written">;

/** Options with `single: true`, under which no result has siblings. */
export type Single<Options> = Options & { readonly single: true };

/** A key, or a cell of a key in a bucket of type `row`. */
export type KeyOrCell = string | { readonly key: string; readonly sort?: string | Instant | undefined };

/** The keys of `getMany`. The empty tuple makes TypeScript count the keys of a literal list. */
export type KeyList = readonly KeyOrCell[] | readonly [];

/** A list with one result for each key. */
export type ForEachKey<Keys extends KeyList, Result> = { -readonly [At in keyof Keys]: Result };

/** Options of `delete`. */
export interface DeleteOptions extends CellOptions {
  /**
   * With `never`, the client does not send this write of a register to a second node when the first is slow. The policies
   * of reads are ignored.
   */
  readonly hedge?: string | Duration | undefined;
  /** The `context` of an earlier response: this write replaces what that response has seen. */
  readonly context?: string | undefined;
  /**
   * Makes this write idempotent: give a string that identifies it, or `true` for a random one. The write then counts
   * once, however often it is sent, and the client repeats it when its outcome is unknown. Such a write first reads a
   * quorum, and makes the stored record some tens of bytes larger for as long as the idempotency key is kept.
   */
  readonly idempotencyKey?: string | true | undefined;
  /**
   * The timestamp of this write in microseconds since 1970, such as `Date.now() * 1000`, in a bucket with `clientStamps`.
   * The write with the latest timestamp wins, in whatever order they arrive. The client repeats such a write when its
   * outcome is unknown.
   */
  readonly stamp?: number | Instant | ZonedDateTime | undefined;
  /**
   * Write only if the key still has this version: the `version` of a read, the `context` of a write, or an ETag. Otherwise
   * the call rejects with the code `precondition-failed`. Needs a bucket with `writes: agreed`.
   *
   * `version: undefined` is the version of a key without a value: the write is made only if it still has none.
   * To write without a condition, leave `version` out.
   */
  readonly version?: string | undefined;
  /** The name of `version` over HTTP. It means the same, except that undefined is no condition. */
  readonly ifVersion?: string | undefined;
  /**
   * The `token` of a lock. The call rejects with the code `fenced` if the key has seen a higher one. Needs a bucket with
   * `writes: agreed`.
   */
  readonly fence?: number | undefined;
}

/** The option of each write that takes a `ttl`. */
export interface Expiring {
  /**
   * Instead of `ttl`, when the value expires: a Date, an instant, an ISO string, or milliseconds since 1970. If this machine's
   * clock is wrong, the value lives for the time that is left by that clock. A time that has passed lets the value
   * expire at once.
   */
  readonly expiresAt?: Date | Instant | ZonedDateTime | string | number | undefined;
}

/** Options of `update`. `timeoutMs` is for each of its requests; one that fails for a transient reason gets three tries. */
export interface UpdateOptions extends CellOptions, Expiring {
  /** The content type to store, as for `put`. Without it, `update` keeps the content type that it has read. */
  readonly contentType?: string | undefined;
  /** The new value expires after this time, or never with `none`. With `keep`, it expires when the old one would have. */
  readonly ttl?: "keep" | "none" | (string & {}) | number | Duration | undefined;
  /** The `token` of a lock. The call rejects with the code `fenced` if the key has seen a higher one. */
  readonly fence?: number | undefined;
}

/** Options of `create`. */
export interface CreateOptions extends UpdateOptions {
  /** The idempotency key of this write, as for `put`. Default: a random one, so that the client can retry the write. */
  readonly idempotencyKey?: string | true | undefined;
}

/** Options of `compareAndSet`. */
export interface CompareOptions extends CreateOptions {
  /** The `version` of a `get` or of an earlier result. Undefined: write only if the key has no value. */
  readonly version: string | undefined;
}

/** The result of `compareAndSet`. `ok` says whether the value was written. */
export type CompareResult<Value = unknown> =
  | {
      readonly ok: true;
      /** The new version. */
      readonly version: string;
      /** The fencing token of the new version. Each later version has a higher one. */
      readonly fence: number;
    }
  | {
      readonly ok: false;
      /** The current version; undefined if the key has no value. */
      readonly version: string | undefined;
      /** The current value. */
      readonly value: Value | undefined;
    };

/** Options of `lock` and `lead`. */
export interface LockOptions {
  /** How long the lock stays when it is not renewed: `10s`, or a number of milliseconds. */
  readonly ttl: string | number | Duration;
  /**
   * How many milliseconds to wait while another client has it; then the call rejects with the code `locked`. 0: try once.
   * Default: the call's `timeoutMs`, or else forever. The call also waits through an outage; if the time ends during
   * one, it rejects with that error.
   */
  readonly waitMs?: number | Duration | undefined;
  /** Limits the wait as `waitMs` does, if that is not given. The client's `timeoutMs` does not limit it. */
  readonly timeoutMs?: number | Duration | undefined;
  /** An AbortSignal that ends the waiting. In `lead`, it also aborts the signal of the task. */
  readonly signal?: Abort | undefined;
}

/** A lock that this client holds. With `await using`, the end of the block releases it. */
export interface Lock {
  /** The fencing token. Each later holder has a higher one. */
  readonly token: number;
  /** Aborts before another client can take the lock, and when the client is closed. `release` does not abort it. */
  readonly signal: FullSignal;
  /** Keeps the lock for its whole `ttl` from now on. Rejects with the code `lock-lost` if it is lost. */
  renew(): Promise<void>;
  /** Lets others take the lock at once. Does nothing if it was lost. */
  release(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

/** An AbortSignal, where the program has its type. */
type FullSignal = typeof globalThis extends { AbortSignal: { prototype: infer Signal } } ? Signal : Abort;

/** The argument of the task of `lead`: the fencing token of the lock, and a signal that aborts when it is lost, or with the call's own. */
export type Leader = Pick<Lock, "token" | "signal">;

/** Options of `put`. */
export interface PutOptions extends DeleteOptions, Expiring {
  /** The content type to store. A string and bytes are stored as they are, anything else as JSON. */
  readonly contentType?: string | undefined;
  /**
   * The value expires after this time: `60s`, `1.5h`, `30d`, or a number of milliseconds. With `none` it never does, even
   * if its bucket has a `ttl`. Beside a `version`, also `keep`.
   */
  readonly ttl?: "keep" | "none" | (string & {}) | number | Duration | undefined;
  /** Write only if the key has no value, or reject with `precondition-failed`. Needs a bucket with `writes: agreed`. */
  readonly ifAbsent?: boolean | undefined;
}

/** What a result has only within a session. */
interface InSessionResult {
  /** True if no replica has what the session had seen of the key any more, as after a restore. The session goes on. */
  readonly reset?: true;
}

/** The result of a write that has succeeded. */
export interface WriteResult extends InSessionResult {
  /** Opaque text. Give it to a later write that should replace this one. */
  readonly context: string;
}

/** Options of a change of a counter, a set or a map. */
export interface ChangeOptions extends CellOptions {
  /**
   * The `context` of an earlier response: only what it has seen is removed. Default: whatever a quorum has. Additions
   * ignore the context.
   */
  readonly context?: string | undefined;
  /** Makes this change idempotent, as for `put`: it is applied once, however often it is sent. */
  readonly idempotencyKey?: string | true | undefined;
}

/** The expiry of a counter, a set, a map or a touched key. It only ever moves to a later time. */
export interface Extending {
  /**
   * The whole key or cell lives at least for this time: `60s`, `30d`, or a number of milliseconds. With `none` it never
   * expires. Default: the `ttl` of the bucket. A key that never expires rejects a time with the code `permanent-key`.
   */
  readonly ttl?: "none" | (string & {}) | number | Duration | undefined;
  /**
   * Instead of `ttl`, until when it lives at least, by the clocks of the nodes: a Date, an instant, an ISO string, or milliseconds
   * since 1970. A time that has passed creates no key.
   */
  readonly expiresAt?: Date | Instant | ZonedDateTime | string | number | undefined;
}

/** Options of `touch`. */
export interface TouchOptions extends CellOptions, Extending {
  /** The idempotency key of this touch: a repetition with it extends nothing further. */
  readonly idempotencyKey?: string | true | undefined;
}

/** Options of a change of a counter, a set or a map. */
export interface EditOptions<Return = "minimal" | "representation"> extends ChangeOptions, Extending {
  /**
   * With `minimal`, the result has a `context` but no `value`. That saves most of the work if the set or map is large,
   * and the token needs no role `read`. Default: `representation`.
   */
  readonly return?: Return | undefined;
}

/** The options of a change whose result has the new value. */
export type WithValue = EditOptions<"representation">;

/** The result of a change of a counter, a set or a map. */
export interface ChangeResult<Value> extends WriteResult {
  /** The value after the change, at the replica that made it. */
  readonly value: Value;
}

/** Options of `addMany`. */
export interface AddManyOptions<Return = "representation"> extends CallOptions, Extending {
  /** With `minimal`, the results have no values, and the token needs no role `read`. Default: `representation`. */
  readonly return?: Return | undefined;
  /** The idempotency key of the whole call, or `true` for a random one. The same increments with the same key count once. */
  readonly idempotencyKey?: string | true | undefined;
}

/** The result of an item that failed. The other items have their own results. */
export interface BatchFailed {
  readonly ok: false;
  /** Why the item failed. */
  readonly error: MurmurError;
  /** The version that a write met, if its `version`, `ifAbsent` or `fence` did not hold. Read the key before the next try. */
  readonly version?: string;
}

/** The result of one increment of `addMany`. `value` is the counter after all increments of its key. */
export type AddResult<Counted = ChangeResult<number>> = ({ readonly ok: true } & Counted) | BatchFailed;

/** The result of `count`, `elements` and `fields`. */
export interface ReadResult<Value> extends InSessionResult {
  /** False when the key does not exist. */
  readonly found: boolean;
  /** The counter, set or map; 0, [] or {} when the key does not exist. */
  readonly value: Value;
  /** When the key expires. Undefined if it does not. */
  readonly expiresAt?: Date;
  /** Opaque text. Give it to a later change that should remove only what was read here. */
  readonly context: string;
  /** The replicas that the node asked for this read, and how they responded. */
  readonly replicas: readonly Replica[];
}

/** The option of the loops that go through all pages. */
export interface Paged {
  /** A clearer name for `limit`, which in this call is the size of each page and does not end the loop. */
  readonly pageSize?: number | undefined;
}

/** Options of `keys` and `eachKey`. */
export interface KeysOptions extends CallOptions, Pick<GetOptions, "hedge"> {
  /** The maximum number of keys on one page. The node has its own limit, 1000 by default. */
  readonly limit?: number | undefined;
  /** The `next` of the previous page. `null` and undefined ask for the first page. */
  readonly after?: string | null | undefined;
  /** List only keys with this prefix. The nodes still go through all keys of the bucket. */
  readonly prefix?: string | undefined;
}

/** Options of `entries`. `limit` and `timeoutMs` are for each page, which has up to 1,000 keys or cells by default. */
export interface EntriesOptions extends KeysOptions, Pick<GetOptions, "single"> {}

/** Selects cells of a key by their sort keys. Without any of the three, it selects all. */
export interface CellSelection extends CallOptions {
  /** The lower bound: cells with an earlier sort key are left out. */
  readonly from?: string | Instant | undefined;
  /** The end: cells with this sort key or a later one are left out. */
  readonly to?: string | Instant | undefined;
  /** Select only cells whose sort keys have this prefix. */
  readonly prefix?: string | undefined;
}

/** Options of `countCells`. */
export interface CountCellsOptions extends CellSelection, Pick<GetOptions, "hedge"> {}

/** Options of `deleteCells`. */
export interface DeleteCellsOptions extends CellSelection {
  /** The `next` of the previous page, and not a sort key. `null` and undefined ask for the first page. */
  readonly after?: string | null | undefined;
  /** The maximum number of cells on one page. The node has its own limit, 1000 by default. */
  readonly limit?: number | undefined;
}

/** Options of `range` and `eachCell`. */
export interface RangeOptions extends Omit<DeleteCellsOptions, "after">, Pick<GetOptions, "hedge"> {
  /** The `next` of the previous page, or a sort key, which is left out. `null` and undefined ask for the first page. */
  readonly after?: string | Instant | null | undefined;
  /** Begin with the last cell. `from` stays the lower bound and `to` the upper one. */
  readonly reverse?: boolean | undefined;
  /** Reject with a SiblingsError when a cell has more than one value. */
  readonly single?: boolean | undefined;
}

/** What one replica did for a response. */
export interface Replica {
  /** The id of the replica's node, such as `n1`. */
  readonly node: string;
  /** When the replica was called, in milliseconds since the start of the request. */
  readonly askedMs: number;
  /** How many milliseconds the replica took to respond. Undefined if it had not responded yet. */
  readonly ms: number | undefined;
  /** The part that the replica had in the request: `first`, `hedge`, `self` or `late`. */
  readonly role: ReplicaRole | (string & {});
  /** What the replica's response showed: `same`, `behind` (and repaired), `failed` or `pending`. */
  readonly state: ReplicaState | (string & {});
}

/** The result of `get`. */
export interface GetResult<Value = unknown> extends InSessionResult {
  /** False when the key does not exist. */
  readonly found: boolean;
  /** Parsed JSON, a string for `text/*`, else a Uint8Array. Undefined when the key does not exist or has siblings. */
  readonly value: Value | undefined;
  /** All values of the key: none, one, or several that were written concurrently. Merge these. */
  readonly values: readonly Value[];
  /** The values with their content types when there are several. Empty when there is one: see `values`. */
  readonly siblings: readonly Sibling<Value>[];
  /** The content type of `value`. Undefined when the key does not exist or has siblings. */
  readonly contentType: string | undefined;
  /** Opaque text. Give it to a later write that should replace what was read here. */
  readonly context: string;
  /** The version to give to `compareAndSet`, in buckets with `writes: agreed`. Undefined when the key does not exist. */
  readonly version?: string | undefined;
  /** When the value expires, or the last of its siblings. Undefined if it does not. */
  readonly expiresAt?: Date;
  /** When `value` was written, if a `get` has `written: true`. Siblings have their own times, and a merged value has none. */
  readonly written?: Written;
  /** The replicas that the node asked for this read, and how they responded. */
  readonly replicas: readonly Replica[];
}

/** A result that has exactly one value. */
export interface OneValue<Value> {
  /** The value, which is never undefined. */
  readonly value: Value;
}

/** A result whose `value` is defined exactly if `found` is true. */
export type Narrowed<Result, Value> = Result &
  ({ readonly found: true; readonly value: Value } | { readonly found: false; readonly value: undefined });

/** The result of `get` with `single: true`. */
export type SingleResult<Value = unknown> = Narrowed<GetResult<Value>, Value>;

/** What `getMany` has read of one key. */
export interface GetManyResult<Value = unknown>
  extends Omit<GetResult<Value>, "replicas" | "reset" | "written">,
    Plain {}

/** A key with its value, as `entries` yields it. */
export interface Entry<Value = unknown> extends Omit<GetManyResult<Value>, "found"> {
  /** The key. */
  readonly key: string;
  /** The sort key of the cell, in a bucket of type `row`. */
  readonly sort?: string;
}

/** One page of the keys of a bucket. The end of `timeoutMs` can leave it short or empty although more follow: see `next`. */
export interface KeyPage {
  /** The keys of this page that are text. */
  readonly keys: readonly string[];
  /** The keys of this page that are not text, in base64url, if it has any. Only Redis' clients write such keys. */
  readonly keys64?: readonly string[];
  /** Give this as `after` to read the next page. Undefined after the last page. */
  readonly next: string | undefined;
}

/** The value of a counter, a set or a map, as ranges and batches return it. */
export interface Plain {
  /**
   * The number of a counter, the elements of a set or the fields of a map, as `count`, `elements` and `fields` return
   * them. Other types lack this field. `value` has the same within an object, as `{ value: 5 }`.
   */
  readonly plain?: number | string[] | MapFields;
}

/** One cell of a key in a bucket of type `row`. */
export interface Cell<Value = unknown>
  extends Omit<GetResult<Value>, "found" | "replicas" | "reset" | "written">,
    Plain {
  /** The sort key of the cell. */
  readonly sort: string;
}

/** One page of the cells of a key. */
export interface CellPage<Value = unknown> {
  /** The cells, ordered by the UTF-8 bytes of their sort keys. Large values or the end of `timeoutMs` can cut a page short. */
  readonly cells: readonly Cell<Value>[];
  /** Give this as `after` to read the next page, in either direction. Undefined after the last page. */
  readonly next: string | undefined;
}

/** The result of `range` with `single: true`. */
export interface SingleCellPage<Value = unknown> extends CellPage<Value> {
  /** The cells, each with one value. */
  readonly cells: readonly (Cell<Value> & OneValue<Value>)[];
}

/** The result of `deleteCells`. */
export interface DeletedCells {
  /** How many cells were deleted. Even after 0 there may be more: see `next`. */
  readonly deleted: number;
  /** Give this as `after` to delete more. Undefined when no cell is left. */
  readonly next: string | undefined;
}
