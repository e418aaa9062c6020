/** `murmur export` against a fake node that fails: each value is in the file once, or the command says that it is not. */
import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, test } from "node:test";
import { parse } from "csv-parse/sync";
import { utf8 } from "../../src/util/bytes.js";
import { tokenOf } from "../../src/util/hash.js";
import { type BatchItem, FakeNode, murmur, problem, reply, temporaryFolder } from "./harness.js";

const KEYS = ["a", "b", "c", "d", "e"];
const SORTS = ["x", "y", "z"];
const PAGE_ITEMS = 2;

let node: FakeNode;
let file: string;
let keys: readonly string[];
/** The status of the next reads of a key; after them it is found. */
let statuses: Record<string, number[]>;
/** The same for the pages of keys. */
let pageStatuses: number[];

beforeEach(async () => {
  file = join(temporaryFolder(), "exported.csv");
  keys = KEYS;
  statuses = {};
  pageStatuses = [];
  node = await FakeNode.start();
  node.buckets = [{ bucket: "rows", type: "row" }];
  node.instead = ({ path, query, body }, response) => {
    if (path === "/v1/batch") {
      const { reads } = JSON.parse(String(body)) as { reads: BatchItem[] };
      return reply(response, 200, { results: reads.map(resultOf) });
    }
    const first = Number(query.get("after") ?? query.get("from") ?? 0);
    const end = first + PAGE_ITEMS;
    const nextIn = (all: readonly string[]) => (end < all.length ? String(end) : null);
    if (!path.endsWith("/keys")) {
      return reply(response, 200, { cells: SORTS.slice(first, end).map((sort) => ({ sort })), next: nextIn(SORTS) });
    }
    // Only a node before release 0.8.0 has values read apart from their keys.
    if (query.has("entries"))
      return reply(response, 400, { code: "bad-request", detail: 'unknown parameter "entries"' });
    const status = pageStatuses.shift();
    if (status !== undefined) return problem(response, status, "unavailable");
    return reply(response, 200, { keys: keys.slice(first, end), next: nextIn(keys) });
  };
});
afterEach(() => node.stop());

function resultOf({ key, sort = "" }: BatchItem): object {
  const status = statuses[key]?.shift();
  if (status !== undefined && status !== 200) return { status, code: `code-${status}`, detail: "as told" };
  return { status: 200, value: btoa(key + sort), contentType: "text/plain" };
}

const run = (bucket: string, ...more: string[]) =>
  murmur(["export", bucket, "--output", file, "--node", node.url, ...more]);

async function valuesOf(bucket: string, ...more: string[]): Promise<string[]> {
  const { code, stderr } = await run(bucket, ...more);
  assert.equal(code, 0, stderr);
  const rows = parse(readFileSync(file), { columns: true }) as { value: string }[];
  return rows.map(({ value }) => value).sort();
}

test("a value that did not fit into a response, or whose owners were slow, is read again", async () => {
  statuses = { a: [413], d: [504] };
  assert.deepEqual(await valuesOf("users"), KEYS);
});

test("a page that the cluster cannot serve at present is asked for again", async () => {
  pageStatuses = [503];
  assert.deepEqual(await valuesOf("users"), KEYS);
});

test("a key that was deleted after it was listed is left out", async () => {
  statuses = { b: [404] };
  assert.deepEqual(await valuesOf("users"), ["a", "c", "d", "e"]);
});

test("all pages of cells of each key are exported", async () => {
  assert.deepEqual(
    await valuesOf("rows"),
    KEYS.flatMap((key) => SORTS.map((sort) => key + sort)),
  );
});

test("an export that has failed within a row goes on at the next page of its cells", async () => {
  const inOrder = [...KEYS].sort((a, b) => (tokenOf(utf8(a)) < tokenOf(utf8(b)) ? -1 : 1));
  keys = inOrder;
  const [first, second] = inOrder as [string, string];
  statuses = { [second]: [200, 200, 403] };
  assert.notEqual((await run("rows")).code, 0);
  const written = parse(readFileSync(`${file}.unfinished`), { columns: true }) as { value: string }[];
  assert.deepEqual(
    written.map(({ value }) => value),
    [`${first}x`, `${first}y`, `${first}z`, `${second}x`, `${second}y`],
  );
  assert.deepEqual(
    await valuesOf("rows", "--resume"),
    KEYS.flatMap((key) => SORTS.map((sort) => key + sort)),
  );
});

test("siblings are exported as they are stored, not as a merge function joins them", async () => {
  await valuesOf("users");
  const batches = node.asked.filter(({ path }) => path === "/v1/batch");
  assert.deepEqual(new Set(batches.map(({ body }) => JSON.parse(String(body)).merge)), new Set(["never"]));
});

for (const [name, failing, says] of [
  ["is refused", [403], /c: code-403: as told/],
  ["keeps failing", [504, 504], /code-504: as told/],
] as const) {
  test(`an export ends without its file when a key ${name}, and --resume adds only the rest`, async () => {
    statuses = { c: [...failing] };
    const { code, stderr } = await run("users");
    assert.notEqual(code, 0);
    assert.match(stderr, says);
    assert.equal(existsSync(file), false);
    // The first page is not read again.
    statuses = { a: [403] };
    assert.deepEqual(await valuesOf("users", "--resume"), KEYS);
  });
}
