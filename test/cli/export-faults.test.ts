/** `murmur export` against a fake node that fails: each value is in the file once, or the command says that it is not. */
import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, test } from "node:test";
import { parse } from "csv-parse/sync";
import type { ClusterStatus } from "../../src/api/reports/reports.js";
import { Cluster } from "../../src/cli/connection/cluster.js";
import { BucketReader } from "../../src/cli/export/from-cluster.js";
import { startOneNode } from "../one-node.js";
import { type BatchItem, FakeNode, murmur, problem, reply, temporaryFolder } from "./harness.js";

const KEYS = ["a", "b", "c", "d", "e"];
const PAGE_ITEMS = 2;

let node: FakeNode;
let file: string;
/** The statuses of the next reads of a key, or of the page that begins with it. After them it is found. */
let statuses: Record<string, number[]>;

beforeEach(async () => {
  file = join(temporaryFolder(), "exported.csv");
  statuses = {};
  node = await FakeNode.start();
  node.buckets = [];
  node.instead = ({ path, query, body }, response) => {
    if (path === "/v1/batch") {
      const { reads } = JSON.parse(String(body)) as { reads: BatchItem[] };
      return reply(response, 200, { results: reads.map(resultOf) });
    }
    if (!path.endsWith("/keys")) return false;
    const first = Number(query.get("after") ?? 0);
    const end = first + PAGE_ITEMS;
    const status = statuses[KEYS[first] as string]?.shift();
    if (status !== undefined) return problem(response, status, status === 403 ? "forbidden" : "unavailable");
    const entries = KEYS.slice(first, end).map((key) => ({ key, value: btoa(key), contentType: "text/plain" }));
    return reply(response, 200, { keys: [], entries, next: end < KEYS.length ? String(end) : null });
  };
});
afterEach(() => node.stop());

function resultOf({ key }: BatchItem): object {
  const status = statuses[key]?.shift();
  if (status !== undefined) return { status, code: `code-${status}`, detail: "as told" };
  return { status: 200, value: btoa(key), contentType: "text/plain" };
}

const run = (...more: string[]) => murmur(["export", "users", "--output", file, "--node", node.url, ...more]);

async function exportedValues(...more: string[]): Promise<string[]> {
  const { code, stderr } = await run(...more);
  assert.equal(code, 0, stderr);
  return (parse(readFileSync(file), { columns: true }) as { value: string }[]).map(({ value }) => value);
}

async function keysRead(): Promise<string[]> {
  const settings = { type: "register" } as ClusterStatus["defaults"];
  const reader = new BucketReader(new Cluster([node.url], 60_000), "users", settings, undefined);
  const keys: string[] = [];
  for await (const { key } of reader.read(KEYS.map((key) => ({ bucket: "users", key })))) keys.push(key);
  return keys.sort();
}

test("a value that did not fit into a response, or whose owners were slow, is read again", async () => {
  statuses = { a: [413], b: [404], d: [504] };
  assert.deepEqual(await keysRead(), ["a", "c", "d", "e"]);
  statuses = { c: [403] };
  await assert.rejects(keysRead(), /c: code-403: as told/);
  statuses = { c: [504, 504] };
  await assert.rejects(keysRead(), /code-504: as told/);
});

test("a page that the cluster cannot serve at present is asked for again", async () => {
  statuses = { a: [503] };
  assert.deepEqual(await exportedValues(), KEYS);
});

test("siblings are exported as they are stored, not as a merge function joins them", async () => {
  await exportedValues();
  const pages = node.asked.filter(({ path }) => path.endsWith("/keys"));
  assert.deepEqual(new Set(pages.map(({ query }) => query.get("merge"))), new Set(["never"]));
});

test("an export ends without its file when a page is refused, and --resume adds only the rest", async () => {
  statuses = { c: [403] };
  const { code, stderr } = await run();
  assert.notEqual(code, 0);
  assert.match(stderr, /forbidden/);
  assert.equal(existsSync(file), false);
  // The first page is not read again.
  statuses = { a: [403] };
  assert.deepEqual(await exportedValues("--resume"), KEYS);
});

test("a position that an earlier release has printed within a row goes on at the cell that it names", async (context) => {
  const real = await startOneNode("buckets: { rows: { type: row } }");
  context.after(() => real.stop());
  const writes = KEYS.flatMap((key) => ["x", "y", "y\0", "z"].map((sort) => ({ bucket: "rows", key, sort, value: 1 })));
  await real.db.batch({ writes });
  const exported = (...more: string[]) => murmur(["export", "rows", "--node", real.url, ...more]);
  const lines = (await exported()).stdout.trimEnd().split("\n");
  assert.equal(lines.length, writes.length);

  for (const at of [0, 5, 10, 19]) {
    const { key, sort } = JSON.parse(lines[at] as string);
    const position = ["", key, sort].map((part) => Buffer.from(part).toString("base64url")).join(".");
    assert.deepEqual((await exported("--after", position)).stdout.trimEnd().split("\n"), lines.slice(at));
  }
  assert.match((await exported("--after", ".YQ")).stderr, /--after is not a position/);
});
