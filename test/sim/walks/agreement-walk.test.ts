/** A few walks over the interleavings of an agreement. The mutants in test/sim/mutants show what such walks find. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { walkAgreement } from "./agreement-walk.js";

const WALKS = 25;

for (const nodes of [3, 5]) {
  test(`${WALKS} walks over an agreement of ${nodes} owners show no violation`, () => {
    for (let seed = 1; seed <= WALKS; seed++) assert.equal(walkAgreement(seed, { nodes }), undefined, `seed ${seed}`);
  });
}

test("the same seed takes the same walk", () => {
  const first: string[] = [];
  const second: string[] = [];
  for (const lines of [first, second]) walkAgreement(2, { nodes: 3, trace: (line) => lines.push(line) });
  assert.ok(first.length > 30);
  assert.deepEqual(first, second);
});
