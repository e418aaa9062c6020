/** A numbered history of batches. Its last number tells what a store must have, so a missing batch shows anywhere. */
import assert from "node:assert/strict";
import type { Write } from "../../../src/core/ports.js";
import { ownKey } from "../../../src/core/replica/storage-keys.js";

const KEYS = 101;
const LAST = ownKey("last");
const keyAt = (index: number) => ownKey(`key ${index % KEYS}`);

export const isSynced = (number: number): boolean => number % 211 === 0;

/** Most batches go into the redo log. Some have a value that skips it, and a few must be synced. */
export function batchAt(number: number): Write[] {
  const bytes = number % 67 === 0 ? 20_000 : (number % 5) * 150;
  const value = number % 7 === 0 ? undefined : Buffer.from(`${number} `.padEnd(bytes, "."));
  return [
    { key: keyAt(number), value, ...(isSynced(number) && { mustSync: true }) },
    { key: LAST, value: Buffer.from(`${number}`) },
  ];
}

type Read = (key: Uint8Array) => Uint8Array | undefined;

/** Checks that the entries are those after some batch, and returns its number. */
export function lastNumberIn(read: Read): number {
  const last = Number(Buffer.from(read(LAST) ?? Buffer.from("0")).toString());
  for (let number = last; number > last - KEYS; number--) {
    const expected = number > 0 ? batchAt(number)[0]?.value : undefined;
    const found = read(keyAt(number + KEYS));
    assert.deepEqual(found && Buffer.from(found), expected, `batch ${number} of ${last}`);
  }
  return last;
}
