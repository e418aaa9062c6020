/** The options of `npm run bench -- soak`. */
import { wholeNumber } from "../size/options.js";

export interface SoakOptions {
  readonly minutes?: number | undefined;
  readonly rate?: number | undefined;
}

/** For `parseArgs`. */
export const SOAK_FLAGS = { minutes: { type: "string" }, rate: { type: "string" } } as const;

export const SOAK_HELP = `soak also takes:
  --minutes N   the length of the run; the store needs 9 or more to level off in time (30)
  --rate N      operations a second, in place of a rate that is fitted to the machine`;

/** Throws a TypeError, as `parseArgs` does. */
export function soakOptionsOf({ minutes, rate }: { minutes?: string; rate?: string }): SoakOptions {
  return { minutes: wholeNumber("minutes", minutes, 1, 10_080), rate: wholeNumber("rate", rate, 10, 100_000) };
}
