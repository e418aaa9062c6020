/**
 * Repeated writes: a client that gets no answer to a put or delete of a register sends it again, to another node.
 *
 * The first attempt may have been applied, and another client may have written since. Then the second attempt must
 * change nothing, or it would replace that newer value. A register has no record of its former writes, but its last
 * stamp tells enough. All attempts say when the client began the call, by the cluster's clock. So a repeated write
 * reads the owners first:
 *
 *     last stamp before the call began   the value is older than this write: write, stamped right after the call began
 *     last stamp after the call began    this write was made already, or another one at the same time: do nothing
 *
 * An attempt may also come late: a node that was paused reads it after the client has repeated it and gone on. So a
 * late one is handled as a repeated one. Its stamp is that of the call's beginning, so that it loses to what the client
 * has written next.
 *
 * The client's clock is a copy, which is wrong once its source has been set. A node cannot tell a copy that is behind
 * from a request that comes late. So it leaves a write out only by its own clock, and refuses one about which the two
 * clocks disagree. The answer has the node's time (`clockForClient`), with which the client tries again.
 *
 * A stamp may be ahead of the time, by seconds after its node was killed. Then an earlier write looks like a later one.
 * Only nodes that got the stamp in time can tell, and those are the owners. So they are asked (`clock-check`) before a
 * write is left out. An owner whose own clock has jumped ahead cannot tell by that clock, so it reports the jump.
 * An owner that has taken over during the call cannot tell either, because it may have copied the stamp after its time.
 */

import { CLOCKS_DIFFER_MS } from "../crdt/stamp.js";
import type { ClockSkew } from "../membership/clock-skew.js";
import type { HybridClock } from "../replica/hybrid-clock.js";

/** One of several attempts to make the same write. */
export interface Attempt {
  /** When the client began the call, by the cluster's clock, in microseconds since 1970. */
  readonly begunUs: number;
  /**
   * How much later the client sent this attempt, because earlier ones were not answered; undefined for the first one.
   */
  readonly repeatedMs: number | undefined;
}

export type Age = "older" | "newer" | "unknown";

interface Write {
  readonly attempt?: Attempt | undefined;
  readonly deadlineMs: number;
}

interface Clocks {
  readonly hybridClock: Pick<HybridClock, "nowMs" | "wasAheadSince">;
  /** The most by which the clocks of this node and its peers differ. */
  readonly clockSpreadMs: () => number;
  /** Whether this node's clock has jumped, so that a stamp above `timeUs` may have been made before that time. */
  readonly hasClockJumpedSince: (timeUs: number) => boolean;
}

/**
 * A client waits for more than this share of its timeout before it repeats a request. An older request may be repeated
 * already.
 */
const LATE_SHARE = 0.2;
const US_PER_MS = 1000;
/** The client has the clock of one node, and the value that of another. Each may differ from this node's clock. */
const TOLERANCE_US = 2 * CLOCKS_DIFFER_MS * US_PER_MS;

/** Whether another attempt at this write may have been made already. */
export function mayBeSecond(clocks: Clocks, request: Write): boolean {
  return request.attempt !== undefined && (request.attempt.repeatedMs !== undefined || isLate(clocks, request));
}

function isLate({ hybridClock }: Clocks, { attempt, deadlineMs }: Write): boolean {
  if (attempt === undefined) return false;
  const sentMs = sentMsOf(attempt);
  return hybridClock.nowMs() - sentMs > LATE_SHARE * deadlineMs;
}

function sentMsOf({ begunUs, repeatedMs = 0 }: Attempt): number {
  return begunUs / US_PER_MS + repeatedMs;
}

/**
 * This node's time, for the answer to an attempt that by its own word was not sent just now. The attempt may merely have
 * been slow. Only the client can tell, because it knows how long it has waited.
 */
export function clockForClient(
  hybridClock: Clocks["hybridClock"],
  skew: Pick<ClockSkew, "stampRefusal" | "agreesWithMost">,
  attempt: Attempt,
  hasFailed: boolean,
): number | undefined {
  const nowMs = hybridClock.nowMs();
  if (Math.abs(nowMs - sentMsOf(attempt)) <= CLOCKS_DIFFER_MS || skew.stampRefusal !== undefined) return undefined;
  // A clock that differs from most others is of use only to get a write through at this node.
  return hasFailed || skew.agreesWithMost ? nowMs : undefined;
}

/** Whether, as far as this node knows, every stamp above `timeUs` was made after that time. */
export function wereClocksRight({ hybridClock, clockSpreadMs, hasClockJumpedSince }: Clocks, timeUs: number): boolean {
  return clockSpreadMs() <= CLOCKS_DIFFER_MS && !hybridClock.wasAheadSince(timeUs) && !hasClockJumpedSince(timeUs);
}

/** The latest time at which the call can have begun, by this node's clock alone. Call it when the attempt arrives. */
export function latestBeginningUs({ hybridClock }: Clocks, { repeatedMs = 0 }: Attempt): number {
  return Math.max(0, Math.floor((hybridClock.nowMs() - repeatedMs) * US_PER_MS));
}

/**
 * Compares the time of a value with that of this write. `older`: the write must be made. `newer`: it must not.
 * `unknown`: it must be refused. `latestUs` is that of `latestBeginningUs`.
 *
 * Within `TOLERANCE_US`, or while a node's clock is wrong, the order is not known. Then the write is made, unless it comes
 * so late that its client may have gone on.
 */
export function ageOf(clocks: Clocks, request: Write, latestUs: number, timeUs: number, doOwnersDoubt = false): Age {
  if (request.attempt === undefined) return "older";
  const { begunUs } = request.attempt;
  const areRight = !doOwnersDoubt && wereClocksRight(clocks, Math.min(begunUs, latestUs));
  if (areRight && timeUs <= clocks.hybridClock.nowMs() * US_PER_MS) {
    if (timeUs > latestUs + TOLERANCE_US) return "newer";
    if (timeUs > begunUs + TOLERANCE_US) return "unknown";
  }
  if (timeUs <= begunUs) return "older";
  return isLate(clocks, request) ? "unknown" : "older";
}
