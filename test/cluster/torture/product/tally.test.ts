import assert from "node:assert/strict";
import { test } from "node:test";
import { drawnNames, EXCUSED_PAIRS } from "./coverage.js";
import { ACTIONS, type Action, WORKLOADS } from "./script.js";
import { LONG_RUN_EPISODES, Tally } from "./tally.js";

test("a long run fails on a pair that has never met, unless its action is excused", () => {
  const tally = new Tally();
  const meet = (action: Action, workloads: readonly (typeof WORKLOADS)[number][], atMs: number) => {
    const period = { bucket: "notes", beganMs: atMs, endedMs: atMs + 1 };
    tally.acted({ action, ...period });
    for (const workload of workloads) tally.requested({ workload, isHeld: false, ...period });
    tally.countPairs();
  };
  for (const name of drawnNames()) tally.succeeded(name);
  for (const [index, action] of (Object.keys(ACTIONS) as Action[]).entries()) {
    const workloads = WORKLOADS.filter((workload) => action !== "drop" || workload !== "redis");
    if (!(action in EXCUSED_PAIRS)) meet(action, workloads, 10 * index);
  }
  tally.count("episodes", LONG_RUN_EPISODES - 1);
  assert.deepEqual([tally.gaps(), tally.hasOverdueGaps()], [["drop × redis"], false]);
  tally.count("episodes");
  assert.equal(tally.hasOverdueGaps(), true);
  meet("drop", ["redis"], 1000);
  assert.deepEqual([tally.gaps(), tally.hasOverdueGaps()], [[], false]);
});
