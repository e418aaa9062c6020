/** What keeps a backup from delaying the commits of a store. */
import assert from "node:assert/strict";
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import { test } from "node:test";
import { copyChanges } from "../../src/backup/backup-entries.js";
import { encodeStorageKey, ownRecord } from "../../src/core/replica/storage-keys.js";
import { Checkpointer } from "../../src/machine/storage/checkpoint.js";
import { closeFiles, connectReader, openFiles, writeStore } from "../../src/machine/storage/open.js";
import { newGate } from "../../src/machine/storage/read-ahead/gate.js";
import { SYNC_EVERY_BYTES } from "../../src/machine/storage/steady-sync.js";
import { Table } from "../../src/machine/storage/table.js";
import { NO_BYTES, utf8 } from "../../src/util/bytes.js";
import { temporaryFolder } from "../cli/harness.js";
import { eventually } from "../eventually.js";

const VALUE = Buffer.alloc(100_000, 1);

function fill(table: Table, bytes: number): void {
  for (let index = 0; index * VALUE.length < bytes; index++) {
    const key = encodeStorageKey({ placement: 0, token: 0n, bucket: "b", key: utf8(String(index)), sort: NO_BYTES });
    table.put(key, ownRecord(key, VALUE).value as Uint8Array);
  }
}

test("a copy reaches the disk in small pieces", (context) => {
  const [store, target] = [join(temporaryFolder(), "store.db"), join(temporaryFolder(), "copy.db")];
  writeStore(store, "DELETE", (to) => fill(new Table(to), 4 * SYNC_EVERY_BYTES));
  const sizes: number[] = [];
  const { mock } = context.mock.method(fs, "fsyncSync", (file: number) => sizes.push(fs.fstatSync(file).size));
  syncBuiltinESMExports();
  try {
    copyChanges(store, () => ({ files: [], target }));
  } finally {
    mock.restore();
    syncBuiltinESMExports();
  }
  const pieces = sizes.map((size, index) => size - (sizes[index - 1] ?? 0));
  assert.ok(pieces.length >= 4 && Math.max(...pieces) < 2 * SYNC_EVERY_BYTES, pieces.join());
});

test("writes go on during the checkpoint after a backup, unless they outrun it", async (context) => {
  const walBytesMax = 256 * 1024;
  const files = openFiles(temporaryFolder(), walBytesMax);
  let checkpoints = 0;
  const writer = { commit() {}, onCheckpoint: () => checkpoints++ };
  const checkpointer = new Checkpointer(files, walBytesMax, newGate(), undefined, writer);
  context.after(async () => {
    await new Promise<void>((resolve) => checkpointer.close(resolve));
    closeFiles(files);
    files.lock.close();
  });
  /** Returns whether the group could begin at once. Its length is told, and nothing is written. */
  const growTo = (limits: number): boolean => {
    let hasBegun = false;
    checkpointer.beforeGroup(() => {
      hasBegun = true;
    });
    if (!hasBegun) return false;
    checkpointer.onCommit((limits * walBytesMax) / files.pageBytes);
    checkpointer.afterGroup();
    return true;
  };

  const backup = connectReader(files.file);
  new Table(backup).open();
  fill(new Table(files.writer), walBytesMax);
  growTo(10);
  await eventually(() => checkpoints === 1);
  backup.close();
  assert.deepEqual([growTo(11.5), growTo(12.5), growTo(13)], [true, true, false]);
});
