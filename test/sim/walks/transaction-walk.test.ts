/** A few walks over transactions. walks.long.ts takes more, and mutants/transaction-mutants.ts shows what they find. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { walkTransactions } from "./transaction-walk.js";

test("walks over transactions have commits, and show no violation", () => {
  const results = [1, 2, 3, 4].map(walkTransactions);
  assert.deepEqual(
    results.flatMap(({ fault }) => fault ?? []),
    [],
  );
  assert.ok(results.some(({ commits }) => commits > 5));
});
