/** The runner, with jobs that only take time. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_LIMITS } from "../../../src/core/config/limits.js";
import { busy, done, idle, type Job, type JobStep } from "../../../src/core/jobs/job.js";
import { JobRunner } from "../../../src/core/jobs/runner.js";
import { StorageDamage, type StorageError } from "../../../src/core/ports.js";
import { SimClock } from "../../../src/sim/clock.js";

/** A node that always has clients, and whose timers come `lagMs` late. */
class BusyNode {
  readonly clock = new SimClock();
  readonly commits: ((error?: StorageError) => void)[] = [];
  readonly slowReads: (() => void)[] = [];
  readonly runner: JobRunner;
  workedMs = 0;

  constructor(lagMs = 0) {
    this.runner = new JobRunner({
      clock: { nowMs: () => this.nowMs, after: (delayMs, fn) => this.clock.after(delayMs + lagMs, fn) },
      storage: {
        commit: (_, onDone) => void this.commits.push(onDone),
        readAhead: (_, onCached) => this.slowReads.push(onCached) > 0,
      },
      meter: { count() {} },
      limits: DEFAULT_LIMITS,
      isBusy: () => true,
    });
  }

  get nowMs(): number {
    return this.clock.nowMs() + this.workedMs;
  }

  start(work: (step: JobStep) => void, settings: Partial<Job> = {}) {
    const steps: JobStep[] = [];
    const step = (each: JobStep) => {
      steps.push(each);
      work(each);
    };
    const run = this.runner.add({ name: "scrub", priority: "yielding", nextReads: () => [], step, ...settings });
    run.start();
    return { run, steps };
  }

  /** Starts a job that never ends, and returns its steps. */
  endless(priority: Job["priority"], workMs: number, pauseMs = 0): readonly JobStep[] {
    const work = (step: JobStep) => {
      this.workedMs += workMs;
      step.end(busy(pauseMs));
    };
    return this.start(work, { priority }).steps;
  }

  pass(forMs: number): void {
    this.clock.runUntil(this.clock.nowMs() + forMs);
  }
}

for (const lagMs of [0, 30, 500]) {
  test(`no job starves, and all together keep to their share, at a lag of ${lagMs} ms`, () => {
    const node = new BusyNode(lagMs);
    node.start(() => {});
    const yielding = [0.1, 1, 5, 20].map((workMs) => node.endless("yielding", workMs));
    const steady = [0.1, 5, 20].map((workMs) => node.endless("steady", workMs));
    node.pass(120_000);
    const longestRoundMs = yielding.length * 2 * (DEFAULT_LIMITS.backgroundPauseMsMax + lagMs);
    for (const { length } of [...yielding, ...steady]) assert.ok(length >= 120_000 / longestRoundMs, `${length} steps`);
    assert.ok((100 * node.workedMs) / node.nowMs < DEFAULT_LIMITS.backgroundBusyPercent + 0.1);
  });
}

test("under lag a steady job gets each turn, and takes few from those that yield", () => {
  const [alone, both] = [new BusyNode(50), new BusyNode(50)];
  const before = alone.endless("yielding", 5);
  const after = both.endless("yielding", 5);
  const steady = both.endless("steady", 0);
  for (const node of [alone, both]) node.pass(60_000);
  assert.ok(steady.length > 2.5 * before.length, `${steady.length} and ${before.length} steps`);
  assert.ok(after.length >= 0.9 * before.length);
});

test("a steady job keeps its pace beside long steps of another", () => {
  const node = new BusyNode();
  node.endless("yielding", 20);
  const steady = node.endless("steady", 0, 100);
  node.pass(60_000);
  assert.ok(steady.length >= 590, `${steady.length} steps`);
});

test("an urgent job does not rest, and lets others run", () => {
  const node = new BusyNode(1);
  const urgent = node.endless("urgent", 5);
  const other = node.endless("yielding", 0);
  node.pass(1000);
  assert.equal(urgent.length, 1000);
  assert.ok(other.length > 100);
});

test("the status has the present pass and the last complete one", () => {
  const node = new BusyNode();
  const outcomes = [busy(100), done(100), busy(100), idle()];
  const work = (step: JobStep) => {
    step.count(7);
    step.end(outcomes.shift() ?? assert.fail());
  };
  const { run } = node.start(work, { shareDone: () => 0.5 });
  node.pass(250);
  assert.deepEqual([run.status().state, run.status().pass], ["busy", { records: 7, durationMs: 50, progress: 0.5 }]);
  node.pass(850);
  const { state, pass, lastPass } = run.status();
  assert.deepEqual([state, pass, lastPass], ["idle", undefined, { records: 14, durationMs: 100, endedAgoMs: 1000 }]);
});

test("work that comes during a step is not missed", () => {
  const node = new BusyNode();
  const { run, steps } = node.start((step) => step.commit([], done));
  node.pass(1);
  run.wake();
  for (let commits = 0; commits < 3; commits++) {
    node.commits.shift()?.();
    node.pass(1);
  }
  assert.equal(steps.length, 2);
});

test("damage and failed commits block a job, which is tried again after a pause", () => {
  const node = new BusyNode();
  const { run, steps } = node.start((step) => {
    if (node.nowMs === 0) throw new StorageDamage("a bad page");
    step.commit([], done);
  });
  node.pass(1);
  assert.match(run.status().waitsUntil ?? "", /damaged record/);
  node.pass(DEFAULT_LIMITS.recordRepairRetryMs);
  node.commits.shift()?.({ kind: "full", detail: "" });
  assert.deepEqual([run.status().state, run.status().waitsUntil], ["blocked", "the disk can be written"]);
  node.pass(DEFAULT_LIMITS.recordRepairRetryMs);
  node.commits.shift()?.();
  assert.deepEqual([run.status().state, steps.length], ["idle", 3]);
});

test("a step waits for a slow disk, and what was under way is ignored after a new start or a stop", () => {
  const node = new BusyNode();
  const { run, steps } = node.start((step) => step.commit([], assert.fail), { nextReads: () => [Uint8Array.of(1)] });
  node.pass(1000);
  assert.equal(steps.length, 0);
  run.start();
  for (const onCached of node.slowReads.splice(0)) onCached();
  node.pass(1000);
  node.runner.stop();
  node.commits.shift()?.();
  run.start();
  run.wake();
  node.pass(1000);
  assert.deepEqual([steps.length, node.slowReads.length], [1, 0]);
});
