/** Each mutant that names a test fails that test, unless it is known to: see fingerprints.ts. */
import assert from "node:assert/strict";
import { availableParallelism } from "node:os";
import { describe, test } from "node:test";
import { whyTestSpares } from "./directed.js";
import { unprovenMutants } from "./fingerprints.js";

describe("a test kills the mutant", { concurrency: availableParallelism() }, () => {
  for (const mutant of unprovenMutants()) {
    test(mutant.name, async () => assert.equal(await whyTestSpares(mutant), undefined));
  }
});
