/** More seeds of extremes.test.ts. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { runWithExtremes } from "./extreme-cluster.js";

test("no well-formed extreme in a field of a frame ends a node, in many runs", () => {
  for (let seed = 7; seed <= 25; seed++) assert.doesNotThrow(() => runWithExtremes(seed, () => {}), `seed ${seed}`);
});
