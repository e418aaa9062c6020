import assert from "node:assert/strict";
import { test } from "node:test";
import { CommitTimer } from "../../../src/machine/storage/commit-timer.js";
import { put } from "./storage-harness.js";
import { RealHarness } from "./storage-real.js";

test("a caller is told its share of the write and the callbacks, without the wait for the disk", () => {
  const timesMs = [0, 6, 100, 104];
  const timer = new CommitTimer(() => timesMs.shift() as number);
  const told: number[] = [];
  const caller = (workedMs: number) => void told.push(workedMs);
  timer.count(caller, 1);
  timer.count(caller, 2);
  timer.start();
  timer.stop();
  timer.start();
  timer.report(5);
  assert.deepEqual(told, [6]);
});

for (const durability of ["group", "os"] as const) {
  test(`with durability ${durability}, only work that has written is timed, after its callbacks`, async (context) => {
    const harness = new RealHarness(durability);
    context.after(() => harness.close());
    const { storage } = harness;
    const events: string[] = [];
    const write = (key: string) => storage.commit([put(key, "value")], () => events.push(key));
    const onTimed = (workedMs: number) => void events.push(workedMs > 0 ? "timed" : "timed as nothing");

    storage.timeCommits(
      () => storage.commit([], () => {}),
      () => events.push("barrier timed"),
    );
    storage.timeCommits(() => write("job"), onTimed);
    await harness.settle();
    write("client");
    await harness.settle();
    assert.deepEqual(events, ["job", "timed", "client"]);
  });
}
