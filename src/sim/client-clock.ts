/**
 * The clock of a simulated client. Like a real one (client/cluster/cluster-clock.ts), it copies the clock of a node and
 * counts on from there. So it is as wrong as that node was, also after the node has been set right.
 */
import { type Actor, CLOCKS_DIFFER_MS, type Stamp } from "../core/crdt/stamp.js";
import type { NodeId } from "../core/ports.js";
import type { Random } from "../util/seeded-random.js";
import type { ClockHistory } from "./clock-history.js";
import type { SimCluster } from "./sim-cluster.js";

/** A client keeps its copy for as long as a real one does by default. */
export const REFRESH_MS = 30_000;
const US_PER_MS = 1000;
/** The times of one actor rise, so a client takes a new actor after its clock has gone back by more than this. */
const RISING_US = 2 * CLOCKS_DIFFER_MS * US_PER_MS;

export class ClientClock {
  private offsetMs = 0;
  private copiedMs = Number.NEGATIVE_INFINITY;
  private last: Stamp | undefined;

  constructor(
    readonly cluster: SimCluster,
    private readonly random: Random,
    private readonly history: ClockHistory,
  ) {}

  copyFrom(node: NodeId): void {
    this.copiedMs = this.cluster.clock.wallMs();
    this.offsetMs = this.cluster.member(node).describe().clockMs - this.copiedMs;
  }

  /** What this clock makes of a true time. If the copy is old, the client first renews it at `node`. */
  timeUs(trueMs: number, node: NodeId): number {
    if (this.cluster.clock.wallMs() - this.copiedMs >= REFRESH_MS) this.copyFrom(node);
    return Math.floor((trueMs + this.offsetMs) * US_PER_MS);
  }

  nextStamp(node: NodeId): Stamp {
    const { last } = this;
    const timeUs = this.timeUs(this.cluster.clock.wallMs(), node);
    this.last =
      last !== undefined && last.timeUs < timeUs + RISING_US
        ? { timeUs: Math.max(timeUs, last.timeUs + 1), actor: last.actor }
        : { timeUs, actor: this.drawActor() };
    this.history.onClientStamp(this.last.timeUs / US_PER_MS);
    return this.last;
  }

  private drawActor(): Actor {
    return BigInt(1 + (this.random.u32() >>> 17) * 2 ** 32 + this.random.u32());
  }
}
