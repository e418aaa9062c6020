/**
 * Shrinks a failing script by delta debugging, as src/sim/shrink.ts does: it leaves out half of the steps, then smaller
 * parts, and then the workloads.
 *
 * A script repeats the order of its steps, but not its races. So a candidate gets several tries.
 */
import type { Script } from "./script.js";

export interface ShrinkOptions {
  /** Whether a script fails the same check as the first one. */
  fails(script: Script): Promise<boolean>;
  /** Called with each script that is smaller and still fails. */
  onSmaller(script: Script): void;
  isOver(): boolean;
}

export async function shrink(script: Script, { fails, onSmaller, isOver }: ShrinkOptions): Promise<Script> {
  let smallest = script;
  const keeps = async (changes: Partial<Script>) => {
    const candidate = { ...smallest, ...changes };
    if (isOver() || !(await fails(candidate))) return false;
    smallest = candidate;
    onSmaller(candidate);
    return true;
  };
  const halve = async (list: "steps" | "workloads") => {
    for (let size = Math.ceil(smallest[list].length / 2); size >= 1; size = size === 1 ? 0 : Math.ceil(size / 2)) {
      for (let first = 0; first < smallest[list].length;) {
        if (!(await keeps({ [list]: smallest[list].toSpliced(first, size) }))) first += size;
      }
    }
  };
  await halve("steps");
  await halve("workloads");
  return smallest;
}
