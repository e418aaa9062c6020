/**
 * How a limit is declared, and the units in which its numbers are written. The limits themselves are in limits.ts.
 */

export interface Limit {
  /** The default. */
  readonly value: number;
  /** The smallest value that a cluster file may set. */
  readonly least: number;
  /** The largest value that a cluster file may set. */
  readonly most: number;
  /** What the limit is for. */
  readonly reason: string;
}

export function limit(value: number, least: number, most: number, reason: string): Limit {
  return { value, least, most, reason };
}

export const KIB = 1024;
export const MIB = 1024 * KIB;
export const SECOND_MS = 1000;
export const MINUTE_MS = 60 * SECOND_MS;
export const HOUR_MS = 60 * MINUTE_MS;
export const YEAR_MS = 366 * 24 * HOUR_MS;
