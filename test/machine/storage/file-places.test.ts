/** A store whose files are deleted, moved or replaced while it is open. */
import assert from "node:assert/strict";
import { existsSync, mkdirSync, readdirSync, renameSync, rmSync, statSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { after, describe, test } from "node:test";
import { WalEngine } from "../../../src/machine/storage/engine.js";
import { NEW_STORE_FORMAT } from "../../../src/machine/storage/format.js";
import { newGate } from "../../../src/machine/storage/read-ahead/gate.js";
import { openStorage, type SqliteStorage } from "../../../src/machine/storage/storage.js";
import { eventually } from "../../eventually.js";
import { barrier, commit, put, text } from "./storage-harness.js";
import { close, createStore, FORMATS, makeTemporaryDirectory, TIGHT_LIMITS } from "./storage-real.js";

const root = makeTemporaryDirectory();
after(() => rmSync(root, { recursive: true }));

const open = (dir: string) => openStorage({ dir, durability: "group", limits: TIGHT_LIMITS });
const rebuild = (storage: SqliteStorage) =>
  new Promise((resolve) => {
    storage.rebuild(resolve);
    storage.release();
  });

async function errorOfPut(storage: SqliteStorage, key: string, value = "1"): Promise<string | undefined> {
  const outcome = commit(storage, [put(key, value)]);
  await barrier(storage);
  return outcome.error?.detail;
}

const LOSSES: Readonly<Record<string, (dir: string) => void>> = {
  "the folder is deleted": (dir) => rmSync(dir, { recursive: true }),
  "the database is deleted": (dir) => rmSync(join(dir, "store.db")),
  "the WAL is deleted": (dir) => rmSync(join(dir, "store.db-wal")),
  "the redo log is deleted": (dir) => rmSync(join(dir, "store.db-redo")),
  "the database is replaced": (dir) =>
    renameSync(join(createStore(`${dir}.other`, NEW_STORE_FORMAT), "store.db"), join(dir, "store.db")),
};

describe("open files", { concurrency: true, skip: process.platform === "win32" }, () => {
  for (const [name, lose] of Object.entries(LOSSES)) {
    test(`when ${name}, the store refuses writes and rebuilds, and is still read`, async () => {
      const dir = join(root, name);
      const storage = open(dir);
      await errorOfPut(storage, "before");
      lose(dir);
      const files = existsSync(dir) && readdirSync(dir);
      assert.equal(await rebuild(storage), undefined);
      // This write asks for a checkpoint, which must not open what lies at the path now.
      await errorOfPut(storage, "large", "x".repeat(2 * TIGHT_LIMITS.walBytesMax));

      await eventually(() => storage.failingDisk?.state === "deleted");
      assert.match((await errorOfPut(storage, "after")) ?? "", /^store\.db.* was .*replaced/);
      assert.equal(storage.failingDisk?.isReplaced, name.endsWith("replaced") || undefined);
      assert.ok(storage.durable(text("before")));
      assert.equal(storage.latest(text("after")), undefined);
      assert.deepEqual(existsSync(dir) && readdirSync(dir), files);
      await close(storage);
    });
  }

  test("a folder that is moved back takes writes again, and they last", async () => {
    const dir = join(root, "moved");
    const storage = open(dir);
    renameSync(dir, `${dir}.aside`);
    await eventually(() => storage.failingDisk !== undefined);
    renameSync(`${dir}.aside`, dir);
    await eventually(() => storage.failingDisk === undefined);
    assert.equal(await errorOfPut(storage, "after"), undefined);
    await close(storage);
    const next = open(dir);
    assert.ok(next.durable(text("after")));
    await close(next);
  });

  test("a linked folder, and the new files of a rebuild, are in their place", async () => {
    const dir = join(root, "link");
    symlinkSync(createStore(join(root, "linked"), NEW_STORE_FORMAT), dir);
    let polls = 0;
    const gauge = (name: string) => void (name === "murmur_store_free_bytes" && polls++);
    const meter = { gauge, count() {}, time() {} };
    const storage = openStorage({ dir, durability: "group", limits: TIGHT_LIMITS, meter });
    await errorOfPut(storage, "before");
    assert.equal(await rebuild(storage), 1);
    const pollsBefore = polls;
    await eventually(() => polls > pollsBefore);
    assert.deepEqual([storage.failingDisk, await errorOfPut(storage, "after")], [undefined, undefined]);
    await close(storage);
  });

  test("checkpoints and rebuilds go on when the link that led to the store is removed", async () => {
    const link = join(root, "pruned");
    mkdirSync(join(root, "shared"));
    symlinkSync(join(root, "shared"), link);
    const storage = open(join(link, "data", "n1"));
    rmSync(link);

    assert.equal(await errorOfPut(storage, "large", "x".repeat(2 * TIGHT_LIMITS.walBytesMax)), undefined);
    await eventually(() => statSync(join(root, "shared/data/n1/store.db")).size > TIGHT_LIMITS.walBytesMax);
    assert.equal(await rebuild(storage), 1);
    assert.deepEqual([storage.isInPlace, await errorOfPut(storage, "after")], [true, undefined]);
    await close(storage);
    assert.equal(existsSync(link), false);
  });
});

test("a trial writes its bytes into the WAL, and leaves no entry", async () => {
  for (const format of FORMATS) {
    const dir = createStore(join(root, `trial ${format}`), format);
    const engine = new WalEngine(dir, { durability: "group", limits: TIGHT_LIMITS, gate: newGate() });
    assert.equal(await new Promise((resolve) => engine.tryWrite(100_000, resolve)), undefined);
    assert.ok(engine.walBytes() > 100_000);
    assert.deepEqual(engine.scan(text(""), text("~"), 10, 1000), []);
    await new Promise<void>((resolve) => engine.close(resolve));
  }
});
