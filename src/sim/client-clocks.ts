/**
 * The clocks of simulated clients. Like real ones (client/cluster/cluster-clock.ts), they copy the clock of a node and count on
 * from there. So they are as wrong as that node was, also after it has been set right.
 */
import type { Attempt } from "../core/coordinator/repeated-write.js";
import type { NodeId } from "../core/ports.js";
import type { SimCluster } from "./sim-cluster.js";

/** A client keeps its copy for as long as a real one does by default. */
export const REFRESH_MS = 30_000;
const US_PER_MS = 1000;

export class ClientClocks {
  /** Each client's clock minus the true time, and when it was copied. */
  private readonly copies = new Map<number, { readonly offsetMs: number; readonly atMs: number }>();

  constructor(private readonly cluster: SimCluster) {}

  /** What a client says to `node` of a call that began at the true time `begunMs`. */
  attemptOf(client: number, node: NodeId, begunMs: number, isRepeated: boolean): Attempt {
    const nowMs = this.cluster.clock.wallMs();
    const copy = this.copies.get(client);
    const isFresh = copy !== undefined && nowMs - copy.atMs < REFRESH_MS;
    const offsetMs = isFresh ? copy.offsetMs : this.copy(client, this.cluster.member(node).describe().clockMs);
    const begunUs = Math.floor((begunMs + offsetMs) * US_PER_MS);
    return isRepeated ? { begunUs, repeatedMs: nowMs - begunMs, role: "final" } : { begunUs, repeatedMs: undefined };
  }

  /** A response may have the node's time. Every second client ignores it, as those of earlier releases do. */
  onResponse(client: number, clockMs: number | undefined): void {
    if (clockMs !== undefined && client % 2 === 0) this.copy(client, clockMs);
  }

  private copy(client: number, clockMs: number): number {
    const atMs = this.cluster.clock.wallMs();
    this.copies.set(client, { offsetMs: clockMs - atMs, atMs });
    return clockMs - atMs;
  }
}
