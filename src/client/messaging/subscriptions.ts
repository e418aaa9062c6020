/**
 * The subscriptions of a client. All share one stream. When it ends, they move to another node, and are told of the gap.
 */

import { TIMER_MS_MAX } from "../../util/text.js";
import { checkedTimeout, checkKey, listenForAbort } from "../checks/arguments.js";
import { checkOptions } from "../checks/option-checks.js";
import type { Follower } from "../cluster/fallback.js";
import type { Endpoint } from "../connection/endpoint.js";
import {
  badRequest,
  closedError,
  type ErrorFacts,
  errorOf,
  type MurmurError,
  promised,
  TimeoutError,
} from "../errors.js";
import { saysHealthy } from "../requests/foreign-responses.js";
import { backoffMs } from "../requests/retry.js";
import type { ClientDeps } from "../shared.js";
import { callersContext, type InContext } from "../time/callers-context.js";
import { described } from "../values/json.js";
import { type Received, Stream } from "./stream.js";
import type { MessageListener, SubscribeOptions, Subscription } from "./types.js";

interface Listening {
  readonly listener: MessageListener;
  readonly options: SubscribeOptions;
  readonly inContext: InContext;
  /** Ends the call of `subscribe`; undefined when it has ended. */
  settle: ((error?: unknown) => void) | undefined;
  /** Stops listening for the abort of the signal. */
  readonly leaveSignal: () => void;
}

/** Changes of the stream that are under way at once. They leave connections for batches. */
const CHANGES_MAX = 16;
/** A change names as many channels as fit into a query of this length, which proxies allow too. */
const QUERY_LENGTH_MAX = 4000;
/** After so many moves for refusals, a refused subscription is tried again alone, so that the others get their messages. */
const MOVES_MAX = 3;

function queryOf(name: string, isPattern: boolean): string {
  return `${isPattern ? "pattern" : "channel"}=${encodeURIComponent(name)}`;
}

/**
 * Brings the node's stream into line with what the listeners want. A channel or pattern is named by its query.
 *
 * Invariant: a query that is in only one of `wanted` and `effective` is in `due` or in `changing`, so a change will come
 * for it. The exception is a query that the node has refused, which `tryLater` makes due again. No query is both
 * effective and changing, and without a stream none is either.
 */
export class Subscriptions implements Follower {
  /** The listeners of each query. No set is empty. */
  private readonly wanted = new Map<string, Set<Listening>>();
  private stream: Stream | undefined;
  /** The queries that the node has confirmed for this stream. */
  private readonly effective = new Set<string>();
  /** The queries that may have to be added to the stream, or removed from it. */
  private readonly due = new Set<string>();
  /** The queries of the changes under way. Each is in only one change, because two could overtake each other. */
  private readonly changing = new Set<string>();
  private changesUnderWay = 0;
  /** The queries that were refused together. Each is then sent alone, to find out which of them the refusal is for. */
  private readonly suspected = new Set<string>();
  /** The nodes that have failed since a subscription last became effective. */
  private tried: Endpoint[] = [];
  /** The back-offs and the refusals since all wanted queries were last effective. */
  private failures = 0;
  private refusals = 0;
  private lastError: MurmurError | undefined;
  private cancelWait: (() => void) | undefined;

  constructor(private readonly deps: ClientDeps) {}

  add(name: string, listener: MessageListener, options: SubscribeOptions): Promise<Subscription> {
    return promised((resolve, reject) => {
      checkKey(name, "channel");
      checkOptions("subscribe", options);
      if (typeof listener !== "function")
        throw badRequest(`subscribe takes a channel, and then a function, not ${described(listener)}`);
      const timeoutMs = checkedTimeout(options.timeoutMs ?? this.deps.timeoutMs);
      const { signal } = options;
      if (signal?.aborted) throw signal.reason;
      this.deps.drain.check(this.deps);
      this.deps.admit();
      const query = queryOf(name, options.pattern === true);
      const onAbort = () => (listening.settle === undefined ? unsubscribe() : settle(signal?.reason ?? closedError()));
      const leaveSignal = () => signal?.removeEventListener("abort", onAbort);
      const unsubscribe = () => this.remove(query, listening);
      const settle = (error?: unknown) => {
        listening.settle = undefined;
        cancelDeadline();
        if (error === undefined) return resolve(subscriptionOf(unsubscribe));
        unsubscribe();
        reject(error);
      };
      const listening: Listening = { listener, options, inContext: callersContext(), settle, leaveSignal };
      listenForAbort(signal, onAbort);
      const cancelDeadline = this.deps.world.after(timeoutMs, () => {
        const detail = `no subscription within ${timeoutMs} ms`;
        settle(this.lastError ?? new TimeoutError({ code: "timeout", detail }));
      });
      this.wanted.getOrInsertComputed(query, () => new Set()).add(listening);
      if (this.effective.has(query)) return settle();
      this.due.add(query);
      this.advance();
    });
  }

  close(): void {
    for (const { settle, leaveSignal } of this.all()) {
      settle?.(closedError());
      leaveSignal();
    }
    this.wanted.clear();
    this.advance();
  }

  /** A stream that stayed in another datacenter would miss the messages of this client whenever the two are cut off. */
  onMoved(): void {
    this.leave();
    this.tried = [];
    this.advance();
  }

  private all(): Listening[] {
    return [...this.wanted.values()].flatMap((all) => [...all]);
  }

  private remove(query: string, listening: Listening): void {
    listening.leaveSignal();
    const all = this.wanted.get(query);
    if (all?.delete(listening) !== true || all.size > 0) return;
    this.wanted.delete(query);
    this.due.add(query);
    this.advance();
  }

  /** Takes the next steps that bring the stream to what is wanted. Without subscriptions there is no stream. */
  private advance(): void {
    const { stream, wanted, effective, changing } = this;
    if (wanted.size === 0) return this.leave();
    if (stream === undefined) return this.cancelWait === undefined ? this.openAfterRing() : undefined;
    while (stream === this.stream && stream.id !== undefined && this.changesUnderWay < CHANGES_MAX) {
      const queries = this.takeDue();
      if (queries.length === 0) break;
      const isAdded = queries.some((query) => wanted.has(query));
      for (const query of queries) {
        effective.delete(query);
        changing.add(query);
      }
      this.changesUnderWay++;
      stream.change(isAdded ? "PUT" : "DELETE", queries.join("&"), (error) => this.onChanged(queries, isAdded, error));
    }
    if (effective.size >= wanted.size) this.forgetFailures();
  }

  /** The queries of the next change. Either all are to be added, or all are to be removed. */
  private takeDue(): string[] {
    const { wanted, effective, due, changing, suspected } = this;
    const queries: string[] = [];
    let length = 0;
    for (const query of due) {
      if (changing.has(query)) continue;
      if (wanted.has(query) !== effective.has(query)) {
        const [first] = queries;
        length += query.length + 1;
        const fits = first === undefined || (wanted.has(first) === wanted.has(query) && length <= QUERY_LENGTH_MAX);
        if (!fits || (first !== undefined && (suspected.has(first) || suspected.has(query)))) break;
        queries.push(query);
      }
      due.delete(query);
    }
    return queries;
  }

  private forgetFailures(): void {
    this.tried = [];
    this.failures = 0;
    this.refusals = 0;
    this.lastError = undefined;
  }

  private onChanged(queries: readonly string[], isAdded: boolean, error: MurmurError | undefined): void {
    const { stream } = this;
    this.changesUnderWay--;
    if (error !== undefined && !isAdded) return this.onEnd(error);
    const isUnclear = error !== undefined && queries.length > 1;
    for (const query of queries) {
      // A listener may have ended the stream.
      if (stream !== this.stream) return;
      if (isUnclear) {
        this.changing.delete(query);
        this.suspected.add(query);
        this.due.add(query);
      } else this.onChangeEnded(query, isAdded, error);
    }
    if (stream === this.stream) this.advance();
  }

  private onChangeEnded(query: string, isAdded: boolean, error: MurmurError | undefined): void {
    const all = [...(this.wanted.get(query) ?? [])];
    const isMoving = all.some(({ settle }) => settle === undefined);
    // What one node refuses to a subscription that was effective, another may allow.
    if (error !== undefined && isMoving && this.refusals++ < MOVES_MAX) return this.onEnd(error);
    this.changing.delete(query);
    this.suspected.delete(query);
    if (error !== undefined && isMoving) this.tryLater();
    if (isAdded && error === undefined) this.effective.add(query);
    for (const { settle, options, inContext } of isAdded ? all : []) {
      if (settle !== undefined) settle(error);
      else callSafely(inContext, () => (error === undefined ? options.onGap?.() : options.onError?.(error)));
    }
  }

  /** Asks again for all that is wanted and not effective, after a wait that grows with the failures. */
  private tryLater(): void {
    const { knownNodes, limits, world, learner } = this.deps;
    this.cancelWait ??= world.after(backoffMs(this.failures++, limits, world.random), () => {
      this.cancelWait = undefined;
      // A client that only listens makes no calls, which would look for nodes that are new or back.
      learner.tick(world.nowMs());
      knownNodes.probe(world.nowMs());
      for (const query of this.wanted.keys()) this.due.add(query);
      this.advance();
    });
  }

  /** Only the ring tells a client with a list of datacenters which of its addresses are its own. */
  private openAfterRing(): void {
    const { knownNodes, learner } = this.deps;
    knownNodes.fallback?.followers.add(this);
    if (knownNodes.fallback === undefined || knownNodes.isLearned) return this.openAfterVote();
    const problem = () =>
      knownNodes.datacenterProblem === undefined ? undefined : badRequest(knownNodes.datacenterProblem);
    void this.afterChecks(learner.tryNow().then(problem), () => this.openAfterVote());
  }

  private openAfterVote(): void {
    const { ownCluster } = this.deps.knownNodes;
    if (ownCluster.needsVote)
      void this.afterChecks(ownCluster.voteWithin(this.deps.timeoutMs, false), () => this.open());
    else this.open();
  }

  private open(endpoint = this.deps.knownNodes.choose([], this.tried)): void {
    this.deps.knownNodes.fallback?.expectResponse(this.deps.world.nowMs());
    if (endpoint === undefined)
      return void this.afterChecks(this.deps.knownNodes.ownCluster.findMember(), () => this.advance());
    try {
      this.stream = new Stream(this.deps, endpoint, {
        onOpen: () => this.advance(),
        onMessage: (message) => this.onMessage(message),
        onGap: () => this.onGap(),
        onCutOff: () => void this.moveToServing(),
        onEnd: (error) => this.onEnd(error),
      });
    } catch (cause) {
      this.onEnd(errorOf({ code: "bad-request", status: 400, detail: String(cause), cause }));
    }
  }

  private async afterChecks(checks: Promise<ErrorFacts | undefined>, goOn: () => void): Promise<void> {
    // The checks run in the background, and there is no stream. So only this timer keeps the process alive.
    const cancel = this.deps.world.after(TIMER_MS_MAX, () => {});
    this.cancelWait?.();
    this.cancelWait = cancel;
    const problem = await checks;
    if (this.cancelWait !== cancel) return;
    cancel();
    this.cancelWait = undefined;
    if (problem === undefined) goOn();
    else this.onEnd(errorOf(problem));
  }

  private leave(): void {
    this.stream?.close();
    this.cancelWait?.();
    this.stream = undefined;
    this.cancelWait = undefined;
    for (const set of [this.effective, this.changing, this.due, this.suspected]) set.clear();
    this.changesUnderWay = 0;
    for (const query of this.wanted.keys()) this.due.add(query);
    if (this.wanted.size > 0) return;
    this.forgetFailures();
    this.deps.knownNodes.fallback?.followers.delete(this);
  }

  private onEnd(error: MurmurError): void {
    const endpoint = this.stream?.endpoint;
    const wasEffective = this.failures === 0 && this.effective.size > 0;
    this.leave();
    this.lastError = error;
    this.tried = endpoint === undefined || this.tried.includes(endpoint) ? [] : [...this.tried, endpoint];
    this.deps.learner.refreshSoon();
    this.tryLater();
    const isLasting = ["unauthorized", "bad-request", "other-cluster"].includes(error.code);
    for (const { settle, options, inContext } of this.all()) {
      if (settle !== undefined && isLasting) settle(error);
      if (settle === undefined && !wasEffective) callSafely(inContext, () => options.onError?.(error));
    }
  }

  /** Leaves a node that is cut off, but only for one that is not: it still brings the messages of its own clients. */
  private async moveToServing(): Promise<void> {
    const { stream, deps } = this;
    const other = deps.knownNodes.choose([], stream === undefined ? [] : [stream.endpoint]);
    const isServing = saysHealthy(await other?.fetch("/health/serving", deps.timeoutMs).catch(() => undefined));
    if (!isServing || stream !== this.stream || other === stream?.endpoint) return;
    this.leave();
    this.open(other);
  }

  private onMessage({ channel, pattern, text, base64 = "" }: Received): void {
    const all = this.wanted.get(queryOf(pattern ?? channel, pattern !== undefined));
    // A listener may add another one, which is for later messages.
    for (const listening of [...(all ?? [])]) {
      const message = text === undefined ? Buffer.from(base64, "base64") : Buffer.from(text);
      if (all?.has(listening)) callSafely(listening.inContext, () => listening.listener(message, channel));
    }
  }

  private onGap(): void {
    for (const { settle, options, inContext } of this.all())
      if (settle === undefined) callSafely(inContext, () => options.onGap?.());
  }
}

function subscriptionOf(unsubscribe: () => void): Subscription {
  return { unsubscribe, [Symbol.dispose]: unsubscribe, [Symbol.asyncDispose]: async () => unsubscribe() };
}

/** An error of the caller's function is an uncaught exception, as in any listener, but the other listeners go on. */
function callSafely(inContext: InContext, call: () => void): void {
  inContext(() => {
    try {
      call();
    } catch (error) {
      queueMicrotask(() => {
        throw error;
      });
    }
  });
}
