/**
 * Loads better-sqlite3, and knows when its binary must not be trusted.
 */
import { readFileSync, statSync } from "node:fs";
import { createRequire } from "node:module";
import type Sqlite from "better-sqlite3";

const require = createRequire(import.meta.url);

interface Library {
  readonly Database: typeof Sqlite;
  /** The file of the library's native part, or undefined if a bundler or another loader hides it. */
  readonly binary: string | undefined;
  readonly inode: bigint | undefined;
}

let library: Library | undefined;

/** Loads the library at the first call, so that a missing native part becomes an error with a remedy. */
export function loadSqlite(): typeof Sqlite {
  library ??= load();
  return library.Database;
}

function load(): Library {
  const Database = require("better-sqlite3") as typeof Sqlite;
  // The first connection loads the native part.
  new Database(":memory:").close();
  const binary = Object.keys(require.cache).findLast((file) => file.endsWith("better_sqlite3.node"));
  return { Database, binary, inode: inodeOf(binary) };
}

/**
 * Throws if a new thread might load a second copy of SQLite. The locks of a file belong to the whole process, so two
 * copies would not see each other's locks, and could damage the store.
 */
export function checkSameSqlite(): void {
  if (inodeOf(library?.binary) === library?.inode) return;
  throw new Error("better-sqlite3 was removed or installed anew; restart this node");
}

function inodeOf(file: string | undefined): bigint | undefined {
  return file === undefined ? undefined : statSync(file, { bigint: true, throwIfNoEntry: false })?.ino;
}

/** The first minor version of Node.js 24 that runs addons which were compiled with the headers of 24.19 or later. */
const FIRST_SAFE_MINOR = 22;

/**
 * A warning if this binary makes this Node.js abort; otherwise undefined.
 *
 * With the headers of Node.js 24.19 and later, each statement calls `RemoveEnvironmentCleanupHook` when it is collected,
 * and that call aborts Node.js 24 before 24.22 (https://github.com/nodejs/node/issues/65446). better-sqlite3 has no
 * other use for that function, so its name in the binary tells how the binary was compiled.
 */
export function abortWarning(nodeVersion = process.versions.node, binary = library?.binary): string | undefined {
  const [major, minor = 0] = nodeVersion.split(".").map(Number);
  if (major !== 24 || minor >= FIRST_SAFE_MINOR || binary === undefined || inodeOf(binary) === undefined)
    return undefined;
  if (!readFileSync(binary).includes("RemoveEnvironmentCleanupHook")) return undefined;
  return `this node may abort at any time: better-sqlite3 was compiled with the headers of Node.js 24.19 or later, and Node.js ${nodeVersion} cannot run such a binary safely; install Node.js 24.${FIRST_SAFE_MINOR} or later`;
}
