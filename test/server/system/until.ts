/**
 * Waits until a condition is true. It does not sleep, but checks the condition after every round of the event loop. At
 * the deadline it throws, and names the condition.
 */
import { setImmediate } from "node:timers/promises";

const DEADLINE_MS = 8000;

export async function until(condition: () => boolean): Promise<void> {
  const endMs = performance.now() + DEADLINE_MS;
  while (!condition()) {
    if (performance.now() > endMs) throw new Error(`still not so after ${DEADLINE_MS} ms: ${condition}`);
    await setImmediate();
  }
}
