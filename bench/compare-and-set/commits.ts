/** A closed loop of calls that may conflict with each other, and run several times before they commit. */
import { setImmediate as nextTurn } from "node:timers/promises";
import { Histogram } from "../../src/testing/load/report.js";
import type { LoadReport } from "../other-stores/load.js";

/** Resolves when it has committed. If it can run several times, it calls `onRun` in each run. */
export type Call = (onRun: () => void) => Promise<unknown>;

const ROUND_IS_OVER = new Error("the round is over");

/**
 * Repeats each call for `lastingMs`. A round without a commit goes on until it has one, or `lastingMsMax` has passed.
 *
 * Commits after the end do not count, because they have ever fewer rivals. Failures after the end do.
 */
export async function commits(
  calls: readonly Call[],
  lastingMs: number,
  lastingMsMax: number,
  nowMs: () => number = () => performance.now(),
): Promise<LoadReport> {
  const took = new Histogram();
  const counts = { failures: 0, unknownOutcomes: 0, runs: 0 };
  let complaint: string | undefined;
  const cpuBefore = process.cpuUsage();
  const beganMs = nowMs();
  let endsMs = beganMs + Math.max(lastingMs, lastingMsMax);
  const onRun = () => {
    if (nowMs() >= endsMs) throw ROUND_IS_OVER;
    counts.runs++;
  };
  const loop = async (call: Call) => {
    for (let askedMs = beganMs; askedMs < endsMs; askedMs = nowMs()) {
      try {
        await call(onRun);
        if (nowMs() > endsMs) return;
        took.record(nowMs() - askedMs);
        if (took.count === 1) endsMs = Math.max(beganMs + lastingMs, nowMs());
      } catch (error) {
        if (error === ROUND_IS_OVER) return;
        counts.failures++;
        // The errors of another build are no instances of our MurmurError.
        if ((error as { mayHaveApplied?: boolean }).mayHaveApplied) counts.unknownOutcomes++;
        complaint = String(error);
        // A call may fail without any waiting, and then the others would never run.
        await nextTurn();
      }
    }
  };
  await Promise.all(calls.map(loop));
  const { user, system } = process.cpuUsage(cpuBefore);
  const seconds = (endsMs - beganMs) / 1000;
  return { ...counts, answers: took.count, complaint, seconds, tookMs: took.toCounts(), cpuMicros: user + system };
}
