/**
 * What the wall clocks of the nodes have shown in a run. The checkers allow for a wrong clock only while it was wrong,
 * and by as much as it was. All times are true times, in milliseconds since 1970.
 */

import type { NodeId } from "../core/ports.js";
import type { RunTime } from "./checkers/registers.js";
import type { SimCluster } from "./sim-cluster.js";

/** A time in which a clock was ahead by the same amount, give or take `PRECISION_MS`. */
interface Span {
  readonly offsetMs: number;
  readonly fromMs: number;
  untilMs: number;
}

/** Clocks drift and are rounded, so a smaller change begins no new span. */
export const PRECISION_MS = 3;
/** Restarts in quick succession each put the stamps a little further ahead. */
const RESTARTS_AHEAD_MS = 300;

export class ClockHistory implements RunTime {
  /** How far the clock of a cluster's only member has ever jumped ahead. */
  private loneJumpMs = 0;
  private readonly spans = new Map<NodeId, Span[]>();
  private readonly setbacks: { readonly node: NodeId; readonly atMs: number; readonly isFar: boolean }[] = [];
  private readonly restartsMs: number[] = [];
  /** Each stamp of a client that was higher than all earlier ones. */
  private readonly clientStamps: { readonly atMs: number; readonly stampMs: number }[] = [];

  constructor(private readonly cluster: SimCluster) {}

  nowMs(): number {
    return this.cluster.clock.wallMs();
  }

  /** Sets the clock of a running node forward or back. */
  jump(node: NodeId, byMs: number): void {
    this.look();
    this.cluster.nodeClock(node).jump(byMs);
    this.afterChange(node);
    if (this.cluster.members.every((member) => member === node))
      this.loneJumpMs = Math.max(this.loneJumpMs, this.offsetMs(node));
  }

  /**
   * A new process has the clock of its machine again, and stamps above all that the last one may have used. Its stamps
   * may be ahead, unless it `hasWaited` for them to pass.
   */
  onRestart(node: NodeId, hasWaited: boolean): void {
    if (!hasWaited) this.restartsMs.push(this.nowMs());
    this.afterChange(node);
  }

  /** A client's copy of a clock stays ahead after that clock was set right, and the nodes follow its stamps. */
  onClientStamp(stampMs: number): void {
    if (stampMs > (this.clientStamps.at(-1)?.stampMs ?? 0)) this.clientStamps.push({ atMs: this.nowMs(), stampMs });
  }

  /** Notes what the clocks show. It must be called before a process ends. */
  look(): void {
    const nowMs = this.nowMs();
    for (const node of this.cluster.ids) {
      if (!this.cluster.runs(node)) continue;
      const offsetMs = this.cluster.nodeClock(node).wallMs() - nowMs;
      const spans = this.spansOf(node);
      const last = spans.at(-1);
      const fromMs = last?.untilMs ?? 0;
      if (last !== undefined) last.untilMs = nowMs;
      if (last === undefined || Math.abs(offsetMs - last.offsetMs) >= PRECISION_MS)
        spans.push({ offsetMs, fromMs, untilMs: nowMs });
    }
  }

  /** How far a node's clock is ahead, or was when the node last ran. */
  offsetMs(node: NodeId): number {
    this.look();
    return this.spansOf(node).at(-1)?.offsetMs ?? 0;
  }

  offMs(sinceMs: number): number {
    const { clockSkewMsMax } = this.cluster.config.limits;
    // A node whose clock is set back by less than the limit keeps the former time until its clock has caught up.
    const spans = this.all.filter(({ untilMs }) => untilMs + clockSkewMsMax >= sinceMs);
    return spans.reduce((most, { offsetMs }) => Math.max(most, Math.abs(offsetMs)), 0) + PRECISION_MS;
  }

  /**
   * How far the clock of a cluster's only member has been ahead since a time. "A single node goes on", and "if all clocks
   * jump", values expire early and for good (docs/guarantees.md).
   */
  loneLeadMs(sinceMs: number): number {
    return this.loneJumpMs === 0 ? 0 : Math.min(this.loneJumpMs, this.offMs(sinceMs));
  }

  latestStampMs(atMs: number): number {
    const { stampBoundStepMs, clockSkewMsMax } = this.cluster.config.limits;
    // The stored bound of a node's stamps is a step ahead (core/replica/hybrid-clock.ts).
    const leadMs = Math.min(stampBoundStepMs, clockSkewMsMax / 4) + RESTARTS_AHEAD_MS;
    const spans = this.all;
    const restartMs = this.restartsMs.findLast((each) => each <= atMs) ?? 0;
    const ofClientsMs = this.clientStamps.findLast((each) => each.atMs <= atMs)?.stampMs ?? 0;
    return Math.max(atMs, ofClientsMs, highestMs(spans, atMs), highestMs(spans, restartMs) + leadMs) + PRECISION_MS;
  }

  /** The first true time at which a node's clock has shown `shownMs`. It is infinite if none has. */
  firstShownMs(shownMs: number): number {
    const times = this.all.flatMap(({ offsetMs, fromMs, untilMs }) => {
      const atMs = shownMs - offsetMs;
      return atMs >= fromMs - PRECISION_MS && atMs <= untilMs + PRECISION_MS ? atMs : [];
    });
    return Math.min(...times);
  }

  /** Whether a node's clock has been stepped far from the true time, while all other clocks have always been right. */
  isSteppedAlone(node: NodeId): boolean {
    const { clockSkewMsMax } = this.cluster.config.limits;
    const isRight = ({ offsetMs }: Span) => Math.abs(offsetMs) <= clockSkewMsMax / 2;
    // A peer may have confirmed the clock while it was off by less.
    if (Math.abs(this.offsetMs(node)) <= 3 * clockSkewMsMax) return false;
    return [...this.spans].every(([other, spans]) => (other === node ? spans.slice(0, 1) : spans).every(isRight));
  }

  wasSetBack(node: NodeId, sinceMs: number): boolean {
    return this.setbacks.some((each) => each.node === node && each.atMs >= sinceMs);
  }

  /** When a node's clock last went so far back that its time for expiry followed; 0 if it never has. */
  wentFarBackMs(node: NodeId): number {
    return this.setbacks.findLast((each) => each.node === node && each.isFar)?.atMs ?? 0;
  }

  private afterChange(node: NodeId): void {
    const atMs = this.nowMs();
    const spans = this.spansOf(node);
    const beforeMs = spans.at(-1)?.offsetMs ?? 0;
    const offsetMs = this.offsetMs(node);
    const isFar = highestMs(spans, atMs) + PRECISION_MS - (atMs + offsetMs) > this.cluster.config.limits.clockSkewMsMax;
    if (offsetMs < beforeMs) this.setbacks.push({ node, atMs, isFar });
  }

  private get all(): Span[] {
    this.look();
    return ([] as Span[]).concat(...this.spans.values());
  }

  private spansOf(node: NodeId): Span[] {
    return this.spans.getOrInsert(node, []);
  }
}

/** The highest time that the clocks of these spans had shown by `atMs`. */
function highestMs(spans: readonly Span[], atMs: number): number {
  const shownIn = ({ fromMs, untilMs, offsetMs }: Span) => (fromMs > atMs ? 0 : Math.min(untilMs, atMs) + offsetMs);
  return spans.reduce((most, span) => Math.max(most, shownIn(span)), 0);
}
