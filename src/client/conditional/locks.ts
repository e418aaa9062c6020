/**
 * Locks and leader election, made of compare-and-set alone: a lock is a key with `{ holder, ttlMs }`.
 *
 * A client that waits for a lock watches its version, and takes it when that version has stayed for `ttlMs` by its own
 * clock. The holder counts from before it asked, so its signal fires earlier. A client that has just come does not know how
 * long the version has stayed. It asks the cluster's clock, and trusts that only up to `clockSkewMsMax`.
 *
 * Each holder has a name of its own, and nobody else writes it. So when a response is lost, the key tells who has the
 * lock.
 *
 * A holder may still be stopped for longer than the `ttl`, and go on without knowing. So only a resource that refuses lower
 * fencing tokens than it has seen is safe.
 */

import { once } from "node:events";
import { hostname } from "node:os";
import { parseDurationMs, TIMER_MS_MAX } from "../../util/text.js";
import { listenForAbort } from "../checks/arguments.js";
import { checkOptions } from "../checks/option-checks.js";
import { badRequest, ClosedError, closedError, type Explainer, MurmurError } from "../errors.js";
import { isTransient } from "../requests/retry.js";
import { callersContext } from "../time/callers-context.js";
import { atMost, outageMs, pause } from "../time/waiting.js";
import type { ClientWorld } from "../time/world.js";
import type { Abort, GetResult, Leader, Lock, LockOptions } from "../types/options.js";
import { described } from "../values/json.js";
import { inMs } from "../values/temporal.js";

/** What is stored under the key of a lock. */
export interface Lease {
  /** The name of the holder: its machine and process, for people, and a random part. */
  readonly holder: string;
  readonly ttlMs: number;
}

export interface Written {
  readonly context: string;
  /** The fencing token of this version. */
  readonly fence: number;
}

/** The keys of a bucket, as locks use them. A result is undefined if the key has another version. */
export interface LockKeys {
  read(key: string, signal?: Abort): Promise<GetResult<Lease>>;
  /** Writes the lease if the key has this version. With undefined, it writes only if the key has no value. */
  write(key: string, lease: Lease, version: string | undefined): Promise<Written | undefined>;
  remove(key: string, version: string): Promise<object | undefined>;
  /** For how long this version has certainly been there, by the cluster's clock; 0 if that cannot be told. */
  ageMs(version: string, signal: Abort): Promise<number>;
  /** Names the bucket in the errors of a lock that is held. */
  readonly errors: Explainer;
}

/** The share of the ttl after which the signal fires. The rest is for the last steps of the holder. */
const SIGNAL_SHARE = 0.9;
/** How often the holder is looked at, in each ttl. */
const POLLS_PER_TTL = 5;
const POLL_MS_MAX = 250;
const TTL_MS_MIN = 100;
/** How often a change without a response is tried. Each try has the whole time of a call. */
const TRIES_MAX = 3;
/** How long a caller who is leaving waits until locks are given back. Otherwise they end by their ttl. */
const GIVE_BACK_MS = 1000;

/** The locks that one client has, or waits for. */
export class Locks {
  private readonly open = new Set<HeldLock>();
  private isClosed = false;

  constructor(private readonly world: ClientWorld) {}

  /** Waits for the lock, and takes it. */
  async lock(keys: LockKeys, key: string, options: LockOptions): Promise<Lock> {
    checkOptions("lock", options);
    const { world } = this;
    const lease = { holder: newHolder(world), ttlMs: ttlOf(options) };
    const { signal } = options;
    const limit = options.waitMs === undefined && options.timeoutMs != null ? "timeoutMs" : "waitMs";
    const { [limit]: wait = Number.POSITIVE_INFINITY } = options;
    const waitMs = inMs(wait, limit);
    if (typeof waitMs !== "number" || !(waitMs >= 0)) {
      throw badRequest(`${limit} is a number of milliseconds, not ${JSON.stringify(waitMs)}`);
    }
    if (signal?.aborted) throw signal.reason;
    if (this.isClosed) throw closedError();
    const held = new HeldLock(keys, world, key, lease);
    const { waiting } = held;
    const onAbort = () => waiting.abort(signal?.reason);
    listenForAbort(signal, onAbort);
    this.open.add(held);
    void held.ended.then(() => this.open.delete(held));
    const taking = held.waitAndTake(waitMs);
    try {
      await Promise.race([taking, once(waiting.signal, "abort")]);
      waiting.signal.throwIfAborted();
      return held;
    } catch (error) {
      // A write may have been on its way when the caller gave up.
      await atMost(
        world,
        GIVE_BACK_MS,
        taking.catch(ignore).then(() => held.release()),
      );
      throw error;
    } finally {
      signal?.removeEventListener("abort", onAbort);
    }
  }

  /** Runs `task` while this client has the lock, and renews it meanwhile. Returns what `task` returns. */
  async lead<Result>(
    keys: LockKeys,
    name: string,
    options: LockOptions,
    task: (leader: Leader) => Result | Promise<Result>,
  ): Promise<Result> {
    if (typeof task !== "function")
      throw badRequest(`lead takes a name, options and a function, not ${described(task)}`);
    const held = await this.lock(keys, name, options);
    const stop = renewAlways(held, this.world, ttlOf(options));
    // The lock is renewed until the task has ended, even if its caller has aborted it.
    const { signal } = options;
    const aborted = new AbortController();
    const onAbort = () => aborted.abort(signal?.reason);
    listenForAbort(signal, onAbort);
    if (signal?.aborted) onAbort();
    try {
      return await task({
        token: held.token,
        signal: signal ? AbortSignal.any([held.signal, aborted.signal]) : held.signal,
      });
    } finally {
      signal?.removeEventListener("abort", onAbort);
      stop();
      // If nobody is told, others can still take the lock after its ttl. The result of the task matters more.
      const released = held.release().catch(ignore);
      await (held.signal.aborted ? atMost(this.world, GIVE_BACK_MS, released) : released);
    }
  }

  /**
   * Ends all waiting, and fires the signals. Resolves when each holder has given its lock back, or after a second; undefined
   * if there is nothing to wait for. No lock is taken from a holder that may still be at work.
   */
  close(): Promise<void> | undefined {
    this.isClosed = true;
    const open = [...this.open];
    for (const held of open) held.close();
    return open.length === 0
      ? undefined
      : atMost(this.world, GIVE_BACK_MS, Promise.all(open.map(({ ended }) => ended)));
  }
}

/** Renews the lock until it is lost, or until the returned function is called. */
function renewAlways(held: Lock, world: ClientWorld, ttlMs: number): () => void {
  let isOver = false;
  let cancel = ignore;
  const renewAfter = (delayMs: number) => {
    if (isOver || held.signal.aborted) return;
    cancel = world.after(delayMs, () => {
      held.renew().then(
        () => renewAfter(ttlMs / 3),
        () => renewAfter(ttlMs / 20),
      );
    });
  };
  const stop = () => {
    isOver = true;
    cancel();
  };
  renewAfter(ttlMs / 3);
  held.signal.addEventListener("abort", stop);
  return stop;
}

interface Watched {
  readonly version: string | undefined;
  readonly freeMs: number;
}

/** After a write whose outcome is unknown, the next look tells who has the lock. */
function isWorthWaiting(error: unknown): error is MurmurError {
  if (!(error instanceof MurmurError)) return false;
  return isTransient(error) || (error.mayHaveApplied && error.code === "precondition-failed");
}

class HeldLock implements Lock {
  token = 0;
  /** Ends the waiting for the lock. */
  readonly waiting = new AbortController();
  private readonly lost = new AbortController();
  private readonly inHoldersContext = callersContext();
  private readonly ending = Promise.withResolvers<void>();
  /** Resolves when there is nothing to give back any more: the lock was released, or is lost. */
  readonly ended = this.ending.promise;
  /** A write with the name of this holder may have been made. */
  private mayHold = false;
  /** The last version that this client knows. A response that was lost may have left a later one. */
  private version: string | undefined;
  private isReleased = false;
  private renewing: Promise<void> | undefined;
  private cancel: () => void = ignore;

  constructor(
    private readonly keys: LockKeys,
    private readonly world: ClientWorld,
    private readonly key: string,
    private readonly lease: Lease,
  ) {}

  get signal(): AbortSignal {
    return this.lost.signal;
  }

  /** Looks at the lock until it is free, and takes it. An outage is waited out like a holder. */
  async waitAndTake(waitMs: number): Promise<void> {
    const { keys, world, key, lease } = this;
    const { signal } = this.waiting;
    const giveUpMs = world.nowMs() + waitMs;
    let watched: Watched | undefined;
    for (let failures = 0; ;) {
      let obstacle: MurmurError | Lease | undefined;
      let pauseMs: number;
      try {
        const present = await keys.read(key, signal);
        obstacle = leaseIn(key, present);
        watched = await this.watch(watched, present.version, obstacle);
        const leftMs = Math.max(0, watched.freeMs - world.nowMs());
        signal.throwIfAborted();
        if (leftMs === 0 && (await this.take(present.version))) return;
        failures = 0;
        pauseMs = Math.min(leftMs, lease.ttlMs / POLLS_PER_TTL, POLL_MS_MAX);
      } catch (error) {
        if (signal.aborted || !isWorthWaiting(error)) throw error;
        // The holder could not renew either: the watch begins again after the outage.
        watched = undefined;
        obstacle = error;
        pauseMs = outageMs(failures++, world);
      }
      const waitLeftMs = giveUpMs - world.nowMs();
      if (waitLeftMs <= 0) throw obstacle instanceof MurmurError ? obstacle : lockedError(key, waitMs, obstacle);
      await pause(world, Math.min(pauseMs, waitLeftMs), signal);
    }
  }

  /** When the lock is free if it keeps this version. Only the first version that is seen can be old already. */
  private async watch(
    last: Watched | undefined,
    version: string | undefined,
    other: Lease | undefined,
  ): Promise<Watched> {
    // The name of this holder is there if the response to an earlier try was lost.
    const isFree = other === undefined || other.holder === this.lease.holder;
    if (isFree) return { version, freeMs: Number.NEGATIVE_INFINITY };
    if (last !== undefined && last.version === version) return last;
    const seenMs = this.world.nowMs();
    const ageMs = last === undefined && version !== undefined ? await this.keys.ageMs(version, this.waiting.signal) : 0;
    return { version, freeMs: Math.min(seenMs, this.world.nowMs() - ageMs) + other.ttlMs };
  }

  /** Takes the lock if it still has this version. */
  private async take(version: string | undefined): Promise<boolean> {
    this.version = version;
    this.mayHold = true;
    const fence = await this.hold();
    this.token = fence ?? 0;
    this.mayHold = fence !== undefined;
    return this.mayHold;
  }

  close(): void {
    this.waiting.abort(closedError());
    this.cancel();
    if (!this.isReleased) this.fireSignal("ends, because its client is closed");
  }

  renew(): Promise<void> {
    this.renewing ??= this.renewOnce()
      .catch((error) => Promise.reject(this.keys.errors.explain(error, "lock().renew")))
      .finally(() => {
        this.renewing = undefined;
      });
    return this.renewing;
  }

  async release(): Promise<void> {
    this.isReleased = true;
    this.cancel();
    try {
      await this.renewing?.catch(ignore);
      if (!this.mayHold) return;
      await this.untilSure((version) => (version === undefined ? undefined : this.keys.remove(this.key, version)));
    } catch (error) {
      // The signal has said that the lock ends with its client.
      if (!(error instanceof ClosedError && this.signal.aborted))
        throw this.keys.errors.explain(error, "lock().release");
    } finally {
      this.ending.resolve();
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.release();
  }

  private async renewOnce(): Promise<void> {
    if (this.isReleased) throw this.lostError("was released");
    if (!this.signal.aborted && (await this.hold()) === undefined) this.lose("was taken by another client, or deleted");
    if (this.signal.aborted) throw this.signal.reason;
  }

  /** Writes the lock for its whole ttl. Returns the fencing token; undefined: another client has it, or it is gone. */
  private async hold(): Promise<number | undefined> {
    let askedMs = 0;
    const written = await this.untilSure((version) => {
      askedMs = this.world.nowMs();
      return this.keys.write(this.key, this.lease, version);
    });
    if (written === undefined) return undefined;
    this.version = written.context;
    this.signalAt(askedMs + this.lease.ttlMs * SIGNAL_SHARE);
    return written.fence;
  }

  /** Makes a change on the present version, and tries again while the key still has the name of this holder. */
  private async untilSure<Made>(
    change: (version: string | undefined) => Promise<Made | undefined> | undefined,
  ): Promise<Made | undefined> {
    for (let tries = 1; ; tries++) {
      try {
        const made = await change(this.version);
        if (made !== undefined) return made;
      } catch (error) {
        if (!(error instanceof MurmurError && error.mayHaveApplied && tries < TRIES_MAX)) throw error;
      }
      const { value, version } = await this.keys.read(this.key);
      if (value?.holder !== this.lease.holder) return undefined;
      this.version = version;
    }
  }

  private signalAt(untilMs: number): void {
    this.cancel();
    if (this.signal.aborted || this.isReleased) return;
    const leftMs = Math.max(0, untilMs - this.world.nowMs());
    this.cancel = this.world.afterIdle(leftMs, () => this.lose("was not renewed in time"));
  }

  private lose(why: string): void {
    this.cancel();
    this.fireSignal(why);
    this.ending.resolve();
  }

  private fireSignal(why: string): void {
    this.inHoldersContext(() => this.lost.abort(this.lostError(why)));
  }

  private lostError(why: string): MurmurError {
    return new MurmurError({ code: "lock-lost", detail: `the lock ${JSON.stringify(this.key)} ${why}` });
  }
}

function newHolder({ random }: ClientWorld): string {
  return `${hostname()} ${process.pid} ${random.u32().toString(36)}${random.u32().toString(36)}`;
}

/** Refuses a key with another value: a client that takes it for a lock would overwrite it after the ttl. */
function leaseIn(key: string, { found, value }: GetResult<Lease>): Lease | undefined {
  if (!found || (typeof value?.holder === "string" && typeof value.ttlMs === "number")) return value;
  throw badRequest(
    `the key ${JSON.stringify(key)} has a value that is no lock; use another key, or a bucket for locks`,
  );
}

function lockedError(key: string, waitMs: number, other: Lease | undefined): MurmurError {
  const holder = other === undefined ? "others were faster" : `its holder is ${other.holder}`;
  return new MurmurError({
    code: "locked",
    detail: `the lock ${JSON.stringify(key)} was not free within ${waitMs} ms: ${holder}`,
  });
}

function ttlOf({ ttl }: Partial<LockOptions> = {}): number {
  const ttlMs = typeof ttl === "string" ? parseDurationMs(ttl) : inMs(ttl, "ttl");
  if (typeof ttlMs === "number" && ttlMs >= TTL_MS_MIN && ttlMs <= TIMER_MS_MAX) return ttlMs;
  throw badRequest(`ttl is a duration from 100ms to 596h, such as 10s, not ${JSON.stringify(ttl)}`);
}

function ignore(): void {}
