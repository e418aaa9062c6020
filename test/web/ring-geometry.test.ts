/** The geometry of the ring's drawing, which must agree with the layout of the nodes. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { partitionOf } from "../../src/core/ring/layout.js";
import { tokenOf } from "../../src/util/hash.js";
import {
  arcsOf,
  INNER_RADIUS,
  nodesIn,
  OUTER_RADIUS,
  partitionsAround,
  pathOf,
  pointAt,
  tracksOf,
  turnOfToken,
} from "../../src/web/parts/ring-geometry.js";

const ids = (count: number) => Array.from({ length: count }, (_, index) => `n${index + 1}`);

test("a token is drawn within the partition that the nodes compute for it", () => {
  const hashed = ids(200).map((key) => tokenOf(Buffer.from(key)));
  for (const token of [-(2n ** 63n), -1n, 0n, 2n ** 63n - 1n, ...hashed]) {
    for (const partitions of [1, 64, 1024, 65_536]) {
      assert.equal(Math.floor(turnOfToken(String(token)) * partitions), partitionOf(partitions, token));
    }
  }
});

test("the ring begins at the top, and runs clockwise", () => {
  const points = [0, 0.25, 0.5, 0.75].map((turn) => pointAt(turn, 10).join());
  assert.deepEqual(points, ["0,-10", "10,0", "0,10", "-10,0"]);
});

test("the nodes of all tables are listed once, in the order of their numbers", () => {
  assert.deepEqual(nodesIn([["n10", "n2"], ["n2"]], [["n1"]]), ["n1", "n2", "n10"]);
});

test("the tracks fill the ring without overlapping, and the preferred nodes have names", () => {
  for (const count of [1, 3, 7, 8, 25, 100]) {
    for (const preferred of [[], ["n1", "n1", "gone"], ids(count)]) {
      const tracks = tracksOf(ids(count), preferred);
      let edge = OUTER_RADIUS;
      for (const { radius, width } of tracks) {
        assert.ok(width > 0 && Math.abs(radius + width / 2 - edge) < 1e-6, `${count} nodes`);
        edge -= width;
      }
      assert.ok(Math.abs(edge - INNER_RADIUS) < 1e-6, `${count} nodes`);
    }
  }
  const named = (count: number) =>
    tracksOf(ids(count), ["n20", "n3"]).flatMap((track) => (track.isNamed ? track.node : []));
  assert.deepEqual([named(5), named(25)], [ids(5), ["n3", "n20"]]);
});

test("neighbouring partitions make one arc, and a very fine ring is sampled", () => {
  const arcs = (partitions: number, included: readonly number[]) =>
    arcsOf(partitions, (partition) => included.includes(partition)).join(" ");
  assert.equal(arcs(8, [0, 1, 4, 7]), "0,0.25 0.5,0.625 0.875,1");
  assert.equal(arcs(8, []), "");
  assert.equal(arcs(1, [0]), "0,1");
  assert.equal(arcs(4096, [1, 2048]), `0.5,${513 / 1024}`);
});

test("a whole circle is drawn in two halves", () => {
  assert.equal(pathOf([[0, 0.25]], 10), "M0 -10A10 10 0 0 1 10 0");
  assert.equal(pathOf([[0, 1]], 10), "M0 -10A10 10 0 0 1 0 10A10 10 0 0 1 0 -10");
});

test("the rows around a partition go on across the top of the ring, and none comes twice", () => {
  assert.deepEqual(partitionsAround(0, 64, 5), [62, 63, 0, 1, 2]);
  assert.deepEqual(partitionsAround(63, 64, 5), [61, 62, 63, 0, 1]);
  assert.deepEqual([partitionsAround(1, 2, 5), partitionsAround(0, 1, 5)], [[0, 1], [0]]);
});
