/** What Windows, macOS, shared folders and `nice` do otherwise than a plain Linux, with their errors put in. */
import assert from "node:assert/strict";
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import os from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { copyChanges, copyState } from "../../../src/backup/backup-entries.js";
import { NewBackup } from "../../../src/backup/backup-folder.js";
import { lowerPriority } from "../../../src/backup/backup-threads.js";
import { RestoredStore } from "../../../src/backup/restored-store.js";
import { DEFAULT_LIMITS } from "../../../src/core/config/limits.js";
import { fileSystemOf } from "../../../src/machine/storage/disk-room.js";
import { syncDirectory } from "../../../src/machine/storage/files.js";
import { connect } from "../../../src/machine/storage/open.js";
import { loadSqlite } from "../../../src/machine/storage/sqlite-library.js";
import { openStorage } from "../../../src/machine/storage/storage.js";
import { temporaryFolder } from "../../cli/harness.js";
import { POSIX } from "../../posix.js";
import { close } from "./storage-real.js";

/** Replaces properties of a module of Node.js, or of the process, until the test ends. */
function replace(context: TestContext, target: object, values: Readonly<Record<string, unknown>>): void {
  const before = Object.getOwnPropertyDescriptors(target);
  for (const [name, value] of Object.entries(values)) Object.defineProperty(target, name, { value });
  syncBuiltinESMExports();
  context.after(() => {
    for (const name of Object.keys(values)) Object.defineProperty(target, name, before[name] as PropertyDescriptor);
    syncBuiltinESMExports();
  });
}

function fail(code: string, syscall: string): never {
  throw Object.assign(new Error(`${code}: ${syscall}`), { code, syscall });
}

const { fsyncSync, renameSync } = fs;
const failingForFolders = (code: string) => (file: number) =>
  fs.fstatSync(file).isDirectory() ? fail(code, "fsync") : fsyncSync(file);

/** Whether this process has a file open at or below the path. */
function isOpen(path: string): boolean {
  return fs.readdirSync("/proc/self/fd").some((file) => {
    const link = join("/proc/self/fd", file);
    return fs.existsSync(link) && `${fs.readlinkSync(link)}/`.startsWith(`${path}/`);
  });
}

test("Windows, which syncs no folder and renames nothing that is open: start, backup and restore", async (context) => {
  if (process.platform !== "linux") return context.skip("open files are found in /proc");
  // SQLite is loaded first, because it chooses its binary by the name of the system.
  loadSqlite();
  const folder = fs.realpathSync(temporaryFolder());
  replace(context, process, { platform: "win32" });
  replace(context, fs, {
    fsyncSync: failingForFolders("EPERM"),
    renameSync: (from: string, to: string) =>
      isOpen(from) || isOpen(to) ? fail("EPERM", "rename") : renameSync(from, to),
  });
  const dir = join(folder, "data", "n1");
  const open = () => openStorage({ dir, durability: "group", limits: DEFAULT_LIMITS });
  await close(open());
  const backup = new NewBackup(join(folder, "backups"), "shop", 0);
  const { chain, target } = backup.plan("n1");
  backup.add("n1", { ...copyChanges(join(dir, "store.db"), () => ({ files: [], target })), bytes: 0, chain });
  const { time } = backup.finish();
  const restored = new RestoredStore(dir);
  copyState([join(folder, "backups", time, "n1.db")], restored.target);
  restored.finish(`${dir}.replaced`);
  await close(open());
  assert.deepEqual(fs.readdirSync(join(folder, "data")), ["n1", "n1.replaced"]);
});

test(
  "a shared folder that offers no sync of folders can be used, and a failed sync is still an error",
  POSIX,
  (context) => {
    let code = "EINVAL";
    replace(context, fs, { fsyncSync: () => fail(code, "fsync") });
    syncDirectory(os.tmpdir());
    code = "EIO";
    assert.throws(() => syncDirectory(os.tmpdir()), /EIO/);
  },
);

test("macOS: SQLite empties the cache of the drive when it syncs", () => {
  const connection = connect(join(temporaryFolder(), "store.db"));
  assert.equal(connection.pragma("fullfsync", { simple: true }), 1);
  connection.close();
});

test("a folder that Docker Desktop shares: blocks are counted in frsize", (context) => {
  replace(context, fs, {
    statfsSync: () => ({ bsize: 1 << 20, frsize: 4096, blocks: 100, bavail: 10, files: 9, ffree: 2 }),
  });
  assert.deepEqual(fileSystemOf(os.tmpdir()), { bytes: 409_600, freeBytes: 40_960, inodes: 9, freeInodes: 2 });
});

test("a backup never raises its priority, and goes on where it may not change it", (context) => {
  const set: number[] = [];
  let nice = 19;
  const setPriority = (value: number) => {
    set.push(value);
    fail("EACCES", "uv_os_setpriority");
  };
  replace(context, os, { getPriority: () => nice, setPriority });
  lowerPriority();
  nice = 0;
  lowerPriority();
  assert.deepEqual(set, [10]);
});
