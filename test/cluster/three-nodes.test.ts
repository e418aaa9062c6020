/** The leaderless store on three real processes. It is the one such cluster that a plain `npm test` starts. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { ReplicasReport } from "../../src/api/reports/reports.js";
import { MurmurClient } from "../../src/client/client.js";
import { eventually } from "../eventually.js";
import { startCluster } from "../patient-cluster.js";

test("writes go on without a node, which catches up, and concurrent ones are kept as siblings", async (t) => {
  const cluster = await startCluster({ nodes: 3, buckets: { carts: { type: "siblings" } } });
  const db = new MurmurClient({ nodes: cluster.urls, timeoutMs: 30_000 });
  const other = new MurmurClient({ nodes: cluster.urls, timeoutMs: 30_000 });
  t.after(async () => {
    await Promise.all([db.close(), other.close()]);
    await cluster.stop();
  });
  const users = db.bucket("users");
  await users.put("ada", "first", { consistency: "ALL" });

  await cluster.kill("n3");
  await users.put("ada", "second", { consistency: "QUORUM" });
  assert.equal((await users.get("ada", { consistency: "QUORUM" })).value, "second");
  await assert.rejects(users.get("ada", { consistency: "ALL", timeoutMs: 500 }), { code: /^(unavailable|timeout)$/ });

  await db.bucket("carts").put("ada", "tea", { consistency: "QUORUM" });
  await other.bucket("carts").put("ada", "milk", { consistency: "QUORUM" });
  await cluster.start("n3");
  // This report repairs nothing, so the node catches up by hints or anti-entropy.
  for (const bucket of ["users", "carts"]) {
    await eventually(
      async () => (await (await fetch(`${cluster.urls[0]}/v1/replicas/${bucket}/ada`)).json()) as ReplicasReport,
      ({ replicas }) => replicas.every(({ state, rebuilding }) => state === "same" && !rebuilding),
    );
  }

  // Only the node that has missed those writes is left to answer.
  await cluster.kill("n1");
  await cluster.kill("n2");
  assert.equal((await users.get("ada", { consistency: "ONE" })).value, "second");
  const { values } = await db.bucket("carts").get("ada", { consistency: "ONE" });
  assert.deepEqual(values.toSorted(), ["milk", "tea"]);
});
