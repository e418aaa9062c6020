/** After a failed sync: the mark that a process leaves, and the copy that the next process makes first. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import fs, { chmodSync, chownSync, cpSync, existsSync, mkdirSync, readdirSync, rmSync, statSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import { after, afterEach, describe, mock, test } from "node:test";
import { StorageDamage } from "../../../src/core/ports.js";
import { DiskBroken, StorageOpenError } from "../../../src/machine/storage/errors.js";
import { closeLast, connect } from "../../../src/machine/storage/open.js";
import { replaceWithCopy } from "../../../src/machine/storage/rebuild.js";
import { clearSuspect, isSuspect, markSuspect } from "../../../src/machine/storage/suspect-mark.js";
import { POSIX } from "../../posix.js";
import { assertWhole, brokenStore, FOLDED, keyAt, open } from "./storage-broken.js";
import { text } from "./storage-harness.js";
import { close, headerOf, makeTemporaryDirectory } from "./storage-real.js";

const CHILD = join(import.meta.dirname, "storage-child.js");
const root = makeTemporaryDirectory();
after(() => rmSync(root, { recursive: true }));
afterEach(() => {
  mock.restoreAll();
  syncBuiltinESMExports();
});

/** For all modules, until the test ends. */
function replace(name: "fsyncSync" | "statfsSync" | "writeFileSync" | "readSync", by: unknown): void {
  mock.method(fs, name, by as () => undefined);
  syncBuiltinESMExports();
}

function failing(code: string, syscall: string): () => never {
  return () => {
    throw Object.assign(new Error(`${code}: it failed, ${syscall}`), { code, syscall });
  };
}

const isMarked = (dir: string) => isSuspect(join(dir, "store.db"));
const inodeOf = (dir: string) => statSync(join(dir, "store.db")).ino;

describe("a store with the mark", () => {
  test("is copied into new files before it is read, keeps its identity, and is not copied again", async () => {
    const dir = join(root, "copied");
    const name = await brokenStore(dir);
    const inode = inodeOf(dir);
    const redoInode = statSync(join(dir, "store.db-redo")).ino;
    const told: string[] = [];
    const tell = (sentence: string) => told.push(sentence);
    const storage = open(dir, { info: tell, warn: tell });
    const renewed = inodeOf(dir);
    assert.notEqual(renewed, inode);
    assert.notEqual(statSync(join(dir, "store.db-redo")).ino, redoInode);
    assert.equal(storage.identity(), name);
    assert.match(told.join("\n"), /^the disk failed under the last process.*\nthe store was copied into new files/);
    assertWhole(storage);
    await close(storage);
    assert.equal(isMarked(dir), false);
    const again = open(dir);
    assert.deepEqual([inodeOf(dir), again.identity()], [renewed, name]);
    await close(again);
  });

  test("is also one whose log cannot be synced when it is opened after a kill", async () => {
    const dir = join(root, "told late");
    const name = await brokenStore(dir);
    clearSuspect(join(dir, "store.db"));
    const inode = inodeOf(dir);
    const { fsyncSync } = fs;
    let calls = 0;
    replace("fsyncSync", (file: number) => (calls++ === 0 ? failing("EIO", "fsync")() : fsyncSync(file)));
    const storage = open(dir);
    assert.notEqual(inodeOf(dir), inode);
    assert.equal(storage.identity(), name);
    assertWhole(storage);
    await close(storage);
  });

  test("keeps its owner and mode, whichever user has started the node", POSIX, async () => {
    const dir = join(root, "private");
    await brokenStore(dir);
    const files = ["store.db", "store.db-wal", "store.db-redo"].map((name) => join(dir, name));
    // Root may have started it, to see whether the disk works again.
    const owner = process.getuid?.() === 0 ? 1234 : statSync(dir).uid;
    for (const file of files) {
      chmodSync(file, 0o600);
      if (statSync(file).uid !== owner) chownSync(file, owner, owner);
    }
    const storage = open(dir);
    for (const file of [...files, join(dir, "store.db-name")]) {
      const { mode, uid } = statSync(file);
      assert.deepEqual([mode & 0o777, uid], [0o600, owner], file);
    }
    await close(storage);
  });

  test("is a new store if only the database file was deleted", async () => {
    const dir = join(root, "deleted");
    const name = await brokenStore(dir);
    rmSync(join(dir, "store.db"));
    const storage = open(dir);
    assert.notEqual(storage.identity(), name);
    assert.deepEqual([storage.scan(text(""), text("~"), 1000), isMarked(dir)], [[], false]);
    await close(storage);
  });

  test("gets another identity if its directory was copied", async () => {
    const dir = join(root, "original");
    const name = await brokenStore(dir);
    await close(open(dir));
    for (const hasMark of [false, true]) {
      const copy = join(root, `copy in doubt ${hasMark}`);
      cpSync(dir, copy, { recursive: true, preserveTimestamps: true });
      if (hasMark) markSuspect(join(copy, "store.db"));
      const storage = open(copy);
      assert.notEqual(storage.identity(), name);
      await close(storage);
    }
  });

  test("is refused without enough space, and loses nothing", async () => {
    const dir = join(root, "no room");
    const name = await brokenStore(dir);
    const files = readdirSync(dir);
    const refuses = () => {
      assert.throws(
        () => open(dir),
        (error) =>
          error instanceof StorageOpenError &&
          error.message.includes(dir) &&
          /no room for a copy of its store.*free 1 MiB on that disk and start again/.test(error.message),
      );
      assert.deepEqual([readdirSync(dir), isMarked(dir)], [files, true]);
      mock.restoreAll();
    };
    replace("statfsSync", () => ({ bavail: 1, bsize: 4096 }));
    refuses();
    replace("writeFileSync", failing("ENOSPC", "write"));
    refuses();
    replace("fsyncSync", failing("EDQUOT", "fsync"));
    refuses();
    const { writeFileSync: write } = fs;
    // The last block that is needed is that of the file with the identity.
    replace("writeFileSync", (to: number | string, part: Buffer) =>
      typeof to === "string" ? failing("ENOSPC", "write")() : write(to, part),
    );
    refuses();
    syncBuiltinESMExports();
    const storage = open(dir);
    assertWhole(storage);
    assert.equal(storage.identity(), name);
    await close(storage);
  });

  test("gets another identity if the end of its redo log is unreadable", async () => {
    const dir = join(root, "unreadable log");
    const name = await brokenStore(dir);
    const { readSync } = fs;
    const redo = statSync(join(dir, "store.db-redo"));
    replace("readSync", (file: number, part: Buffer, offset: number, length: number, at: number) => {
      const isLost = at >= 4096 && at < redo.size && fs.fstatSync(file).ino === redo.ino;
      return isLost ? failing("EIO", "read")() : readSync(file, part, offset, length, at);
    });
    const told: string[] = [];
    const storage = open(dir, { info() {}, warn: (sentence) => told.push(sentence) });
    assert.notEqual(storage.identity(), name);
    assert.match(told.join(), /a part of the redo log is unreadable/);
    await close(storage);
  });

  test("opens though one of its pages is unreadable, and reports that one as damage", async () => {
    const dir = join(root, "unreadable");
    await brokenStore(dir);
    const { readSync } = fs;
    const lostAt = 5 * headerOf(dir).pageBytes;
    replace("readSync", (file: number, part: Buffer, offset: number, length: number, at: number) => {
      const isLost = at <= lostAt && lostAt < at + length && fs.fstatSync(file).ino === inodeOf(dir);
      return isLost ? failing("EIO", "read")() : readSync(file, part, offset, length, at);
    });
    const storage = open(dir);
    let found = 0;
    for (let index = 0; index < FOLDED; index++) {
      try {
        assert.equal(storage.durable(text(keyAt(index)))?.length, 900);
        found++;
      } catch (error) {
        assert.ok(error instanceof StorageDamage);
      }
    }
    assert.ok(found > FOLDED / 2 && found < FOLDED, `${found} rows`);
    await close(storage);
  });
});

describe("the mark is left", () => {
  test("by a sync of the log that fails", () => {
    const dir = join(root, "log");
    const { stderr } = spawnSync(process.execPath, [CHILD, "sync-fails", dir], { encoding: "utf8" });
    assert.match(stderr, /DiskBroken: .*before starting it again; the next start copies the store into new files/);
    assert.ok(isMarked(dir));
  });

  test("by a sync that fails at opening", POSIX, async () => {
    const dir = join(root, "opening");
    await close(open(dir));
    const files = readdirSync(dir);
    replace("fsyncSync", failing("EIO", "fsync"));
    assert.throws(() => open(dir), /StorageOpenError: .*check the disk/);
    assert.deepEqual([readdirSync(dir), isMarked(dir)], [files, true]);
    mock.restoreAll();
    syncBuiltinESMExports();
    await close(open(dir));
    assert.equal(isMarked(dir), false);
  });

  test("by a sync that fails while SQLite closes, or while a rebuilt store replaces the old one", POSIX, async () => {
    const dir = join(root, "closing");
    const file = join(dir, "store.db");
    await close(open(dir));
    const writer = connect(file);
    const failed = Object.assign(new Error("disk I/O error"), { code: "SQLITE_IOERR_FSYNC" });
    mock.method(writer, "pragma", () => {
      throw failed;
    });
    assert.throws(() => closeLast(writer), DiskBroken);
    assert.ok(isMarked(dir));
    writer.close();
    await close(open(dir));
    cpSync(file, `${file}.salvaged`);
    replace("fsyncSync", failing("EIO", "fsync"));
    assert.throws(() => replaceWithCopy(file), DiskBroken);
    assert.ok(isMarked(dir));
  });

  test("or the error says that it could not be left, with a remedy", POSIX, () => {
    const dir = join(root, "no lock");
    mkdirSync(dir);
    const writer = connect(join(dir, "store.db"));
    mock.method(writer, "pragma", failing("SQLITE_IOERR_FSYNC", ""));
    assert.throws(
      () => closeLast(writer),
      /DiskBroken: .*restart the machine first, for no mark could be left \(Error: ENOENT/,
    );
    writer.close();
    assert.equal(existsSync(join(dir, "lock.db")), false);
  });
});
