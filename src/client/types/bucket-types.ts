/**
 * The public interface of a bucket. Like the types of options.ts, it uses no library's types.
 *
 * Of a method's overloads the most general comes last, because `Parameters` and `ReturnType` see only that one. All
 * have the same type parameters, or the parameters of a function that stands in for the method would get no types.
 */

import type { Change, ChangesOptions, WatchedChange, WatchOptions } from "../feed/types.js";
import type { HasResult, MapEdit, MapFields, SetEdit } from "./collection-types.js";
import type { DeleteAllOptions, DeletedKeys } from "./delete-all-types.js";
import type { Index } from "./index-types.js";
import type { SpeltLevels } from "./level-spelling.js";
import type {
  AddManyOptions,
  AddResult,
  Cell,
  CellPage,
  CellSelection,
  ChangeResult,
  CompareOptions,
  CompareResult,
  CountCellsOptions,
  CreateOptions,
  DeleteCellsOptions,
  DeletedCells,
  DeleteOptions,
  EditOptions,
  EntriesOptions,
  Entry,
  ForEachKey,
  GetManyOptions,
  GetManyResult,
  GetOptions,
  GetResult,
  KeyList,
  KeyPage,
  KeysOptions,
  Leader,
  Lock,
  LockOptions,
  Narrowed,
  OneValue,
  Paged,
  PutOptions,
  RangeOptions,
  ReadResult,
  Single,
  SingleCellPage,
  SingleResult,
  TouchOptions,
  UpdateOptions,
  WithValue,
  WriteResult,
} from "./options.js";

// With `unknown extends Value` as the test, a typed bucket could not be passed as a plain `Bucket`.
/** The type that a bucket has declared. Without one it is `Given`, the type argument of the call. */
type Declared<Value, Given> = [Value] extends [object | string | number | boolean | null | undefined] ? Value : Given;

/**
 * The keys of one bucket and their values. Every promise rejects with a MurmurError, or with the reason of the signal.
 *
 * `Value` is the type of the values. Writes take an `Input`, which differs only if the bucket's schema has defaults or
 * transforms.
 */
export interface Bucket<Value = unknown, Input = Value> {
  /** The name of the bucket. */
  readonly name: string;
  /**
   * Reads a key. If the key does not exist, `found` is false; that is no error.
   *
   *     const { found, value } = await users.get('ada')
   *
   * With `single: true`, TypeScript knows that `value` is defined if `found` is true.
   */
  get<Read extends Value = Value, Level extends string = string>(
    key: string,
    options: Single<GetOptions> & SpeltLevels<Level>,
  ): Promise<SingleResult<Read>>;
  get<Read extends Value = Value, Level extends string = string>(
    key: string,
    options?: GetOptions & SpeltLevels<Level>,
  ): Promise<GetResult<Read>>;
  /**
   * Reads any number of keys, or cells such as `{ key, sort }`, in few requests. The results are in the same order, but are
   * not a snapshot. The call rejects if one of the keys cannot be read.
   *
   *     const [ada, eve] = await users.getMany(['ada', 'eve'])
   */
  getMany<Read extends Value = Value, Keys extends KeyList = KeyList, Level extends string = string>(
    keys: Keys,
    options: Single<GetManyOptions> & SpeltLevels<Level>,
  ): Promise<ForEachKey<Keys, Narrowed<GetManyResult<Read>, Read>>>;
  getMany<Read extends Value = Value, Keys extends KeyList = KeyList, Level extends string = string>(
    keys: Keys,
    options?: GetManyOptions & SpeltLevels<Level>,
  ): Promise<ForEachKey<Keys, GetManyResult<Read>>>;
  /**
   * Tells whether a key has a value, without fetching that value from the node.
   *
   *     if (await users.exists('ada')) …
   */
  exists<Level extends string = string>(key: string, options?: GetOptions & SpeltLevels<Level>): Promise<boolean>;
  /**
   * Writes a key. A string is stored as text, a Uint8Array as bytes, anything else as JSON.
   *
   *     await users.put('ada', { name: 'Ada' }, { consistency: 'QUORUM' })
   */
  put<Level extends string = string>(
    key: string,
    value: Input,
    options?: PutOptions & SpeltLevels<Level>,
  ): Promise<WriteResult>;
  /**
   * Deletes a key. With a `context`, it deletes only what that context has seen, and later writes stay.
   *
   *     await users.delete('ada')
   */
  delete<Level extends string = string>(
    key: string,
    options?: DeleteOptions & SpeltLevels<Level>,
  ): Promise<WriteResult>;
  /**
   * Writes a key only if it has no value. Returns false if it had one. It needs a bucket with `writes: agreed`.
   *
   *     if (await jobs.create('daily', { state: 'new' })) console.log('this client was the first')
   */
  create<Level extends string = string>(
    key: string,
    value: Input,
    options?: CreateOptions & SpeltLevels<Level>,
  ): Promise<boolean>;
  /**
   * Writes a key only if it still has the version that the caller has read. If not, the result has the current value and
   * version. It needs a bucket with `writes: agreed`.
   *
   *     const { value, version } = await jobs.get('daily')
   *     const { ok } = await jobs.compareAndSet('daily', next(value), { version })
   */
  compareAndSet<Given extends Value = Value, Level extends string = string>(
    key: string,
    value: Declared<Input, Given>,
    options: CompareOptions & SpeltLevels<Level>,
  ): Promise<CompareResult<Declared<Value, Given>>>;
  /**
   * Reads a key, changes its value, and writes it if nobody else has changed it. Otherwise it begins again, so `change` may
   * be called several times. `change` gets undefined if there is no value. If it returns undefined, nothing is written.
   *
   *     await visits.update<number>('ada', (count = 0) => count + 1)
   *
   * The read is linearizable, whatever level reads have by default. `change` must not write the key itself.
   * Returns the value that it has written. It needs a bucket with `writes: agreed`.
   */
  update<Given extends Value = Value, Level extends string = string>(
    key: string,
    change: (
      value: Declared<Value, Given> | undefined,
    ) => Declared<Input, Given> | undefined | Promise<Declared<Input, Given> | undefined>,
    options?: UpdateOptions & SpeltLevels<Level>,
  ): Promise<Declared<Value, Given> | undefined>;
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
  add<Level extends string = string>(
    key: string,
    by: number,
    options?: WithValue & SpeltLevels<Level>,
  ): Promise<ChangeResult<number>>;
  add<Level extends string = string>(
    key: string,
    by: number,
    options: EditOptions & SpeltLevels<Level>,
  ): Promise<WriteResult>;
  /**
   * Adds to many counters in one call, which is much cheaper than one `add` for each. A key may come several times.
   *
   *     const results = await visits.addMany([['home', 1], ['about', 5], ['home', 1]])
   *
   * Each increment has its own result, in the order given. The promise rejects when an increment is not valid; then
   * nothing was sent.
   */
  addMany<Level extends string = string>(
    increments: Iterable<readonly [key: string, by: number]>,
    options?: AddManyOptions & SpeltLevels<Level>,
  ): Promise<AddResult[]>;
  addMany<Level extends string = string>(
    increments: Iterable<readonly [key: string, by: number]>,
    options: AddManyOptions<EditOptions["return"]> & SpeltLevels<Level>,
  ): Promise<AddResult<unknown>[]>;
  /**
   * Adds one or more elements to a set. When another client removes the same element concurrently, the element stays.
   *
   *     await tags.addTo('ada', ['new', 'red'])
   */
  addTo<Level extends string = string>(
    key: string,
    elements: string | readonly string[],
    options?: WithValue & SpeltLevels<Level>,
  ): Promise<ChangeResult<string[]>>;
  addTo<Level extends string = string>(
    key: string,
    elements: string | readonly string[],
    options: EditOptions & SpeltLevels<Level>,
  ): Promise<WriteResult>;
  /** Removes one or more elements from a set. */
  removeFrom<Level extends string = string>(
    key: string,
    elements: string | readonly string[],
    options?: WithValue & SpeltLevels<Level>,
  ): Promise<ChangeResult<string[]>>;
  removeFrom<Level extends string = string>(
    key: string,
    elements: string | readonly string[],
    options: EditOptions & SpeltLevels<Level>,
  ): Promise<WriteResult>;
  /** Adds elements to a set and removes others, in one change. */
  editSet<Level extends string = string>(
    key: string,
    edit: SetEdit,
    options?: WithValue & SpeltLevels<Level>,
  ): Promise<ChangeResult<string[]>>;
  editSet<Level extends string = string>(
    key: string,
    edit: SetEdit,
    options: EditOptions & SpeltLevels<Level>,
  ): Promise<WriteResult>;
  /**
   * Changes several fields of a map atomically.
   *
   *     await profiles.editMap('ada', { set: { name: 'Ada' }, counters: { logins: 1 }, remove: ['draft'] })
   */
  editMap<Level extends string = string>(
    key: string,
    edit: MapEdit,
    options?: WithValue & SpeltLevels<Level>,
  ): Promise<ChangeResult<MapFields>>;
  editMap<Level extends string = string>(
    key: string,
    edit: MapEdit,
    options: EditOptions & SpeltLevels<Level>,
  ): Promise<WriteResult>;
  /**
   * Extends the life of a key without changing or creating it, and tells whether it exists. It is for counters, sets, maps
   * and buckets with `writes: agreed`, whose keys keep their `version`.
   *
   *     if (!(await profiles.touch('ada', { ttl: '30d' }))) console.log('the profile has lapsed')
   */
  touch<Level extends string = string>(key: string, options?: TouchOptions & SpeltLevels<Level>): Promise<boolean>;
  /** Reads a counter. A key that does not exist counts as 0. */
  count<Level extends string = string>(
    key: string,
    options?: GetOptions & SpeltLevels<Level>,
  ): Promise<ReadResult<number>>;
  /** Reads the elements of a set, in the order of their UTF-8 bytes. */
  elements<Level extends string = string>(
    key: string,
    options?: GetOptions & SpeltLevels<Level>,
  ): Promise<ReadResult<string[]>>;
  /** Reads the fields of a map. */
  fields<Level extends string = string>(
    key: string,
    options?: GetOptions & SpeltLevels<Level>,
  ): Promise<ReadResult<MapFields>>;
  /**
   * Tells whether a set has an element, or each of several, without fetching the set.
   *
   *     if (await tags.has('ada', 'red')) …
   */
  has<Elements extends string | readonly string[], Level extends string = string>(
    key: string,
    elements: Elements,
    options?: GetOptions & SpeltLevels<Level>,
  ): Promise<HasResult<Elements>>;
  /** Counts the elements of a set, or the fields of a map, without fetching them. A key that does not exist has 0. */
  size<Level extends string = string>(key: string, options?: GetOptions & SpeltLevels<Level>): Promise<number>;
  /** Reads one field of a map, without fetching the others. The result is undefined if there is no such field. */
  field<Field = unknown, Level extends string = string>(
    key: string,
    name: string,
    options?: GetOptions & SpeltLevels<Level>,
  ): Promise<Field | undefined>;
  /** Lists one page of the keys, in the order of their hashes. Keys that are not text are in `keys64` of the page. */
  keys<Level extends string = string>(options?: KeysOptions & SpeltLevels<Level>): Promise<KeyPage>;
  /**
   * Lists all keys, page after page. A key that is written or deleted during the loop may be listed or not.
   *
   *     for await (const key of users.eachKey()) console.log(key)
   *
   * Redis' clients can write keys that are not text. This call and `entries` throw when they meet one.
   * `keys` returns them in `keys64`.
   */
  eachKey<Level extends string = string>(
    options?: KeysOptions & Paged & SpeltLevels<Level>,
  ): AsyncGenerator<string, void, undefined>;
  /**
   * Lists the same keys as `eachKey`, with their values. In a bucket of type `row` it yields each cell of these keys.
   *
   *     for await (const { key, value } of users.entries({ prefix: 'a' })) console.log(key, value)
   */
  entries<Read extends Value = Value, Level extends string = string>(
    options: Single<EntriesOptions> & Paged & SpeltLevels<Level>,
  ): AsyncGenerator<Entry<Read> & OneValue<Read>, void, undefined>;
  entries<Read extends Value = Value, Level extends string = string>(
    options?: EntriesOptions & Paged & SpeltLevels<Level>,
  ): AsyncGenerator<Entry<Read>, void, undefined>;
  /**
   * Deletes all keys with a prefix, in a bucket of any type, and all cells of their rows. It is not atomic, and keys that
   * are written meanwhile may stay. After an error, the same call deletes the rest.
   *
   *     const { deleted } = await users.deleteAll({ prefix: 'acme/' })
   */
  deleteAll<Level extends string = string>(options: DeleteAllOptions & SpeltLevels<Level>): Promise<DeletedKeys>;
  /**
   * A secondary index of this bucket, by which keys are found from the fields of their values. This call sends nothing.
   *
   *     const { items } = await users.index('byEmail').find({ equal: ['ada@example.org'] })
   */
  index<Read extends Value = Value>(name: string): Index<Read>;
  /**
   * Reads one page of the cells of a key, in a bucket of type `row`.
   *
   *     const { cells, next } = await timelines.range('ada', { reverse: true, limit: 20 })
   *     const older = await timelines.range('ada', { reverse: true, limit: 20, after: next })
   */
  range<Read extends Value = Value, Level extends string = string>(
    key: string,
    options: Single<RangeOptions> & SpeltLevels<Level>,
  ): Promise<SingleCellPage<Read>>;
  range<Read extends Value = Value, Level extends string = string>(
    key: string,
    options?: RangeOptions & SpeltLevels<Level>,
  ): Promise<CellPage<Read>>;
  /** Reads all cells from `from` up to `to`, page after page. A cell that exists during the whole loop comes once. */
  eachCell<Read extends Value = Value, Level extends string = string>(
    key: string,
    options: Single<RangeOptions> & Paged & SpeltLevels<Level>,
  ): AsyncGenerator<Cell<Read> & OneValue<Read>, void, undefined>;
  eachCell<Read extends Value = Value, Level extends string = string>(
    key: string,
    options?: RangeOptions & Paged & SpeltLevels<Level>,
  ): AsyncGenerator<Cell<Read>, void, undefined>;
  /** Counts the cells of a key, or those that `from`, `to` and `prefix` select. The nodes read all these cells to count them. */
  countCells<Level extends string = string>(
    key: string,
    options?: CountCellsOptions & SpeltLevels<Level>,
  ): Promise<number>;
  /**
   * Deletes one page of the cells of a key: at most `limit` (100). Call it again with the returned `next` as `after`, until
   * `next` is undefined, or call `deleteAllCells`.
   */
  deleteCells<Level extends string = string>(
    key: string,
    options?: DeleteCellsOptions & SpeltLevels<Level>,
  ): Promise<DeletedCells>;
  /**
   * Deletes all cells of a key, or those that `from`, `to` and `prefix` select, page after page. Cells that are written
   * meanwhile may stay. `timeoutMs` is for each page. After an error, the same call deletes the rest.
   *
   *     const { deleted } = await timelines.deleteAllCells('ada', { to: '2026' })
   */
  deleteAllCells<Level extends string = string>(
    key: string,
    options?: CellSelection & SpeltLevels<Level>,
  ): Promise<Pick<DeletedCells, "deleted">>;
  /**
   * Clears all cells of a key, or those that `from`, `to` and `prefix` select, in one write that leaves no tombstones. A put
   * that begins afterwards stays, and a concurrent one may be cleared. The cells must be registers, and not agreed ones.
   *
   *     await jobs.clearCells('mail', { to: firstOpenJob })
   */
  clearCells<Level extends string = string>(key: string, options?: CellSelection & SpeltLevels<Level>): Promise<void>;
  /**
   * Reads the feed of a bucket with `feed: true`. After each acknowledged write, its key comes in that state or a later one.
   * The loop waits for further changes, also through outages, until it is left or aborted.
   *
   *     for await (const change of orders.changes({ after: saved ?? 'start' })) await apply(change, change.cursor)
   */
  changes<Read extends Value = Value>(options?: ChangesOptions): AsyncGenerator<Change<Read>, void, undefined>;
  /**
   * Yields the present state of a key, and then its later states. A slow loop skips states. It needs a bucket with a feed.
   *
   *     for await (const { value } of orders.watch('17')) show(value)
   */
  watch<Read extends Value = Value>(
    key: string,
    options?: WatchOptions,
  ): AsyncGenerator<WatchedChange<Read>, void, undefined>;
}
