/** A real node that is killed in the middle of writes to all its partitions. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { eachOf, ProcessCluster } from "../process-cluster.js";

const KEYS = Array.from({ length: 1000 }, (_, index) => `key-${index}`);

test("after kill -9 a node reads no rows for its trees, which are right", async () => {
  const cluster = await ProcessCluster.create({ nodes: 1, partitions: 16 });
  try {
    await cluster.startAll();
    await eachOf(KEYS, 32, async (key) => assert.equal((await cluster.put("n1", "b", key, "first")).status, 204));
    // The stop saves the first trees, for which the test would have to wait otherwise.
    await cluster.kill("n1", "SIGTERM");
    await cluster.startAll();
    const writes = KEYS.map((key) => cluster.put("n1", "b", key, "second").catch(() => undefined));
    await writes[KEYS.length / 2];
    await cluster.kill("n1");
    await Promise.all(writes);
    await cluster.startAll();
    const metrics = String((await cluster.call("GET", "n1", "/metrics")).body);
    assert.match(metrics, /murmur_job_passes_total\{name="merkle-rebuild"\} 1/);
    assert.doesNotMatch(metrics, /murmur_job_records_total\{name="merkle-rebuild"\} [1-9]/);
    const check = await cluster.command(["repair", "--check"]);
    assert.equal(check.code, 0, check.out);
  } finally {
    await cluster.close();
  }
});
