/**
 * Where levels do not overlap, only stamps order two writes of a register. With right clocks the later one wins, because
 * no write is stamped before its beginning, and none is acknowledged before its stamp has passed (Spanner's commit wait).
 *
 * Few writes wait. A client's stamp is ahead by the error of its copy of the clock, and the response to a write that has
 * waited makes that copy more exact. A node's stamp is not ahead, unless it must be above another one.
 */

import { CLOCKS_DIFFER_MS, type Stamp } from "../crdt/stamp.js";
import type { CallStamp } from "./call-stamp.js";
import type { CoordinatorDeps } from "./deps.js";

const US_PER_MS = 1000;
/** No client's copy of a right clock is further ahead: it takes no slower reading (client/cluster/cluster-clock.ts). */
const CLIENT_LEAD_MS_MAX = 1001;
/** A write that has gone above a stamp which is further ahead does not wait for it. That stamp may be from any clock. */
const FOLLOWED_LEAD_MS_MAX = 2 * CLOCKS_DIFFER_MS;

/**
 * The stamp for a put or delete of a register, if a tick of the hybrid clock would be ahead of the time; otherwise
 * undefined. While a peer's clock is ahead, the tick is the better guess, because it follows that peer's stamps.
 */
export function stampOnTime({ hybridClock, isClockBehind }: CoordinatorDeps, aboveUs = 0): Stamp | undefined {
  if (!hybridClock.isAhead || isClockBehind()) return undefined;
  const stamp = hybridClock.stampOnTime();
  return stamp.timeUs > aboveUs ? stamp : hybridClock.stampAfter(aboveUs);
}

/** For how long a client's write must wait until the time of its beginning has passed; 0 if it need not. */
export function waitMsForCall(deps: CoordinatorDeps, { begunUs }: CallStamp): number {
  const waitMs = msUntilPassed(deps, begunUs);
  return waitMs > 0 && waitMs <= CLIENT_LEAD_MS_MAX && deps.isClockUsual() ? waitMs : 0;
}

/** The same for the stamp with which a write has ended. If clocks differ, that wait would recur, and order nothing. */
export function waitMsForStamp(deps: CoordinatorDeps, { timeUs }: Stamp): number {
  const waitMs = msUntilPassed(deps, timeUs);
  return waitMs > 0 && waitMs <= FOLLOWED_LEAD_MS_MAX && !deps.isClockBehind() ? waitMs : 0;
}

function msUntilPassed({ hybridClock }: CoordinatorDeps, timeUs: number): number {
  return (timeUs + 1 - hybridClock.nowUs()) / US_PER_MS;
}
