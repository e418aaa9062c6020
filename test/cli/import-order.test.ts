/** `murmur import` with several batches under way: which batch must wait for another, and what a checkpoint may skip. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { ImportProgress } from "../../src/cli/import/progress.js";
import { type BatchItem, FakeNode, murmur, reply, temporaryFolder } from "./harness.js";

const BATCH_RECORDS = 128;
/** While a batch is refused and sent again so often, the import has time to send every batch that it does not hold back. */
const REFUSALS = 3;

interface Scene {
  readonly batches: number;
  /** The batch that the node stores and answers only after `refused` has got through. */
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
    const answer = (result: object) => reply(response, 200, { results: writes.map(() => result) });
    const store = () => {
      for (const { key } of writes) stored.set(key, batch);
      answer({ status: 204 });
    };
    if (tries <= REFUSALS) furthest = Math.max(furthest, batch);
    if (batch === refused && ++tries <= REFUSALS) return answer({ status: 504, code: "timeout", mayHaveApplied: true });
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

test("at most 16,384 records are sent from the first one without an answer on", async (context) => {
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
