/**
 * The stamp that a client has chosen for all attempts of a put or delete. No node gives those attempts another one.
 * write-rounds.ts says when the client must follow them with a second round.
 */

import { type Context, highestTimeUs } from "../crdt/causal-context.js";
import { type Actor, CLIENT, CLOCKS_DIFFER_MS, type Stamp } from "../crdt/stamp.js";
import type { CoordinatorDeps } from "./deps.js";
import type { WriteRequest } from "./requests.js";

export interface CallStamp {
  readonly stamp: Stamp;
  /** When the round began, by the client's copy of the clock. A `ttl` counts from then. */
  readonly begunUs: number;
  readonly isSecond: boolean;
}

const US_PER_MS = 1000;
/** This bit of its actor puts a second round above its first round if both have the same time. */
const SECOND_ROUND = 2n ** 53n;

/**
 * The stamp depends on nothing but the request. It has the time at which the call began, unless it must be above the
 * call's context, or above `aboveUs` in a second round.
 *
 * A delete with a context takes the actor after that of its value, so all actors here are even. Several calls of one
 * client may go above the same time, so their actors then differ by their beginnings.
 */
export function callStampOf(begunUs: number, client: Actor, aboveUs: number | undefined, context: Context): CallStamp {
  const isSecond = aboveUs !== undefined;
  const passedUs = Math.max(aboveUs ?? 0, highestTimeUs(context));
  const stamp =
    isSecond || passedUs >= begunUs
      ? { timeUs: passedUs + 1, actor: 2n * (client + BigInt(begunUs)) + (isSecond ? SECOND_ROUND : 0n) }
      : { timeUs: begunUs, actor: 2n * client };
  return { stamp, begunUs, isSecond };
}

/**
 * The time that a second round must exceed to replace nothing but its first round, whose time it then gets. A reader of
 * the first round may have taken the next microsecond already.
 */
export function aboveFirstRoundUs({ timeUs }: Stamp): number {
  return timeUs - 1;
}

/** Whether an actor that no node has is probably that of a call. Those of nodes have 64 random bits. */
export function mayBeOfCall(actor: Actor): boolean {
  return actor !== CLIENT && actor < 2n ** 54n;
}

/** Why a node does not take the time that a client has chosen. The response corrects the client's clock. */
export function refusalOfTime({ hybridClock, entryAges }: CoordinatorDeps, { begunUs }: CallStamp): string | undefined {
  if (begunUs <= hybridClock.latestSaneUs() && entryAges.isAcceptable(begunUs)) return undefined;
  return "Murmur-Began is far from the cluster's time: correct your copy of the clock by Murmur-Clock, and send the write again";
}

/** A `ttl` may be wrong by this share, within these bounds. */
const TTL_TOLERANCE = { share: 0.1, msMin: CLOCKS_DIFFER_MS, msMax: 1000 } as const;

/**
 * Whether a first round has counted its `ttl` from a time that this node cannot confirm. Counted from its arrival, a
 * late attempt would have the later expiry, win the tie, and bring an expired value back.
 */
export function hasDoubtfulExpiry({ hybridClock, clock }: CoordinatorDeps, request: WriteRequest): boolean {
  const { op, callStamp, attempt, arrival } = request;
  if (op.kind !== "put" || op.expiresAtMs === undefined || callStamp?.isSecond !== false) return false;
  const { share, msMin, msMax } = TTL_TOLERANCE;
  const begunMs = callStamp.begunUs / US_PER_MS;
  const toleranceMs = Math.min(msMax, Math.max(msMin, share * (op.expiresAtMs - begunMs)));
  const arrivedMs = hybridClock.nowMs() - (arrival === undefined ? 0 : clock.nowMs() - arrival.atMs);
  return Math.abs(arrivedMs - (attempt?.repeatedMs ?? 0) - begunMs) > toleranceMs;
}
