/**
 * What a transaction of more keys than usual needs (`TransactRequest.keysMax`): more time, and a limit on its requests
 * under way. All at once would wait so long for each other that replicas would refuse them and proposers begin again.
 */

import { each } from "../../../util/each.js";
import { Trampoline } from "../../../util/trampoline.js";
import type { Allowance } from "../../coordinator/allowance.js";
import { TRANSACTION_KEYS_MAX } from "./transaction-api.js";

/** The most keys of one phase that are under way. A usual transaction fits. */
export const WINDOW_KEYS = 200;
/** The window of reads that meet large records. A replica drops the replies that exceed `peerQueueBytesMax`. */
const WINDOW_LARGE_RECORDS = 48;
/** So many further keys add the time of a usual transaction. */
const KEYS_PER_TIME = 225;

/** By how much the times of a transaction of so many keys exceed the usual ones. It is about 5 for 1,000 keys. */
export function timeFactorOf(keys: number): number {
  // A protocol may add one key of its own.
  return 1 + Math.max(0, keys - TRANSACTION_KEYS_MAX - 1) / KEYS_PER_TIME;
}

/**
 * Like `each`, with a window on the items of a large transaction that are under way. After a result that `stops`, no
 * further item begins, and `onDone` gets the results of those that have.
 */
export function eachInWindow<Item, Result>(
  items: readonly Item[],
  begin: (item: Item, onResult: (result: Result) => void) => void,
  stops: (result: Result) => boolean,
  onDone: (results: Result[]) => void,
  allowance?: Pick<Allowance, "expectsLargeRecords">,
): void {
  if (timeFactorOf(items.length) === 1) return each(items, begin, onDone);
  const trampoline = new Trampoline();
  const results: Result[] = [];
  let begun = 0;
  let ended = 0;
  let isStopped = false;
  const windowKeys = (): number => (allowance?.expectsLargeRecords ? WINDOW_LARGE_RECORDS : WINDOW_KEYS);
  const fill = (): void => {
    while (!isStopped && begun < items.length && begun - ended < windowKeys()) {
      const index = begun++;
      begin(items[index] as Item, (result) => {
        results[index] = result;
        ended++;
        isStopped ||= stops(result);
        if (ended === begun && (isStopped || begun === items.length)) onDone(results);
        else trampoline.run(fill);
      });
    }
  };
  trampoline.run(fill);
}
