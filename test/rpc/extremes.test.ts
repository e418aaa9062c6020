import assert from "node:assert/strict";
import { test } from "node:test";
import { KINDS } from "./any-message.js";
import { runWithExtremes } from "./extreme-cluster.js";

const SEEDS = process.env.MURMUR_REQUIRE_ALL === "1" ? 60 : 6;

test("no well-formed extreme in a field of a frame ends the node that gets it", () => {
  const untried = new Set(KINDS);
  for (let seed = 1; seed <= SEEDS; seed++) {
    try {
      runWithExtremes(seed, ({ kind }) => untried.delete(kind));
    } catch (cause) {
      throw new Error(`seed ${seed} ends a node`, { cause });
    }
  }
  assert.deepEqual([...untried], []);
});
