/** The real client against simulated nodes. histories.long.ts runs many more histories. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { foundScripts } from "./found.js";
import { drawScript } from "./script.js";
import { simulate } from "./simulate.js";

for (const [mutant, script] of foundScripts()) {
  test(`the history that has found ${mutant} keeps the promises`, async () => {
    const { violations, trace } = await simulate(script);
    assert.deepEqual(violations, [], trace.join("\n"));
  });
}

test("a history depends on nothing but its seed", async () => {
  for (let seed = 1; seed <= 5; seed++) {
    const [first, second] = [await simulate(drawScript(seed)), await simulate(drawScript(seed))];
    assert.ok(first.history.entries.length > 0);
    assert.deepEqual(second.trace, first.trace);
  }
});
