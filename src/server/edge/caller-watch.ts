/**
 * Tells whether the caller of a destructive request may have given it up. Such a request can wait in a socket or a
 * queue for any time, and would then destroy what its caller has made since. No clock of a caller is trusted for this.
 */

import type { Socket } from "node:net";
import { Problem } from "../../api/problem.js";
import type { Epoch } from "../../core/node/late-writes.js";
import type { Edge } from "./edge.js";

export const STOOD_STILL = "this node has stood still, so the caller may have given up this request long ago";

export const AFTER_STANDSTILL: Problem = mayBeLate(STOOD_STILL).withHeaders(["Retry-After", "1"]);

/** Returns why a request must not destroy anything any more, or undefined while its caller seems to wait. */
export type CallerWatch = () => Problem | undefined;

/** `timeoutMs` is the time by the nodes' clocks at which the caller gives up, if it has said so. */
export function watchCaller(
  edge: Pick<Edge, "lateWrites" | "wallMs" | "node">,
  { socket, epoch }: { readonly socket: Socket; readonly epoch: Epoch },
  timeoutMs?: number,
): CallerWatch {
  return () => {
    // A caller that has only ended its side may still read, but looks the same as one that has left.
    if (socket.destroyed || socket.readableEnded) return mayBeLate("the caller has ended its connection");
    if (timeoutMs === undefined) return edge.lateWrites.hasStoodStillSince(epoch) ? AFTER_STANDSTILL : undefined;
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
