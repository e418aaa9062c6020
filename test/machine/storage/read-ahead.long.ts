/** The threads that read ahead, on real files. The tests tell the store of slow reads, so no disk has to be slow. */
import assert from "node:assert/strict";
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { DEFAULT_LIMITS, type Limits, MIB } from "../../../src/core/config/limits.js";
import type { Read } from "../../../src/core/ports.js";
import { openStorage } from "../../../src/machine/storage/storage.js";
import { utf8 } from "../../../src/util/bytes.js";
import { Deadline } from "../../eventually.js";

const keyOf = (index: number) => utf8(`key ${index}`);

function open(context: TestContext, limits: Partial<Limits> = {}) {
  const dir = mkdtempSync(join(tmpdir(), "murmur-ahead-"));
  context.after(() => rmSync(dir, { recursive: true }));
  const warnings: string[] = [];
  const log = { info() {}, warn: (sentence: string) => void warnings.push(sentence) };
  const storage = openStorage({ dir, durability: "os", limits: { ...DEFAULT_LIMITS, ...limits }, log });
  let slowKeys = 0;
  return {
    dir,
    storage,
    warnings,
    slowDown: () => storage.ahead.onGet(utf8(`slow ${slowKeys++}`), 60_000),
    read: (reads: Read[]) => new Promise<void>((resolve) => assert.ok(storage.readAhead(reads, resolve))),
    write: (first: number, count: number) =>
      new Promise((resolve) => {
        const rows = Array.from({ length: count }, (_, at) => ({ key: keyOf(first + at), value: Buffer.alloc(1000) }));
        storage.commit(rows, resolve);
        storage.release();
      }),
    close: () => new Promise<void>((resolve) => storage.close(resolve)),
  };
}

test("rows are read ahead only while reads are slow, and only if they were not read lately", async (context) => {
  const { dir, storage, warnings, slowDown, read, write, close } = open(context);
  await write(0, 100);
  assert.equal(storage.readAhead([keyOf(1)], assert.fail), false);
  storage.durable(keyOf(2));
  storage.ahead.onScan(keyOf(0), 100);
  const scan = { from: keyOf(5), to: keyOf(9), rowsMax: 40, bytesMax: MIB };
  assert.deepEqual([storage.isSlow(scan), storage.isSlow(keyOf(1))], [true, false], "slow scans say nothing of gets");
  slowDown();
  assert.deepEqual([storage.isSlow(keyOf(1)), storage.isSlow(keyOf(2))], [true, false]);
  await read([keyOf(1), keyOf(2), utf8("absent"), scan]);
  assert.equal(storage.readAhead([keyOf(1), scan], assert.fail), false);
  storage.ahead.onGet(keyOf(2), 1000);
  assert.ok(storage.isSlow(keyOf(1)), "the page cache has lost what was read lately");
  await close();
  assert.deepEqual([warnings, existsSync(join(dir, "store.db-wal"))], [[], false]);
});

test("the log stays within its limit while threads read all the time", async (context) => {
  const { storage, slowDown, read, write, close } = open(context, { walBytesMax: MIB, readThreadsMax: 3 });
  await write(0, 500);
  let scans = 0;
  let isOver = false;
  let mostBytes = 0;
  const scan = () => read([{ from: utf8(`a ${scans++}`), to: utf8("z"), rowsMax: 500, bytesMax: MIB }]);
  const scanning = async () => {
    for (slowDown(); !isOver; slowDown()) await scan();
  };
  const readers = Array.from({ length: 6 }, scanning);
  for (const deadline = new Deadline(); scans < 30; deadline.check()) await scan();
  for (let first = 500; first < 12_000; first += 50) {
    await write(first, 50);
    mostBytes = Math.max(mostBytes, storage.walBytes());
  }
  isOver = true;
  await Promise.all(readers);
  await close();
  assert.ok(mostBytes < 3 * MIB, `${mostBytes} bytes`);
});

test("reads that wait go on after a rebuild of the store, and after a thread has failed", async (context) => {
  const { dir, storage, warnings, slowDown, read, write, close } = open(context);
  await write(0, 100);
  slowDown();
  await read([keyOf(1)]);
  const rebuilt = new Promise((resolve) => storage.rebuild(resolve));
  storage.release();
  assert.deepEqual(await Promise.all([rebuilt, read([keyOf(2)])]), [100, undefined]);
  rmSync(join(dir, "store.db"));
  slowDown();
  await read([keyOf(3)]);
  assert.match(warnings.join(), /a thread that reads ahead has failed/);
  assert.equal(storage.isSlow(), false);
  await close();
});
