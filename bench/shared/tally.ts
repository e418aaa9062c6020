/** Counts the calls of a load, and measures the time and the CPU time of this process from the tally's creation on. */
import { Histogram } from "../../src/testing/load/report.js";
import type { LoadReport } from "../other-stores/load.js";

export class Tally {
  answers = 0;
  private failures = 0;
  private complaint: string | undefined;
  private readonly took = new Histogram();
  private readonly cpuBefore = process.cpuUsage();
  private readonly beginMs = performance.now();

  /** Counts a call and its latency even if it fails, because a call that has timed out belongs to the tail. */
  async count(call: () => Promise<unknown>, dueMs: number = performance.now()): Promise<void> {
    try {
      await call();
      this.answers++;
    } catch (error) {
      this.fail(error);
    }
    this.took.record(performance.now() - dueMs);
  }

  /** Counts a call and its latency if it succeeds, and otherwise rejects. */
  async time<Result>(call: () => Promise<Result>): Promise<Result> {
    const sentMs = performance.now();
    const result = await call();
    this.took.record(performance.now() - sentMs);
    this.answers++;
    return result;
  }

  fail(error: unknown): void {
    this.failures++;
    this.complaint = String(error);
  }

  report(): LoadReport {
    const { answers, failures, complaint } = this;
    const seconds = (performance.now() - this.beginMs) / 1000;
    const { user, system } = process.cpuUsage(this.cpuBefore);
    return { answers, failures, complaint, seconds, tookMs: this.took.toCounts(), cpuMicros: user + system };
  }
}
