/**
 * `bucket.watch()`: the present state of a key, and then each later one.
 *
 * The shared reader tells a watch what has changed, and the watch reads that when its caller asks for the next state. Its
 * reads follow one another, so no key or cell goes back.
 */

import type { ChangeResponse } from "../../api/responses.js";
import type { EveryField } from "../../util/every-field.js";
import { checkKey } from "../checks/arguments.js";
import { AT_QUORUM, checkOptions } from "../checks/option-checks.js";
import { badRequest } from "../errors.js";
import { BucketErrors } from "../explanations/call-errors.js";
import type { ClientDeps } from "../shared.js";
import { callersContext, type InContext } from "../time/callers-context.js";
import { closable } from "../time/closable.js";
import { described } from "../values/json.js";
import { asText } from "../values/temporal.js";
import { Backlog, type Work } from "./backlog.js";
import { changeOf, fingerprintOf, YieldedStates } from "./changes.js";
import { SharedReader } from "./shared-reader.js";
import type { WatchedChange, WatchOptions } from "./types.js";
import { type State, WatchReads } from "./watch-reads.js";
import type { Following, Watch } from "./watches.js";

export function watchKey<Value>(
  shared: ClientDeps,
  bucket: string,
  key: string,
  options: WatchOptions,
): AsyncGenerator<WatchedChange<Value>, void, undefined> {
  const inContext = callersContext();
  return closable(new BucketErrors(shared, bucket), "watch", options, (signal) => {
    checkOptions("watch", options, AT_QUORUM);
    const { timeoutMs, merge, onError } = options;
    const sort = asText(options.sort);
    checkKey(key);
    if (sort !== undefined) checkKey(sort, "sort key");
    if (merge !== undefined && merge !== "never")
      throw badRequest(`watch: merge takes only "never", not ${described(merge)}`);
    const copy = { sort, signal, timeoutMs, merge, onError } satisfies EveryField<WatchOptions>;
    return new KeyWatch(shared, bucket, key, copy, inContext).run<Value>();
  });
}

/** A watch that waits for an expiry looks at the clock again after this time, since the machine may have slept. */
const TIMER_MS_MAX = 5000;

class KeyWatch implements Watch {
  private readonly backlog = new Backlog();
  private readonly reads: WatchReads;
  private isOfRow = false;
  /**
   * The fingerprints of the feed's latest state of a single key or cell, and of the state that was read last. Each replica
   * has an entry for a write, so the feed may tell of a state again, which then needs no read.
   */
  private announced: string | undefined;
  private lastRead: string | undefined;
  private failure: { readonly reason: unknown } | undefined;
  private wake: (() => void) | undefined;

  constructor(
    private readonly shared: ClientDeps,
    private readonly bucket: string,
    readonly key: string,
    readonly options: WatchOptions,
    readonly inContext: InContext,
  ) {
    this.reads = new WatchReads(shared, bucket, key, options);
  }

  async *run<Value>(): AsyncGenerator<WatchedChange<Value>, void, undefined> {
    const { shared, bucket } = this;
    this.isOfRow = this.options.sort === undefined && (await this.reads.hasCells());
    // A reader from before a move may wait for its earlier datacenter, of which a new watch has seen nothing.
    const group = `${bucket}/${shared.knownNodes.fallback?.moves ?? 0}`;
    const following = shared.watches.add(group, this, () => new SharedReader(shared, bucket));
    try {
      const yielded = new YieldedStates();
      for (;;) {
        for await (const state of this.statesFor(await this.nextWork(following), following)) {
          this.throwIfFailed();
          if (yielded.add(state)) yield changeOf<Value>(shared, bucket, state, state.type);
        }
      }
    } finally {
      following.leave();
    }
  }

  onChange(change?: ChangeResponse): void {
    if (this.isOfRow && change !== undefined) this.backlog.add(change);
    else if (change === undefined || change.kind === "clear") this.backlog.addAll();
    else if (change.sort === this.options.sort) this.announced = fingerprintOf(change);
    else return;
    this.wake?.();
  }

  fail(reason: unknown): void {
    this.failure ??= { reason };
    this.wake?.();
  }

  private throwIfFailed(): void {
    if (this.failure !== undefined) throw this.failure.reason;
  }

  /** Waits until something has changed or expired. */
  private async nextWork({ nodesNowMs }: Following): Promise<Work> {
    const { backlog, shared } = this;
    for (;;) {
      this.throwIfFailed();
      if (this.announced !== undefined && this.announced !== this.lastRead) backlog.addAll();
      this.announced = undefined;
      const nowMs = nodesNowMs();
      const work = backlog.take(nowMs);
      if (work !== undefined) return work;
      const cancel = Number.isFinite(backlog.dueAtMs)
        ? shared.world.afterIdle(Math.min(Math.ceil(backlog.dueAtMs - nowMs), TIMER_MS_MAX), () => this.wake?.())
        : undefined;
      await new Promise<void>((resolve) => {
        this.wake = resolve;
      });
      cancel?.();
    }
  }

  /** A value that a merge function has made does not tell when its siblings expire. So these are read first. */
  private async *statesFor(
    { isAll, clears, sorts }: Work,
    { nodesNowMs, level }: Following,
  ): AsyncGenerator<State, void, undefined> {
    const { reads, options } = this;
    yield* clears;
    const pages =
      isAll && this.isOfRow ? reads.listing() : reads.states(isAll ? [asText(options.sort)] : sorts, "never", level);
    for await (const states of pages) {
      for (const state of states) {
        this.backlog.onRead(state, nodesNowMs());
        if (!this.isOfRow) this.lastRead = fingerprintOf(state);
      }
      yield* options.merge === "never" ? states : await reads.merged(states, level);
    }
  }
}
