import assert from "node:assert/strict";
import { test } from "node:test";
import { distanceMsBetween } from "../../src/util/distances.js";

test("a distance applies in both directions, unless the way back has its own", () => {
  const table = { us: { eu: 35, ap: 70 }, ap: { us: 90 } };
  const pairs = ["us eu", "eu us", "us ap", "ap us", "eu eu", "eu ap", "us constructor"].map((pair) => pair.split(" "));
  assert.deepEqual(
    pairs.map(([from = "", to = ""]) => distanceMsBetween(table, from, to)),
    [35, 35, 70, 90, 0, undefined, undefined],
  );
  assert.deepEqual([distanceMsBetween(5, "us", "eu"), distanceMsBetween(5, "us", "us")], [5, 0]);
});
