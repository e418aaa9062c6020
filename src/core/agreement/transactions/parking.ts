/**
 * Which requests wait at the proposer while a transaction has the slot of their cell. They would only hear of the slot,
 * and come again. Instead they share the round that frees it. To their senders this is like a slow network. Pure.
 */

import type { Slot } from "../../crdt/agreement/slot.js";
import { compareStamps } from "../../crdt/stamp.js";
import type { QueuedRequest } from "../agreed-change.js";

/** After this time a sender has to hear of the slot, because its transaction may need to be finished. */
const PARKED_MS_MAX = 100;

export function parkedUntilMs({ untilMs, request: { timeoutMs } }: QueuedRequest): number {
  return untilMs - timeoutMs + Math.min(PARKED_MS_MAX, timeoutMs / 4);
}

export function takesSlot({ request: { step: phase } }: QueuedRequest): boolean {
  return phase?.kind === "lock" || phase?.kind === "decide";
}

export function freesSlot({ request: { step: phase } }: QueuedRequest): boolean {
  return phase?.kind === "resolve" || phase?.kind === "clear";
}

export function parkedAmong(queue: readonly QueuedRequest[], slot: Slot, nowMs: number): QueuedRequest[] {
  const orderOf = ({ request }: QueuedRequest) => compareStamps(request.version, slot.attempt);
  const isFreed = queue.some((one) => freesSlot(one) && orderOf(one) === 0);
  // A batch is judged in the order of its versions, so a lower one would still meet the slot.
  const meetsSlot = (one: QueuedRequest) => (isFreed ? orderOf(one) < 0 : orderOf(one) !== 0);
  return queue.filter((one) => nowMs < parkedUntilMs(one) && meetsSlot(one) && waitsFor(one, slot));
}

function waitsFor({ request: { step: phase, op, version } }: QueuedRequest, slot: Slot): boolean {
  // A single write below the version of the lock will need a new one anyway.
  if (phase === undefined) return op !== undefined && slot.kind === "lock" && compareStamps(version, slot.attempt) > 0;
  if (phase.kind !== "lock" && phase.kind !== "decide") return false;
  // An attempt must not wait for an older one, which may be waiting for it.
  return slot.kind === "record" || compareStamps(phase.kind === "lock" ? phase.since : version, slot.since) < 0;
}
