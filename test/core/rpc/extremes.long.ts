import assert from "node:assert/strict";
import { test } from "node:test";
import { KINDS } from "./any-message.js";
import { runWithExtremes } from "./extreme-cluster.js";

/** In seed 34 an owner replies to a `prepare` with a state that cannot be read. */
const SEEDS = [1, 2, 3, 4, 5, 6, 34];

test("no well-formed extreme in a field of a frame ends the node that gets it", () => {
  const untried = new Set(KINDS);
  for (const seed of SEEDS) {
    try {
      runWithExtremes(seed, ({ kind }) => untried.delete(kind));
    } catch (cause) {
      throw new Error(`seed ${seed} ends a node`, { cause });
    }
  }
  assert.deepEqual([...untried], []);
});
