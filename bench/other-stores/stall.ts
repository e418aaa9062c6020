/** A node of any store that stands still for a part of each second, as with `murmur bench --fault stall`. */
import { setTimeout as sleep } from "node:timers/promises";

export const STALL_MS = 150;
const PERIOD_MS = 1000;

/** Stalls the process once a second until `work` has ended. The process runs again when this resolves. */
export async function stalling<Result>(pid: number, work: Promise<Result>): Promise<Result> {
  const end = new AbortController();
  const wait = (durationMs: number) => sleep(durationMs, true, { signal: end.signal }).catch(() => false);
  const stalls = async () => {
    // Each stall lies in the middle of its second, so that a round has only whole ones.
    for (let gapMs = (PERIOD_MS - STALL_MS) / 2; await wait(gapMs); gapMs = PERIOD_MS - STALL_MS) {
      process.kill(pid, "SIGSTOP");
      await wait(STALL_MS);
      process.kill(pid, "SIGCONT");
    }
  };
  const [result] = await Promise.all([work.finally(() => end.abort()), stalls()]);
  return result;
}
