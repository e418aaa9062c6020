import assert from "node:assert/strict";
import { test } from "node:test";
import { warmUp } from "../../bench/shared/warm-up.js";

test("a warm-up outlasts one slow round, and ends when the rate has stopped rising", async () => {
  const rates = [100, 200, 150, 300, 310, 290, 999];
  assert.equal(await warmUp(async () => rates.shift() as number, 10), true);
  assert.deepEqual(rates, [999]);
});

test("a warm-up says when the rate was still rising at its end", async () => {
  let rounds = 0;
  assert.equal(await warmUp(async () => 2 ** ++rounds, 5), false);
  assert.equal(rounds, 5);
});
