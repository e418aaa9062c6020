/** The checker of registers: when two keys may have one stamp. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { contextUpTo } from "../../src/core/crdt/causal-context.js";
import { stampAfter } from "../../src/core/crdt/stamp.js";
import { Ownership } from "../../src/sim/checkers/ownership.js";
import { Checker } from "../../src/sim/checkers/registers.js";

test("deletes of two keys may have one stamp only if they take it from the contexts of their clients", () => {
  const seen = { timeUs: 2, actor: 1n };
  const violationsOf = (isFromContext: boolean) => {
    const checker = new Checker(new Ownership(3));
    for (const key of [1, 2]) {
      const opStart = checker.begin(key, "read", "QUORUM");
      checker.onVanish(key, 0, isFromContext ? seen : undefined);
      checker.onRead(opStart, { contents: [], context: contextUpTo(stampAfter(seen)) }, true);
    }
    return checker.violations;
  };
  assert.deepEqual(violationsOf(true), []);
  assert.match(violationsOf(false).join(), /two keys have one stamp/);
});
