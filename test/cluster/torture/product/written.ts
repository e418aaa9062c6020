/** The gets that ask when each value was written, and their check. */
import assert from "node:assert/strict";
import type { Written } from "../../../../src/client/errors.js";
import { CLIENT } from "../../../../src/core/crdt/stamp.js";
import { entriesOf, type Item } from "./entries.js";

/** A result of the client, or an envelope. */
export interface Stamped {
  readonly written?: Written | undefined;
  readonly siblings?: readonly Stamped[];
}

/** Gives the items of a get the stamps that it has told. */
export function withStamps(items: readonly Item[], told: Stamped): Item[] {
  const values = told.siblings?.length ? told.siblings : [told];
  return items.map((item, index) => ({ ...item, written: values[index]?.written }));
}

/**
 * Each value has a stamp, and a stamp names one value of its key, whichever node is asked. One value may have several
 * stamps, because a repeated write or an import gets a new one.
 */
export class StampCheck {
  private readonly values = new Map<string, number>();

  check(bucket: string, items: readonly Item[]): void {
    for (const item of items) {
      const { written } = item;
      assert.ok(written, `a value of ${bucket} ${item.key} has no stamp`);
      // Only the stamps of nodes never repeat.
      if (BigInt(`0x${written.actor}`) === CLIENT) continue;
      for (const [slot, { value }] of entriesOf([item])) {
        const name: string = `${bucket} ${slot} at ${written.timeUs} by ${written.actor}`;
        assert.equal(value, this.values.get(name) ?? value, `two values have the stamp of ${name}`);
        this.values.set(name, value);
      }
    }
  }
}
