/** Why a measurement does not count. Its outcome is never a reason, so ties and losses are published too. */
import { setTimeout as sleep } from "node:timers/promises";
import { STOLEN_PERCENT_MAX } from "../../src/cli/bench/verdict.js";
import { counted } from "../../src/cli/output/terminal.js";
import { added, idlePercentOf, type MachineTime, machineTime } from "../../src/testing/load/machine-time.js";

export const REASONS = {
  busy: "the machine was too busy",
  cold: "the store was not warm",
  overloaded: "the store was overloaded",
} as const;

export type Reason = (typeof REASONS)[keyof typeof REASONS];

/** A store's figure in a row, which the docs leave out because its repeats were refused too. */
export interface LeftOut {
  readonly row: string;
  readonly store: string;
  readonly reason: Reason;
}

const QUIET = { idlePercentMin: 75, looksMax: 5, lookMs: 1000 } as const;

/** Whether other processes keep the cores busy for several seconds. No bench may run meanwhile. */
export async function isMachineBusy(): Promise<boolean> {
  for (let look = 0; look < QUIET.looksMax; look++) {
    const before = machineTime();
    await sleep(QUIET.lookMs);
    if ((idlePercentOf(added(machineTime(), before, -1)) ?? 100) >= QUIET.idlePercentMin) return false;
  }
  return true;
}

/** Whether the host of this virtual machine has taken too much of its CPU time. */
export function wasStolenSince(before: MachineTime): boolean {
  const { all, stolen = 0 } = added(machineTime(), before, -1);
  return 100 * stolen > STOLEN_PERCENT_MAX * all;
}

/** Measures until `wanted` runs count, or until the repeats are used up. */
export async function collectRuns<Run>(
  { wanted, repeatsMax }: Readonly<Record<"wanted" | "repeatsMax", number>>,
  measure: () => Promise<Run>,
  refusalOf: (run: Run) => Reason | undefined,
): Promise<{ runs: Run[]; refused: Reason[] }> {
  const runs: Run[] = [];
  const refused: Reason[] = [];
  while (runs.length < wanted && runs.length + refused.length < wanted + repeatsMax) {
    const run = await measure();
    const reason = refusalOf(run);
    if (reason === undefined) runs.push(run);
    else refused.push(reason);
  }
  return { runs, refused };
}

/** Says how many runs or rounds were refused for each reason. */
export function refusalsText(unit: "run" | "round", reasons: readonly string[]): string {
  const counts = [...new Set(reasons)].map(
    (reason) => `${counted(reasons.filter((each) => each === reason).length, unit)}, because ${reason}`,
  );
  return `Refused: ${counts.join("; ") || `no ${unit}`}.`;
}
