/**
 * Finds the rate that leaves about half of the CPU time idle. At a higher rate, a run measures the queue for the cores.
 */

export const IDLE_PERCENT_TARGET = 50;
const IDLE_PERCENT_ACCEPTED = { least: 45, most: 60 };
const TRIALS_MAX = 5;
/** CPU time falls more slowly than the rate, because idle nodes work too, and busy nodes batch their requests. */
const CORRECTION_EXPONENT = 1.5;

export interface Trial {
  readonly rate: number;
  /** Undefined if the system does not tell how busy its cores were. */
  readonly idlePercent: number | undefined;
}

/** Resolves with the fastest trial that left enough CPU time idle, or else with the slowest trial. */
export async function fitRate(
  { first, least, most }: Readonly<Record<"first" | "least" | "most", number>>,
  idlePercentAt: (rate: number) => Promise<number | undefined>,
): Promise<Trial> {
  const bounded = (rate: number) => Math.ceil(Math.min(most, Math.max(least, Number(rate.toPrecision(2)))));
  let rate = bounded(first);
  let best: Trial | undefined;
  for (let trials = 1; ; trials++) {
    const idlePercent = await idlePercentAt(rate);
    const trial = { rate, idlePercent };
    if (idlePercent === undefined) return trial;

    const hasRoom = idlePercent >= IDLE_PERCENT_ACCEPTED.least;
    if (hasRoom && rate >= (best?.rate ?? 0)) best = trial;
    const fits = hasRoom && idlePercent <= IDLE_PERCENT_ACCEPTED.most;
    rate = bounded(rate * ((100 - IDLE_PERCENT_TARGET) / (100 - idlePercent)) ** CORRECTION_EXPONENT);
    if (fits || rate === trial.rate || trials === TRIALS_MAX) return best ?? trial;
  }
}
