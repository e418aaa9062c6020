/**
 * The limits that a test gives to the bench that it runs. A measurement has none, and so runs as production does.
 * They are in the environment, because the clients of some benches are processes of their own.
 */
import type { Limits } from "../../src/core/config/limits.js";

export function setLimitsFromTest(limits: Partial<Limits>): void {
  process.env.MURMUR_BENCH_LIMITS = JSON.stringify(limits);
}

export function limitsFromTest(): Partial<Limits> {
  return JSON.parse(process.env.MURMUR_BENCH_LIMITS ?? "{}");
}

/** A client waits as long as the nodes do. Outside tests this is undefined, which leaves the client its default. */
export function timeoutFromTest(): number | undefined {
  return limitsFromTest().requestDeadlineMs;
}
