/** When daily copies are due, and when a running one is given up. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DAY_MS, dailyCopyDueMs, reasonToGiveUp } from "../../../src/backup/archive/copy-rules.js";

const HOUR_MS = 3_600_000;

test("members that began together soon copy at even distances, and never later than after a day", () => {
  const members = ["n1", "n2", "n3"];
  for (let startMs = DAY_MS; startMs < 2 * DAY_MS; startMs += 599_000) {
    const hours = members.map((node) => {
      let lastMs = startMs;
      for (let copy = 0; copy < 2; copy++) {
        const dueMs = dailyCopyDueMs(lastMs, node, members);
        assert.ok(dueMs >= lastMs + HOUR_MS && dueMs <= lastMs + DAY_MS);
        lastMs = dueMs;
      }
      assert.equal(
        dailyCopyDueMs(lastMs + 1000, node, members),
        lastMs + DAY_MS,
        "a late copy does not shift the next",
      );
      return (lastMs % DAY_MS) / HOUR_MS;
    });
    assert.deepEqual(hours, [0, 8, 16]);
  }
  assert.equal(dailyCopyDueMs(5, "joining", members), 5 + DAY_MS);
});

test("a copy is given up when it stalls or endangers the disk of the store", () => {
  const healthy = { firstWalBytes: 10, silentMs: 0, silentChecks: 0, walBytes: 10, roomBytes: 5, isNearlyFull: false };
  const cases: readonly (readonly [Partial<typeof healthy>, RegExp])[] = [
    [{}, /goes on/],
    [{ walBytes: 15 }, /goes on/],
    [{ walBytes: 16 }, /write-ahead log/],
    [{ isNearlyFull: true }, /nearly full/],
    [{ silentMs: 299_000, silentChecks: 598 }, /goes on/],
    [{ silentMs: 300_000, silentChecks: 600 }, /no progress/],
    [{ silentMs: HOUR_MS, silentChecks: 1 }, /goes on/],
  ];
  for (const [changes, expected] of cases) {
    const facts = { ...healthy, ...changes };
    assert.match(reasonToGiveUp(facts, facts) ?? "goes on", expected, JSON.stringify(changes));
  }
});
