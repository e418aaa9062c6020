import assert from "node:assert/strict";
import { test } from "node:test";
import type { View } from "../../src/testing/node-messages.js";
import { lackingViews } from "../../src/testing/test-cluster.js";

const UP: Omit<View, "node"> = { state: "up", rebuilding: 0 };
const BEHIND: Omit<View, "node"> = { state: "up", rebuilding: 3 };
const DOWN: Omit<View, "node"> = { state: "down" };

/** The views of n1, n2, …: one row for each node, with one entry for each node that it sees. */
function viewsOf(...rows: readonly (readonly Omit<View, "node">[])[]): Map<string, View[]> {
  const named = (seen: readonly Omit<View, "node">[]) =>
    seen.map((view, index) => ({ node: `n${index + 1}`, ...view }));
  return new Map(rows.map((seen, index) => [`n${index + 1}`, named(seen)]));
}

const all = () => true;

test("a cluster is stable when all nodes that can reach each other see each other", () => {
  assert.deepEqual(lackingViews(viewsOf([UP, UP], [UP, UP]), all, true), []);
  assert.deepEqual(lackingViews(viewsOf([UP, DOWN], [UP, UP]), all, false), ["n1 does not see n2"]);
  assert.deepEqual(lackingViews(viewsOf([], [UP, UP]), all, false), ["n1 does not see n1", "n1 does not see n2"]);
});

test("nodes that cannot reach each other need not see each other", () => {
  const hear = (one: string, other: string) => one === other || (one !== "n3" && other !== "n3");
  assert.deepEqual(lackingViews(viewsOf([UP, UP, DOWN], [UP, UP, DOWN], [DOWN, DOWN, UP]), hear, false), []);
});

test("nodes that were not asked are ignored", () => {
  assert.deepEqual(lackingViews(viewsOf([UP, DOWN]), all, false), []);
});

test("all nodes must be ready only if the cluster has no faults", () => {
  const views = viewsOf([UP, BEHIND], [UP, { state: "up" }]);
  assert.deepEqual(lackingViews(views, all, false), []);
  assert.deepEqual(lackingViews(views, all, true), ["n1 does not see n2 as ready", "n2 does not see n2 as ready"]);
});

test("a node that is up must have replied to the pings from before the end of the fault", () => {
  const views = viewsOf([UP, { ...UP, unansweredMs: 900 }], [{ ...UP, unansweredMs: 5 }, UP]);
  assert.deepEqual(lackingViews(views, all, true, 20), ["n2 has not answered n1 yet"]);
});
