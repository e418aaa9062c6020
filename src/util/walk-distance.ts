/**
 * A busy node cuts the pages of a background walk short, which costs a far client many round trips. Only the client can
 * measure its distance, so it tells the node with each further page.
 */

export const ROUND_TRIP_HEADER = "Murmur-Round-Trip";
/** The header of a response that says for how many milliseconds the node has had the request. */
export const TOOK_HEADER = "Murmur-Took";

export class WalkDistance {
  private leastMs = Number.POSITIVE_INFINITY;

  /** `took` is the value of `TOOK_HEADER`. Responses to normal requests have none. */
  onPage(elapsedMs: number, took: string | undefined): void {
    const roundTripMs = elapsedMs - Number.parseFloat(took ?? "");
    if (roundTripMs < this.leastMs) this.leastMs = Math.max(0, roundTripMs);
  }

  /** The least round trip so far, or undefined if no response has told it. */
  get roundTripMs(): number | undefined {
    return Number.isFinite(this.leastMs) ? this.leastMs : undefined;
  }

  /** Takes the time of a request that has cost the node no work. */
  onProbe(elapsedMs: number): void {
    this.leastMs = Math.min(this.leastMs, elapsedMs);
  }

  /** The headers of the next request. */
  get headers(): Readonly<Record<string, string>> {
    const { roundTripMs } = this;
    return roundTripMs === undefined ? {} : { [ROUND_TRIP_HEADER]: String(Math.floor(roundTripMs)) };
  }
}
