/** Scans whose rows share one buffer give what a scan row by row gives, also in a damaged store. */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { StorageDamage, type StoreEntry } from "../../../src/core/ports.js";
import { connectReader, writeStore } from "../../../src/machine/storage/open.js";
import { LEFT_OUT } from "../../../src/machine/storage/packed-gets.js";
import { Table } from "../../../src/machine/storage/table.js";
import { below, SeededRandom } from "../../../src/util/seeded-random.js";
import { SEED } from "../../seed.js";

const folder = mkdtempSync(join(tmpdir(), "murmur-packed-scan-"));
after(() => rmSync(folder, { recursive: true }));

const ROWS = 200;
const SIZES = [0, 1, 256, 257, 2, 3, 5, 8, 13, 21, 34, 511, 1, 1, 1, 1];
const FLIPS = 50;

/** Keys and values have zeros and bytes that are no UTF-8, because SQLite joins them as text. */
const keyOf = (index: number) => Buffer.of(1, 0, index, 0xff, 0);
const ENTRIES = Array.from({ length: ROWS }, (_, index) => ({
  key: keyOf(index),
  value: Buffer.alloc(SIZES[index % SIZES.length] as number, Buffer.of(0, index)),
}));

function storeOf(name: string, format: number): string {
  const file = join(folder, `${name}-${format}.db`);
  writeStore(
    file,
    "DELETE",
    (to) => {
      const table = new Table(to);
      for (const { key, value } of ENTRIES) table.put(key, value);
    },
    format,
  );
  return file;
}

function outcomeOf(table: Table, rowsMax: number, bytesMax = Number.POSITIVE_INFINITY): StoreEntry[] | string {
  try {
    return table.scan(keyOf(0), keyOf(ROWS), rowsMax, bytesMax);
  } catch (error) {
    if (!(error instanceof StorageDamage)) throw error;
    return error.message;
  }
}

for (const format of [1, 3]) {
  test(`format ${format}: short rows share a buffer, and the limits of a scan hold`, (t) => {
    const connection = connectReader(storeOf("sound", format));
    t.after(() => connection.close());
    const table = new Table(connection);
    const buffersOf = (rowsMax: number) => {
      const rows = outcomeOf(table, rowsMax) as StoreEntry[];
      assert.deepEqual(rows, ENTRIES.slice(0, rowsMax));
      return new Set(rows.map(({ key }) => key.buffer)).size;
    };
    assert.equal(buffersOf(1024), ROWS, "the first scan learns that the values are short");
    assert.deepEqual([1024, 16].map(buffersOf), [1, 1]);
    assert.equal(buffersOf(Number.MAX_SAFE_INTEGER), ROWS, "no view keeps an unbounded page alive");
    assert.deepEqual(table.scan(keyOf(ROWS), keyOf(ROWS + 1), 100, 1e6), []);
    assert.deepEqual(table.scan(keyOf(0), keyOf(ROWS), 1024, 1e6, "descending"), ENTRIES.toReversed());
    assert.deepEqual(outcomeOf(table, 100, 257), ENTRIES.slice(0, 3));
  });

  test(`format ${format}: the digests of a scan are returned only if all its values are short records`, (t) => {
    const connection = connectReader(storeOf("digests", format));
    t.after(() => connection.close());
    const table = new Table(connection);
    const digestsOf = (...indexes: number[]) =>
      Buffer.concat(indexes.map((index) => (ENTRIES[index] as StoreEntry).value.subarray(0, 16)));
    // The values 9 and 10 have 21 and 34 bytes. The one before them is too short, and the one behind them too long.
    assert.deepEqual(table.scanDigests(keyOf(9), keyOf(11), 100), digestsOf(9, 10));
    assert.deepEqual(table.scanDigests(keyOf(9), keyOf(ROWS), 2), digestsOf(9, 10));
    assert.deepEqual(table.scanDigests(keyOf(0), keyOf(11), 2, "descending"), digestsOf(10, 9));
    assert.equal(table.scanDigests(keyOf(8), keyOf(11), 100), undefined);
    assert.equal(table.scanDigests(keyOf(9), keyOf(12), 100), undefined);
  });

  test(`format ${format}: a flipped bit has the same effect on both kinds of scans`, () => {
    const file = storeOf("flipped", format);
    const sound = readFileSync(file);
    const random = new SeededRandom(SEED);
    const kinds = new Set<string>();
    for (let flip = 0; flip < FLIPS; flip++) {
      // The bit lies in a row's header or key, behind the rows from which the table learns.
      const at = sound.indexOf(keyOf(20 + below(random, ROWS - 20))) - 4 + below(random, 9);
      writeFileSync(file, sound.with(at, (sound[at] as number) ^ (1 << below(random, 8))));
      const connection = connectReader(file);
      const table = new Table(connection);
      const rowByRow = outcomeOf(table, ROWS);
      outcomeOf(table, 16);
      assert.deepEqual(outcomeOf(table, ROWS), rowByRow, `byte ${at}`);
      connection.close();
      kinds.add(typeof rowByRow);
    }
    assert.deepEqual([...kinds].sort(), ["object", "string"]);
  });

  test(`format ${format}: after a flipped bit, keys that are read together give what each gives alone`, () => {
    const file = storeOf("gets", format);
    const sound = readFileSync(file);
    const random = new SeededRandom(SEED);
    const keys = ENTRIES.map(({ key }) => key);
    let compared = 0;
    for (let flip = 0; flip < FLIPS; flip++) {
      const at = sound.indexOf(keyOf(below(random, ROWS))) - 4 + below(random, 9);
      writeFileSync(file, sound.with(at, (sound[at] as number) ^ (1 << below(random, 8))));
      const connection = connectReader(file);
      const table = new Table(connection);
      for (const [index, value] of table.getSmall(keys).entries()) {
        if (value === LEFT_OUT) continue;
        compared++;
        assert.deepEqual(value, table.get(keyOf(index)), `byte ${at}`);
      }
      connection.close();
    }
    assert.ok(compared > (FLIPS * ROWS) / 2);
  });
}
