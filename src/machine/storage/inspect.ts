/**
 * Opens a data directory with the checks of a node's start, but only to read it. Its node may run meanwhile.
 */
import { accessSync, constants, type Stats, statSync } from "node:fs";
import { join } from "node:path";
import type { Storage } from "../../core/ports.js";
import { errorCode, openErrorOf, StorageOpenError } from "./errors.js";
import { checkFormat, connectReader, openLock } from "./open.js";
import { openSnapshot } from "./redo/snapshot.js";

type Read<Result> = (storage: Pick<Storage, "durable" | "scan">) => Result;

type Inspection<Result> =
  | { readonly kind: "new" }
  | { readonly kind: "read"; readonly result: Result }
  /** `refused`: no node could open the directory. `unreadable`: this process cannot, but a node perhaps can. */
  | { readonly kind: "refused" | "unreadable"; readonly sentence: string };

/** The errors that depend on the user or on the moment, and so say nothing about a node's start. */
const OF_THIS_PROCESS = /^(EACCES|EPERM|SQLITE_(PERM|AUTH|READONLY|CANTOPEN|BUSY|LOCKED))/;

export function inspectStore<Result>(dir: string, read: Read<Result>): Inspection<Result> {
  try {
    return inspect(dir, read);
  } catch (error) {
    const explained = openErrorOf(dir, error) as Error;
    const isCertain = explained instanceof StorageOpenError && !OF_THIS_PROCESS.test(errorCode(error));
    return isCertain
      ? { kind: "refused", sentence: explained.message }
      : { kind: "unreadable", sentence: (error as Error).message };
  }
}

function inspect<Result>(dir: string, read: Read<Result>): Inspection<Result> {
  const lock = join(dir, "lock.db");
  // A sound lock has one byte at most (suspect-mark.ts). It is left alone, so that a node can take it at any time.
  if ((fileAt(lock)?.size ?? 0) > 1) openLock(lock).close();
  const file = join(dir, "store.db");
  if (fileAt(file) === undefined) return { kind: "new" };
  // SQLite would not say why it cannot open the file.
  accessSync(file, constants.R_OK);
  using reader = connectReader(file);
  if (checkFormat(reader, file).isNew) return { kind: "new" };
  const { entries } = openSnapshot(reader);
  const result = read({
    durable: (key) => entries.get(key),
    scan: (from, to, rowsMax, bytesMax = Number.POSITIVE_INFINITY, order = undefined) =>
      entries.scan(from, to, rowsMax, bytesMax, order),
  });
  return { kind: "read", result };
}

/** Returns undefined if the file is missing. Throws if it is a directory, or lies under a file. */
function fileAt(path: string): Stats | undefined {
  try {
    const found = statSync(path);
    if (!found.isDirectory()) return found;
  } catch (error) {
    if (errorCode(error) === "ENOENT") return undefined;
    throw error;
  }
  throw Object.assign(new Error(`${path} is a directory`), { code: "EISDIR" });
}
