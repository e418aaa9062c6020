import assert from "node:assert/strict";
import { test } from "node:test";
import { CollectedRows } from "../../../src/core/replica/collected-rows.js";
import { digestOfRecord, encodeRecord } from "../../../src/core/replica/rows.js";
import { SimClock } from "../../../src/sim/clock.js";
import { utf8 } from "../../../src/util/bytes.js";

const ROW = utf8("a row");
const STATE = utf8("dead");
const LIMITS = { peerSilenceMsMax: 100, reapRowsMax: 3 };
const digestOf = (row: Uint8Array) => digestOfRecord(encodeRecord(row, STATE));

test("exactly the collected state of a row is remembered, and not for long", () => {
  const clock = new SimClock();
  const collectedRows = new CollectedRows(clock, LIMITS);
  collectedRows.note(ROW, digestOf(ROW));
  assert.ok(collectedRows.has(ROW, STATE));
  assert.ok(!collectedRows.has(ROW, utf8("other")));
  assert.ok(!collectedRows.has(utf8("b row"), STATE));
  clock.runUntil(100);
  assert.ok(!collectedRows.has(ROW, STATE));
  collectedRows.note(utf8("b row"), digestOf(utf8("b row")));
  assert.equal(collectedRows.count, 1);
});

test("the number of remembered rows is limited, and the oldest are removed first", () => {
  const collectedRows = new CollectedRows(new SimClock(), LIMITS);
  const rows = [1, 2, 3, 4, 5].map((each) => utf8(`row ${each}`));
  for (const row of rows) collectedRows.note(row, digestOf(row));
  assert.deepEqual(
    rows.map((row) => collectedRows.has(row, STATE)),
    [false, false, true, true, true],
  );
});
