/** Collects the figures of a long bench, so that neither a failure nor an interruption loses those that are there. */
import { setTimeout as sleep } from "node:timers/promises";
import { Missing } from "../other-stores/store.js";
import { wasInterrupted } from "./closing.js";
import type { BenchOptions, Result, Table } from "./report.js";

const FILL_TRIES = 8;
const FILL_PAUSE_MS = 500;

export class Findings {
  private readonly tables: Table[] = [];
  private readonly notes: string[] = [];
  private hasFailed = false;

  constructor(
    private readonly name: string,
    private readonly options: BenchOptions,
  ) {}

  /** Prints a finished table. The picture shows the first table, unless a later one `isPictured`. */
  add(table: Table, { isPictured = false } = {}): void {
    this.tables.splice(isPictured ? 0 : this.tables.length, 0, table);
    this.options.onStep?.({ ...table, name: this.name, command: this.command, notes: [] });
  }

  note(...notes: string[]): void {
    this.notes.push(...notes);
  }

  /** Runs a step. If it fails, a note says why, and the result is undefined. In tests the failure is thrown. */
  async attempt<Outcome>(step: string, work: () => Promise<Outcome>): Promise<Outcome | undefined> {
    try {
      return await work();
    } catch (error) {
      if (this.options.tiny === true || wasInterrupted()) throw error;
      const isMissing = error instanceof Missing;
      const note = isMissing ? `Without ${step}: ${error.message}` : `FAILED: ${step}: ${error}`;
      this.hasFailed ||= !isMissing;
      this.note(note);
      this.options.onProgress?.(note);
      return undefined;
    }
  }

  /** Measures the stores side by side. If that fails, only the first one stays in `stores`, and is measured alone. */
  async sideBySide<Outcome>(step: string, stores: unknown[], measure: () => Promise<Outcome>): Promise<Outcome> {
    const outcome = stores.length > 1 ? await this.attempt(`${step}, side by side`, measure) : undefined;
    if (outcome !== undefined) return outcome;
    stores.length = 1;
    return measure();
  }

  result(): Result {
    const { name, command, notes, hasFailed } = this;
    const [first, ...more] = this.tables;
    if (first === undefined) throw new Error(`${name} has no figures:\n${notes.join("\n")}`);
    return { ...first, name, command, more, notes, hasFailed };
  }

  private get command(): string {
    return `npm run bench -- ${this.name}`;
  }
}

/** Repeats a write that fills a store, because a store that has just started may be too slow for its own timeouts. */
export async function patiently(write: () => Promise<unknown>): Promise<unknown> {
  for (let tries = 1; ; tries++) {
    try {
      return await write();
    } catch (error) {
      if (tries === FILL_TRIES || wasInterrupted()) throw error;
      await sleep(FILL_PAUSE_MS);
    }
  }
}
