/** The table of large values of format 3, its damage, and the way from the earlier formats to it. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, test } from "node:test";
import { copyChanges, copyState } from "../../../src/backup/backup-entries.js";
import { backupFormatOf, readPart } from "../../../src/backup/backup-parts.js";
import { bucketSizesIn } from "../../../src/backup/bucket-sizes.js";
import { DEFAULT_LIMITS } from "../../../src/core/config/limits.js";
import { StorageDamage, type Write } from "../../../src/core/ports.js";
import {
  ALL_RECORDS,
  encodeRecord,
  encodeStorageKey,
  isSoundRecord,
  orderedToken,
} from "../../../src/core/replica/storage-keys.js";
import { hasNote, versionNoteOf } from "../../../src/core/replica/store-notes.js";
import { connect } from "../../../src/machine/storage/open.js";
import { openStorage, type SqliteStorage } from "../../../src/machine/storage/storage.js";
import { upgradeStore } from "../../../src/machine/storage/upgrade.js";
import { NO_BYTES } from "../../../src/util/bytes.js";
import { tokenOf } from "../../../src/util/hash.js";
import { murmur, temporaryFolder } from "../../cli/harness.js";
import { barrier, commit } from "./storage-harness.js";
import { close, createStore, FORMATS, headerOf } from "./storage-real.js";

const ROWS = 300;
const INDEXES = Array.from({ length: ROWS }, (_, index) => index);
const SMALL = 100;
const LARGE = 1000;
/** The first byte of a leaf page of `rows`, and of one of `large`. */
const ROWS_LEAF = 0x0a;
const LARGE_LEAF = 0x0d;

const open = (dir: string) => openStorage({ dir, durability: "os", limits: DEFAULT_LIMITS });

function rowAt(index: number): Uint8Array {
  const key = Buffer.from(`key ${index}`);
  return encodeStorageKey({ placement: 0, token: orderedToken(tokenOf(key)), bucket: "b", key, sort: NO_BYTES });
}

function putAt(index: number, bytes = LARGE): Write {
  return { key: rowAt(index), value: encodeRecord(rowAt(index), Buffer.alloc(bytes, `state ${index} `)) };
}

/** Opens the store for `use`, and closes it. */
async function using<Result>(dir: string, use: (storage: SqliteStorage) => Result): Promise<Awaited<Result>> {
  const storage = open(dir);
  try {
    return await use(storage);
  } finally {
    await close(storage);
  }
}

async function write(storage: SqliteStorage, batch: readonly Write[]): Promise<void> {
  const outcome = commit(storage, batch);
  await barrier(storage);
  assert.equal(outcome.error, undefined);
}

/** A closed store with large values. In format 3 that of row `index` has the id `index` + 1. */
async function filled(format = 3, dir = temporaryFolder()): Promise<string> {
  const batch = INDEXES.map((index) => putAt(index));
  await using(createStore(dir, format), (storage) => write(storage, batch));
  return dir;
}

/** Runs a statement on a closed store; returns the first column of its first row. */
function sql(dir: string, text: string, ...values: unknown[]): unknown {
  const connection = connect(join(dir, "store.db"));
  const statement = connection.prepare(text);
  const result = statement.reader ? statement.pluck().get(...values) : statement.run(...values);
  connection.close();
  return result;
}

function stateOf(storage: SqliteStorage, index: number): "sound" | "damaged" | "absent" {
  try {
    const value = storage.durable(rowAt(index));
    return value === undefined ? "absent" : isSoundRecord(rowAt(index), value) ? "sound" : "damaged";
  } catch (error) {
    assert.ok(error instanceof StorageDamage);
    return "damaged";
  }
}

const unsound = (storage: SqliteStorage) => INDEXES.filter((index) => stateOf(storage, index) !== "sound");

function rebuild(storage: SqliteStorage): Promise<number | undefined> {
  return new Promise((resolve) => {
    storage.rebuild(resolve);
    storage.release();
  });
}

/** Destroys the page of this kind that has the key of row `index`. */
function spoilPage(dir: string, kind: number, index: number): void {
  const file = readFileSync(join(dir, "store.db"));
  const { pageBytes } = headerOf(dir);
  for (let at = 0; at < file.length; at += pageBytes) {
    const page = file.subarray(at, at + pageBytes);
    if (page[0] === kind && page.includes(Buffer.from(rowAt(index)))) page.fill(0xff);
  }
  writeFileSync(join(dir, "store.db"), file);
}

describe("large values", () => {
  test("none is left behind when its row is overwritten, becomes small, or is deleted", async () => {
    const dir = await filled();
    const changes = [putAt(0, 3 * LARGE), putAt(1, SMALL), { key: rowAt(2), value: undefined }, putAt(ROWS, SMALL)];
    await using(dir, async (storage) => {
      await write(storage, changes);
      for (const { key, value } of changes) assert.deepEqual(storage.durable(key), value);
    });
    assert.equal(sql(dir, "SELECT count(*) FROM large"), ROWS - 2);
  });

  test("none is left behind by writes that say what they replace, even if one group has several of a key", async () => {
    const dir = await filled();
    const replacing = (write: Write, replacesBytesMax: number): Write => ({ ...write, replacesBytesMax });
    // The new rows fill two statements and a part of a third.
    const added = INDEXES.slice(0, 40).map((index) => replacing(putAt(ROWS + index, SMALL), 0));
    const last = [replacing(putAt(0, SMALL + 1), 2 * SMALL), replacing(putAt(1, SMALL), 2 * LARGE), ...added];
    const grown = replacing(putAt(ROWS, LARGE), 2 * SMALL);
    await using(dir, async (storage) => {
      await write(storage, [replacing(putAt(0, SMALL), 2 * LARGE), ...last]);
      for (const { key, value } of last) assert.deepEqual(storage.durable(key), value);
      await write(storage, [grown]);
      assert.deepEqual(storage.durable(grown.key), grown.value);
    });
    assert.equal(sql(dir, "SELECT count(*) FROM large"), ROWS - 2 + 1);
  });

  test("a small write that is a transaction by itself is durable, and fails as a whole on a full disk", async () => {
    const dir = await filled();
    const pairAt = (index: number) =>
      [0, 1].map((more) => ({ ...putAt(index + more, 2 * SMALL), replacesBytesMax: 0 }));
    const refusedAt = await using(dir, async (storage) => {
      storage.setFull(true);
      for (let index = ROWS; index < 10 * ROWS; index += 2) {
        const outcome = commit(storage, pairAt(index));
        await barrier(storage);
        if (outcome.error === undefined) continue;
        assert.equal(outcome.error.kind, "full");
        storage.setFull(false);
        return index;
      }
      return assert.fail("the file has grown");
    });
    const states = await using(dir, (storage) => [-2, -1, 0, 1].map((more) => stateOf(storage, refusedAt + more)));
    assert.deepEqual(states, ["sound", "sound", "absent", "absent"]);
  });

  test("new ones take less than half as much of the log as in format 1", async () => {
    const walBytes = async (format: number) =>
      using(await filled(format), async (storage) => {
        for (let index = ROWS; index < ROWS + 50; index += 5) {
          await write(
            storage,
            [0, 1, 2, 3, 4].map((more) => putAt(index + more)),
          );
          storage.keepFileCurrent(() => false);
        }
        return storage.walBytes();
      });
    assert.ok((await walBytes(3)) < (await walBytes(1)) / 2);
  });

  for (const [name, repair] of [
    ["a large value", putAt(0)],
    ["a small value", putAt(0, SMALL)],
    ["a delete", { key: rowAt(0), value: undefined }],
  ] as const) {
    test(`a row with the id of another one is damaged, and its repair by ${name} leaves the other alone`, async () => {
      const dir = await filled();
      sql(dir, "UPDATE rows SET value = 2 WHERE key = ?", rowAt(0));
      await using(dir, async (storage) => {
        assert.deepEqual([unsound(storage), stateOf(storage, 0)], [[0], "damaged"]);
        assert.equal(storage.scan(ALL_RECORDS.from, ALL_RECORDS.to, 2 * ROWS).length, ROWS);
        await write(storage, [repair]);
        assert.deepEqual(storage.durable(rowAt(0)), repair.value);
        assert.deepEqual(storage.durable(rowAt(1)), putAt(1).value);
      });
    });
  }

  test("a rebuild finds the value of a row with a wrong id, and brings no deleted value back", async () => {
    const dir = await filled();
    sql(dir, "UPDATE rows SET value = 9999 WHERE key IN (?, ?)", rowAt(0), rowAt(1));
    await using(dir, async (storage) => {
      await write(storage, [{ key: rowAt(1), value: undefined }]);
      assert.equal(await rebuild(storage), ROWS - 1);
      assert.deepEqual([unsound(storage), stateOf(storage, 1)], [[1], "absent"]);
    });
    assert.equal(sql(dir, "SELECT count(*) FROM large"), ROWS - 1);
  });

  test("a rebuild loses none to an unreadable page of keys", async () => {
    const dir = await filled();
    spoilPage(dir, ROWS_LEAF, 7);
    await using(dir, async (storage) => {
      assert.ok(unsound(storage).length > 20);
      assert.equal(await rebuild(storage), ROWS);
      assert.deepEqual(unsound(storage), []);
    });
  });

  test("those on an unreadable page are damaged, can be written again, and cost a rebuild no others", async () => {
    const dir = await filled();
    spoilPage(dir, LARGE_LEAF, 100);
    await using(dir, async (storage) => {
      const lost = unsound(storage);
      assert.ok(lost.includes(100) && lost.length <= 3 && lost.every((index) => stateOf(storage, index) === "damaged"));
      await write(storage, [putAt(ROWS), putAt(100)]);
      await rebuild(storage);
      assert.deepEqual(
        unsound(storage),
        lost.filter((index) => index !== 100),
      );
    });
  });

  test("new ones are stored although the last page is unreadable, and buckets are counted after the repair", async () => {
    const dir = await filled();
    spoilPage(dir, LARGE_LEAF, ROWS - 1);
    await using(dir, async (storage) => {
      await write(
        storage,
        [...unsound(storage), ROWS].map((index) => putAt(index)),
      );
      assert.deepEqual([unsound(storage), stateOf(storage, ROWS)], [[], "sound"]);
    });
    assert.equal(bucketSizesIn(join(dir, "store.db"))[0]?.rows, ROWS + 1);
  });
});

describe("formats", () => {
  test("a store keeps its tables and pages through a change of its format and a rebuild", async () => {
    for (const [format, expected] of [
      [1, { format: 9, pageBytes: 8192 }],
      [3, { format: 9, pageBytes: 4096 }],
    ] as const) {
      const dir = await filled(format);
      await using(dir, async (storage) => {
        await write(storage, [{ ...putAt(0), format: 8 }]);
        assert.equal(await rebuild(storage), ROWS);
      });
      assert.deepEqual([headerOf(dir), await using(dir, unsound)], [expected, []]);
    }
  });

  for (const format of FORMATS) {
    test(`the backups of format ${format} have one table, and are restored with two`, async () => {
      const [dir, full, increment, restored] = [await filled(format), ...[1, 2, 3].map(temporaryFolder)] as string[];
      const fileOf = (folder?: string) => join(folder as string, "store.db");
      copyChanges(fileOf(dir), () => ({ files: [], target: fileOf(full) }));
      await using(dir as string, (storage) =>
        write(storage, [putAt(0, 2 * LARGE), { key: rowAt(1), value: undefined }]),
      );
      const { written, gone } = copyChanges(fileOf(dir), () => ({ files: [fileOf(full)], target: fileOf(increment) }));
      assert.deepEqual([written, gone], [1, 1]);
      copyState([fileOf(full), fileOf(increment)], fileOf(restored));
      assert.deepEqual([headerOf(full as string).format, headerOf(restored as string).format], [9, 9]);
      assert.equal(sql(full as string, "SELECT count(*) FROM sqlite_schema"), 1);
      assert.equal(sql(restored as string, "SELECT count(*) FROM large"), ROWS - 1);
      await using(restored as string, (storage) => {
        assert.deepEqual([unsound(storage), storage.durable(rowAt(0))], [[1], putAt(0, 2 * LARGE).value]);
      });
    });
  }
});

describe("format 9", () => {
  const fileOf = (dir: string) => join(dir, "store.db");
  const storeNewData = (dir: string) => using(dir, (storage) => write(storage, [versionNoteOf(12), putAt(0)]));
  /** The header of a store, whether it has the note, and its rows that are not sound. */
  const describeStore = async (dir: string) => [
    headerOf(dir),
    ...(await using(dir, (storage) => [hasNote(storage, "version-12"), unsound(storage)])),
  ];

  for (const [format, pageBytes] of [
    [1, 8192],
    [2, 8192],
    [3, 4096],
  ] as const) {
    test(`a store of format ${format} gets it in place, and keeps it through a rebuild and an upgrade`, async () => {
      const dir = await filled(format);
      await storeNewData(dir);
      assert.deepEqual(await describeStore(dir), [{ format: 9, pageBytes }, true, []]);
      assert.equal(bucketSizesIn(fileOf(dir))[0]?.rows, ROWS);
      await using(dir, async (storage) => {
        await write(storage, [{ ...putAt(1), format: 8 }]);
        assert.equal(await rebuild(storage), ROWS + 1);
      });
      assert.deepEqual(await describeStore(dir), [{ format: 9, pageBytes }, true, []]);
      assert.equal(upgradeStore(dir).isCopied, format < 3);
      assert.deepEqual(await describeStore(dir), [{ format: 9, pageBytes: 4096 }, true, []]);
      assert.equal(sql(dir, "SELECT count(*) FROM large"), ROWS);
    });
  }

  test("a rebuild keeps it although the note is lost", async () => {
    const dir = await filled(1);
    await storeNewData(dir);
    sql(dir, "DELETE FROM rows WHERE key < x'01'");
    await using(dir, rebuild);
    assert.equal(headerOf(dir).format, 9);
  });

  test("every backup has it, and so has the store that is restored from one", async () => {
    const dir = await filled(1);
    const [full, first, second] = [1, 2, 3].map(() => fileOf(temporaryFolder())) as [string, string, string];
    copyChanges(fileOf(dir), () => ({ files: [], target: full }));
    await storeNewData(dir);
    copyChanges(fileOf(dir), () => ({ files: [full], target: first }));
    copyChanges(fileOf(dir), () => ({ files: [full, first], target: second }));
    for (const [files, isNoted] of [
      [[full], false],
      [[full, first, second], true],
    ] as const) {
      const restored = temporaryFolder();
      copyState(files, fileOf(restored));
      assert.equal(backupFormatOf([readPart("n1", "", files)]), 9);
      assert.deepEqual(await describeStore(restored), [{ format: 9, pageBytes: 4096 }, isNoted, []]);
    }
  });
});

test("a store of each kind of tables gets format 10 in place, and so does its backup and what is restored from that", async () => {
  for (const format of [1, 3]) {
    const dir = await filled(format);
    await using(dir, (storage) => write(storage, [versionNoteOf(13)]));
    const [backup, restored] = [join(temporaryFolder(), "store.db"), temporaryFolder()];
    copyChanges(join(dir, "store.db"), () => ({ files: [], target: backup }));
    copyState([backup], join(restored, "store.db"));
    assert.equal(backupFormatOf([readPart("n1", "", [backup])]), 10);
    for (const each of [dir, restored]) assert.deepEqual([headerOf(each).format, await using(each, unsound)], [10, []]);
  }
});

describe("the upgrade of a store", () => {
  const identityOf = (dir: string) => using(dir, (storage) => storage.identity());

  test("keeps all rows and the identity, and goes on after a node that it has to leave out", async () => {
    const data = temporaryFolder();
    const dir = await filled(2, join(data, "n2"));
    const identity = await identityOf(dir);
    const upgrade = (...nodes: string[]) => murmur(["upgrade-store", ...nodes, "--data", data]);
    const { code, stdout, stderr } = await upgrade("n1", "n2");
    assert.equal(code, 1);
    assert.match(stderr, /n1 is not upgraded: there is no .*store\.db/);
    assert.match(stdout, /^n2 has format 9 now, 1 MiB; it had format 2/);
    assert.deepEqual(headerOf(dir), { format: 9, pageBytes: 4096 });
    assert.deepEqual([await identityOf(dir), await using(dir, unsound)], [identity, []]);
    assert.equal((await upgrade("n2")).stdout, "n2 has format 9 already\n");
  });

  test("leaves a store as it is that is in use, read by a backup, or damaged", async () => {
    const dir = await filled(1);
    const identity = await identityOf(dir);
    await using(dir, () => assert.throws(() => upgradeStore(dir), /is in use by another process/));
    const reader = connect(join(dir, "store.db"));
    reader.exec("SELECT 1 FROM rows");
    assert.throws(() => upgradeStore(dir), /such as a backup/);
    reader.close();
    spoilPage(dir, ROWS_LEAF, 7);
    assert.throws(() => upgradeStore(dir), /is damaged: start the node/);
    assert.ok(!readdirSync(dir).some((name) => name.includes("salvaged")));
    assert.deepEqual([headerOf(dir).format, await identityOf(dir)], [1, identity]);
  });
});
