/**
 * Checks whether the history of one register is linearizable: each operation takes effect at one moment between its begin
 * and its end, and answers what the register has at this moment.
 *
 * The search tries the orders that the times allow (Wing and Gong, "Testing and verifying concurrent objects", 1993). It
 * goes on only once from each pair of a set of finished operations and a value (Lowe, "Testing for linearizability", 2017).
 * In the worst case it is exponential all the same, so histories have to be short, and the number of steps is limited.
 */

/** The value of a register that has none. */
export const ABSENT = "";

/**
 * What an operation tells about the register. A read: `{ had }`. A put: `{ sets }`. A compare-and-set that was made:
 * `{ had, sets }`, and one that failed: `{ hadNot }`.
 */
export interface Effect {
  readonly had?: string | undefined;
  readonly hadNot?: string | undefined;
  readonly sets?: string | undefined;
}

export interface Operation extends Effect {
  readonly begin: number;
  /** Infinity: its outcome is unknown. It takes effect at any time after its begin, or never. */
  readonly end: number;
}

/** `undecided`: the limit of steps was reached. That is no success. */
export type Verdict = "linearizable" | "wrong" | "undecided";

const STEPS_MAX = 200_000;

/** The register begins as absent. */
export function judgeHistory(history: readonly Operation[], stepsMax: number = STEPS_MAX): Verdict {
  return new Search(history, stepsMax).run();
}

class Search {
  private readonly operations: readonly Operation[];
  /** By operation, 1: it has taken effect. */
  private readonly isDone: Uint8Array;
  private readonly seen = new Set<string>();

  constructor(
    history: readonly Operation[],
    private stepsLeft: number,
  ) {
    this.operations = history.toSorted((a, b) => a.begin - b.begin);
    this.isDone = new Uint8Array(history.length);
  }

  run(): Verdict {
    const isPossible = this.canEnd(ABSENT);
    if (this.stepsLeft < 0) return "undecided";
    return isPossible ? "linearizable" : "wrong";
  }

  /** Whether the remaining operations can take effect from this value on. */
  private canEnd(value: string): boolean {
    const firstEnd = this.firstEnd();
    if (firstEnd === Number.POSITIVE_INFINITY) return true;
    const name = `${value} ${Buffer.from(this.isDone).toString("latin1")}`;
    if (this.seen.has(name) || --this.stepsLeft < 0) return false;
    this.seen.add(name);
    const next = this.possible(value, firstEnd);
    // If an operation that changes nothing fits now, no other order has to be tried.
    const reading = next.find((index) => this.operations[index]?.sets === undefined);
    for (const index of reading === undefined ? next : [reading]) {
      this.isDone[index] = 1;
      if (this.canEnd(this.operations[index]?.sets ?? value)) return true;
      this.isDone[index] = 0;
    }
    return false;
  }

  private firstEnd(): number {
    let first = Number.POSITIVE_INFINITY;
    for (const [index, { end }] of this.operations.entries()) {
      if (this.isDone[index] === 0 && end < first) first = end;
    }
    return first;
  }

  /** The operations that can be the next one: they began before any other one ended, and fit this value. */
  private possible(value: string, firstEnd: number): number[] {
    const found: number[] = [];
    for (const [index, { begin, had, hadNot }] of this.operations.entries()) {
      if (begin > firstEnd) break;
      const fits = (had === undefined || had === value) && (hadNot === undefined || hadNot !== value);
      if (fits && this.isDone[index] === 0) found.push(index);
    }
    return found;
  }
}
