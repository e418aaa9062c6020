/** `murmur import` with several batches under way: which batch must wait for another, and what a checkpoint may skip. */

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { ImportProgress } from "../../src/cli/import/progress.js";
import { tokenOf } from "../../src/util/hash.js";
import { type BatchItem, FakeNode, murmur, reply, temporaryFolder } from "./harness.js";

const BATCH_RECORDS = 128;
/** While a batch is refused and sent again so often, the import has time to send every batch that it does not hold back. */
const REFUSALS = 3;

interface Scene {
  readonly batches: number;
  /** The batch that the node stores and acknowledges only after `refused` has got through. */
  readonly slow?: number;
  /** The batch that the node refuses at first. */
  readonly refused: number;
  /** The batches whose first record has the key `twice`. */
  readonly twice?: readonly number[];
  readonly concurrency: number;
}

/** Imports records that name their batch. `furthest` is the last batch that had arrived when `refused` got through. */
async function imported(context: TestContext, { batches, slow, refused, twice = [], concurrency }: Scene) {
  const file = join(temporaryFolder(), "records.ndjson");
  const lines = Array.from({ length: batches * BATCH_RECORDS }, (_, index) => {
    const batch = Math.floor(index / BATCH_RECORDS);
    const id = index % BATCH_RECORDS === 0 && twice.includes(batch) ? "twice" : `k${index}`;
    return `${JSON.stringify({ id, batch })}\n`;
  });
  writeFileSync(file, lines.join(""));
  const node = await FakeNode.start();
  context.after(() => node.stop());
  node.buckets = [];
  const stored = new Map<string, number>();
  const held: (() => void)[] = [];
  let furthest = 0;
  let tries = 0;
  node.instead = ({ body }, response) => {
    const { writes } = JSON.parse(String(body)) as { writes: BatchItem[] };
    const { batch } = JSON.parse(atob(writes[0]?.value as string)) as { batch: number };
    const respond = (result: object) => reply(response, 200, { results: writes.map(() => result) });
    const store = () => {
      for (const { key } of writes) stored.set(key, batch);
      respond({ status: 204 });
    };
    if (tries <= REFUSALS) furthest = Math.max(furthest, batch);
    if (batch === refused && ++tries <= REFUSALS)
      return respond({ status: 504, code: "timeout", mayHaveApplied: true });
    if (batch === slow && tries <= REFUSALS) held.push(store);
    else store();
    if (tries > REFUSALS) for (const release of held.splice(0)) release();
    return true;
  };
  const words = ["import", file, "--bucket", "users", "--key", "id", "--concurrency", String(concurrency)];
  const { code, stderr } = await murmur([...words, "--node", node.url]);
  assert.equal(code, 0, stderr);
  return { furthest, stored };
}

test("of two records with the same key the later one wins, even if the first is slow", async (context) => {
  const { furthest, stored } = await imported(context, {
    batches: 4,
    slow: 1,
    refused: 2,
    twice: [1, 3],
    concurrency: 4096,
  });
  assert.deepEqual([furthest, stored.get("twice")], [2, 3]);
});

test("until a record is stored, only one batch is under way", async (context) => {
  assert.equal((await imported(context, { batches: 2, refused: 0, concurrency: 4096 })).furthest, 0);
});

test("no more records are under way than --concurrency allows", async (context) => {
  const { furthest } = await imported(context, { batches: 4, slow: 1, refused: 2, concurrency: 2 * BATCH_RECORDS });
  assert.equal(furthest, 2);
});

test("at most 16,384 records are sent from the first one without a response on", async (context) => {
  const last = 16_384 / BATCH_RECORDS;
  const { furthest } = await imported(context, { batches: last + 2, slow: 1, refused: last, concurrency: 4096 });
  assert.equal(furthest, last);
});

test("a checkpoint skips no record without a result, even if later records have theirs", () => {
  const progress = new ImportProgress({ place: { line: 1 }, records: 0, failed: 0 }, () => {});
  const begin = (next: number) => progress.begin({ writes: new Map(), rejected: [], records: 2, next });
  const settleFirst = begin(3);
  const settleSecond = begin(5);
  settleSecond([]);
  assert.deepEqual([progress.place.line, progress.records], [1, 0]);
  settleFirst([]);
  assert.deepEqual([progress.place.line, progress.records], [5, 4]);
});

/** A file that is large enough to be sorted, in which each of 500 counters is raised by 1 in each of 24 rounds. */
async function counting(context: TestContext) {
  const file = join(temporaryFolder(), "counts.ndjson");
  const lineOf = (_: unknown, index: number) =>
    `${JSON.stringify({ id: `k${index % 500}`, amount: 1, padding: "x".repeat(80) })}\n`;
  writeFileSync(file, Array.from({ length: 12_000 }, lineOf).join(""));
  const node = await FakeNode.start();
  context.after(() => node.stop());
  node.buckets = [{ bucket: "counts", type: "counter" }];
  /** The amount of each write, by its key and idempotency key: a node counts it once. */
  const amounts = new Map<string, number>();
  const batches: string[][] = [];
  const scene = { batchesMax: Number.POSITIVE_INFINITY };
  node.instead = ({ body }, response) => {
    const { writes } = JSON.parse(String(body)) as {
      writes: { key: string; idempotencyKey: string; op: { add: number } }[];
    };
    for (const { key, idempotencyKey, op } of writes) amounts.set(`${key} ${idempotencyKey}`, op.add);
    // The batch at which the import ends has counted, but the import does not learn that.
    if (batches.push(writes.map(({ key }) => key)) > scene.batchesMax) reply(response, 403, { code: "forbidden" });
    else reply(response, 200, { results: writes.map(() => ({ status: 204 })) });
    return true;
  };
  const words = [
    "import",
    file,
    "--bucket",
    "counts",
    "--key",
    "id",
    "--value",
    "amount",
    "--json",
    "--node",
    node.url,
  ];
  const total = () => amounts.values().reduce((sum, amount) => sum + amount, 0);
  return { checkpointFile: `${file}.murmur-import`, words, batches, scene, total };
}

test("a large file is sorted by token, and counts each record once when it is resumed within a window", async (context) => {
  const { checkpointFile, words, batches, scene, total } = await counting(context);
  scene.batchesMax = 30;
  assert.notEqual((await murmur(words)).code, 0);
  const { place, records } = JSON.parse(readFileSync(checkpointFile, "utf8"));
  assert.deepEqual([place.line, records], [1153, 1152], "the checkpoint lies after the windows of 128 and 1,024");
  assert.ok(total() > records);
  scene.batchesMax = Number.POSITIVE_INFINITY;
  const resumed = await murmur([...words, "--resume"]);
  assert.deepEqual([resumed.code, JSON.parse(resumed.stdout).records, total()], [0, 12_000, 12_000]);
  for (const keys of batches) {
    const tokens = keys.map((key) => tokenOf(Buffer.from(key)));
    assert.deepEqual(
      tokens,
      tokens.toSorted((a, b) => (a < b ? -1 : 1)),
    );
  }
});

test("a checkpoint of an earlier release resumes with that release's batches", async (context) => {
  const { checkpointFile, words, batches, scene } = await counting(context);
  scene.batchesMax = 1;
  await murmur(words);
  const { window: _window, ...earlier } = JSON.parse(readFileSync(checkpointFile, "utf8"));
  writeFileSync(checkpointFile, JSON.stringify({ ...earlier, place: { line: 11_905 }, records: 11_904 }));
  scene.batchesMax = Number.POSITIVE_INFINITY;
  batches.length = 0;
  assert.equal((await murmur([...words, "--resume"])).code, 0);
  assert.deepEqual(batches, [Array.from({ length: 96 }, (_, index) => `k${404 + index}`)]);
});

test("in a sorted file the last record of a key wins, and rejected records are named in their order", async (context) => {
  const file = join(temporaryFolder(), "values.ndjson");
  const lineOf = (_: unknown, index: number) =>
    JSON.stringify({ id: index % 3000 === 7 ? undefined : `k${index % 900}`, index, padding: "x".repeat(150) });
  writeFileSync(file, Array.from({ length: 7200 }, lineOf).join("\n"));
  const node = await FakeNode.start();
  context.after(() => node.stop());
  const stored = new Map<string, number>();
  node.instead = ({ body }, response) => {
    const { writes } = JSON.parse(String(body)) as { writes: BatchItem[] };
    for (const { key, value } of writes) stored.set(key, JSON.parse(atob(value as string)).index);
    reply(response, 200, { results: writes.map(() => ({ status: 204 })) });
    return true;
  };
  node.buckets = [];
  const { stderr } = await murmur(["import", file, "--bucket", "users", "--key", "id", "--node", node.url]);
  assert.deepEqual(
    [...stderr.matchAll(/ndjson:(\d+):/g)].map(([, line]) => line),
    ["8", "3008", "6008"],
  );
  assert.deepEqual(stored, new Map(Array.from({ length: 900 }, (_, index) => [`k${index}`, 6300 + index])));
});
