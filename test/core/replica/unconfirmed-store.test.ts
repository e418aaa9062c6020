/** A store that has just started may have been rolled back. It counts beside a peer only once a peer has confirmed it. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import type { Level } from "../../../src/core/config/limits.js";
import type { ReadOutcome } from "../../../src/core/coordinator/requests.js";
import { kindByte } from "../../../src/core/rpc/codec.js";
import { SimCluster, type SimClusterOptions } from "../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../src/util/bytes.js";
import { putOf, readOf, restart, write } from "./tombstone-cluster.js";

const KIND_AT = 12;

function started(options: SimClusterOptions): SimCluster {
  const cluster = new SimCluster({ partitions: 1, ...options });
  cluster.startAll();
  return cluster;
}

/** Loses the pongs to a node, and nothing else, until the returned function is called. */
function losePongsTo(cluster: SimCluster, node: string): () => void {
  const { network } = cluster;
  const depart = network.depart.bind(network);
  const isNoPong = (frame: Uint8Array) => frame[KIND_AT] !== kindByte("pong");
  network.depart = (from, to, frames) => depart(from, to, to === node ? frames.filter(isNoPong) : frames);
  return () => {
    network.depart = depart;
  };
}

function readRequest(level: Level, timeoutMs = 5000) {
  return { bucket: "b", key: utf8("k"), level, timeoutMs, hedge: DEFAULT_HEDGE, readRepair: true };
}

function shown(outcome: ReadOutcome): string {
  return outcome.ok ? Buffer.from(outcome.view.contents[0]?.value ?? []).toString() : "fails";
}

/** Only n1, which is down, has the latest value: n2 has missed it, and the disk of n3, which is down too, was set back. */
function rolledBack(seed: string): SimCluster {
  const cluster = started({ seed });
  assert.ok(write(cluster, "n1", "k", putOf("old"), "ALL").ok);
  cluster.run(1000);
  cluster.disk("n3").copy();
  cluster.run(5000);

  // From now on, n2 gets only the messages that are not about records.
  const { network } = cluster;
  const depart = network.depart.bind(network);
  const isMembership = (frame: Uint8Array) => [kindByte("ping"), kindByte("pong")].includes(frame[KIND_AT] as number);
  network.depart = (from, to, frames) =>
    depart(from, to, to === "n2" || from.node === "n2" ? frames.filter(isMembership) : frames);
  assert.ok(write(cluster, "n3", "k", putOf("new")).ok);
  cluster.run(1000);

  for (const id of ["n1", "n3"]) cluster.crash(id);
  cluster.disk("n3").restore("snapshot");
  network.depart = depart;
  cluster.run(3000);
  return cluster;
}

for (const at of ["n2", "n3"]) {
  test(`a rolled-back store makes no majority with a replica that is behind, asked through ${at}`, () => {
    const cluster = rolledBack(`behind ${at}`);
    const stopLosing = losePongsTo(cluster, "n3");
    cluster.start("n3");
    for (let step = 0; step < 10; step++) {
      cluster.run(300);
      assert.equal(shown(cluster.read(at, readRequest("QUORUM"))), "fails");
    }
    assert.ok(!cluster.list(at, { ...readRequest("QUORUM"), after: undefined, keysMax: 10 }).ok);
    assert.ok(!write(cluster, at, "other", putOf("unsure")).ok);

    stopLosing();
    cluster.start("n1");
    cluster.run(3000);
    assert.equal(readOf(cluster, at, "k", "QUORUM"), "new");
  });
}

test("a replica with an empty disk does not become ready from a store that no peer has confirmed", () => {
  const cluster = started({ seed: "refill", nodes: 2, replication: 2 });
  for (const id of cluster.ids) cluster.crash(id);
  cluster.wipe("n1");
  const stopLosing = losePongsTo(cluster, "n2");
  cluster.startAll(5000);
  assert.equal(cluster.member("n1").describe().rebuilding, 1);
  stopLosing();
  cluster.runUntil(() => cluster.member("n1").describe().rebuilding === 0);
});

for (const [what, nodes, replication, starting, level] of [
  ["a whole cluster", 3, 3, ["n1", "n2", "n3"], "ALL"],
  ["a majority", 3, 3, ["n1", "n2"], "QUORUM"],
  ["a single node", 1, 1, ["n1"], "ALL"],
  ["one node of three, at ONE", 3, 3, ["n1"], "ONE"],
] as const) {
  test(`a restart serves reads and writes again: ${what}`, () => {
    const cluster = started({ seed: what, nodes, replication });
    assert.ok(write(cluster, "n1", "k", putOf("kept"), "ALL").ok);
    for (const id of cluster.ids) cluster.crash(id);
    for (const id of starting) cluster.start(id);
    cluster.runUntil(() => starting.every((id) => cluster.member("n1").opinionOf(id).alive));
    assert.equal(shown(cluster.read("n1", readRequest(level))), "kept");
    assert.ok(write(cluster, "n1", "k", putOf("again"), level).ok);
  });
}

test("the only replica of a key serves every level while its peers are down", () => {
  const cluster = started({ seed: "one replica", replication: 1 });
  assert.ok(write(cluster, "n1", "k", putOf("kept")).ok);
  const replica = cluster.ids.find((id) => cluster.member(id).describe().rows > 0) as string;
  for (const id of cluster.ids) cluster.crash(id);
  cluster.start(replica);
  assert.equal(shown(cluster.read(replica, readRequest("QUORUM"))), "kept");
  assert.ok(write(cluster, replica, "k", putOf("again"), "ALL").ok);
});

test("a request that needs a store which has just started waits for its confirmation, and does not fail", () => {
  const cluster = started({ seed: "waits" });
  assert.ok(write(cluster, "n1", "k", putOf("kept"), "ALL").ok);
  const stopLosing = losePongsTo(cluster, "n3");
  restart(cluster, "n3", "stop", 100);
  cluster.runUntil(() => cluster.member("n1").opinionOf("n3").alive);

  const results: string[] = [];
  cluster.member("n1").read(readRequest("ALL"), (outcome) => results.push(shown(outcome)));
  cluster.run(300);
  assert.deepEqual([...results], []);
  stopLosing();
  cluster.run(500);
  assert.deepEqual(results, ["kept"]);
});

test("a rolling restart fails no read at QUORUM, also at the node that has just started", () => {
  const cluster = started({ seed: "rolling" });
  assert.ok(write(cluster, "n1", "k", putOf("kept"), "ALL").ok);
  cluster.network.weather = { ...cluster.network.weather, delayMsMin: 1, delayMsMax: 10 };
  const results: string[] = [];
  for (const restarted of cluster.ids) {
    restart(cluster, restarted, "stop");
    for (let step = 0; step < 100; step++) {
      for (const id of cluster.ids)
        cluster.member(id).read(readRequest("QUORUM"), (outcome) => results.push(shown(outcome)));
      cluster.run(2);
    }
    cluster.run(1000);
  }
  assert.deepEqual(results, Array(900).fill("kept"));
});
