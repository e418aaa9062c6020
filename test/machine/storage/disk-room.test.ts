/** The free room of a store: who may still write when it runs out, and what the operator is told. */
import assert from "node:assert/strict";
import { statfsSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { DEFAULT_LIMITS } from "../../../src/core/config/limits.js";
import { DiskRoom, limitsOnDisk } from "../../../src/machine/storage/disk-room.js";

const MIB = 1024 * 1024;
const { blocks, bsize } = statfsSync(tmpdir());
const RESERVE_BYTES = Math.min(DEFAULT_LIMITS.diskReserveBytes, (blocks * bsize) / 20);

/** The files of a store that leave about so much free room on this disk, of which `inPages` is within the database. */
function leaving(bytes: number, inPages = 0) {
  const growthBytes = statfsSync(tmpdir()).bavail * bsize - (bytes - inPages);
  return { databaseBytes: 0, logBytes: 0, freeBytes: inPages, growthBytes };
}

test("each state of the disk is logged once, with the folder, the free bytes and the remedy", () => {
  const lines: string[] = [];
  const note = (level: string) => (sentence: string, facts?: Record<string, unknown>) => {
    assert.equal(facts?.directory, tmpdir());
    assert.ok(Number.isSafeInteger(facts?.freeBytes));
    lines.push(`${level} ${sentence}`);
  };
  const log = { info: note("info"), warn: note("warn"), error: note("error") };
  const room = new DiskRoom(tmpdir(), DEFAULT_LIMITS, 0, log);
  const seen = (reserves: number) => {
    for (let look = 0; look < 3; look++) room.update(leaving(reserves * RESERVE_BYTES));
    return lines.splice(0).map((line) => line.split(":")[0]);
  };
  assert.deepEqual(seen(1000), []);
  assert.deepEqual(seen(1.5), ["warn the disk is getting full"]);
  assert.deepEqual(seen(0.5), ["error the disk is full"]);
  assert.deepEqual(seen(1.5), []);
  assert.deepEqual(seen(0.5), []);
  assert.deepEqual(seen(1000), ["info the disk has room again"]);
  assert.deepEqual(seen(0.5), ["error the disk is full"]);
  assert.deepEqual(seen(1000), ["info the disk has room again"]);
  // Other programs have used the reserve.
  assert.deepEqual(seen(-1000), ["error the disk is full, and even deletes may fail"]);
});

test("rows share the room above the reserve; small growth may use half of the reserve", () => {
  const room = new DiskRoom(tmpdir(), DEFAULT_LIMITS, 0);
  const space = leaving(3 * RESERVE_BYTES);
  room.update(space);
  // Nothing is written here, so only the claims count until the next look.
  const full = () => leaving(0);
  const claims = Array.from({ length: 4 }, () => {
    const isGranted = room.claim(RESERVE_BYTES * 0.9, () => space);
    room.endBatch();
    return isGranted;
  });
  assert.deepEqual(claims.slice(0, 2), [true, true]);
  room.update(leaving(0.75 * RESERVE_BYTES));
  assert.deepEqual([room.claim(1000, full), room.claim(0, full)], [false, true]);
  room.update(leaving(0.75 * RESERVE_BYTES));
  assert.equal(room.claim(10, full), true);
});

test("on a small disk the log is shorter", () => {
  const limits = limitsOnDisk(join(tmpdir(), "not", "there", "yet"), { ...DEFAULT_LIMITS, walBytesMax: 1e15 }, 2);
  assert.ok(limits.walBytesMax >= MIB / 80 && limits.walBytesMax <= (blocks * bsize) / 80 + 1);
  assert.equal(limitsOnDisk(tmpdir(), { ...DEFAULT_LIMITS, walBytesMax: 1 }, 1).walBytesMax, 1);
});

test("the claims of one batch add up although the disk is measured between them, and leave it room in the WAL", () => {
  const room = new DiskRoom(tmpdir(), DEFAULT_LIMITS, 0);
  const space = leaving(3 * RESERVE_BYTES);
  room.update(space);
  const claim = () => room.claim(RESERVE_BYTES / 2, () => leaving(3 * RESERVE_BYTES));
  assert.deepEqual(Array.from({ length: 5 }, claim), [true, true, false, false, false]);
  room.endBatch();
  room.update(space);
  assert.equal(claim(), true);
});

test("a batch of small claims stops at the reserve", () => {
  const room = new DiskRoom(tmpdir(), DEFAULT_LIMITS, 0);
  const measure = () => leaving(1.3 * RESERVE_BYTES);
  room.update(measure());
  const claim = () => room.claim(0.2 * RESERVE_BYTES, measure);
  assert.deepEqual([claim(), claim()], [true, false]);
});

test("a claim is refused if it fits into the database, but not into the WAL as well", () => {
  const room = new DiskRoom(tmpdir(), DEFAULT_LIMITS, 0);
  const measure = () => leaving(3 * RESERVE_BYTES);
  room.update(measure());
  assert.deepEqual([room.claim(1.5 * RESERVE_BYTES, measure), room.claim(RESERVE_BYTES, measure)], [false, true]);
});

test("free pages of the database do not let a batch outgrow the room for the WAL", () => {
  const room = new DiskRoom(tmpdir(), DEFAULT_LIMITS, 0);
  const space = leaving(100 * RESERVE_BYTES, 100 * RESERVE_BYTES);
  room.update(space);
  const claim = () => room.claim(RESERVE_BYTES, () => space);
  assert.deepEqual([claim(), claim()], [true, false]);
  room.endBatch();
  assert.equal(claim(), true);
});
