/** When reading ahead pays. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { ReadTimer } from "../../../src/machine/storage/read-ahead/read-timer.js";
import { DiskWaits } from "../../../src/machine/storage/read-ahead/slow-reads.js";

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

function timedReads() {
  const system = { nowMs: 0, blocks: 0, queuedMs: 0, calls: 0 };
  const queuedMs = () => {
    system.calls++;
    return system.queuedMs;
  };
  const timer = new ReadTimer({ nowMs: () => system.nowMs, blocksRead: () => system.blocks, queuedMs });
  const read = ({ diskMs = 0, coreMs = 0, otherMs = 0 }) => {
    timer.start();
    system.nowMs += diskMs + coreMs + otherMs;
    system.queuedMs += coreMs;
    if (diskMs > 0) system.blocks++;
    return timer.stop(1, 100);
  };
  return { system, read };
}

test("the wait for a core does not count as a wait for the disk", () => {
  const { read } = timedReads();
  assert.equal(read({ diskMs: 0.125, coreMs: 20 }), 0);
  assert.equal(read({ diskMs: 0.125, coreMs: 20 }), 0);
  assert.equal(read({ diskMs: 2, coreMs: 20 }), 2);
  assert.equal(read({ otherMs: 20 }), 0, "nothing was read from a disk");
});

test("slow reads count however rare they are, and cached ones soon cost no system call", () => {
  const { system, read } = timedReads();
  read({ diskMs: 8 });
  system.nowMs += 60_000;
  assert.equal(read({ diskMs: 8 }), 8);
  system.nowMs += 60_000;
  read({});
  const { calls } = system;
  read({});
  assert.equal(system.calls, calls);
});

test("reads return to the event loop as soon as they are quick, but the threads stay for a while", (context) => {
  context.mock.method(performance, "now", () => 1);
  const waits = new DiskWaits(() => {});
  waits.add(10, 50);
  waits.add(60, 0);
  assert.equal(waits.areLong, true, "just below the threshold, nothing changes");
  waits.add(100, 0);
  assert.deepEqual([waits.areLong, waits.wereLongLately], [false, true]);
});
