/** How long a simulated cluster may take to converge after the last fault. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { convergeMsMax, forgetTimesMax } from "../../src/sim/invariants.js";

test("a cluster in one datacenter has ten seconds, and more for each further eight peers that take turns", () => {
  assert.equal(convergeMsMax({ nodes: 3, distanceMs: 0, commitMs: 0 }), 10_000);
  assert.equal(convergeMsMax({ nodes: 9, distanceMs: 0, commitMs: 0 }), 10_000);
  assert.equal(convergeMsMax({ nodes: 25, distanceMs: 0, commitMs: 0 }), 19_600);
  assert.equal(forgetTimesMax({ distanceMs: 0, limits: {} }), 1);
});

test("there is time for thirty commits of a slow disk: seed 1999 repaired rows one by one and took 10.5 s", () => {
  assert.equal(convergeMsMax({ nodes: 6, distanceMs: 0, commitMs: 200 }), 16_000);
});

test("there is time for two rounds of syncs with distant peers: an owner among 25 nodes, 100 ms apart, took 17 s", () => {
  assert.ok(convergeMsMax({ nodes: 25, distanceMs: 100, commitMs: 1 }) > 17_000);
  assert.ok(convergeMsMax({ nodes: 7, distanceMs: 100, commitMs: 1 }) < 15_000);
  assert.ok(forgetTimesMax({ distanceMs: 100, limits: {} }) > 1);
});

test("there is time for a second vote on a tombstone where entries may be hours old", () => {
  assert.equal(forgetTimesMax({ distanceMs: 0, limits: { carrierAgeMaxMs: 3_600_000 } }), 2);
  assert.equal(forgetTimesMax({ distanceMs: 0, limits: { carrierAgeMaxMs: 2000 } }), 1);
});
