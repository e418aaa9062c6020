/** Reads of the cluster log that reach a leader before it has committed an entry of its term. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { SimCluster } from "../../../src/sim/sim-cluster.js";

test("a read that reaches a new leader is answered without being sent again", () => {
  const cluster = new SimCluster({
    seed: 1,
    nodes: 1,
    replication: 1,
    partitions: 1,
    hasLog: true,
    commitMs: 20,
    limits: { peerSilenceMsMax: 30_000 },
  });
  cluster.start("n1");
  const log = () => cluster.member("n1").clusterLog;
  for (let ms = 0; ms < 10_000 && log()?.leader === undefined; ms++) cluster.run(1);
  const responses: boolean[] = [];
  log()?.read((state) => responses.push(state !== undefined));
  cluster.run(1000);
  assert.deepEqual(responses, [true]);
});
