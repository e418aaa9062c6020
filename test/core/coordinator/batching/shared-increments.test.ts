/** Concurrent increments with ids share their read, their commit and their replication, and each counts once. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../../src/core/config/cluster.js";
import type { WriteOutcome, WriteRequest } from "../../../../src/core/coordinator/requests.js";
import { changeIdOf } from "../../../../src/core/coordinator/update.js";
import { EMPTY_CONTEXT } from "../../../../src/core/crdt/causal-context.js";
import { SimCluster, type SimClusterOptions } from "../../../../src/sim/sim-cluster.js";
import { textOf, utf8 } from "../../../../src/util/bytes.js";

const ADDRESS = { bucket: "b", key: utf8("home"), level: "QUORUM", timeoutMs: 2000 } as const;

function started(options: Partial<SimClusterOptions> = {}): SimCluster {
  const cluster = new SimCluster({ seed: 1, partitions: 4, bucket: { type: "counter" }, ...options });
  cluster.startAll();
  return cluster;
}

function increment(name: string, by = 1): WriteRequest {
  const op = { kind: "add", by } as const;
  return { ...ADDRESS, op, id: changeIdOf(name, op), context: EMPTY_CONTEXT };
}

function increments(count: number, prefix = ""): WriteRequest[] {
  return Array.from({ length: count }, (_, index) => increment(`${prefix}-${index}`));
}

/** Sends all requests through each of the nodes at once, and returns the kinds of the failures. */
function failuresOf(cluster: SimCluster, nodes: readonly string[], requests: readonly WriteRequest[]): string[] {
  const outcomes: WriteOutcome[] = [];
  for (const node of nodes)
    for (const request of requests) cluster.member(node).write(request, (outcome) => outcomes.push(outcome));
  cluster.runUntil(() => outcomes.length === nodes.length * requests.length);
  return outcomes.flatMap((outcome) => (outcome.ok ? [] : [outcome.failure.kind]));
}

function countOf(cluster: SimCluster): number {
  const outcome = cluster.read("n1", { ...ADDRESS, hedge: DEFAULT_HEDGE, readRepair: true });
  assert.ok(outcome.ok);
  return JSON.parse(textOf(outcome.view.contents[0]?.value as Uint8Array) as string).value;
}

function updatesOf(cluster: SimCluster): number {
  return cluster.ids.reduce((sum, id) => sum + cluster.meter(id).sum("murmur_updates_total"), 0);
}

test("fifty increments with ids make two updates, also through a node that is no owner", () => {
  const cluster = started({ nodes: 4 });
  for (const node of cluster.ids) assert.deepEqual(failuresOf(cluster, [node], increments(50, node)), []);
  assert.equal(updatesOf(cluster), 2 * 4);
  for (const request of increments(50, "n2")) assert.ok(cluster.write("n3", request).ok);
  assert.equal(countOf(cluster), 200);
});

test("a batch's increments with ids share writes of a bounded size", () => {
  const cluster = started();
  assert.ok(cluster.batch("n1", { reads: [], writes: increments(200) }).writes.every(({ ok }) => ok));
  assert.deepEqual([updatesOf(cluster), countOf(cluster)], [3, 200]);
});

test("an id counts once if it is twice in a shared write, and in those of other nodes", () => {
  const cluster = started({ nodes: 4 });
  assert.deepEqual(failuresOf(cluster, cluster.ids, [...increments(20), ...increments(20)]), []);
  assert.equal(countOf(cluster), 20);
});

test("a shared write counts once if slow owners all make it", () => {
  const cluster = started({ commitMs: 30, limits: { updateRetryAfterMs: 1 } });
  assert.deepEqual(failuresOf(cluster, ["n1"], increments(20)), []);
  cluster.run(1000);
  assert.deepEqual([updatesOf(cluster), countOf(cluster)], [6, 20]);
});

test("an increment that is refused fails alone", () => {
  const cluster = started();
  const refused = {
    "id-reused": increment("id-reused-0", 2),
    "out-of-range": increment("large", Number.MAX_SAFE_INTEGER),
  };
  for (const [kind, request] of Object.entries(refused))
    assert.deepEqual(failuresOf(cluster, ["n1"], increments(6, kind).toSpliced(3, 0, request)), [kind]);
  assert.equal(countOf(cluster), 12);
});

test("a counter without room for ids refuses a whole group at once, but takes the retries in it", () => {
  const cluster = started({ limits: { keptIdsMax: 10 } });
  cluster.crash("n3");
  cluster.run(10_000);
  assert.deepEqual(failuresOf(cluster, ["n1"], increments(15, "old")), []);
  assert.deepEqual(failuresOf(cluster, ["n1"], increments(15, "last")), Array(10).fill("too-many-ids"));

  const updatesBefore = updatesOf(cluster);
  const withRetries = increments(60, "new").toSpliced(30, 0, ...increments(3, "old"));
  assert.deepEqual(failuresOf(cluster, ["n1"], withRetries), Array(60).fill("too-many-ids"));
  assert.deepEqual([updatesOf(cluster) - updatesBefore, countOf(cluster)], [3, 20]);
});

test("a batch for a full counter leaves the node time for a write beside it", () => {
  const cluster = started({ limits: { keptIdsMax: 10 } });
  cluster.crash("n3");
  cluster.run(10_000);
  assert.deepEqual(failuresOf(cluster, ["n1"], increments(20, "old")), []);

  const updatesBefore = updatesOf(cluster);
  const beside = { ...increment("beside"), key: utf8("other") };
  const { writes } = cluster.batch("n1", { reads: [], writes: [...increments(500, "new"), beside] });
  const kinds = writes.map((outcome) => (outcome.ok ? "ok" : outcome.failure.kind));
  assert.deepEqual(kinds, [...Array(500).fill("too-many-ids"), "ok"]);
  // Simulated work takes no time. But each update decodes the whole counter, so one for each item made real nodes hang.
  const updates = updatesOf(cluster) - updatesBefore;
  assert.ok(updates < writes.length / 10, `${updates} updates`);
});

test("an increment does not share the outcome of one at another level", () => {
  const cluster = started();
  cluster.crash("n3");
  assert.equal(failuresOf(cluster, ["n1"], [...increments(4), { ...increment("all"), level: "ALL" }]).length, 1);
});

test("with far replicas, each increment of a shared write has its own timeout", () => {
  const cluster = started();
  // The read and the write take 1800 ms together.
  cluster.network.distanceMs = (from, to) => (from === to ? 0 : 450);
  const beganMs = cluster.clock.nowMs();
  const ends: (string | number)[] = [];
  for (const [index, timeoutMs] of [2000, 2000, 1700, 1600, 1900].entries()) {
    cluster.member("n1").write({ ...increment(String(index)), timeoutMs }, (outcome) => {
      assert.equal(ends[index], undefined);
      assert.ok(outcome.ok || outcome.failure.mayHaveApplied);
      ends[index] = outcome.ok ? "ok" : Math.round(cluster.clock.nowMs() - beganMs);
    });
  }
  cluster.run(3000);
  assert.deepEqual(ends, ["ok", "ok", 1700, 1600, "ok"]);
  assert.equal(updatesOf(cluster), 2);
});
