/** The usual spellings of durations, percentiles, levels and versions, in each place that takes such a value. */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { ttlOf } from "../../src/client/checks/arguments.js";
import { parseClusterFile } from "../../src/cluster-file/cluster-file.js";
import { durationText } from "../../src/util/text.js";
import { murmur } from "../cli/harness.js";
import { type OneNode, startOneNode } from "../one-node.js";

const STOCK = "buckets: { stock: { writes: agreed, ttl: 30d, consistency: { write: LOCAL_QUORUM } } }";
const TEA = { bucket: "stock", key: "tea" };

test("a ttl in milliseconds is sent as a whole number", () => {
  assert.deepEqual(
    [60_000.5, 0.2, "30d"].map((ttl) => ttlOf(ttl)),
    ["60001ms", "1ms", "30d"],
  );
  assert.equal(durationText(86_400_000), "24h");
});

test("an agreed bucket of a file takes LOCAL_QUORUM only if it lies in one datacenter", () => {
  const nodes = [1, 2].map((n) => `{ id: n${n}, datacenter: dc${n}, host: 127.0.0.1, http: 810${n}, peer: 710${n} }`);
  const isRefused = (replication: string) =>
    Array.isArray(
      parseClusterFile(`cluster: c\nnodes: [${nodes}]\nreplication: ${replication}\n${STOCK}`, "cluster.yaml"),
    );
  assert.deepEqual(["{ dc1: 1 }", "{ dc1: 1, dc2: 1 }", "2"].map(isRefused), [false, true, true]);
});

describe("spellings on a node", () => {
  let node: OneNode;
  let tea: string;
  before(async () => {
    node = await startOneNode(`hedge: { after: "max(p99.9,1.5ms)" }\n${STOCK}`);
    tea = `${node.url}/v1/buckets/stock/keys/tea`;
  });
  after(() => node.stop());

  async function post(route: string, body: object): Promise<{ detail: string; results?: { status: number }[] }> {
    const sent = { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify(body) };
    return JSON.parse(await (await fetch(`${node.url}/v1/${route}`, sent)).text());
  }
  const statusOf = async (route: string, body: object) => (await post(route, body)).results?.[0]?.status;
  const run = async (...words: string[]) => (await murmur([...words, "--node", node.url, "--timeout", "0.4m"])).code;

  test("durations, percentiles and LOCAL_QUORUM", async () => {
    const stock = node.db.bucket("stock", { consistency: "LOCAL_QUORUM" });
    assert.equal((await node.db.describeBucket("stock")).ttlMs, 30 * 86_400_000);
    for (const ttl of ["30d", 600_000.5]) {
      await stock.update("tea", () => 1, { ttl });
      assert.ok((await node.db.batch({ writes: [{ ...TEA, value: 1, ttl }] })).writes[0]?.ok);
      assert.ok((await node.db.transact({ writes: [{ ...TEA, value: 1, ttl }] })).ok);
    }
    assert.equal(await run("put", "stock", "tea", "1", "--ttl", "1.5d", "--consistency", "LOCAL_QUORUM"), 0);
    for (const hedge of ["p99.9", "1.5ms"]) {
      assert.ok((await stock.get("tea", { hedge })).found);
      assert.equal(await run("get", "stock", "tea", "--hedge", hedge), 0);
    }
  });

  test("consistency is the level of a batch's reads and writes", async () => {
    const reads = [{ bucket: "users", key: "ada" }];
    const writes = [{ ...reads[0], value: "MQ==" }];
    assert.equal(await statusOf("batch", { writes, consistency: "ANY" }), 204);
    assert.equal(await statusOf("batch", { reads, consistency: "all", r: "ALL" }), 200);
    for (const items of [{ reads }, { writes }]) {
      assert.match(JSON.stringify(await post("batch", { ...items, consistency: "TWO" })), /TWO needs 2 replicas/);
    }
    assert.match((await post("batch", { writes, consistency: "ALL", w: "ONE" })).detail, /is ALL, and w is ONE/);
    assert.match((await post("batch", { reads: [], consistency: "QORUM" })).detail, /^consistency takes/);
  });

  test("an ETag is a version until the key changes", async () => {
    const stock = node.db.bucket("stock");
    const writers: ((etag: string) => Promise<boolean>)[] = [
      async (version) => (await stock.compareAndSet("tea", 1, { version })).ok,
      async (version) => (await node.db.transact({ writes: [{ ...TEA, value: 1, version }] })).ok,
      async (ifVersion) => (await statusOf("batch", { writes: [{ ...TEA, value: "", ifVersion }] })) === 204,
      async (ifVersion) => (await statusOf("transaction", { writes: [{ ...TEA, value: "", ifVersion }] })) === 204,
      async (etag) => (await run("put", "stock", "tea", "1", "--if-version", etag)) === 0,
    ];
    const { context } = await stock.put("tea", 1);
    assert.equal((await fetch(tea, { method: "PUT", body: "1", headers: { "If-Match": context } })).status, 204);
    for (const accept of ["*/*", "application/vnd.murmur+json"]) {
      for (const write of writers) {
        const etag = (await fetch(tea, { method: "HEAD", headers: { accept } })).headers.get("ETag") as string;
        assert.deepEqual([await write(etag), await write(etag)], [true, false], `${accept}: ${write}`);
      }
    }
  });
});
