/**
 * A token bucket limits extra requests, such as hedges: each costs one token, and
 * every normal request earns a fraction of one. So in the long run extra requests
 * are a few percent, even when the whole cluster is slow. In quiet times tokens
 * are saved for a bad moment. Pure.
 */
import { assert } from "./assert.js";

export class TokenBucket {
  private saved: number;

  /** A new bucket is full. */
  constructor(private readonly tokensMax: number) {
    this.saved = tokensMax;
  }

  get tokens(): number {
    return this.saved;
  }

  get canSpend(): boolean {
    return this.saved >= 1;
  }

  /** Counts one normal request. `percent` of these may be followed by an extra one. */
  earn(percent: number): void {
    assert(percent >= 0, "a percentage is not negative");
    this.saved = Math.min(this.tokensMax, this.saved + percent / 100);
  }

  /** Takes a token for one extra request. Returns false when there is none: then the request must not be sent. */
  spend(): boolean {
    if (!this.canSpend) return false;
    this.saved -= 1;
    return true;
  }

  /**
   * Like `spend`, for a request that is worth more than the others. An empty bucket lends it a token, up to as many as it
   * can save. Normal requests pay the debt back, so the share of extra requests stays the same in the long run.
   */
  borrow(): boolean {
    if (this.saved + this.tokensMax < 1) return false;
    this.saved -= 1;
    return true;
  }
}
