/**
 * What a node counts for INFO and CLIENT LIST, from its start on.
 */
import { type CommandStep, READS } from "./command.js";
import type { Draft } from "./draft.js";
import type { Session } from "./session.js";

export class Statistics {
  /** The sessions of all open connections. */
  readonly sessions = new Set<Session>();
  connections = 0;
  commands = 0;
  errors = 0;
  inputBytes = 0;
  outputBytes = 0;
  /** The reads that have found their key, and those that have not. */
  hits = 0;
  misses = 0;
  /** How often each command was served, and the time from its beginning to its reply, by its name. */
  readonly byCommand = new Map<string, { calls: number; totalMs: number }>();

  /** Counts the reads among the steps that have run on a draft. */
  countReads(steps: readonly CommandStep[], { value }: Draft): void {
    for (const { use } of steps) {
      if (use !== READS) continue;
      if (value === undefined) this.misses++;
      else this.hits++;
    }
  }

  countResponse(name: string, durationMs: number): void {
    const known = this.byCommand.get(name);
    if (known === undefined) this.byCommand.set(name, { calls: 1, totalMs: durationMs });
    else {
      known.calls++;
      known.totalMs += durationMs;
    }
  }
}
