/**
 * Lets the calls of `transaction` and `update` queue if they have a key in common that one of them writes.
 *
 * The keys are known only when a function has run, so a call takes its place before its first write, and keeps it to
 * its end. If a call before it has changed what it read, it runs again without a request. So the nodes see one call of
 * this client at a time, and queue it with those of other clients (core/agreement/tickets/).
 *
 * If the first call ends without a write, as at a limit that is reached, those behind it will probably do so too. They
 * then make an *early run*: all at once, and without losing their places.
 */
import { type LatchedKey, Latches } from "../../util/latches.js";
import { idempotencyKeyOf } from "../checks/arguments.js";
import { MurmurError } from "../errors.js";
import type { ClientCall } from "../requests/client-call.js";
import type { RequestDeps } from "../requests/deps.js";
import type { CallBounds } from "../requests/operation.js";
import { backoffMs, isTransient } from "../requests/retry.js";
import { urgentWhile } from "../requests/urgency.js";
import { abortable, pause } from "../time/waiting.js";
import type { TransactionKey } from "../transactions/types.js";
import { FunctionScope } from "./function-scope.js";

/** A run may take twice as long as the last one, and this much more. Then it may be waiting for a call behind it. */
const RUN_SLACK_MS = 1000;
/** The most milliseconds that the header `Murmur-Call` takes. */
const HEADER_MS_MAX = 999_999_999;
/** After each early run that still wants to write, a call waits for this many times more calls that end without one. */
const EARLY_RUN_BACKOFF = 4;

interface UsedKey extends LatchedKey {
  readonly isRead: boolean;
}

/** The place of one call in the queues of its keys. */
interface Place {
  readonly keys: readonly UsedKey[];
  isOutdated: boolean;
  standing: "behind" | "first" | "dismissed";
  /** How many more calls must end without a write before this one runs early. */
  endsUntilEarlyRun: number;
  wake: () => void;
}

export class CallQueue extends Latches<Place> {}

type QueueDeps = Pick<RequestDeps, "world" | "limits"> &
  Partial<Pick<RequestDeps, "priority">> & { readonly callQueue: CallQueue };

/** Runs a call, which leaves its queues when it ends. */
export async function asQueuedCall<Result>(
  deps: QueueDeps,
  { signal }: CallBounds,
  call: (queuedCall: QueuedCall) => Promise<Result>,
): Promise<Result> {
  const queuedCall = new QueuedCall(deps, signal);
  try {
    if (deps.priority !== "background") return await call(queuedCall);
    return await urgentWhile(
      () => queuedCall.isKnownToNodes,
      () => call(queuedCall),
    );
  } catch (error) {
    // In an outage, each call would otherwise wait for the timeouts of all before it.
    if (error instanceof MurmurError && isTransient(error)) queuedCall.dismissOthers();
    throw error;
  } finally {
    queuedCall.end();
  }
}

export class QueuedCall {
  /** A call in the function of another must not wait for that one. */
  private readonly isNested = FunctionScope.around().length > 0;
  private place: Place | undefined;
  /** The call has got past the queue, and has committed nothing so far. */
  private hasUnusedPermit = false;
  private earlyRuns = 0;
  private written: readonly LatchedKey[] = [];
  private name: string | undefined;
  private firstSentMs: number | undefined;
  private runBeganMs: number;
  private runMs = 0;
  /** When the next run should begin, as a node has said. */
  private advice: string | undefined;
  private cancelLapse: (() => void) | undefined;

  constructor(
    private readonly deps: QueueDeps,
    private readonly signal: CallBounds["signal"],
  ) {
    this.runBeganMs = deps.world.nowMs();
  }

  /**
   * Waits to be first. Returns false if the function should run again: because this client has changed what was read, or
   * for an early run.
   */
  async beforeWrite(
    read: readonly TransactionKey[],
    written: readonly TransactionKey[],
    mayRunEarly = true,
  ): Promise<boolean> {
    const keys = usedKeys(read, written);
    this.cancelLapse?.();
    this.runMs = this.deps.world.nowMs() - this.runBeganMs;
    this.written = keys.filter(({ isShared }) => !isShared);
    this.advice = "now";
    if (this.hasUnusedPermit || this.isNested) return true;

    this.place ??= this.takePlace(keys);
    const { place } = this;
    if (place.standing === "behind") await this.wait(place, mayRunEarly);
    switch (place.standing) {
      case "first":
        this.hasUnusedPermit = true;
        return !place.isOutdated;
      case "behind":
        this.earlyRuns++;
        place.isOutdated = false;
        return false;
      case "dismissed":
        this.place = undefined;
        return true;
    }
  }

  /** The call has waited to begin (call-window.ts), which says nothing of how long its next run will take. */
  onWaited(waitedMs: number): void {
    this.runBeganMs += waitedMs;
  }

  private takePlace(keys: readonly UsedKey[]): Place {
    const place: Place = { keys, isOutdated: false, standing: "behind", endsUntilEarlyRun: Infinity, wake: () => {} };
    if (this.deps.callQueue.add(place)) place.standing = "first";
    return place;
  }

  /** Gives a request the header by which the nodes recognize this call in its next run, and notes their advice. */
  named(call: ClientCall): ClientCall {
    return {
      ...call,
      request: (timeoutMs, repeatedMs) => {
        const request = call.request(timeoutMs, repeatedMs);
        return { ...request, headers: [...request.headers, ...this.header()] };
      },
      take: (response, from, isUnknown) => {
        this.advice = response.headers["murmur-turn"]?.toString();
        return call.take(response, from, isUnknown);
      },
    };
  }

  private header(): string[] {
    const { world } = this.deps;
    const nowMs = world.nowMs();
    this.name ??= idempotencyKeyOf(true, world.random);
    this.firstSentMs ??= nowMs;
    this.advice = undefined;
    const times = [nowMs - this.firstSentMs, this.runMs].map((ms) => Math.min(Math.ceil(ms), HEADER_MS_MAX));
    return ["Murmur-Call", [this.name, ...times].join(" ")];
  }

  /** Whether nodes may be keeping keys for this call. */
  get isKnownToNodes(): boolean {
    return this.name !== undefined;
  }

  /** Whether a node had to respond before the call was first in that node's queue. */
  get isQueued(): boolean {
    return this.advice === "later";
  }

  onCommitted(): void {
    this.hasUnusedPermit = false;
    for (const other of this.waitingReadersOf(this.written)) other.isOutdated = true;
  }

  /** Unless this call is first in the queue, a random wait lets one client after the other try. */
  async beforeNextRun(runs: number): Promise<void> {
    const { world, limits } = this.deps;
    if (this.advice !== "now") await pause(world, backoffMs(runs, limits, world.random), this.signal);
    this.advice = undefined;
    this.written = [];
    this.runBeganMs = world.nowMs();
    this.cancelLapse?.();
    this.cancelLapse = world.after(RUN_SLACK_MS + 2 * this.runMs, () =>
      this.place?.standing === "first" ? this.dismissOthers() : this.leave(),
    );
  }

  /** Leaves the queue, and lets all calls that wait for its keys go ahead at once. */
  dismissOthers(): void {
    this.leave(this.deps.callQueue.waitingFor(this.place?.keys ?? []));
  }

  /** Leaves the queue for good. If this call was first and has written nothing, the readers of its keys run early. */
  end(): void {
    const keys = this.hasUnusedPermit ? this.place?.keys : undefined;
    this.leave();
    if (keys === undefined) return;
    for (const other of this.waitingReadersOf(keys)) if (--other.endsUntilEarlyRun === 0) other.wake();
  }

  private waitingReadersOf(keys: readonly LatchedKey[]): Place[] {
    const names = new Set(keys.map(({ name }) => name));
    const hasRead = (other: Place) => other.keys.some(({ name, isRead }) => isRead && names.has(name));
    return this.deps.callQueue.waitingFor(keys).filter(hasRead);
  }

  private leave(dismissed: readonly Place[] = []): void {
    const { place } = this;
    this.cancelLapse?.();
    this.place = undefined;
    this.hasUnusedPermit = false;
    if (place === undefined) return;
    for (const other of dismissed) wakeAs("dismissed", other);
    for (const next of this.deps.callQueue.remove([place, ...dismissed])) wakeAs("first", next);
  }

  private wait(place: Place, mayRunEarly: boolean): Promise<void> {
    place.endsUntilEarlyRun = mayRunEarly ? EARLY_RUN_BACKOFF ** this.earlyRuns : Infinity;
    return abortable(this.signal, (end) => {
      place.wake = end;
      return () => {};
    });
  }
}

function wakeAs(standing: Place["standing"], place: Place): void {
  place.standing = standing;
  place.wake();
}

function usedKeys(read: readonly TransactionKey[], written: readonly TransactionKey[]): UsedKey[] {
  const namesOf = (keys: readonly TransactionKey[]) =>
    new Set(keys.map(({ bucket, key, sort }) => JSON.stringify([bucket, key, sort])));
  const [reads, writes] = [namesOf(read), namesOf(written)];
  return [...new Set([...reads, ...writes])].map((name) => ({
    name,
    isShared: !writes.has(name),
    isRead: reads.has(name),
  }));
}
