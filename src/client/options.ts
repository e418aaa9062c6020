/**
 * The public types of the client: options and results.
 *
 * They use no types of any library, so that the package type-checks wherever it is installed.
 */

import type { EditOptions, HasResult, MapEdit, MapFields, SetEdit, WithValue } from "./collection-types.js";
import type { MurmurError, Sibling } from "./errors.js";
import type { Change, ChangesOptions, WatchedChange, WatchOptions } from "./feed/types.js";
import type { Index } from "./index-types.js";
import type { ClientLimits } from "./limits.js";

/**
 * How many replicas must answer: `ONE`, `TWO`, `THREE`, `QUORUM`, `ALL`, `LOCAL_ONE`, `LOCAL_QUORUM`, `EACH_QUORUM`,
 * for writes also `ANY`, in upper or lower case; or a number. Default: the consistency level of the bucket.
 */
export type Consistency = LevelName | (string & {}) | number;

/** Editors propose these names. Any text compiles, because a level may come from a setting. */
type LevelName = "ANY" | "ONE" | "TWO" | "THREE" | "QUORUM" | "ALL" | "LOCAL_ONE" | "LOCAL_QUORUM" | "EACH_QUORUM";

/** The consistency levels of a call. As options of a client or a bucket, they are the default of its calls. */
export interface LevelOptions {
  /** How many replicas must answer, such as `QUORUM`. Default: the level of the bucket. */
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
  /** The content of the cluster's `ca.crt` (PEM), for `https://`. Default: the certificate authorities of the system. */
  readonly ca?: string | Uint8Array | undefined;
  /** Send requests only to nodes of this datacenter, so that `LOCAL_QUORUM` always means the same one. Default: all. */
  readonly datacenter?: string | undefined;
  /** The access token, or a function that returns the current one. The function is called for each request. */
  readonly token?: string | (() => string | undefined) | undefined;
  /** Send the token over `http://` to other machines too, where anybody on the way can read it. Default: false. */
  readonly allowPlainToken?: boolean | undefined;
  /** Milliseconds for a whole call, retries included. Default: 2000. */
  readonly timeoutMs?: number | undefined;
  /** With `never`, the client sends no hedged reads: it does not ask a second node when the first is slow. */
  readonly hedge?: "never" | undefined;
  /**
   * Collect increments of a counter for this many milliseconds, and send only their sum. Default: 0, send each at once.
   */
  readonly coalesceMs?: number | undefined;
  /** Other limits of the client by name, such as `{ socketsMax: 16 }`. */
  readonly limits?: { readonly [Name in keyof ClientLimits]?: number | undefined } | undefined;
  /** @internal For the command `murmur`: send requests to `nodes` alone, and to no address that they name. */
  readonly onlyGivenNodes?: boolean | undefined;
  /** @internal For the command `murmur`: further headers of each request to the node at this address. */
  readonly headersFor?: ((url: string) => Readonly<Record<string, string>>) | undefined;
}

/** What a client has sent besides the first request of each call, since it was made. */
export interface ClientStats {
  /** Reads that the client sent to a further node, because the first was slow. Hedges of nodes are in `replicas`. */
  readonly hedgesSent: number;
  /** How many of these hedged reads gave the result. */
  readonly hedgesWon: number;
  /** Requests that the client sent again: after a failure, or because a node seemed lost. */
  readonly retries: number;
}

/** The options of `client.bucket()`. They are the defaults of the calls on the bucket that it returns. */
export interface BucketOptions extends LevelOptions {
  /** Collect increments of a counter for this many milliseconds, and send only their sum. Default: that of the client. */
  readonly coalesceMs?: number | undefined;
}

/**
 * The keys of one bucket and their values. Every promise rejects with a MurmurError, or with the reason of the signal.
 */
export interface Bucket {
  /** The name of the bucket. */
  readonly name: string;
  /**
   * Reads a key. If the key does not exist, `found` is false; that is no error.
   *
   *     const { found, value } = await users.get('ada')
   */
  get<Value = unknown>(key: string, options?: GetOptions): Promise<GetResult<Value>>;
  /**
   * Writes a key. A string is stored as text, a Uint8Array as bytes, anything else as JSON.
   *
   *     await users.put('ada', { name: 'Ada' }, { consistency: 'QUORUM' })
   */
  put(key: string, value: unknown, options?: PutOptions): Promise<WriteResult>;
  /**
   * Deletes a key. With a `context`, it deletes only what that context has seen, and later writes stay.
   *
   *     await users.delete('ada')
   */
  delete(key: string, options?: DeleteOptions): Promise<WriteResult>;
  /**
   * Writes a key only if it has no value. Returns false if it had one. It needs a bucket with `writes: agreed`.
   *
   *     if (await jobs.create('daily', { state: 'new' })) console.log('this client was the first')
   */
  create(key: string, value: unknown, options?: CreateOptions): Promise<boolean>;
  /**
   * Writes a key only if it still has the version that the caller has read. If not, the result has the current value and
   * version. It needs a bucket with `writes: agreed`.
   *
   *     const { value, version } = await jobs.get('daily')
   *     const { ok } = await jobs.compareAndSet('daily', next(value), { version })
   */
  compareAndSet<Value = unknown>(key: string, value: Value, options: CompareOptions): Promise<CompareResult<Value>>;
  /**
   * Reads a key, changes its value, and writes it if nobody else has changed it. Otherwise it begins again, so `change` may
   * be called several times. `change` gets undefined if there is no value. If it returns undefined, nothing is written.
   *
   *     await visits.update<number>('ada', (count = 0) => count + 1)
   *
   * The read is linearizable, whatever level reads have by default. `change` must not write the key itself.
   * Returns what `change` has returned. It needs a bucket with `writes: agreed`.
   */
  update<Value = unknown>(
    key: string,
    change: (value: Value | undefined) => Value | undefined | Promise<Value | undefined>,
    options?: UpdateOptions,
  ): Promise<Value | undefined>;
  /**
   * Waits for a lock and takes it. The lock lasts for its `ttl`, unless it is renewed. It needs a bucket with
   * `writes: agreed`.
   *
   *     const lock = await locks.lock('daily', { ttl: '10s' })
   *     await results.put('daily', result, { fence: lock.token })
   *     await lock.release()
   *
   * A process may be stopped for longer than the `ttl`, and go on without knowing. So give the `token` to all that the lock
   * protects, for example as `fence` of a write.
   */
  lock(key: string, options: LockOptions): Promise<Lock>;
  /**
   * Waits for a lock, runs `task`, and renews the lock until the task has ended. Returns what the task returns.
   * It needs a bucket with `writes: agreed`.
   *
   *     await locks.lead('scheduler', { ttl: '10s' }, async ({ token, signal }) => {
   *       while (!signal.aborted) await scheduleNext(token)
   *     })
   */
  lead<Result>(name: string, options: LockOptions, task: (leader: Leader) => Result | Promise<Result>): Promise<Result>;
  /**
   * Adds to a counter; `by` may be negative.
   *
   *     const { value } = await visits.add('home', 1)
   *
   * After an error with `mayHaveApplied`, the increment may have counted or not. With an `idempotencyKey`, the client
   * repeats it in this case, and it counts once.
   */
  add(key: string, by: number, options?: ChangeOptions): Promise<ChangeResult<number>>;
  /**
   * Adds to many counters in one call, which is much cheaper than one `add` for each. A key may come several times.
   *
   *     const results = await visits.addMany([['home', 1], ['about', 5], ['home', 1]])
   *
   * Each increment has its own result, in the order given. The promise rejects when an increment is not valid; then
   * nothing was sent.
   */
  addMany(increments: Iterable<readonly [key: string, by: number]>, options?: AddManyOptions): Promise<AddResult[]>;
  /**
   * Adds one or more elements to a set. When another client removes the same element concurrently, the element stays.
   *
   *     await tags.addTo('ada', ['new', 'red'])
   */
  addTo(key: string, elements: string | readonly string[], options?: WithValue): Promise<ChangeResult<string[]>>;
  addTo(key: string, elements: string | readonly string[], options: EditOptions): Promise<WriteResult>;
  /** Removes one or more elements from a set. */
  removeFrom(key: string, elements: string | readonly string[], options?: WithValue): Promise<ChangeResult<string[]>>;
  removeFrom(key: string, elements: string | readonly string[], options: EditOptions): Promise<WriteResult>;
  /** Adds elements to a set and removes others, in one change. */
  editSet(key: string, edit: SetEdit, options?: WithValue): Promise<ChangeResult<string[]>>;
  editSet(key: string, edit: SetEdit, options: EditOptions): Promise<WriteResult>;
  /**
   * Changes several fields of a map, all or none.
   *
   *     await profiles.editMap('ada', { set: { name: 'Ada' }, counters: { logins: 1 }, remove: ['draft'] })
   */
  editMap(key: string, edit: MapEdit, options?: WithValue): Promise<ChangeResult<MapFields>>;
  editMap(key: string, edit: MapEdit, options: EditOptions): Promise<WriteResult>;
  /** Reads a counter. A key that does not exist counts as 0. */
  count(key: string, options?: GetOptions): Promise<ReadResult<number>>;
  /** Reads the elements of a set, in the order of their UTF-8 bytes. */
  elements(key: string, options?: GetOptions): Promise<ReadResult<string[]>>;
  /** Reads the fields of a map. */
  fields(key: string, options?: GetOptions): Promise<ReadResult<MapFields>>;
  /**
   * Tells whether a set has an element, or each of several, without fetching the set.
   *
   *     if (await tags.has('ada', 'red')) …
   */
  has<Elements extends string | readonly string[]>(
    key: string,
    elements: Elements,
    options?: GetOptions,
  ): Promise<HasResult<Elements>>;
  /** Counts the elements of a set, or the fields of a map, without fetching them. A key that does not exist has 0. */
  size(key: string, options?: GetOptions): Promise<number>;
  /** Reads one field of a map, without fetching the others. The result is undefined if there is no such field. */
  field<Value = unknown>(key: string, name: string, options?: GetOptions): Promise<Value | undefined>;
  /** Lists one page of the keys, in the order of their hashes. Keys that are not text are in `keys64` of the page. */
  keys(options?: KeysOptions): Promise<KeyPage>;
  /**
   * Lists all keys, page after page. A key that is written or deleted during the loop may be listed or not.
   *
   *     for await (const key of users.eachKey()) console.log(key)
   *
   * Redis' clients can write keys that are not text. This call leaves those out, and emits a warning of the process when
   * it meets one. `keys` returns them in `keys64`.
   */
  eachKey(options?: KeysOptions): AsyncGenerator<string, void, undefined>;
  /**
   * A secondary index of this bucket, by which keys are found from the fields of their values. This call sends nothing.
   *
   *     const { items } = await users.index('byEmail').find({ equal: ['ada@example.org'] })
   */
  index<Value = unknown>(name: string): Index<Value>;
  /**
   * Reads one page of the cells of a key, in a bucket of type `row`.
   *
   *     const { cells, next } = await timelines.range('ada', { reverse: true, limit: 20 })
   */
  range<Value = unknown>(key: string, options?: RangeOptions): Promise<CellPage<Value>>;
  /** Reads all cells from `from` up to `to`, page after page. A cell that exists during the whole loop comes once. */
  eachCell<Value = unknown>(key: string, options?: RangeOptions): AsyncGenerator<Cell<Value>, void, undefined>;
  /** Counts the cells of a key, or those that `from`, `to` and `prefix` select. The nodes read all these cells to count them. */
  countCells(key: string, options?: CellSelection): Promise<number>;
  /**
   * Deletes one page of the cells of a key: at most `limit` (100). Call it again with the answered `next` as `from`, until
   * `next` is undefined, or call `deleteAllCells`.
   */
  deleteCells(key: string, options?: DeleteCellsOptions): Promise<DeletedCells>;
  /**
   * Deletes all cells of a key, or those that `from`, `to` and `prefix` select, page after page. Cells that are written
   * meanwhile may stay. `timeoutMs` is for each page. After an error, the same call deletes the rest.
   *
   *     const { deleted } = await timelines.deleteAllCells('ada', { to: '2026' })
   */
  deleteAllCells(key: string, options?: CellSelection): Promise<Pick<DeletedCells, "deleted">>;
  /**
   * Clears all cells of a key, or those that `from`, `to` and `prefix` select, in one write that leaves no tombstones. A put
   * that begins afterwards stays, and a concurrent one may be cleared. The cells must be registers, and not agreed ones.
   *
   *     await jobs.clearCells('mail', { to: firstOpenJob })
   */
  clearCells(key: string, options?: CellSelection): Promise<void>;
  /**
   * Reads the feed of a bucket with `feed: true`. After each acknowledged write, its key comes in that state or a later one.
   * The loop waits for further changes, also through outages, until it is left or aborted.
   *
   *     for await (const change of orders.changes({ after: saved ?? 'start' })) await apply(change, change.cursor)
   */
  changes<Value = unknown>(options?: ChangesOptions): AsyncGenerator<Change<Value>, void, undefined>;
  /**
   * Yields the present state of a key, and then its later states. A slow loop skips states. It needs a bucket with a feed.
   *
   *     for await (const { value } of orders.watch('17')) show(value)
   */
  watch<Value = unknown>(key: string, options?: WatchOptions): AsyncGenerator<WatchedChange<Value>, void, undefined>;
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
  readonly timeoutMs?: number | undefined;
  /** An AbortSignal that ends the call. An aborted write may have been applied. */
  readonly signal?: Abort | undefined;
}

/** The options of a call about one key, or about one cell of a key. */
export interface CellOptions extends CallOptions {
  /** The sort key of a cell, in a bucket of type `row`. */
  readonly sort?: string | undefined;
}

/** Options of `get`, `count`, `elements` and `fields`. */
export interface GetOptions extends CellOptions {
  /**
   * When the node sends the read to one more replica, because the first ones are slow: `p95`, `p99.9`, `10ms`, `tied` or
   * `never`. With `never`, the client does not send it to a second node either.
   */
  readonly hedge?: string | undefined;
  /** With `never`, this read does not repair replicas that are behind. */
  readonly readRepair?: "never" | undefined;
  /** @deprecated Use `readRepair`. This is its name in release 0.1.0. */
  readonly mend?: "never" | undefined;
  /** With `never`, the read returns the siblings, even if the bucket has a merge function. */
  readonly merge?: "never" | undefined;
  /** Reject with a SiblingsError when the key has more than one value. */
  readonly single?: boolean | undefined;
}

/** Options of `delete`. */
export interface DeleteOptions extends CellOptions {
  /** The `context` of an earlier answer: this write replaces what that answer has seen. */
  readonly context?: string | undefined;
  /**
   * Makes this write idempotent: give a text that identifies it, or `true` for a random one. The write then counts once,
   * however often it is sent, and the client repeats it when its outcome is unknown. Such a write first reads a quorum,
   * and makes the stored record 30 to 41 bytes larger for a day.
   */
  readonly idempotencyKey?: string | true | undefined;
  /**
   * The timestamp of this write in microseconds since 1970, such as `Date.now() * 1000`, in a bucket with `clientStamps`.
   * The write with the latest timestamp wins, in whatever order they arrive. The client repeats such a write when its
   * outcome is unknown.
   */
  readonly stamp?: number | undefined;
  /**
   * Write only if the key still has this version: the `version` of a read, the `context` of a write, or an ETag. Otherwise
   * the call rejects with the code `precondition-failed`. Needs a bucket with `writes: agreed`.
   *
   * In such a bucket, `version: undefined` is the version of a key without a value: the write is made only if it still
   * has none. To write without a condition, leave `version` out.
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

/** Options of `update`. `timeoutMs` is for each of its requests; one that fails for a transient reason gets three tries. */
export interface UpdateOptions extends CellOptions {
  /** The content type to store, as for `put`. Without it, `update` keeps the content type that it has read. */
  readonly contentType?: string | undefined;
  /** The new value expires after this time, as for `put`. It does not keep the expiry of the value that it replaces. */
  readonly ttl?: string | number | undefined;
  /** The `token` of a lock. The call rejects with the code `fenced` if the key has seen a higher one. */
  readonly fence?: number | undefined;
}

/** Options of `create`. */
export interface CreateOptions extends UpdateOptions {
  /** The idempotency key of this write, as for `put`. Default: a random one, so that the client can repeat the write. */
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
  readonly ttl: string | number;
  /**
   * How many milliseconds to wait while another client has it; then the call rejects with the code `locked`. 0: try once.
   * Default: wait for ever. The call also waits through an outage; if the time ends during one, it rejects with that error.
   */
  readonly waitMs?: number | undefined;
  /** An AbortSignal that ends the waiting. */
  readonly signal?: Abort | undefined;
}

/** A lock that this client holds. */
export interface Lock {
  /** The fencing token. Each later holder has a higher one. */
  readonly token: number;
  /** Aborts before another client can take the lock, and when the client is closed. `release` does not abort it. */
  readonly signal: FullSignal;
  /** Keeps the lock for its whole `ttl` from now on. Rejects with the code `lock-lost` if it is lost. */
  renew(): Promise<void>;
  /** Lets others take the lock at once. Does nothing if it was lost. */
  release(): Promise<void>;
}

/** An AbortSignal, where the program has its type. */
type FullSignal = typeof globalThis extends { AbortSignal: { prototype: infer Signal } } ? Signal : Abort;

/** The argument of the task of `lead`: the fencing token of the lock, and the signal that aborts when it is lost. */
export type Leader = Pick<Lock, "token" | "signal">;

/** Options of `put`. */
export interface PutOptions extends DeleteOptions {
  /** The content type to store. A string and bytes are stored as they are, anything else as JSON. */
  readonly contentType?: string | undefined;
  /** The value expires after this time: `60s`, `1.5h`, `30d`, or a number of milliseconds. */
  readonly ttl?: string | number | undefined;
  /** Write only if the key has no value, or reject with `precondition-failed`. Needs a bucket with `writes: agreed`. */
  readonly ifAbsent?: boolean | undefined;
}

/** The result of a write that has succeeded. */
export interface WriteResult {
  /** Opaque text. Give it to a later write that should replace this one. */
  readonly context: string;
}

/** Options of a change of a counter, a set or a map. */
export interface ChangeOptions extends CellOptions {
  /**
   * The `context` of an earlier answer: only what it has seen is removed. Default: whatever a quorum has. Additions
   * ignore the context.
   */
  readonly context?: string | undefined;
  /** Makes this change idempotent, as for `put`: it counts once, however often it is sent. */
  readonly idempotencyKey?: string | true | undefined;
}

/** The result of a change of a counter, a set or a map. */
export interface ChangeResult<Value> extends WriteResult {
  /** The value after the change, at the replica that made it. */
  readonly value: Value;
}

/** Options of `addMany`. */
export interface AddManyOptions extends CallOptions {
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
export type AddResult = ({ readonly ok: true } & ChangeResult<number>) | BatchFailed;

export type { MapEdit, MapFields, SetEdit } from "./collection-types.js";

/** The result of `count`, `elements` and `fields`. */
export interface ReadResult<Value> {
  /** False when the key does not exist. */
  readonly found: boolean;
  /** The counter, set or map; 0, [] or {} when the key does not exist. */
  readonly value: Value;
  /** Opaque text. Give it to a later change that should remove only what was read here. */
  readonly context: string;
  /** The replicas that the node asked for this read, and how they answered. */
  readonly replicas: readonly Replica[];
}

/** Options of `keys` and `eachKey`. */
export interface KeysOptions extends CallOptions {
  /** The most keys of one page. The node has its own limit, 1000 by default. */
  readonly limit?: number | undefined;
  /** The `next` of the previous page. */
  readonly after?: string | undefined;
  /** List only keys that begin with this text. The nodes still go through all keys of the bucket. */
  readonly prefix?: string | undefined;
}

/** Selects cells of a key by their sort keys. Without any of the three, it selects all. */
export interface CellSelection extends CallOptions {
  /** The first sort key, or the `next` of the previous page. */
  readonly from?: string | undefined;
  /** The end: cells with this sort key or a later one are left out. */
  readonly to?: string | undefined;
  /** Select only cells whose sort keys begin with this text. */
  readonly prefix?: string | undefined;
}

/** Options of `deleteCells`. */
export interface DeleteCellsOptions extends CellSelection {
  /** The most cells of one page. The node has its own limit, 1000 by default. */
  readonly limit?: number | undefined;
}

/** Options of `range` and `eachCell`. */
export interface RangeOptions extends DeleteCellsOptions {
  /** Begin with the last cell. `from` stays the lower bound and `to` the upper one, so `next` is the next `to`. */
  readonly reverse?: boolean | undefined;
  /** Reject with a SiblingsError when a cell has more than one value. */
  readonly single?: boolean | undefined;
}

/** What one replica did for an answer. */
export interface Replica {
  /** The id of the replica's node, such as `n1`. */
  readonly node: string;
  /** When the replica was called, in milliseconds since the start of the request. */
  readonly askedMs: number;
  /** How many milliseconds the replica took to answer. Undefined if it had not answered yet. */
  readonly ms: number | undefined;
  /** The part that the replica had in the request: `first`, `hedge`, `self` or `late`. */
  readonly role: string;
  /** What the replica's answer showed: `same`, `behind` (and repaired), `failed` or `pending`. */
  readonly state: string;
}

/** The result of `get`. */
export interface GetResult<Value = unknown> {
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
  readonly version?: string;
  /** The replicas that the node asked for this read, and how they answered. */
  readonly replicas: readonly Replica[];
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
export interface Cell<Value = unknown> extends Omit<GetResult<Value>, "found" | "replicas">, Plain {
  /** The sort key of the cell. */
  readonly sort: string;
}

/** One page of the cells of a key. */
export interface CellPage<Value = unknown> {
  /** The cells, ordered by the UTF-8 bytes of their sort keys. Large values or the end of `timeoutMs` can cut a page short. */
  readonly cells: readonly Cell<Value>[];
  /** Give this as `from` to read the next page; with `reverse`, as `to`. Undefined after the last page. */
  readonly next: string | undefined;
}

/** The result of `deleteCells`. */
export interface DeletedCells {
  /** How many cells were deleted. Even after 0 there may be more: see `next`. */
  readonly deleted: number;
  /** Give this as `from` to delete more. Undefined when no cell is left. */
  readonly next: string | undefined;
}
