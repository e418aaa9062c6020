/** Batches of large maps, whose decoded fields together would not fit into the node's heap. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { startCluster } from "../patient-cluster.js";

const FIELDS = Object.fromEntries(Array.from({ length: 10_000 }, (_, index) => [`f${index}`, 1]));

interface Result {
  readonly status: number;
  readonly op?: string;
}

test("a node with a small heap reads and changes many large maps in one batch", async (context) => {
  const flags = process.env.MURMUR_TEST_NODE_FLAGS ?? "";
  process.env.MURMUR_TEST_NODE_FLAGS = `${flags} --max-old-space-size=160`.trim();
  const buckets = { lasting: { type: "map" }, expiring: { type: "map", ttl: "1h" } } as const;
  const cluster = await startCluster({ nodes: 1, buckets }).finally(() => {
    process.env.MURMUR_TEST_NODE_FLAGS = flags;
  });
  context.after(() => cluster.stop());
  const batch = async (items: object): Promise<Result[]> => {
    const body = JSON.stringify({ timeoutMs: 30_000, ...items });
    const headers = { "content-type": "application/json" };
    const response = await fetch(`${cluster.urls[0]}/v1/batch`, { method: "POST", headers, body });
    return ((await response.json()) as { results: Result[] }).results;
  };

  for (const bucket of Object.keys(buckets)) {
    const keys = Array.from({ length: 60 }, (_, index) => ({ bucket, key: `k${index}` }));
    for (const key of keys) await batch({ writes: [{ ...key, op: { set: FIELDS } }], return: "minimal" });
    for (const items of [
      { reads: keys },
      { writes: keys.map((key) => ({ ...key, op: { counters: { visits: 1 } } })) },
    ]) {
      const statuses = (await batch(items)).map(({ status }) => status);
      assert.deepEqual(statuses, Array(keys.length).fill(200));
    }
    const [copy] = await batch({ reads: keys.slice(0, 1), details: true });
    assert.deepEqual(JSON.parse(copy?.op as string), { set: FIELDS, counters: { visits: 1 } });
  }
});
