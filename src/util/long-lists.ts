/**
 * For lists whose length depends on input. A spread such as `Math.max(...list)` puts each item on the stack.
 */

export function append<Item>(list: Item[], items: Iterable<Item>): void {
  for (const item of items) list.push(item);
}

/** The least of these numbers, or Infinity if there is none. */
export function minOf(numbers: readonly number[]): number {
  return numbers.reduce((least, number) => Math.min(least, number), Number.POSITIVE_INFINITY);
}

/** The greatest of these numbers, or -Infinity if there is none. */
export function maxOf(numbers: readonly number[]): number {
  return numbers.reduce((greatest, number) => Math.max(greatest, number), Number.NEGATIVE_INFINITY);
}
