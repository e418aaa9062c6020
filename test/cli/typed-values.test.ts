/** `murmur import --types` and `murmur put --as-json`, with a real node in this process. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { readingsOf } from "../../src/cli/import/numbers.js";
import { eventually } from "../eventually.js";
import { type OneNode, startOneNode } from "../one-node.js";
import { murmur, type Ran, temporaryFolder } from "./harness.js";

let node: OneNode;
before(async () => {
  node = await startOneNode('buckets: { shop: { indexes: { byPrice: [price], byZip: [zip], byTag: ["tags[]"] } } }');
  await eventually(async () => (await run(["find", "shop", "byPrice"])).code === 0);
});
after(() => node.stop());

const run = (words: readonly string[], input?: string): Promise<Ran> => murmur([...words, "--node", node.url], input);
const IMPORT = ["import", "--bucket", "shop", "--key", "sku"];
const importing = (csv: string, ...options: string[]): Promise<Ran> => run([...IMPORT, "-", ...options], csv);
const stored = async (key: string): Promise<string> => (await run(["get", "shop", key])).stdout;

test("numbers are read as people write them", () => {
  const read = (text: string): string =>
    readingsOf(text, undefined)
      .map(({ json }) => json)
      .join(" or ");
  for (const text of ["1234.50", "+1234,50", "1,234.50", "1.234,50", "1\u00a0234,50", "1'234.50"])
    assert.equal(read(text), "1234.50");
  assert.deepEqual(["0", "−.5", "0,125", "12,34,567", "1.234E+03", "1.234"].map(read), [
    "0",
    "-0.5",
    "0.125",
    "1234567",
    "1.234E+03",
    "1.234 or 1234",
  ]);
  for (const text of ["-", "e5", "1.2.3", "14.03.2026", "0x10", "NaN", "$5", "5%", "1,23.4"])
    assert.equal(read(text), "", text);
});

test("an indexed column that looks numeric is named, and auto makes numbers of it but not of ids", async () => {
  const csv = "sku,zip,id,price,new,tags\nA,10115,7,4.50,TRUE,[1]\nB,01234,1726275868403174266,,false,\n";
  const { stderr } = await importing(csv);
  assert.match(stderr, /price looks numeric .* byPrice .* --types price:number[\s\S]*--types tags:json/);
  assert.doesNotMatch(stderr, /zip/);
  assert.match(await stored("A"), /"price":"4.50"/);
  assert.doesNotMatch((await importing(csv, "--types", "auto", "--types", "tags:json")).stderr, /--types/);
  assert.equal(await stored("A"), '{"sku":"A","zip":"10115","id":"7","price":4.50,"new":true,"tags":[1]}');
  assert.match(await stored("B"), /"zip":"01234","id":"1726275868403174266","price":null/);
  assert.match((await run(["find", "shop", "byPrice", "--from", "1", "--to", "20"])).stdout, /^A\t/);
});

test("an ambiguous decimal stops the import before any write, unless its column or an option settles it", async () => {
  const csv = "sku;price\nC;7\nD;1,234\n";
  for (const more of ["", "E;4.50\n"]) {
    assert.match((await importing(csv + more, "--types", "auto")).stderr, /stdin:3: column price: 1,234 is ambiguous/);
  }
  assert.equal(await stored("C"), "");
  await importing(`${csv}E;4,50\n`, "--types", "auto");
  assert.match(await stored("D"), /:1\.234}/);
  await importing(csv, "--types", "price:number", "--decimal", ".", "--value", "price");
  assert.equal(await stored("D"), "1234");
});

test("a late id makes its column text in a file, and is rejected in a pipe", async () => {
  const csv = `sku,zip,note\nF,10115,\nG,75001,${"x".repeat(70_000)}\nH,01234,\n`;
  assert.match((await importing(csv, "--types", "auto")).stderr, /stdin:4: column zip: .*01234.* zip:text/);
  const file = join(temporaryFolder(), "late.csv");
  writeFileSync(file, csv);
  assert.equal((await run([...IMPORT, file, "--types", "auto"])).code, 0);
  assert.match(await stored("F"), /"zip":"10115"/);
});

test("types leave keys as they are written, and what does not fit them is named", async () => {
  const csv = "sku,price\n007,1\n8,n/a\n9,1e+999\n10,2\n";
  const { code, stderr } = await importing(csv, "--types", "sku:number,price:number");
  assert.deepEqual([code === 0, await stored("007")], [false, '{"sku":7,"price":1}']);
  assert.match(stderr, /stdin:3: column price: expected a number[\s\S]*stdin:4: column price/);
  const said = {
    auto: /price stays text, because line 3/,
    "prise:number": /did you mean price/,
    price: /COLUMN:TYPE/,
    "price:money": /one of number/,
  };
  for (const [types, message] of Object.entries(said))
    assert.match((await importing(csv, "--types", types)).stderr, message);
  assert.match((await importing('{"sku":"A"}', "--types", "auto")).stderr, /--types is for CSV/);
  assert.match((await importing("sku,price\nI,$4.50\n", "--types", "auto")).stderr, /price stays text/);
});

test("put -j stores JSON, and refuses anything else", async () => {
  await run(["put", "plain", "n", "100", "-j"]);
  assert.match((await run(["put", "plain", "n", "01234", "-j"])).stderr, /not JSON/);
  assert.equal((await node.db.bucket("plain").get("n")).value, 100);
});

test("commas that are read as decimal marks in a comma-separated file are told once, also late in a pipe", async () => {
  const csv = 'sku,groups\nP,3\nQ,"3,10"\n';
  for (const [text, options, notices] of [
    [csv, "auto", 1],
    [csv, "groups:number", 1],
    [`sku,groups,note\nP,3,\nR,4,${"x".repeat(70_000)}\nQ,"3,10",\n`, "auto", 1],
    [csv, "auto --decimal ,", 0],
    [csv, "auto,groups:text", 0],
    ["sku;groups\nQ;3,10\n", "auto", 0],
  ] as const) {
    const { code, stderr } = await importing(text, "--types", ...options.split(" "));
    const told = stderr.match(/groups are read as decimal marks, so "3,10" becomes 3\.10/g) ?? [];
    assert.deepEqual([code, told.length], [0, notices], stderr);
  }
});

test("a last row that looks like a total is told", async () => {
  assert.match((await importing("sku,stock\nS,3\nTotal,3\n")).stderr, /stdin:3: the last row looks like the total/);
  assert.doesNotMatch((await importing("sku,stock\nTotal,3\nS,3\n")).stderr, /total/);
});
