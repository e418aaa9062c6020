/** How long a simulated cluster may take to converge after the last fault. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { convergeMsMax, forgetTimesMax } from "../../src/sim/invariants.js";

const SMALL = { nodes: 3, distanceMs: 0, commitMs: 0 };

test("a small cluster in one datacenter has the ten seconds that the manual names", () => {
  for (const nodes of [3, 9]) assert.equal(convergeMsMax({ ...SMALL, nodes }), 10_000);
});

test("many peers, distance and a slow disk each add time, but none doubles it", () => {
  for (const burden of [{ nodes: 25 }, { nodes: 7, distanceMs: 100 }, { commitMs: 200 }]) {
    const factor = convergeMsMax({ ...SMALL, ...burden }) / convergeMsMax(SMALL);
    assert.ok(factor > 1 && factor < 2, JSON.stringify(burden));
  }
});

test("a tombstone may need several passes only across a distance, or where entries may be hours old", () => {
  assert.equal(forgetTimesMax({ distanceMs: 0, limits: {} }), 1);
  assert.equal(forgetTimesMax({ distanceMs: 0, limits: { carrierAgeMaxMs: 2000 } }), 1);
  assert.ok(forgetTimesMax({ distanceMs: 0, limits: { carrierAgeMaxMs: 3_600_000 } }) > 1);
  assert.ok(forgetTimesMax({ distanceMs: 100, limits: {} }) > 1);
});
