/**
 * Sorted lists: binary search, and the join of two lists.
 */

/** Binary search: the first index from `from` up to `to` for which `isBefore` is false, as it must be for all later ones; or `to`. */
export function lowerBound(from: number, to: number, isBefore: (index: number) => boolean): number {
  let low = from;
  for (let high = to; low < high;) {
    const middle = (low + high) >>> 1;
    if (isBefore(middle)) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** The number of first items for which `isBefore` is true: the index of the item that is searched for, or its place. */
export function countBefore<Item>(items: readonly Item[], isBefore: (item: Item) => boolean): number {
  return lowerBound(0, items.length, (index) => isBefore(items[index] as Item));
}

/**
 * Joins two sorted lists into one. All joins of stamps, shards, ids, dots, entries and cells use it.
 *
 * Both lists are in ascending order of `compare`, without equal items. `join` gets an item that only one list has, or
 * the two items that are equal, and returns the joined item, or undefined to leave it out. Returns `a` ITSELF when the
 * result has exactly its items.
 */
export function joinSorted<Item extends object>(
  a: readonly Item[],
  b: readonly Item[],
  compare: (a: Item, b: Item) => number,
  join: (ours: Item | undefined, theirs: Item | undefined) => Item | undefined,
): readonly Item[] {
  const joined: Item[] = [];
  let left = 0;
  let right = 0;
  let isOurs = true;
  while (left < a.length || right < b.length) {
    const order = compareOrEnd(a[left], b[right], compare);
    const ours = order <= 0 ? a[left++] : undefined;
    const theirs = order >= 0 ? b[right++] : undefined;
    const both = join(ours, theirs);
    if (both !== undefined) joined.push(both);
    isOurs &&= both === ours;
  }
  return isOurs ? a : joined;
}

/** Compares two items. The end of a list, undefined, comes after all items. */
function compareOrEnd<Item>(a: Item | undefined, b: Item | undefined, compare: (a: Item, b: Item) => number): number {
  if (a === undefined) return 1;
  return b === undefined ? -1 : compare(a, b);
}

export function compareNames(a: { readonly name: string }, b: { readonly name: string }): number {
  return a.name < b.name ? -1 : a.name > b.name ? 1 : 0;
}
