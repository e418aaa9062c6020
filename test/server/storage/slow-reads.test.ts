/** When reading ahead pays. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DiskWaits } from "../../../src/server/storage/read-ahead/slow-reads.js";

function areLong(...waits: [reads: number, waitedMs: number][]) {
  const counted = new DiskWaits(() => {});
  for (const [reads, waitedMs] of waits) counted.add(reads, waitedMs);
  return counted.areLong;
}

test("threads are for a disk that takes milliseconds, and not for a local SSD", () => {
  assert.equal(areLong([100, 200]), true);
  assert.equal(areLong([100, 50]), false);
  assert.equal(areLong([1, 5]), false, "one read is not worth a thread");
});

test("one long wait among many cached reads starts no thread", () => {
  assert.equal(areLong([1e9, 0], [1, 100]), false);
});
