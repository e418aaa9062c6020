/** Writes the archive of one node without a cluster, and times its fold over an empty backup. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { Changes } from "../../src/backup/archive/changes.js";
import { markRecord } from "../../src/backup/archive/files.js";
import { fold } from "../../src/backup/archive/fold.js";
import { ArchiveFolder } from "../../src/backup/archive/folder.js";
import { Reach } from "../../src/backup/archive/reach.js";
import { createRoot } from "../../src/backup/archive/root.js";
import { ARCHIVE_STEP_MS } from "../../src/core/config/archive.js";
import { encodeStorageKey, orderedToken, ownRecord } from "../../src/core/replica/storage-keys.js";
import { NO_BYTES, utf8 } from "../../src/util/bytes.js";
import { tokenOf } from "../../src/util/hash.js";
import { closingAfter, temporaryFolder } from "../shared/closing.js";

const FILES = 100;
const RUN = "0-00000000";

export function foldSeconds(records: number, valueAt: (count: number) => string): Promise<number> {
  return closingAfter(async (keep) => {
    const { path: root } = keep(temporaryFolder());
    writeArchive(root, records, valueAt);
    const beganMs = performance.now();
    await foldArchive(root);
    return (performance.now() - beganMs) / 1000;
  });
}

/** The keys of each file lie all over the store. */
export function writeArchive(root: string, records: number, valueAt: (count: number) => string): void {
  createRoot(root);
  const folder = new ArchiveFolder({
    root,
    nodeFolder: join(root, "n1"),
    dataDir: root,
    diskReserveBytes: 0,
  });
  for (let number = 0; number < FILES; number++) {
    const header = { run: RUN, number, endMs: (number + 1) * ARCHIVE_STEP_MS, skewMs: 0, revokedIds: [] };
    const changes = new Changes();
    changes.add("mark", markRecord(header, ""));
    for (let count = number; count < records; count += FILES) {
      const key = utf8(`key ${count}`);
      const row = encodeStorageKey({
        placement: 0,
        token: orderedToken(tokenOf(key)),
        bucket: "plain",
        key,
        sort: NO_BYTES,
      });
      changes.add(String(count), ownRecord(row, utf8(valueAt(count))));
    }
    assert.deepEqual(folder.write({ header, changes: changes.finish() }), {});
  }
}

/** Folds what `writeArchive` has written, and returns the path of the increment. */
export async function foldArchive(root: string): Promise<string> {
  const n1 = { rows: 0, written: 0, gone: 0, damaged: 0, bytes: 0, chain: [], mark: { run: RUN, number: 0 } };
  const [replay] = new Reach([root], { dir: root, backups: [{ format: 1, time: "", cluster: "bench", nodes: { n1 } }] })
    .replays;
  assert.ok(replay !== undefined);
  const increment = join(root, "n1.db");
  assert.ok("backup" in (await fold(replay, { atMs: replay.toMs, increment, onProgress: async () => {} })));
  return increment;
}
