/** Files as spreadsheets, Windows and people save them: what `murmur import` makes of them, without a cluster. */

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { gzipSync } from "node:zlib";
import iconv from "iconv-lite";
import { type RecordOptions, recordsOf } from "../../src/cli/import/records.js";
import { openSource } from "../../src/cli/import/source.js";
import { temporaryFolder } from "./harness.js";

const folder = temporaryFolder();
const OPTIONS = { key: ["id"], separator: ":", sort: undefined, value: undefined, type: "register", hasCells: false };

interface Read {
  readonly stored: Record<string, unknown>;
  readonly troubles: readonly string[];
}

/** What each record of a file becomes, as text: its value or change, or why it is refused. */
async function texts(text: string, options: Partial<RecordOptions> = {}, name = "records"): Promise<string[]> {
  const file = join(folder, name);
  writeFileSync(file, text);
  const found: string[] = [];
  for await (const record of recordsOf(await openSource(file, undefined), { ...OPTIONS, ...options }).records) {
    if ("trouble" in record) found.push(`refused: ${record.trouble}`);
    else found.push("op" in record.write.content ? record.write.content.op : String(record.write.content.value));
  }
  return found;
}

async function read(
  name: string,
  text: string | Buffer,
  options: Partial<RecordOptions> = {},
  encoding?: string,
): Promise<Read> {
  const file = join(folder, name);
  writeFileSync(file, text);
  const { records } = recordsOf(await openSource(file, encoding), { ...OPTIONS, ...options });
  const stored: Record<string, unknown> = {};
  const troubles: string[] = [];
  for await (const record of records) {
    if ("trouble" in record) troubles.push(`${record.place}: ${record.trouble}`);
    else {
      const { key, sort, content } = record.write;
      const text = "op" in content ? content.op : content.value.toString();
      stored[sort === undefined ? key : `${key} ${sort}`] =
        "value" in content && content.contentType.startsWith("text/") ? text : JSON.parse(text);
    }
  }
  return { stored, troubles };
}

const ADA = { "1": { id: "1", name: "Ada" } };
const ZOE = { "1": { id: "1", name: "Zoë" } };
const BOTH = { ...ADA, "2": { id: "2", name: "Bob" } };
const utf16 = (text: string, encoding = "utf-16le") => iconv.encode(text, encoding, { addBOM: true });

const FILES: readonly (readonly [name: string, text: string | Buffer, stored: object])[] = [
  ["semicolons.csv", "id;name\n1;Ada\n2;Bob\n", BOTH],
  ["tabs.tsv", "id\tname\r\n1\tAda\r\n2\tBob", BOTH],
  ["bars.txt", "id|name\n1|Ada\n", ADA],
  ["returns.csv", "id,name\r1,Ada\r2,Bob\r", BOTH],
  ["title.csv", "People 2024,\n,\nid,name\n1,Ada\n", ADA],
  ["blank.csv", "\r\n\r\nid,name\r\n\r\n1,Ada\r\n", ADA],
  ["sep.csv", "sep=;\r\nid;name\r\n1;Ada\r\n", ADA],
  ["powershell.csv", '#TYPE System.Management.Automation.PSCustomObject\r\n"id","name"\r\n"1","Ada"\r\n', ADA],
  ["empty-columns.csv", "id,name,,\n1,Ada,,\n,,,\n", ADA],
  ["uneven.csv", "id,name\n1,Ada,\n2,Bob,,\n", BOTH],
  ["short.csv", "id,name,note\n1,Ada\n", { "1": { id: "1", name: "Ada", note: "" } }],
  ["index.csv", ",id\n0,1\n", { "1": { column_1: "0", id: "1" } }],
  ["spaced.csv", "id, name\n1, Ada\n2, Bob\n", BOTH],
  [
    "quotes.csv",
    'id,name\n1, "Doe, Jane"\n2,5" pipe\n',
    { "1": { id: "1", name: "Doe, Jane" }, "2": { id: "2", name: '5" pipe' } },
  ],
  ["utf16.csv", utf16("id,name\r\n1,Zoë\r\n"), ZOE],
  ["utf16be.ndjson", utf16('{"id":"1","name":"Zoë"}\r\n', "utf-16be"), ZOE],
  ["zero.csv", "id,name\n1,a\0b\n", { "1": { id: "1", name: "a\0b" } }],
  ["marked.csv", "\ufeffid,name\n1,Zoë\n", ZOE],
  ["packed.csv.gz", gzipSync("id,name\n1,Ada\n2,Bob\n"), BOTH],
  ["array.json", '[{"id":"1","name":"Ada"},\n {"id":"2","name":"Bob"}]\n', BOTH],
  ["pretty.json", '{\n  "id": "1",\n  "name": "Ada"\n}\n{\n  "id": "2",\n  "name": "Bob"\n}\n', BOTH],
  ["returns.ndjson", '{"id":"1","name":"Ada"}\r{"id":"2","name":"Bob"}\r', BOTH],
  ["arrays.jsonl", '["id","name"]\n["1","Ada"]\n["2","Bob"]\n', BOTH],
  ["stdin-like", '\n{"id":"1","name":"Ada"}\n', ADA],
  [
    "get.ndjson",
    '{"bucket":"b","key":"1","status":200,"found":true,"value":"eyJhIjoxfQ==","contentType":"application/json"}\n',
    {},
  ],
];

test("ordinary files are read as they are meant", async () => {
  for (const [name, text, stored] of FILES.slice(0, -1)) {
    assert.deepEqual(await read(name, text), { stored, troubles: [] }, name);
  }
  const [name, text] = FILES.at(-1) as (typeof FILES)[number];
  assert.deepEqual(await read(name, text, { key: ["key"] }), { stored: { "1": { a: 1 } }, troubles: [] });
});

test("a file that is not clear is refused with the option that makes it clear", async () => {
  const western = iconv.encode("id,name\r\n1,Zoë\r\n", "windows-1252");
  await assert.rejects(read("western.csv", western), /western\.csv:2: not UTF-8; .* --encoding windows-1252, .* 1,Zoë/);
  assert.deepEqual(await read("western.csv", western, {}, "windows-1252"), { stored: ZOE, troubles: [] });
  assert.deepEqual((await read("western.csv", western, {}, "utf-8")).troubles, [
    "2: not UTF-8; --encoding names the encoding of the file",
  ]);
  await assert.rejects(read("a.csv", "id\n", {}, "window-1252"), /did you mean windows-1252\?/);
  await assert.rejects(read("twice.csv", "id,name,name\n1,a,b\n"), /--columns "id,name,name3"/);
  const columns = ["id", "first", "last"];
  assert.deepEqual((await read("twice.csv", "id,name,name\n1,a,b\n", { columns })).stored, {
    "1": { id: "1", first: "a", last: "b" },
  });
  assert.deepEqual((await read("none.csv", "1,a,b\n", { columns, headerLine: 0 })).stored, {
    "1": { id: "1", first: "a", last: "b" },
  });
  await assert.rejects(read("late.csv", "a,b\nid,name\n1,Ada\n"), /add --header-line 2/);
  assert.deepEqual((await read("late.csv", "a,b\nid,name\n1,Ada\n", { headerLine: 2 })).stored, ADA);
  await assert.rejects(read("sheet.csv", Buffer.from("PK\u0003\u0004...")), /Excel workbook/);
});

test("UTF-32 and unmarked UTF-16 are refused until their encoding is named", async () => {
  const text = "id,name\r\n1,Ada\r\n";
  for (const [written, addBOM, named] of [
    ["utf-16le", false, "utf-16"],
    ["utf-16be", false, "utf-16"],
    ["utf-32le", true, "utf-32"],
    ["utf-32be", true, "utf-32"],
  ] as const) {
    const bytes = iconv.encode(text, written, { addBOM });
    await assert.rejects(read("wide.csv", bytes), /has zero bytes: .* --encoding utf-16, utf-32/);
    assert.deepEqual(await read("wide.csv", bytes, {}, named), { stored: ADA, troubles: [] }, written);
  }
});

test("a code that is left to users rejects the record, unless the encoding defines it", async () => {
  const withCode = (code: string) =>
    Buffer.concat([Buffer.from("id,name\n1,Ada\n2,"), Buffer.from(`${code}0a`, "hex")]);
  const table = [
    ["gb2312", "gb18030", "aaa1"],
    ["gbk", "gb18030", "a140"],
    ["Shift_JIS", "cp932", "f941"],
  ] as const;
  for (const [lacking, defining, code] of table) {
    assert.equal((await read("codes.csv", withCode(code), {}, lacking)).troubles.length, 1, lacking);
    assert.deepEqual((await read("codes.csv", withCode(code), {}, defining)).troubles, [], defining);
  }
  const marked = iconv.encode("\ufeffid,name\n1,Ada\n", "gb18030");
  assert.deepEqual(await read("marked.csv", marked, {}, "gb18030"), { stored: ADA, troubles: [] });
});

// iconv-lite 1 decodes as browsers do: it reads ascii and iso-8859-1 as windows-1252, in which no byte is invalid.
test("an encoding means what its name says, and a byte that it lacks rejects the record", async () => {
  const withByte = (byte: number) => Buffer.concat([Buffer.from("id,name\n1,Ada\n2,"), Buffer.of(byte, 10)]);
  for (const [encoding, byte] of [
    ["ascii", 0xeb],
    ["US-ASCII", 0x80],
    ["windows-1252", 0x81],
    ["cp1250", 0x83],
    ["windows-874", 0x81],
    ["tis-620", 0xa0],
  ] as const) {
    const { stored, troubles } = await read("bytes.csv", withByte(byte), {}, encoding);
    assert.deepEqual(stored, ADA, encoding);
    assert.equal(troubles.length, 1, encoding);
  }
  for (const [encoding, byte, name] of [
    ["iso-8859-1", 0x80, "\u0080"],
    ["ISO_8859-1:1987", 0x80, "\u0080"],
    ["latin5", 0x80, "\u0080"],
    ["iso-8859-11", 0x80, "\u0080"],
    ["koi8-u", 0xae, "╝"],
    ["windows-1252", 0x80, "€"],
  ] as const) {
    const { stored } = await read("bytes.csv", withByte(byte), {}, encoding);
    assert.deepEqual(stored, { ...ADA, "2": { id: "2", name } }, encoding);
  }
});

test("a record with a mistake is reported with its line, and the others are read", async () => {
  const open = await read("open.csv", 'id,size\n1,"open\n2,7\nonly text\n3,8\n');
  assert.deepEqual(Object.keys(open.stored), ["2", "3"]);
  assert.deepEqual(open.troubles, [
    "2: a quote is left open",
    "4: expected 2 fields, found 1, after a quote that is left open",
  ]);
  const numbers = await read(
    "numbers.ndjson",
    '{"id":1.10}\n{"id":1734685200.1234568}\n{"id":1e3}\n{"id":0.5}\n{"id":7}\n',
  );
  assert.deepEqual([Object.keys(numbers.stored), numbers.troubles.length], [["7", "0.5"], 3]);
});

test("rows that are longer than what is parsed at once stay whole", async () => {
  const long = 'x,"y"\r\n'.repeat(15_000);
  const rows = Array.from({ length: 3000 }, (_, index) => `${index},"${index} ""quoted""\r\n"\r\n`).join("");
  const { stored, troubles } = await read(
    "long.csv",
    `id,note\r\n${rows}a,"${long.replaceAll('"', '""')}"\r\nb,5" pipe\r\n`,
  );
  assert.deepEqual([Object.keys(stored).length, troubles], [3002, []]);
  assert.deepEqual(stored.a, { id: "a", note: long });
  assert.deepEqual(stored["2999"], { id: "2999", note: '2999 "quoted"\r\n' });
});

test("what is stored depends on the type of the bucket", async () => {
  const visits = 'page,count\nhome,+5\nabout,-2\nx,"1,234"\n';
  assert.deepEqual(await read("visits.csv", visits, { key: ["page"], type: "counter" }), {
    stored: { home: { add: 5 }, about: { add: -2 } },
    troubles: ['4: expected a whole number such as 1234, found "1,234"'],
  });
  const tags = '{"id":"a","tags":["x","y"]}\n{"id":"b","tags":"z"}\n';
  assert.deepEqual((await read("tags.ndjson", tags, { type: "set" })).stored, {
    a: { add: ["x", "y"] },
    b: { add: ["z"] },
  });
  assert.deepEqual((await read("map.csv", "id,name\n1,Ada\n", { type: "map" })).stored, { "1": { set: ADA["1"] } });
  const cells = { key: ["country", "code"], sort: "day", value: "text", hasCells: true };
  assert.deepEqual((await read("cells.csv", "country,code,day,text\nFR,01,2026-12-20,hello\n", cells)).stored, {
    "FR:01 2026-12-20": "hello",
  });
});

const ID = "1726275868403174266";

test("numbers keep their digits in every form of a record", async () => {
  const exported = '{"bucket": "b", "key": "a", "contentType": "application/json"';
  const cases: [text: string, options: Partial<RecordOptions>, stored: string][] = [
    [`{"id":"a","n":${ID}}`, { value: "n" }, ID],
    [`{"id":"a","x":{"n":[1.10, 1e400, -0]},"n":1}`, { value: "x.n" }, "[1.10,1e400,-0]"],
    [`["id","n"]\n["a", ${ID}]\n`, {}, `{"id":"a","n":${ID}}`],
    [`[["id","n"],\n["a", {"b": 1.10}]]`, { value: "n", type: "map" }, '{"set":{"b":1.10}}'],
    [`[{\n  "id": "a  b",\r\n  "n": ${ID}\n}]`, {}, `{"id":"a  b","n":${ID}}`],
    [`${exported}, "value": ${ID}, "more": {"a":1,"value":2}}`, { key: [] }, ID],
    ['{"op": {"set":{"n":1.10}}, "bucket": "b", "key": "a"}', { key: [], type: "map" }, '{"set":{"n":1.10}}'],
    ['{"id":"a","n":50e-1}', { type: "counter" }, '{"add":5}'],
  ];
  for (const [text, options, stored] of cases) assert.deepEqual(await texts(text, options), [stored], text);
});

test("what cannot be stored as it is in the file is refused", async () => {
  const line = '{"bucket":"b","key":"a",';
  const head = "bucket,key,sort,contentType,expiresAt,value,value64,op\n";
  const cases: [text: string, options: Partial<RecordOptions>, reason: RegExp][] = [
    ['{"id":1.10,"other":1.1}', {}, /would become 1\.1/],
    ['{"id":"a","n":1.00000000000000000001}', { type: "counter" }, /found 1\.00000000000000000001/],
    ['{"id":"a","n":"\\ud800"}', { value: "n" }, /half a character/],
    ['{"id":"a","n":[]}', { value: "n.length" }, /there is no n\.length/],
    ['[{"id":"a"},', {}, /the file is cut off/],
    ['{"count":1,"items":[{"id":"a"}]}', {}, /in the list items, import that list: jq -c ['"]\.items\[\]['"] FILE/],
    [`${line}"status":503,"found":false,"code":"unavailable"}`, { key: [] }, /could not read this key \(unavailable\)/],
    [`${line}"contentType":"a/b","value64":"not base64!"}`, { key: [] }, /not base64/],
    [`${line}"contentType":"text/plain","expiresAt":5,"value":"x"}`, { key: [] }, /expiresAt: expected a time/],
    [`${head}b,a,,,,,,"{""add"":1}},{"`, { key: [], type: "counter" }, /op: expected a JSON object/],
  ];
  for (const [text, options, reason] of cases) assert.match((await texts(text, options)).at(-1) ?? "", reason, text);
  await assert.rejects(texts('{"items":[{"id":"a"}]}', { key: [] }), /--key: .* in the list items/);
  await assert.rejects(texts('["id","id"]\n["a","b"]\n'), /names a column twice/);
  await assert.rejects(texts('{"id":"a"}', { columns: ["x"] }), /--columns and --header-line are for CSV/);
  const japanese = await read("bad.csv", Buffer.from("id,name\n1,\x81\n", "latin1"), {}, "shift_jis");
  assert.match(japanese.troubles.join(), /not valid in shift_jis/);
});

test("a record that only looks like a line of an export is stored whole, or as --value says", async () => {
  const record = '{"bucket":"b","key":"a","found":false}';
  assert.deepEqual(await texts(record, { key: ["key"] }), [record]);
  const line = '{"bucket":"b","key":"a","contentType":"text/plain","value":"x"}';
  assert.deepEqual(await texts(line, { key: ["key"], value: "contentType" }), ["text/plain"]);
});

test("a long indented object is one record, and a broken first line of NDJSON hides no others", async () => {
  const elements = Array.from({ length: 5000 }, (_, at) => ({ id: `element-${at}` }));
  const lines = elements.map((element) => JSON.stringify(element));
  for (const text of [JSON.stringify({ elements }, null, 2), `{"elements": [\n${lines.join(",\n")}\n]}`])
    assert.match((await texts(text)).join("\n"), /^refused: .* jq -c ['"]\.elements\[\].*$/);
  assert.deepEqual((await texts(`{"id":\n${lines.join("\n")}`)).slice(1), lines);
});
