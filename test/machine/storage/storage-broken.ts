/** A store as a failed sync leaves it, for the tests of its copy. */
import assert from "node:assert/strict";
import { join } from "node:path";
import type { Log } from "../../../src/core/ports.js";
import { openStorage, type SqliteStorage } from "../../../src/machine/storage/storage.js";
import { markSuspect } from "../../../src/machine/storage/suspect-mark.js";
import { barrier, commit, put, text } from "./storage-harness.js";
import { close, filesOf, TIGHT_LIMITS, writeFiles } from "./storage-real.js";

export const FOLDED = 100;
export const keyAt = (index: number) => `${index}`.padStart(3, "0");

export function open(dir: string, log?: Log): SqliteStorage {
  return openStorage({ dir, durability: "group", limits: TIGHT_LIMITS, ...(log && { log }) });
}

/** The files after a failed sync: rows in the database, more of them in the log, and the mark. */
export async function brokenStore(dir: string): Promise<string> {
  const storage = open(dir);
  for (let index = 0; index < FOLDED; index++) commit(storage, [put(keyAt(index), "v".repeat(900))]);
  await close(storage);
  const again = open(dir);
  commit(again, [put("in the log", "1")]);
  await barrier(again);
  const files = filesOf(dir);
  const name = again.identity();
  await close(again);
  // Written into the existing files, which keep their inodes.
  writeFiles(dir, files);
  markSuspect(join(dir, "store.db"));
  return name;
}

export function assertWhole(storage: SqliteStorage): void {
  assert.equal(storage.scan(text(""), text("~"), 1000).length, FOLDED + 1);
  assert.deepEqual(storage.durable(text("in the log")), Buffer.from("1"));
}
