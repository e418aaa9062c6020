/** When `murmur up` has a playground. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { NodeShown } from "../../src/cli/lessons/shown.js";
import { playgroundPort } from "../../src/cli/playground/open.js";
import { whyNoSpare } from "../../src/cli/playground/spare-replicas.js";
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

test("a race says when reads have no spare replica", () => {
  const table: [states: NodeShown["state"][], replicas: number, says: RegExp][] = [
    [["up", "up", "up"], 3, /^undefined$/],
    [["up", "down", "up", "up", "up"], 5, /^undefined$/],
    [["up", "down", "up"], 0, /^undefined$/],
    [
      ["up", "down", "up"],
      3,
      /needs 2 of N = 3 replicas, and n2 was not healthy. So no spare replica was left to ask,/,
    ],
    [["slow", "cut", "up", "up", "up"], 3, /n1 and n2 were not healthy.* for some keys/],
    [["up", "up"], 2, /needs 2 of N = 2 replicas, so there is no spare replica/],
  ];
  for (const [states, replicas, says] of table) {
    const nodes = states.map((state, index) => ({ id: `n${index + 1}`, state }));
    assert.match(String(whyNoSpare(nodes, replicas)), says);
  }
});
