/** The command `alter`, and what cluster files ask of it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { altered, declaredChanges, type FeatureChange } from "../../../src/core/cluster-log/alter.js";
import { type Declarations, NO_FEATURES } from "../../../src/core/config/bucket-features.js";
import type { BucketConfig } from "../../../src/core/config/cluster.js";
import type { Topology } from "../../../src/core/ring/topology.js";
import { SimCluster } from "../../../src/sim/sim-cluster.js";
import { founded, propose, settle } from "./logged-cluster.js";

const FEED_ON: FeatureChange = { kind: "feed-on", bucket: "orders" };
const FEED_OFF: FeatureChange = { kind: "feed-off", bucket: "orders" };
const CREATE: FeatureChange = { kind: "create-index", bucket: "orders", name: "byDay", fields: ["day"] };
const DROP: FeatureChange = { kind: "drop-index", bucket: "orders", name: "byDay" };
const FIRST = new SimCluster({ seed: 1 }).topology;

const fileWith = (orders: Pick<BucketConfig, "feed" | "indexes">): Declarations => new Map([["orders", orders]]);
const SILENT: Declarations = new Map();

/** The features of `orders` after the leader has seen these files. */
function ordersAfter(topology: Topology, ...files: Declarations[]) {
  const next = altered(topology, declaredChanges(topology.features ?? NO_FEATURES, files), 7);
  assert.deepEqual(declaredChanges(next.features ?? NO_FEATURES, files), [], "the files ask for nothing more");
  return next.features?.get("orders");
}

test("a feed or an index that is made again gets a number that none has had", () => {
  const { features } = altered(FIRST, [FEED_ON, CREATE, FEED_ON, CREATE, FEED_OFF, DROP, CREATE, FEED_ON], 7);
  const indexes = [{ name: "byDay", fields: ["day"], number: 3 }];
  assert.deepEqual(features?.get("orders"), { feed: { number: 4, sinceMs: 7 }, indexes });
  assert.equal(altered(FIRST, [FEED_ON, CREATE, FEED_OFF, DROP], 7).features?.size, 0);
});

test("features begin when all files declare them, and end when none does", () => {
  const file = fileWith({ feed: true, indexes: { byDay: ["day"] } });
  assert.equal(ordersAfter(FIRST, file, SILENT), undefined);
  const declared = altered(FIRST, declaredChanges(NO_FEATURES, [file, file]), 7);
  const before = declared.features?.get("orders");
  assert.deepEqual([before?.feed?.number, before?.indexes[0]?.number], [1, 2]);
  const other = fileWith({ feed: true, indexes: { byDay: ["-day"] } });
  assert.equal(ordersAfter(declared, SILENT, file), before);
  assert.equal(ordersAfter(declared, other, file), before);
  assert.equal(ordersAfter(declared, other, other)?.indexes[0]?.number, 3);
  assert.equal(ordersAfter(declared, SILENT, SILENT), undefined);
});

test("what a command has made outlasts silent files, and keeps its number when the files declare it", () => {
  const made = altered(FIRST, [FEED_ON, CREATE], 5);
  assert.equal(ordersAfter(made, SILENT), made.features?.get("orders"));
  assert.equal(ordersAfter(made, fileWith({ feed: false }))?.feed, undefined);
  assert.deepEqual(ordersAfter(made, fileWith({ feed: true, indexes: { byDay: ["day"] } })), {
    feed: { number: 1, sinceMs: 5, isDeclared: true },
    indexes: [{ name: "byDay", fields: ["day"], number: 2, isDeclared: true }],
  });
});

for (const nodes of [1, 3]) {
  test(`${nodes} new nodes get the declared feed, with and without the log, and have it at once after a restart`, () => {
    const options = { nodes, types: ["register"], bucket: { feed: true } };
    const withoutLog = new SimCluster({ seed: 1, ...options });
    withoutLog.startAll();
    for (const cluster of [founded(options), withoutLog]) {
      cluster.crash("n1");
      cluster.start("n1");
      for (const id of cluster.ids) assert.deepEqual([...cluster.member(id).features().keys()], ["register"]);
    }
  });
}

test("a feed is switched on while a member is down", () => {
  const cluster = new SimCluster({ seed: 1, hasLog: true, types: ["register"], bucket: { feed: true } });
  cluster.startAll();
  settle(cluster);
  cluster.crash("n3");
  cluster.run(15_000);
  assert.deepEqual(propose(cluster, "n1", { kind: "alter", changes: [FEED_ON] }), { kind: "done" });
  cluster.start("n3");
  settle(cluster);
  assert.deepEqual([...cluster.member("n3").features().keys()], ["register", "orders"]);
});
