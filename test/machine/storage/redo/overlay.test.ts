import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import type { ScanOrder, Write } from "../../../../src/core/ports.js";
import { Overlay } from "../../../../src/machine/storage/redo/overlay.js";
import type { Entries } from "../../../../src/machine/storage/table.js";

function modelOf(writes: readonly Write[]): Entries {
  const last = new Map(writes.map((write) => [write.key.join(), write]));
  const rows = [...last.values()]
    .flatMap(({ key, value }) => (value === undefined ? [] : { key, value }))
    .sort((a, b) => Buffer.compare(a.key, b.key));
  return {
    get: (key) => last.get(key.join())?.value,
    scan(from, to, rowsMax, bytesMax, order) {
      const within = rows.filter(({ key }) => Buffer.compare(from, key) <= 0 && Buffer.compare(key, to) < 0);
      let bytes = 0;
      return (order === "descending" ? within.toReversed() : within).slice(0, rowsMax).filter(({ value }) => {
        const hasRoom = bytes < bytesMax;
        bytes += value.length;
        return hasRoom;
      });
    },
  };
}

test("a table with an overlay reads like one that has the writes", async () => {
  const key = fc.uint8Array({ maxLength: 2, max: 3 });
  const value = fc.option(fc.uint8Array({ maxLength: 4 }), { nil: undefined, freq: 3 });
  const writes = fc.array(fc.record({ key, value }), { maxLength: 30, size: "max" });
  const order = fc.constantFrom<ScanOrder>("ascending", "descending");
  const scan = fc.tuple(key, key, fc.nat(8), fc.integer({ min: 1, max: 20 }), order);
  const property = fc.property(writes, writes, scan, (stored, logged, scanned) => {
    const overlay = new Overlay(modelOf(stored), logged);
    const expected = modelOf([...stored, ...logged]);
    assert.deepEqual(overlay.scan(...scanned), expected.scan(...scanned));
    assert.deepEqual(overlay.get(scanned[0]), expected.get(scanned[0]));
  });
  await fc.assert(property, { numRuns: 500 });
});
