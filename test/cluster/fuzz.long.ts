/** A small part of what `npm run fuzz` sends; see docs/internals/testing.md. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { SEED } from "../seed.js";
import { fuzz } from "./torture/fuzz.js";

test("garbage frames and garbage HTTP harm neither the node nor its other clients", async () => {
  const report = await fuzz({ frames: 30_000, requests: 2000, seed: SEED, say: () => {} });
  assert.deepEqual(report.complaints, [], `seed ${SEED}`);
  assert.ok(report.frames >= 30_000 && report.goodAnswers > 0);
});
