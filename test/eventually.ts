/** How tests wait: for a condition and not for a time, and with a deadline that a busy machine does not reach. */
import { setImmediate, setTimeout } from "node:timers/promises";
import { inspect } from "node:util";

/** Only a test that fails waits this long. */
const DEADLINE_MS = 120_000;
/** What happens within this process mostly takes a few rounds of the event loop, so a wait begins without pauses. */
const EAGER_MS = 20;
/** After that a pause is this share of the time waited so far, which leaves the processor to those who do the work. */
const PAUSE_SHARE = 0.1;
const PAUSE_MS_MAX = 20;
const THINK_MS = 100;

/** Waits until a condition is true. At the deadline it throws, and names the condition. */
export function eventually(condition: () => boolean | Promise<boolean>, timeoutMs?: number): Promise<void>;
/** Asks again until an answer is accepted, and returns that answer. At the deadline it throws, and shows the last one. */
export function eventually<Answer>(
  ask: () => Answer | Promise<Answer>,
  isAccepted: (answer: Answer) => boolean,
): Promise<Answer>;
export async function eventually(
  ask: () => unknown,
  checkOrDeadline: ((answer: unknown) => boolean) | number = DEADLINE_MS,
): Promise<unknown> {
  const isCondition = typeof checkOrDeadline === "number";
  const isAccepted = isCondition ? Boolean : checkOrDeadline;
  const timeoutMs = isCondition ? checkOrDeadline : DEADLINE_MS;
  const startedMs = performance.now();
  for (;;) {
    // Read before asking, so that a stall of this process is always followed by one more try.
    const waitedMs = performance.now() - startedMs;
    const answer = await ask();
    if (isAccepted(answer)) return answer;
    if (waitedMs > timeoutMs) {
      const what = isCondition ? `${ask}` : `${isAccepted}; the last answer was ${inspect(answer)}`;
      throw new Error(`still not so after ${timeoutMs} ms: ${what}`);
    }
    await (waitedMs < EAGER_MS ? setImmediate() : setTimeout(Math.min(PAUSE_MS_MAX, waitedMs * PAUSE_SHARE)));
  }
}

/**
 * The pause between two rounds of a load that runs in the background. Without it the load takes all CPU time, also that
 * of the nodes whose start or whose transfers its test is waiting for.
 */
export function thinkTime(): Promise<void> {
  return setTimeout(THINK_MS);
}

/**
 * Ends a loop that does work of its own, such as requests or steps of a simulation, if its condition stays true:
 * `for (const deadline = new Deadline(); condition; deadline.check())`.
 */
export class Deadline {
  private readonly startedMs = performance.now();

  check(): void {
    if (performance.now() - this.startedMs > DEADLINE_MS)
      throw new Error(`the loop still runs after ${DEADLINE_MS} ms`);
  }
}
