/**
 * Which ids of an agreed state go into a page (id-pages.ts), and what is left of the state. Pure.
 */

import { equalBytes } from "../../util/bytes.js";
import type { Limits } from "../config/limits.js";
import type { Agreed } from "../crdt/agreement/agreed.js";
import { namesIn, neededUntilMs, PAGE_NAME_BYTES, pageName } from "../crdt/agreement/id-page.js";
import { type KnownChange, KnownChanges, NO_CHANGES } from "../crdt/agreement/known-changes.js";
import { TRANSACTION_AGE_MS_MAX } from "../crdt/agreement/slot.js";
import { skewMsMax } from "../replica/entry-age.js";
import { idNeededMs, UNTOUCHED } from "./agreed-rules.js";

/** So many names of a state move into its next page. So the size of a state does not depend on the rate of changes. */
const NAMES_MAX = 32;

export interface Cut {
  readonly name: Uint8Array;
  readonly page: Agreed;
}

/** How many ids of each list stay in the state. The state must have room for more while a page is being stored. */
function keptCount({ pageIdsMin, keptIdsMax }: Limits): number {
  return Math.min(pageIdsMin, Math.ceil(keptIdsMax / 4));
}

export function hasIdsForPage({ known, calls = NO_CHANGES }: Agreed, limits: Limits): boolean {
  return Math.max(known.count, calls.count) >= 2 * keptCount(limits);
}

/** The page with all but the last ids of a decided state. */
export function cutOf(decided: Agreed, nowMs: number, limits: Limits): Cut {
  // Only the last ids are kept for `idKeptMs`. Those in a page are kept while their requests may be repeated.
  const olderOf = (list: KnownChanges, soonerMs: number): KnownChange[] =>
    [...list]
      .slice(0, -keptCount(limits))
      .map((change) => ({ ...change, untilMs: Math.max(0, change.untilMs - soonerMs) }));
  const known = olderOf(decided.known, limits.idKeptMs - idNeededMs(limits));
  const calls = olderOf(decided.calls ?? NO_CHANGES, limits.idKeptMs);
  const names = movingNames(decided, nowMs, limits);
  const times = [...known, ...calls].map(({ untilMs }) => untilMs).concat(names.map(neededUntilMs));
  const { stamp } = decided;
  return {
    name: pageName(
      times.reduce((a, b) => Math.max(a, b)),
      stamp,
    ),
    page: {
      ...UNTOUCHED,
      stamp,
      known: KnownChanges.from(known),
      calls: KnownChanges.from(calls),
      pages: Buffer.concat(names),
    },
  };
}

function movingNames({ pages }: Agreed, nowMs: number, limits: Limits): Uint8Array[] {
  // A page lives as long as those that it names. A time from a wrong clock must not be handed on from page to page.
  const saneMs = nowMs + idNeededMs(limits) + 2 * (TRANSACTION_AGE_MS_MAX + skewMsMax(limits));
  const names = namesIn(pages, nowMs).filter((name) => neededUntilMs(name) <= saneMs);
  return names.length >= Math.min(NAMES_MAX, 2 * limits.pageIdsMin) ? names : [];
}

/** A later state of the cell, with the name of a page in place of all that the page has. */
export function withPage(state: Agreed, { name, page }: Cut): Agreed {
  const moved = namesIn(page.pages);
  const kept = namesIn(state.pages).filter((each) => !moved.some((other) => equalBytes(each, other)));
  return {
    ...state,
    known: state.known.after(page.known),
    calls: state.calls?.after(page.calls ?? NO_CHANGES),
    pages: Buffer.concat([...kept, name]),
  };
}

export function withoutExpiredPages(state: Agreed, nowMs: number): Agreed {
  if (state.pages === undefined) return state;
  const names = namesIn(state.pages, nowMs);
  if (names.length * PAGE_NAME_BYTES === state.pages.length) return state;
  return { ...state, pages: names.length === 0 ? undefined : Buffer.concat(names) };
}
