import assert from "node:assert/strict";
import { test } from "node:test";
import { CollectedRecords } from "../../../src/core/replica/collected-records.js";
import { digestOfRecord, encodeRecord } from "../../../src/core/replica/storage-keys.js";
import { SimClock } from "../../../src/sim/clock.js";
import { utf8 } from "../../../src/util/bytes.js";

const STORAGE_KEY = utf8("a row");
const STATE = utf8("dead");
const LIMITS = { peerSilenceMsMax: 100, collectedTombstonesMax: 3 };
const digestOf = (storageKey: Uint8Array) => digestOfRecord(encodeRecord(storageKey, STATE));

test("exactly the collected state of a row is remembered, and not for long", () => {
  const clock = new SimClock();
  const collectedRecords = new CollectedRecords(clock, LIMITS);
  collectedRecords.note(STORAGE_KEY, digestOf(STORAGE_KEY));
  assert.ok(collectedRecords.has(STORAGE_KEY, STATE));
  assert.ok(!collectedRecords.has(STORAGE_KEY, utf8("other")));
  assert.ok(!collectedRecords.has(utf8("b row"), STATE));
  clock.runUntil(100);
  assert.ok(!collectedRecords.has(STORAGE_KEY, STATE));
  collectedRecords.note(utf8("b row"), digestOf(utf8("b row")));
  assert.equal(collectedRecords.count, 1);
});

test("the number of remembered rows is limited, and the oldest are removed first", () => {
  const collectedRecords = new CollectedRecords(new SimClock(), LIMITS);
  const storageKeys = [1, 2, 3, 4, 5].map((each) => utf8(`row ${each}`));
  for (const storageKey of storageKeys) collectedRecords.note(storageKey, digestOf(storageKey));
  assert.deepEqual(
    storageKeys.map((storageKey) => collectedRecords.has(storageKey, STATE)),
    [false, false, true, true, true],
  );
});
