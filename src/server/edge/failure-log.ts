/**
 * Logs requests that this node could not serve.
 *
 * The first failure is logged at once. Later ones are summed up once a minute, because a line for each would fill the
 * log when an operator needs it most. Internal errors are left out: each has a line of its own.
 */

import { PROBLEMS, type ProblemCode } from "../../api/problem.js";
import type { Log } from "../../core/ports.js";

const INTERVAL_MS = 60_000;

/** Whether a request failed because of the nodes. A 501 is not such a failure: no node has that function yet. */
export function isFaultOfNodes(result: string): boolean {
  if (result === "ok") return false;
  const status = PROBLEMS[result as ProblemCode]?.status ?? 0;
  return status >= 500 && status !== 501;
}

export class FailureLog {
  private readonly counts = new Map<string, number>();
  private timer: NodeJS.Timeout | undefined;

  constructor(private readonly log: Log) {}

  /** Takes the result of requests. Successes and mistakes of clients are no failures of the node. */
  add(result: string, times = 1): void {
    if (!isFaultOfNodes(result) || result === "internal") return;
    if (this.timer === undefined) {
      this.log.warn("a request failed; more failures are summed up once a minute", { code: result });
      this.timer = setInterval(() => this.sumUp(), INTERVAL_MS).unref();
      times--;
    }
    if (times > 0) this.counts.set(result, (this.counts.get(result) ?? 0) + times);
  }

  /** Logs the failures since the last summary, because no other one follows. */
  close(): void {
    if (this.counts.size > 0) this.sumUp();
    clearInterval(this.timer);
  }

  private sumUp(): void {
    if (this.counts.size === 0) {
      clearInterval(this.timer);
      this.timer = undefined;
      return;
    }
    const byCode = [...this.counts].sort(([, a], [, b]) => b - a);
    this.counts.clear();
    const failed = byCode.reduce((sum, [, count]) => sum + count, 0);
    const texts = byCode.map(([code, count]) => `${count} ${code}`);
    this.log.warn(`in the last minute ${failed} requests failed: ${texts.join(", ")}`, { failed });
  }
}
