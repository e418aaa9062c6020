/**
 * What a query of an index over the field `n` promises. Every item matches. A key whose last write was acknowledged before
 * the query began, and that is not written meanwhile, comes with those values, once for each matching `n`. After a write
 * with an unknown outcome it has the former or the new values, and may change from one page to the next.
 */

import type { Context } from "../../core/crdt/causal-context.js";
import type { FoundItem } from "../../core/indexes/find.js";
import { textOf } from "../../util/bytes.js";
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
  /** How many writes have begun. */
  writes: number;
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
  return new Map(keys.flatMap((key) => (key.isBusy ? [] : [[key, key.writes] as const])));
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
    if (writes !== writesBefore) continue;
    const outcomes = isUnknown ? [values, attempted] : [values];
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
