/**
 * Decides which requests look up the size of their record before they begin. A lookup costs too much for every request,
 * and large records tend to come in bursts.
 */

/** After a large record, so many further requests look up their sizes. */
const WARY_REQUESTS = 256;

export class SizeSampler {
  private sinceLarge = WARY_REQUESTS;

  /** At other times, one in `oneIn` requests looks up its size. That is enough to notice a burst. */
  constructor(private readonly oneIn: number) {}

  get isWary(): boolean {
    return this.sinceLarge < WARY_REQUESTS;
  }

  /** Counts a request, and says whether it looks up its size. */
  takes(): boolean {
    return ++this.sinceLarge <= WARY_REQUESTS || this.sinceLarge % this.oneIn === 0;
  }

  onLarge(): void {
    this.sinceLarge = 0;
  }
}
