/** How a store that may have forgotten promises takes part in agreements again. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import { AGREED_BUCKET } from "../../../src/sim/cells.js";
import { SimCluster } from "../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../src/util/bytes.js";
import { put } from "../feed/feed-cluster.js";

test("an old copy asks the other owners without a pause between them, however many they are", () => {
  const cluster = new SimCluster({ seed: 1, nodes: 8, partitions: 32, types: [AGREED_BUCKET] });
  cluster.startAll(5000);
  const write = { bucket: AGREED_BUCKET, op: put("1"), context: EMPTY_CONTEXT, timeoutMs: 2000 };
  for (const key of "abcdefghijklmnop") {
    assert.ok(cluster.write("n1", { ...write, key: utf8(key), level: "QUORUM" }).ok);
  }
  cluster.crash("n2");
  cluster.disk("n2").copy();
  cluster.disk("n2").restore("files");
  cluster.start("n2");
  cluster.runUntil(() => cluster.member("n2").waitsFor()?.endsWith("it asks the other replicas in 1 s") === true);
  cluster.run(2500);
  assert.equal(cluster.member("n2").waitsFor(), undefined);
});
