/** What operators learn of a real replica that stalls or lags: a metric, and no false lost updates. */
import assert from "node:assert/strict";
import { after, test } from "node:test";
import type { ConflictsReport } from "../../src/api/reports/reports.js";
import { MurmurClient } from "../../src/client/client.js";
import { startCluster } from "../../src/testing/start-cluster.js";
import { eventually } from "../eventually.js";
import { PATIENCE_MS, PATIENT } from "../patience.js";
import { paced } from "../patient-cluster.js";

const cluster = await startCluster(paced({ nodes: 3 }, PATIENT));
const through = (id: string) =>
  new MurmurClient({ nodes: [cluster.node(id).url], onlyGivenNodes: true, timeoutMs: PATIENCE_MS });
const clients = [through("n1"), through("n2")] as const;
const users = (turn: number) => clients[turn % 2 === 0 ? 0 : 1].bucket("users");
after(async () => {
  await Promise.all(clients.map((db) => db.close()));
  await cluster.stop();
});

async function metric(id: string, series: string): Promise<number> {
  const lines = (await (await fetch(`${cluster.node(id).url}/metrics`)).text()).split("\n");
  return Number(lines.find((line) => line.startsWith(`${series} `))?.slice(series.length));
}

test("of the writes during a stall, only the one with an outdated context is a lost update", async () => {
  await Promise.all(clients.map((db) => db.ready()));
  await cluster.pause("n3");
  let { context } = await users(0).put("ada", 0);
  const outdated = context;
  for (let turn = 1; turn < 30; turn++) ({ context } = await users(turn).put("ada", turn, { context }));
  await users(0).put("ada", "stale", { context: outdated });
  await cluster.resume("n3");
  // The stalled replica responds to these after the earlier writes.
  for (const turn of [0, 1]) await users(turn).put(`after-${turn}`, 1, { consistency: "ALL" });

  const superseded = await Promise.all(["n1", "n2"].map((id) => metric(id, "murmur_superseded_writes_total")));
  assert.ok(
    superseded.some((count) => count > 0),
    "the replica has read the writes in another order",
  );
  const report = (await (await fetch(`${cluster.urls[0]}/v1/cluster/conflicts`)).json()) as ConflictsReport;
  assert.deepEqual(
    report.conflicts.map(({ kind }) => kind),
    ["stale"],
  );
});

test("a metric names a lagging replica, until it has recovered or was removed", async () => {
  let writes = 0;
  const untilLagging = (expected: number) =>
    eventually(async () => {
      await users(0).put(`key-${writes++}`, 1);
      return (await metric("n1", 'murmur_replica_lagging{peer="n3"}')) === expected;
    });
  await cluster.pause("n3");
  await untilLagging(1);
  await cluster.resume("n3");
  await untilLagging(0);

  await cluster.add();
  await cluster.pause("n3");
  await untilLagging(1);
  await cluster.kill("n3");
  await cluster.remove("n3");
  assert.equal(await metric("n1", 'murmur_replica_lagging{peer="n3"}'), 0);
});
