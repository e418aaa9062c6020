/** The rebuild of a real store whose tree was damaged by flipped bits. */
import assert from "node:assert/strict";
import {
  closeSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  readSync,
  rmSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import { join } from "node:path";
import { describe, test } from "node:test";
import { DEFAULT_LIMITS } from "../../../src/core/config/limits.js";
import { StorageDamage } from "../../../src/core/ports.js";
import {
  ALL_RECORDS,
  encodeRecord,
  encodeStorageKey,
  isSoundRecord,
  orderedToken,
} from "../../../src/core/replica/storage-keys.js";
import { connect } from "../../../src/machine/storage/open.js";
import { openStorage, type SqliteStorage } from "../../../src/machine/storage/storage.js";
import { tokenOf } from "../../../src/util/hash.js";
import { barrier, commit } from "./storage-harness.js";
import { close, createStore, FORMATS, makeTemporaryDirectory } from "./storage-real.js";

const ROWS = 2000;
/** The start of the table's schema in the first page, behind the header of the file. */
const SCHEMA_AT = 100;

function open(dir: string): SqliteStorage {
  return openStorage({ dir, durability: "os", limits: DEFAULT_LIMITS });
}

function rowAt(index: number): Uint8Array {
  const key = Buffer.from(`key ${index}`);
  return encodeStorageKey({
    placement: 0,
    token: orderedToken(tokenOf(key)),
    bucket: "b",
    key,
    sort: new Uint8Array(0),
  });
}

const stateAt = (index: number) => Buffer.alloc(100, `state ${index} `);

/** Fills a store, closes it, and damages its file with `spoil`. */
async function spoilt(dir: string, spoil: (file: Buffer) => void, format = 3): Promise<SqliteStorage> {
  const storage = open(createStore(dir, format));
  for (let index = 0; index < ROWS; index++) {
    const row = rowAt(index);
    storage.commit([{ key: row, value: encodeRecord(row, stateAt(index)) }], () => {});
  }
  await barrier(storage);
  await close(storage);
  const file = join(dir, "store.db");
  const bytes = readFileSync(file);
  spoil(bytes);
  writeFileSync(file, bytes);
  return open(dir);
}

/** Flips a bit in the token of every tenth row, so that its key does not fit its place in the tree. */
function flipKeys(file: Buffer): void {
  for (let index = 0; index < ROWS; index += 10) {
    const row = rowAt(index);
    // Pages that were split contain old copies of rows.
    for (let at = file.indexOf(row); at >= 0; at = file.indexOf(row, at + 1))
      file[at + 2] = (file[at + 2] as number) ^ 0x80;
  }
}

/** Destroys every fifth page, but not those at the top of the tree. */
function spoilPages(file: Buffer): void {
  const pageBytes = file.readUInt16BE(16);
  for (let at = 6 * pageBytes; at < file.length; at += 5 * pageBytes) {
    if (file[at] === LEAF_PAGE) file.fill(0xff, at, at + 100);
  }
}

function rebuild(storage: SqliteStorage): Promise<number | undefined> {
  return new Promise((resolve) => {
    storage.rebuild(resolve);
    storage.release();
  });
}

function foundRows(storage: SqliteStorage): number {
  let found = 0;
  for (let index = 0; index < ROWS; index++) if (storage.durable(rowAt(index)) !== undefined) found++;
  return found;
}

async function inFolder(body: (dir: string) => Promise<void>): Promise<void> {
  const dir = makeTemporaryDirectory();
  try {
    await body(dir);
  } finally {
    rmSync(dir, { recursive: true });
  }
}

/** Scans between each two neighbouring bounds; returns the number of scans that found keys out of order. */
function disorderIn(storage: SqliteStorage, bounds: readonly Uint8Array[]): number {
  let disorder = 0;
  for (const [index, to] of bounds.entries()) {
    const from = bounds[index - 1] ?? ALL_RECORDS.from;
    try {
      const keys = storage.scan(from, to, ROWS).map(({ key }) => key);
      const isAfter = (key: Uint8Array, at: number) => Buffer.compare(keys[at - 1] ?? from, key) < (at === 0 ? 1 : 0);
      assert.ok(keys.every(isAfter) && keys.every((key) => Buffer.compare(key, to) < 0), "a row from elsewhere");
    } catch (error) {
      if (!(error instanceof StorageDamage)) throw error;
      assert.ok(error.isDisorder);
      disorder++;
    }
  }
  return disorder;
}

describe("the rebuild of a store on disk", () => {
  test("a scan reports keys out of order, and never returns a row outside its bounds", () =>
    inFolder(async (dir) => {
      const storage = await spoilt(dir, flipKeys);
      const bounds = Array.from({ length: 256 }, (_, byte) => Uint8Array.of(...ALL_RECORDS.from, 0, byte));
      assert.ok(disorderIn(storage, [...bounds, ALL_RECORDS.to]) > 0);
      await rebuild(storage);
      assert.equal(disorderIn(storage, [...bounds, ALL_RECORDS.to]), 0);
      await close(storage);
    }));

  test("after a rebuild all rows are found again, the damaged ones under their changed keys", () =>
    inFolder(async (dir) => {
      const storage = await spoilt(dir, flipKeys);
      assert.ok(foundRows(storage) < ROWS * 0.9, "searches in the damaged tree miss rows");
      assert.equal(await rebuild(storage), ROWS);
      assert.equal(foundRows(storage), ROWS * 0.9);
      const rows = storage.scan(ALL_RECORDS.from, ALL_RECORDS.to, 10_000);
      assert.equal(rows.length, ROWS);
      assert.ok(rows.every(({ key }, at) => at === 0 || Buffer.compare(rows[at - 1]?.key as Uint8Array, key) < 0));
      assert.equal(rows.filter(({ key, value }) => isSoundRecord(key, value)).length, ROWS * 0.9);
      await close(storage);
    }));

  test("of two rows that damage has given the same key, the sound one is kept", () =>
    inFolder(async (dir) => {
      const rows = Array.from({ length: ROWS }, (_, index) => Buffer.from(rowAt(index))).sort(Buffer.compare);
      const [first, ...later] = rows.filter(({ length }) => length === rowAt(ROWS - 1).length) as [Buffer, ...Buffer[]];
      const twin = later[1] as Buffer;
      const storage = await spoilt(dir, (file) => {
        for (let at = file.indexOf(first); at >= 0; at = file.indexOf(first, at + 1)) twin.copy(file, at);
      });
      assert.equal(await rebuild(storage), ROWS - 1);
      assert.ok(isSoundRecord(twin, storage.durable(twin) as Uint8Array));
      await close(storage);
    }));

  test("a rebuild that fails logs its error", () =>
    inFolder(async (dir) => {
      const errors: unknown[] = [];
      const log = { info: () => {}, warn: (_: string, facts?: Record<string, unknown>) => errors.push(facts?.error) };
      const storage = openStorage({ dir, durability: "os", limits: DEFAULT_LIMITS, log });
      mkdirSync(join(dir, "store.db.salvaged"));
      assert.equal(await rebuild(storage), undefined);
      assert.match(errors.join(), /store\.db\.salvaged/);
      await close(storage);
    }));

  test("rows written during a rebuild are kept, and are there after a restart", () =>
    inFolder(async (dir) => {
      const storage = await spoilt(dir, flipKeys);
      const name = storage.identity();
      const before = commit(storage, [{ key: rowAt(ROWS), value: stateAt(ROWS) }]);
      const done = rebuild(storage);
      const during = commit(storage, [{ key: rowAt(ROWS + 1), value: stateAt(ROWS + 1) }]);
      assert.ok(((await done) as number) >= ROWS);
      await barrier(storage);
      assert.notEqual(storage.identity(), name);
      assert.deepEqual([before.isDone, during.isDone], [true, true]);
      await close(storage);
      const again = open(dir);
      assert.ok(again.durable(rowAt(ROWS)) !== undefined && again.durable(rowAt(ROWS + 1)) !== undefined);
      assert.equal(again.scan(ALL_RECORDS.from, ALL_RECORDS.to, 10_000).length, ROWS + 2);
      await close(again);
    }));

  test("a store that is closed while a rebuild waits for the disk is rebuilt first, and closed once", () =>
    inFolder(async (dir) => {
      const storage = openStorage({ dir, durability: "group", limits: DEFAULT_LIMITS });
      commit(storage, [{ key: rowAt(0), value: stateAt(0) }]);
      storage.release();
      // The group is written in this round of the event loop, and synced in a later one.
      await new Promise(setImmediate);
      const rows = new Promise((resolve) => storage.rebuild(resolve));
      await close(storage);
      assert.equal(await rows, 1);
      const again = open(dir);
      assert.deepEqual(again.durable(rowAt(0)), stateAt(0));
      await close(again);
    }));

  test("an incomplete copy is removed, after an error as well as after a kill", () =>
    inFolder(async (dir) => {
      const storage = await spoilt(dir, () => {});
      const leftOver = () => readdirSync(dir).filter((name) => name.includes("salvaged"));
      const file = openSync(join(dir, "store.db"), "r+");
      const header = Buffer.alloc(8);
      readSync(file, header, 0, header.length, SCHEMA_AT);
      // The open connection knows where the table is; a new one cannot read it any more.
      writeSync(file, Buffer.alloc(header.length, 0xff), 0, header.length, SCHEMA_AT);
      assert.equal(await rebuild(storage), undefined);
      assert.deepEqual(leftOver(), []);
      writeSync(file, header, 0, header.length, SCHEMA_AT);
      await close(storage);
      closeSync(file);
      for (const suffix of ["", "-wal", "-shm"]) writeFileSync(join(dir, `store.db.salvaged${suffix}`), "half a copy");
      await close(open(dir));
      assert.deepEqual(leftOver(), []);
    }));

  test("a store without auto-vacuum opens as it is, and has it after the rebuild", () =>
    inFolder(async (dir) => {
      const read = (change?: string) => {
        const database = connect(join(dir, "store.db"));
        if (change !== undefined) database.exec(change);
        const mode = database.pragma("auto_vacuum", { simple: true });
        database.close();
        return mode;
      };
      await close(open(dir));
      assert.equal(read("PRAGMA auto_vacuum = NONE; VACUUM"), 0);
      const storage = open(dir);
      storage.commit([{ key: rowAt(0), value: encodeRecord(rowAt(0), stateAt(0)) }], () => {});
      await barrier(storage);
      assert.equal(read(), 0);
      assert.equal(await rebuild(storage), 1);
      assert.equal(foundRows(storage), 1);
      await close(storage);
      assert.equal(read(), 2);
    }));

  test("unreadable pages are skipped, and the rows between them are copied", () =>
    inFolder(async (dir) => {
      const storage = await spoilt(dir, spoilPages);
      const rows = await rebuild(storage);
      assert.ok(rows !== undefined && rows > ROWS * 0.7 && rows < ROWS, `${rows} rows`);
      assert.equal(foundRows(storage), rows);
      await close(storage);
    }));

  for (const format of FORMATS) {
    test(`the search between unreadable pages ends, though keys are out of order there: format ${format}`, () =>
      inFolder(async (dir) => {
        const storage = await spoilt(
          dir,
          (file) => {
            flipKeys(file);
            spoilPages(file);
          },
          format,
        );
        const rows = await rebuild(storage);
        // A flipped key near the root leads searches past all rows below it.
        assert.ok(rows !== undefined && rows > ROWS / 4 && rows < ROWS, `${rows} rows`);
        await close(storage);
      }));
  }
});

/** The first byte of a leaf page: a table WITHOUT ROWID is stored as an index. */
const LEAF_PAGE = 0x0a;
