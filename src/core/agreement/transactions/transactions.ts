/**
 * Where clients' transactions enter a node: refuses those that cannot succeed before they lock anything, and begins the
 * others (queued-transaction.ts, read-together.ts, untorn-read.ts).
 */

import { bytesToMapKey, compareBytes } from "../../../util/bytes.js";
import { RequestTime } from "../../../util/request-time.js";
import { isAgreed } from "../../coordinator/deps.js";
import { hereOf, locate, locateRecord, storageKeyOf } from "../../coordinator/locate.js";
import { planFor } from "../../coordinator/quorum.js";
import { type Failed, type Failure, failureBeforeSending, refusalToStamp } from "../../coordinator/requests.js";
import { skewMsMax } from "../../replica/entry-age.js";
import { publicNameOf } from "../../ring/generations.js";
import { READING, withConnectedReplicas } from "../forwarded-proposal.js";
import { WINDOW_KEYS } from "./large-transactions.js";
import { versionHere } from "./own-records.js";
import { QueuedTransaction, resumeWaiting } from "./queued-transaction.js";
import { checkTogether, type LocatedKey, ReadTogether } from "./read-together.js";
import { type Item, lastDroppedUs } from "./transaction.js";
import {
  type ReadTogetherOutcome,
  type ReadTogetherRequest,
  TRANSACTION_BYTES_MAX,
  TRANSACTION_KEYS_MAX,
  type TransactionKey,
  type TransactionWrite,
  type TransactOutcome,
  type TransactRequest,
} from "./transaction-api.js";
import { failedWith, type TransactionDeps } from "./transaction-attempt.js";
import { OUTCOME_LOST } from "./transaction-finish.js";
import { UntornRead } from "./untorn-read.js";

type Done = (outcome: TransactOutcome) => void;

/** The most own records that one turn looks up for an untorn read. */
const LOOKUPS_MAX = 1000;

const DROPPED = "one of the buckets was dropped after the transaction began";

/**
 * The name of a commit goes with its bucket, so a call that began before a drop could count twice. That holds for its
 * first attempt too, which may have been overtaken by a retry. But a caller who still waits for that one knows of any other.
 */
function refusalAfterDrop(isFirst: boolean): Failed {
  if (isFirst) return failedWith("unavailable", `${DROPPED}: begin it anew`);
  const detail = `${DROPPED}: read the other keys to see whether it committed`;
  return { ok: false, failure: { ...failureBeforeSending("timeout", "QUORUM", detail), mayHaveApplied: true } };
}

export class Transactions {
  private readonly deps: TransactionDeps;

  constructor(deps: Omit<TransactionDeps, "attempts">) {
    this.deps = { ...deps, attempts: new Set() };
  }

  /** Whether this node has no phases left to send. They go on after a client has its response. */
  get isIdle(): boolean {
    return this.deps.attempts.size === 0 && this.deps.agreement.completing.size === 0;
  }

  /** Reads several keys as they were at one moment; `done` is called exactly once. */
  read(request: ReadTogetherRequest, done: (outcome: ReadTogetherOutcome) => void): void {
    const keys = request.keys.map((address) => this.located(address));
    const refusal = this.refusalOfKeys(keys, request.keysMax);
    if (refusal !== undefined) return done(refusal);
    const time = new RequestTime(this.deps.clock, request.timeoutMs);
    new ReadTogether(this.deps, keys, time, request.allowance).begin(done);
  }

  /** Begins an untorn read. This node's own records tell which transactions have committed before it. */
  beginUntornRead(keys: readonly TransactionKey[], mayLock: boolean, done: (read: UntornRead) => void): void {
    const { deps } = this;
    const knownUs: number[] = [];
    const lookUpSome = (): void => {
      for (const address of keys.slice(knownUs.length, knownUs.length + LOOKUPS_MAX)) {
        knownUs.push(versionHere(deps, storageKeyOf(deps, address)).timeUs);
      }
      if (knownUs.length < keys.length) deps.clock.after(0, lookUpSome);
      else done(new UntornRead(knownUs, mayLock, () => deps.clusterVersion.has(13)));
    };
    lookUpSome();
  }

  /** Makes all writes or none; `done` is called exactly once. */
  transact(request: TransactRequest, done: Done): void {
    const { deps } = this;
    const writes = request.writes.map((write, index) => this.itemOf(write, "writes", index));
    const checks = request.checks.map((check, index) => this.itemOf(check, "checks", index));
    const items = [...writes, ...checks];
    const beganMs = Math.max(0, Math.floor(request.beganMs ?? deps.hybridClock.nowMs()));
    const refusal = this.refusalOfKeys(items, request.keysMax) ?? this.refusalOfCall(items, beganMs, request.bytesMax);
    if (refusal !== undefined) return done(refusal);
    const time = new RequestTime(deps.clock, request.timeoutMs);
    const [first] = writes.sort((a, b) => compareBytes(a.storageKey, b.storageKey));
    if (first === undefined) return checkTogether(deps, checks, time, done, request.allowance);
    const { id, isFirst, caller } = request;
    const others = items.filter((item) => item !== first);
    // Large rivals then meet at their first common key, and not after each has locked half of the keys.
    if (others.length > WINDOW_KEYS) others.sort((a, b) => compareBytes(a.storageKey, b.storageKey));
    const call = { id, isFirst, caller, first, others, beganMs, time };
    const mayHaveCommitted = id !== undefined && request.beganMs !== undefined;
    if (mayHaveCommitted && beganMs * 1000 < lastDroppedUs(deps, call)) return done(refusalAfterDrop(isFirst === true));
    if (request.onlyWaits === undefined) new QueuedTransaction(deps, call, done).begin();
    else resumeWaiting(deps, call, request, done);
  }

  private located(address: TransactionKey): LocatedKey {
    return { address, storageKey: locate(this.deps, address).storageKey };
  }

  private itemOf(given: TransactionKey & Partial<TransactionWrite>, list: Item["list"], index: number): Item {
    const { op, condition = READING.condition, fence } = given;
    return {
      ...this.located(given),
      list,
      index,
      wanted: { op: list === "writes" ? op : undefined, condition, fence },
    };
  }

  private refusalOfKeys(keys: readonly LocatedKey[], keysMax = TRANSACTION_KEYS_MAX): Failed | undefined {
    // The protocols hold their clients to the limit, and may add one key of their own, such as the receipt of a call.
    if (keys.length > keysMax + 1) {
      return failedWith("too-large", `a transaction has at most ${keysMax} keys, and this one has ${keys.length}`);
    }
    for (const key of keys) {
      const failure = this.refusalOfKey(key);
      if (failure !== undefined) return { ok: false, failure };
    }
    return undefined;
  }

  private refusalOfKey({ address: { bucket }, storageKey }: LocatedKey): Failure | undefined {
    const { deps } = this;
    const refusal = refusalToStamp(deps, { bucket, level: "QUORUM" });
    if (refusal !== undefined) return refusal;
    if (!isAgreed(deps, bucket)) {
      return failedWith(
        "type-mismatch",
        `transactions need buckets with \`writes: agreed\`, and "${publicNameOf(bucket)}" is none`,
      ).failure;
    }
    if (deps.lostData.covers(() => storageKey)) return OUTCOME_LOST;
    const { replicas, otherLayoutReplicas } = withConnectedReplicas(deps, locateRecord(deps, storageKey));
    const plan = planFor("QUORUM", replicas, hereOf(deps), otherLayoutReplicas);
    return plan.ok ? undefined : failureBeforeSending(plan.kind, "QUORUM", plan.detail, plan);
  }

  private refusalOfCall(items: readonly Item[], beganMs: number, bytesMax = TRANSACTION_BYTES_MAX): Failed | undefined {
    const storageKeys = new Set<string>();
    let bytes = 0;
    for (const { storageKey, list, index, wanted } of items) {
      const name = bytesToMapKey(storageKey);
      if (storageKeys.has(name))
        return failedWith("type-mismatch", `${list}[${index}]: a key may occur only once in a transaction`);
      storageKeys.add(name);
      if (wanted.op?.kind === "put") bytes += wanted.op.value.length;
    }
    if (bytes > bytesMax) {
      return failedWith("too-large", `a transaction writes at most ${bytesMax} bytes, and this one has ${bytes}`);
    }
    if (beganMs <= this.deps.hybridClock.nowMs() + skewMsMax(this.deps.limits)) return undefined;
    return failedWith(
      "clock-skew",
      "the beginning of the transaction lies in the future: check the clock of the client",
    );
  }
}
