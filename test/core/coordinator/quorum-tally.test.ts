import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import type { Group } from "../../../src/core/coordinator/quorum.js";
import { ReadTally, WriteTally } from "../../../src/core/coordinator/quorum.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import { type Register, register } from "../../../src/core/crdt/register.js";
import type { AnyLattice } from "../../../src/core/crdt/registry.js";
import { utf8 } from "../../../src/util/bytes.js";

const lattice = register as AnyLattice;

function group(needed: number, nodes: string): Group {
  return { needed, replicas: nodes.split(" ").map((node) => ({ node, datacenter: "a", alive: true, avoided: false })) };
}

/** The register written at `timeUs`; 0 is absence. */
function written(timeUs: number): Register {
  if (timeUs === 0) return undefined;
  const op = { kind: "put", contentType: "", value: utf8(String(timeUs)), expiresAtMs: undefined } as const;
  return register.mutate(undefined, { op, stamp: { timeUs, actor: 1n }, context: EMPTY_CONTEXT });
}

test("equal answers are enough", () => {
  const tally = new ReadTally(lattice, [group(2, "n1 n2 n3")]);
  tally.onResponded("n1", written(5), true);
  assert.ok(!tally.isEnough());
  tally.onResponded("n2", written(5), true);
  assert.ok(tally.isEnough());
  assert.deepEqual(tally.behind(), []);
});

test("two owners without the key agree: absence is an ordinary answer", () => {
  const tally = new ReadTally(lattice, [group(2, "n1 n2 n3")]);
  tally.onResponded("n1", undefined, true);
  tally.onResponded("n3", undefined, true);
  assert.ok(tally.isEnough() && tally.merged === undefined);
});

test("an owner that is behind counts once it has acknowledged its repair", () => {
  const tally = new ReadTally(lattice, [group(2, "n1 n2 n3")]);
  tally.onResponded("n1", written(5), true);
  tally.onResponded("n2", written(7), true);
  assert.ok(tally.hasResponse() && !tally.isEnough());
  assert.deepEqual(tally.behind(), ["n1"]);
  tally.onStored("n1", tally.merged, true);
  assert.ok(tally.isEnough());
});

test("a later, newer answer puts the earlier ones behind again", () => {
  const tally = new ReadTally(lattice, [group(2, "n1 n2 n3")]);
  for (const node of ["n1", "n2"]) tally.onResponded(node, written(5), true);
  tally.onResponded("n3", written(9), true);
  assert.deepEqual(tally.behind(), ["n1", "n2"]);
  assert.ok(!tally.isEnough());
});

test("the answer of a rebuilding owner is merged and repaired, but never counts", () => {
  const tally = new ReadTally(lattice, [group(2, "n1 n2 n3")]);
  tally.onResponded("n1", undefined, false);
  tally.onResponded("n2", written(5), true);
  assert.equal(tally.received, 1);
  assert.deepEqual(tally.behind(), ["n1"]);
  tally.onStored("n1", written(5), false);
  assert.ok(!tally.isEnough());
  tally.onResponded("n3", written(5), true);
  assert.ok(tally.isEnough());
});

test("an acknowledged repair is no answer, even if the owner has become ready since", () => {
  // n1 became ready between its response and its acknowledgement. By now it may have more than it reported.
  const tally = new ReadTally(lattice, [group(2, "n1 n2 n3")]);
  tally.onResponded("n1", undefined, false);
  tally.onResponded("n2", written(5), true);
  tally.onStored("n1", written(5), true);
  assert.ok(!tally.isEnough());
  tally.onResponded("n3", written(7), true);
  assert.equal(register.lastStamp(tally.merged as Register)?.timeUs, 7);
});

test("every group needs its own answers", () => {
  const tally = new ReadTally(lattice, [group(2, "a1 a2 a3"), group(2, "b1 b2 b3")]);
  for (const node of ["a1", "a2", "a3", "b1"]) tally.onResponded(node, written(5), true);
  assert.ok(!tally.isEnough());
  assert.equal(tally.received, 3);
  tally.onResponded("b2", written(5), true);
  assert.ok(tally.isEnough());
});

test("a write counts the acknowledgements of ready owners, and notices when the level cannot be met any more", () => {
  const tally = new WriteTally([group(2, "n1 n2 n3")], false);
  tally.onAcknowledged("n1");
  assert.ok(!tally.isEnough() && tally.canBeEnough());
  tally.onRefused("n2");
  assert.ok(tally.canBeEnough());
  tally.onRefused("n3");
  assert.ok(!tally.canBeEnough());
  tally.onAcknowledged("n9");
  assert.equal(tally.received, 1);
});

for (const needed of [1, 2, 3]) {
  test(`a hint never counts toward ${needed} of three owners`, () => {
    const tally = new WriteTally([group(needed, "n1 n2 n3")], false);
    for (let hints = 0; hints < 3; hints++) {
      tally.onHintAsked();
      tally.onHint(true);
    }
    tally.onStoredNotReady();
    assert.ok(!tally.isEnough());
    assert.equal(tally.received, 0);
    for (const node of ["n1", "n2", "n3"].slice(0, needed)) {
      assert.ok(!tally.isEnough());
      tally.onAcknowledged(node);
    }
    assert.ok(tally.isEnough());
  });
}

test("a pending hint does not help a level that too many owners have refused", () => {
  const tally = new WriteTally([group(2, "n1 n2 n3")], false);
  tally.onHintAsked();
  for (const node of ["n1", "n2"]) tally.onRefused(node);
  assert.ok(!tally.canBeEnough());
});

/** Events of a write at ANY, and the result: `enough`, still possible (`open`), or impossible (`lost`). */
const ANY_TABLE: readonly (readonly [events: string, expected: "enough" | "open" | "lost"])[] = [
  ["", "open"],
  ["ack n2", "enough"],
  ["asked", "open"],
  ["asked kept", "enough"],
  ["asked refused", "open"],
  ["held", "enough"],
  ["no n1, no n2", "open"],
  ["no n1, no n2, no n3", "lost"],
  ["asked, no n1, no n2, no n3", "open"],
  ["asked, no n1, no n2, no n3, refused", "lost"],
  ["asked, no n1, no n2, no n3, kept", "enough"],
  ["asked, asked, refused, no n1, no n2, no n3", "open"],
];

for (const [events, expected] of ANY_TABLE) {
  test(`ANY after [${events}] is ${expected}`, () => {
    const tally = new WriteTally([group(1, "n1 n2 n3")], true);
    for (const word of events.replaceAll(",", "").split(/(?<!no|ack) /)) {
      const [event, node = ""] = word.split(" ");
      if (event === "ack") tally.onAcknowledged(node);
      if (event === "no") tally.onRefused(node);
      if (event === "asked") tally.onHintAsked();
      if (event === "kept" || event === "refused") tally.onHint(event === "kept");
      if (event === "held") tally.onStoredNotReady();
    }
    assert.equal(tally.isEnough() ? "enough" : tally.canBeEnough() ? "open" : "lost", expected);
  });
}

test("the tally agrees with a slow and simple count, after any sequence of answers", async () => {
  const nodes = ["n1", "n2", "n3", "n4", "n5"];
  const response = fc.tuple(fc.constantFrom(...nodes), fc.nat({ max: 3 }), fc.boolean());
  await fc.assert(
    fc.property(fc.array(response, { maxLength: 12 }), fc.integer({ min: 1, max: 5 }), (responses, needed) => {
      const tally = new ReadTally(lattice, [group(needed, nodes.join(" "))]);
      const newest = new Map<string, number>();
      const ready = new Map<string, boolean>();
      for (const [node, timeUs, isReady] of responses) {
        tally.onResponded(node, written(timeUs), isReady);
        newest.set(node, Math.max(timeUs, newest.get(node) ?? 0));
        ready.set(node, isReady);
      }
      const top = Math.max(0, ...newest.values());
      const holders = [...newest].filter(([node, timeUs]) => ready.get(node) && timeUs === top);
      assert.equal(tally.isEnough(), holders.length >= needed);
      assert.deepEqual(
        tally.behind().sort(),
        [...newest]
          .filter(([, timeUs]) => timeUs < top)
          .map(([node]) => node)
          .sort(),
      );
      assert.equal(register.lastStamp(tally.merged as Register)?.timeUs ?? 0, top);
    }),
    { numRuns: 2000 },
  );
});
