/**
 * The round of pings with which a node checks its clock after a jump of more than `clockSkewMsMax`.
 *
 * The node cannot tell whether its own clock was stepped or all clocks have jumped together, as when a laptop wakes.
 * So clients' requests wait for the round (core/node/early-requests.ts). If the peers disagree, clock-skew.ts refuses
 * those requests. If no peer responds, the jump stays unconfirmed (clock-jumps.ts), and the node refuses only what sets
 * or depends on an expiry (core/coordinator/untrusted-clock.ts).
 */
import type { Limits } from "../config/limits.js";
import type { Clock, NodeId } from "../ports.js";
import { isJustAfter } from "./clock-jumps.js";
import type { ClockSkew } from "./clock-skew.js";

interface JumpRoundHost {
  readonly others: readonly NodeId[];
  readonly skew: Pick<ClockSkew, "onJumped" | "refusal">;
  isAlive(node: NodeId): boolean;
  ping(node: NodeId, onEnd: () => void): void;
  /** The requests that have waited may begin. */
  onEnded(): void;
}

export class JumpRound {
  /** The wall clock minus the monotonic clock, when it was last looked at. */
  private offsetMs: number;
  /** The wall clock when it last fitted that difference. */
  private steadyWallMs = Number.NEGATIVE_INFINITY;
  /** The peers for which the present round still waits; undefined while there is no round. */
  private awaited: Set<NodeId> | undefined;
  /** Why the requests that begin now are refused, while a round ends because the clock has jumped again. */
  refusal: string | undefined;

  constructor(
    private readonly clock: Pick<Clock, "nowMs" | "wallMs">,
    private readonly limits: Pick<Limits, "clockSkewMsMax">,
    private readonly host: JumpRoundHost,
  ) {
    this.offsetMs = clock.wallMs() - clock.nowMs();
  }

  /** Whether a round runs, or is due. */
  get isPending(): boolean {
    if (this.awaited !== undefined) return true;
    const wallMs = this.clock.wallMs();
    if (isJustAfter(wallMs, this.steadyWallMs)) return false;
    if (this.isAcrossJump(wallMs, this.clock.nowMs())) return true;
    this.steadyWallMs = wallMs;
    return false;
  }

  /** Whether a jump lies between the last look at the clocks and the moment at which they showed these times. */
  isAcrossJump(wallMs: number, nowMs: number): boolean {
    return Math.abs(wallMs - nowMs - this.offsetMs) > this.limits.clockSkewMsMax;
  }

  /** Begins a round if the clock has jumped since the last call. */
  beginIfDue(): void {
    const formerMs = this.offsetMs;
    this.steadyWallMs = this.clock.wallMs();
    this.offsetMs = this.steadyWallMs - this.clock.nowMs();
    if (Math.abs(this.offsetMs - formerMs) <= this.limits.clockSkewMsMax) return;
    const { others, skew } = this.host;
    skew.onJumped();

    // The waiting requests have their expiry from a clock that no peer will ever confirm.
    this.refusal = "the clock of this node has jumped twice while the request waited: try again";
    this.stopWaiting();
    this.refusal = undefined;

    const awaited = new Set(others.filter((node) => this.host.isAlive(node)));
    if (awaited.size === 0) return;
    this.awaited = awaited;
    for (const node of [...awaited]) {
      this.host.ping(node, () => {
        this.beginIfDue();
        awaited.delete(node);
        if (this.awaited === awaited && (awaited.size === 0 || skew.refusal !== undefined)) this.stopWaiting();
      });
    }
  }

  /** Ends the round with the responses that have come. */
  stopWaiting(): void {
    if (this.awaited === undefined) return;
    this.awaited = undefined;
    this.host.onEnded();
  }
}
