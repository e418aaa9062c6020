/**
 * Whether background work has clients to yield to. A node is *busy* if it or a peer has lately coordinated a normal
 * request. Peers count because this node's replica serves their clients too, and they say so in pings and pongs.
 */

import type { Limits } from "../config/limits.js";
import type { Clock, NodeId } from "../ports.js";

/** A light load has no request under way at most instants, so a request counts for this long. */
export const LATELY_MS = 2000;
/** Peers are pinged in a shuffled order, so two pings of one peer can be two rounds apart. */
const REPORT_ROUNDS = 2;

export class ClientActivity {
  private ownUntilMs = Number.NEGATIVE_INFINITY;
  private peersUntilMs = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly clock: Pick<Clock, "nowMs">,
    private readonly limits: Pick<Limits, "pingIntervalMs" | "probedPeersMax">,
    private readonly others: readonly NodeId[],
  ) {}

  onNormalRequest(): void {
    this.ownUntilMs = this.clock.nowMs() + LATELY_MS;
  }

  onPeerHasClients(): void {
    const { pingIntervalMs, probedPeersMax } = this.limits;
    const roundMs = pingIntervalMs * Math.ceil(this.others.length / probedPeersMax);
    this.peersUntilMs = this.clock.nowMs() + REPORT_ROUNDS * roundMs;
  }

  /** What this node tells its peers. If it passed on their reports, two nodes would keep each other busy for ever. */
  get hasClients(): boolean {
    return this.clock.nowMs() < this.ownUntilMs;
  }

  get isBusy(): boolean {
    return this.clock.nowMs() < Math.max(this.ownUntilMs, this.peersUntilMs);
  }
}
