/**
 * `db.transaction`: optimistic concurrency control. The function holds no lock. Its writes are collected, and the versions
 * that it has read become the conditions of one request. If one of them has changed, the function runs again.
 *
 * A further run reads all keys of the previous one in one request, which fails with `too-large` beyond
 * `batchAnswerBytesMax`.
 */

import { bucketNameOf } from "../buckets/bucket-objects.js";
import { AT_QUORUM, checkOptions } from "../checks/option-checks.js";
import { asQueuedCall, type QueuedCall } from "../conditional/call-queue.js";
import { WindowedCall } from "../conditional/call-window.js";
import { coveringKeys, FunctionScope } from "../conditional/function-scope.js";
import { namesExpiry, successorTtl } from "../conditional/successor-ttl.js";
import { badRequest, MurmurError } from "../errors.js";
import { learnBuckets } from "../requests/cluster-call.js";
import type { CallBounds } from "../requests/operation.js";
import type { ClientDeps } from "../shared.js";
import { atMost, unlessAborted } from "../time/waiting.js";
import { traceTransaction } from "../tracing/channels.js";
import type { Bucket } from "../types/bucket-types.js";
import type { KeyOrCell } from "../types/options.js";
import { expiryAfter, Renewal } from "../values/expiry.js";
import { FunctionReads } from "../values/function-reads.js";
import { described, jsonOf, shown } from "../values/json.js";
import { SchemaBucket } from "../values/schema.js";
import { asText } from "../values/temporal.js";
import { expiryOf } from "../values/values.js";
import { checkedKey, checkedKeys, encodeWrite, nameOf, type SentCheck, type SentWrite } from "./items.js";
import { commit, readTogether, type Stored } from "./requests.js";
import { forgottenAwait, guardedRead, guardedReads, spoiledRead } from "./slips.js";
import { stayQueued } from "./stay-queued.js";
import type {
  NarrowedRead,
  Transaction,
  TransactionCell,
  TransactionDeleteOptions,
  TransactionKey,
  TransactionOptions,
  TransactionPutOptions,
  TransactionRead,
} from "./types.js";

const RUNS_MAX = 100;
/** So many of its last runs are kept for the time when a call is first in the queue, and not spent on early runs. */
const RUNS_RESERVED = 3;
/** How long a commit waits for requests that the function has left under way. They may belong to a loop that never ends. */
const STRAY_REQUESTS_MS_MAX = 1000;

export async function runTransaction<Result>(
  shared: ClientDeps,
  work: (tx: Transaction) => Result | Promise<Result>,
  options: TransactionOptions,
): Promise<Result> {
  // For the function of another transaction, this one is under way between its requests too.
  return await FunctionScope.noteRequest(traceTransaction((count) => runUntilCommitted(shared, work, options, count)));
}

async function runUntilCommitted<Result>(
  shared: ClientDeps,
  work: (tx: Transaction) => Result | Promise<Result>,
  options: TransactionOptions,
  count: { runs: number },
): Promise<Result> {
  if (typeof work !== "function")
    throw badRequest(
      `transaction takes a function, not ${described(work)}; for lists of writes and checks, call transact`,
    );
  checkOptions("transaction", options, AT_QUORUM);
  const { runsMax = RUNS_MAX, timeoutMs, signal } = options;
  if (typeof runsMax !== "number" || !(runsMax >= 1))
    throw badRequest(`runsMax is a number from 1, not ${shown(runsMax)}`);
  if (signal?.aborted) throw signal.reason;
  return await asQueuedCall(shared, options, async (queuedCall) => {
    const windowed = new WindowedCall(shared.callWindow, options, queuedCall);
    let expected: readonly TransactionKey[] = [];
    for (;;) {
      const runs = ++count.runs;
      const run = new Run(shared, { timeoutMs, signal }, queuedCall, windowed, runsMax - runs);
      // If the outcome of the commit is unknown, this throws, and the function does not run again.
      const outcome = await run.perform(work, expected);
      if (outcome?.status === "rejected") throw outcome.reason;
      if (outcome !== undefined) return outcome.value;
      if (runs >= runsMax) {
        const detail = `what the transaction had read was changed in each of its ${runs} runs (runsMax), so it is not committed`;
        throw new MurmurError({ code: "conflict", detail });
      }
      expected = run.keysRead();
      await queuedCall.beforeNextRun(runs);
    }
  });
}

interface Fetched {
  readonly address: TransactionKey;
  readonly stored: Stored;
  /** The number of the request that has read the key. The values of one request are those of one moment. */
  readonly moment: number;
}

/** One run of the function. Its maps are keyed by `nameOf`. */
class Run implements Transaction {
  private readonly fetched = new Map<string, Fetched>();
  /** The keys that the function has asked for. */
  private readonly asked = new Set<string>();
  /** Those of the fetched keys that the function has seen. */
  private readonly seen = new Map<string, Fetched>();
  /** The keys that a read has returned to the function, as they are stored or as the function has written them. */
  private readonly returned = new Set<string>();
  /** A write is a promise if an asynchronous schema validates it, or if its `ttl` depends on what was read. */
  private readonly writes = new Map<string, SentWrite | Promise<SentWrite>>();
  private readonly values: FunctionReads;
  private moments = 0;
  private readsUnderWay = 0;
  private isOver = false;
  private isUsedLate = false;
  private readonly scope: FunctionScope;

  constructor(
    private readonly shared: ClientDeps,
    private readonly bounds: CallBounds,
    private readonly queuedCall: QueuedCall,
    private readonly windowed: WindowedCall,
    private readonly runsLeft: number,
  ) {
    this.values = new FunctionReads("tx.put", shared.useBigInt);
    // The function must see its own write outside the transaction, also of a key that was fetched before it began.
    this.scope = new FunctionScope(shared, (covers) => {
      for (const [name, { address }] of this.fetched) {
        if (!this.asked.has(name) && covers(address)) this.fetched.delete(name);
      }
    });
  }

  /** Runs the function and commits. Undefined: it must run again. `expected` has the keys that its last run has read. */
  async perform<Result>(
    work: (tx: Transaction) => Result | Promise<Result>,
    expected: readonly TransactionKey[],
  ): Promise<PromiseSettledResult<Result> | undefined> {
    try {
      // With one moment's values of these keys, a function that only reads cannot lose to writers again.
      await this.fetch(expected);
      const outcome = await unlessAborted(this.bounds.signal, this.outcomeOf(work));
      const hasReturned = outcome.status === "fulfilled";
      const isFinished = await this.finish(hasReturned);
      if (hasReturned && this.isUsedLate) throw forgottenAwait(isFinished && this.writes.size > 0);
      if (isFinished) return outcome;
      const { spoiled } = this.scope;
      if (spoiled !== undefined) throw spoiledRead("transaction", spoiled, hasReturned ? undefined : outcome.reason);
      return undefined;
    } finally {
      // After an abort the function may go on, and its next use of the transaction stops it.
      this.isOver = true;
      this.scope.close();
    }
  }

  /** Waits for the function, and for what it has left behind. */
  private async outcomeOf<Result>(
    work: (tx: Transaction) => Result | Promise<Result>,
  ): Promise<PromiseSettledResult<Result>> {
    const [ended] = await Promise.allSettled([this.scope.run(async () => work(this))]);
    this.isOver = true;
    if (ended.status === "rejected") return ended;
    await this.checkAwaited();
    return (await this.refusalOfWrite()) ?? ended;
  }

  get<Value>(bucket: string | Bucket, key: string, options: TransactionCell = {}): Promise<NarrowedRead<Value>> {
    return guardedRead(this.readOne<Value>(bucket, key, options));
  }

  private async readOne<Value>(
    bucket: string | Bucket,
    key: string,
    options: TransactionCell,
  ): Promise<NarrowedRead<Value>> {
    checkOptions("tx.get", options, AT_QUORUM);
    const [read] = await this.read<Value>([
      checkedKey({ bucket: bucketNameOf(this.shared, bucket, "tx.get"), key, sort: options.sort }, "tx.get"),
    ]);
    return read as NarrowedRead<Value>;
  }

  getMany<Value>(bucket: string | Bucket, keys: readonly KeyOrCell[]): Promise<TransactionRead<Value>[]> {
    return guardedReads(this.readMany<Value>(bucket, keys), Array.isArray(keys) ? keys.length : 0);
  }

  private async readMany<Value>(
    bucket: string | Bucket,
    keys: readonly KeyOrCell[],
  ): Promise<TransactionRead<Value>[]> {
    if (!Array.isArray(keys)) throw badRequest(`tx.getMany takes a bucket and a list of keys, not ${described(keys)}`);
    return await this.read(checkedKeys(bucketNameOf(this.shared, bucket, "tx.getMany"), keys, "tx.getMany"));
  }

  put(bucket: string | Bucket, key: string, value: unknown, options: TransactionPutOptions = {}): void {
    this.checkOpen();
    checkOptions("tx.put", options, AT_QUORUM);
    const address = checkedKey(
      { bucket: bucketNameOf(this.shared, bucket, "tx.put"), key, sort: options.sort },
      "tx.put",
    );
    const { contentType, ttl, expiresAt, fence } = options;
    const item = { ...address, contentType, ttl, expiresAt, fence };
    this.values.checkNoSpread(value);
    const toJson = (valid: unknown, place = "") => this.values.jsonOf(valid, place, address.bucket, nameOf(address));
    const encode = (valid: unknown) => encodeWrite({ ...item, value: valid }, "tx.put", toJson);
    const write =
      bucket instanceof SchemaBucket
        ? bucket.withValid(key, value, encode, undefined, this.values.formersOf(nameOf(address)))
        : encode(value);
    const isSuccessor = !namesExpiry(options) && this.returned.has(nameOf(address));
    this.write(address, isSuccessor ? this.asSuccessor(address, write) : write);
  }

  /** Gives its `ttl` to a put that replaces what the function has read. */
  private async asSuccessor(address: TransactionKey, given: SentWrite | Promise<SentWrite>): Promise<SentWrite> {
    const name = nameOf(address);
    const [earlier, write] = await Promise.all([this.writes.get(name), given]);
    // A key that is new, or has got its bucket's ttl from an earlier put, gets that ttl.
    if (earlier !== undefined && earlier.ttl === undefined) return write;
    const { value, expiresAt } = earlier === undefined ? this.see(name) : await this.asStored(earlier);
    if (value === undefined) return write;
    const ttl = await successorTtl(this.shared, "tx.put", address, expiryOf({ expiresAt })?.expiresAt, this.bounds);
    // A node renews from the stored expiry. One that this function has given the key is compared here.
    const isOwnExpiry = earlier !== undefined && !needsStoredExpiry(earlier);
    return { ...write, ttl: isOwnExpiry && ttl instanceof Renewal ? ttl.ttl : ttl };
  }

  delete(bucket: string | Bucket, key: string, options: TransactionDeleteOptions = {}): void {
    this.checkOpen();
    checkOptions("tx.delete", options, AT_QUORUM);
    const { fence } = options;
    const sort = asText(options.sort);
    const item = { bucket: bucketNameOf(this.shared, bucket, "tx.delete"), key, sort, fence, delete: true } as const;
    const write = encodeWrite(item, "tx.delete", jsonOf);
    this.write(write, write);
  }

  /**
   * Reads those of the keys that this run has not read yet. Of two concurrent reads of a key, the first response
   * counts.
   */
  private async fetch(addresses: readonly TransactionKey[]): Promise<void> {
    const byName = new Map(addresses.map((address) => [nameOf(address), address]));
    const missing = [...byName].filter(([name]) => !this.fetched.has(name));
    if (missing.length === 0) return;
    const reads = missing.map(([, address]) => address);
    const results = await this.windowed.send("read", reads.length, () => readTogether(this.shared, reads, this.bounds));
    const moment = this.moments++;
    for (const [index, [name, address]] of missing.entries()) {
      if (!this.fetched.has(name)) this.fetched.set(name, { address, stored: results[index] as Stored, moment });
    }
  }

  keysRead(): TransactionKey[] {
    return [...this.seen.values()].map(({ address }) => address);
  }

  /**
   * Throws if the function has left work behind that uses the transaction. Such work shows itself within one turn of the
   * event loop, or after the client's request for which it waits.
   */
  private async checkAwaited(): Promise<void> {
    const { world } = this.shared;
    const { requests } = this.scope;
    const untilMs = world.nowMs() + STRAY_REQUESTS_MS_MAX;
    if (this.readsUnderWay > 0) throw forgottenAwait(false);
    for (;;) {
      await new Promise<void>((resolve) => world.soon(resolve));
      if (this.isUsedLate) throw forgottenAwait(false);
      const leftMs = untilMs - world.nowMs();
      if (requests.size === 0 || leftMs <= 0 || this.bounds.signal?.aborted) return;
      await atMost(world, leftMs, Promise.race(requests));
    }
  }

  /**
   * Commits the writes if the function has returned. Otherwise, or without writes, makes sure that the function has seen
   * the values of one moment: its error or result may come from values that never existed together. False: it must run again.
   */
  private async finish(hasReturned: boolean): Promise<boolean> {
    const written = hasReturned ? await this.writesToCommit() : new Map<string, SentWrite>();
    const moments = new Set([...this.seen.values()].map(({ moment }) => moment));
    if (written.size === 0 && moments.size <= 1) return true;
    const conditions = new Map([...this.seen].map(([name, fetched]) => [name, checkOf(fetched)]));
    const writes = [...written].map(([name, write]) => ({ ...write, ...conditions.get(name) }));
    const checks = [...conditions].flatMap(([name, check]) => (written.has(name) ? [] : check));
    const { shared, bounds, queuedCall, windowed, runsLeft } = this;
    const keys = writes.length + checks.length;
    // A call that has read nothing waits here. In the queue of its keys it would hold up calls that have begun.
    await windowed.begin(keys);

    const isLast = runsLeft <= 0;
    const mayRunEarly = runsLeft > RUNS_RESERVED;
    // That a run is outdated is a guess, which must not end the call.
    if (writes.length > 0 && !(await queuedCall.beforeWrite(this.keysRead(), writes, mayRunEarly)) && !isLast)
      return false;
    const queued = { ...bounds, queuedCall };
    const committed = windowed.send("commit", keys, () => commit(shared, { writes, checks }, queued));
    // This transaction may itself run in the function of another.
    const { ok } = await FunctionScope.noteWrite(shared, committed, (result) =>
      coveringKeys(result?.ok === false ? [] : writes),
    );
    if (ok) queuedCall.onCommitted();
    else if (!isLast) await stayQueued(shared, { writes, checks, onlyWait: "transaction" }, bounds, queuedCall);
    return ok;
  }

  private async read<Value>(addresses: readonly TransactionKey[]): Promise<TransactionRead<Value>[]> {
    this.checkOpen();
    const ownWrites = addresses.map((address) => this.writes.get(nameOf(address)));
    const unwritten = addresses.filter((_, index) => ownWrites[index] === undefined);
    for (const address of unwritten) {
      const name = nameOf(address);
      if (!this.asked.has(name)) this.scope.noteRead(address);
      this.asked.add(name);
    }
    this.readsUnderWay++;
    try {
      const own = Promise.all(ownWrites.map(async (write) => write && (await this.asStored(await write))));
      const [written] = await Promise.all([own, this.fetch(unwritten)]);
      return addresses.map(nameOf).map((name, index) => {
        this.returned.add(name);
        return decoded(written[index] ?? this.see(name), this.values, name);
      });
    } finally {
      this.readsUnderWay--;
    }
  }

  /** What a key will hold after a write. A function that writes it back without its expiry would make it permanent. */
  private async asStored(write: SentWrite): Promise<Stored> {
    const { shared, bounds } = this;
    const { value, contentType } = write;
    const ttl = write.ttl instanceof Renewal ? write.ttl.ttl : write.ttl;
    if (value === undefined) return {};
    if (ttl === "keep") {
      await this.fetch([checkedKey(write, "tx.put")]);
      const former = this.see(nameOf(write));
      if (former.version !== undefined) return { value, contentType, expiresAt: former.expiresAt };
    }

    const isOfBucket = ttl === undefined || ttl === null || ttl === "keep";
    if (isOfBucket && !shared.knownNodes.isCurrent) await learnBuckets(shared, bounds);
    const expiresAt = expiryAfter(isOfBucket ? shared.knownNodes.ttlMsOf(write.bucket) : ttl);
    return { value, contentType, expiresAt: expiresAt?.toISOString() };
  }

  private see(name: string): Stored {
    const fetched = this.fetched.get(name) as Fetched;
    this.seen.set(name, fetched);
    return fetched.stored;
  }

  private write(address: TransactionKey, write: SentWrite | Promise<SentWrite>): void {
    const name = nameOf(address);
    const earlier = this.writes.get(name);
    if (earlier instanceof Promise || write instanceof Promise) {
      const validated = Promise.all([earlier, write]).then((both) => lastWrite(...both));
      // A refusal is reported when the function reads the key or returns.
      validated.catch(() => {});
      this.writes.set(name, validated);
    } else {
      this.writes.set(name, lastWrite(earlier, write));
    }
  }

  /** The later refusal of a put, as by an asynchronous schema, counts as if the function had thrown it. */
  private async refusalOfWrite(): Promise<PromiseRejectedResult | undefined> {
    return (await Promise.allSettled(this.writes.values())).find((each) => each.status === "rejected");
  }

  /** A node keeps only the expiry of a version that the write names, so such keys are read if the function has not. */
  private async writesToCommit(): Promise<Map<string, SentWrite>> {
    const writes = await Promise.all(this.writes.values());
    const keeping = writes.filter(needsStoredExpiry).map((write) => checkedKey(write, "tx.put"));
    await this.fetch(keeping);
    for (const address of keeping) this.see(nameOf(address));
    return new Map(writes.map((write) => [nameOf(write), write]));
  }

  private checkOpen(): void {
    if (!this.isOver) return;
    if (this.bounds.signal?.aborted) throw this.bounds.signal.reason;
    this.isUsedLate = true;
    throw badRequest(
      "this transaction has ended; use tx only until its function returns, and await each helper that takes it",
    );
  }
}

function needsStoredExpiry({ ttl }: SentWrite): boolean {
  return ttl === "keep" || ttl instanceof Renewal;
}

/** The last write of a key counts, but the fence of an earlier one still guards it, and its expiry is the one to keep. */
function lastWrite(earlier: SentWrite | undefined, write: SentWrite): SentWrite {
  if (earlier === undefined) return write;
  return { ...write, fence: write.fence ?? earlier.fence, ttl: write.ttl === "keep" ? earlier.ttl : write.ttl };
}

function checkOf({ address, stored: { version } }: Fetched): SentCheck {
  return version === undefined ? { ...address, ifAbsent: true } : { ...address, ifVersion: version };
}

/** Each read decodes again, so the function may change the object that it gets. */
function decoded<Value>(
  { value, contentType, version, expiresAt }: Stored,
  values: FunctionReads,
  name: string,
): TransactionRead<Value> {
  const found = value !== undefined && contentType !== undefined;
  return {
    found,
    value: found ? (values.decode(Buffer.from(value, "base64"), contentType, name) as Value) : undefined,
    contentType,
    version,
    ...expiryOf({ expiresAt }),
  };
}
