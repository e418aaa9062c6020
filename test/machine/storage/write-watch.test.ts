/** When a store counts as one that takes no writes. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { StorageError } from "../../../src/core/ports.js";
import { WriteWatch } from "../../../src/machine/storage/write-watch.js";

const QUOTA: StorageError = { kind: "full", detail: "SQLITE_IOERR_WRITE" };
const DAMAGE: StorageError = { kind: "io", detail: "SQLITE_CORRUPT", isDamage: true };

const STEPS = {
  commit: (watch: WriteWatch) => watch.onFailed(QUOTA, 100, 1),
  damage: (watch: WriteWatch) => watch.onFailed(DAMAGE, 100, 1),
  bad: (watch: WriteWatch) => watch.onTrial(QUOTA, 0),
  good: (watch: WriteWatch) => watch.onTrial(undefined, 0),
  gone: (watch: WriteWatch) => watch.onFiles({ name: "store.db", isReplaced: false }),
  other: (watch: WriteWatch) => watch.onFiles({ name: "store.db", isReplaced: true }),
  there: (watch: WriteWatch) => watch.onFiles(undefined),
};

function after(steps: string) {
  const seen = { lines: [] as string[], refusals: 0 };
  const note = (sentence: string) => void seen.lines.push(sentence.replace(/:.*/, ""));
  const count = (_name: string, _labels?: object, by = 1) => void Object.assign(seen, { refusals: seen.refusals + by });
  const watch = new WriteWatch("data", { info: note, warn: note }, { count });
  for (const step of steps.split(" ")) STEPS[step as keyof typeof STEPS](watch);
  return { watch, ...seen };
}

test("failures are reported when they last, and trials go on until they have ended", () => {
  const cases: readonly (readonly [steps: string, state: string | undefined, isTrying: boolean, refusals: number])[] = [
    ["there", undefined, false, 0],
    ["commit commit commit commit", undefined, true, 0],
    ["commit good good", undefined, false, 0],
    ["commit bad bad good", undefined, false, 0],
    ["commit bad bad bad there", "refusing", true, 1],
    ["commit good commit good commit good commit", "refusing", true, 1],
    ["commit bad bad bad good good bad good good", "refusing", true, 2],
    ["commit bad bad bad good good good", undefined, false, 1],
    ["damage good damage good damage good", undefined, false, 0],
    ["damage bad bad bad", "refusing", true, 1],
    ["gone commit bad bad bad", "deleted", true, 4],
    ["commit bad bad bad gone", "deleted", true, 1],
    ["gone bad there", undefined, false, 1],
  ];
  for (const [steps, ...expected] of cases) {
    const { watch, refusals } = after(steps);
    assert.deepEqual([watch.trouble?.state, watch.isTrialDue(1000), refusals], expected, steps);
  }
});

test("the log has one line for each change", () => {
  assert.deepEqual(after("commit bad bad bad bad good good good gone gone other other there there").lines, [
    "the disk refuses writes",
    "the disk takes writes again",
    "the store's files were deleted, moved or replaced",
    "another store lies in the data directory, as when a volume is mounted late",
    "the store's files are in their place again",
  ]);
});
