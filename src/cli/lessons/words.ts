/**
 * Numbers and names in the sentences of lessons.
 */

/** `n1, n2 and n3`. */
export function list(names: readonly string[]): string {
  return new Intl.ListFormat("en-GB").format(names);
}

/** `0.4 ms`, `12 ms`. */
export function ms(durationMs: number | undefined): string {
  return durationMs === undefined ? "no time" : `${durationMs.toFixed(durationMs < 10 ? 1 : 0)} ms`;
}
