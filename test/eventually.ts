/** Waits for a condition that other processes bring about, and leaves the processor to them meanwhile. */
import { setInterval } from "node:timers/promises";

const INTERVAL_MS = 20;

/** Throws at the deadline, and names the condition. */
export async function eventually(condition: () => boolean | Promise<boolean>, deadlineMs = 60_000): Promise<void> {
  const endMs = performance.now() + deadlineMs;
  for await (const _ of setInterval(INTERVAL_MS)) {
    if (await condition()) return;
    if (performance.now() > endMs) throw new Error(`still not so after ${deadlineMs} ms: ${condition}`);
  }
}
