/**
 * Runs the reads of clients within the node's budget of bytes (read-budget.ts).
 *
 * A read waits for room for up to half of its timeout, and then fails as `overloaded`. A page that runs out of room
 * after its first items ends early instead. A waiting read remembers the version of the topology, so that the node
 * refuses the read if the bucket is dropped meanwhile.
 */

import type { ReadTogetherOutcome } from "../../core/agreement/transactions/transaction-api.js";
import type { Limits } from "../../core/config/limits.js";
import type { Allowance } from "../../core/coordinator/allowance.js";
import type { BatchOutcome } from "../../core/coordinator/batching/batch.js";
import {
  type Failed,
  failureBeforeSending,
  type ReadOutcome,
  type ReadRequest,
} from "../../core/coordinator/requests.js";
import { bytesOfView, type Content, type View } from "../../core/crdt/lattice.js";
import type { ChangesOutcome } from "../../core/feed/feed-api.js";
import type { NodeApi } from "../../core/node/node-api.js";
import type { Requester } from "../../core/queue/request-queue.js";
import { timeLeftMs } from "../../util/request-time.js";
import type { Complete } from "./complete.js";
import { Claim, type FetchPlan, NO_ROOM, type ReadBudget, SMALL_BYTES_MAX } from "./read-budget.js";

const WAITING_SHARE = 0.5;
/** A request for many keys may always fetch this much, because a stored state may be far larger than its value. */
const FETCHED_BYTES_MIN = 32 * 1024 * 1024;

type Timed = Pick<ReadRequest, "timeoutMs" | "allowance" | "checkedAtVersion"> & Partial<Pick<ReadRequest, "level">>;

export class BudgetedReads {
  constructor(
    private readonly node: NodeApi,
    private readonly budget: ReadBudget,
    private readonly limits: Pick<
      Limits,
      "batchAnswerBytesMax" | "valueBytesMax" | "stateBytesMax" | "syncBatchBytesMax"
    >,
  ) {}

  readonly read: NodeApi["read"] = (request, done, requester) =>
    this.fetch(new KeyPlan(this.node, request, requester), done);

  readonly readTogether: NodeApi["readTogether"] = (request, done, requester) =>
    this.fetch(this.planOf(request, requester, this.node.readTogether, sizeOfViews), done);

  /** A transaction that writes cannot be repeated, so it bypasses the budget. */
  readonly transact: NodeApi["transact"] = (request, done, requester) => {
    if (request.writes.length > 0) this.node.transact(request, done, requester);
    else this.fetch(this.planOf(request, requester, this.node.transact, sizeWithoutValues), done);
  };

  readonly range: NodeApi["range"] = (request, done, requester) => {
    const plan = this.planOf(request, requester, this.node.range, (page) =>
      page.ok ? bytesOf(page.cells) : undefined,
    );
    this.fetch(plan, done);
  };

  readonly find: NodeApi["find"] = (request, done, requester) => {
    const plan = this.planOf(request, requester, this.node.find, (page) => (page.ok ? bytesOf(page.items) : undefined));
    this.fetchMany(plan, done);
  };

  readonly list: NodeApi["list"] = (request, done, requester) => {
    const plan = this.planOf(request, requester, this.node.list, (page) =>
      page.ok ? bytesOf(page.entries ?? []) : undefined,
    );
    this.fetchMany(plan, done);
  };

  readonly changes: NodeApi["changes"] = (request, done) => {
    let endWait: (() => void) | undefined;
    const run: FetchPlan<ChangesOutcome>["run"] = (allowance, waitedMs, onPage) => {
      // A request that is repeated has found changes already.
      const waitMs = waitedMs > 0 ? 0 : request.waitMs;
      endWait = this.node.changes({ ...within(request, allowance, waitedMs), waitMs }, onPage);
    };

    const sizeOf = (page: ChangesOutcome) =>
      page.ok ? bytesOf(page.changes.filter((each) => each.kind === "state")) : undefined;
    const waitMs = request.timeoutMs * WAITING_SHARE;
    // A page needs the reply of every journal, so a bound without room for them would stop the feed of a large cluster.
    const journalBytesMax = this.limits.syncBatchBytesMax + this.limits.stateBytesMax;
    const bytesMax = this.manyBytesMax + this.node.peers.members().length * journalBytesMax;
    this.fetch({ bytesMax, waitMs, idleMs: request.waitMs, run, sizeOf, refused: () => noRoom() }, done);
    return () => endWait?.();
  };

  /** The writes of a batch are made once and at once. Only its reads wait and are repeated. */
  readonly batch: NodeApi["batch"] = (request, done, requester) => {
    const { reads } = request;
    if (reads[0] === undefined) return this.node.batch(request, done, requester);
    const { topologyVersion } = this.node;
    let written: BatchOutcome["writes"] | undefined;
    const plan: FetchPlan<readonly ReadOutcome[]> = {
      waitMs: reads[0].timeoutMs * WAITING_SHARE,
      run: (allowance, waitedMs, onRead) => {
        const writes = written === undefined ? request.writes : [];
        this.node.batch(
          { reads: reads.map((read) => readWithin(read, allowance, waitedMs, topologyVersion)), writes },
          (outcome) => {
            written ??= outcome.writes;
            onRead(outcome.reads);
          },
          requester,
        );
      },
      sizeOf: (outcomes) =>
        outcomes.some((each) => !each.ok && each.failure.detail === NO_ROOM.detail)
          ? undefined
          : bytesOf(outcomes.filter((each) => each.ok)),
      refused: () => reads.map(({ level }) => noRoom(level)),
    };
    this.fetchMany(plan, (outcomes) => done({ reads: outcomes, writes: written ?? [] }));
  };

  /** Runs a read of unknown size, with room for the largest value. Without room the outcome is undefined. */
  ofUnknownSize<Outcome>(
    timeoutMs: number,
    read: (timeoutMs: number, done: (outcome: Outcome) => void) => void,
    done: (outcome?: Outcome) => void,
  ): void {
    const { valueBytesMax } = this.limits;
    const plan: FetchPlan<Outcome | undefined> = {
      waitMs: timeoutMs * WAITING_SHARE,
      run: (allowance, waitedMs, onRead) =>
        allowance.take(valueBytesMax, "expected") ? onRead(undefined) : read(timeLeftMs(timeoutMs, waitedMs), onRead),
      sizeOf: (outcome) => (outcome === undefined ? undefined : valueBytesMax),
      refused: () => undefined,
    };
    this.fetch(plan, done);
  }

  private planOf<Request extends Timed, Outcome>(
    asked: Request,
    requester: Requester | undefined,
    method: (this: NodeApi, request: Request, done: (outcome: Outcome) => void, requester?: Requester) => void,
    sizeOf: (outcome: NoInfer<Outcome> | Failed) => number | undefined,
  ): FetchPlan<Outcome | Failed> {
    const request = { ...asked, checkedAtVersion: asked.checkedAtVersion ?? this.node.topologyVersion };
    return {
      waitMs: request.timeoutMs * WAITING_SHARE,
      run: (allowance, waitedMs, done) => method.call(this.node, within(request, allowance, waitedMs), done, requester),
      sizeOf,
      refused: () => noRoom(request.level),
    };
  }

  private get manyBytesMax(): number {
    return Math.max(FETCHED_BYTES_MIN, 2 * this.limits.batchAnswerBytesMax);
  }

  private fetchMany<Outcome>(plan: FetchPlan<Outcome>, done: (outcome: Outcome) => void): void {
    this.fetch({ bytesMax: this.manyBytesMax, ...plan }, done);
  }

  private fetch<Outcome>(plan: FetchPlan<Outcome>, done: (outcome: Outcome) => void): void {
    const account = this.budget.open();
    new Claim(account).fetch(plan, (outcome) => {
      done(outcome);
      // The response may wait for the end of this pass of the event loop; see `ResponseBatch`.
      if (account.bytes > SMALL_BYTES_MAX) setImmediate(() => account.close());
      else account.close();
    });
  }
}

/** The merge functions of users. */
export interface Mergers {
  /** Calls `onMerged` once, perhaps before it returns; without a value when the siblings stay as they are. */
  merge(bucket: string, key: string, contents: readonly Content[], onMerged: (content?: Content) => void): void;
}

/** Charges the bytes of siblings to the read budget while they wait for their merge function. */
export function budgetedMergers(mergers: Mergers, budget: ReadBudget): Mergers {
  return {
    merge(bucket, key, contents, onMerged) {
      const account = budget.open();
      for (const { value } of contents) budget.add(account, value.length);
      mergers.merge(bucket, key, contents, (content) => {
        account.close();
        onMerged(content);
      });
    },
  };
}

/** The read of one key. It is a class, because it lies on the hot path. */
export class KeyPlan implements FetchPlan<ReadOutcome> {
  protected readonly topologyVersion: number;

  constructor(
    protected readonly node: NodeApi,
    protected readonly request: ReadRequest,
    private readonly requester?: Requester,
  ) {
    this.topologyVersion = request.checkedAtVersion ?? node.topologyVersion;
  }

  get waitMs(): number {
    return this.request.timeoutMs * WAITING_SHARE;
  }

  run(allowance: Allowance, waitedMs: number, done: (outcome: ReadOutcome) => void): void {
    this.node.read(readWithin(this.request, allowance, waitedMs, this.topologyVersion), done, this.requester);
  }

  sizeOf(outcome: ReadOutcome): number | undefined {
    return outcome.ok ? bytesOfView(outcome.view) : undefined;
  }

  refused(): Failed {
    return noRoom(this.request.level);
  }
}

function within<Request extends Timed>(request: Request, allowance: Allowance, waitedMs: number): Request {
  return { ...request, allowance, timeoutMs: timeLeftMs(request.timeoutMs, waitedMs) };
}

/** Like `within`, but names each field, because V8 adds fields to a copy slowly. */
export function readWithin(
  request: ReadRequest,
  allowance: Allowance,
  waitedMs: number,
  topologyVersion: number,
): ReadRequest {
  const { bucket, key, sort, level, hedge, readRepair, isInParts, lateNode, seen } = request;
  const timeoutMs = timeLeftMs(request.timeoutMs, waitedMs);
  return {
    bucket,
    key,
    sort,
    level,
    timeoutMs,
    hedge,
    readRepair,
    isInParts,
    lateNode,
    seen,
    allowance,
    checkedAtVersion: topologyVersion,
  } satisfies Complete<ReadRequest>;
}

export function noRoom(level: ReadRequest["level"] = "QUORUM"): Failed {
  return { ok: false, failure: failureBeforeSending(NO_ROOM.kind, level, NO_ROOM.detail) };
}

export function sizeOfViews(outcome: ReadTogetherOutcome): number | undefined {
  return outcome.ok ? outcome.views.reduce((sum, view) => sum + bytesOfView(view), 0) : undefined;
}

function sizeWithoutValues({ ok }: { readonly ok: boolean }): number | undefined {
  return ok ? 0 : undefined;
}

function bytesOf(items: readonly { readonly view: View }[]): number {
  return items.reduce((sum, { view }) => sum + bytesOfView(view), 0);
}
