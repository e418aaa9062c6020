/**
 * Hedging: if a replica takes longer than usual, a read asks a spare replica too, and the first response counts (Dean
 * and Barroso, The Tail at Scale, 2013). replica-latency.ts measures what is usual, and core/config/hedge-policy.ts
 * turns that into a delay.
 *
 * Each missing response gets one spare, within a budget. While the coordinator's own event loop lags, the hedge is
 * postponed, because the response may lie unread in a socket. The delay is a few times the lag at most, or a slow
 * machine would never hedge.
 *
 * The two requests are tied: when the read has its result, the request that is still open is cancelled. A replica that
 * finds the cancellation in its queue skips the work (rpc.ts). So it costs little to ask the spare early.
 */

import type { Hedge } from "../config/cluster.js";
import { hedgeAfterMs } from "../config/hedge-policy.js";
import type { NodeId } from "../ports.js";
import type { CoordinatorDeps } from "./deps.js";
import type { ReplicaCalls } from "./replica-calls.js";

/** A spare replica, and the late one that it may replace. */
interface Hedged {
  readonly spare: NodeId;
  readonly late: NodeId;
}

interface HedgesHost {
  /** A replica that can respond in place of `late`; undefined when none is left. */
  spareFor(late: NodeId): NodeId | undefined;
  askSpare(spare: NodeId): void;
}

/** The hedged requests of one read. `QuorumRequest` calls `watch` for each replica that it asks. */
export class Hedges {
  private readonly sent: Hedged[] = [];
  private wasRefused = false;
  private wasPostponed = false;

  constructor(
    private readonly deps: Pick<CoordinatorDeps, "self" | "clock" | "meter" | "latencies" | "replicaLag" | "budget">,
    private readonly calls: ReplicaCalls,
    private readonly hedge: Hedge,
    private readonly host: HedgesHost,
  ) {
    deps.budget.earn(hedge.budgetPercent);
  }

  /**
   * Starts the hedge timer for the call to a replica. All first calls must have been sent, or the spare could be a
   * replica that is about to be asked anyway.
   */
  watch(node: NodeId): void {
    const { self, clock, latencies, replicaLag } = this.deps;
    // A disk that is slow to write may be slow to read too.
    if (node === self && !replicaLag.limps(self, clock.nowMs())) return;
    latencies.onChosen(node, clock.nowMs());
    const delayMs = hedgeAfterMs(this.hedge.after, (share) => latencies.usualMs(node, share, clock.nowMs()));

    if (delayMs === undefined) return;
    if (delayMs > 0) this.wait(node, delayMs);
    else if (this.sent.length === 0) this.send(node);
  }

  /** Counts which spares have won, and cancels the calls that the finished read no longer needs. */
  finish(hasResponse: boolean): void {
    for (const { spare, late } of this.sent) {
      const hasWon = hasResponse && this.calls.hasResponded(spare) && !this.calls.hasResponded(late);
      this.count(hasWon ? "won" : "wasted");
      if (!hasResponse) continue;
      this.calls.cancelRequest(late);
      this.calls.cancelRequest(spare);
    }
  }

  /**
   * Notes that a replica found the cancellation before it had begun the request. No work was done twice, so the
   * request's token returns to the budget.
   */
  onCancelled(): void {
    this.count("cancelled");
    this.deps.budget.earn(100);
  }

  private wait(node: NodeId, delayMs: number): void {
    const { clock } = this.deps;
    const dueMs = clock.nowMs() + delayMs;
    this.calls.after(delayMs, () => {
      if (this.calls.hasResponded(node)) return;

      const isLagging = clock.nowMs() - dueMs > delayMs;
      if (isLagging && !this.wasPostponed) {
        this.count("postponed");
        this.wasPostponed = true;
        this.wait(node, delayMs);
      }
      // The wait doubles, so there are few tries for a token, and a lag that lasts is soon shorter than the wait.
      else if (isLagging || !this.send(node)) this.wait(node, 2 * delayMs);
    });
  }

  /** Asks a spare in place of a late replica, if one is left. Returns false if the budget is spent. */
  private send(late: NodeId): boolean {
    const spare = this.host.spareFor(late);
    if (spare === undefined) return true;

    if (!this.admitSpareFor(late)) {
      if (!this.wasRefused) this.count("refused");
      this.wasRefused = true;
      return false;
    }

    this.count("sent");
    this.sent.push({ spare, late });
    this.host.askSpare(spare);
    return true;
  }

  /**
   * Takes a token if one is needed. A silent replica is replaced even when none is left: only new reads earn tokens,
   * and no new reads come while all callers wait for a replica that has died.
   */
  private admitSpareFor(late: NodeId): boolean {
    const { budget, clock, latencies } = this.deps;
    return !this.isBudgeted || budget.spend() || latencies.isSilent(late, clock.nowMs());
  }

  /** Whether hedges are paid from the budget. Those of the policy `always` are not. */
  private get isBudgeted(): boolean {
    return this.hedge.after.kind !== "always" && this.hedge.after.kind !== "never";
  }

  private count(outcome: "sent" | "won" | "wasted" | "cancelled" | "refused" | "postponed"): void {
    this.deps.meter.count("murmur_hedges_total", { outcome });
  }
}
