/** Opening a data directory: every error is one sentence with the path and the remedy. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { cpSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, describe, test } from "node:test";
import type Sqlite from "better-sqlite3";
import { DEFAULT_LIMITS } from "../../../src/core/config/limits.js";
import { openErrorOf, StorageOpenError } from "../../../src/machine/storage/errors.js";
import { loadSqlite } from "../../../src/machine/storage/sqlite-library.js";
import { openStorage } from "../../../src/machine/storage/storage.js";
import { close, makeTemporaryDirectory } from "./storage-real.js";

const Database = loadSqlite();
const root = makeTemporaryDirectory();
after(() => rmSync(root, { recursive: true }));

const open = (dir: string) => openStorage({ dir, durability: "group", limits: DEFAULT_LIMITS });

function refuses(dir: string, remedy: RegExp): void {
  assert.throws(
    () => open(dir),
    (error) => {
      assert.ok(error instanceof StorageOpenError, String(error));
      assert.ok(error.message.includes(dir), `${error.message} names ${dir}`);
      assert.match(error.message, remedy);
      assert.equal(error.message.includes("\n"), false, "one line");
      return true;
    },
  );
}

/** A directory whose store.db is a database changed by `make`. */
function withDatabase(name: string, make: (database: Sqlite.Database) => void): string {
  const dir = join(root, name);
  mkdirSync(dir);
  const database = new Database(join(dir, "store.db"));
  make(database);
  database.close();
  return dir;
}

describe("opening a data directory", () => {
  test("creates it, with its parents", async () => {
    await close(open(join(root, "a", "b", "c")));
  });

  test("refuses a second process, and accepts it after the first has closed", async () => {
    const dir = join(root, "twice");
    const first = open(dir);
    refuses(dir, /is in use by another process: stop that one, or give this node a directory of its own/);
    await close(first);
    await close(open(dir));
  });

  test("the identity stays after a restart, and changes when a copy has replaced the files", async () => {
    const dir = join(root, "original");
    const nameOf = async () => {
      const storage = open(dir);
      const name = storage.identity();
      await close(storage);
      return name;
    };
    const name = await nameOf();
    const { ino, birthtimeNs } = statSync(join(dir, "store.db"), { bigint: true });
    assert.equal(name, `${ino} ${birthtimeNs}`);
    assert.equal(await nameOf(), name);
    cpSync(dir, join(root, "copy"), { recursive: true, preserveTimestamps: true });
    rmSync(dir, { recursive: true });
    cpSync(join(root, "copy"), dir, { recursive: true, preserveTimestamps: true });
    assert.notEqual(await nameOf(), name);
  });

  test("reserves the space for the index of a long log, because SQLite would need it after a commit is written", async () => {
    const dir = join(root, "index");
    const storage = open(dir);
    const { size, blocks } = statSync(join(dir, "store.db-shm"));
    const framesMax = (2 * DEFAULT_LIMITS.walBytesMax) / 4096;
    assert.ok(size > 8 * framesMax && 512 * blocks >= size, `${size} bytes in ${blocks} blocks`);
    await close(storage);
  });

  test("refuses a path that is not a directory, or cannot become one", () => {
    const file = join(root, "file");
    writeFileSync(file, "");
    refuses(file, /is a file, or lies under one: choose another directory/);
    refuses(join(file, "below"), /is a file, or lies under one: choose another directory/);
    mkdirSync(join(root, "folder", "store.db"), { recursive: true });
    refuses(join(root, "folder"), /cannot be opened as a file/);
  });

  test("refuses a file that is no database", () => {
    const dir = join(root, "text");
    mkdirSync(dir);
    writeFileSync(join(dir, "store.db"), "Once upon a time ".repeat(1000));
    refuses(dir, /damaged or no database: move the directory away/);
  });

  test("refuses a file with a flipped bit in its header or its schema", async () => {
    const sound = join(root, "sound");
    await close(open(sound));
    const file = readFileSync(join(sound, "store.db"));
    const schema = file.indexOf("CREATE TABLE rows (key BLOB PRIMARY KEY, value");
    const schemaFormat = 47;
    const table = schema + 16;
    const type = schema + 25;
    const column = schema + 41;
    for (const offset of [schemaFormat, table, type, column]) {
      const flipped = Buffer.from(file);
      flipped.writeUInt8(file.readUInt8(offset) ^ 1, offset);
      const dir = join(root, `flipped at ${offset}`);
      mkdirSync(dir);
      writeFileSync(join(dir, "store.db"), flipped);
      refuses(dir, /damaged or no database: move the directory away/);
    }
  });

  test("refuses another program's database, and leaves it as it was", () => {
    const dir = withDatabase("foreign", (database) => database.exec("CREATE TABLE theirs (a)"));
    refuses(dir, /belongs to another program/);
    const database = new Database(join(dir, "store.db"), { readonly: true });
    assert.equal(database.pragma("journal_mode", { simple: true }), "delete");
    database.close();
  });

  test("refuses a format of another version", async () => {
    const dir = join(root, "format");
    await close(open(dir));
    const database = new Database(join(dir, "store.db"));
    database.pragma("user_version = 11");
    database.close();
    refuses(dir, /has format 11, this version reads up to 10: start the version/);
  });

  test("a damaged lock file is not reported as a damaged store", () => {
    const dir = join(root, "lock");
    mkdirSync(dir);
    writeFileSync(
      join(dir, "lock.db"),
      "garbage that is no database at all, and long enough to be looked at".repeat(10),
    );
    refuses(dir, /lock.db should be empty and is not: move that file alone aside/);
  });

  test("says what to do when the native part of better-sqlite3 does not load", () => {
    // A process loads the library only once, so this needs a new one.
    const program = `
      import { openFiles } from ${JSON.stringify(new URL("../../../src/machine/storage/open.js", import.meta.url))};
      process.dlopen = () => {
        throw Object.assign(new Error("GLIBC_2.34 not found"), { code: "ERR_DLOPEN_FAILED" });
      };
      openFiles(${JSON.stringify(join(root, "no-binding"))}, 0);`;
    const { stderr } = spawnSync(process.execPath, ["--input-type=module", "--eval", program], { encoding: "utf8" });
    assert.match(stderr, /StorageOpenError: .*GLIBC_2.34 not found.*python3, make and g\+\+.*build-release/);
  });

  test("names the remedy of every error that a file system gives", () => {
    const cases: Array<[string, RegExp]> = [
      ["EACCES", /cannot be read and written by this user: change its owner or mode/],
      ["EROFS", /make it and the files in it writable/],
      ["SQLITE_READONLY_DIRECTORY", /make it and the files in it writable/],
      ["ENOSPC", /free some, or choose a directory on another disk/],
      ["SQLITE_IOERR_SHMSIZE", /free some, or choose a directory on another disk/],
      ["SQLITE_CORRUPT", /move the directory away/],
      ["SQLITE_IOERR_READ", /check the disk/],
    ];
    for (const [code, remedy] of cases) {
      const error = openErrorOf("/data", Object.assign(new Error("failed"), { code }));
      assert.ok(error instanceof StorageOpenError);
      assert.match(error.message, remedy);
      assert.match(error.message, /^the data directory \/data /);
    }
    const unknown = new Error("a mistake of ours");
    assert.equal(openErrorOf("/data", unknown), unknown);
  });
});
