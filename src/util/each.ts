/**
 * `Promise.all` for the core, which has callbacks and no Promise.
 */

/** Begins all items. `onDone` gets their results in the order of the items, when the last one has come. */
export function each<Item, Result>(
  items: readonly Item[],
  begin: (item: Item, onResult: (result: Result) => void) => void,
  onDone: (results: Result[]) => void,
): void {
  // The usual case: a message of a single request has one item.
  if (items.length === 1) return begin(items[0] as Item, (result) => onDone([result]));
  const results: Result[] = new Array(items.length);
  let unfinished = items.length;
  if (unfinished === 0) onDone(results);
  items.forEach((item, index) => {
    begin(item, (result) => {
      results[index] = result;
      unfinished--;
      if (unfinished === 0) onDone(results);
    });
  });
}
