/** A table of a database goes into a bucket and comes out as a table, with a real node in this process. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { eventually } from "../eventually.js";
import { type OneNode, startOneNode } from "../one-node.js";
import { murmur, type Ran } from "./harness.js";

let node: OneNode;
before(async () => {
  node = await startOneNode(`buckets:
  people: { indexes: { byCity: [address.city], byZip: [address.zip] } }
  brief: { ttl: 1h }
  visits: { type: counter }
  profiles: { type: map }
  days: { type: row }`);
  await eventually(async () => (await run(["find", "people", "byCity"])).code === 0);
});
after(() => node.stop());

const run = (words: readonly string[], input?: string): Promise<Ran> => murmur([...words, "--node", node.url], input);
const load = (bucket: string, csv: string, ...options: string[]): Promise<Ran> =>
  run(["import", "-", "--bucket", bucket, "--key", "id", ...options], csv);
const stored = async (bucket: string, key: string): Promise<string> => (await run(["get", bucket, key])).stdout;

/** The lines of an export with these columns: the header, and then the others in order. */
async function tableOf(bucket: string, columns: string): Promise<{ lines: string[]; stderr: string }> {
  const { stdout, stderr } = await run(["export", bucket, "--columns", columns]);
  const [header = "", ...rows] = stdout.trimEnd().split("\n");
  return { lines: [header, ...rows.sort()], stderr };
}

test("NULL and \\N stay text with a notice, and become null with --null", async () => {
  const csv = "id,price,sold,note\nA,4.5,True,\\N\nB,NULL,False,x\nC,NULL,NULL,\n";
  const { stderr } = await load("goods", csv, "--types", "auto");
  assert.match(
    stderr,
    /columns price, sold have the text NULL; --null NULL .*\n.*column note has the text \\N; --null/,
  );
  assert.equal(await stored("goods", "B"), '{"id":"B","price":"NULL","sold":"False","note":"x"}');
  assert.match((await load("goods", csv, "--types", "price:number")).stderr, /stdin:3: column price: .*--null NULL/);
  const read = await load("goods", `${csv}NULL,1,True,\n`, "--types", "auto", "--null", "NULL", "--null", "\\N");
  assert.doesNotMatch(read.stderr, /--null/);
  assert.match(read.stderr, /stdin:5: column id: a key cannot be null/);
  assert.equal(await stored("goods", "A"), '{"id":"A","price":4.5,"sold":true,"note":null}');
  assert.equal(await stored("goods", "C"), '{"id":"C","price":null,"sold":null,"note":""}');
});

test("dotted columns stay flat with a notice, and an index finds them with --nest", async () => {
  const csv = "id,address.city,No.,address.zip,__proto__.a\nA,Paris,1,75001,x\n";
  assert.match((await load("people", csv)).stderr, /columns address.city, address.zip, __proto__.a have a dot.*--nest/);
  assert.match(await stored("people", "A"), /"address.city":"Paris"/);
  assert.match((await load("people", csv, "--nest")).stderr, /address.zip looks numeric .* byZip/);
  const nested = '{"id":"A","address":{"city":"Paris","zip":"75001"},"No.":"1","__proto__":{"a":"x"}}';
  assert.equal(await stored("people", "A"), nested);
  const { items } = await node.db
    .bucket("people")
    .index("byCity")
    .find({ equal: ["Paris"] });
  assert.equal(items.length, 1);
  const both = "id,address,address.city\nB,1 Main St,Oslo\n";
  assert.match((await load("people", both, "--nest")).stderr, /address cannot be both .* --skip address/);
  await load("people", both, "--nest", "--skip", "address", "--skip", "id");
  assert.equal(await stored("people", "B"), '{"address":{"city":"Oslo"}}');
  const deep = (levels: number) => load("people", `id,${Array(levels).fill("a").join(".")}\nC,x\n`, "--nest");
  assert.match((await deep(10_000)).stderr, /the column .?a\.a\.a….? has 10000 levels, and may have 50; rename it/);
  await deep(50);
  assert.equal(await stored("people", "C"), `{"id":"C",${'"a":{'.repeat(49)}"a":"x"${"}".repeat(50)}`);
});

test("int takes whole numbers alone", async () => {
  const { stderr } = await load("stock", "id,n\nA,4.0\nB,4.5\nC,\nD,9007199254740993.0\n", "--types", "n:int");
  assert.match(stderr, /stdin:3: column n: expected a whole number.*\n.*stdin:5: column n/);
  assert.deepEqual(
    [await stored("stock", "A"), await stored("stock", "C")],
    ['{"id":"A","n":4}', '{"id":"C","n":null}'],
  );
});

test("--ttl takes the place of the bucket's expiry and of an export's", async () => {
  const expiresAt = async (): Promise<Date | undefined> => (await node.db.bucket("brief").get("A")).expiresAt;
  await load("brief", "id,n\nA,1\n", "--ttl", "30d");
  assert.equal(Math.round((Number(await expiresAt()) - Date.now()) / 86_400_000), 30);
  await run(["import", "-", "--bucket", "brief", "--ttl", "none"], (await run(["export", "brief"])).stdout);
  assert.equal(await expiresAt(), undefined);
});

test("options that cannot be followed are refused before any write", async () => {
  const csv = "id,note\nZ,1\n";
  const refusals: [Promise<Ran>, RegExp][] = [
    [load("goods", csv, "--skip", "nte"), /--skip: stdin has no column "nte"; did you mean note/],
    [load("goods", csv, "--skip", "note", "--value", "note"), /--skip: with --value/],
    [load("goods", csv, "--ttl", "30"), /--ttl: expected a duration/],
    [load("goods", '{"id":"Z"}', "--nest"), /--nest is for CSV/],
    [run(["export", "goods", "--columns", "id,"]), /--columns: expected names/],
    [run(["export", "goods", "--columns", "id", "--format", "ndjson"]), /--columns writes CSV/],
  ];
  for (const [ran, message] of refusals) assert.match((await ran).stderr, message);
  assert.equal(await stored("goods", "Z"), "");
});

test("a table comes out as it went in, nested or not", async () => {
  const lines = ["id,price,address.city,tags", 'A,4.50,"Paris, TX","[1,2]"', "B,-3,Oslo,"];
  for (const options of [[], ["--nest", "--types", "price:number,tags:json"]]) {
    await load("shop", lines.join("\n"), ...options);
    assert.deepEqual((await tableOf("shop", lines[0] as string)).lines, lines);
  }
  assert.match((await tableOf("shop", "id,prise")).stderr, /--columns: no record of this run has prise\n/);
});

test("no key, text or name of a column becomes a formula", async () => {
  const texts = ["=1+1", "+A1", "-2+3", "@SUM(A1)", "\t=1", "＝1"];
  for (const [at, text] of texts.entries()) await node.db.bucket("risky").put(`=${at}`, { "@a": text });
  const { lines, stderr } = await tableOf("risky", "_key,@a");
  assert.deepEqual(lines, ["_key,'@a", ...texts.map((text, at) => `'=${at},'${text}`)]);
  assert.match(stderr, /13 cells got a '/);
  assert.match((await run(["export", "risky", "--format", "csv"])).stdout, /^risky,=0,/m);
});

test("cells, counters, texts and bytes have columns too, and maps are refused", async () => {
  await node.db.bucket("days").put("ada", "=a text", { sort: "mon" });
  await node.db.bucket("days").put("ada", Uint8Array.of(0, 255), { sort: "tue" });
  await node.db.bucket("visits").add("home", -5);
  await node.db.bucket("profiles").editMap("ada", { set: { logins: 1 } });
  assert.deepEqual((await tableOf("days", "_key,_sort,_value")).lines.slice(1), ["ada,mon,'=a text", "ada,tue,AP8="]);
  assert.deepEqual((await tableOf("visits", "_key,_value")).lines, ["_key,_value", "home,-5"]);
  assert.match((await tableOf("profiles", "logins")).stderr, /cannot write the fields of maps/);
});
