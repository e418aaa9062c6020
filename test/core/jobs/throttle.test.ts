import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { DEFAULT_LIMITS } from "../../../src/core/config/limits.js";
import { type Priority, pauseMs, Throttle } from "../../../src/core/jobs/throttle.js";
import { SimClock } from "../../../src/sim/clock.js";

const LIMITS = { backgroundIdlePercent: 50, backgroundBusyPercent: 20, backgroundLagMs: 10, backgroundPauseMsMax: 250 };

test("a rest depends on the work done, on waiting clients and on the lag, and has an upper bound", () => {
  const cases: [workedMs: number, lagMs: number, isBusy: boolean, restMs: number][] = [
    [0, 0, false, 0],
    [0, 9, true, 0],
    [2, 0, false, 2],
    [2, 10, false, 2],
    [2, 0, true, 8],
    [2, 20, false, 20],
    [2, 20, true, 20],
    [10, 20, true, 90],
    [0, 50, false, 50],
    [2, 1000, false, 250],
    [1000, 0, false, 250],
  ];
  for (const [workedMs, lagMs, isBusy, expected] of cases) {
    const rest = pauseMs({ workedMs, lagMs, isBusy }, LIMITS);
    assert.ok(Math.abs(rest - expected) < 1e-9, `${workedMs} ms worked, ${lagMs} ms late, busy ${isBusy}: ${rest} ms`);
  }
});

test("more load never means less rest", async () => {
  const strain = fc.record({ workedMs: fc.nat(100), lagMs: fc.nat(100), isBusy: fc.boolean() });
  await fc.assert(
    fc.property(strain, fc.nat(50), fc.nat(50), (less, work, lag) => {
      const more = { workedMs: less.workedMs + work, lagMs: less.lagMs + lag, isBusy: true };
      const rests = [pauseMs(less, DEFAULT_LIMITS), pauseMs(more, DEFAULT_LIMITS)] as const;
      assert.ok(rests[0] <= rests[1] && rests[1] <= DEFAULT_LIMITS.backgroundPauseMsMax);
    }),
  );
});

/** A clock on which a test sets how long work takes. */
class WorkClock {
  readonly sim = new SimClock();
  workedMs = 0;
  nowMs = (): number => this.sim.nowMs() + this.workedMs;
  after = (delayMs: number, fn: () => void) => this.sim.after(delayMs, fn);
}

test("turns run one at a time in the order of their requests, with rests between them; cancelled ones do not run", () => {
  const clock = new WorkClock();
  const throttle = new Throttle({ clock, limits: LIMITS, isBusy: () => false });
  const seen: string[] = [];
  const work = (name: string, workMs: number) => () => {
    seen.push(`${name} ${Math.round(clock.nowMs())}`);
    clock.workedMs += workMs;
  };
  throttle.soon(work("a", 4));
  const cancel = throttle.soon(work("never", 4));
  throttle.soon(work("b", 4));
  throttle.soon(() => {
    work("c", 0)();
    throttle.soon(work("d", 0));
  });
  cancel();
  clock.sim.runUntil(1000);
  assert.deepEqual(seen, ["a 0", "b 8", "c 16", "d 16"]);
  throttle.soon(work("later", 0));
  throttle.stop();
  clock.sim.runUntil(2000);
  assert.equal(seen.length, 4);
});

test("rests grow with the lag, and shrink again after it", () => {
  const clock = new WorkClock();
  const throttle = new Throttle({ clock, limits: LIMITS, isBusy: () => false });
  const seenMs: number[] = [];
  const step = () => {
    seenMs.push(clock.nowMs());
    if (seenMs.length < 30) throttle.soon(step);
  };
  throttle.soon(step);
  // Other work blocks the event loop for 100 ms before the first turn.
  clock.workedMs += 100;
  clock.sim.runUntil(10_000);
  const gaps = seenMs.slice(1).map((ms, index) => ms - (seenMs[index] as number));
  assert.equal(gaps[0], 100);
  assert.ok((gaps[3] as number) < 100 && gaps.at(-1) === 0, gaps.join(" "));
});

test("a busy node pauses for a step's commit too, and for timed work between steps, up to the longest pause", () => {
  const cases: [isBusy: boolean, priority: Priority, commitMs: number, betweenMs: number, nextStepMs: number][] = [
    [true, "yielding", 0, 0, 10],
    [true, "yielding", 3, 0, 25],
    [true, "yielding", 3, 1, 30],
    [true, "yielding", 100, 0, 2 + LIMITS.backgroundPauseMsMax],
    [true, "steady", 3, 0, 10],
    [false, "yielding", 3, 0, 4],
  ];
  for (const [isBusy, priority, commitMs, betweenMs, nextStepMs] of cases) {
    const clock = new WorkClock();
    const commitsMs = [commitMs];
    const timeCommits = (work: () => void, onTimed: (workedMs: number) => void) => {
      work();
      clock.after(1, () => onTimed(commitsMs.shift() ?? 0));
    };
    const throttle = new Throttle({ clock, storage: { timeCommits }, limits: LIMITS, isBusy: () => isBusy });
    const seenMs: number[] = [];
    throttle.soon(() => {
      clock.workedMs += 2;
      throttle.soon(() => seenMs.push(Math.round(clock.nowMs())), priority);
    }, priority);
    const workBetween = () => {
      clock.workedMs += betweenMs;
    };
    if (betweenMs > 0) clock.after(2, () => throttle.timed(workBetween));
    clock.sim.runUntil(1000);
    assert.deepEqual(seenMs, [nextStepMs], `busy ${isBusy}, ${priority}, ${commitMs} ms and ${betweenMs} ms`);
  }
});

test("a busy node's steps grow with a standing lag up to their usual size, but not after a single stall", () => {
  const clock = new WorkClock();
  const throttle = new Throttle({ clock, limits: LIMITS, isBusy: () => true });
  const sizes: number[] = [];
  for (const lateMs of [0, 500, 0, 35, 35, 35, 500, 500, 500, 15]) {
    throttle.soon(() => sizes.push(throttle.stepSize("heavy", { rowsMax: 1024, bytesMax: 1 }).rowsMax));
    clock.workedMs += lateMs;
    clock.sim.runUntil(clock.sim.nowMs() + 1000);
  }
  assert.deepEqual(sizes, [64, 64, 64, 64, 64, 192, 192, 192, 1024, 64]);
});
