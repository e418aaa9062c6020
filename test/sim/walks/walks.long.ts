/** Many more walks than the short tests take. The mutants of agreement and of transactions show what walks find. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { walkAgreement } from "./agreement-walk.js";
import { walkTransactions } from "./transaction-walk.js";

test("thousands of walks over an agreement show no violation", () => {
  for (let seed = 1; seed <= 1000; seed++) {
    for (const nodes of [3, 5]) assert.equal(walkAgreement(seed, { nodes }), undefined, `seed ${seed}, ${nodes} nodes`);
  }
});

test("a hundred walks over transactions show no violation", () => {
  for (let seed = 1; seed <= 100; seed++) assert.equal(walkTransactions(seed).fault, undefined, `seed ${seed}`);
});
