/**
 * The room of background requests that may wait in the node's queue (core/queue/background-queue.ts). It is apart from
 * the room of normal requests, so that waiting work never causes one of them to be refused.
 */

import type { Socket } from "node:net";
import { performance } from "node:perf_hooks";
import type { Limits } from "../../core/config/limits.js";
import type { NodeApi } from "../../core/node/node-api.js";
import type { BackgroundRequest } from "../../core/queue/background-queue.js";

/** The share of `bodyBytesPendingMax` that waiting requests may have on top of it. */
const BYTES_SHARE = 0.5;

export class WaitingRoom {
  private readonly taken = new Map<BackgroundRequest, { readonly bytes: number; readonly requests: number }>();
  private readonly watched = new WeakSet<Socket>();
  private bytes = 0;
  private requests = 0;

  constructor(
    private readonly node: Pick<NodeApi, "endWait">,
    private readonly limits: Pick<Limits, "requestsPendingMax" | "bodyBytesPendingMax">,
  ) {}

  /** Returns false if the room is full. What one request takes adds up. */
  enter(request: BackgroundRequest, socket: Socket, bytes: number, requests: number): boolean {
    if (this.requests + requests > this.limits.requestsPendingMax) return false;
    if (this.bytes + bytes > BYTES_SHARE * this.limits.bodyBytesPendingMax) return false;
    const before = this.taken.get(request) ?? { bytes: 0, requests: 0 };
    this.taken.set(request, { bytes: before.bytes + bytes, requests: before.requests + requests });
    this.bytes += bytes;
    this.requests += requests;
    this.watch(socket);
    return true;
  }

  leave(request: BackgroundRequest): void {
    const taken = this.taken.get(request);
    if (taken === undefined) return;
    this.taken.delete(request);
    this.bytes -= taken.bytes;
    this.requests -= taken.requests;
  }

  /** A client that has left may repeat its write elsewhere and go on. The first attempt must not begin after that. */
  onClientLeft(request: BackgroundRequest): void {
    if (this.taken.has(request)) this.node.endWait(request);
  }

  endAllWaits(): void {
    for (const request of this.taken.keys()) this.node.endWait(request);
  }

  /** A connection stays open when its client has ended its side, so no response tells that the client has left. */
  private watch(socket: Socket): void {
    if (this.watched.has(socket)) return;
    this.watched.add(socket);
    socket.once("end", () => {
      for (const request of this.taken.keys()) if (request.caller === socket) this.onClientLeft(request);
    });
  }
}

/** Moves the start of a request by the time that it has waited of its own accord, which is no part of its latency. */
export function startAfterWait(startedMs: number, background: BackgroundRequest | undefined): number {
  return background === undefined ? startedMs : Math.min(performance.now(), startedMs + background.waitedMs);
}
