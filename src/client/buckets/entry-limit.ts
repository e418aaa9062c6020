/**
 * Chooses the size of the pages of `entries` for a caller who has named none.
 *
 * Large pages cost less for each entry, but a page must cross the link within its timeout. So a walk begins with a small
 * page, and then asks for as many entries as fit into a budget of bytes. A page that is merely slow does not lower that
 * budget: the cause may be distance, which smaller pages make worse.
 */

import { PAGE_ITEMS_DEFAULT } from "./filled-page.js";

/** The number of entries that nodes put on a page by default. */
export const PAGE_ENTRIES_DEFAULT = 1000;
const FIRST_BUDGET_BYTES = 512 * 1024;
/** The budget grows to what the link has been seen to carry in this share of the timeout. */
const TIMEOUT_SHARE = 1 / 3;
/** The limit grows by this factor at most, because few entries say little about the size of the others. */
const GROWTH_MAX = 10;
const BUDGET_KEPT_AFTER_TIMEOUT = 1 / 2;

export interface EntryLimit {
  readonly entries: number;
  readonly budgetBytes: number;
}

export interface ArrivedPage {
  readonly count: number;
  readonly bytes: number;
  readonly elapsedMs: number;
}

export const FIRST_LIMIT: EntryLimit = { entries: PAGE_ITEMS_DEFAULT, budgetBytes: FIRST_BUDGET_BYTES };

export function limitAfterPage(
  limit: EntryLimit,
  { count, bytes, elapsedMs }: ArrivedPage,
  timeoutMs: number,
): EntryLimit {
  if (count === 0) return limit;
  const budgetBytes = Math.max(limit.budgetBytes, (bytes * TIMEOUT_SHARE * timeoutMs) / Math.max(1, elapsedMs));
  const fitting = Math.max(1, Math.floor((count * budgetBytes) / bytes));
  return { entries: Math.min(fitting, GROWTH_MAX * limit.entries, PAGE_ENTRIES_DEFAULT), budgetBytes };
}

/**
 * The next try has a single entry, so that a second timeout shows that no size would do. The result is then undefined,
 * and the walk fails.
 */
export function limitAfterTimeout({ entries, budgetBytes }: EntryLimit): EntryLimit | undefined {
  if (entries === 1) return undefined;
  return { entries: 1, budgetBytes: BUDGET_KEPT_AFTER_TIMEOUT * Math.min(budgetBytes, FIRST_BUDGET_BYTES) };
}
