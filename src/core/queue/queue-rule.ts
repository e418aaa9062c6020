/**
 * The rule of the request queue (request-queue.ts): how much may be under way, which request is next, and whether that
 * one begins, waits or is refused.
 */

/** A request of this weight is passed by smaller ones for half of its timeout. */
const HALFWAY_WEIGHT = 1000;
/** A request must end this long before its deadline, or a tenth of its timeout, so that its client still gets the response. */
const RESERVE_MS_MAX = 250;
const RESERVE_SHARE = 0.1;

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
const WITH_FAR_PEERS: Pace = { ...BESIDE_SMALL, weightPerIdleMs: 64 };
/** The coordinators share their replicas. One with a longer queue than the others must get a larger share of them. */
const BEHIND: Pace = { ...WITH_FAR_PEERS, underWayWeight: 3 * BESIDE_SMALL.underWayWeight };
/** Larger slices cost less. They are still small enough for requests to end one after the other. */
export const ALONE: Pace = { underWayWeight: 512, sliceWeight: 128, weightPerIdleMs: 64 };

export interface PaceFacts {
  /** Whether this node has lately coordinated small requests. */
  readonly hasSmallRequests: boolean;
  readonly hasFarPeers: boolean;
  /** Whether the next request has waited for half of its timeout. */
  readonly isBehind: boolean;
  /** Whether a request has lately waited in vain. To hurry would then only harm the small requests. */
  readonly isOverloaded: boolean;
}

export function paceOf({ hasSmallRequests, hasFarPeers, isBehind, isOverloaded }: PaceFacts): Pace {
  if (!hasSmallRequests) return ALONE;
  if (isBehind && !isOverloaded) return BEHIND;
  return hasFarPeers ? WITH_FAR_PEERS : BESIDE_SMALL;
}

export interface Ranked {
  readonly arrivedMs: number;
  readonly timeoutMs: number;
  readonly weight: number;
  readonly isBackground: boolean;
  /** Whether an earlier attempt of the same call may be waiting at another node, or have ended there. */
  readonly isRepeated: boolean;
}

/**
 * The request with the lowest rank is next. So smaller requests pass larger ones, normal requests pass those of the
 * background, and all pass repeated ones. But they do so only for a share of the timeout of the request that they pass.
 */
export function rankOf({ arrivedMs, timeoutMs, weight, isBackground, isRepeated }: Ranked): number {
  if (isRepeated) return arrivedMs + timeoutMs;
  return arrivedMs + timeoutMs * (isBackground ? 1 / 2 : weight / (weight + HALFWAY_WEIGHT));
}

/** How long after its arrival a request must have ended. */
export function usableMs(timeoutMs: number): number {
  return timeoutMs - Math.min(RESERVE_MS_MAX, RESERVE_SHARE * timeoutMs);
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
  /** How long such requests have lately taken once they had begun; 0 if that is not known. */
  readonly expectedMs: number;
}

export type QueueVerdict = "begin" | "wait" | "refuse";

export function verdictOf(facts: QueueFacts): QueueVerdict {
  const { hasRoom, isContended, isOverloaded, hasClientLeft, isJoining, timeoutMs, waitedMs, expectedMs } = facts;
  const mustWait = !(isJoining && hasRoom);
  // The client may have gone on, and this request could undo what it has written since.
  if (hasClientLeft && mustWait) return "refuse";

  // In an overload each request begins at its last moment. Without a margin, half of them would end too late.
  const marginMs = isOverloaded && mustWait ? expectedMs : Math.min(expectedMs / 2, waitedMs);
  const neededMs = isContended ? expectedMs + marginMs : 0;
  if (waitedMs + neededMs >= usableMs(timeoutMs)) return "refuse";
  return hasRoom ? "begin" : "wait";
}
