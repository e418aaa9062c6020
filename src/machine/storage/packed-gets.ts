/**
 * Reads the small rows of several keys with one statement, as views of one Buffer. A run of a statement and the Buffer of
 * its result each cost more than the search for a key.
 *
 * Like packed-scan.ts, this only saves time, and judges no damage. A row that is not as expected is left out, and the
 * table reads it by itself.
 */
import type { Connection } from "./open.js";

/** There is a statement for each number of keys up to this one. */
export const KEYS_MAX = 32;
const VALUE_BYTES_MAX = 256;

/** What is known of a key: its value, undefined if it has none, or `LEFT_OUT`. */
export type Got = Uint8Array | undefined | typeof LEFT_OUT;
export const LEFT_OUT: unique symbol = Symbol("left out");

/** Each row comes behind two characters in UTF-8: the index of its key, and its length or a greater number. */
const ROW = `iif(typeof(value) = 'blob' AND length(value) <= ${VALUE_BYTES_MAX},
  char(column1, length(value)) || value, char(column1, ${VALUE_BYTES_MAX + 1}))`;

export class PackedGets {
  private readonly statements: Array<{ get(...keys: Uint8Array[]): unknown }> = [];

  constructor(private readonly connection: Connection) {}

  /** Takes from one to `KEYS_MAX` keys. */
  read(keys: readonly Uint8Array[]): Got[] {
    const values: Got[] = [];
    for (let left = keys.length; left > 0; left--) values.push(undefined);
    const page = this.statementFor(keys.length).get(...keys) as Buffer | null;
    for (let at = 0; page !== null && at < page.length;) {
      const index = page[at++] as number;
      let length = page[at++] as number;
      if (length > 0x7f) length = ((length & 0x1f) << 6) | ((page[at++] as number) & 0x3f);
      const isLeftOut = length > VALUE_BYTES_MAX;
      values[index] = isLeftOut ? LEFT_OUT : page.subarray(at, at + length);
      if (!isLeftOut) at += length;
    }
    return values;
  }

  private statementFor(count: number) {
    this.statements[count] ??= this.connection
      .prepare<Uint8Array[]>(
        `SELECT CAST(group_concat(${ROW}, '') AS BLOB)
          FROM (VALUES ${Array.from({ length: count }, (_, index) => `(${index}, ?)`).join(", ")})
          CROSS JOIN rows ON key = column2`,
      )
      .pluck();
    return this.statements[count];
  }
}
