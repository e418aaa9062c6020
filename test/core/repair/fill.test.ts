/** An empty disk is filled from several peers at once. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { Priority } from "../../../src/core/jobs/throttle.js";
import type { NodeDeps } from "../../../src/core/node/wiring.js";
import { whyDiverged } from "../../../src/sim/invariants.js";
import type { SimCluster } from "../../../src/sim/sim-cluster.js";
import { clusterOf, putOf, recordCountOf, writeMany } from "../replica/tombstone-cluster.js";

const PAGE_RECORDS = 8;
const ROUND_TRIP_MS = 10;

/** A cluster whose n2 has just started with an empty disk, and the number of records that it had. */
function wiped(nodes: number): { cluster: SimCluster; records: number } {
  const limits = { syncBatchRowsMax: PAGE_RECORDS, syncFetchRowsMin: 1, writeAgeMsMax: 60_000 };
  const cluster = clusterOf({ seed: 1, nodes, partitions: 16, limits });
  for (let batch = 0; batch < nodes; batch++) writeMany(cluster, `batch ${batch}`, 300, putOf("value"));
  cluster.run(500);
  const records = recordCountOf(cluster, "n2");
  cluster.network.distanceMs = () => ROUND_TRIP_MS / 2;
  cluster.crash("n2");
  cluster.wipe("n2");
  cluster.start("n2");
  return { cluster, records };
}

function awaitReady(cluster: SimCluster): void {
  cluster.runUntil(() => cluster.member("n2").waitsFor() === undefined, 20_000);
}

function movedRecords(cluster: SimCluster): number {
  return cluster.ids.reduce((sum, id) => sum + cluster.meter(id).sum("murmur_sync_rows_total"), 0);
}

test("a disk is filled in less time than one peer after the other would need, and each row comes once", () => {
  const { cluster, records } = wiped(6);
  const beganMs = cluster.clock.nowMs();
  awaitReady(cluster);
  const roundTrips = (cluster.clock.nowMs() - beganMs) / ROUND_TRIP_MS;
  assert.ok(
    roundTrips < (0.6 * records) / PAGE_RECORDS,
    `${roundTrips} round trips for ${records / PAGE_RECORDS} pages`,
  );
  assert.deepEqual([recordCountOf(cluster, "n2"), movedRecords(cluster)], [records, records]);
});

test("while the node's throttle gives no turn, it takes the rows of only one peer", (context) => {
  const { cluster, records } = wiped(3);
  const held: (() => void)[] = [];
  const { throttle } = (cluster.member("n2") as unknown as { deps: NodeDeps }).deps.background.jobs;
  const soon = throttle.soon.bind(throttle);
  const mocked = context.mock.method(throttle, "soon", (step: () => void, priority?: Priority) => {
    if (priority === "urgent") return soon(step, priority);
    held.push(step);
    return () => {};
  });
  cluster.run(3000);
  assert.ok(
    recordCountOf(cluster, "n2") > 0 && recordCountOf(cluster, "n2") < 0.6 * records,
    `${recordCountOf(cluster, "n2")} of ${records}`,
  );
  mocked.mock.restore();
  for (const step of held) throttle.soon(step);
  awaitReady(cluster);
  assert.equal(recordCountOf(cluster, "n2"), records);
});

test("the share of a source that dies is fetched from another", () => {
  const { cluster, records } = wiped(6);
  cluster.runUntil(() => movedRecords(cluster) > records / 4);
  cluster.crash("n1");
  cluster.run(8000);
  assert.equal(recordCountOf(cluster, "n2"), records);
  assert.ok(movedRecords(cluster) <= records + PAGE_RECORDS, `${movedRecords(cluster)} for ${records}`);
  cluster.start("n1");
  awaitReady(cluster);
  cluster.run(1000);
  assert.equal(whyDiverged(cluster), undefined);
});
