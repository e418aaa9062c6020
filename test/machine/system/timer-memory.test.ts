import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";

const PROGRAM = `
import { RealClock } from ${JSON.stringify(new URL("../../../src/machine/system/clock.js", import.meta.url))};
const clock = new RealClock();
function timerWithValue() {
  const value = {};
  clock.after(1, () => value);
  return new WeakRef(value);
}
globalThis.cancel = clock.after(1, () => {});
const value = timerWithValue();
clock.after(1, () => setTimeout(() => (gc(), console.log(value.deref() ? "kept" : "freed"))));
// All three timers become due in the same turn.
for (const untilMs = clock.nowMs() + 3; clock.nowMs() < untilMs; );
`;

test("a timer that has run does not keep the other timers of its turn alive", () => {
  const output = execFileSync(process.execPath, ["--expose-gc", "--input-type=module", "--eval", PROGRAM]);
  assert.equal(output.toString().trim(), "freed");
});
