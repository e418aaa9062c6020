import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_LIMITS } from "../../../../src/core/config/limits.js";
import { CommitPace } from "../../../../src/machine/storage/redo/commit-pace.js";
import { put } from "../storage-harness.js";

const PAGE_BYTES = 4096;

/** The rows of the third transaction, if `pagesOf` says how many pages so many rows change. */
function settledRows(pagesOf: (rows: number) => number, walBytesMax = DEFAULT_LIMITS.walBytesMax): number {
  const pace = new CommitPace(PAGE_BYTES, walBytesMax);
  let rows = 0;
  for (let commits = 0; commits < 3; commits++) {
    for (rows = 0; !pace.isDue; rows++) pace.onStaged([put("key", "value")]);
    assert.equal(pace.openBytes, rows * PAGE_BYTES);
    pace.onCommitted(pagesOf(rows));
  }
  return rows;
}

test("a transaction takes as many rows as change about two thousand pages, up to a bound", () => {
  for (const [name, rows, most] of [
    ["one hot page", settledRows(() => 1), 8192],
    ["a page for each row", settledRows((rows) => rows), 2048],
    ["four pages for each row", settledRows((rows) => 4 * rows), 512],
    ["a small disk", settledRows((rows) => rows, 1024 * 1024), 64],
  ] as const) {
    assert.ok(rows <= most && rows >= most * 0.75, `${name}: ${rows}`);
  }
});
