/**
 * The expiry of agreed values. Pure.
 *
 * Clocks differ and jump, so no reader may hide a value by its own clock: the next reader could find it again. An expiry
 * is an agreed delete instead, which the proposer makes by its clock before it judges any request. Whoever else finds a
 * value due only asks the proposer: a read at QUORUM, or the sweep (core/agreement/expiry-sweep.ts).
 *
 * So a range, listing or query at QUORUM costs one write for each due value that the sweep has not reached. With
 * thousands of them it is slow, and its pages may be short or empty.
 */

import type { Agreed } from "../crdt/agreement/agreed.js";
import { isDue } from "../crdt/agreement/agreed-expiry.js";
import type { Stamp } from "../crdt/stamp.js";
import { type JudgingContext, written } from "./agreed-rules.js";

/**
 * The tombstone of a value that is due, or else `state` ITSELF. A locked value waits, because the lock's transaction
 * relies on its version, and may have replaced it already.
 */
export function expireIfDue(state: Agreed | undefined, { nowMs, ballot }: JudgingContext): Agreed | undefined {
  if (state === undefined || state.slot?.kind === "lock" || !isDue(state, nowMs)) return state;
  return { ...written(state, { kind: "delete" }, versionAfter(state.version), 0), stamp: ballot };
}

/**
 * The version of an expiry. It has the lowest possible time, so that it overtakes no change that is on its way. It has no
 * node's actor, or that node's next change could have the same version, and would count as made.
 */
function versionAfter({ timeUs }: Stamp): Stamp {
  return { timeUs: timeUs + 1, actor: 0n };
}
