/**
 * Exponential backoff: the wait before a retry has a bound that doubles with each retry. Jitter keeps callers that have
 * failed together from coming back together (Brooker 2015). A `draw` is a random number from 0 to 1.
 */

export interface Backoff {
  /** The bound of the first wait. */
  readonly backoffMs: number;
  /** The highest bound. */
  readonly backoffMsMax: number;
}

/** After so many doublings a millisecond is longer than any timer. */
const DOUBLINGS_MAX = 32;

export function backoffBoundMs(retries: number, { backoffMs, backoffMsMax }: Backoff): number {
  return Math.min(backoffMsMax, backoffMs * 2 ** Math.min(retries, DOUBLINGS_MAX));
}

/** A wait from 0 to the bound, which spreads rivals best. */
export function fullJitterMs(retries: number, backoff: Backoff, draw: number): number {
  return draw * backoffBoundMs(retries, backoff);
}

/** A wait of at least half the bound, for a limited number of retries that must outlast an outage. */
export function equalJitterMs(retries: number, backoff: Backoff, draw: number): number {
  return fullJitterMs(retries, backoff, (1 + draw) / 2);
}
