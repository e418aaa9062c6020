/** Conditions, prefixes, plain values and deletes of all cells, with a real node in this process. */

import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { MurmurClient, SiblingsError } from "../../src/client/client.js";
import { parseClusterFile } from "../../src/cluster-file/cluster-file.js";
import type { ClusterConfig } from "../../src/core/config/cluster.js";
import { type RunningNode, type StartOutcome, startNode } from "../../src/server/start.js";
import { freePorts } from "../../src/testing/processes.js";
import { murmur } from "../cli/harness.js";
import { eventually } from "../eventually.js";
import { FakeCluster, problem, reply } from "./fake-cluster.js";

const BUCKETS = `
  stock: { writes: agreed }
  hits: { type: counter }
  registers: { type: row }
  agreed: { type: row, writes: agreed }
  siblings: { type: row, cells: siblings }
  counters: { type: row, cells: counter }
  sets: { type: row, cells: set }
  maps: { type: row, cells: map }`;

/** A write for each row bucket. */
const WRITES = {
  registers: { value: { value: 5 } },
  agreed: { value: 5 },
  siblings: { value: 5 },
  counters: { op: { add: 5 } },
  sets: { op: { add: ["a"] } },
  maps: { op: { set: { a: 5 } } },
};

let folder: string;
let node: RunningNode;
let db: MurmurClient;

before(async () => {
  folder = mkdtempSync(join(tmpdir(), "murmur-options-"));
  const [http, peer] = await freePorts(2);
  const nodes = `nodes: [{ id: n1, host: 127.0.0.1, http: ${http}, peer: ${peer} }]`;
  const limits = "limits: { drainNoticeMs: 1, requestDeadlineMs: 30000 }";
  const text = `cluster: test\npartitions: 4\ndurability: os\n${nodes}\n${limits}\nbuckets:${BUCKETS}\n`;
  const config = parseClusterFile(text, join(folder, "cluster.yaml")) as ClusterConfig;
  const log = { info: () => {}, warn: () => {} };
  const options = { config, id: "n1", dataDir: join(folder, "n1"), newCluster: true, log };
  const outcome = await new Promise<StartOutcome>((resolve) => startNode(options, resolve));
  assert.ok(outcome.ok, JSON.stringify(outcome));
  node = outcome.running;
  await new Promise<void>((resolve) => node.onReady(resolve));
  db = new MurmurClient({ nodes: [node.httpUrl], timeoutMs: 30_000 });
});
after(async () => {
  await db.close();
  await new Promise<void>((resolve) => node.stop(resolve));
  rmSync(folder, { recursive: true });
});

async function all<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const found: Item[] = [];
  for await (const item of items) found.push(item);
  return found;
}

async function fill(bucket: keyof typeof WRITES, key: string, sorts: readonly string[]): Promise<void> {
  await db.batch({ writes: sorts.map((sort) => ({ bucket, key, sort, ...WRITES[bucket] })), partial: false });
}

async function sortsOf(bucket: string, key: string, options = {}): Promise<string[]> {
  return (await all(db.bucket(bucket).eachCell(key, options))).map(({ sort }) => sort);
}

async function linesOf(...words: string[]): Promise<string[]> {
  const { code, stdout, stderr } = await murmur([...words, "--node", node.httpUrl]);
  assert.equal(code, 0, stderr);
  return stdout.split("\n").slice(0, -1);
}

test("an outdated ifVersion changes nothing, and the present one writes", async () => {
  const stock = db.bucket("stock");
  const { context: outdated } = await stock.put("tea", "first");
  const { context: present } = await stock.put("tea", "second");
  const failed = { code: "precondition-failed" };
  await assert.rejects(stock.put("tea", "stale", { ifVersion: outdated }), failed);
  await assert.rejects(stock.delete("tea", { ifVersion: outdated }), failed);
  const write = { bucket: "stock", key: "tea", value: "stale", ifVersion: outdated };
  await assert.rejects(db.batch({ writes: [write], partial: false }), failed);
  assert.equal((await stock.compareAndSet("tea", "stale", { ifVersion: outdated } as never)).ok, false);
  assert.equal((await stock.get("tea")).value, "second");
  await stock.put("tea", "third", { version: undefined, ifVersion: present });
  assert.equal((await stock.get("tea")).value, "third");
});

test("a prefix selects keys, in the client and in the command", async () => {
  const wanted = ["tmp +1", "tmp +2", "tmp +é"];
  const plain = db.bucket("plain");
  for (const key of [...wanted, "tmp", "tmp++", "user:1"]) await plain.put(key, 1);
  assert.deepEqual((await all(plain.eachKey({ prefix: "tmp +", limit: 1 }))).sort(), wanted);
  assert.equal((await all(plain.eachKey({ prefix: "" }))).length, 6);
  assert.deepEqual(await linesOf("keys", "plain", "--prefix", "user"), ["user:1"]);
});

test("a prefix selects cells, together with bounds", async () => {
  await fill("registers", "chat", ["a", "b", "b1", "b2", "b\u{10ffff}z", "c"]);
  assert.deepEqual(await sortsOf("registers", "chat", { prefix: "b", limit: 1 }), ["b", "b1", "b2", "b\u{10ffff}z"]);
  assert.deepEqual(await sortsOf("registers", "chat", { prefix: "b", from: "b1", to: "b2" }), ["b1"]);
  assert.deepEqual(await sortsOf("registers", "chat", { prefix: "b", from: "c" }), []);
  assert.equal((await linesOf("range", "registers", "chat", "--prefix", "b")).length, 4);
  assert.deepEqual(await db.bucket("registers").deleteAllCells("chat", { prefix: "b" }), { deleted: 4 });
  assert.deepEqual(await sortsOf("registers", "chat"), ["a", "c"]);
});

test("cells are read in reverse and counted, in the client and in the command", async () => {
  const timelines = db.bucket("registers");
  await fill("registers", "timeline", ["a1", "a2", "a\u{10ffff}z", "b1", "b2", "b3"]);
  await timelines.delete("timeline", { sort: "b3" });
  const latest = await timelines.range("timeline", { reverse: true, limit: 2 });
  assert.deepEqual([latest.cells.map(({ sort }) => sort), latest.next], [["b2", "b1"], "b1"]);
  const ofA = { reverse: true, prefix: "a", limit: 1 };
  assert.deepEqual(await sortsOf("registers", "timeline", ofA), ["a\u{10ffff}z", "a2", "a1"]);
  assert.equal(await timelines.countCells("timeline"), 5);
  assert.equal(await timelines.countCells("timeline", { prefix: "a", from: "a2" }), 2);
  assert.equal(await timelines.countCells("timeline", { from: "b", to: "a" }), 0);
  const range = ["range", "registers", "timeline"];
  const first = await murmur([...range, "--reverse", "--limit", "1", "--node", node.httpUrl]);
  assert.match(first.stdout + first.stderr, /^b2\t.*\n.*go on with --to b2\n$/);
  assert.match(String(await linesOf(...range, "--reverse", "--from", "a3", "--to", "b2")), /^b1\t.*,a.+z\t[^,]*$/);
  assert.deepEqual(await linesOf(...range, "--count", "--prefix", "b"), ["2"]);
});

test("countCells adds up the counts of several requests", () =>
  withFakes(1, async (cluster, client) => {
    cluster.node("n1").instead = ({ query }, response) =>
      reply(response, 200, query.get("from") === "m" ? { count: 2, next: null } : { count: 40, next: "m" });
    assert.equal(await client.bucket("b").countCells("k"), 42);
  }));

test("deleteAllCells deletes all cells of each type, and deleteCells one page", async () => {
  const sorts = Array.from({ length: 230 }, (_, index) => String(1000 + index));
  for (const name of Object.keys(WRITES) as (keyof typeof WRITES)[]) {
    const bucket = db.bucket(name);
    await fill(name, "wide", sorts);
    // Ranges show the changes of agreed cells a moment late.
    const hasLeft = (count: number) => eventually(async () => (await sortsOf(name, "wide")).length === count);
    await hasLeft(230);
    assert.deepEqual(await bucket.deleteCells("wide", { limit: 5 }), { deleted: 5, next: "1004\0" }, name);
    await hasLeft(225);
    assert.deepEqual(await bucket.deleteAllCells("wide", { to: "1220" }), { deleted: 215 }, name);
    await hasLeft(10);
    assert.deepEqual(await bucket.deleteAllCells("wide"), { deleted: 10 }, name);
    await hasLeft(0);
  }
});

test("ranges of registers are cleared by the client, the command and HTTP, and other cells refuse that", async () => {
  const queue = db.bucket("registers");
  await fill("registers", "queue", ["a", "b1", "b2", "c", "d", "e", "f", "g", "h"]);
  await queue.clearCells("queue", { prefix: "b" });
  assert.deepEqual(await linesOf("clear", "registers", "queue", "--from", "c", "--to", "e"), []);
  assert.deepEqual(await linesOf("delete", "registers", "queue", "--cells", "--from", "f", "--to", "g"), []);
  const clearBy = (query: string) =>
    fetch(`${node.httpUrl}/v1/buckets/registers/partitions/queue?${query}`, { method: "DELETE" });
  assert.deepEqual(await (await clearBy("from=h&limit=all")).json(), { cleared: true, next: null });
  for (const query of [
    "limit=all&prefix=",
    "limit=all&to=",
    "clear=true&limit=5",
    "limit=all&clear=false",
    "limit=all&stamp=1",
  ])
    assert.equal((await clearBy(query)).status, 400, query);
  for (const words of [
    ["clear", "registers", "queue", "--to", ""],
    ["delete", "registers", "queue", "--to", "z"],
  ])
    assert.equal((await murmur([...words, "--node", node.httpUrl])).code, 2, words.join(" "));
  for (const call of ["clearCells", "deleteAllCells", "deleteCells"] as const) {
    await assert.rejects(queue[call]("queue", { from: "0", to: undefined }), /to is undefined, and all cells within/);
    await assert.doesNotReject(queue[call]("another queue", { to: "z", prefix: "" }));
  }
  await assert.rejects(queue.clearCells("queue", { from: undefined, to: "z" }), /from is undefined/);
  assert.equal((await queue.deleteCells("queue", { from: undefined, to: "!" })).deleted, 0);
  await assert.rejects(queue.clearCells("queue", { to: undefined }), /to is undefined, and all cells would be deleted/);
  assert.deepEqual(await sortsOf("registers", "queue"), ["a", "e", "g"]);
  await queue.clearCells("queue");
  await queue.put("queue", 1, { sort: "b1" });
  assert.deepEqual(await sortsOf("registers", "queue"), ["b1"]);
  for (const name of ["agreed", "siblings", "counters", "sets", "maps"])
    await assert.rejects(db.bucket(name).clearCells("queue"), { code: "type-mismatch", message: /page by page/ }, name);
  await assert.rejects(db.bucket("hits").clearCells("queue"), /only a row bucket has cells/);
});

test("counters, sets and maps have their plain value in ranges and batches, and registers have none", async () => {
  const plainValues = { counters: 5, sets: ["a"], maps: { a: 5 }, registers: undefined };
  for (const [bucket, plain] of Object.entries(plainValues)) {
    await fill(bucket as keyof typeof WRITES, "plain", ["a"]);
    const [cell] = (await db.bucket(bucket).range("plain")).cells;
    const [read] = (await db.batch({ reads: [{ bucket, key: "plain", sort: "a" }] })).reads;
    assert.ok(read?.ok);
    assert.deepEqual([cell?.plain, read.plain], [plain, plain]);
    assert.deepEqual([cell?.value, read.value], [{ value: plain ?? 5 }, { value: plain ?? 5 }]);
  }
  const [absent] = (await db.batch({ reads: [{ bucket: "hits", key: "never counted" }] })).reads;
  assert.deepEqual(absent?.ok && [absent.found, absent.plain], [false, 0]);
});

test("with single, a cell with siblings fails its range, and its read in a batch", async () => {
  await fill("siblings", "two", ["a"]);
  await db.bucket("siblings").put("two", 6, { sort: "a" });
  await assert.rejects(db.bucket("siblings").range("two", { single: true }), SiblingsError);
  const { reads } = await db.batch({ reads: [{ bucket: "siblings", key: "two", sort: "a" }], single: true });
  assert.ok(reads[0]?.ok === false && reads[0].error instanceof SiblingsError);
});

/** Runs `use` with a client of fake nodes. */
async function withFakes(count: number, use: (cluster: FakeCluster, client: MurmurClient) => Promise<void>) {
  const cluster = await FakeCluster.start(count);
  const client = new MurmurClient({ nodes: cluster.urls, timeoutMs: 30_000, limits: { attemptsMax: 3 } });
  try {
    await use(cluster, client);
  } finally {
    await client.close();
    await cluster.stop();
  }
}

test("deleteAllCells repeats a page whose counters have changed, and says what is deleted when it fails", () =>
  withFakes(1, async (cluster, client) => {
    const fake = cluster.node("n1");
    fake.instead = (_, response) => {
      if (fake.asked.length === 1) return problem(response, 409, "outdated-context");
      if (fake.asked.length === 2) return reply(response, 200, { deleted: 100, next: "b" });
      return problem(response, 403, "forbidden");
    };
    const partly = { code: "forbidden", mayHaveApplied: true, message: /at least 100 cells are deleted/ };
    await assert.rejects(client.bucket("b").deleteAllCells("k"), partly);
  }));
