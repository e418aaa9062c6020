/**
 * Repeats an optimistic change of agreed keys whose conditional write has lost to another node's change.
 */
import { setTimeout as pause } from "node:timers/promises";
import type { KeyTurn } from "./key-turns.js";

/** How a protocol's errors express conflicts. */
export interface ConflictErrors {
  isConflict(thrown: unknown): boolean;
  /** Makes what is thrown if the change has lost until its deadline. */
  lastingConflict(): unknown;
}

interface ConflictRetries {
  readonly turn: KeyTurn;
  readonly timeoutMs: number;
  /** The longest pause before the first retry. It grows with each try, up to `GROWTH_MAX` times. */
  readonly pauseMs: number;
  readonly errors: ConflictErrors;
}

const GROWTH_MAX = 8;

export async function retryConflicts<Result>(
  { turn, timeoutMs, pauseMs, errors }: ConflictRetries,
  tryOnce: () => Promise<Result>,
): Promise<Result> {
  const untilMs = performance.now() + timeoutMs;
  try {
    for (let tries = 1; ; tries++) {
      await turn.wait(tries > 1);
      try {
        return await tryOnce();
      } catch (thrown) {
        if (!errors.isConflict(thrown)) throw thrown;
        if (performance.now() > untilMs) throw errors.lastingConflict();
        await pause(Math.random() * pauseMs * Math.min(tries, GROWTH_MAX));
      }
    }
  } finally {
    turn.end();
  }
}
