/** The room that an archive is expected to need. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { type ArchiveUsage, growthOf } from "../../../src/backup/archive/room-plan.js";

const copies = { usedBytes: 0, fullBytes: 300, incrementBytes: [] };
const fresh: ArchiveUsage = { keepDays: 7, dayBytes: [100, 100], spanDays: 0, daysWithoutBackup: 1, copies };

test("the plan has the full copies, the increments and the files of a whole cycle", () => {
  const cases: readonly (readonly [string, Partial<ArchiveUsage>, number])[] = [
    ["the manual's formula", {}, 3 * 300 + 14 * 100 + 9 * 100],
    ["a shorter keep", { keepDays: 1 }, 3 * 300 + 2 * 100 + 3 * 100],
    ["each eighth increment is large", { keepDays: 16 }, 3 * 300 + 32 * 100 + 4 * 300 + 18 * 100],
    ["the day of an import", { dayBytes: [300, 0] }, 3 * 300 + 300],
    ["hot keys", { copies: { ...copies, incrementBytes: [300, 1, 1] } }, 3 * 300 + 14 + 9 * 100],
    ["the peak", { spanDays: 8, copies: { ...copies, usedBytes: 2300 } }, 100],
    ["no own backups", { copies: undefined }, 9 * 100],
    ["files outlast a time without backups", { copies: undefined, spanDays: 10, daysWithoutBackup: 10 }, 8 * 100],
  ];
  for (const [name, changes, bytes] of cases) assert.equal(growthOf({ ...fresh, ...changes }), bytes, name);
});
