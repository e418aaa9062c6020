/**
 * The sizes of the pages that a reader of a feed asks for.
 *
 * A page has one cursor, so a reader that stops within it gets the whole page again. If every page were large, a reader
 * that always stops early would never advance. So the first page has one change, and each later one has about half as
 * many as all before it: the page that a reader repeats is at most a third of its work.
 */

/** The most changes on a page, unless the reader sets another limit. */
export const PAGE_CHANGES_MAX = 1000;

export class PageGrowth {
  private done = 0;

  constructor(private readonly limitMax: number = PAGE_CHANGES_MAX) {}

  /** The limit of the next page. */
  get limit(): number {
    return Math.min(this.limitMax, 1 + Math.floor(this.done / 2));
  }

  /** Notes that the reader has dealt with a page. */
  onPage({ changes, hasMore }: { readonly changes: readonly unknown[]; readonly hasMore: boolean }): void {
    // A full page may have fewer changes than its limit, because many writes of one key come as one change.
    this.done += hasMore && changes.length > 0 ? this.limit : changes.length;
  }
}
