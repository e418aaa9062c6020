/** A minute of every kind of fault on real processes; see CONTRIBUTING.md. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { FORMATS } from "./ports/storage-real.js";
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

test("a single node loses no acknowledged write in eight power losses, in each format", async () => {
  for (const format of FORMATS) {
    const { violations, acknowledged } = await cutStore(8, SEED, format);
    assert.deepEqual(violations, [], `seed ${SEED}, format ${format}`);
    assert.ok(acknowledged > 0);
  }
});

test("no row is read wrong after any of 500 flipped bits, in each format", async () => {
  for (const format of FORMATS) {
    const { wrong, damaged } = await rotStore(500, SEED, format);
    assert.equal(wrong, 0, `seed ${SEED}, format ${format}`);
    assert.ok(damaged > 0);
  }
});
