/** The lines of an export, and its file, which is there as a whole or not at all. */

import assert from "node:assert/strict";
import { appendFileSync, existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { gunzipSync } from "node:zlib";
import { parse } from "csv-parse/sync";
import * as fc from "fast-check";
import { csvLine, ndjsonLine, type Write, writeOfRow, writesOfLine } from "../../src/cli/export/exported.js";
import { OutputFile } from "../../src/cli/export/output.js";
import { compact, membersOf } from "../../src/util/exact-json.js";
import { temporaryFolder } from "./harness.js";

const TYPES = ["application/json", "text/plain", "image/png", "application/json; charset=utf-8"];
const values = fc.oneof(
  fc.uint8Array({ maxLength: 20 }).map((bytes) => Buffer.from(bytes)),
  fc.string({ unit: "binary" }).map((text) => Buffer.from(text)),
  fc.json().map((text) => Buffer.from(text)),
  fc
    .constantFrom('{ "a": 1.10 }', '{"value":1}', '{\n"a":1}', "12345678901234567890", " 1")
    .map((text) => Buffer.from(text)),
);
const names = fc.oneof(
  fc.string({ unit: "binary", minLength: 1 }),
  fc.constantFrom(',"value":1', '"', "\r", "a\tb", "=1"),
);
const puts = fc
  .tuple(values, fc.constantFrom(...TYPES), fc.constantFrom(undefined, "2027-01-01T00:00:00.000Z"))
  .map(([value, contentType, expiresAt]) => ({ value, contentType, expiresAt }));
const sorts = fc.option(names, { nil: undefined });
const contents = fc.oneof(
  puts,
  fc.record(
    {
      op: fc.constantFrom('{"add":5}', '{"set":{"a":1.10,"op":{}}}'),
      expiresAt: fc.constantFrom(undefined, "2027-01-01T00:00:00.000Z"),
    },
    { noNullPrototype: true },
  ),
);
const writes: fc.Arbitrary<Write> = fc
  .tuple(names, sorts, contents)
  .map(([key, sort, content]) => ({ key, sort, content }));

test("each write is the same after it was a line, in JSON and in CSV", async () => {
  await fc.assert(
    fc.property(writes, (write) => {
      const line = ndjsonLine("b", write);
      assert.deepEqual(writesOfLine(JSON.parse(line), line), [write]);
      const [row] = parse(csvLine("b", write), { record_delimiter: ["\r\n", "\n", "\r"] });
      assert.deepEqual(writeOfRow(row as string[]), write);
    }),
  );
});

test("a file appears when it is complete, and goes on where its last page ended", async () => {
  const path = join(temporaryFolder(), "users.ndjson.gz");
  const identity = { cluster: "demo", bucket: "users", format: "ndjson" };
  const first = new OutputFile(path, identity, false);
  await first.write("1\n", { after: "one", records: 1 });
  appendFileSync(`${path}.unfinished`, "half a page, which is longer than the page that takes its place");
  assert.equal(existsSync(path), false);
  assert.throws(() => new OutputFile(path, { ...identity, bucket: "carts" }, true), /another bucket/);
  const second = new OutputFile(path, identity, true);
  assert.deepEqual([second.begin.after, second.begin.records], ["one", 1]);
  await second.write("2\n", { after: undefined, records: 2 });
  second.finish();
  assert.equal(String(gunzipSync(readFileSync(path))), "1\n2\n");
  assert.deepEqual([existsSync(`${path}.unfinished`), existsSync(`${path}.murmur-export`)], [false, false]);
});

test("JSON of several lines can be read in an export, and comes back byte for byte unless it is edited", () => {
  const content = {
    value: Buffer.from('{\n  "price": 1.10\n}\n'),
    contentType: "application/json",
    expiresAt: undefined,
  };
  const line = ndjsonLine("b", { key: "a", content });
  assert.ok(line.endsWith(',"value":{"price":1.10}}'), line);
  const valueIn = (text: string) => writesOfLine(JSON.parse(text), text)?.[0]?.content;
  assert.deepEqual(valueIn(line), content);
  assert.deepEqual(valueIn(line.replace("1.10", "2")), { ...content, value: Buffer.from('{"price":2}') });
});

test("an export that has failed before its first page begins its file again", async () => {
  const path = join(temporaryFolder(), "users.csv");
  const identity = { cluster: "demo", bucket: "users", format: "csv" };
  const start = { after: undefined, records: 0 };
  await new OutputFile(path, identity, false).write("head\n", start);
  const second = new OutputFile(path, identity, true);
  await second.write("head\n", start);
  second.finish();
  assert.equal(readFileSync(path, "utf8"), "head\n");
});

test("the members of a JSON text are those that JSON.parse finds", async () => {
  const containers = fc.oneof(fc.array(fc.jsonValue()), fc.dictionary(fc.string(), fc.jsonValue()));
  await fc.assert(
    fc.property(containers, (value) => {
      const indented = JSON.stringify(value, undefined, 2);
      assert.equal(compact(indented), JSON.stringify(value));
      const members = [...membersOf(indented)].map(([name, json]) => [name, compact(json)]);
      assert.deepEqual(
        members,
        Object.entries(value).map(([name, member]) => [name, JSON.stringify(member)]),
      );
    }),
  );
});
