/** The notes that released stores and backups have. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { SPACE } from "../../../src/core/replica/storage-keys.js";
import { noteKeyOf } from "../../../src/core/replica/store-notes.js";

test("a note has the key under which 0.11.0 has stored it", () => {
  for (const note of ["transactions", "drop"] as const)
    assert.deepEqual([...noteKeyOf(note)], [SPACE.self, ...Buffer.from(`\0\x08requires${note}`)]);
});
