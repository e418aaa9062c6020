/** An import that is run again resumes or refuses, and adds no counts that the bucket may have already. */
import assert from "node:assert/strict";
import { existsSync, rmSync, utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { type OneNode, startOneNode } from "../one-node.js";
import { FakeNode, murmur, start, temporaryFolder } from "./harness.js";

const folder = temporaryFolder();
let node: OneNode;

before(async () => {
  const counters = ["exported", "piped", "daily", "mended"].map((name) => `  ${name}: { type: counter }`);
  node = await startOneNode(["buckets:", ...counters, "  profiles: { type: map }"].join("\n"));
});
after(() => node.stop());

const run = (words: string, input?: string) => murmur([...words.split(" "), "--node", node.url], input);
const countIn = async (bucket: string) => (await node.db.bucket(bucket).get("home")).value;

function written(name: string, text: string): string {
  writeFileSync(join(folder, name), text);
  return join(folder, name);
}

async function succeeds(words: string, input?: string): Promise<void> {
  const { code, stderr } = await run(words, input);
  assert.equal(code, 0, stderr);
}

async function isRefused(words: string, reason: RegExp, input?: string): Promise<void> {
  const { code, stderr } = await run(words, input);
  assert.notEqual(code, 0);
  assert.match(stderr, reason);
}

test("after a kill the same command is refused, and --resume only while its idempotency keys are known", async (context) => {
  const fake = await FakeNode.start();
  context.after(() => fake.stop());
  fake.buckets = [{ bucket: "visits", type: "counter" }];
  const file = written("killed.csv", "page,count\nhome,1\n");
  const words = ["import", file, "--bucket", "visits", "--key", "page", "--node", fake.url];
  const idempotencyKeys: unknown[] = [];
  const first = start(words);
  fake.onBatchItem = ({ idempotencyKey }) => {
    idempotencyKeys.push(idempotencyKey);
    first.process.kill("SIGKILL");
    return undefined;
  };
  await first.ended;

  const again = await murmur(words);
  assert.equal(again.code, 2);
  assert.match(again.stderr, /has left the checkpoint .*killed\.csv\.murmur-import: add --resume/);
  utimesSync(`${file}.murmur-import`, 5, 5);
  // The refused run saves the checkpoint anew, which must not make it count as fresh.
  for (let attempt = 0; attempt < 2; attempt++)
    assert.match((await murmur([...words, "--resume"])).stderr, /the checkpoint is over a day old/);
  assert.equal(idempotencyKeys.length, 1);

  assert.equal((await murmur([...words, "--resume", "--add"])).code, 0);
  assert.deepEqual(idempotencyKeys, [idempotencyKeys[0], idempotencyKeys[0]]);
});

test("the counters of an export go into an empty bucket, and into another only with --add", async () => {
  const file = written("totals.ndjson", '{"bucket":"b","key":"home","op":{"add":5}}\n');
  await succeeds(`import ${file} --bucket exported`);
  await succeeds(`export exported --output ${join(folder, "totals.csv")}`);
  for (const each of [file, join(folder, "totals.csv")])
    await isRefused(`import ${each} --bucket exported`, /exported has keys, and an export has totals.*--add/);
  assert.deepEqual(await countIn("exported"), { value: 5 });
  await succeeds(`import ${file} --bucket exported --add`);
  assert.deepEqual(await countIn("exported"), { value: 10 });
});

test("of the maps of an export, only those with counters are refused, also late in the file and by --resume", async () => {
  const lineOf = (key: string, op: object) => `${JSON.stringify({ bucket: "b", key, op })}\n`;
  const plain = Array.from({ length: 4 }, (_, index) => lineOf(`k${index}`, { set: { name: "Ada" } })).join("");
  const file = written("maps.ndjson", plain + lineOf("home", { counters: { visits: 2 } }));
  const words = `import ${file} --bucket profiles --concurrency 1`;
  await succeeds(words);
  await succeeds("import - --bucket profiles", plain);
  await isRefused(words, /profiles has keys/);
  await isRefused(`${words} --resume`, /profiles has keys/);
  assert.equal(await node.db.bucket("profiles").field("home", "visits"), 2);
});

test("increments are added to existing counts only by a new run that keeps a checkpoint", async () => {
  const rows = "page,count\nhome,1\n";
  const words = `import ${written("daily.csv", rows)} --bucket daily --key page`;
  await succeeds("import - --bucket daily --key page", rows);
  await isRefused("import - --bucket daily --key page", /without a checkpoint/, rows);
  await isRefused(`${words} --state ${join(folder, "missing", "state")}`, /without a checkpoint/);
  await isRefused(`${words} --resume`, /there is no run to resume/);
  await succeeds(words);
  assert.deepEqual(await countIn("daily"), { value: 2 });
});

test("a file with a bad record is not counted again when it has been mended", async () => {
  const file = written("mended.csv", "page,count\nhome,1\nshop,x\n");
  const words = `import ${file} --bucket mended --key page`;
  await isRefused(words, /import the failed records from a file of their own/);
  written("mended.csv", "page,count\nhome,1\nshop,2\n");
  await isRefused(words, /has left the checkpoint/);
  assert.deepEqual(await countIn("mended"), { value: 1 });

  rmSync(`${file}.murmur-import`);
  await succeeds(words);
  assert.equal(existsSync(`${file}.murmur-import`), false);
});
