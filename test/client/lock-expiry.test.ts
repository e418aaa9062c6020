/** Locks in a bucket whose values expire, on a real node. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { eventually } from "../eventually.js";
import { startOneNode } from "../one-node.js";

test("a lock outlives the ttl of its bucket, also after a renewal", async (context) => {
  const node = await startOneNode("buckets: { jobs: { writes: agreed, ttl: 20ms } }");
  context.after(() => node.stop());
  const jobs = node.db.bucket("jobs");
  const held = await jobs.lock("leader", { ttl: "1h" });
  for (let renewals = 0; renewals < 2; renewals++) {
    await jobs.put("later", 1);
    await eventually(
      () => jobs.get("later"),
      ({ found }) => !found,
    );
    await assert.rejects(jobs.lock("leader", { ttl: "1h", waitMs: 0 }), { code: "locked" });
    await held.renew();
  }
  await held.release();
});

test("the key of a lock never expires, although its client does not know of the bucket's ttl", async (context) => {
  const node = await startOneNode("buckets: { jobs: { writes: agreed } }");
  context.after(() => node.stop());
  const jobs = node.db.bucket("jobs");
  const held = await jobs.lock("leader", { ttl: "1h" });
  assert.equal((await fetch(`${node.url}/v1/settings/jobs?ttl=1m`, { method: "PUT" })).status, 200);
  await held.renew();
  const { found, expiresAt } = await jobs.get("leader");
  assert.deepEqual([found, expiresAt], [true, undefined]);
  await held.release();
});

test("timeoutMs limits the wait for a lock, unless waitMs is given", async (context) => {
  const node = await startOneNode("buckets: { jobs: { writes: agreed } }");
  context.after(() => node.stop());
  const jobs = node.db.bucket("jobs");
  await using _held = await jobs.lock("busy", { ttl: "1h" });
  const options = { ttl: "1h", timeoutMs: 20, signal: AbortSignal.timeout(20_000) };
  await assert.rejects(jobs.lock("busy", options), { code: "locked", message: /within 20 ms/ });
  await assert.rejects(jobs.lock("busy", { ...options, waitMs: 40 }), { code: "locked", message: /within 40 ms/ });
});
