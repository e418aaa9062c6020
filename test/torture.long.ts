/** A minute of every kind of fault on real processes; see CONTRIBUTING.md. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { SEED } from "./seed.js";
import { textOf } from "./torture/report.js";
import { cutStore } from "./torture/store-cuts.js";
import { rotStore } from "./torture/store-rot.js";
import { torture } from "./torture/torture.js";

test("five nodes lose no acknowledged write in a minute of faults", async () => {
  const said: string[] = [];
  const report = await torture({ minutes: 1, nodes: 5, seed: SEED, say: (sentence) => said.push(sentence) });
  assert.ok(report.ok, `${said.join("\n")}\n${textOf(report)}`);
  assert.ok(report.operations.safe > 100, textOf(report));
});

test("a single node loses no acknowledged write in fifteen power losses", async () => {
  const { violations, acknowledged } = await cutStore(15, SEED);
  assert.deepEqual(violations, [], `seed ${SEED}`);
  assert.ok(acknowledged > 0);
});

test("no row is read wrong after any of a thousand flipped bits", async () => {
  const { wrong, damaged } = await rotStore(1000, SEED);
  assert.equal(wrong, 0, `seed ${SEED}`);
  assert.ok(damaged > 0);
});
