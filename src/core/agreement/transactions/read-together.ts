/**
 * Reads several agreed keys as they were at one moment.
 *
 * All keys are read in rounds. Each read is linearizable and versions only rise, so if two rounds find the same
 * versions, the keys had them all between the two. This node's own records stand in for the first round.
 *
 * If the keys keep changing, the read takes a ticket among the transactions, and if that does not help, it locks them.
 * Tickets and locks only keep writers away, and the result does not rely on them.
 */

import type { RequestTime } from "../../../util/request-time.js";
import { DEFAULT_HEDGE } from "../../config/cluster.js";
import type { Allowance } from "../../coordinator/allowance.js";
import { read } from "../../coordinator/read.js";
import type { ReadOutcome } from "../../coordinator/requests.js";
import { NO_VERSION } from "../../crdt/agreement/agreed.js";
import { EMPTY_CONTEXT, lastStampOf } from "../../crdt/causal-context.js";
import type { View } from "../../crdt/lattice.js";
import { compareStamps, type Stamp } from "../../crdt/stamp.js";
import type { TransactionPhase } from "../../rpc/agreement-messages.js";
import { holds } from "../agreed-rules.js";
import { keepersOf, RequestTicket, ticketKeyOf } from "../tickets/request-ticket.js";
import { eachInWindow } from "./large-transactions.js";
import { versionHere } from "./own-records.js";
import { failedItem, type Item, refusalWith } from "./transaction.js";
import type { ReadTogetherOutcome, TransactOutcome } from "./transaction-api.js";
import {
  type Attempt,
  awaitOlder,
  beginAttempt,
  blockerIn,
  CONTENDED,
  dropLocks,
  patienceFor,
  type SlotEnd,
  sendWhenFree,
  type TransactionDeps,
} from "./transaction-attempt.js";
import { PATIENCE_MS } from "./transaction-finish.js";

export type LocatedKey = Pick<Item, "address" | "storageKey">;
type Done = (outcome: ReadTogetherOutcome) => void;

/** After so many rounds the read takes a ticket, or locks its keys again. */
const ROUNDS_MAX = 3;

export class ReadTogether {
  /** The version of the first attempt to lock the keys. */
  private since: Stamp | undefined;
  private patienceMs: number;

  constructor(
    private readonly deps: TransactionDeps,
    private readonly keys: readonly LocatedKey[],
    private readonly time: RequestTime,
    private readonly allowance?: Allowance,
  ) {
    this.patienceMs = patienceFor(deps, keys);
  }

  /** `done` is called exactly once. */
  begin(done: Done): void {
    const { deps, keys } = this;
    // A version that was made before this read, and is still found by it, was current when the read began.
    const here = keys.length > 1 ? keys.map(({ storageKey }) => versionHere(deps, storageKey)) : undefined;
    this.readRounds(ROUNDS_MAX, here, (outcome) => (outcome === undefined ? this.readWithTicket(done) : done(outcome)));
  }

  private readWithTicket(done: Done): void {
    const { deps, time } = this;
    const keys = this.keys.map(({ storageKey }) => ticketKeyOf(storageKey, true));
    const ticket = new RequestTicket(deps.tickets, { keys, keepers: keepersOf(deps, this.keys), time });
    const end: Done = (outcome) => {
      ticket.end();
      done(outcome);
    };
    ticket.take((status) => {
      if (status !== "granted") return done(CONTENDED);
      this.readRounds(ROUNDS_MAX - 1, undefined, (outcome) =>
        outcome === undefined ? this.readLocked(end) : end(outcome),
      );
    });
  }

  /** The outcome is undefined if no two rounds agree. */
  private readRounds(
    rounds: number,
    before: readonly Stamp[] | undefined,
    done: (outcome?: ReadTogetherOutcome) => void,
  ): void {
    // Only the versions of the round before are kept.
    this.allowance?.drop();
    const options = {
      allowance: this.allowance,
      level: "QUORUM",
      hedge: DEFAULT_HEDGE,
      readRepair: true,
    } as const;
    eachInWindow<LocatedKey, ReadOutcome>(
      this.keys,
      ({ address: { bucket, key, sort } }, onRead) =>
        read(this.deps, { bucket, key, sort, timeoutMs: this.time.remainingMs, ...options }, onRead),
      (outcome) => !outcome.ok,
      (outcomes) => {
        const failed = outcomes.find((outcome) => !outcome.ok);
        if (failed !== undefined) return done(failed);
        const views = outcomes.flatMap((outcome) => (outcome.ok ? outcome.view : []));
        if (views.length <= 1 || haveSameVersions(views, before)) done({ ok: true, views });
        else if (this.time.remainingMs <= 1) done(CONTENDED);
        else if (rounds > 1) this.readRounds(rounds - 1, views.map(versionOf), done);
        else done();
      },
      this.allowance,
    );
  }

  private readLocked(done: Done): void {
    const { deps, time } = this;
    const onLocks = (attempt: Attempt, locks: readonly SlotEnd[]) => {
      const end = (outcome?: ReadTogetherOutcome) => {
        dropLocks(deps, attempt, locks);
        if (outcome !== undefined) done(outcome);
        else
          awaitOlder(deps, locks, time, (failure) => (failure ? done({ ok: false, failure }) : this.readLocked(done)));
      };
      if (locks.some(blockerIn)) return end();
      // If these rounds fail too, they may need longer than writers wait.
      this.patienceMs += PATIENCE_MS;
      this.readRounds(ROUNDS_MAX, undefined, end);
    };
    beginAttempt(deps, 0, time, (attempt) => this.lock(attempt, (locks) => onLocks(attempt, locks)), done);
  }

  private lock({ version }: Attempt, done: (locks: SlotEnd[]) => void): void {
    this.since ??= version;
    const { deps, time, since } = this;
    const beganMs = Math.floor(deps.hybridClock.nowMs());
    const lockOne = ({ storageKey }: LocatedKey, onEnd: (end: SlotEnd) => void) => {
      // This attempt never commits, so each key can give the verdict on its own lock.
      const phase: TransactionPhase = { kind: "lock", first: storageKey, beganMs, since, patienceMs: this.patienceMs };
      sendWhenFree(deps, { storageKey, attempt: version, step: phase }, since, time, onEnd);
    };
    eachInWindow(this.keys, lockOne, (end) => blockerIn(end) !== undefined, done);
  }
}

/** Tests conditions on the values of one moment. */
export function checkTogether(
  deps: TransactionDeps,
  items: readonly Item[],
  time: RequestTime,
  done: (outcome: TransactOutcome) => void,
  allowance?: Allowance,
): void {
  new ReadTogether(deps, items, time, allowance).begin((outcome) => {
    if (!outcome.ok) return done(outcome);
    const failed = outcome.views.flatMap((view, index) => {
      const item = items[index] as Item;
      const state = { tombstone: view.contents.length === 0, version: versionOf(view) };
      return holds(item.wanted.condition, state) ? [] : failedItem(item, "unmet", state);
    });
    done(failed.length === 0 ? { ok: true, context: EMPTY_CONTEXT } : refusalWith(failed));
  });
}

export function versionOf({ context }: View): Stamp {
  return lastStampOf(context) ?? NO_VERSION;
}

function haveSameVersions(views: readonly View[], before: readonly Stamp[] | undefined): boolean {
  return before?.every((version, index) => compareStamps(version, versionOf(views[index] as View)) === 0) === true;
}
