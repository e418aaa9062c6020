/** When a disk counts as slow or hung, on virtual time. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { PoolProbe } from "../../../src/machine/storage/pool-probe.js";
import { SAMPLE_MS, SyncWatch } from "../../../src/machine/storage/sync-watch.js";

/** A number is a sync of so many milliseconds. */
type Step = number | { readonly idleMs: number } | { readonly runningMs: number };

function after(steps: readonly Step[]) {
  const seen = { lines: [] as string[], seconds: 0 };
  const note = (sentence: string) => void seen.lines.push(sentence.replace(/:.*/, ""));
  const gauge = (_name: string, seconds: number) => void Object.assign(seen, { seconds });
  const watch = new SyncWatch({ info: note, warn: note }, { gauge });
  let nowMs = 0;
  for (const step of steps) {
    const isWhole = typeof step === "number";
    if (isWhole || "runningMs" in step) watch.onBegin();
    const untilMs = nowMs + (isWhole ? step : "idleMs" in step ? step.idleMs : step.runningMs);
    while (nowMs < untilMs) if (++nowMs % SAMPLE_MS === 0) watch.sample(nowMs);
    if (isWhole) watch.onEnd();
  }
  return { state: watch.trouble?.state, ...seen };
}

const SLOW = [500, 500, 500];
const MINUTE = { idleMs: 60_000 };

test("a disk is slow after several late syncs or a stalled one, and hung while one is older than five seconds", () => {
  const cases: readonly (readonly [string, readonly Step[], string | undefined, number])[] = [
    ["always busy", Array(300).fill(90), undefined, 0],
    ["outliers", [900, 5, 900, 900, 5, 1500], undefined, 0],
    ["late in a row", [200, 200, 200], "slow", 0.2],
    ["rare writes", [500, MINUTE, 500, MINUTE, 500], "slow", 0.5],
    ["a young sync hides no earlier one", [3000, { runningMs: 300 }], "slow", 3],
    ["stalled", [{ runningMs: 5000 }], "slow", 5],
    ["hung", [{ runningMs: 5100 }], "hung", 5.1],
    ["released", [9000, { idleMs: 100 }], "slow", 9],
    ["released, and quick again", [9000, 5, { idleMs: 2000 }], undefined, 0],
    ["idle for a moment", [...SLOW, { idleMs: 9000 }], "slow", 0.5],
    ["idle for long", [...SLOW, MINUTE], undefined, 0],
  ];
  for (const [name, steps, ...expected] of cases) {
    const { state, seconds } = after(steps);
    assert.deepEqual([state, seconds], expected, name);
  }
});

test("the log has one line for each change", () => {
  const { lines } = after([...SLOW, 5, ...SLOW, 20_000, 5, MINUTE]);
  assert.deepEqual(lines, ["the disk is slow", "the disk hangs", "the disk has no slow syncs any more"]);
});

test("a process that has stood still during a sync does not blame its disk", () => {
  const watch = new SyncWatch();
  watch.onBegin();
  watch.sample(100);
  watch.sample(60_000);
  assert.equal(watch.trouble, undefined);
});

test("the time that a sync waits for a thread of a shared pool does not count against the disk", () => {
  const lines: string[] = [];
  const note = (sentence: string) => void lines.push(sentence.replace(/[:,].*/, ""));
  const log = { info: note, warn: note };
  const queued: (() => void)[] = [];
  const watch = new SyncWatch(log, undefined, new PoolProbe(log, (onPassed) => queued.push(onPassed)));
  let nowMs = 0;
  const wait = (forMs: number, isHeld = false) => {
    for (const untilMs = nowMs + forMs; nowMs < untilMs; nowMs += SAMPLE_MS) watch.sample(nowMs, isHeld);
  };
  const freePool = () => queued.pop()?.();

  // The group first waits for a short checkpoint, and only then meets the busy pool.
  watch.onBegin();
  wait(100, true);
  freePool();
  wait(200, true);
  wait(30_000);
  assert.deepEqual(lines, ["writes wait for a thread"]);

  freePool();
  wait(6000);
  assert.deepEqual(lines.slice(1), ["the disk is slow", "the disk hangs"]);
});
