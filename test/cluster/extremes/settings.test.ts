/** No setting of cluster.yaml reaches an assertion. settings.long.ts tries more, and runs nodes. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { SeededRandom } from "../../../src/util/seeded-random.js";
import { SEED } from "../../seed.js";
import { parseAll } from "./settings.js";
import { FILE } from "./simulated.js";

test("a file with any value for any key is read or refused", () => {
  const valid = parseAll(new SeededRandom(SEED), FILE, 0.05);
  assert.ok(valid > 0 && valid < 1);
});
