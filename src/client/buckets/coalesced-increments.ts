/**
 * Coalesced increments: many increments of a counter are added up, and only their sum is sent.
 *
 * This works because a sum of increments is an increment. With the option `coalesceMs`, the client collects the
 * increments of separate calls (`IncrementCoalescer`). `addMany` takes many increments in one call. Both send their
 * sums as batches (`SumRequests`).
 */

import { ExactSum } from "../../util/exact-sum.js";
import {
  checkedTimeout,
  checkKey,
  IDEMPOTENCY_KEY_LENGTH_MAX,
  idempotencyKeyOf,
  levelOf,
  listenForAbort,
} from "../checks/arguments.js";
import { badRequest, ClosedError, MurmurError, nameCaller, OverloadedError, TimeoutError } from "../errors.js";
import { BucketErrors } from "../explanations/call-errors.js";
import type { AttemptFailure } from "../requests/attempt-failure.js";
import { askAny, type JsonResponse } from "../requests/cluster-call.js";
import type { Closable } from "../requests/deps.js";
import { isPatient } from "../requests/operation.js";
import { retryRuleFor } from "../requests/retry.js";
import type { ClientDeps } from "../shared.js";
import type { BatchChange, BatchRead, BatchWriteResult } from "../types/batch-types.js";
import type {
  Abort,
  AddManyOptions,
  AddResult,
  ChangeOptions,
  ChangeResult,
  Consistency,
  EditOptions,
} from "../types/options.js";
import { type ChangeExpiry, expiryOfChange } from "../values/expiry.js";
import { described } from "../values/json.js";
import { asText } from "../values/temporal.js";
import { checkedAmount, isCount } from "../values/values.js";
import { batchOf } from "./batch.js";

/** A counter, with the expiry of the increments that are added up. */
type Counter = BatchRead & ChangeExpiry;

/** The sum of some increments of one counter. */
abstract class Sum extends ExactSum {
  readonly write: BatchChange;
  private readonly op = { add: 0 };

  constructor(counter: Counter, idempotencyKey: string | true | undefined) {
    super();
    const named = idempotencyKey === undefined ? {} : { idempotencyKey };
    this.write = { ...counter, op: this.op, ...named };
  }

  override add(by: number): void {
    super.add(by);
    this.op.add = this.total;
  }

  onResult(result: BatchWriteResult, isMinimal: boolean): void {
    if (!result.ok) this.onFailed(result.error);
    else if (isMinimal) this.onCounted({ context: result.context } as ChangeResult<number>);
    else if (!isCount(result.value)) this.onFailed(new MurmurError(UNREADABLE));
    else this.onCounted({ value: result.value, context: result.context });
  }

  protected abstract onCounted(result: ChangeResult<number>): void;
  /** `reason`: a MurmurError, or the reason of the caller's signal. */
  abstract onFailed(reason: unknown): void;
}

const UNREADABLE = {
  code: "bad-answer",
  detail: "the answer to this change cannot be read; it may have been applied",
  mayHaveApplied: true,
};

/** The options that all sums of one request share. */
interface SendOptions {
  readonly consistency: Consistency | undefined;
  readonly isMinimal: boolean;
  readonly signal?: Abort | undefined;
  /** The time for the whole call. */
  readonly timeoutMs: number;
  /** Whether the caller has chosen this time: see `CallBounds`. */
  readonly isPatient: boolean;
  /** The end of this time, by the clock of `ClientWorld`. */
  readonly untilMs: number;
}

/** The shortest timeout that a node accepts. */
const LEAST_MS = 1;

/**
 * Sums with the same options that wait to be sent.
 *
 * `take` removes as many as fit into one request. The others fail when their time is over, when the caller's signal
 * aborts, or when the client is closed.
 */
class IncrementBatch implements Closable {
  private readonly cancelLate: () => void;

  /** `onSealed`: no more sums may be added, because some were taken or all have failed. */
  constructor(
    private readonly shared: ClientDeps,
    readonly sendOptions: SendOptions,
    private readonly sums: Sum[],
    private readonly onSealed: () => void = nothing,
  ) {
    const { underWay, world } = shared;
    this.cancelLate = world.after(Math.max(0, sendOptions.untilMs - world.nowMs()), () => this.onLate());
    listenForAbort(sendOptions.signal, this.onAbort);
    underWay.add(this);
  }

  get isEmpty(): boolean {
    return this.sums.length === 0;
  }

  /** Adds a sum. This is allowed until `onSealed` is called. */
  add(sum: Sum): void {
    this.sums.push(sum);
  }

  /** Removes at most `itemsMax` sums, to send them. None if their time is over. */
  take(itemsMax: number): readonly Sum[] {
    this.onSealed();
    if (this.sendOptions.untilMs - this.shared.world.nowMs() < LEAST_MS) this.onLate();
    const taken = this.sums.splice(0, itemsMax);
    if (this.isEmpty) this.end();
    return taken;
  }

  close(): void {
    this.fail(new ClosedError({ code: "closed", detail: CLOSED }));
  }

  private onLate(): void {
    const { timeoutMs } = this.sendOptions;
    this.fail(new TimeoutError({ code: "timeout", detail: unsentWithin(timeoutMs) }));
  }

  private readonly onAbort = (): void => this.fail(this.sendOptions.signal?.reason);

  private fail(reason: unknown): void {
    this.end();
    for (const sum of this.sums.splice(0)) sum.onFailed(reason);
  }

  private end(): void {
    this.cancelLate();
    this.sendOptions.signal?.removeEventListener("abort", this.onAbort);
    this.shared.underWay.delete(this);
    this.onSealed();
  }
}

function nothing(): void {}

const CLOSED = "the client was closed; this increment was not sent";

const unsentWithin = (timeoutMs: number) =>
  `this increment was not sent: it waited ${timeoutMs} ms for earlier requests (sumRequestsMax)`;

/**
 * Sends sums: at most `sumRequestsMax` requests at the same time, each with as many sums as a node accepts.
 *
 * If a node refuses a request because it has too many sums, they are sent again in smaller parts. If only some sums of
 * a request were refused, and certainly not applied, they are retried as a single increment would be. The other sums
 * have their results at once.
 */
class SumRequests {
  private readonly queue: IncrementBatch[] = [];
  /** How many requests are under way. */
  private requests = 0;

  constructor(private readonly shared: ClientDeps) {}

  push(batch: IncrementBatch): void {
    this.queue.push(batch);
    this.sendNext();
  }

  private sendNext(): void {
    const { limits, nodeLimits } = this.shared;
    while (this.requests < limits.sumRequestsMax) {
      const [batch] = this.queue;
      if (batch === undefined) return;
      const sums = batch.take(nodeLimits.batchItems);
      if (batch.isEmpty) this.queue.shift();
      if (sums.length > 0) void this.send(batch.sendOptions, sums);
    }
  }

  private async send(sendOptions: SendOptions, sums: readonly Sum[]): Promise<void> {
    const { shared } = this;
    const { consistency, isMinimal, signal, untilMs, isPatient } = sendOptions;
    const options = { consistency, return: isMinimal ? ("minimal" as const) : undefined };
    const batchFor = (part: readonly Sum[]) => batchOf(shared, { writes: part.map(({ write }) => write), ...options });
    let left = sums;
    this.requests++;
    try {
      let batch = batchFor(left);
      const refusalIn = (response: JsonResponse): AttemptFailure | undefined => {
        const refused = settle(left, batch.resultOf(response).writes, isMinimal);
        left = [...refused.keys()];
        if (left.length > 0) batch = batchFor(left);
        return refused.values().next().value;
      };
      const body = (timeoutMs: number) => batch.call.body(timeoutMs, undefined);
      const timeoutMs = Math.max(LEAST_MS, Math.floor(untilMs - shared.world.nowMs()));
      await askAny(shared, { ...batch.call, body, refusalIn }, { timeoutMs, signal, isPatient });
    } catch (reason) {
      const isSplit = isTooMany(reason, left.length, shared.nodeLimits.batchItems);
      if (isSplit) this.queue.unshift(new IncrementBatch(shared, sendOptions, [...left]));
      else for (const sum of left) sum.onFailed(reason);
    }
    this.requests--;
    this.sendNext();
  }
}

/**
 * Gives each sum its result. Returns those to send again, with the reason: they were certainly not applied. So no sum is
 * sent again while another attempt with it is under way.
 */
function settle(
  sums: readonly Sum[],
  results: readonly BatchWriteResult[],
  isMinimal: boolean,
): Map<Sum, AttemptFailure> {
  const refused = new Map<Sum, AttemptFailure>();
  for (const [index, sum] of sums.entries()) {
    const result = results[index] as BatchWriteResult;
    const failure = result.ok ? undefined : { ...result.error, retryAfterMs: undefined };
    if (failure === undefined || retryRuleFor(failure, false) === "never") sum.onResult(result, isMinimal);
    else refused.set(sum, failure);
  }
  return refused;
}

/** Whether a batch was refused only because it had too many items, and no attempt can have applied any of them. */
function isTooMany(reason: unknown, items: number, itemsMax: number): boolean {
  if (!(reason instanceof MurmurError) || reason.mayHaveApplied) return false;
  return reason.code === "too-large" && items > itemsMax;
}

/** The promise of one call of `add`. */
interface Caller {
  readonly resolve: (result: ChangeResult<number>) => void;
  readonly reject: (reason: unknown) => void;
}

interface Window {
  readonly batch: IncrementBatch;
  readonly idempotencyKey: true | undefined;
  readonly expiry: ChangeExpiry;
  /** The newest sum of each counter, to which the next increment is added. */
  readonly sums: Map<string, AwaitedSum>;
}

/** An increment waits for others for at most this share of its timeout. */
const WAIT_SHARE = 0.5;

/**
 * Collects the increments of a bucket for `coalesceMs`, and sends one sum for each counter.
 *
 * So a process that counts a million times a second costs the cluster only a few requests. Each caller gets its result
 * when the sum with its increment is acknowledged.
 *
 * While `sumRequestsMax` requests are under way, a window stays open: a slow cluster gets larger sums, not more of
 * them. A window takes no more increments after half of its timeout, and then the next one opens. `sumCallsMax` limits
 * how many wait.
 */
export class IncrementCoalescer {
  /** Open windows by the options of their increments. */
  private readonly open = new Map<string, Window>();
  private readonly requests: SumRequests;
  private readonly errors: BucketErrors;
  private calls = 0;

  constructor(
    private readonly shared: ClientDeps,
    private readonly bucket: string,
    private readonly windowMs: number,
  ) {
    this.requests = new SumRequests({ ...shared, isBackground: true, isBegun: true });
    this.errors = new BucketErrors(shared, bucket);
  }

  /** Whether an increment with these options may be added to others. */
  takes({ context, signal, idempotencyKey }: ChangeOptions): boolean {
    return context === undefined && signal === undefined && typeof idempotencyKey !== "string";
  }

  add(key: string, by: number, options: EditOptions): Promise<ChangeResult<number>> {
    return new Promise((resolve, reject) => {
      try {
        this.shared.drain.check(this.shared);
        const window = this.windowFor(options);
        const { sumCallsMax } = this.shared.limits;
        if (this.calls >= sumCallsMax) {
          const detail = `${this.calls} increments of this bucket wait for their result, which is the limit (sumCallsMax)`;
          throw new OverloadedError({ code: "overloaded", detail });
        }
        const sum = this.sumIn(window, key, asText(options.sort), checkedAmount(by));
        sum.add(by);
        sum.callers.push({ resolve, reject });
        this.calls++;
      } catch (error) {
        reject(this.errors.explain(error, "add"));
      }
    });
  }

  private windowFor(options: EditOptions): Window {
    const { idempotencyKey, sort } = options;
    const { world, levels } = this.shared;
    const isMinimal = options.return === "minimal";
    const expiry = expiryOfChange(options);
    const consistency = levelOf("w", options, levels);
    const timeoutMs = checkedTimeout(options.timeoutMs ?? this.shared.timeoutMs);
    // Increments with and without a sort key are kept apart: one kind is wrong for the bucket, and a node refuses its
    // whole batch.
    const kind = `${idempotencyKey} ${sort === undefined} ${isMinimal} ${expiry.ttl} ${expiry.expiresAt}`;
    const name = `${consistency} ${options.timeoutMs} ${kind}`;
    const known = this.open.get(name);
    const nowMs = world.nowMs();
    const leastMs = timeoutMs * (1 - WAIT_SHARE);
    if (known !== undefined && known.batch.sendOptions.untilMs - nowMs >= leastMs) return known;
    this.shared.admit();
    const cancel = world.after(Math.min(this.windowMs, timeoutMs * WAIT_SHARE), () => this.requests.push(batch));
    const onSealed = () => {
      cancel();
      if (this.open.get(name) === window) this.open.delete(name);
    };
    const sending = { consistency, isMinimal, timeoutMs, untilMs: nowMs + timeoutMs, isPatient: isPatient(options) };
    const batch = new IncrementBatch(this.shared, sending, [], onSealed);
    const window = {
      batch,
      idempotencyKey: idempotencyKey === true ? idempotencyKey : undefined,
      expiry,
      sums: new Map(),
    };
    this.open.set(name, window);
    return window;
  }

  /** The sum to add to. A new one begins when the old one would not stay exact. */
  private sumIn(
    { batch, idempotencyKey, expiry, sums }: Window,
    key: string,
    sort: string | undefined,
    by: number,
  ): AwaitedSum {
    if (sort !== undefined) checkKey(sort, "sort key");
    const name = `${key.length} ${key}${sort ?? ""}`;
    const known = sums.get(name);
    if (known?.fits(by)) return known;
    checkKey(key);
    const counter = { bucket: this.bucket, key, ...(sort === undefined ? {} : { sort }), ...expiry };
    const sum = new AwaitedSum(counter, idempotencyKey, this.errors, (calls) => {
      this.calls -= calls;
    });
    sums.set(name, sum);
    batch.add(sum);
    return sum;
  }
}

/** A sum of increments of separate calls, each with a promise of its own. */
class AwaitedSum extends Sum {
  readonly callers: Caller[] = [];

  constructor(
    counter: Counter,
    idempotencyKey: true | undefined,
    private readonly errors: BucketErrors,
    private readonly onDone: (calls: number) => void,
  ) {
    super(counter, idempotencyKey);
  }

  protected onCounted(result: ChangeResult<number>): void {
    this.onDone(this.callers.length);
    for (const { resolve } of this.callers) resolve(result);
  }

  onFailed(reason: unknown): void {
    this.onDone(this.callers.length);
    for (const { reject } of this.callers) reject(this.errors.explain(reason, "add"));
  }
}

/**
 * Adds up the increments of each counter, and sends all sums together. The result of an increment is that of its sum.
 *
 * One promise for all increments is much cheaper than one for each, which costs microseconds. Rejects with a
 * BadRequestError before anything is sent, or with the signal's reason.
 */
export async function addMany(
  shared: ClientDeps,
  bucket: string,
  increments: Iterable<readonly [key: string, by: number]>,
  options: AddManyOptions<EditOptions["return"]>,
  errors: BucketErrors,
): Promise<AddResult[]> {
  const { signal } = options;
  const consistency = levelOf("w", options, shared.levels);
  const idempotencyKey = idempotencyKeyOf(options.idempotencyKey, shared.world.random);
  const sumsByKey = new SumsByKey(bucket, idempotencyKey, expiryOfChange(options));
  if (!(Symbol.iterator in Object(increments)))
    throw badRequest(`addMany takes a list of pairs, such as [['home', 1]], not ${described(increments)}`);
  for (const [key, by] of increments) sumsByKey.add(key, by);
  const { sums, sumOfEach } = sumsByKey;
  const timeoutMs = checkedTimeout(options.timeoutMs ?? shared.timeoutMs);
  if (signal?.aborted) throw signal.reason;
  if (sums.length === 0) return [];
  const untilMs = shared.world.nowMs() + timeoutMs;
  const isMinimal = options.return === "minimal";
  const sending = { consistency, isMinimal, signal, timeoutMs, untilMs, isPatient: isPatient(options) };
  await sumsByKey.whenDone(() => new SumRequests(shared).push(new IncrementBatch(shared, sending, [...sums])));
  // Sums that were sent together share their error.
  for (const error of new Set(sums.map(({ result }) => (result?.ok === false ? result.error : undefined)))) {
    errors.explain(error, "addMany");
    if (error !== undefined) nameCaller(error, addMany);
  }
  return sumOfEach.map(({ result }) => result as AddResult);
}

/** The sums of one `addMany`. */
class SumsByKey {
  readonly sums: KeySum[] = [];
  /** The sum of each increment, in the order of the increments. */
  readonly sumOfEach: KeySum[] = [];
  private readonly byKey = new Map<string, KeySum>();

  constructor(
    private readonly bucket: string,
    private readonly idempotencyKey: string | undefined,
    private readonly expiry: ChangeExpiry,
  ) {}

  add(key: string, by: number): void {
    checkedAmount(by, key);
    const known = this.byKey.get(key);
    const sum = known?.fits(by) ? known : this.begin(key, known);
    sum.add(by);
    this.sumOfEach.push(sum);
  }

  /** Calls `begin`, and resolves when each sum has a result or an error. Rejects when the caller's signal aborts. */
  whenDone(begin: () => void): Promise<void> {
    return new Promise((resolve, reject) => {
      let pending = this.sums.length;
      const onDone = () => {
        if (--pending === 0) resolve();
      };
      for (const sum of this.sums) sum.listener = { onDone, onAborted: reject };
      begin();
    });
  }

  /** The first sum of a key, or the next one when the last would not stay exact. */
  private begin(key: string, previous: KeySum | undefined): KeySum {
    checkKey(key);
    // An idempotency key stands for one change of a key, so each further sum of it needs another: the same at each
    // repetition.
    const idempotencyKey = previous === undefined ? this.idempotencyKey : previous.nextIdempotencyKey;
    if (idempotencyKey !== undefined && idempotencyKey.length > IDEMPOTENCY_KEY_LENGTH_MAX) {
      throw badRequest(tooLong(this.idempotencyKey, key));
    }
    const sum = new KeySum({ bucket: this.bucket, key, ...this.expiry }, idempotencyKey);
    this.byKey.set(key, sum);
    this.sums.push(sum);
    return sum;
  }
}

interface Listener {
  onDone(): void;
  onAborted(reason: unknown): void;
}

/** A sum of increments of one `addMany`. */
class KeySum extends Sum {
  result: AddResult | undefined;
  listener: Listener | undefined;

  constructor(
    counter: Counter,
    private readonly idempotencyKey: string | undefined,
  ) {
    super(counter, idempotencyKey);
  }

  get nextIdempotencyKey(): string | undefined {
    return this.idempotencyKey === undefined ? undefined : `${this.idempotencyKey}.`;
  }

  protected onCounted(result: ChangeResult<number>): void {
    this.result = { ok: true, ...result };
    this.listener?.onDone();
  }

  onFailed(reason: unknown): void {
    if (!(reason instanceof MurmurError)) return this.listener?.onAborted(reason);
    this.result = { ok: false, error: reason };
    this.listener?.onDone();
  }
}

const tooLong = (idempotencyKey = "", key: string) =>
  `idempotencyKey has ${idempotencyKey.length} characters. The increments of ${JSON.stringify(key)} need several sums, and each further sum a longer idempotency key: use ${IDEMPOTENCY_KEY_LENGTH_MAX - 1} at most`;
