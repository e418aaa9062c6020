/** Kinds of runs that the first hundred seeds lack. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { drawScript } from "../../src/sim/script/draw.js";
import { LAYOUT_SEEDS_FROM } from "../../src/sim/script/draw-layouts.js";
import { simulate } from "../../src/sim/simulation.js";

test("a cluster without clients for hours collects its tombstones, and no other rows", () => {
  const { ok, failure, simulatedMs } = simulate(drawScript(412));
  assert.ok(ok, failure);
  assert.ok(simulatedMs > 3 * 3_600_000);
});

test("runs that change the layout pass, with the real log and with one that lags", () => {
  // In 20 a member is removed as dead, and in 31 a datacenter.
  const scripts = [4, 7, 8, 20, 31].map((index) => drawScript(LAYOUT_SEEDS_FROM + index));
  assert.equal(new Set(scripts.map(({ shape }) => shape.hasLog)).size, 2);
  for (const script of scripts) assert.equal(simulate(script).failure, undefined, `seed ${script.seed}`);
});

function assertPasses(seed: number): void {
  assert.equal(simulate(drawScript(seed)).failure, undefined, `seed ${seed}`);
}

test("no store doubts itself in a run in which nodes are added again", () => assertPasses(1_000_174));

test("the log finds a leader in a run in which one loses its disk as it removes a voter", () =>
  assertPasses(1_000_732));

test("a new log is founded when most voters are lost, and the first member has only the founding snapshot", () =>
  assertPasses(1_226_001_398));

test("the trees are right after a run in which a bit of a digest flips, is counted in a leaf, and flips back", () =>
  assertPasses(1_226_000_812));

test("a node that gets a disk from before its removal exits, and comes back with an empty one", () =>
  assertPasses(1_231_000_970));

test("a change of the layout that is committed only after all faults has its full time", () =>
  assertPasses(1_231_001_915));

test("a damaged copy of an agreed key that no majority has read is found by a read of all replicas", () =>
  assertPasses(1_231_003_756));

test("the last member serves although its clock was found off before the others left", () =>
  assertPasses(1_231_002_410));

test("a cursor may expire if it was taken without a node, right after the start of its feed", () =>
  assertPasses(1_231_001_429));

test("a new log is founded when the only voter comes back with a state in which another node is the first", () =>
  assertPasses(1_232_000_528));

test("a feed may deliver an earlier delete of a key whose value has expired and was collected", () =>
  assertPasses(1_232_001_008));

test("a cursor may expire when a new disk has stored a write before it heard of the feed", () =>
  assertPasses(1_234_000_183));

test("a retried put replaces the earlier value of a killed node, also if its key has moved meanwhile", () =>
  assertPasses(1_234_001_209));

test("a feed delivers an old failed write that only the coming owner of its key has got", () =>
  assertPasses(1_237_000_961));

test("a cursor may expire when a new disk has coordinated a write just before it heard of the feed", () =>
  assertPasses(1_238_000_136));

test("deletes of two keys may have one stamp, if repeated writes have given their clients the same context", () =>
  assertPasses(1_239_000_684));

test("a reader misses no write that is on its way to the disk when the feed is switched on", () =>
  assertPasses(1_239_001_271));

test("an old copy that starts when the faults end soon answers for an index of an agreed bucket", () =>
  assertPasses(1_240_001_406));

test("a node whose clock is far ahead promises no ballot of the future while the network is slow", () =>
  assertPasses(1_240_001_976));

test("an old copy becomes ready although its peers in a distant datacenter keep it busy", () =>
  assertPasses(1_241_001_249));

test("a repeated delete may be answered with the stamp of an expired value", () => assertPasses(1_242_000_005));
