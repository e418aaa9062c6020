/** Requests of every kind ask the nearest replicas that suffice. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { type ReplicaNode, ranked } from "../../../../src/core/coordinator/quorum.js";
import { utf8 } from "../../../../src/util/bytes.js";
import { keyOf, putOf, QUORUM } from "../../agreement/transactions/transaction-cluster.js";
import { messageIn } from "../datacenter-cluster.js";
import { putOp, succeeded, ThreeRegions, US_EU_MS } from "./three-regions.js";

const KEYS = Array.from({ length: 12 }, (_, index) => `key-${index}`);
const ALL_CELLS = { from: undefined, to: undefined, cellsMax: 10 };
/** The time of messages within a region, and of commits. */
const LOCAL_MS = 15;
const INDEXED = { orders: { indexes: { byTown: ["town"] } } };

function findAt(cluster: ThreeRegions, at: string): number {
  const query = { index: "byTown", query: { equal: ["Oslo"] }, isReverse: false, after: undefined, itemsMax: 50 };
  return succeeded(cluster.find(at, { ...QUORUM, bucket: "orders", ...query })).items.length;
}

test("replicas are ranked by distance, and one that is late goes behind only those that would respond sooner", () => {
  const replica = (node: string, more: Partial<ReplicaNode> = {}): ReplicaNode => {
    return { node, datacenter: node.slice(0, 2), alive: true, avoided: false, ...more };
  };
  const replicas = [
    replica("ap-down", { distanceMs: 140, alive: false }),
    replica("eu-lost", { distanceMs: 70, avoided: true }),
    replica("sa-unmeasured", { distanceMs: Number.POSITIVE_INFINITY }),
    replica("eu-silent", { distanceMs: 70, avoided: true, lateMs: 150 }),
    replica("ap", { distanceMs: 140 }),
    replica("eu-late", { distanceMs: 70, avoided: true, lateMs: 75 }),
    replica("eu-limping", { distanceMs: 70, limps: true }),
    replica("eu", { distanceMs: 70 }),
    replica("us-late", { avoided: true, lateMs: 3 }),
    replica("us"),
  ];
  assert.equal(
    ranked(replicas, { self: "us", datacenter: "us" })
      .map(({ node }) => node)
      .join(" "),
    "us us-late eu eu-limping eu-late ap eu-silent sa-unmeasured eu-lost ap-down",
  );
});

for (const nodes of [9, 15]) {
  test(`no read of a majority begins with the farthest region, among ${nodes} nodes`, () => {
    const cluster = new ThreeRegions({ nodes, buckets: INDEXED });
    for (const key of KEYS) cluster.change("n1", "orders", key, putOp('{"town":"Oslo"}'), { level: "ALL" });
    const reads: Record<string, (key: string) => unknown> = {
      get: (key) => cluster.valueAt("n1", "orders", key),
      "agreed get": (key) => cluster.valueAt("n1", "accounts", key),
      range: (key) => succeeded(cluster.range("n1", { ...QUORUM, bucket: "row", key: utf8(key), ...ALL_CELLS })),
      batch: () => cluster.batch("n1", { reads: KEYS.map((key) => ({ ...QUORUM, ...keyOf(key) })), writes: [] }),
      listing: () => succeeded(cluster.list("n1", { ...QUORUM, bucket: "orders", after: undefined, keysMax: 1 })),
      query: () => assert.equal(findAt(cluster, "n1"), KEYS.length),
      snapshot: (key) => cluster.values("n1", [key, `${key}/savings`]),
    };
    // A replica without measurements is hedged early.
    for (const read of Object.values(reads)) for (const key of [...KEYS, ...KEYS]) read(key);

    for (const [name, read] of Object.entries(reads)) {
      const sent = cluster.crossingsOf(() => KEYS.map(read)).filter(({ from }) => from === "n1");
      const asked = sent.filter((each) => /^(read|prepare|range|scan|find)$/.test(messageIn(each).message.kind));
      const inAp = asked.filter(({ to }) => cluster.regionOf(to) === "ap");
      assert.ok(inAp.length < asked.length / 4, `${name}: ${inAp.length} of ${asked.length} messages went to ap`);
      if (name === "listing") continue;
      const slowestMs = Math.max(...KEYS.map((key) => cluster.msOf(() => read(key))));
      assert.ok(slowestMs < US_EU_MS + LOCAL_MS, `${name} took ${slowestMs} ms`);
    }
  });
}

test("regions that are about equally far away share the reads", () => {
  const distanceMs = { us: { eu: 35, ap: 36 }, eu: { ap: 110 } };
  const cluster = new ThreeRegions({ nodes: 3, replication: { us: 1, eu: 1, ap: 1 }, distanceMs });
  const askedFor = (key: string) => {
    cluster.run(200);
    return succeeded(cluster.get("n1", key)).replicas[1]?.node;
  };
  assert.deepEqual(new Set(KEYS.map(askedFor)), new Set(["n2", "n3"]));
});

test("reads and queries go to the farthest region as soon as the nearer one falls silent", () => {
  const cluster = new ThreeRegions({ nodes: 15, buckets: INDEXED });
  for (const key of KEYS) cluster.change("n1", "orders", key, putOp('{"town":"Oslo"}'), { level: "ALL" });
  cluster.isolate("eu");
  assert.equal(findAt(cluster, "n1"), KEYS.length);
  for (const key of KEYS) assert.equal(cluster.valueAt("n1", "orders", key), '{"town":"Oslo"}');
});

test("no agreed write waits for a region that its majority does not need, at a replica or at any other node", () => {
  const cluster = new ThreeRegions({ nodes: 6, replication: { us: 1, eu: 1, ap: 1 } });
  for (const at of cluster.nodesIn("us")) {
    for (const key of KEYS.map((each) => `${at} ${each}`)) {
      const createMs = cluster.msOf(() => succeeded(cluster.put(at, key, "1", { condition: { kind: "absent" } })));
      assert.ok(createMs < US_EU_MS + LOCAL_MS, `the creation of ${key} took ${createMs} ms`);

      const writes = [putOf(`${key}/a`, "1"), putOf(`${key}/b`, "1")];
      const commitMs = cluster.msOf(() => succeeded(cluster.transact(at, { writes })));
      assert.ok(commitMs < 2 * (US_EU_MS + LOCAL_MS), `the transaction of ${key} took ${commitMs} ms`);
    }
  }
});

test("writers of one agreed key in all regions all succeed, although their nodes are no replicas", () => {
  const cluster = new ThreeRegions({ nodes: 6, replication: { us: 1, eu: 1, ap: 1 } });
  const replicas = cluster.replicasOf("accounts", "hot");
  const outcomes: string[] = [];
  const write = (at: string, left: number): void =>
    cluster.member(at).write(cluster.requestOf("accounts", "hot", putOp(`${left}`)), (outcome) => {
      outcomes.push(outcome.ok ? "ok" : `${at}: ${outcome.failure.detail}`);
      if (left > 1) write(at, left - 1);
    });
  for (const at of cluster.ids) if (!replicas.includes(at)) write(at, 30);
  cluster.runUntil(() => outcomes.length === 90);
  assert.deepEqual(new Set(outcomes), new Set(["ok"]));
});

test("a node that cannot reach the far proposer of a key is not referred to it for ever", () => {
  const cluster = new ThreeRegions({ nodes: 8, replication: { us: 2, eu: 1 } });
  const replicas = cluster.replicasOf("accounts", "hot");
  const proposer = cluster.nodesIn("eu").find((node) => replicas.includes(node)) as string;
  const neighbour = cluster.nodesIn("us").find((node) => !replicas.includes(node)) as string;
  cluster.network.partition([[neighbour], [proposer]]);
  cluster.run(8000);

  const keepWriting = (): void =>
    cluster.member(proposer).write(cluster.requestOf("accounts", "hot", putOp("1")), () => {
      cluster.clock.after(400, keepWriting);
    });
  keepWriting();
  cluster.run(2000);
  cluster.change(neighbour, "accounts", "hot", putOp("2"));
});

test("a region without replicas sends its reads and updates to the nearest one that has some", () => {
  const cluster = new ThreeRegions({ replication: { eu: 3, ap: 3 } });
  const increment = { kind: "add", by: 1, expiry: undefined } as const;
  for (const key of KEYS) cluster.change("n2", "counter", key, increment, { level: "ALL" });
  for (const key of KEYS) {
    const readMs = cluster.msOf(() => cluster.valueAt("n1", "counter", key, "TWO"));
    const addMs = cluster.msOf(() => cluster.change("n1", "counter", key, increment, { level: "ONE" }));
    assert.ok(Math.max(readMs, addMs) < US_EU_MS + LOCAL_MS, `${key}: ${readMs} and ${addMs} ms`);
  }
});

test("the first update of a key waits for replicas that overlap every majority, and not for the farthest", () => {
  const cluster = new ThreeRegions();
  for (const key of KEYS) {
    const tookMs = cluster.msOf(() => cluster.change("n1", "counter", key, { kind: "add", by: 1, expiry: undefined }));
    assert.ok(tookMs < 2 * (US_EU_MS + LOCAL_MS), `${key} took ${tookMs} ms`);
  }
});
