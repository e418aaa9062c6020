/** Requests of single keys that arrive together, on virtual time: they share messages, and keep every rule. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../../src/core/config/cluster.js";
import type { Level } from "../../../../src/core/config/limits.js";
import type {
  ReadOutcome,
  ReadRequest,
  WriteOutcome,
  WriteRequest,
} from "../../../../src/core/coordinator/requests.js";
import { EMPTY_CONTEXT, highestTimeUs } from "../../../../src/core/crdt/causal-context.js";
import { itemsOf } from "../../../../src/core/rpc/messages.js";
import { Rpc } from "../../../../src/core/rpc/rpc.js";
import { SimCluster, type SimClusterOptions } from "../../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../../src/util/bytes.js";
import { datacenters, messageIn, tallied, watchCrossings } from "../datacenter-cluster.js";

const KEYS = Array.from({ length: 20 }, (_, index) => `key ${index}`);

function clusterOf(options: Partial<SimClusterOptions> = {}): SimCluster {
  const cluster = new SimCluster({ seed: "gathered", limits: { syncIntervalMs: 3_000_000 }, ...options });
  cluster.startAll();
  return cluster;
}

function putOf(key: string, value = key, level: Level = "QUORUM", timeoutMs = 1000): WriteRequest {
  const op = { kind: "put", contentType: "text/plain", value: utf8(value), expiresAtMs: undefined } as const;
  return { bucket: "b", key: utf8(key), op, context: EMPTY_CONTEXT, level, timeoutMs };
}

function getOf(key: string, level: Level = "QUORUM"): ReadRequest {
  return { bucket: "b", key: utf8(key), level, timeoutMs: 1000, hedge: DEFAULT_HEDGE, readRepair: true };
}

type Outcome = ReadOutcome | WriteOutcome;

/** Gives n1 all requests at one moment, and waits for their outcomes. */
function together(cluster: SimCluster, requests: readonly (ReadRequest | WriteRequest)[]): Outcome[] {
  const outcomes = new Map<number, Outcome>();
  const n1 = cluster.member("n1");
  for (const [index, request] of requests.entries()) {
    const done = (outcome: Outcome) => {
      assert.ok(!outcomes.has(index), "a request is answered once");
      outcomes.set(index, outcome);
    };
    if ("op" in request) n1.write(request, done);
    else n1.read(request, done);
  }
  cluster.runUntil(() => outcomes.size === requests.length);
  return requests.map((_, index) => outcomes.get(index) as Outcome);
}

/** The value of a read, "ok" for a write, or the kind of the failure. */
function said(outcome: Outcome): string {
  if (!outcome.ok) return outcome.failure.kind;
  return outcome.view === undefined ? "ok" : Buffer.from(outcome.view.contents[0]?.value ?? []).toString();
}

/** The number of items in each message of this kind that n1 sends from now on. */
function watch({ network }: SimCluster, kind: "read" | "merge"): number[] {
  const sizes: number[] = [];
  const depart = network.depart.bind(network);
  network.depart = (from, to, frames) => {
    for (const { message } of frames.map((frame) => messageIn({ frame })))
      if (from.node === "n1" && message.kind === kind) sizes.push(itemsOf(message).length);
    depart(from, to, frames);
  };
  return sizes;
}

const puts = (level?: Level) => KEYS.map((key) => putOf(key, key, level));
const gets = (level?: Level) => KEYS.map((key) => getOf(key, level));
const ALL_OK = KEYS.map(() => "ok");

test("puts that arrive together take one message to each peer, and so do reads", () => {
  const cluster = clusterOf();
  const [merges, reads] = [watch(cluster, "merge"), watch(cluster, "read")];
  assert.deepEqual(together(cluster, puts("ALL")).map(said), ALL_OK);
  assert.deepEqual(together(cluster, gets("ALL")).map(said), KEYS);
  assert.deepEqual(merges, [20, 20]);
  assert.deepEqual(reads, [20, 20]);
});

test("a large value goes alone, and so do reads while the disk is slow", () => {
  const cluster = clusterOf({ nodes: 2 });
  const [merges, reads] = [watch(cluster, "merge"), watch(cluster, "read")];
  together(cluster, [putOf("large", "v".repeat(5000)), putOf("a"), putOf("b")]);
  assert.deepEqual(merges, [1, 2]);
  Object.assign(cluster.storage("n1"), { isSlow: () => true });
  assert.deepEqual(together(cluster, [getOf("a"), getOf("b")]).map(said), ["a", "b"]);
  assert.deepEqual(reads, [1, 1]);
});

test("each write keeps its own level and deadline, and a silent owner gets a hint for each", () => {
  const cluster = clusterOf();
  cluster.network.cut("n1", "n3");
  const fromMs = cluster.clock.nowMs();
  const outcomes = together(cluster, [
    putOf("a", "1", "ALL", 100),
    putOf("b", "2", "QUORUM", 400),
    putOf("c", "3", "ONE", 400),
  ]);
  assert.deepEqual(outcomes.map(said), ["timeout", "ok", "ok"]);
  assert.equal(Math.round(cluster.clock.nowMs() - fromMs), 100);
  cluster.run(400);
  assert.deepEqual(
    cluster
      .member("n1")
      .hints()
      .map(({ node, hints }) => `${node} ${hints}`),
    ["n3 3"],
  );
});

test("writes of one key are stamped in the order of their calls, also if one of them is not gathered", () => {
  const cluster = clusterOf();
  // As on a real connection, packets keep their order.
  cluster.network.weather = { ...cluster.network.weather, delayMsMin: 0.5, delayMsMax: 0.5 };
  const outcomes = together(cluster, [putOf("k", "1"), putOf("k", "2"), putOf("k", "3".repeat(5000)), putOf("k", "4")]);
  const times = outcomes.map((outcome) => ("context" in outcome ? highestTimeUs(outcome.context) : Number.NaN));
  assert.deepEqual(times, [...new Set(times)].sort());
  assert.equal(said(cluster.read("n2", getOf("k", "ALL"))), "4");
});

test("only the write that was superseded is stamped again", () => {
  const cluster = clusterOf({ clock: (index) => ({ offsetMs: index === 1 ? 2000 : 0 }) });
  cluster.network.cut("n2", "n1");
  assert.equal(said(cluster.write("n2", putOf("b", "ahead"))), "ok");
  cluster.network.heal();
  const merges = watch(cluster, "merge");
  assert.deepEqual(together(cluster, [putOf("a"), putOf("b"), putOf("c")]).map(said), ["ok", "ok", "ok"]);
  assert.deepEqual(merges, [3, 3, 1, 1]);
  assert.equal(said(cluster.read("n3", getOf("b", "ALL"))), "b");
});

test("reads whose replica stalls are hedged in one message", () => {
  const cluster = clusterOf();
  together(cluster, puts("ALL"));
  const reads = watch(cluster, "read");
  const hedge = { after: { kind: "after", ms: 5 }, budgetPercent: 10 } as const;
  cluster.network.cut("n2", "n1");
  const fromMs = cluster.clock.nowMs();
  assert.deepEqual(
    together(
      cluster,
      gets().map((get) => ({ ...get, hedge })),
    ).map(said),
    KEYS,
  );
  assert.ok(cluster.clock.nowMs() - fromMs < 10);
  assert.equal(reads.length, 3, "the first question to each peer, and one for all hedges");
});

test("reads get their values even if one reply cannot hold them all", () => {
  const cluster = clusterOf({ limits: { syncBatchBytesMax: 64 * 1024 } });
  const values = KEYS.map((key) => key.padEnd(30_000));
  for (const [index, key] of KEYS.entries()) cluster.write("n1", putOf(key, values[index], "ALL"));
  assert.deepEqual(together(cluster, gets("ALL")).map(said), values);
});

test("each write still crosses to another datacenter once", () => {
  const cluster = datacenters(2, "gathered", { nodes: 10 });
  const crossings = watchCrossings(cluster);
  assert.deepEqual(together(cluster, puts("ALL")).map(said), ALL_OK);
  const { relay, merge } = tallied(crossings).frames;
  assert.deepEqual([relay, merge], [KEYS.length, undefined]);
});

test("a write that waits for others when its node stops is begun before the store closes", () => {
  const cluster = clusterOf({ nodes: 1 });
  const n1 = cluster.member("n1");
  n1.write(putOf("a"), () => {});
  assert.equal(
    cluster.outcomeOf((done) => n1.stop(() => done(n1.describe().rows))),
    1,
  );
});

test("only a lone write that waits for a peer hurries its messages", (context) => {
  const cluster = clusterOf();
  together(cluster, [putOf("first", "1", "ALL")]);
  const hurry = context.mock.method(Rpc.prototype, "hurry");
  together(cluster, puts("QUORUM"));
  together(cluster, [putOf("a", "1", "ONE")]);
  assert.equal(hurry.mock.callCount(), 0);
  together(cluster, [putOf("a", "2", "QUORUM")]);
  assert.equal(hurry.mock.callCount(), 1);
});

test("small batches that need no order begin together and hurry, and a pipeline's batch begins at once", (context) => {
  const cluster = clusterOf();
  together(cluster, [putOf("first", "1", "ALL")]);
  const hurry = context.mock.method(Rpc.prototype, "hurry");
  const calls = context.mock.method(Rpc.prototype, "call");
  const outcomes: string[] = [];
  const send = (keys: readonly string[], isUnordered: boolean) =>
    cluster
      .member("n1")
      .batch({ reads: [], writes: keys.map((key) => putOf(key)), isUnordered }, ({ writes }) =>
        outcomes.push(...writes.map(said)),
      );

  send(["a", "b"], true);
  send(["c", "d"], true);
  assert.equal(calls.mock.callCount(), 0);
  cluster.runUntil(() => outcomes.length === 4);
  const hurries = hurry.mock.callCount();
  const callsBefore = calls.mock.callCount();
  send(["e", "f"], false);
  assert.deepEqual([hurries > 0, hurry.mock.callCount(), calls.mock.callCount() - callsBefore], [true, hurries, 3]);
  cluster.runUntil(() => outcomes.length === 6);
  assert.deepEqual(new Set(outcomes), new Set(["ok"]));
});

for (const durability of ["group", "os"] as const) {
  test(`${durability}: a write that only the peers have after a power loss does not outlive its coordinator's next one`, () => {
    const cluster = clusterOf({ durability });
    together(cluster, [putOf("a", "first", "ALL")]);
    cluster.storage("n1").commitMs = 1000;
    cluster.member("n1").write(putOf("a", "cut off", "ALL"), () => assert.fail("the write was acknowledged"));
    cluster.run(50);
    cluster.crash("n1");
    cluster.losePower("n1", 1);
    cluster.run(100);
    assert.equal(said(cluster.read("n2", getOf("a", "ONE"))), "cut off");

    // Its clock is now behind the stamp that it has forgotten.
    cluster.start("n1", -4000);
    cluster.run(3000);
    assert.equal(said(cluster.write("n1", putOf("a", "next"))), "ok");
    assert.equal(said(cluster.read("n2", getOf("a"))), "next");
  });
}
