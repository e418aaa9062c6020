/** The threads that read ahead of a backup's walk. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, type TestContext, test } from "node:test";
import { Worker } from "node:worker_threads";
import { readSlice } from "../../../src/core/replica/slice.js";
import { connectReader, writeStore } from "../../../src/machine/storage/open.js";
import { WalkAhead } from "../../../src/machine/storage/read-ahead/walk-ahead.js";
import { Table } from "../../../src/machine/storage/table.js";

const folder = mkdtempSync(join(tmpdir(), "murmur-walk-ahead-"));
after(() => rmSync(folder, { recursive: true }));

const KEYS = Array.from({ length: 200 }, (_, index) => `k${String(index).padStart(3, "0")}`);
const [FROM, TO] = [Buffer.from("k"), Buffer.from("l")];
const STEP = { rowsMax: 20, bytesMax: 1e6 };

/** Walks through a store whose steps each wait so long, and returns the keys that threads got during each step. */
async function givenInSteps(context: TestContext, waitedMs: number): Promise<string[][]> {
  const file = join(folder, `${waitedMs}.db`);
  writeStore(file, "WAL", (to) => {
    const table = new Table(to);
    for (const key of KEYS) table.put(Buffer.from(key), Buffer.alloc(300));
  });
  const { mock } = context.mock.method(Worker.prototype, "postMessage");
  const connection = connectReader(file);
  const table = new Table(connection);
  const ahead = new WalkAhead(connection, { start() {}, stop: () => waitedMs });
  const given: string[][] = [];
  const walked: string[] = [];
  for (let next: Uint8Array | undefined = FROM; next !== undefined;) {
    const from: Uint8Array = next;
    const before = mock.callCount();
    const slice = ahead.step(TO, () => readSlice(table, from, TO, STEP));
    walked.push(...slice.entries.map(({ key }) => String(key)));
    given.push(mock.calls.slice(before).flatMap((call) => call.arguments[0] as string[]));
    next = slice.next;
  }
  ahead.end();
  const threads = new Set(mock.calls.map((call) => call.this as Worker));
  const exits = await Promise.all([...threads].map((thread) => once(thread, "exit")));
  connection.close();
  assert.deepEqual([walked, exits.flat().filter(Boolean)], [KEYS, []]);
  return given.map((keys) => keys.sort());
}

test("after a second of waiting, threads get each further key once, two steps ahead, and end with the walk", async (context) => {
  const given = await givenInSteps(context, 400);
  assert.deepEqual(given.slice(0, 4), [[], [], KEYS.slice(60, 100), KEYS.slice(100, 120)]);
  assert.deepEqual(given.flat(), KEYS.slice(60));
});

test("a walk that does not wait starts no thread", async (context) => {
  assert.deepEqual((await givenInSteps(context, 0)).flat(), []);
});
