/** A client that knows the id of its cluster uses only the nodes that know it too. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { SimCluster } from "../../../src/sim/sim-cluster.js";
import { clusterLogOf } from "./logged-cluster.js";

for (const nodes of [3, 5]) {
  test(`an id that the founder has told outlives the founder, with ${nodes} nodes`, () => {
    const cluster = new SimCluster({ seed: 1, nodes, partitions: 8, hasLog: true, commitMs: 20 });
    const idAt = (node: string) => clusterLogOf(cluster, node).clusterId;
    for (const node of cluster.ids) cluster.start(node);
    for (let ms = 0; ms < 30_000 && idAt("n1") === undefined; ms++) cluster.run(1);
    const told = idAt("n1");
    assert.ok(told);
    assert.ok(cluster.ids.filter((node) => idAt(node) === told).length > nodes / 2);

    cluster.crash("n1");
    cluster.run(12_000);
    for (const node of cluster.ids.slice(1)) assert.equal(idAt(node), told);
  });
}
