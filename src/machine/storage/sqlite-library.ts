/**
 * Loads better-sqlite3, and knows when its binary must not be trusted.
 */
import { statSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, sep } from "node:path";
import type Sqlite from "better-sqlite3";

const require = createRequire(import.meta.url);

/** The library cannot be loaded. The message has the reason and the remedy. */
export class NoSqliteError extends Error {
  override name = "NoSqliteError";
}

interface Library {
  readonly Database: typeof Sqlite;
  /** The file of the library's native part, or undefined if a bundler or another loader hides it. */
  readonly binary: string | undefined;
  readonly inode: bigint | undefined;
}

let library: Library | undefined;

const NODE_MAJOR_MIN = 26;

const REMEDY =
  "better-sqlite3 has binaries for x64 and arm64, which on Linux need musl, or glibc 2.34 or later. " +
  "Elsewhere, install python3, make and g++, and run `npm run build-release` in its directory";

/** Loads the library at the first call, so that a missing native part becomes an error with a remedy. */
export function loadSqlite(): typeof Sqlite {
  // On some older versions the library does not throw, but crashes the process.
  const { node } = process.versions;
  if (Number.parseInt(node, 10) < NODE_MAJOR_MIN)
    throw new NoSqliteError(`Node.js ${node} is not supported; install Node.js ${NODE_MAJOR_MIN} or later`);
  try {
    library ??= load();
  } catch (error) {
    const [reason] = (error as Error).message.split("\n");
    throw new NoSqliteError(`SQLite cannot be loaded (${reason}). ${REMEDY}`);
  }
  return library.Database;
}

function load(): Library {
  const Database = require("better-sqlite3") as typeof Sqlite;
  // The first connection loads the native part.
  new Database(":memory:").close();
  const folder = dirname(require.resolve("better-sqlite3/package.json")) + sep;
  const binary = Object.keys(require.cache).find((file) => file.startsWith(folder) && file.endsWith(".node"));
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
