/** Power losses and flipped bits of one store; `npm run torture -- --cuts N --flips N` has more. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { cutStore } from "../../cluster/torture/store-cuts.js";
import { rotStore } from "../../cluster/torture/store-rot.js";
import { SEED } from "../../seed.js";
import { FORMATS } from "./storage-real.js";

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
