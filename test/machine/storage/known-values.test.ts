/** The values that a store reads ahead or keeps are those that it would read, and they spare it reads. */

import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { type TestContext, test } from "node:test";
import { DEFAULT_LIMITS } from "../../../src/core/config/limits.js";
import type { Write } from "../../../src/core/ports.js";
import { KnownValues } from "../../../src/machine/storage/known-values.js";
import { openStorage, type SqliteStorage } from "../../../src/machine/storage/storage.js";
import { Table } from "../../../src/machine/storage/table.js";
import { WriteTable } from "../../../src/machine/storage/write-table.js";
import { below, SeededRandom } from "../../../src/util/seeded-random.js";
import { eventually } from "../../eventually.js";
import { SEED } from "../../seed.js";
import { barrier, commit, put, remove, text } from "./storage-harness.js";
import { close, makeTemporaryDirectory } from "./storage-real.js";

const textOf = (value: Uint8Array | undefined) => value && Buffer.from(value).toString();

function opened(context: TestContext): { storage: SqliteStorage; reads(): number } {
  const dir = makeTemporaryDirectory();
  const storage = openStorage({ dir, durability: "group", limits: DEFAULT_LIMITS });
  context.after(() => close(storage).then(() => rmSync(dir, { recursive: true })));
  const { mock } = context.mock.method(Table.prototype, "get");
  return { storage, reads: () => mock.callCount() };
}

async function written(storage: SqliteStorage, writes: readonly Write[]): Promise<void> {
  commit(storage, writes);
  await barrier(storage);
}

test("a prefetch gives each key its own value, and leaves only large ones to be read alone", async (context) => {
  const { storage, reads } = opened(context);
  const sizes = [undefined, 0, 1, 127, 128, 256, 257, 5000];
  const writes = Array.from({ length: 80 }, (_, index) => {
    const size = sizes[index % sizes.length];
    const value = size === undefined ? undefined : Buffer.alloc(size, Buffer.of(0, 0xff, index));
    return { key: Buffer.of(1, 0, index, 0xff), value };
  });
  await written(storage, writes);
  const keys = writes.map(({ key }) => key);
  storage.prefetch(keys);
  for (const { key, value } of writes) assert.deepEqual(storage.latest(key), value);
  assert.equal(reads(), 20);
});

test("a prefetched value hides no later write, and does not outlast its turn", async (context) => {
  const { storage, reads } = opened(context);
  await written(storage, [put("a", "old"), put("b", "old")]);
  const [a, b] = [text("a"), text("b")];
  storage.prefetch([a, b]);
  storage.commit([put("a", "new")], () => {});
  assert.equal(textOf(storage.latest(a)), "new");
  storage.release();
  assert.deepEqual([textOf(storage.latest(b)), reads()], ["old", 1]);
  await barrier(storage);
  assert.equal(textOf(storage.latest(a)), "new");
});

test("a popular key follows each write, also one that fails, without being read again", async (context) => {
  const { storage, reads } = opened(context);
  const latest = () => textOf(storage.latest(text("mark"), true));
  assert.deepEqual([latest(), latest(), reads()], [undefined, undefined, 1]);
  await written(storage, [put("mark", "set")]);
  assert.equal(latest(), "set");
  await written(storage, [remove("mark")]);
  assert.equal(latest(), undefined);

  storage.setFull(true);
  const failed = commit(storage, [put("mark", "lost"), put("large", "x".repeat(100_000))]);
  assert.equal(latest(), "lost");
  await barrier(storage);
  assert.deepEqual([failed.error?.kind, latest()], ["full", undefined]);
  storage.setFull(false);
});

test("a popular key is read from the disk again after a while, so that damage shows", async (context) => {
  const { storage, reads } = opened(context);
  await eventually(() => {
    storage.latest(text("mark"), true);
    return reads() > 1;
  });
});

test("a group of many small rows is written whole or not at all", async (context) => {
  const { storage } = opened(context);
  const rows = (count: number, value: string) =>
    Array.from({ length: count }, (_, index) => ({ ...put(`k${index}`, value), replacesBytesMax: 200 }));
  const stored = () => storage.scan(text("k"), text("l"), 1000).map(({ value }) => textOf(value));
  await written(storage, rows(8, "first"));
  storage.setFull(true);
  const failed = commit(storage, rows(128, "x".repeat(200)));
  await barrier(storage);
  storage.setFull(false);
  assert.deepEqual([failed.error?.kind, stored()], ["full", new Array(8).fill("first")]);
  for (const count of [127, 128, 129]) {
    await written(storage, rows(count, `of ${count}`));
    assert.deepEqual(stored(), new Array(count).fill(`of ${count}`));
  }
});

test("a table of writes behaves like a map, however far it grows", () => {
  const random = new SeededRandom(SEED);
  const [table, map] = [new WriteTable(), new Map<string, Write>()];
  for (let step = 0; step < 5000; step++) {
    const [name, other] = [`${below(random, 3000)}`, `${below(random, 3000)}`];
    const write = put(name, `${step}`);
    assert.equal(table.put(write), map.get(name));
    map.set(name, write);
    assert.equal(table.get(text(other)), map.get(other));
  }
  assert.deepEqual(table.writes, [...map.values()]);
});

test("a popular value has memory of its own, and is forgotten when it becomes large", () => {
  const known = new KnownValues();
  const frame = Buffer.alloc(100_000, 1);
  const key = frame.subarray(0, 100);
  const keptBytes = () => known.popularOf(key)?.value?.buffer.byteLength;
  const write = (bytes: number) => {
    const group = new WriteTable();
    group.put({ key, value: frame.subarray(0, bytes) });
    known.onWritten(group);
  };

  known.onPopularRead(key, frame.subarray(0, 200));
  assert.equal(keptBytes(), 200);
  write(210);
  assert.equal(keptBytes(), 210);
  write(5000);
  assert.equal(known.popularOf(key), undefined);
});
