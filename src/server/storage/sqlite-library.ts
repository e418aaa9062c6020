/**
 * Loads better-sqlite3, and knows when its binary must not be trusted.
 *
 * Two versions are optional dependencies, and both write the same files. Version 13 contains its binaries, but needs
 * Node.js 22 and glibc 2.34. Version 12 runs everywhere, once its install script has downloaded or compiled a binary.
 */
import { readFileSync, statSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, sep } from "node:path";
import { getEnvironmentData, setEnvironmentData } from "node:worker_threads";
import type Sqlite from "better-sqlite3";

const require = createRequire(import.meta.url);

const VERSION_12 = "better-sqlite3";
const VERSION_13 = "better-sqlite3-13";
/** With an older Node-API, version 13 does not throw, but crashes the process. */
const CAN_TRY_13 = Number(process.versions.napi) >= 10;
/** Threads inherit the chosen package under this name, since an install may have added the other one meanwhile. */
const CHOICE = "murmurdb:sqlite";

/** No version can be loaded. The message has the reasons and the remedy. */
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

/** Loads the library at the first call, so that a missing native part becomes an error with a remedy. */
export function loadSqlite(): typeof Sqlite {
  library ??= loadFirstThatWorks();
  return library.Database;
}

function loadFirstThatWorks(): Library {
  const chosen = getEnvironmentData(CHOICE) as string | undefined;
  if (chosen !== undefined) return load(chosen);
  const reasons: string[] = [];
  for (const name of CAN_TRY_13 ? [VERSION_13, VERSION_12] : [VERSION_12]) {
    try {
      return load(name);
    } catch (error) {
      reasons.push(`${name}: ${reasonOf(error as NodeJS.ErrnoException)}`);
    }
  }
  throw new NoSqliteError(
    `SQLite cannot be loaded on Node.js ${process.versions.node} (${reasons.join("; ")}). ${REMEDY}`,
  );
}

const REMEDY =
  "Install MurmurDB anew with this Node.js, and with its optional dependencies. " +
  "On Node.js 22 or later (on Linux with musl, or glibc 2.34 or later), `npm ci --ignore-scripts` is enough. " +
  "Elsewhere the install script of better-sqlite3 must run, which needs python3, make and g++: " +
  "use `npm ci --foreground-scripts`, or with pnpm `pnpm approve-builds`";

function reasonOf({ code, message }: NodeJS.ErrnoException): string {
  if (code === "MODULE_NOT_FOUND") return message.includes(".node'") ? "it has no binary" : "it is not installed";
  return message.includes("bindings file") ? "it has no binary" : message.replaceAll("\n", " ");
}

function load(name: string): Library {
  const Database = require(name) as typeof Sqlite;
  // The first connection loads the native part.
  new Database(":memory:").close();
  setEnvironmentData(CHOICE, name);
  const folder = dirname(require.resolve(`${name}/package.json`)) + sep;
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
