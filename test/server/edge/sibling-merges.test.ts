/** The expiry of merged siblings. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { ReadOutcome } from "../../../src/core/coordinator/requests.js";
import { mergeSiblings } from "../../../src/server/edge/sibling-merges.js";

const ADDRESS = { bucket: "codes", key: new Uint8Array(1) };
const CONTENT = { contentType: "text/plain", value: new Uint8Array(1) };

function found(...expiries: (number | undefined)[]): ReadOutcome {
  return { ok: true, view: { contents: expiries.map((expiresAtMs) => ({ ...CONTENT, expiresAtMs })) } } as never;
}

test("a merged value expires with the last of its siblings", () => {
  const ends: unknown[] = [];
  for (const outcome of [found(7, 3), found(7, undefined)]) {
    mergeSiblings({ merge: (_bucket, _key, _contents, done) => done(CONTENT) }, ADDRESS, outcome, (merged) =>
      ends.push(merged.ok && merged.view.contents[0]?.expiresAtMs),
    );
  }
  assert.deepEqual(ends, [7, undefined]);
});
