/**
 * Tests the checks of an attempt without locking their keys, so that any number of transactions can check one key and
 * none holds up its writers (Tu et al., "Silo", 2013).
 *
 * The attempt has locked all keys that it writes, and nobody reads or changes these before its outcome is known. So it
 * can take effect at any moment from now until its decision. Validation finds such a moment at which all checks hold.
 * What becomes of the checked keys afterwards does not matter.
 *
 * Each checked key is read once more with its value, so a transaction that has read tens of megabytes may time out.
 */

import type { RequestTime } from "../../../util/request-time.js";
import { NO_VERSION } from "../../crdt/agreement/agreed.js";
import { compareStamps, type Stamp } from "../../crdt/stamp.js";
import type { Condition } from "../../rpc/agreement-messages.js";
import type { Caller } from "../../rpc/ticket-messages.js";
import type { AgreedDeps } from "../agreed-deps.js";
import { holds } from "../agreed-rules.js";
import { seenUsOf } from "../tickets/request-ticket.js";
import { eachInWindow } from "./large-transactions.js";
import type { Item, ItemEnd } from "./transaction.js";
import type { TransactionDeps } from "./transaction-attempt.js";
import { SlotWaiter } from "./transaction-finish.js";
import { lookAt } from "./transaction-phase.js";

const ROUNDS_MAX = 3;
/** A call starves when it has tried for as long as so many runs take, and at least for this time. */
const STARVING_RUNS = 8;
const STARVING_MS_MIN = 100;

/**
 * The checks of a starving call whose keys still change. They get locks, since a lock tests its key a round sooner after
 * the client's read, and so may fit between two writes where a validation never does.
 */
export function starvingChecks(deps: TransactionDeps, items: readonly Item[], caller: Caller | undefined): Item[] {
  if (caller === undefined) return [];
  if (caller.ageMs < Math.max(STARVING_MS_MIN, STARVING_RUNS * (caller.runMs + deps.tickets.usualMs))) return [];
  const recentUs = (deps.hybridClock.nowMs() - caller.ageMs / 2) * 1000;
  return items.filter(({ list, wanted }) => list === "checks" && (seenUsOf(wanted.condition) ?? 0) > recentUs);
}

export class Validation {
  constructor(
    private readonly deps: AgreedDeps,
    private readonly checks: readonly Item[],
    /** The version of the transaction's first attempt. */
    private readonly since: Stamp,
    private readonly time: RequestTime,
  ) {}

  /** Says for each check as its lock would, or with undefined if they hold, but their keys keep changing. */
  begin(done: (ends: readonly ItemEnd[] | undefined) => void): void {
    const round = (number: number, before: readonly ItemEnd[]): void =>
      eachInWindow<Item, ItemEnd>(
        this.checks,
        (item, onEnd) => this.test(item, onEnd),
        stops,
        (ends) => {
          const isStopped = ends.some(stops);
          const isOneMoment = ends.length === 1 || ends.every((end, index) => heldAtStart(end, before[index]));
          if (isStopped || isOneMoment) done(ends);
          else if (number < ROUNDS_MAX) round(number + 1, ends);
          else done(undefined);
        },
      );
    round(1, []);
  }

  private test(item: Item, done: (end: ItemEnd) => void): void {
    const { deps, time, since } = this;
    const { storageKey, wanted } = item;
    const waiter = new SlotWaiter(deps, storageKey, time, since);
    const look = (hasWaited: boolean): void =>
      lookAt(deps, storageKey, time, (end) => {
        if ("failure" in end) return done({ ...end, storageKey, item });
        const slot = end.state?.slot;
        // Another lock than the one that was met has come during this test, so the version below it is new enough.
        const isCurrent = slot?.kind !== "lock" || (hasWaited && !waiter.isWaitingFor(slot));
        if (isCurrent)
          done({ ...end, storageKey, item, status: holds(wanted.condition, end.state) ? "done" : "unmet" });
        else if (waiter.givesWayTo(slot)) done({ ...end, storageKey, item, status: "locked" });
        else waiter.wait(slot, (failure) => (failure === undefined ? look(true) : done({ failure, storageKey, item })));
      });
    look(false);
  }
}

function stops(end: ItemEnd): boolean {
  return "failure" in end || end.status !== "done";
}

/**
 * Whether a check that holds did so when its round began. Versions only rise, so it did if the key has a version that
 * was known by then: to the client, or from the round before. A key that was never written has had no other version.
 */
function heldAtStart(end: ItemEnd, before: ItemEnd | undefined): boolean {
  return namesOneVersion(end.item.wanted.condition) || compareStamps(versionIn(end), versionIn(before)) === 0;
}

function namesOneVersion(condition: Condition): boolean {
  return condition.kind === "unchanged" || ("versions" in condition && condition.versions.length === 1);
}

function versionIn(end: ItemEnd | undefined): Stamp {
  return end === undefined || "failure" in end ? NO_VERSION : (end.state?.version ?? NO_VERSION);
}
