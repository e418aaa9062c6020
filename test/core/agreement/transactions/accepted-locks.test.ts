/** Locks usually lie only in the acceptors' agreements, and in no record. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { READING } from "../../../../src/core/agreement/forwarded-proposal.js";
import { locate } from "../../../../src/core/coordinator/locate.js";
import { agreementKeyOf } from "../../../../src/core/replica/agreement/acceptor.js";
import type { SimClusterOptions } from "../../../../src/sim/sim-cluster.js";
import { layoutFor } from "../../../../src/sim/topologies.js";
import { keyOf, putOf, QUORUM, TransactionCluster, textIn } from "./transaction-cluster.js";

const KEYS = ["a", "b"];
const writesOf = (value: string) => ({ writes: KEYS.map((key) => putOf(key, value)) });

function clusterOf(options: Partial<SimClusterOptions> = {}): TransactionCluster {
  return TransactionCluster.started({
    nodes: 4,
    spares: 1,
    partitions: 4,
    limits: { clockSkewMsMax: 100 },
    ...options,
  });
}

function valuesAtOne(cluster: TransactionCluster) {
  return KEYS.map((key) => cluster.read("n1", { ...keyOf(key), ...QUORUM, level: "ONE" })).map(
    (outcome) => outcome.ok && textIn(outcome.view),
  );
}

test("the record of a commit gets into rows, and its lock does not, but upkeep still resolves that", () => {
  const cluster = clusterOf();
  cluster.abandon("n4", "resolve", writesOf("1"));
  assert.deepEqual(
    cluster.records().map(({ slot }) => slot?.kind),
    ["record", "record", "record"],
  );

  for (const id of cluster.members) {
    const { acceptor } = cluster.partsOf(id).local;
    acceptor.raiseFloor(Math.floor(cluster.clock.wallMs() * 1000), () => {});
    acceptor.prune(cluster.states().map(({ storageKey }) => agreementKeyOf(storageKey)));
  }
  cluster.run(90_000);
  assert.deepEqual(valuesAtOne(cluster), ["1", "1"]);
});

test("upkeep resolves the locks of keys that were written while all clocks were an hour ahead", () => {
  const cluster = clusterOf();
  const setClocks = (byMs: number) => {
    for (const id of cluster.ids) cluster.nodeClock(id).jump(byMs);
    cluster.run(2000);
  };
  setClocks(3_600_000);
  assert.ok(cluster.transact("n1", writesOf("1")).ok);
  setClocks(-3_600_000);
  cluster.abandon("n4", "decide", writesOf("2"));
  assert.ok(cluster.hasSlots);

  cluster.run(90_000);
  assert.ok(!cluster.hasSlots);
  assert.deepEqual(valuesAtOne(cluster), ["1", "1"]);
});

test("a value that shares its round with the next lock gets into the rows", () => {
  const cluster = clusterOf();
  const { agreement, coordinators } = cluster.partsOf("n1");
  const { storageKey } = locate(coordinators.single, keyOf("a"));
  const beganMs = Math.floor(cluster.clock.wallMs());
  const common = { ...READING, storageKey, isRepeated: false, timeoutMs: 1000 };
  const version = { timeUs: beganMs * 1000, actor: 1n };
  const since = { ...version, timeUs: version.timeUs + 1 };
  const step = { kind: "lock", first: storageKey, beganMs, since, patienceMs: 500 } as const;

  coordinators.single.clock.after(0, () => {
    agreement.agreedCells.propose({ ...common, version, op: putOf("a", "1").op }, () => {});
    agreement.agreedCells.propose({ ...common, version: since, step }, () => {});
  });
  cluster.run(1000);
  assert.ok(cluster.hasSlots);
  assert.deepEqual(valuesAtOne(cluster), ["1", undefined]);
});

test("a tombstone under an accepted lock may not be collected", () => {
  const cluster = clusterOf();
  assert.ok(cluster.transact("n1", { writes: KEYS.map((key) => putOf(key, "", { op: { kind: "delete" } })) }).ok);
  cluster.run(90_000);
  const { local, coordinators } = cluster.partsOf("n1");
  const tombstones = cluster.records().filter(({ node }) => node === "n1");
  const collectable = () =>
    tombstones.filter(({ key, stamp }) =>
      local.acceptor.mayForget(locate(coordinators.single, keyOf(key)).storageKey, stamp),
    );
  assert.equal(collectable().length, 2);
  cluster.abandon("n4", "decide", writesOf("1"));
  assert.equal(collectable().length, 1);
});

test("a replica that was down during a lock helps to resolve it although its disk is full", () => {
  const cluster = clusterOf();
  for (const key of KEYS) cluster.put("n1", key, "0");
  cluster.crash("n3");
  cluster.run(5000);
  cluster.abandon("n4", "resolve", writesOf("1"));
  cluster.start("n3");
  cluster.run(6000);
  cluster.crash("n1");
  cluster.run(1000);
  assert.ok(cluster.hasSlots);
  for (const id of cluster.ids) cluster.disk(id).hasReserveOnly = true;
  assert.deepEqual(cluster.values("n2", KEYS), ["1", "1"]);
});

test("an accepted lock moves to wholly new replicas", () => {
  const cluster = clusterOf({ nodes: 6, spares: 3, hasLog: true });
  cluster.run(10_000);
  cluster.abandon("n4", "resolve", writesOf("1"));
  cluster.run(4000);
  const log = cluster.member("n1").clusterLog;
  const layout = layoutFor(cluster.config, cluster.layout, { members: ["n4", "n5", "n6"] });
  assert.ok(log?.state && layout);
  log.propose({ kind: "plan", layout, dead: [] }, log.state.revision, "operator", () => {});
  cluster.runUntil(() => cluster.topology.phase === "stable" && !cluster.members.includes("n1"));
  assert.ok(cluster.hasSlots);
  assert.deepEqual(cluster.values("n5", KEYS), ["1", "1"]);
});
