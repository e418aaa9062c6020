/** When `murmur up` has a playground. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { playgroundPort } from "../../src/cli/playground/open.js";
import type { ClusterConfig } from "../../src/core/config/cluster.js";

const OPEN = { security: {} } as ClusterConfig;
const WITH_TOKENS = { security: { tokensFile: "tokens" } } as ClusterConfig;

test("people get a playground, and programs only if they ask for it", () => {
  assert.equal(playgroundPort({}, OPEN), 8100);
  assert.equal(playgroundPort({ playground: false }, OPEN), undefined);
  assert.equal(playgroundPort({ json: true }, OPEN), undefined);
  assert.equal(playgroundPort({ json: true, playground: "0" }, OPEN), 0);
  for (const playground of ["", "-1", "65536", "80x"]) {
    assert.throws(() => playgroundPort({ playground }, OPEN), /--playground: expected a port/);
  }
});

test("a cluster with tokens has no playground", () => {
  assert.equal(playgroundPort({}, WITH_TOKENS), undefined);
  assert.throws(() => playgroundPort({ playground: "8100" }, WITH_TOKENS), /a cluster with tokens has none/);
});
