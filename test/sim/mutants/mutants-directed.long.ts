/** Each mutant that names a test fails that test. */
import assert from "node:assert/strict";
import { availableParallelism } from "node:os";
import { describe, test } from "node:test";
import { whyTestSpares } from "./directed.js";
import { isDirected } from "./mutant.js";
import { MUTANTS } from "./mutants.js";

describe("a test kills the mutant", { concurrency: availableParallelism() }, () => {
  for (const mutant of MUTANTS.filter(isDirected)) {
    test(mutant.name, async () => assert.equal(await whyTestSpares(mutant), undefined));
  }
});
