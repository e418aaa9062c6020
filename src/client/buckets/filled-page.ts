/**
 * Fills the page of `keys`, `range` or `find` from several pages of the nodes.
 *
 * A node ends a page after a bounded amount of work. Where many values are deleted or expired, its page is short or
 * empty, and a program that asks for the first twenty items would conclude that there are no more.
 */

import { MurmurError } from "../errors.js";
import { countdown } from "../requests/cluster-call.js";
import { isTransient } from "../requests/retry.js";
import type { ClientDeps } from "../shared.js";
import type { Duration } from "../types/temporal.js";

/** The number of items that nodes put on a page by default. */
export const PAGE_ITEMS_DEFAULT = 100;

/** Responses of this size fill a page, however few items they have. Nodes end a range at this size too, by default. */
const FULL_BYTES = 1024 * 1024;

/** With less than this share of a call's time left, a further request would hardly get its response. */
const LAST_SHARE = 1 / 8;

/** One page of a node, with the number of its items and the size of the response. */
export interface NodePage<Page> {
  readonly page: Page;
  readonly count: number;
  readonly bytes: number;
}

interface PageBounds {
  readonly limit?: number | undefined;
  readonly timeoutMs?: number | Duration | undefined;
}

/** Asks for pages until they have `limit` items together, the last one has come, or the call's time is nearly over. */
export async function pagesToFill<Page extends { readonly next: string | undefined }>(
  shared: ClientDeps,
  { limit, timeoutMs }: PageBounds,
  askFirst: () => Promise<NodePage<Page>>,
  askFurther: (next: string, left: PageBounds) => Promise<NodePage<Page>>,
): Promise<{ readonly pages: readonly Page[]; readonly next: string | undefined }> {
  const leftMs = countdown(shared, timeoutMs);
  const leftMsMin = Math.max(1, LAST_SHARE * leftMs());
  const wanted = limit ?? PAGE_ITEMS_DEFAULT;
  let { page, count, bytes } = await askFirst();
  const pages = [page];
  while (page.next !== undefined && count < wanted && bytes < FULL_BYTES && leftMs() > leftMsMin) {
    try {
      const further = await askFurther(page.next, { limit: count === 0 ? limit : wanted - count, timeoutMs: leftMs() });
      page = further.page;
      count += further.count;
      bytes += further.bytes;
      pages.push(page);
    } catch (error) {
      if (endsPage(error, count)) break;
      throw error;
    }
  }
  return { pages, next: page.next };
}

/**
 * Whether a page with `count` items ends before this failure, so that a loop over `next` keeps what it has gained. A
 * node refuses the further request as bad if its own limit is below the default size of a page.
 */
function endsPage(error: unknown, count: number): boolean {
  if (!(error instanceof MurmurError)) return false;
  return error.code === "timeout" || (count > 0 && (isTransient(error) || error.code === "bad-request"));
}
