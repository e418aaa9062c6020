/**
 * The client of a MurmurDB cluster: `murmurdb/client`.
 *
 *     const db = new MurmurClient({ nodes: ['http://127.0.0.1:8101'] })
 *     await db.bucket('users').put('ada', { name: 'Ada' }, { consistency: 'QUORUM' })
 *     const { value } = await db.bucket('users').get('ada')
 *     await db.close()
 *
 * The client learns the ring from the nodes that it is given, and sends each request directly to a replica of its key.
 * It retries what is safe to retry, sends a slow read to a second node, and avoids nodes that do not respond.
 */

import { TokenBucket } from "../util/token-bucket.js";
import { TransientSet } from "../util/transient-map.js";
import { alterBucket, createBucket, dropBucket, listBuckets } from "./admin/buckets.js";
import { createIndex, dropIndex, listIndexes } from "./admin/indexes.js";
import type {
  AdminOptions,
  AdminResult,
  AlterBucketOptions,
  CreateBucketOptions,
  CreateIndexOptions,
  ListedBucket,
  ListedIndex,
} from "./admin/types.js";
import { runBatch } from "./buckets/batch.js";
import { ClientBucket } from "./buckets/bucket.js";
import { checkOwnLevels, withBucketNames } from "./buckets/bucket-objects.js";
import { Contexts } from "./buckets/contexts.js";
import { checkedUrls } from "./checks/addresses.js";
import { checkBucket, levelsOf, NO_LEVELS } from "./checks/arguments.js";
import { checkedBatch } from "./checks/batch-checks.js";
import {
  checkedLimits,
  checkedPriority,
  checkedWindow,
  checkHedge,
  constructorArgumentsOf,
  defaultTimeoutMs,
  drainMsOf,
  knownNodesOf,
} from "./checks/client-options.js";
import { checkBucketOptions, checkOptions } from "./checks/option-checks.js";
import { ClusterClock } from "./cluster/cluster-clock.js";
import { localLevelsAmong } from "./cluster/local-levels.js";
import { NodeLimits } from "./cluster/node-limits.js";
import { awaitReady } from "./cluster/ready.js";
import { RingLearner } from "./cluster/ring-learner.js";
import type { BucketDescription } from "./cluster/ring-view.js";
import { CallQueue } from "./conditional/call-queue.js";
import { CallWindow } from "./conditional/call-window.js";
import { Locks } from "./conditional/locks.js";
import { badRequest, closedError } from "./errors.js";
import { ClientErrors, explainFailedItems } from "./explanations/call-errors.js";
import { Watches } from "./feed/watches.js";
import { publish } from "./messaging/publish.js";
import { Subscriptions } from "./messaging/subscriptions.js";
import type {
  MessageListener,
  PublishOptions,
  PublishResult,
  SubscribeOptions,
  Subscription,
} from "./messaging/types.js";
import { learnNow } from "./requests/cluster-call.js";
import type { Admission, Closable } from "./requests/deps.js";
import { Drain } from "./requests/drain.js";
import { OverloadErrors } from "./requests/overload-errors.js";
import { PageTimes } from "./requests/page-times.js";
import { PlainGets } from "./requests/plain-gets.js";
import { hasFewerRetries, refusedCallsOf } from "./requests/refused-calls.js";
import { ClientSession } from "./sessions/session.js";
import type { Session, SessionOptions, SessionTokens, WritesSession } from "./sessions/types.js";
import type { ClientDeps } from "./shared.js";
import { type ClientWorld, REAL_WORLD } from "./time/world.js";
import { ContendedKeys } from "./transactions/contended-keys.js";
import { transact } from "./transactions/requests.js";
import { runTransaction } from "./transactions/transaction.js";
import type {
  TransactItems,
  Transaction,
  TransactionOptions,
  TransactOptions,
  TransactResult,
  TypedTransactItems,
} from "./transactions/types.js";
import type {
  AnyBuckets,
  BatchOptions,
  BatchResult,
  Buckets,
  SingleBatchResult,
  TypedBatch,
  TypedResult,
} from "./types/batch-types.js";
import type { Bucket } from "./types/bucket-types.js";
import type { SpeltLevels } from "./types/level-spelling.js";
import type {
  BucketOptions,
  CallOptions,
  ClientStats,
  CloseOptions,
  MurmurClientOptions,
  ReadyOptions,
  SchemaOptions,
  Single,
} from "./types/options.js";
import { SchemaBucket } from "./values/schema.js";

export type {
  AdminOptions,
  AdminResult,
  AlterBucketOptions,
  BucketHedge,
  BucketLevels,
  BucketSetting,
  ChangeableSettings,
  CreateBucketOptions,
  CreateIndexOptions,
  ListedBucket,
  ListedIndex,
} from "./admin/types.js";
export type { BucketDescription } from "./cluster/ring-view.js";
export {
  BadRequestError,
  ClosedError,
  ConnectionError,
  FailedError,
  MurmurError,
  OverloadedError,
  type Sibling,
  SiblingsError,
  TimeoutError,
  UnavailableError,
  type Written,
} from "./errors.js";
export type {
  Change,
  ChangesOptions,
  ClearChange,
  DeleteChange,
  IdleChange,
  PutChange,
  ResetChange,
  WatchedChange,
  WatchOptions,
} from "./feed/types.js";
export type { ClientLimits } from "./limits.js";
export type {
  MessageListener,
  PublishOptions,
  PublishResult,
  SubscribeOptions,
  Subscription,
} from "./messaging/types.js";
export type {
  Session,
  SessionBucket,
  SessionCookie,
  SessionOptions,
  SessionTokens,
  WritesSession,
  WritesSessionBucket,
} from "./sessions/types.js";
export type {
  NarrowedRead,
  TransactItems,
  Transaction,
  TransactionCell,
  TransactionCheck,
  TransactionDelete,
  TransactionDeleteOptions,
  TransactionKey,
  TransactionOptions,
  TransactionPut,
  TransactionPutOptions,
  TransactionRead,
  TransactOptions,
  TransactResult,
} from "./transactions/types.js";
export type {
  BatchChange,
  BatchDelete,
  BatchLevels,
  BatchOptions,
  BatchPut,
  BatchRead,
  BatchReadResult,
  BatchResult,
  BatchWriteResult,
  SingleBatchResult,
} from "./types/batch-types.js";
export type { Bucket } from "./types/bucket-types.js";
export type {
  BucketType,
  CellType,
  ConsistencyLevel,
  ErrorCode,
  ReplicaRole,
  ReplicaState,
  WritesMode,
} from "./types/closed-sets.js";
export type { HasResult, MapEdit, MapFields, SetEdit } from "./types/collection-types.js";
export type { DeleteAllOptions, DeleteAllProgress, DeletedKeys } from "./types/delete-all-types.js";
export type { FieldValue, FindOptions, Found, FoundPage, Index, SingleFoundPage } from "./types/index-types.js";
export type {
  Abort,
  AddManyOptions,
  AddResult,
  BatchFailed,
  BucketOptions,
  CallOptions,
  Cell,
  CellPage,
  CellSelection,
  ChangeOptions,
  ChangeResult,
  ClientStats,
  CloseOptions,
  CompareOptions,
  CompareResult,
  Consistency,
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
  KeyOrCell,
  KeyPage,
  KeysOptions,
  Leader,
  LevelOptions,
  Lock,
  LockOptions,
  MurmurClientOptions,
  Narrowed,
  OneValue,
  Paged,
  PutOptions,
  RangeOptions,
  ReadResult,
  ReadyOptions,
  Replica,
  Schema,
  SchemaIssue,
  SchemaOptions,
  SingleCellPage,
  SingleResult,
  TouchOptions,
  UpdateOptions,
  WriteResult,
} from "./types/options.js";
export type { Duration, Instant, ZonedDateTime } from "./types/temporal.js";

// Programs whose `lib` lacks `esnext.disposable` need this to compile the client, its locks and its subscriptions. Elsewhere it adds nothing.
declare global {
  interface SymbolConstructor {
    readonly dispose: unique symbol;
    readonly asyncDispose: unique symbol;
  }
}

type BatchSettings = Omit<BatchOptions, "reads" | "writes">;

/** A call also checks whether to refresh the ring or to probe a node, but at most once in this time. */
const CHECK_INTERVAL_MS = 20;

/**
 * A client of one cluster. Make one for the whole process, and keep it.
 *
 *     const db = new MurmurClient({ nodes: ['http://127.0.0.1:8101'] })
 */
export class MurmurClient<DefaultLevel extends string = string> {
  private readonly shared: ClientDeps;
  private readonly begun: ClientDeps;
  private readonly coalesceMs: number;
  private readonly buckets = new Map<string, ClientBucket>();
  private readonly subscriptions: Subscriptions;
  private readonly overloadErrors = new OverloadErrors();
  private isClosed = false;
  private isDisconnected = false;
  private nextCheckMs = 0;

  /**
   * Takes its options, or the URL of a node and then the other options. Commas separate several URLs. Throws a
   * BadRequestError for options that are not valid. Leave out `world`: tests replace the clock with it.
   *
   *     const db = new MurmurClient(process.env.DB_URL, { timeoutMs: 500 })
   */
  constructor(
    urls: string | { readonly href: string } | undefined,
    others?: Omit<MurmurClientOptions, "nodes"> & SpeltLevels<DefaultLevel>,
  );
  // This overload comes last, because `ConstructorParameters` sees only that one.
  constructor(options: MurmurClientOptions & SpeltLevels<DefaultLevel>, world?: ClientWorld);
  constructor(first: unknown, second?: object) {
    const { options, world = REAL_WORLD } = constructorArgumentsOf(first, second);
    checkOptions("MurmurClient", options);
    const { headersFor } = options;
    // A frame has no room for further headers.
    const limits = { ...checkedLimits(options.limits), ...(headersFor && { framesAfter: Number.POSITIVE_INFINITY }) };
    const urls = checkedUrls(options.nodes);
    checkHedge(options.hedge);
    this.coalesceMs = checkedWindow(options.coalesceMs);
    const knownNodes = knownNodesOf(options, urls, world, limits);
    const clock = new ClusterClock(world);
    const callWindow = new CallWindow({ world, limits, knownNodes });
    this.shared = {
      knownNodes,
      clock,
      limits,
      world,
      nodeLimits: new NodeLimits(limits, world),
      learner: new RingLearner(knownNodes, limits, world, clock),
      retries: new TokenBucket(limits.retryTokensMax),
      hedges: new TokenBucket(limits.hedgeTokensMax),
      // The commands of the CLI retry by rules of their own, and must be able to stop between two calls.
      refusedCalls: headersFor !== undefined || hasFewerRetries(limits) ? undefined : refusedCallsOf(world),
      pageTimes: new PageTimes(limits),
      stats: { hedgesSent: 0, hedgesWon: 0, hedgesWithoutBudget: 0, hedgesWithoutSpare: 0, retries: 0 },
      plainGets: new PlainGets(world),
      contexts: new Contexts(limits.contextsMax, (bucket) => knownNodes.typeOf(bucket)),
      timeoutMs: defaultTimeoutMs(options),
      priority: checkedPriority(options.priority),
      onYielded: options.onYielded,
      isForCli: headersFor !== undefined,
      ...levelDepsOf(options),
      useBigInt: options.useBigInt !== false,
      mayHedge: options.hedge !== "never",
      ...this.admission(() => this.isClosed),
      drain: new Drain(),
      locks: new Locks(world),
      callQueue: new CallQueue(),
      callWindow,
      onOverloaded: callWindow.onOverloaded,
      contendedKeys: new ContendedKeys(),
      watches: new Watches(),
      feedAdmission: { ...this.admission(() => this.isClosed), retries: new TokenBucket(limits.retryTokensMax) },
      lockAdmission: this.admission(() => this.isDisconnected),
    };
    this.begun = { ...this.shared, isBegun: true };
    this.subscriptions = new Subscriptions(this.shared);
  }

  /**
   * Waits until a node serves requests at a quorum, and accepts this client's token. Each call asks again, so it also
   * suits a health route. After the timeout, it rejects with the last error.
   *
   *     await db.ready({ timeoutMs: 30_000 })
   */
  ready(options: ReadyOptions = {}): Promise<void> {
    return awaitReady(this.shared, options).catch(this.rethrow("ready"));
  }

  /**
   * Returns the bucket of this name, and sends no request. Throws a BadRequestError for a name that is not valid.
   *
   *     const users = db.bucket('users')
   *     const orders = db.bucket<Order>('orders')
   *     const products = db.bucket('products', { schema: z.object({ price: z.number() }) })
   */
  bucket<Value, Input = Value, Level extends string = string>(
    name: string,
    options: SchemaOptions<Value, Input> & SpeltLevels<Level>,
  ): Bucket<Value, Input>;
  bucket<Value = unknown, Input = Value, Level extends string = string>(
    name: string,
    options?: BucketOptions & SpeltLevels<Level>,
  ): Bucket<Value, Input>;
  bucket(name: string, options: Partial<SchemaOptions> = {}): Bucket {
    try {
      return this.bucketOf(name, options);
    } catch (error) {
      throw new ClientErrors(this.shared, name).explain(error, "bucket");
    }
  }

  private bucketOf(name: string, options: Partial<SchemaOptions>): Bucket {
    checkBucketOptions(options);
    const coalesceMs = checkedWindow(options.coalesceMs ?? this.coalesceMs);
    const levels = levelsOf(options, this.shared.levels);
    if (options.schema !== undefined) return new SchemaBucket({ ...this.shared, levels }, name, options.schema);
    const id = `${name} ${coalesceMs} ${levels.read} ${levels.write}`;
    const known = this.buckets.get(id);
    if (known !== undefined) return known;
    const bucket = new ClientBucket({ ...this.shared, levels }, name, coalesceMs);
    if (this.buckets.size < BUCKETS_CACHED_MAX) this.buckets.set(id, bucket);
    return bucket;
  }

  /**
   * Begins a session, or resumes the sessions of the given tokens. Its reads include its own writes, mostly at the cost
   * of `ONE`. With `remember: 'writes'` it is a `WritesSession`. Throws a BadRequestError for a corrupt token.
   *
   *     const session = db.session(tokens, { remember: 'writes' })
   *     await session.bucket('users').put('ada', { name: 'Ada' })
   *     const cookie = session.cookie()
   */
  session<Level extends string = string>(
    token: SessionTokens,
    options: SessionOptions & { readonly remember: "writes" } & SpeltLevels<Level>,
  ): WritesSession;
  session<Level extends string = string>(token?: SessionTokens, options?: SessionOptions & SpeltLevels<Level>): Session;
  session(token?: SessionTokens, options: SessionOptions = {}): Session {
    try {
      return new ClientSession(this.shared, token, options);
    } catch (error) {
      throw new ClientErrors(this.shared).explain(error, "session");
    }
  }

  /** Asks the cluster what a bucket stores. A bucket that is not declared has the default settings. */
  async describeBucket(
    name: string,
    options: Pick<CallOptions, "timeoutMs" | "signal"> = {},
  ): Promise<BucketDescription> {
    const { buckets, defaults } = await this.asOneCall("describeBucket", name, (deps) => {
      checkBucket(name);
      if (options === null) throw badRequest("describeBucket takes its options as an object, not null");
      return learnNow(deps, options);
    });
    const { type, cells, writes, ttlMs } = buckets.find(({ bucket }) => bucket === name) ?? defaults;
    return { type, cells, writes, ttlMs };
  }

  /**
   * Creates a bucket, unless it exists with these settings. Rejects with the code `conflict` if it has others.
   *
   *     await db.createBucket('users', { writes: 'agreed', indexes: { byEmail: ['email'] } })
   */
  createBucket<Level extends string = string>(
    name: string,
    options: CreateBucketOptions & SpeltLevels<Level> = {},
  ): Promise<AdminResult> {
    return this.asOneCall("createBucket", name, (deps) => createBucket(deps, name, options));
  }

  /** Lists the buckets that are declared or have held keys, with their settings and the origin of each. */
  listBuckets(options: AdminOptions = {}): Promise<ListedBucket[]> {
    return this.asOneCall("listBuckets", undefined, (deps) => listBuckets(deps, options));
  }

  /**
   * Changes the levels, the hedging, the `ttl` or the feed of a bucket at all nodes, or makes its writes agreed.
   *
   *     await db.alterBucket('sessions', { ttl: '1h', consistency: { read: 'ONE' } })
   *     await db.alterBucket('sessions', { reset: ['ttl'] })
   *     await db.alterBucket('users', { writes: 'agreed' })
   */
  alterBucket<Level extends string = string>(
    name: string,
    options: AlterBucketOptions & SpeltLevels<Level>,
  ): Promise<AdminResult> {
    return this.asOneCall("alterBucket", name, (deps) => alterBucket(deps, name, options));
  }

  /** Drops a bucket with all its keys, its feed and its indexes, if there is one of this name. */
  dropBucket(name: string, options: AdminOptions = {}): Promise<AdminResult> {
    return this.asOneCall("dropBucket", name, (deps) => dropBucket(deps, name, options));
  }

  /**
   * Creates a secondary index, unless it exists with these fields, and waits until it is built.
   *
   *     await db.createIndex('orders', 'byCustomer', ['customer.id', '-createdAt'])
   */
  createIndex(
    bucket: string,
    name: string,
    fields: readonly string[],
    options: CreateIndexOptions = {},
  ): Promise<AdminResult> {
    return this.asOneCall("createIndex", bucket, (deps) => createIndex(deps, bucket, name, fields, options));
  }

  /** Lists the secondary indexes of one bucket, or of all. */
  listIndexes(bucket?: string, options: AdminOptions = {}): Promise<ListedIndex[]> {
    return this.asOneCall("listIndexes", bucket, (deps) => listIndexes(deps, bucket, options));
  }

  /** Drops a secondary index, if there is one of this name. The values stay. */
  dropIndex(bucket: string, name: string, options: AdminOptions = {}): Promise<AdminResult> {
    return this.asOneCall("dropIndex", bucket, (deps) => dropIndex(deps, bucket, name, options));
  }

  /**
   * Sends many reads and writes in one request. Each has its own result, in the same order. A batch is never
   * atomic: when one write fails, the others stay.
   *
   *     const { reads, writes } = await db.batch({
   *       reads: [{ bucket: 'users', key: 'ada' }],
   *       writes: [{ bucket: 'users', key: 'eve', value: { name: 'Eve' } }],
   *     })
   */
  batch<
    Value = unknown,
    _Read extends Buckets = AnyBuckets,
    _Written extends Buckets = AnyBuckets,
    Level extends string = string,
  >(
    items: Single<BatchOptions> & SpeltLevels<Level>,
    options?: BatchSettings & SpeltLevels<Level>,
  ): Promise<SingleBatchResult<Value>>;
  batch<
    Value = unknown,
    _Read extends Buckets = AnyBuckets,
    _Written extends Buckets = AnyBuckets,
    Level extends string = string,
  >(
    items: BatchOptions & SpeltLevels<Level>,
    options: Single<BatchSettings> & SpeltLevels<Level>,
  ): Promise<SingleBatchResult<Value>>;
  batch<
    Value = unknown,
    _Read extends Buckets = AnyBuckets,
    _Written extends Buckets = AnyBuckets,
    Level extends string = string,
  >(
    items: BatchOptions & SpeltLevels<Level>,
    options?: BatchSettings & SpeltLevels<Level>,
  ): Promise<BatchResult<Value>>;
  // Items that only name their buckets meet the signatures above, as in earlier releases. All have the same type
  // parameters, for the reason that bucket-types.ts gives.
  batch<
    Value = unknown,
    Read extends Buckets = AnyBuckets,
    Written extends Buckets = AnyBuckets,
    Level extends string = string,
  >(
    items: Single<TypedBatch<Read, Written>> & SpeltLevels<Level>,
    options?: BatchSettings & SpeltLevels<Level>,
  ): Promise<TypedResult<SingleBatchResult<Value>, Read, true>>;
  batch<
    Value = unknown,
    Read extends Buckets = AnyBuckets,
    Written extends Buckets = AnyBuckets,
    Level extends string = string,
  >(
    items: TypedBatch<Read, Written> & SpeltLevels<Level>,
    options: Single<BatchSettings> & SpeltLevels<Level>,
  ): Promise<TypedResult<SingleBatchResult<Value>, Read, true>>;
  batch<
    Value = unknown,
    Read extends Buckets = AnyBuckets,
    Written extends Buckets = AnyBuckets,
    Level extends string = string,
  >(
    items: TypedBatch<Read, Written> & SpeltLevels<Level>,
    options?: BatchSettings & SpeltLevels<Level>,
  ): Promise<TypedResult<BatchResult<Value>, Read>>;
  async batch(items: object, options?: BatchSettings): Promise<BatchResult> {
    const result = await this.asOneCall("batch", items, (deps) =>
      withBucketNames(
        deps,
        items,
        ["reads", "writes"],
        options?.signal ?? (items as BatchOptions)?.signal,
        (named: BatchOptions) => {
          const batch = checkedBatch(named, options);
          if (named !== items) checkOwnLevels(this.shared, items, levelsOf(batch, NO_LEVELS));
          return runBatch(deps, batch);
        },
      ),
    );
    explainFailedItems(this.shared, items, result);
    return result;
  }

  /**
   * Runs `work` as one transaction over keys of agreed buckets, and resolves with its result. If another client changes
   * what it has read, `work` runs again, so it should have no other effects. If it throws, nothing is written.
   *
   *     await db.transaction(async (tx) => {
   *       const { value } = await tx.get('drafts', 'ada')
   *       tx.put('posts', 'ada', value)
   *       tx.delete('drafts', 'ada')
   *     })
   */
  transaction<Result>(
    work: (tx: Transaction) => Result | Promise<Result>,
    options: TransactionOptions = {},
  ): Promise<Result> {
    return this.asOneCall("transaction", undefined, (deps) => runTransaction(deps, work, options));
  }

  /**
   * Makes all writes if all conditions hold, and otherwise none. The keys are in agreed buckets.
   *
   *     const { ok, failed } = await db.transact({
   *       writes: [{ bucket: 'emails', key: 'ada@example.com', value: 'ada', ifAbsent: true }],
   *       checks: [{ bucket: 'teams', key: 'red', version }],
   *     })
   */
  transact<_Written extends Buckets, _Checked extends Buckets>(
    items: TransactItems,
    options?: TransactOptions,
  ): Promise<TransactResult>;
  transact<Written extends Buckets, Checked extends Buckets>(
    items: TypedTransactItems<Written, Checked>,
    options?: TransactOptions,
  ): Promise<TransactResult>;
  async transact(items: object, options: TransactOptions = {}): Promise<TransactResult> {
    return await this.asOneCall("transact", items, (deps) =>
      withBucketNames(deps, items, ["writes", "checks"], options?.signal, (named: TransactItems) =>
        transact(deps, named, options),
      ),
    );
  }

  /**
   * Sends a message to the current subscribers of its channel, on all nodes. It arrives at most once, and is not
   * stored.
   *
   *     await db.publish('orders:new', JSON.stringify({ id: 7 }))
   */
  publish(channel: string, message: Uint8Array | string, options: PublishOptions = {}): Promise<PublishResult> {
    return publish(this.shared, channel, message, options);
  }

  /**
   * Calls `listener` with each message of a channel. Resolves when the subscription is effective. The subscription moves to another
   * node by itself, and keeps the process alive until it ends.
   *
   *     const subscription = await db.subscribe('orders:new', (message) => console.log(String(message)))
   */
  subscribe(channel: string, listener: MessageListener, options: SubscribeOptions = {}): Promise<Subscription> {
    return this.subscriptions.add(channel, listener, options).catch(this.rethrow("subscribe"));
  }

  /** Returns how many hedged reads and retries this client has sent so far. */
  stats(): ClientStats {
    return { ...this.shared.stats };
  }

  /**
   * Closes all connections. Later calls reject with a ClosedError, and without `drain` so do the calls in flight.
   *
   * The signals of this client's locks fire next. Each lock is released when the task of `lead` has ended, or at its
   * `release`. This call waits for that for a second at most; a lock whose task goes on ends by its ttl.
   *
   * After `await using db = new MurmurClient(…)`, the end of the block closes the client with `drain`.
   */
  async close(options?: CloseOptions): Promise<void> {
    const drainMs = drainMsOf(options);
    if (drainMs !== undefined) await this.shared.drain.run(this.shared, drainMs);
    this.shared.drain.end();

    this.isClosed = true;
    this.subscriptions.close();
    this.shared.callWindow.close();
    for (const operation of [...this.shared.underWay, ...this.shared.feedAdmission.underWay]) operation.close();
    const givenBack = this.isDisconnected ? undefined : this.shared.locks.close();
    if (givenBack !== undefined) await givenBack;
    this.disconnect();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close({ drain: true });
  }

  private rethrow(name: keyof MurmurClient & string): (error: unknown) => never {
    return (error) => {
      throw new ClientErrors(this.shared).explain(error, name);
    };
  }

  /** `subject` tells the call's errors their bucket: it is a name, or the lists of items. */
  private asOneCall<Result>(
    name: keyof MurmurClient & string,
    subject: unknown,
    call: (deps: ClientDeps) => Promise<Result>,
  ): Promise<Result> {
    return this.shared.drain.follow(this.shared, new ClientErrors(this.shared, subject), name, () => call(this.begun));
  }

  private disconnect(): void {
    this.isDisconnected = true;
    for (const operation of [...this.shared.lockAdmission.underWay]) operation.close();
    this.shared.learner.close();
    this.shared.knownNodes.destroy();
  }

  private admission(isClosed: () => boolean): Admission {
    const underWay = new TransientSet<Closable>();
    return { underWay, admit: () => this.admit(isClosed(), underWay) };
  }

  private admit(isClosed: boolean, underWay: Admission["underWay"]): void {
    if (isClosed) throw closedError();
    const { limits, world, learner, knownNodes } = this.shared;
    if (underWay.size >= limits.requestsPendingMax) {
      const detail = `${underWay.size} calls of this client are under way, which is its limit (requestsPendingMax); for a bulk load, send batches with db.batch, a few at a time`;
      throw this.overloadErrors.create(detail, world.nowMs());
    }
    const nowMs = world.nowMs();
    if (nowMs >= this.nextCheckMs) {
      this.nextCheckMs = nowMs + CHECK_INTERVAL_MS;
      learner.tick(nowMs);
      knownNodes.probe(nowMs);
    }
    if (knownNodes.datacenterProblem !== undefined) throw badRequest(knownNodes.datacenterProblem);
  }
}

/** Bucket names may come from users of the application: the cache must not grow with them. */
const BUCKETS_CACHED_MAX = 1000;

function levelDepsOf(options: MurmurClientOptions): Pick<ClientDeps, "levels" | "localClientLevels" | "needsSettings"> {
  const levels = levelsOf(options, NO_LEVELS);
  const localClientLevels = localLevelsAmong(levels);
  return { levels, localClientLevels, needsSettings: localClientLevels !== undefined };
}
