/** The heap of timers, compared with a sorted list. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { type Timer, TimerHeap } from "../../../src/machine/system/timer-heap.js";

test("timers come by their time and then by their age, whichever were removed, and however often", async () => {
  const step = fc.record({ dueMs: fc.nat(20), removed: fc.option(fc.nat(), { freq: 2 }) });
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 200, size: "max" }), (steps) => {
      const heap = new TimerHeap();
      const added: Timer[] = [];
      const left = new Set<Timer>();
      for (const { dueMs, removed } of steps) {
        added.push(heap.add(dueMs, () => {}));
        left.add(added.at(-1) as Timer);
        if (removed === null) continue;
        const timer = added[removed % added.length] as Timer;
        heap.remove(timer);
        left.delete(timer);
      }

      for (const timer of [...left].sort((a, b) => a.dueMs - b.dueMs)) {
        assert.equal(heap.first, timer);
        heap.remove(timer);
      }
      assert.equal(heap.first, undefined);
    }),
  );
});
