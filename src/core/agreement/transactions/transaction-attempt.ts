/**
 * How an attempt begins, gets its locks, and gives them up. Transactions share this with reads that lock their keys.
 *
 * An attempt waits only for younger transactions. If it meets the lock of an older one it gives up its own, and waits
 * without any. So there is no deadlock (wait-die: Rosenkrantz, Stearns and Lewis 1978).
 */

import { each } from "../../../util/each.js";
import type { RequestTime } from "../../../util/request-time.js";
import { type Failed, type Failure, type FailureKind, failureBeforeSending } from "../../coordinator/requests.js";
import type { Slot } from "../../crdt/agreement/slot.js";
import type { Stamp } from "../../crdt/stamp.js";
import type { AgreedDeps } from "../agreed-deps.js";
import type { ProposalEnd } from "../forwarded-proposal.js";
import { phaseRoundTripMs, travelMsAt } from "../replica-distance.js";
import type { Tickets } from "../tickets/tickets.js";
import { timeFactorOf } from "./large-transactions.js";
import type { OwnRecords } from "./own-records.js";
import { slotOf } from "./transaction-change.js";
import { cleanupTime, PATIENCE_MS, resolve, SlotWaiter } from "./transaction-finish.js";
import { HELD, lookAt, type PhaseOrder, sendPhase } from "./transaction-phase.js";

export interface Attempt {
  readonly version: Stamp;
  /** To be called once, when the attempt sends no more phases. */
  readonly onEnd: () => void;
}

export interface TransactionDeps extends AgreedDeps, OwnRecords {
  /** The attempts of this node that may still send phases. */
  readonly attempts: Set<Attempt>;
  readonly tickets: Tickets;
}

/** The response to a phase that needs the slot of a record. */
export type SlotEnd = ProposalEnd & { readonly storageKey: Uint8Array };

/**
 * The patience of a first attempt. Others must not abort one only because it has more keys than usual, or because its
 * coordinator is far from the replicas of a key.
 */
export function patienceFor(deps: AgreedDeps, keys: readonly { readonly storageKey: Uint8Array }[]): number {
  const roundTripMs = keys.reduce((mostMs, { storageKey }) => Math.max(mostMs, phaseRoundTripMs(deps, storageKey)), 0);
  const travelMs = travelMsAt(roundTripMs);
  return Math.floor(PATIENCE_MS * timeFactorOf(keys.length) + travelMs);
}

export const CONTENDED: Failed = failedWith("timeout", "too many other requests wanted the same keys: try again");

/** Stamps an attempt, as soon as no backup holds it back. */
export function beginAttempt(
  deps: TransactionDeps,
  aboveUs: number,
  time: RequestTime,
  onBegun: (attempt: Attempt) => void,
  onFailed: (outcome: Failed) => void,
): void {
  const cancelDeadline = deps.clock.after(time.remainingMs, () => {
    cancelWait();
    onFailed({ ok: false, failure: HELD });
  });
  const cancelWait = deps.agreement.backupHold.beforeAttempt((release) => {
    cancelDeadline();
    deps.hybridClock.tick(aboveUs, (version) => {
      if (version === undefined) {
        release();
        return onFailed(
          failedWith("disk-full", "this node cannot give the transaction a timestamp, because its disk is full"),
        );
      }
      const onEnd = () => {
        deps.attempts.delete(attempt);
        release();
      };
      const attempt: Attempt = { version, onEnd };
      deps.attempts.add(attempt);
      onBegun(attempt);
    });
  });
}

/** Sends a phase that needs the slot of its cell, again and again while that has a record or a younger lock. */
export function sendWhenFree(
  deps: AgreedDeps,
  order: PhaseOrder,
  since: Stamp,
  time: RequestTime,
  done: (end: SlotEnd) => void,
): void {
  const { storageKey } = order;
  const waiter = new SlotWaiter(deps, storageKey, time, since);
  const send = (): void =>
    sendPhase(deps, order, time, (end) => {
      const slot = blockerIn(end);
      if (slot === undefined || waiter.givesWayTo(slot)) done({ ...end, storageKey });
      else waiter.wait(slot, (failure) => (failure === undefined ? send() : done({ failure, storageKey })));
    });
  send();
}

/** Waits until the older locks that an attempt has met are gone. */
export function awaitOlder(
  deps: AgreedDeps,
  ends: readonly SlotEnd[],
  time: RequestTime,
  done: (failure: Failure | undefined) => void,
): void {
  const awaitOne = (end: SlotEnd, onGone: typeof done) => {
    const { storageKey } = end;
    const waiter = new SlotWaiter(deps, storageKey, time);
    const look = ({ attempt }: Slot) =>
      lookAt(deps, storageKey, time, (found) => {
        if ("failure" in found) onGone({ ...found.failure, mayHaveApplied: false });
        else waitFor(slotOf(found.state, attempt));
      });
    const waitFor = (slot: Slot | undefined): void =>
      slot === undefined ? onGone(undefined) : waiter.wait(slot, (failure) => (failure ? onGone(failure) : look(slot)));
    waitFor(blockerIn(end));
  };
  each(ends, awaitOne, (failures) => done(failures.find((failure) => failure !== undefined)));
}

export function blockerIn(end: ProposalEnd): Slot | undefined {
  return "failure" in end || end.status !== "locked" ? undefined : end.state?.slot;
}

/** Ends an attempt that can never commit. `locks` are the responses to its locks. */
export function dropLocks(deps: AgreedDeps, { version, onEnd }: Attempt, locks: readonly SlotEnd[]): void {
  const storageKeys = locks.flatMap((end) => ("failure" in end || end.status === "done" ? [end.storageKey] : []));
  resolve(deps, { storageKeys, attempt: version, isCommitted: false }, cleanupTime(deps, storageKeys.length), onEnd);
}

export function failedWith(kind: FailureKind, detail: string): Failed {
  return { ok: false, failure: failureBeforeSending(kind, "QUORUM", detail) };
}
