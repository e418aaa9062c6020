/** No setting of cluster.yaml reaches an assertion. settings.long.ts tries more, and has real nodes. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { SeededRandom } from "../../../src/util/seeded-random.js";
import { SEED } from "../../seed.js";
import { parseAll } from "./settings.js";
import { FILE, simulateAll } from "./simulated.js";

test("a file with any value for any key is read or refused", () => {
  const valid = parseAll(new SeededRandom(SEED), FILE, 0.05);
  assert.ok(valid > 0 && valid < 1);
});

test("simulated nodes run with the extremes of all limits, many at once", () => {
  assert.ok(simulateAll(Number.POSITIVE_INFINITY, 2) >= 2, "a limit has two ends");
});
