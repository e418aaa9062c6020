/** Walks and directed tests kill the mutants of transactions. Few walks are needed, so no seeds are recorded. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { pathToFileURL } from "node:url";
import { walkTransactions } from "../../../src/sim/transaction-walk.js";
import { makeBuild, removeBuild } from "./build.js";
import { testDirected } from "./directed.js";
import { DIRECTED_MUTANTS, WALKED_MUTANTS } from "./transaction-mutants.js";

const SEEDS = Array.from({ length: 500 }, (_, index) => index + 1);

for (const mutant of WALKED_MUTANTS) {
  test(`a walk kills the mutant ${mutant.name}`, async (context) => {
    const folder = makeBuild(mutant);
    try {
      const file = pathToFileURL(join(folder, "src", "sim", "transaction-walk.js")).href;
      const broken: { walkTransactions: typeof walkTransactions } = await import(file);
      const seed = SEEDS.find((each) => broken.walkTransactions(each).fault !== undefined);
      assert.ok(seed !== undefined, "it survives");
      assert.equal(walkTransactions(seed).fault, undefined, `seed ${seed} fails without the defect too`);
      context.diagnostic(`seed ${seed}`);
    } finally {
      removeBuild(folder);
    }
  });
}

testDirected(DIRECTED_MUTANTS);

test("a hundred walks over transactions show no violation", () => {
  for (const seed of SEEDS.slice(0, 100)) assert.equal(walkTransactions(seed).fault, undefined, `seed ${seed}`);
});
