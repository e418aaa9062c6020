/**
 * Repeats an optimistic change of agreed keys whose conditional write has lost to another node's change.
 */
import { setTimeout as pause } from "node:timers/promises";
import type { KeyTurn } from "./key-turns.js";
import { FailureRefusal } from "./node-requests.js";
import { Refusal } from "./reply.js";

interface ConflictRetries {
  readonly turn: KeyTurn;
  readonly deadlineMs: number;
  /** The longest pause before the first retry. It grows with each try, up to `GROWTH_MAX` times. */
  readonly pauseMs: number;
  readonly what: "this key" | "these keys";
}

const GROWTH_MAX = 8;

export async function retryConflicts<Result>(
  { turn, deadlineMs, pauseMs, what }: ConflictRetries,
  tryOnce: () => Promise<Result>,
): Promise<Result> {
  const untilMs = performance.now() + deadlineMs;
  try {
    for (let tries = 1; ; tries++) {
      await turn.wait(tries > 1);
      try {
        return await tryOnce();
      } catch (thrown) {
        if (!(thrown instanceof FailureRefusal && thrown.failure.kind === "unmet")) throw thrown;
        if (performance.now() > untilMs) throw new Refusal(`TRYAGAIN others changed ${what} all the time`);
        await pause(Math.random() * pauseMs * Math.min(tries, GROWTH_MAX));
      }
    }
  } finally {
    turn.end();
  }
}
