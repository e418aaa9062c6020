/** Imports that name their writer, and exports that name their reader, with a real node in this process. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import * as fc from "fast-check";
import { FieldTable } from "../../src/cli/export/field-table.js";
import { withGuards, withoutGuards } from "../../src/cli/export/formula-guard.js";
import { csvRows } from "../../src/cli/import/csv.js";
import { DIALECTS } from "../../src/cli/import/dialects.js";
import { type OneNode, startOneNode } from "../one-node.js";
import "../seed.js";
import { AWKWARD_TEXTS } from "./awkward-texts.js";
import { murmur, type Ran, temporaryFolder } from "./harness.js";

let node: OneNode;
before(async () => {
  node = await startOneNode("buckets: { days: { type: row }, copiedDays: { type: row } }");
});
after(() => node.stop());

const run = (words: readonly string[], input?: string): Promise<Ran> => murmur([...words, "--node", node.url], input);
const folder = temporaryFolder();
const NAMES = ["--columns", "id,note"];
let buckets = 0;

async function valuesOf(bucket: string): Promise<Record<string, unknown>> {
  const entries: [string, unknown][] = [];
  for await (const { key, value } of node.db.bucket(bucket).entries()) entries.push([key, value]);
  return Object.fromEntries(entries);
}

/** Imports a file into a new bucket. `notes` has the field `note` of each record, in the order of the keys 1, 2, … */
async function load(text: string, ...options: string[]): Promise<Ran & { values: unknown[]; notes: unknown[] }> {
  const bucket = `b${buckets++}`;
  writeFileSync(join(folder, bucket), text);
  const ran = await run(["import", join(folder, bucket), "--bucket", bucket, "--key", "id", ...options]);
  const values = Object.values(await valuesOf(bucket));
  return { ...ran, values, notes: values.map((value) => (value as { note: unknown }).note) };
}

/** Exports a bucket, and imports the table with the options that the export prints. */
async function copy(bucket: string, into: string, ...options: string[]): Promise<void> {
  const { stdout, stderr } = await run(["export", bucket, ...options]);
  const words = /an import reads this table with (.*)/.exec(stderr)?.[1]?.replace(/['"]/g, "").split(" ") ?? [];
  const imported = await run(["import", "-", "--bucket", into, ...words], stdout);
  assert.equal(imported.code, 0, stderr + imported.stderr);
}

const DUMPS: readonly [from: string, text: string, notes: unknown[]][] = [
  ["postgres", '1\tC:\\\\new\n2\tone\\ntwo\n3\t\\N\n4\t"Ada"\n5\t\n', ["C:\\new", "one\ntwo", null, '"Ada"', ""]],
  ["postgres", "id\tnote\r\n1\t\\\\N\r\n2\t\\303\\xa9\r\n\\.\r\n", ["\\N", "é"]],
  ["postgres", "1|a\\|b\n2|\\N\n", ["a|b", null]],
  ["postgres-csv", '1,\n2,""\n3,C:\\new\n4, \n', [null, "", "C:\\new", " "]],
  ["mysql", "1\tone\\\ntwo\n2\t\\N\n3\té\\\t\\01\r\n", ["one\ntwo", null, "é\t\u00001\r"]],
  ["mariadb", "1\ta\r\n2\t\\N\r\n", ["a", null]],
  ["mysql-csv", '1,"a,\\"b\\\\"\n2,\\N\n3,""\n', ['a,"b\\', null, ""]],
  ["cqlsh", '1,\\"Ada\\"\r\n2,\r\n3,"a,\\"\nb"\r\n4,C:\\\\new\r\n', ['"Ada"', null, 'a,"\nb', "C:\\new"]],
  ["spreadsheet", "id;note\n1;'=1\n  \n;\n2\n", ["=1", null]],
  ["cqlsh-doubled", '1,\\"a\\\\nb\\\\xa0\r\n2,C:\\\\\\\\new\r\n', ['"a\nb\u00a0', "C:\\new"]],
];

test("dumps come in with their escapes, their nulls and their first row", async () => {
  for (const [from, text, expected] of DUMPS) {
    const { code, notes, stderr } = await load(text, "--from", from, ...NAMES);
    assert.deepEqual([code, notes], [0, expected], stderr);
  }
  const named = await load('id,note\n1,NULL\n2,"NULL"\n3,\n', "--from", "postgres-csv", "--null", "NULL");
  assert.deepEqual(named.notes, [null, "NULL", ""]);
  const typed = await load("1\t1.234\n2\t\\N\n", "--from", "postgres", ...NAMES, "--types", "auto");
  assert.deepEqual(typed.notes, [1.234, null]);
});

const JSON_ROWS = [
  { id: 1, note: 'one\ntwo "C:\\new"', tags: ["a", "b"], active: true },
  { id: 2, note: "é\t\u0001", tags: [], active: null },
];
const JSON_LINES = JSON_ROWS.map((row) => JSON.stringify(row));
const doubled = (line: string): string => line.replaceAll("\\", "\\\\");

test("with --from, a row of JSON is unescaped and then read, whatever the file's name and header", async () => {
  const writers: Record<string, (line: string) => string> = {
    postgres: doubled,
    mariadb: doubled,
    "postgres-csv": (line) => `"${line.replaceAll('"', '""')}"`,
    "mysql-csv": (line) => `"${doubled(line).replaceAll('"', '\\"')}"`,
  };
  for (const [from, write] of Object.entries(writers)) {
    for (const [name, header] of Object.entries({ "rows.json": "", "rows.csv": "row_to_json\n", rows: "" })) {
      const bucket = `b${buckets++}`;
      writeFileSync(join(folder, name), `${header}${JSON_LINES.map(write).join("\n")}\n`);
      const { code, stderr } = await run([
        "import",
        join(folder, name),
        "--bucket",
        bucket,
        "--key",
        "id",
        "--from",
        from,
      ]);
      assert.deepEqual([code, Object.values(await valuesOf(bucket))], [0, JSON_ROWS], stderr);
      assert.doesNotMatch(stderr, /\n./);
    }
  }
  // The only column of a table may have texts that look like JSON.
  assert.deepEqual((await load('id\n{"a":1}\n', "--from", "postgres")).values, [{ id: '{"a":1}' }]);
  assert.deepEqual((await load('note;id\n"{""a"":1}";1\n', "--from", "postgres-csv")).notes, ['{"a":1}']);
  assert.deepEqual((await load('{"id":1}\n \n{"id":2}\n', "--from", "postgres")).code, 0);
});

test("JSON with escapes but without --from, and the reverse, are named", async () => {
  const paths = '{"id":1,"note":"C:\\\\\\\\new\\\\n"}\n';
  assert.match((await load(paths)).stderr, /:1: all backslashes come in pairs; .* --from postgres/);
  assert.doesNotMatch((await load(`${paths}${JSON_LINES[1]}\n`)).stderr, /\n./);

  const { code, values, stderr } = await load(`${JSON_LINES[0]}\n\\N\n[{"id":3}]\n`, "--from", "postgres");
  assert.deepEqual([code, values], [1, []]);
  assert.match(stderr, /:1: .*JSON without the escapes of postgres.*\n.*:2: expected a JSON object\n.*:3: .*a list/);
  assert.match((await load(paths, "--from", "postgres", "--nest")).stderr, /--nest is for CSV/);
});

test("an escape that the named writer never makes gets a notice", async () => {
  const foreign: [from: string, text: string][] = [
    ["postgres", "1\tC:\\Users\\nina\n"],
    ["postgres", "1\tC:\\New\n"],
    ["postgres", "1\tC:\\2026\n"],
    ["mysql", "1\tC:\\bin\n"],
    ["mysql-csv", '"1","C:\\new\\temp"\n'],
    ["cqlsh", "1,C:\\xyz\n"],
  ];
  for (const [from, text] of foreign) {
    const { stderr } = await load(text, "--from", from, ...NAMES);
    assert.match(stderr, /:1: \S+ never writes a backslash before ".", .*without --from, and with --header-line 0/);
    assert.deepEqual((await load(text, "--header-line", "0", ...NAMES)).notes, [/C:[^"\n]*/.exec(text)?.[0]]);
  }
  assert.match((await load('{"id":1,"note":"\\u00e9"}\n', "--from", "postgres")).stderr, /:1: postgres never writes/);
  // COPY reads the octal escapes of one of these dumps, but does not write them.
  for (const [from, text] of DUMPS.filter(([, text]) => !text.includes("\\303")))
    assert.doesNotMatch((await load(text, "--from", from, ...NAMES)).stderr, /never writes/);
});

test("booleans are read and written as each database spells them", async () => {
  const auto = (text: string, from: string) => load(text, "--from", from, ...NAMES, "--types", "auto");
  assert.deepEqual((await auto("1\tt\n2\tf\n3\t\\N\n", "postgres")).notes, [true, false, null]);
  assert.deepEqual((await auto("1,t\n2,f\n", "postgres-csv")).notes, [true, false]);
  assert.deepEqual((await auto("1,m\n2,f\n", "postgres-csv")).notes, ["m", "f"]);
  assert.deepEqual((await auto("1\tt\n2\tf\n", "mysql")).notes, ["t", "f"]);
  const digits = await auto("1\t1\n2\t0\n", "mysql");
  assert.deepEqual(digits.notes, [1, 0]);
  assert.match(digits.stderr, /the column note has only 0 and 1; --types note:boolean/);

  await node.db.bucket("flags").put("a", { paid: true, any: true });
  await node.db.bucket("flags").put("b", { paid: false, any: 5 });
  const { stdout, stderr } = await run(["export", "flags", "--to", "mysql"]);
  assert.deepEqual(stdout.trim().split("\n").sort(), ["a\t1\t1", "b\t0\t5"]);
  assert.match(stderr, /--types paid:boolean,any:json\n.*any has booleans among other values/);
});

test("an escape may lie across the end of a window of the reader", async () => {
  for (const start of ["", "x"]) {
    async function* chunks(): AsyncGenerator<Buffer> {
      yield Buffer.from(`1\t${start}${"\\\n".repeat(70_000)}\n2\t\\N\n`);
    }
    const rows: unknown[] = [];
    for await (const { line, cells } of csvRows(chunks(), { delimiter: "\t", dialect: DIALECTS.mysql }, 2))
      rows.push(line, cells[1]);
    assert.deepEqual(rows, [1, start + "\n".repeat(70_000), 70_002, null]);
  }
});

test("a file that is not the named dump is refused, and so is a row that lacks cells or a key", async () => {
  const refusals: [string, string[], RegExp][] = [
    ['1,"a"\n', NAMES, /expected tabs; .*--from postgres-csv/],
    ["1\ta\n", [], /no header, name all columns with --columns/],
    ['"id"\t"note"\n', [], /the names of the columns are in quotes.*--from postgres-csv/],
    ['{"id":1}\n', NAMES, /is JSON, .*leave out --columns/],
    ["1\ta\tb\n", NAMES, /2 names, but .* 3 columns/],
    ["--\n-- PostgreSQL database dump\n", NAMES, /a dump in SQL/],
  ];
  for (const [text, options, message] of refusals) {
    const { stderr, values } = await load(text, "--from", "postgres", ...options);
    assert.match(stderr, message);
    assert.deepEqual(values, []);
  }
  const { code, stderr, notes } = await load("1\ta\n2\n\\N\t\\N\n", "--from", "mysql", ...NAMES);
  assert.deepEqual([code, notes], [1, ["a"]]);
  assert.match(stderr, /:2: expected 2 fields, found 1\n.*:3: column id: a key cannot be null/);
});

test("--null '\\N' is refused beside escapes, however late they come, but not beside plain backslashes", async () => {
  const options = [...NAMES, "--header-line", "0", "--null", "\\N"];
  const late = `1\t${"x".repeat(70_000)}\n2\ta\\nb\n`;
  for (const text of ["1\tC:\\\\new\n", "1\tone\\\ntwo\n", '1,\\"Ada\\"\r\n', '1,x\n2,"a\\"b"\n', late]) {
    const { stderr, values } = await load(text, ...options);
    assert.match(stderr, /other escapes too.*--from mysql/);
    assert.deepEqual(values, []);
  }
  assert.match(
    (await run(["import", "-", "--bucket", "piped", "--key", "id", ...options], late)).stderr,
    /:2: .*other escapes too/,
  );
  assert.deepEqual((await load("1,C:\\new\n2,C:\\Users\n3,\\N\n", ...options)).notes, ["C:\\new", "C:\\Users", null]);
  assert.deepEqual((await load("1,C:\\new\n2,\\N\n", ...options, "--from", "database")).notes, ["C:\\new", null]);
});

test("other suspicions get a notice, and change nothing", async () => {
  const cases: [string, string[], unknown[], RegExp][] = [
    ["1,a\n2,b\n", NAMES, ["b"], /:1: "1,a" is taken for the header; .*--header-line 0/],
    ["id,text\n", [...NAMES, "--from", "cqlsh"], ["text"], /taken for a record; .*--header-line 1/],
    ["id,note\n1\n2\n", ["--null", "\\N"], ["", ""], /:2: too few cells in 2 rows/],
    ["id\tnote\n1\ta\\nb\n", [], ["a\\nb"], /:2: backslashes .*--from postgres/],
    ['id\tnote\n1\t"Ada"\n2\t\\N\n', ["--null", "\\N"], ["Ada", null], /:2: the quotes .*--from postgres/],
    ['id,note\n1,\n2,""\n', ["--null", ""], [null, null], /:3: .*--from postgres-csv/],
    ["1\ta\r\n2\tb\n", [...NAMES, "--from", "mysql"], ["a\r", "b"], /:1: the carriage return/],
    ['"1"\t"a"\n', [...NAMES, "--from", "mysql"], ['"a"'], /:1: .*--from mysql-csv/],
    ["1, a\n", [...NAMES, "--from", "cqlsh"], [" a"], /:1: the spaces/],
    ["id,note\n1,'@ada\n", [], ["'@ada"], /:2: .*--from spreadsheet/],
    ["id,note\n1,a\\\\nb\n", ["--from", "cqlsh"], ["a\\nb"], /:2: .*--from cqlsh-doubled/],
  ];
  for (const [text, options, expected, notice] of cases) {
    const { code, notes, stderr } = await load(text, ...options);
    assert.deepEqual([code, notes], [0, expected]);
    assert.match(stderr, notice);
  }
  assert.doesNotMatch((await load("ID,Note\n1,'tis\n2,C:\\Users\n3,\n", ...NAMES)).stderr, /\n./);
});

test("--nest makes lists and keeps abbreviations, int takes exponents, and --skip takes commas", async () => {
  const csv = 'id,tags.1,tags.0,year.2026,Avg. price,a,b,"c,d"\n1,y,x,z,1.2E+03,,,\n2,,,,1.25E+01,,,\n';
  const { values, stderr } = await load(csv, "--nest", "--types", "Avg. price:int", "--skip", "a,b", "--skip", "c,d");
  assert.deepEqual(values, [{ id: "1", tags: ["x", "y"], year: { 2026: "z" }, "Avg. price": 1200 }]);
  assert.match(stderr, /:3: .*expected a whole number/);
});

test("each reader gets its own form of all fields", async () => {
  await node.db.bucket("forms").put("-k", { a: "", b: null, c: "\\.", d: "x;=1" });
  const table = async (...options: string[]): Promise<string> => (await run(["export", "forms", ...options])).stdout;
  assert.equal(await table("--to", "database"), '_key,a,b,c,d\n-k,"",,"\\.","x;=1"\n');
  assert.equal(await table("--to", "spreadsheet"), `\ufeff_key,a,b,c,d\n'-k,"",,"\\.","x;'=1"\n`);
  assert.equal(await table("--to", "mysql"), "-k\t\t\\N\t\\\\.\tx;=1\n");
  assert.equal(await table("--columns", "d,*"), "d,_key,a,b,c\nx;=1,'-k,,,\\.\n");
});

test("* leaves out no field in silence", async () => {
  await node.db.bucket("uneven").put("a", { x: 1, _key: "own" });
  await node.db.bucket("uneven").put("b", { y: 2 });
  await copy("uneven", "copiedUneven", "--to", "database");
  assert.deepEqual(await valuesOf("copiedUneven"), await valuesOf("uneven"));

  const content = { value: Buffer.from('{"late":1}'), contentType: "application/json" };
  assert.throws(() => new FieldTable(["*"], new Set(["_key"]), undefined).lineOf({ key: "a", content }), /late is new/);
  assert.match((await run(["export", "uneven", "--columns", "*", "--after", "x"])).stderr, /--after: name the columns/);
});

test("the cells of a row come back, with nested fields", async () => {
  await node.db.bucket("days").put("@ada", { at: { hour: 9 } }, { sort: "-mon" });
  for (const columns of ["*", "_key,_sort,at.hour"]) {
    await copy("days", "copiedDays", "--to", "spreadsheet", "--columns", columns);
    assert.deepEqual((await node.db.bucket("copiedDays").get("@ada", { sort: "-mon" })).value, { at: { hour: 9 } });
  }
});

test("all bytes are base64, also those that are UTF-8 or begin with a plus", async () => {
  for (const hex of ["ff00", "2f77413d", "0001", "fa01"])
    await node.db.bucket("digests").put(hex, Buffer.from(hex, "hex"));
  const { stdout } = await run(["export", "digests", "--columns", "_key,_value"]);
  assert.deepEqual(stdout.trim().split("\n").slice(1).sort(), [
    "0001,AAE=",
    "2f77413d,L3dBPQ==",
    "fa01,+gE=",
    "ff00,/wA=",
  ]);
});

const piece = fc.oneof(
  { weight: 5, arbitrary: fc.constantFrom("\0", ...AWKWARD_TEXTS) },
  fc.string({ unit: "binary" }),
);
const text = fc.array(piece, { maxLength: 4 }).map((pieces) => pieces.join(""));

test("wherever a spreadsheet splits a guarded text, it finds no formula, and the guards come off again", async () => {
  const property = fc.property(text, (plain) => {
    const guarded = withGuards(plain);
    assert.equal(withoutGuards(guarded), plain);
    if (!/^[-+][\d.,]+$/.test(plain)) assert.doesNotMatch(guarded, /(^|[;\t\r\n])[ "]*[-+=@＝]/);
  });
  await fc.assert(property, { numRuns: 2000 });
});

test("each form comes back through an import unchanged", async () => {
  const json = fc.oneof(
    fc.integer().map((count) => count / 1000),
    fc.array(text),
  );
  const value = fc.record({
    "@a": fc.option(text),
    json: fc.option(json),
    flag: fc.option(fc.boolean()),
    z: fc.option(text),
  });
  const entries = fc.array(fc.tuple(text.filter(Boolean), value), { minLength: 1, maxLength: 30, size: "max" });
  const property = fc.property(entries, async (records) => {
    const bucket = `b${buckets++}`;
    for (const [key, each] of records) await node.db.bucket(bucket).put(key, each);
    for (const to of ["spreadsheet", "database", "mysql"]) {
      await copy(bucket, bucket + to, "--to", to);
      assert.deepEqual(await valuesOf(bucket + to), structuredClone(Object.fromEntries(records)));
    }
  });
  await fc.assert(property, { numRuns: 12 });
});
