/**
 * The rule by which an attempt of a blind write gets its stamp. It keeps this invariant:
 *
 *     When a call has succeeded at a majority, a majority holds a stamp that is above all writes acknowledged before
 *     the call, and at least as high as any that another attempt of the call has, or can still get.
 *
 * So no attempt that its client has given up can undo what follows the call. For that, each attempt has its own place:
 *
 *     hedge        late first    first attempt          final retries, one above the other
 *       |              |=============================|    |  |  |
 *     -200 ms     the call begins          200 ms, or a fifth of the timeout
 *
 * A client lets only its newest attempt end the call, apart from hedges, which are below all others. If a value is above
 * its place, an attempt leaves that value if it was written after the call began. Otherwise the attempt is stamped right
 * above the value, but only if the call cannot have ended before that value was written.
 */

import { assert } from "../../util/assert.js";
import { lateAfterMs, repeatableAfterMs } from "../../util/late-attempts.js";
import { CLOCKS_DIFFER_MS } from "../crdt/stamp.js";

const US_PER_MS = 1000;

/**
 * A value that is stamped within this time after a call began may be older than the call. The client has the clock of one
 * node, and the value that of another, and each may differ from this node's clock.
 */
export const WINDOW_MS: number = 2 * CLOCKS_DIFFER_MS;
const WINDOW_US = WINDOW_MS * US_PER_MS;
/** A retry that says it comes days after its first attempt must not get a stamp far in the future. */
const RANK_US_MAX = CLOCKS_DIFFER_MS * US_PER_MS;

/**
 * - `only`: the caller does not say when its call began, so the call counts from its arrival.
 * - `first`: the first attempt of a call that says so.
 * - `hedge`: sent beside an attempt that is silent, to find a node that can write. Its success does not end the call.
 * - `final`: a retry whose client has given up all earlier attempts.
 * - `retry`: a retry of a client that does not tell these two apart. It stays below the first attempt.
 */
export type Role = "only" | "first" | "hedge" | "final" | "retry";

/** The highest stamp that an attempt has met at the replicas. */
export interface Met {
  readonly timeUs: number;
  /** The time of the last edit of that value, if it is a Redis key. A write that replaces the value goes above it. */
  readonly editedUs?: number;
  /** Whether this node has stamped that value since the attempt joined the request queue. */
  readonly hasPassed: boolean;
  /** What a read has found there. `same` is what this write would store. A reply to a write does not tell. */
  readonly content: "same" | "other" | "tombstone" | undefined;
  /** Whether stamps were true times since the call began: by this node alone, or by the replicas too. */
  readonly clocks: "doubtful" | "right-here" | "right";
}

/** What a coordinator knows of one attempt. Times are in microseconds since 1970. */
export interface AttemptFacts {
  readonly role: Role;
  /** When the call began, by its client's copy of the clock. */
  readonly begunUs: number;
  /** How much later the client sent this attempt. */
  readonly repeatedMs: number;
  readonly timeoutMs: number;
  /** The highest stamp that the client has read. */
  readonly seenUs: number;
  /** These two are by this node's clock. */
  readonly arrivedUs: number;
  readonly nowUs: number;
  /** Whether the attempt has waited at this node, while later writes could pass it. */
  readonly hasWaited: boolean;
  /** Whether a caller without `begunUs` has closed its connection, and so may have sent the write again. */
  readonly hasLeft: boolean;
  /** The most by which a peer's clock differs from this node's. */
  readonly clockSpreadMs: number;
  /** The stamp that this node's clock has given the attempt, if it was asked. */
  readonly clockUs: number | undefined;
  readonly read: "untried" | "done" | "failed";
  readonly met: Met | undefined;
}

export type Step =
  /** Take a stamp above this time from the node's clock, and decide again. */
  | { readonly kind: "tick"; readonly aboveUs: number }
  /** Send the write with the stamp of the clock, or with one of this time. */
  | { readonly kind: "send-by-clock" }
  | { readonly kind: "send"; readonly timeUs: number }
  /** These three find out more, and decide again. `wait-for-change` reads until another write has replaced the value. */
  | { readonly kind: "read" | "ask-clocks" | "wait-for-change" }
  /** Succeed without writing, because the value is not older than the call, or is the same. */
  | { readonly kind: "skip" }
  /** Fail, because the value may be older than the call, and may also follow its end. */
  | { readonly kind: "refuse" };

const SEND_BY_CLOCK: Step = { kind: "send-by-clock" };

export function nextStep(facts: AttemptFacts): Step {
  const { role, met, read } = facts;
  if (role === "hedge") return { kind: "send", timeUs: Math.max(1, earliestBeginningUs(facts) - WINDOW_US) };
  if (met === undefined) return writeAbove(facts, facts.seenUs);

  const age = ageOf(facts, met);
  if (age === "newer" && read === "done")
    return { kind: met.hasPassed || met.clocks === "right" ? "skip" : "ask-clocks" };
  // A value that only a reply has named may be at one replica alone, and hide an older value above this write.
  if (age === "newer" && read === "untried") return { kind: "read" };
  const isBelowPlace = read === "done" && met.timeUs < placeUs(facts);
  if (isBelowPlace || mayReplace(facts, met, age))
    return writeAbove(facts, Math.max(facts.seenUs, met.editedUs ?? met.timeUs));

  if (met.content === "same") return { kind: "skip" };
  if (read === "untried") return { kind: "read" };
  return { kind: read === "done" && isRetry(facts) && !isLate(facts) ? "wait-for-change" : "refuse" };
}

function writeAbove(facts: AttemptFacts, aboveUs: number): Step {
  const { clockUs, read, met } = facts;
  const hasWaited = hasWaitedSinceInTime(facts);
  const isOpen = !isRetry(facts) && !isLate(facts);
  if (isOpen && clockUs === undefined && !hasWaited) return { kind: "tick", aboveUs };
  if (isOpen && clockUs !== undefined && clockUs > aboveUs && clockUs <= ceilingUs(facts)) return SEND_BY_CLOCK;

  // A stamp from the past may be below earlier writes, which the replies to a write below a majority would not name.
  const isFromPast = !isOpen || (clockUs !== undefined && isLate(facts, clockUs));
  if (isFromPast && !hasWaited && read === "untried" && met === undefined) return { kind: "read" };

  const timeUs = Math.max(placeUs(facts), aboveUs + 1 + rankUs(facts));
  const isRaised = timeUs === aboveUs + 1 + rankUs(facts);
  assert(isRaised || timeUs <= facts.nowUs + 1 + rankUs(facts), "only another stamp puts a stamp in the future");
  assert(isRaised || isRetry(facts) || timeUs <= ceilingUs(facts) + 1, "a first attempt stays below the final retries");
  return { kind: "send", timeUs };
}

/** The time of the attempt's stamp, unless that comes from the clock, or must be above another stamp. */
function placeUs(facts: AttemptFacts): number {
  const { role, begunUs, repeatedMs, arrivedUs, nowUs } = facts;
  if (role === "final") {
    // The first attempt had at most the timeout for which the client has waited. `repeatedMs` is rounded down.
    const firstTimeoutMs = (repeatedMs + 1) / repeatableAfterMs(1);
    return Math.min(begunUs + intervalUs(firstTimeoutMs), nowUs) + rankUs(facts);
  }
  if (role !== "retry" && !isLate(facts)) return Math.min(ceilingUs(facts), arrivedUs, nowUs);
  // An attempt that has waited writes without a read, so it must stay below the retries of earlier releases too.
  return Math.min(begunUs, nowUs) + (hasWaitedSinceInTime(facts) ? 0 : 1);
}

/** Puts each final retry above the attempts before it, also if all of them are stamped right above the same value. */
function rankUs({ role, repeatedMs }: AttemptFacts): number {
  return role === "final" ? 2 + Math.min(Math.ceil(repeatedMs), RANK_US_MAX) : 0;
}

/** The highest stamp that a first attempt takes from the clock. */
function ceilingUs({ role, begunUs, timeoutMs }: AttemptFacts): number {
  return role === "only" ? Number.POSITIVE_INFINITY : begunUs + intervalUs(timeoutMs);
}

function intervalUs(timeoutMs: number): number {
  return Math.min(WINDOW_US, Math.floor(lateAfterMs(timeoutMs) * US_PER_MS));
}

/**
 * Compares a value with the call. A node cannot tell a client's clock that is behind from a request that comes late. So a
 * value is `newer` only by the node's own clock, and `disputed` if it is newer only by the client's.
 */
function ageOf(facts: AttemptFacts, met: Met): "newer" | "disputed" | "maybe-older" {
  if (met.hasPassed) return "newer";
  const isAhead = met.timeUs > facts.nowUs + CLOCKS_DIFFER_MS * US_PER_MS;
  if (met.clocks === "doubtful" || isAhead || met.timeUs <= facts.seenUs) return "maybe-older";
  if (met.timeUs > latestBeginningUs(facts) + WINDOW_US) return "newer";
  return met.timeUs > facts.begunUs + WINDOW_US ? "disputed" : "maybe-older";
}

/** Whether the value was written before the call can have ended. */
function mayReplace(facts: AttemptFacts, { timeUs, content }: Met, age: ReturnType<typeof ageOf>): boolean {
  const { role, begunUs, repeatedMs, seenUs, timeoutMs } = facts;
  if (timeUs <= seenUs || (timeUs <= begunUs && age !== "newer")) return true;
  if (role === "only") return !isLate(facts) || !isBeyondSkew(facts, timeUs);
  // The time of a tombstone does not tell when it was written: a delete of what was read is stamped right after that.
  if (role === "first")
    return !isLate(facts) || (hasWaitedSinceInTime(facts) && content === "other" && !isLate(facts, timeUs));

  // Another attempt can end the call once the first one is late, but none had done so when this one was sent.
  const sentUs = earliestBeginningUs(facts) + repeatedMs * US_PER_MS;
  const mayFollowCall = repeatedMs > lateAfterMs(timeoutMs) && timeUs > sentUs;
  return age === "maybe-older" && !isLate(facts) && !mayFollowCall;
}

/**
 * Whether clocks are known to differ, but by too little to explain this stamp. In any other doubt, a write whose caller
 * has left is made: a script that reads no replies would not notice its failure.
 */
function isBeyondSkew({ begunUs, clockSpreadMs }: AttemptFacts, timeUs: number): boolean {
  return clockSpreadMs > CLOCKS_DIFFER_MS && timeUs > begunUs + WINDOW_US + clockSpreadMs * US_PER_MS;
}

function isRetry({ role }: AttemptFacts): boolean {
  return role === "retry" || role === "final";
}

/** Whether the caller may have gone on without this attempt by that time (util/late-attempts.ts). */
function isLate(facts: AttemptFacts, atUs = facts.nowUs): boolean {
  const { role, begunUs, repeatedMs, timeoutMs } = facts;
  const sinceSendingMs = (atUs - begunUs) / US_PER_MS - repeatedMs;
  return role === "only" ? sinceSendingMs > WINDOW_MS && facts.hasLeft : sinceSendingMs > lateAfterMs(timeoutMs);
}

/** Such an attempt is dated by its arrival, as if the way to its replicas were slow. */
function hasWaitedSinceInTime(facts: AttemptFacts): boolean {
  return facts.hasWaited && !isRetry(facts) && !isLate(facts, facts.arrivedUs);
}

type Beginning = Pick<AttemptFacts, "begunUs" | "arrivedUs" | "repeatedMs">;

/** The latest time at which the call can have begun, by this node's clock alone. */
function latestBeginningUs({ arrivedUs, repeatedMs }: Beginning): number {
  return Math.max(0, Math.floor(arrivedUs - repeatedMs * US_PER_MS));
}

/** The earlier one of the times at which client and node take the call to have begun. */
export function earliestBeginningUs(facts: Beginning): number {
  return Math.min(facts.begunUs, latestBeginningUs(facts));
}
