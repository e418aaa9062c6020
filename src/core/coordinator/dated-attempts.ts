/**
 * The stamps of a caller that sends `Murmur-Began` without an actor, as the client of release 0.11.0 does, and as programs
 * do that follow its manual. Nodes choose these stamps, so this rule needs right clocks. Each attempt has its own place:
 *
 *     hedge        late first    first attempt          final retries, one above the other
 *       |              |=============================|    |  |  |
 *     -200 ms     the call begins          200 ms, or a fifth of the timeout
 *
 * Such a caller repeats a lost attempt only when that one is late (util/late-attempts.ts), and lets only its newest
 * attempt end the call. So a second round may go above any stamp that an attempt has met before it was late.
 */

import { lateAfterMs, repeatableAfterMs } from "../../util/late-attempts.js";
import { CLOCKS_DIFFER_MS } from "../crdt/stamp.js";
import { type Attempt, sentMsOf } from "./repeated-write.js";

const US_PER_MS = 1000;
/** The caller has the clock of one node, and a value that of another. Each may differ from this node's clock. */
const WINDOW_MS = 2 * CLOCKS_DIFFER_MS;

export const TOO_LATE =
  "this request came late or a clock was set, and the value that is there may be newer: send it again";

export class AttemptPlace {
  /** `arrivedMs` is by this node's wall clock, as are the arguments of the methods. */
  constructor(
    private readonly attempt: Attempt,
    private readonly timeoutMs: number,
    private readonly arrivedMs: number,
    private readonly hasWaited: boolean,
  ) {}

  /** A hedge only finds a node that can write. Its caller follows it with a final retry. */
  get isHedge(): boolean {
    return this.attempt.role === "hedge";
  }

  /** Either this attempt was delayed, or its caller's clock is behind. */
  get isLateFirst(): boolean {
    return this.attempt.repeatedMs === undefined && this.isLate(this.arrivedMs);
  }

  /** How long the call had certainly run when this attempt arrived. The caller may have rounded `repeated` up. */
  get ageOnArrivalMs(): number {
    return Math.max(0, (this.attempt.repeatedMs ?? 0) - CLOCKS_DIFFER_MS);
  }

  /** Puts each final retry above the attempts before it, also if all of them are stamped right above the same value. */
  get rankUs(): number {
    const { role, repeatedMs = 0 } = this.attempt;
    return role === "final" ? 2 + Math.min(Math.ceil(repeatedMs), CLOCKS_DIFFER_MS * US_PER_MS) : 0;
  }

  /** The time of the first round's stamp, or undefined if that is `clockUs`, which the node's clock has given. */
  placeUs(clockUs: number, seenUs: number): number | undefined {
    const { begunUs, repeatedMs, role } = this.attempt;
    const arrivedUs = Math.floor(this.arrivedMs * US_PER_MS);
    const earliestUs = Math.min(begunUs, arrivedUs - Math.floor((repeatedMs ?? 0) * US_PER_MS));
    const endUs = (timeoutMs: number) => begunUs + Math.floor(Math.min(WINDOW_MS, lateAfterMs(timeoutMs)) * US_PER_MS);

    if (role === "hedge") return Math.max(1, earliestUs - WINDOW_MS * US_PER_MS);
    if (role === "final") {
      // The first attempt had at most the timeout for which the caller has waited. `repeatedMs` is rounded down.
      const firstTimeoutMs = ((repeatedMs ?? 0) + 1) / repeatableAfterMs(1);
      return Math.max(seenUs + 1, Math.min(endUs(firstTimeoutMs), arrivedUs)) + this.rankUs;
    }
    if (repeatedMs !== undefined || this.isLateFirst) return Math.max(seenUs, earliestUs, 0) + 1;
    const ceilingUs = endUs(this.timeoutMs);
    return clockUs <= ceilingUs ? undefined : Math.max(seenUs + 1, Math.min(ceilingUs, arrivedUs));
  }

  /**
   * Whether the value with this stamp was written before the call can have ended, so that a second round may replace it.
   * `metMs` is when a replica has named it. To wait for further replies after that is like a slow way to the replicas.
   */
  mayReplace(heldUs: number, metMs: number): boolean {
    const { begunUs, repeatedMs } = this.attempt;
    const heldMs = heldUs / US_PER_MS;
    if (heldUs <= begunUs) return true;
    // An attempt that has become late in the request queue still replaces a value whose stamp is not late.
    if (this.isLate(this.hasWaited ? Math.min(metMs, Math.max(this.arrivedMs, heldMs)) : metMs)) return false;
    if (repeatedMs === undefined) return true;
    // Such a value is newer than the call if this retry was delayed, and older if the caller's clock is behind.
    return heldMs <= begunUs / US_PER_MS + WINDOW_MS || heldMs > this.arrivedMs - repeatedMs + WINDOW_MS;
  }

  private isLate(atMs: number): boolean {
    return atMs - sentMsOf(this.attempt) > lateAfterMs(this.timeoutMs);
  }
}
