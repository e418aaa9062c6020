/**
 * A measure that was taken several times: its median, least and greatest value.
 *
 * On a shared machine a single figure means little. Two variants that took turns are compared round by round, because
 * both had the same disturbances then.
 */
export interface Spread {
  readonly median: number;
  readonly least: number;
  readonly most: number;
}

export function spreadOf(values: readonly number[]): Spread {
  const sorted = values.toSorted((a, b) => a - b);
  const at = (index: number) => sorted[index] ?? Number.NaN;
  const middle = (sorted.length - 1) / 2;
  return {
    median: (at(Math.floor(middle)) + at(Math.ceil(middle))) / 2,
    least: at(0),
    most: at(sorted.length - 1),
  };
}

/** The ratios of neighbouring rounds: the first of one variant by the first of the other, and so on. */
export function ratioSpread(measured: readonly number[], reference: readonly number[]): Spread {
  return spreadOf(measured.map((value, round) => value / (reference[round] ?? Number.NaN)));
}
