/**
 * During a standstill, the peers close their links to this node. Messages are lost until those are dialled again, so
 * the first requests would run into their timeouts, and writes would end with an unknown outcome. They wait instead
 * until each peer has responded to a ping. That includes the retries of the writes that were refused as late.
 */

import type { PeersApi } from "../../core/node/node-api.js";
import type { NodeId } from "../../core/ports.js";

/** A peer may have gone during the standstill. */
const WAIT_MS_MAX = 1000;
const PING_INTERVAL_MS = 50;

export class LinkWait {
  isPending = false;
  private readonly waiting: (() => void)[] = [];
  private timer: NodeJS.Timeout | undefined;

  constructor(
    private readonly self: NodeId,
    private readonly peers: PeersApi,
  ) {}

  onWake(): void {
    const silent = new Set(this.peers.members().flatMap(({ node, isUp }) => (isUp && node !== this.self ? node : [])));
    if (silent.size === 0) return;

    this.isPending = true;
    const untilMs = performance.now() + WAIT_MS_MAX;
    const look = () => {
      if (silent.size === 0 || performance.now() >= untilMs) return this.end();
      for (const node of silent) this.peers.ping(node, WAIT_MS_MAX, () => silent.delete(node));
      this.timer = setTimeout(look, PING_INTERVAL_MS).unref();
    };
    clearTimeout(this.timer);
    this.timer = setTimeout(look).unref();
  }

  /** Calls `begin` at the end of a wait that is pending. */
  add(begin: () => void): void {
    this.waiting.push(begin);
  }

  /** Also called when the node stops. */
  end(): void {
    clearTimeout(this.timer);
    this.isPending = false;
    for (const begin of this.waiting.splice(0)) begin();
  }
}
