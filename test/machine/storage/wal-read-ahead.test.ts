/** The log is read before it is written over, so that no commit waits for blocks that the page cache has lost. */
import assert from "node:assert/strict";
import fs, { mkdtempSync, rmSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { DEFAULT_LIMITS, MIB } from "../../../src/core/config/limits.js";
import { openStorage } from "../../../src/machine/storage/storage.js";
import { utf8 } from "../../../src/util/bytes.js";

/** Enough to fill the log more than ten times. */
const COMMITS_MAX = 2000;

test("a few large reads are ahead of all commits, also when the log has begun anew", async (context) => {
  const reads = context.mock.method(fs, "read").mock;
  syncBuiltinESMExports();
  const dir = mkdtempSync(join(tmpdir(), "murmur-log-ahead-"));
  context.after(() => {
    reads.restore();
    syncBuiltinESMExports();
    rmSync(dir, { recursive: true });
  });
  const storage = openStorage({ dir, durability: "os", limits: { ...DEFAULT_LIMITS, walBytesMax: 2 * MIB } });
  const unread: number[] = [];
  let commits = 0;
  for (let restarts = 0, before = 0; restarts < 2; commits++) {
    assert.ok(commits < COMMITS_MAX, `the start of the log was read ahead only ${restarts} times`);
    await new Promise((resolve) => {
      storage.commit([{ key: utf8(`${commits}`), value: Buffer.alloc(20_000) }], resolve);
      storage.release();
    });
    const end = storage.walBytes();
    const start = end < before ? 0 : before;
    const covers = ([, , , length = 0, from = 0]: number[]) => from <= start && end <= from + length;
    const isRead = reads.calls.slice(-3).some((call) => covers(call.arguments as number[]));
    // SQLite may also begin anew unforeseen, when a checkpoint catches up during a pause between two commits.
    if (start > 0 && !isRead) unread.push(start);
    if (end < before && isRead) restarts++;
    before = end;
  }
  const count = reads.callCount();
  await new Promise<void>((resolve) => storage.close(resolve));
  assert.deepEqual(unread, []);
  assert.ok(count < commits / 5, `${count} reads for ${commits} commits`);
});
