/** A few walks over transactions. mutants/transaction-mutants.long.ts takes more, and shows what they find. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { walkTransactions } from "../../src/sim/transaction-walk.js";
import { changedFiles } from "./mutants/build.js";
import { DIRECTED_MUTANTS, WALKED_MUTANTS } from "./mutants/transaction-mutants.js";

test("walks over transactions have commits, and show no violation", () => {
  const results = [1, 2, 3].map(walkTransactions);
  assert.deepEqual(
    results.flatMap(({ fault }) => fault ?? []),
    [],
  );
  assert.ok(results.some(({ commits }) => commits > 5));
});

test("every defect of a transaction applies to the build", () => {
  for (const mutant of [...WALKED_MUTANTS, ...DIRECTED_MUTANTS]) assert.ok(changedFiles(mutant).size > 0, mutant.name);
});
