/**
 * Tells whether the caller of a destructive request may have given it up. Such a request can wait in a socket or a
 * queue for any time, and would then destroy what its caller has made since. No clock of a caller is trusted for this.
 */

import type { Socket } from "node:net";
import { Problem } from "../../api/problem.js";
import type { Limits } from "../../core/config/limits.js";
import type { Edge } from "./edge.js";

/** A node that goes on after a standstill has read what has waited in its sockets within this time. */
const CATCH_UP_MS = 1000;

/** Notices the times in which this process stood still for so long that its peers take it for down. */
export class StandstillWatch {
  private lastBeatMs = performance.now();
  private lastEndMs = Number.NEGATIVE_INFINITY;

  constructor(private readonly limits: Pick<Limits, "peerSilenceMsMax">) {}

  /** Called by a timer, many times a second. */
  beat(nowMs: number): void {
    if (nowMs - this.lastBeatMs > this.limits.peerSilenceMsMax) this.lastEndMs = nowMs;
    this.lastBeatMs = nowMs;
  }

  /** Whether a request that was read at `readMs`, by `performance.now()`, may have waited through a standstill. */
  mayHaveDelayed(readMs: number): boolean {
    // After a standstill, a request may come before the timer does.
    this.beat(performance.now());
    return this.lastEndMs > readMs - CATCH_UP_MS;
  }
}

export const STOOD_STILL = "this node has stood still, so the caller may have given up this request long ago";

const AFTER_STANDSTILL = mayBeLate(STOOD_STILL).withHeaders(["Retry-After", String(CATCH_UP_MS / 1000)]);

/** Returns why a request must not destroy anything any more, or undefined while its caller seems to wait. */
export type CallerWatch = () => Problem | undefined;

/** `timeoutMs` is the time by the nodes' clocks at which the caller gives up, if it has said so. */
export function watchCaller(
  edge: Pick<Edge, "standstills" | "wallMs" | "node">,
  { socket }: { readonly socket: Socket },
  timeoutMs?: number,
): CallerWatch {
  const readMs = performance.now();
  return () => {
    // A caller that has only ended its side may still read, but looks the same as one that has left.
    if (socket.destroyed || socket.readableEnded) return mayBeLate("the caller has ended its connection");
    if (timeoutMs === undefined) return edge.standstills.mayHaveDelayed(readMs) ? AFTER_STANDSTILL : undefined;
    const lateMs = Math.round(edge.wallMs() - timeoutMs);
    return lateMs > 0
      ? mayBeLate(`the deadline has passed ${lateMs} ms ago by the clock of ${edge.node.self}`)
      : undefined;
  };
}

/** The refusal of a request that may be late. Clients repeat it by themselves, which shows that they still mean it. */
export function mayBeLate(reason: string): Problem {
  return new Problem("unavailable", `${reason}; nothing was done, so send the request again if you still mean it`);
}
