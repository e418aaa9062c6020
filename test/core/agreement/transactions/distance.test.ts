/** Transactions between distant regions: no living attempt is taken for dead, and a dead one is still finished. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { longestWaitMs } from "../../../../src/core/agreement/tickets/request-ticket.js";
import type { TransactOutcome } from "../../../../src/core/agreement/transactions/transaction-api.js";
import type { Message } from "../../../../src/core/rpc/messages.js";
import { idOf } from "../busy-cluster.js";
import { Regions } from "../regions.js";
import { keyOf, kindOf, putOf, TransactionCluster } from "./transaction-cluster.js";

const KEYS = ["a", "b", "c"];
const writesOf = (value: string) => KEYS.map((key) => putOf(key, value));
const FINISHED = "murmur_transactions_finished_by_others_total";

function sentDuring(cluster: TransactionCluster, work: () => void): Message["kind"][] {
  const kinds: Message["kind"][] = [];
  const stop = cluster.lose(({ kind }) => {
    if (kind === "accept" || kind === "prepare") kinds.push(kind);
    return false;
  });
  work();
  stop();
  return [...new Set(kinds)];
}

test("the first transaction of a node commits within the default timeout at 600 ms, and gives no round up", () => {
  const cluster = new Regions(600);
  const commit = () => assert.equal(kindOf(cluster.transact("n2", { writes: writesOf("1") })), "ok");
  assert.deepEqual(sentDuring(cluster, commit), ["accept"]);
});

test("a round is waited for although it takes more than half of its time", () => {
  const cluster = new Regions(1400, { limits: { pingIntervalMs: 2000, peerSilenceMsMax: 10_000 } });
  assert.equal(kindOf(cluster.put("n2", "a", "1")), "ok");
});

test("readers and writers wait for a living attempt whose replicas are far apart", () => {
  const cluster = new Regions(600);
  const outcomes: TransactOutcome[] = [];
  cluster.begin("n1", { writes: writesOf("1") }, (outcome) => outcomes.push(outcome));
  cluster.run(350);
  cluster.begin("n3", { writes: writesOf("2"), timeoutMs: 10_000 }, (outcome) => outcomes.push(outcome));
  assert.equal(kindOf(cluster.get("n2", "b")), "ok");
  cluster.runUntil(() => outcomes.length === 2);
  assert.deepEqual([outcomes.map(kindOf), cluster.total(FINISHED)], [["ok", "ok"], 0]);
});

test("an attempt whose coordinator is far from all replicas asks for more patience", () => {
  const cluster = TransactionCluster.started({
    nodes: 4,
    spares: 1,
    place: (index) => ({ datacenter: index < 3 ? "near" : "far", rack: `r${index}` }),
    replication: { near: 3 },
    distanceMs: 300,
  });
  cluster.run(5000);
  const outcomes: TransactOutcome[] = [];
  cluster.begin("n4", { writes: writesOf("1") }, (outcome) => outcomes.push(outcome));
  cluster.run(350);
  const locked = cluster.states().find(({ slot }) => slot?.kind === "lock");
  assert.equal(kindOf(cluster.put("n1", locked?.key as string, "2")), "ok");
  cluster.runUntil(() => outcomes.length === 1);
  const aborted = cluster.total("murmur_transaction_conflicts_total");
  assert.deepEqual([outcomes.map(kindOf), aborted], [["ok"], 0]);
});

test("the locks of a dead coordinator are still dropped between distant regions", () => {
  const cluster = new Regions(200);
  cluster.begin("n1", { writes: writesOf("1") });
  cluster.run(150);
  cluster.crash("n1");
  cluster.run(3000);
  assert.ok(cluster.hasSlots);
  assert.equal(kindOf(cluster.transact("n2", { writes: writesOf("2"), timeoutMs: 4000 })), "ok");
});

/** Two replicas are 2 ms apart, and n3 is 300 ms away from both. */
function withFarReplica(): Regions {
  const cluster = new Regions(2);
  cluster.network.distanceMs = (...ends) => (ends.includes("n3") ? 150 : 1);
  cluster.run(30_000);
  return cluster;
}

test("a far third replica does not prolong the wait for a near coordinator that has died", () => {
  const cluster = withFarReplica();
  const lockedKey = () => cluster.states().find(({ node, slot }) => node === "n2" && slot?.kind === "lock")?.key;
  cluster.begin("n1", { writes: writesOf("1") });
  cluster.runUntil(() => lockedKey() !== undefined);
  cluster.crash("n1");
  cluster.start("n1");
  const beganMs = cluster.clock.nowMs();
  assert.equal(kindOf(cluster.put("n2", lockedKey() as string, "2")), "ok");
  assert.ok(cluster.clock.nowMs() - beganMs < 1600);
});

test("the near replicas wait for a living attempt of the far third one", () => {
  const cluster = withFarReplica();
  const outcomes: TransactOutcome[] = [];
  cluster.begin(
    "n3",
    { writes: writesOf("1"), checks: [{ ...keyOf("d"), condition: { kind: "absent" } }] },
    (outcome) => outcomes.push(outcome),
  );
  cluster.run(200);
  assert.equal(kindOf(cluster.put("n1", "b", "2", { timeoutMs: 4000 })), "ok");
  assert.deepEqual([outcomes.map(kindOf), cluster.total("murmur_transaction_conflicts_total")], [["ok"], 0]);
});

test("the first commit under a caller's own name asks for no earlier outcome", () => {
  const table = [
    [{}, 2],
    [{ nodes: 5 }, 4],
    [{ isUpgraded: () => false }, 4],
  ] as const;
  for (const [options, roundTrips] of table) {
    const cluster = new Regions(420, options);
    const call = { writes: writesOf("1"), id: idOf(1), beganMs: cluster.clock.wallMs() - 210 };
    assert.equal(
      cluster.roundTripsOf(() => cluster.transact("n2", call)),
      roundTrips,
    );
  }
});

test("a commit that began long ago asks for its outcome, which is unknown if nobody tells it", () => {
  const cluster = TransactionCluster.started({ nodes: 4, spares: 1 });
  const call = { writes: writesOf("1"), id: idOf(1), beganMs: cluster.clock.wallMs() };
  const first = cluster.transact("n1", call);
  cluster.run(2000);
  const repeat = () => assert.deepEqual(cluster.transact("n4", call), first);
  assert.deepEqual(sentDuring(cluster, repeat), ["prepare"]);

  cluster.lose(({ kind }) => kind === "prepare");
  const outcome = cluster.transact("n1", call);
  assert.deepEqual(outcome.ok || [outcome.failure.kind, outcome.failure.mayHaveApplied], ["timeout", true]);
});

test("a repetition that its coordinator cannot recognize still counts once", () => {
  const cluster = TransactionCluster.started({ nodes: 4, spares: 1 });
  const call = { writes: writesOf("1"), id: idOf(1) };
  const first = cluster.transact("n1", call);
  cluster.transact("n1", { writes: writesOf("2") });
  assert.deepEqual(cluster.transact("n4", call), first);
  assert.deepEqual(cluster.values("n2", KEYS), ["2", "2", "2"]);
});

test("a repeated commit learns its outcome in one round trip, and locks nothing", () => {
  const cluster = new Regions(600);
  const call = { writes: writesOf("1"), id: idOf(1) };
  const first = cluster.transact("n1", { ...call, isFirst: true });
  cluster.run(2000);
  const repeat = () => assert.deepEqual(cluster.transact("n2", { ...call, timeoutMs: 700 }), first);
  assert.deepEqual(sentDuring(cluster, repeat), ["prepare"]);
});

test("a request waits for its ticket also when attempts are slow, as long as one of them fits", () => {
  const table = [
    [0, 2000],
    [300, 2000],
    [750, 1500],
    [1500, 1000],
    [1800, 1000],
    [2600, 400],
    [4000, 0],
  ];
  assert.deepEqual(
    table.map(([usualMs = 0]) => [usualMs, longestWaitMs(3000, usualMs)]),
    table,
  );
});
