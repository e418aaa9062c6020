/** What a put with `ttl=keep` makes of its read beside the previous release, and the expiry of merged siblings, on a fake node. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { failureBeforeSending, type ReadOutcome, type ReadRequest } from "../../../src/core/coordinator/requests.js";
import type { Edge } from "../../../src/server/edge/edge.js";
import { keepExpiries } from "../../../src/server/edge/kept-expiry.js";
import { mergeSiblings } from "../../../src/server/edge/sibling-merges.js";

const ADDRESS = { bucket: "codes", key: new Uint8Array(1) };
const CONTENT = { contentType: "text/plain", value: new Uint8Array(1) };

function found(...expiries: (number | undefined)[]): ReadOutcome {
  return { ok: true, view: { contents: expiries.map((expiresAtMs) => ({ ...CONTENT, expiresAtMs })) } } as never;
}

/** The expiry that is written, or else the kind of the failure. The ttl of the bucket would end at 99. */
function kept(answer: (request: ReadRequest) => ReadOutcome): unknown[] {
  const read: Edge["reads"]["read"] = (request, done) => done(answer(request));
  const edge = { bucket: () => ({}), reads: { read }, node: { clusterVersion: { isCurrent: false } } } as never;
  const writes = [
    { ...ADDRESS, op: { kind: "put", ...CONTENT, expiresAtMs: 99 }, condition: { kind: "versions", versions: [] } },
  ] as const;
  const ends: unknown[] = [];
  keepExpiries(
    edge,
    { writes, keeping: writes, timeoutMs: 1000 },
    ({ failure }) => ends.push(failure.kind),
    ([write]) => ends.push(write?.op.expiresAtMs),
  );
  return ends;
}

test("keep does not take the expiry of a replica that is behind", () => {
  assert.deepEqual(
    kept(({ level }) => found(level === "QUORUM" ? 7 : 3)),
    [7],
  );
});

test("keep leaves a permanent value so, whatever the ttl of its bucket", () => {
  assert.deepEqual(
    kept(() => found(undefined)),
    [undefined],
  );
});

test("keep writes nothing if the expiry cannot be read", () => {
  assert.deepEqual(
    kept(() => ({ ok: false, failure: failureBeforeSending("unavailable", "QUORUM", "") })),
    ["unavailable"],
  );
});

test("a merged value expires with the last of its siblings", () => {
  const ends: unknown[] = [];
  for (const outcome of [found(7, 3), found(7, undefined)]) {
    mergeSiblings({ merge: (_bucket, _key, _contents, done) => done(CONTENT) }, ADDRESS, outcome, (merged) =>
      ends.push(merged.ok && merged.view.contents[0]?.expiresAtMs),
    );
  }
  assert.deepEqual(ends, [7, undefined]);
});
