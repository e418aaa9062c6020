/**
 * Values that the store has read from its engine, so that `latest` need not read them again. Pending writes lie above
 * them, and every group that ends passes through `onWritten`. So a known value is always the one that the engine has.
 *
 * Memory must not hide damage from the core for long. So a *prefetched* value serves one read in the same turn, and a
 * *popular* one is forgotten whenever the store looks at its disk.
 */

import type { Write } from "../../core/ports.js";
import { lastingCopy } from "../../util/bytes.js";
import { type Got, LEFT_OUT } from "./packed-gets.js";
import { WriteTable } from "./write-table.js";

const POPULAR_KEYS_MAX = 4096;
const POPULAR_BYTES_MAX = 256;
const NONE: readonly never[] = [];

function isTooLarge(value: Uint8Array | undefined): boolean {
  return value !== undefined && value.length > POPULAR_BYTES_MAX;
}

export class KnownValues {
  private prefetchedKeys: readonly Uint8Array[] = NONE;
  private prefetched: Got[] = [];
  private popular: WriteTable | undefined;

  onPrefetched(keys: readonly Uint8Array[], values: Got[]): void {
    this.prefetchedKeys = keys;
    this.prefetched = values;
  }

  /** The prefetched value of this very key object, or `LEFT_OUT`. */
  takePrefetched(key: Uint8Array): Got {
    const index = this.prefetchedKeys === NONE ? -1 : this.prefetchedKeys.indexOf(key);
    if (index < 0) return LEFT_OUT;
    const value = this.prefetched[index];
    this.prefetched[index] = LEFT_OUT;
    return value;
  }

  forgetPrefetched(): void {
    if (this.prefetchedKeys !== NONE) this.onPrefetched(NONE, []);
  }

  popularOf(key: Uint8Array): Pick<Write, "value"> | undefined {
    return this.popular?.get(key);
  }

  onPopularRead(key: Uint8Array, value: Uint8Array | undefined): void {
    if (isTooLarge(value)) return;
    if (this.popular === undefined || this.popular.size >= POPULAR_KEYS_MAX) this.popular = new WriteTable();
    this.popular.put({ key: lastingCopy(key), value: value && lastingCopy(value) });
  }

  onWritten(group: WriteTable): void {
    this.forgetPrefetched();
    this.popular?.update(group, ({ key }, { value }) => {
      // A table cannot forget a single key.
      if (isTooLarge(value)) this.popular = undefined;
      return { key, value: value && lastingCopy(value) };
    });
  }

  forgetAll(): void {
    this.forgetPrefetched();
    this.popular = undefined;
  }
}
