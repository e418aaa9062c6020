/** Checks that each defect of an agreement still applies to the build; agreement-mutants.long.ts kills them. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { AGREEMENT_MUTANTS } from "./agreement-mutants.js";
import { changedFiles } from "./build.js";

test("every defect of an agreement applies to the build", () => {
  for (const mutant of AGREEMENT_MUTANTS) assert.ok(changedFiles(mutant).size > 0, mutant.name);
});
