/** A node that stops in order, while clients of the others write. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_LIMITS, type Level } from "../../../src/core/config/limits.js";
import type { Failure, WriteOutcome, WriteRequest } from "../../../src/core/coordinator/requests.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import type { Op } from "../../../src/core/crdt/operation.js";
import { SimCluster, type SimClusterOptions } from "../../../src/sim/sim-cluster.js";
import { CALM } from "../../../src/sim/transport.js";
import { utf8 } from "../../../src/util/bytes.js";
import { tokenOf } from "../../../src/util/hash.js";

const PUT: Op = { kind: "put", contentType: "", value: utf8("1"), expiresAtMs: undefined };
const OPS: Readonly<Record<string, Op>> = {
  register: PUT,
  siblings: PUT,
  agreed: PUT,
  counter: { kind: "add", by: 1 },
  set: { kind: "edit-set", add: ["a"], remove: [] },
  map: { kind: "edit-map", set: [["a", "1"]], counters: [], sets: [], maps: [], remove: [] },
  redis: { kind: "edit-redis", nowMs: 0, edits: [{ kind: "add", type: "string", name: "", by: "1" }] },
};
const LEAVER = "n3";

function clusterOf(options: Partial<SimClusterOptions> = {}): SimCluster {
  const limits = { siblingsMax: 1000 };
  const cluster = new SimCluster({ seed: 1, nodes: 5, types: Object.keys(OPS), commitMs: 10, limits, ...options });
  cluster.startAll(3000);
  // With these delays many messages are under way at any moment.
  cluster.network.weather = { ...CALM, delayMsMin: 5, delayMsMax: 30 };
  return cluster;
}

/** Keys whose first owner is the leaver. */
function keysOf(cluster: SimCluster): string[] {
  const { ring } = cluster.member(LEAVER);
  const isLed = (key: string) => ring.replicasOf(0, ring.partitionOf(tokenOf(utf8(key))))[0] === LEAVER;
  const keys = Array.from({ length: 200 }, (_, index) => `k${index}`)
    .filter(isLed)
    .slice(0, 6);
  assert.equal(keys.length, 6);
  return keys;
}

function writeOf(bucket: string, key: string, level: Level = "QUORUM"): WriteRequest {
  return { bucket, key: utf8(key), op: OPS[bucket] as Op, context: EMPTY_CONTEXT, level, timeoutMs: 2000 };
}

/** Stops the leaver, and returns how long that took. */
function stop(cluster: SimCluster): number {
  const beganMs = cluster.clock.nowMs();
  cluster.stop(LEAVER, () => {});
  cluster.runUntil(() => !cluster.runs(LEAVER));
  return cluster.clock.nowMs() - beganMs;
}

/** Clients of all other nodes send each of these lists again and again, before, while and after the leaver stops. */
function failuresAroundStop(cluster: SimCluster, lists: readonly (readonly WriteRequest[])[], leadMs = 330): Failure[] {
  const outcomes: WriteOutcome[] = [];
  let isOn = true;
  let clients = 0;
  const send = (at: string, writes: readonly WriteRequest[]) => {
    const onOutcomes = (more: readonly WriteOutcome[]) => {
      outcomes.push(...more);
      if (isOn) cluster.clock.after(1, () => send(at, writes));
      else clients--;
    };
    if (writes.length > 1) cluster.member(at).batch({ reads: [], writes }, (batch) => onOutcomes(batch.writes));
    else cluster.member(at).write(writes[0] as WriteRequest, (outcome) => onOutcomes([outcome]));
  };
  for (const at of cluster.ids.filter((id) => id !== LEAVER)) {
    clients += lists.length;
    for (const writes of lists) send(at, writes);
  }
  cluster.run(leadMs);
  stop(cluster);
  cluster.run(100);
  isOn = false;
  cluster.runUntil(() => clients === 0);
  assert.ok(outcomes.some(({ ok }) => ok));
  return outcomes.flatMap((outcome) => (outcome.ok ? [] : outcome.failure));
}

const singly = (cluster: SimCluster, bucket: string, level?: Level) =>
  keysOf(cluster).map((key) => [writeOf(bucket, key, level)]);
const unknownOf = (failures: readonly Failure[]) => failures.flatMap((it) => (it.mayHaveApplied ? it.detail : []));

for (const bucket of Object.keys(OPS)) {
  test(`no write of a bucket "${bucket}" is unknown when an owner stops`, () => {
    const cluster = clusterOf();
    const failures = failuresAroundStop(cluster, singly(cluster, bucket));
    assert.deepEqual(unknownOf(failures), []);
    // Writers of one agreed key overtake each other, whether a node stops or not.
    if (bucket !== "agreed") assert.deepEqual(failures, []);
  });
}

test("no write of a batch fails when an owner stops", () => {
  const cluster = clusterOf();
  const batches = keysOf(cluster).map((key) => ["counter", "set", "register"].map((bucket) => writeOf(bucket, key)));
  assert.deepEqual(failuresAroundStop(cluster, batches), []);
});

test("writes that need the leaver are made, or refused before they begin", () => {
  const cluster = clusterOf();
  const failures = failuresAroundStop(cluster, [
    ...singly(cluster, "counter", "ALL"),
    ...singly(cluster, "register", "ALL"),
  ]);
  assert.deepEqual(unknownOf(failures), []);
  assert.deepEqual([...new Set(failures.map(({ kind }) => kind))], ["unavailable"]);
});

test("no write to another datacenter fails when one of its relays stops", () => {
  const place = (index: number) => ({ datacenter: index < 3 ? "dc1" : "dc2", rack: `r${index}` });
  const cluster = clusterOf({ nodes: 6, replication: { dc1: 3, dc2: 3 }, place, distanceMs: 40 });
  const lists = [...singly(cluster, "counter", "EACH_QUORUM"), ...singly(cluster, "register", "EACH_QUORUM")];
  assert.deepEqual(failuresAroundStop(cluster, lists), []);
});

test("a distant proposer that stops is waited for, so that an unmet condition is told as such", () => {
  const place = (index: number) => ({ datacenter: `dc${index}`, rack: "r" });
  const cluster = clusterOf({ nodes: 3, place, distanceMs: 150 });
  const ifAbsent = (key: string) => [
    { ...writeOf("agreed", key), condition: { kind: "absent" } as const, timeoutMs: 5000 },
  ];
  assert.deepEqual(unknownOf(failuresAroundStop(cluster, keysOf(cluster).map(ifAbsent), 2000)), []);
});

test("a stop takes no time among idle peers, and a silent peer holds it up only until it counts as down", () => {
  assert.ok(stop(clusterOf()) < 200);
  const cluster = clusterOf();
  cluster.crash("n1");
  assert.ok(stop(cluster) < DEFAULT_LIMITS.drainMsMax);
});
