/**
 * The checker of clears. To each cell in its range a clear is a delete, so the checker of registers (registers.ts) notices a cleared
 * value that comes back, and a cell that is lost although no clear covers it. This file adds the two promises about stamps:
 *
 * - A clear is stamped above every cell that the majority which it asks must know of.
 * - A put that begins after the clear was acknowledged is stamped above it, at any level.
 */

import type { Level } from "../../core/config/limits.js";
import type { WriteOutcome } from "../../core/coordinator/requests.js";
import { lastStampOf } from "../../core/crdt/causal-context.js";
import { compareStamps, type Stamp } from "../../core/crdt/stamp.js";
import type { NodeId } from "../../core/ports.js";
import { skewMsMax } from "../../core/replica/entry-age.js";
import { REFRESH_MS } from "../client-clock.js";
import { type ClockHistory, PRECISION_MS } from "../clock-history.js";
import type { LossHistory } from "../loss-history.js";
import type { SimCluster } from "../sim-cluster.js";
import type { Checker, OperationStart } from "./registers.js";

/** An acknowledged clear. */
interface Cleared {
  readonly cells: readonly number[];
  readonly stamp: Stamp;
  readonly begunMs: number;
  readonly endedMs: number;
  /** For each member, by how much its clock was further behind than the clear's node knew. */
  readonly unknownLagsMs: ReadonlyMap<NodeId, number>;
}

export class ClearChecker {
  private readonly acknowledged: Cleared[] = [];

  constructor(
    private readonly cluster: SimCluster,
    private readonly checker: Checker,
    private readonly clocks: ClockHistory,
    private readonly losses: LossHistory,
  ) {}

  /** Begins a clear of these cells through a node. The result is to be called with the outcome. */
  begin(cells: readonly number[], name: string, node: NodeId, level: Level): (outcome: WriteOutcome) => void {
    const { checker, cluster } = this;
    const member = cluster.member(node);
    const datacenter = member.ring.datacenterOf(node);
    const asked = level === "LOCAL_ONE" || level === "LOCAL_QUORUM" ? "LOCAL_QUORUM" : "QUORUM";
    for (const cell of cells) checker.cleared.add(cell);
    const begun = cells.map((cell) => ({
      opStart: checker.begin(cell, `${name} cell ${cell}`, level, datacenter),
      before: checker.begin(cell, `${name} cell ${cell}`, asked, datacenter),
      vanishing: checker.onVanish(cell, cluster.clock.wallMs()),
    }));
    const begunMs = cluster.clock.wallMs();
    const lagsMs = member.ring.members.map(({ id }) => [id, this.unknownLagMs(node, id)] as const);
    return (outcome) => {
      const stamp = outcome.ok ? lastStampOf(outcome.context) : undefined;
      if (stamp !== undefined) {
        const unknownLagsMs = new Map(lagsMs.map(([id, lagMs]) => [id, Math.max(lagMs, this.unknownLagMs(node, id))]));
        this.acknowledged.push({ cells, stamp, begunMs, endedMs: cluster.clock.wallMs(), unknownLagsMs });
      }
      const trustedUs = (begunMs - this.clocks.offMs(begunMs) + skewMsMax(cluster.config.limits)) * 1000;
      for (const { opStart, before, vanishing } of begun) {
        if (stamp !== undefined) {
          vanishing.stamp = stamp;
          checker.onCleared(opStart, stamp, before, trustedUs);
        } else if (outcome.ok || !outcome.failure.mayHaveApplied) checker.onRefused(opStart.key, undefined, vanishing);
      }
    };
  }

  /** Checks the stamp of a put that a node has acknowledged. */
  onPut({ key, name, atMs, isRetry }: OperationStart, node: NodeId, stamp: Stamp): void {
    const { cluster, checker } = this;
    const earlier = this.acknowledged.filter(({ cells, endedMs }) => endedMs < atMs && cells.includes(key));
    if (earlier.length === 0) return;
    const isByNode = BigInt(`0x${cluster.member(node).describe().incarnation}`) === stamp.actor;
    // A put may be cleared if "its timestamp is from a clock that is behind" (docs/guarantees.md). A clear waits for
    // the clocks of the nodes, but not for the copies that clients have made of them earlier.
    const clockUs = (atMs - this.clocks.offMs(isByNode ? atMs : atMs - REFRESH_MS)) * 1000;
    const isExcused = (clear: Cleared) =>
      clockUs <= clear.stamp.timeUs && (!isByNode || this.mayBeBehind(node, clear, stamp));
    const binding = earlier.filter((clear) => !isExcused(clear));
    checker.checks.count(isRetry ? "retryAfterClear" : "putAfterClear", binding.length < earlier.length);
    if (binding.some((clear) => compareStamps(stamp, clear.stamp) <= 0))
      checker.violations.push(`${name}: acknowledged below a clear that had ended before it began`);
  }

  /** Whether a node may have been behind a clear without the clear knowing it, when it made this stamp. */
  private mayBeBehind(node: NodeId, clear: Cleared, stamp: Stamp): boolean {
    const hasForgotten = this.losses.since(clear.begunMs).some((loss) => loss.node === node);
    if (hasForgotten || this.clocks.wasSetBack(node, clear.begunMs)) return true;
    const lagMs = clear.unknownLagsMs.get(node) ?? Number.POSITIVE_INFINITY;
    return Math.abs(clear.stamp.timeUs - stamp.timeUs) < lagMs * 1000;
  }

  /** A node takes a clock that it has never measured for right, and does not wait for one that is beyond the limit. */
  private unknownLagMs(node: NodeId, other: NodeId): number {
    const { cluster, clocks } = this;
    const lagMs = clocks.offsetMs(node) - clocks.offsetMs(other);
    const measuredMs = -(cluster.member(node).opinionOf(other).clockOffsetMs ?? 0);
    const knownMs = measuredMs > cluster.config.limits.clockSkewMsMax ? 0 : Math.max(0, measuredMs);
    return lagMs === 0 ? 0 : lagMs - knownMs + 2 * PRECISION_MS;
  }
}
