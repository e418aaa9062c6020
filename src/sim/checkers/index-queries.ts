/**
 * What a query of an index over the field `n` promises. Every item matches. A key whose last write was acknowledged before
 * the query began, and that is not written meanwhile, comes with those values, once for each matching `n`. After a write
 * with an unknown outcome it has the former or the new values, and may change from one page to the next.
 *
 * A page has a key at most once for each of its values, and a page of one round has every key that moves within it.
 *
 * The exceptions are those of docs/indexes.md: "A key that moves from one page to another may be missing", and "A write
 * that got no response may still move its key".
 */

import type { Context } from "../../core/crdt/causal-context.js";
import type { FoundItem, FoundPage } from "../../core/indexes/find.js";
import { termOf } from "../../core/indexes/terms.js";
import { compareBytes, textOf } from "../../util/bytes.js";
import type { Checks } from "./checks.js";

interface WrittenValue {
  readonly text: string;
  readonly n: number | undefined;
  readonly expiresAtMs: number | undefined;
}

/** A key or a cell of the indexed bucket, as its one client knows it. */
export interface IndexedKey {
  /** The number of the key, as in cells.ts. */
  readonly number: number;
  /** The key, a slash, and the sort key. */
  readonly name: string;
  readonly key: Uint8Array;
  readonly sort: Uint8Array | undefined;
  /** What the acknowledged writes have left, and their joined context. */
  values: readonly WrittenValue[];
  context: Context;
  /** What each write that has begun leaves if it happens. */
  readonly writes: (readonly WrittenValue[])[];
  /** Whether a write has no response yet. */
  isBusy: boolean;
  /** What the last write leaves if it happens. */
  attempted: readonly WrittenValue[];
  /** Whether that write may or may not have happened, or may still happen. */
  isUnknown: boolean;
}

export interface Query {
  readonly from: number;
  readonly to: number;
  readonly isReverse: boolean;
  /** The keys for which the promise held when the query began, each with its number of writes then. */
  readonly settled: ReadonlyMap<IndexedKey, number>;
}

export function settledKeys(keys: readonly IndexedKey[]): Query["settled"] {
  return new Map(keys.flatMap((key) => (key.isBusy ? [] : [[key, key.writes.length] as const])));
}

/** What is wrong with the items of all pages of a query; undefined if nothing is. No clock is ahead of `latestMs`. */
export function wrongItems(
  query: Query,
  items: readonly FoundItem[],
  latestMs: number,
  checks: Checks,
): string | undefined {
  const isMatch = (n: number | undefined): n is number => n !== undefined && n >= query.from && n < query.to;
  const found = items.map(({ key, sort, view }) => {
    const texts = view.contents.map(({ value }) => textOf(value) as string).sort();
    const terms = texts.map((text) => (JSON.parse(text) as { n?: number }).n);
    return { name: `${textOf(key)}/${textOf(sort)}`, texts, terms };
  });
  if (found.length > 0) checks.count("indexItems");
  const stale = found.find(({ terms }) => !terms.some(isMatch));
  if (stale !== undefined) return `an item does not match (${stale.name})`;
  const order = found.flatMap(({ terms }) => (terms.length === 1 ? (query.isReverse ? -1 : 1) * Number(terms[0]) : []));
  if (order.some((n, at) => at > 0 && n < (order[at - 1] as number))) return "the items are out of order";
  for (const [{ name, values, attempted, isUnknown, writes }, writesBefore] of query.settled) {
    if (writes.length !== writesBefore) continue;
    const outcomes = isUnknown ? [values, attempted] : [values];
    // "A value is no longer returned once its TTL has passed, by the nodes' clocks" (docs/guarantees.md).
    if (
      !checks.count(
        "indexKeys",
        outcomes.flat().some(({ expiresAtMs = latestMs + 1 }) => expiresAtMs <= latestMs),
      )
    )
      continue;
    const possible = [
      ...new Set(
        outcomes
          .flat()
          .map(({ n }) => n)
          .filter(isMatch),
      ),
    ];
    const certain = possible.filter((term) => outcomes.every((each) => each.some(({ n }) => n === term)));
    const own = found.filter((item) => item.name === name);
    if (own.length < certain.length) return `a key was missed (${name})`;
    if (own.length > possible.length) return `a key came too often (${name})`;
    const texts = outcomes.map((each) =>
      each
        .map(({ text }) => text)
        .sort()
        .join(),
    );
    if (own.some((item) => !texts.includes(item.texts.join()))) return `a key came with other values (${name})`;
  }
  return undefined;
}

/** For each key, a function that returns all values that the key may have had since this call. */
export function watchKeys(keys: readonly IndexedKey[]): ReadonlyMap<IndexedKey, () => (readonly WrittenValue[])[]> {
  return new Map(
    keys.map((key) => {
      const { values, writes, isBusy, isUnknown } = key;
      const firstOpen = isBusy || isUnknown ? writes.length - 1 : writes.length;
      return [key, () => [values, ...writes.slice(firstOpen)]];
    }),
  );
}

/** What is wrong with one page, which began behind `after` when the keys were watched; undefined if nothing is. */
export function wrongPage(
  query: Query,
  after: Uint8Array | undefined,
  page: FoundPage,
  watched: ReturnType<typeof watchKeys>,
): string | undefined {
  const names = page.items.map(({ key, sort }) => `${textOf(key)}/${textOf(sort)}`);
  const timesOf = (name: string) => names.filter((each) => each === name).length;
  const repeated = names.find((name, at) => timesOf(name) > (page.items[at] as FoundItem).view.contents.length);
  if (repeated !== undefined) return `a key came too often in one page (${repeated})`;
  // "The nodes read some pages in several parts", between which a key may move (docs/indexes.md).
  if (page.rounds > 1) return undefined;

  const [lower, upper] = query.isReverse ? [page.next, after] : [after, page.next];
  const isWithin = ({ n, expiresAtMs }: WrittenValue) => {
    if (n === undefined || n < query.from || n >= query.to || expiresAtMs !== undefined) return false;
    const term = termOf([], [n]);
    const orderTo = (place: Uint8Array) => compareBytes(term, place.subarray(0, term.length));
    return (lower === undefined || orderTo(lower) > 0) && (upper === undefined || orderTo(upper) < 0);
  };
  for (const [{ name }, valuesSince] of watched) {
    const hasStayed = valuesSince().every((values) => values.length > 0 && values.every(isWithin));
    if (hasStayed && !names.includes(name)) return `a key that stayed within a page was missed (${name})`;
  }
  return undefined;
}
