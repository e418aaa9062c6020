/** Two minutes of every kind of fault on real processes; see CONTRIBUTING.md. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { textOf } from "./torture/report.js";
import { cutStore } from "./torture/store-cuts.js";
import { rotStore } from "./torture/store-rot.js";
import { torture } from "./torture/torture.js";

test("five nodes lose no acknowledged write in two minutes of faults", async () => {
  const said: string[] = [];
  const seed = Date.now() % 2 ** 31;
  const report = await torture({ minutes: 2, nodes: 5, seed, say: (sentence) => said.push(sentence) });
  assert.ok(report.ok, `${said.join("\n")}\n${textOf(report)}`);
  assert.ok(report.operations.safe > 100, textOf(report));
});

test("a single node loses no acknowledged write in fifteen power losses", async () => {
  const seed = Date.now() % 2 ** 31;
  const { violations, acknowledged } = await cutStore(15, seed);
  assert.deepEqual(violations, [], `seed ${seed}`);
  assert.ok(acknowledged > 0);
});

test("no row is read wrong after any of a thousand flipped bits", async () => {
  const seed = Date.now() % 2 ** 31;
  const { wrong, damaged } = await rotStore(1000, seed);
  assert.equal(wrong, 0, `seed ${seed}`);
  assert.ok(damaged > 0);
});
