/** The stamp of a put with `readAt`. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { backdate } from "../../../src/server/http/backdated-puts.js";

const READ_MS = 1_800_000_000_000;
const HOUR_MS = 3_600_000;

/** All times count from the read, in milliseconds. A number as the result is the time that the stamp follows. */
const CASES = [
  { name: "follows a recent value", seen: -5000, result: -5000 },
  { name: "follows a value from a clock that is ahead", seen: HOUR_MS, result: HOUR_MS },
  { name: "is a minute old if the value is older", seen: -HOUR_MS, result: -60_000 },
  { name: "is a minute old if the key has no record", result: -60_000 },
  { name: "has the same stamp when it is repeated", now: 600_000, result: -60_000 },
  { name: "keeps half of a short writeAgeMsMax for its way", writeAgeMsMax: 20_000, result: -10_000 },
  { name: "may reach a node whose clock is behind", now: -2000, result: -60_000 },
  { name: "is refused if no trusted clock can have given its time", now: -2001, result: "future" },
  { name: "is refused if replicas would not store it", now: HOUR_MS - 59_999, result: "too-old" },
];

for (const { name, seen = -READ_MS, now = 0, writeAgeMsMax = HOUR_MS, result } of CASES) {
  test(`a backdated put ${name}`, () => {
    const times = { seenUs: (READ_MS + seen) * 1000, readAtMs: READ_MS, nowMs: READ_MS + now };
    assert.deepEqual(
      backdate(times, { writeAgeMsMax, clockSkewMsMax: 1000 }),
      typeof result === "string" ? { kind: result } : { kind: "stamp", stampUs: (READ_MS + result) * 1000 + 1 },
    );
  });
}
