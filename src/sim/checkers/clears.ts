/**
 * The checker of clears. To each cell in its range a clear is a delete, so the checker of registers (registers.ts) notices a cleared
 * value that comes back, and a cell that is lost although no clear covers it. This file adds the two promises about stamps:
 *
 * - A clear is stamped above every cell that the majority which it asks must know of.
 * - A put that begins after the clear was acknowledged is stamped above it, at any level.
 */

import type { Level } from "../../core/config/limits.js";
import type { WriteOutcome } from "../../core/coordinator/coordinator.js";
import { lastStampOf } from "../../core/crdt/causal-context.js";
import { compareStamps, type Stamp } from "../../core/crdt/stamp.js";
import type { NodeId } from "../../core/ports.js";
import { jumpsMs } from "../invariants.js";
import { LOSING_KINDS } from "../script/draw-faults.js";
import type { Script } from "../script/script.js";
import type { SimCluster } from "../sim-cluster.js";
import type { Checker } from "./registers.js";

/** An acknowledged clear. */
interface Cleared {
  readonly cells: readonly number[];
  readonly stamp: Stamp;
  /** The members whose clocks the clear had to wait for. */
  readonly awaited: readonly NodeId[];
}

export class ClearChecker {
  private readonly acknowledged: Cleared[] = [];
  /** Whether clocks differ so much that some stamps may not be trusted. A clear does not cover those. */
  private readonly hasInsaneStamps: boolean;
  /** Whether a node may forget that it has raised its clock, or its wall clock may go back. */
  private readonly mayFallBehind: boolean;
  private readonly areClocksExact: boolean;

  constructor(
    script: Script,
    private readonly cluster: SimCluster,
    private readonly checker: Checker,
  ) {
    const offsetsMs = script.shape.clocks.map(({ offsetMs }) => offsetMs);
    const spreadMs = Math.max(...offsetsMs) - Math.min(...offsetsMs) + jumpsMs(script);
    this.hasInsaneStamps = spreadMs > cluster.config.limits.clockSkewMsMax / 2;
    this.mayFallBehind = jumpsMs(script) > 0 || script.swarm.some((kind) => LOSING_KINDS.includes(kind));
    this.areClocksExact = script.shape.clocks.every(({ offsetMs, driftPpm }) => offsetMs === 0 && driftPpm === 0);
  }

  /** Begins a clear of these cells through a node. The result is to be called with the outcome. */
  begin(cells: readonly number[], name: string, node: NodeId, level: Level): (outcome: WriteOutcome) => void {
    const { checker, cluster } = this;
    const member = cluster.member(node);
    const datacenter = member.ring.datacenterOf(node);
    const asked = level === "LOCAL_ONE" || level === "LOCAL_QUORUM" ? "LOCAL_QUORUM" : "QUORUM";
    for (const cell of cells) checker.cleared.add(cell);
    const begun = cells.map((cell) => ({
      ticket: checker.begin(cell, `${name} cell ${cell}`, level, datacenter),
      before: checker.begin(cell, `${name} cell ${cell}`, asked, datacenter),
      vanishing: checker.onVanish(cell, cluster.clock.wallMs()),
    }));
    // A node takes a clock that it has never measured for right.
    const isKnown = (other: NodeId) => this.areClocksExact || member.opinionOf(other).clockOffsetMs !== undefined;
    const awaited = member.ring.members.map(({ id }) => id).filter(isKnown);
    return (outcome) => {
      const stamp = outcome.ok ? lastStampOf(outcome.context) : undefined;
      if (stamp !== undefined) this.acknowledged.push({ cells, stamp, awaited });
      for (const { ticket, before, vanishing } of begun) {
        if (stamp !== undefined) {
          vanishing.stamp = stamp;
          checker.onCleared(ticket, stamp, this.hasInsaneStamps ? undefined : before);
        } else if (outcome.ok || !outcome.failure.mayHaveApplied) checker.onRefused(ticket.key, undefined, vanishing);
      }
    };
  }

  /** Begins a put of a cell through a node. The result is to be called with the stamp of the acknowledged put. */
  beginPut(cell: number, name: string, node: NodeId): (stamp: Stamp | undefined) => void {
    const earlier = this.acknowledged.filter(({ cells, awaited }) => cells.includes(cell) && awaited.includes(node));
    return (stamp) => {
      if (stamp === undefined || earlier.length === 0 || this.mayFallBehind || this.hasInsaneStamps) return;
      // A put that was repeated, or seems late, has the time of its client and not that of the node.
      if (BigInt(`0x${this.cluster.member(node).describe().incarnation}`) !== stamp.actor) return;
      // Nodes measure each other's clocks over the network, which may be slower in one direction.
      const errorUs = this.areClocksExact ? 0 : this.cluster.config.limits.pingIntervalMs * 1000;
      const atBest = { ...stamp, timeUs: stamp.timeUs + errorUs };
      if (earlier.some((clear) => compareStamps(atBest, clear.stamp) <= 0))
        this.checker.violations.push(`${name}: acknowledged below a clear that had ended before it began`);
    };
  }
}
