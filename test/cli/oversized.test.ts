/** Each reader rejects a record that is too long, once and without parsing it, and reads the records around it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { RECORD_BYTES_MAX, wholeRecordBytesMax } from "../../src/cli/import/record-size.js";
import { type RecordOptions, recordsOf } from "../../src/cli/import/records.js";
import { compact, jsonAt } from "../../src/util/exact-json.js";

const OPTIONS = { key: ["id"], separator: ":", sort: undefined, value: undefined, type: "register", hasCells: false };
const BYTES_MAX = 140_000;

/** The place of each record, with its key or its trouble. The text arrives in chunks of an odd length. */
async function read(text: string, options: Partial<RecordOptions>): Promise<string[]> {
  const bytes = Buffer.from(text);
  async function* chunks(): AsyncGenerator<Buffer> {
    for (let at = 0; at < bytes.length; at += 1001) yield bytes.subarray(at, at + 1001);
  }
  const source = { name: "stdin", encoding: "UTF-8", head: bytes.subarray(0, 1000), chunks: chunks() };
  const found: string[] = [];
  for await (const record of recordsOf(source, { ...OPTIONS, bytesMax: BYTES_MAX, ...options }).records)
    found.push(`${record.place} ${"trouble" in record ? record.trouble.split(";")[0] : record.write.key}`);
  return found;
}

const many = (text: string): string => text.repeat(30_000);
const OBJECT = `{"id":"b","list":[${many('{"id":"\\"}"},')}1]}`;

const FILES: readonly [name: string, from: string | undefined, text: string, places: readonly number[]][] = [
  ["NDJSON", undefined, `{"id":"a"}\n${OBJECT}\n{"id":"c"}`, [1, 2, 3]],
  ["an array", undefined, `[{"id":"a"},${OBJECT},{"id":"c"}]`, [1, 2, 3]],
  ["objects", undefined, `{\n"id":"a"}\n${OBJECT}\n{"id":"c"}`, [1, 2, 3]],
  ["CSV", undefined, `id,n\r\na,1\r\n\r\nb,${many("words")}\r\nc,1`, [2, 4, 5]],
  ["CSV with returns", undefined, `id,n\ra,1\rb,${many("words")}\rc,1`, [2, 3, 4]],
  ["CSV with rows in a cell", undefined, `id,n\na,1\nb,"${many('x,""\n')}"\nc,1`, [2, 3, 30_004]],
  ["a dump with quotes as text", "postgres", `id\tn\na\t1\nb\t"${many("one\\n")}\nc\t1`, [2, 3, 4]],
  ["a dump with escaped breaks", "mysql", `id\tn\na\t1\nb\t${many("x\ry\\\n")}\\\\\nc\t1`, [2, 3, 30_004]],
  ["a dump with escaped quotes", "mysql-csv", `id,n\na,1\nb,"${many('x,\\"\n')}"\nc,1`, [2, 3, 30_004]],
  ["dumped JSON", "postgres", `{"id":"a"}\n{"id":"b","n":"${many("one\\\\n")}"}\n{"id":"c"}`, [1, 2, 3]],
];

for (const [name, from, text, [a, b, c]] of FILES) {
  test(`a long record of ${name} is rejected beyond the bound, and read within it`, async () => {
    assert.deepEqual(await read(text, { from }), [`${a} a`, `${b} longer than 140,000 bytes`, `${c} c`]);
    assert.deepEqual(await read(text, { from, bytesMax: text.length }), [`${a} a`, `${b} b`, `${c} c`]);
  });
}

test("a stray quote costs only its own row, although the rows behind it exceed the bound together", async () => {
  const cell = many("one");
  const found = await read(`id,n\na,"open\nb,${cell}\nc,${cell}\n`, {});
  assert.deepEqual(found, ["2 a quote is left open", "3 b", "4 c"]);
});

test("a row with a vast number of fields is rejected within the bound too", async () => {
  const found = await read(`id,n\na${",".repeat(200_000)}\nb,1\n`, { bytesMax: RECORD_BYTES_MAX });
  assert.deepEqual(found, ["2 more than 200,000 fields in one row", "3 b"]);
});

test("the bound follows the cluster's limit on values", () => {
  const bounds = [100, 2 ** 20, 2 ** 21, 2 ** 24, undefined].map((limit) => wholeRecordBytesMax(limit));
  assert.deepEqual(bounds, [2 ** 23, 2 ** 23, 2 ** 24, RECORD_BYTES_MAX, RECORD_BYTES_MAX]);
});

test("millions of escapes in a text of JSON do not overflow the stack", () => {
  const json = `{"note": "${"\\n".repeat(10_000_000)}\\" \\\\", "id": 1.10}`;
  assert.equal(jsonAt(json, ["id"]), "1.10");
  assert.equal(compact(json).length, json.length - 3);
});
