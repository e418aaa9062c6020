/**
 * The rule of the request queue (request-queue.ts): which requests join it, how much may be under way, which request is
 * next, and whether that one begins, waits or is refused.
 */

import { SLICE_WEIGHT } from "../coordinator/slicing.js";

/** A request of at most this weight is small, and never waits. */
const SMALL_WEIGHT_MAX = 2;
/** Middling requests pass the queue while those in the node weigh at most this much together. */
export const MIDDLING_WEIGHT_MAX = 256;
/** No request is passed by those that arrive this much later. */
const PASSED_MS_MAX = 2000;
/** A request of this weight is passed by smaller ones for half of that time. */
const HALFWAY_WEIGHT = 1000;
/** A request must end this long before its deadline, or a tenth of its timeout, so that its client still gets the response. */
const RESERVE_MS_MAX = 250;
const RESERVE_SHARE = 0.1;
/** A piece no longer counts as under way when so many small requests for each unit of its weight have passed it. */
const OVERTAKING_PER_WEIGHT = 4;

/** A small request passes the queue, a large one joins it, and a middling one joins it when there are many like it. */
export type Size = "small" | "middling" | "large";

export function sizeOf(weight: number): Size {
  if (weight <= SMALL_WEIGHT_MAX) return "small";
  return isLarge(weight) ? "large" : "middling";
}

export function isLarge(weight: number): boolean {
  return weight > SLICE_WEIGHT;
}

export interface Pace {
  /** A further piece begins while less than this weight is under way. */
  readonly underWayWeight: number;
  /** The weight of a slice of a batch. A heavier piece, which cannot be divided, takes only as much room. */
  readonly sliceWeight: number;
  /**
   * While this node is idle, its peers are taken to do so much weight in a millisecond. A piece that takes longer waits
   * for a disk or a link, and holds up no other.
   */
  readonly weightPerIdleMs: number;
}

/** A small request then meets a few milliseconds of each coordinator's large work. */
export const BESIDE_SMALL: Pace = { underWayWeight: 48, sliceWeight: 48, weightPerIdleMs: 8 };
/** The coordinators share their replicas. One with a longer queue than the others must get a larger share of them. */
export const BEHIND: Pace = { underWayWeight: 144, sliceWeight: 48, weightPerIdleMs: 64 };
/** Larger slices cost less. They are still small enough for requests to end one after the other. */
export const ALONE: Pace = { underWayWeight: 512, sliceWeight: 128, weightPerIdleMs: 64 };

export interface PaceFacts {
  /** Whether this node has lately coordinated small requests. */
  readonly hasSmallRequests: boolean;
  /** Whether the next request has waited for half of its timeout. */
  readonly isBehind: boolean;
  /** Whether a request has lately waited in vain. To hurry would then only harm the small requests. */
  readonly isOverloaded: boolean;
  /** Whether a batch that has begun is running out of time, so that its work so far would be in vain. */
  readonly mustHurry: boolean;
}

export function paceOf({ hasSmallRequests, isBehind, isOverloaded, mustHurry }: PaceFacts): Pace {
  if (!hasSmallRequests) return ALONE;
  return mustHurry || (isBehind && !isOverloaded) ? BEHIND : BESIDE_SMALL;
}

/**
 * Whether a piece gives up its room, because so many small requests have passed since it began. A node that these keep
 * busy is never idle, but its time does not go to the queue's work. Without this rule it would begin only one slice per
 * commit or round trip. A node that large work keeps busy serves few small requests, and keeps its pace.
 */
export function isOvertaken(weight: number, smallRequests: number): boolean {
  return smallRequests >= OVERTAKING_PER_WEIGHT * Math.max(weight, SLICE_WEIGHT);
}

export interface Ranked {
  readonly arrivedMs: number;
  readonly weight: number;
  readonly isBackground: boolean;
}

/**
 * The request with the lowest rank is next. So smaller requests pass larger ones, and normal requests pass those of the
 * background, but only for a while. Neither patience nor a lost attempt costs a request its place.
 */
export function rankOf({ arrivedMs, weight, isBackground }: Ranked): number {
  const counted = isBackground ? weight + HALFWAY_WEIGHT : weight;
  return arrivedMs + (PASSED_MS_MAX * counted) / (counted + HALFWAY_WEIGHT);
}

/** How long after its arrival a request must have ended. */
export function usableMs(timeoutMs: number): number {
  return timeoutMs - Math.min(RESERVE_MS_MAX, RESERVE_SHARE * timeoutMs);
}

/** What is known of a batch that has used half of the time that it had at its beginning. */
export interface LateFacts {
  readonly weight: number;
  /** The weight of all other requests that wait. */
  readonly waitingWeight: number;
  readonly isOverloaded: boolean;
}

/** The rest of a late batch begins at once, or only passes all others and is refused at its deadline. */
export type LateVerdict = "begin-rest" | "hurry";

/**
 * A node that is never idle cannot tell whether its slices wait for disks and links, or for CPU time. In the first case
 * the batch ends in time only if its rest begins at once. In the second that holds up small requests, so it is not done
 * while the queue has more work than it can end.
 */
export function lateVerdictOf({ weight, waitingWeight, isOverloaded }: LateFacts): LateVerdict {
  return isOverloaded || waitingWeight >= weight ? "hurry" : "begin-rest";
}

/** What is known of a request of which nothing has begun. */
export interface QueueFacts {
  /** Whether the request is next, and the work under way leaves room for it. */
  readonly hasRoom: boolean;
  /** Whether requests have lately had to wait for long, so that one which begins in vain takes the time of others. */
  readonly isContended: boolean;
  /** Whether a request has lately been refused after a long wait. */
  readonly isOverloaded: boolean;
  readonly hasClientLeft: boolean;
  /** Whether the request joins the queue at this moment. */
  readonly isJoining: boolean;
  readonly timeoutMs: number;
  readonly waitedMs: number;
  /** By how much its rank is behind that of the next request. In an overload it has to wait about as long. */
  readonly behindMs: number;
  /** How long such requests have lately taken once they had begun; 0 if that is not known. */
  readonly expectedMs: number;
}

export type QueueVerdict = "begin" | "wait" | "refuse";

export function verdictOf(facts: QueueFacts): QueueVerdict {
  const { hasRoom, isContended, isOverloaded, hasClientLeft, isJoining, timeoutMs, waitedMs } = facts;
  const { behindMs, expectedMs } = facts;
  const mustWait = !(isJoining && hasRoom);
  // The client may have gone on, and this request could undo what it has written since.
  if (hasClientLeft && mustWait) return "refuse";

  // A retry has little time, and its refusal at the last moment would reach the client too late.
  if (isOverloaded && waitedMs + behindMs >= usableMs(timeoutMs)) return "refuse";

  // In an overload each request begins at its last moment. Without a margin, half of them would end too late.
  const marginMs = isOverloaded && mustWait ? expectedMs : Math.min(expectedMs / 2, waitedMs);
  const neededMs = isContended ? expectedMs + marginMs : 0;
  if (waitedMs + neededMs >= usableMs(timeoutMs)) return "refuse";
  return hasRoom ? "begin" : "wait";
}
