/** One node with a slow disk, a hung disk or late messages does no more harm than a dead one. All times are virtual. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Level } from "../../../src/core/config/limits.js";
import { lastStampOf } from "../../../src/core/crdt/causal-context.js";
import type { Op } from "../../../src/core/crdt/operation.js";
import type { SimClusterOptions } from "../../../src/sim/sim-cluster.js";
import { BUCKET, kindOf } from "../agreement/transactions/transaction-cluster.js";
import { ADD, type Ended, FAULTS, LIMPING, LimpingCluster, writeOf } from "./limping-cluster.js";

const TWO_DATACENTERS: Partial<SimClusterOptions> = {
  nodes: 6,
  replication: { east: 3, west: 3 },
  distanceMs: 20,
  place: (index) => ({ datacenter: index < 3 ? "east" : "west", rack: `r${index}` }),
};

interface Setting {
  readonly options: Partial<SimClusterOptions>;
  readonly level: Level;
  /** The kinds of calls that cannot do without the limping node, and would fail if it were dead. */
  readonly exempt?: RegExp;
}

const SETTINGS: Readonly<Record<string, Setting>> = {
  "three nodes": { options: {}, level: "QUORUM" },
  "five nodes": { options: { nodes: 5 }, level: "QUORUM" },
  "two replicas": { options: { replication: 2 }, level: "ONE", exempt: /agreed|conditional|transaction|idempotent/ },
  "two datacenters": { options: TWO_DATACENTERS, level: "EACH_QUORUM" },
};

for (const [name, { options, level, exempt }] of Object.entries(SETTINGS)) {
  for (const fault of FAULTS) {
    test(`with ${name}, every kind of call goes around a ${fault}`, () => {
      const cluster = new LimpingCluster(options);
      const before = cluster.load(cluster.ids, 2400, level);
      const recover = cluster.limp(fault);
      // A node with a bad disk coordinates too. Nothing can speed up the calls through a late one.
      const during = cluster.load(fault === "late node" ? cluster.healthy : cluster.ids, 8000, level);

      const usualMs = (kind: string): number => Math.max(...ofKind(before, kind).map(({ tookMs }) => tookMs));
      const judged = during.filter(({ kind }) => !exempt?.test(kind));
      assert.deepEqual(
        judged.filter(({ beganMs, failure }) => beganMs > 1000 && failure !== undefined),
        [],
      );
      assert.deepEqual(
        judged.filter(({ kind, beganMs, tookMs }) => beganMs > 3000 && tookMs > usualMs(kind) + 100),
        [],
      );

      recover();
      cluster.run(6000);
      const adds = ofKind([...before, ...during], "add");
      const acknowledged = adds.filter(({ failure }) => failure === undefined).length;
      const sum = cluster.added("ALL");
      assert.ok(sum >= acknowledged && sum <= adds.length, `${sum} of ${acknowledged} increments count`);
    });
  }
}

function ofKind(calls: readonly Ended[], wanted: string): Ended[] {
  return calls.filter(({ kind }) => kind === wanted);
}

/** The replica that makes a change, which is the first one that its coordinator asks. */
function makerOf(cluster: LimpingCluster, at: string, bucket: string, op?: Op): string | undefined {
  const outcome = cluster.write(at, writeOf(bucket, cluster.keyAtLimping(bucket), op));
  return (outcome.ok ? outcome : outcome.failure).replicas[0]?.node;
}

test("a replica gets its place back when its disk has recovered", () => {
  const cluster = new LimpingCluster();
  const makers = () => [makerOf(cluster, LIMPING, "counter", ADD), makerOf(cluster, "n1", BUCKET)];
  const recover = cluster.limp("slow disk");
  cluster.load(cluster.ids, 2000);
  assert.ok(!makers().includes(LIMPING));
  recover();
  cluster.load(cluster.ids, 600);
  assert.deepEqual(makers(), [LIMPING, LIMPING]);
});

test("the order stays if all disks are slow, and distance is no lag", () => {
  const slow = new LimpingCluster();
  for (const id of slow.ids) slow.storage(id).delaySyncs(150);
  const far = new LimpingCluster({
    distanceMs: 60,
    place: (index) => ({ datacenter: index < 2 ? "east" : "west", rack: `r${index}` }),
  });
  for (const cluster of [slow, far]) {
    cluster.load(cluster.ids, 2000);
    assert.equal(cluster.partsOf("n1").coordinators.single.replicaLag.isSuspect(LIMPING), false);
    // A coordinator proposes an idle key itself if its replicas are far apart.
    assert.equal(makerOf(cluster, "n1", BUCKET), cluster === far ? "n1" : LIMPING);
    assert.equal(makerOf(cluster, LIMPING, "counter", ADD), LIMPING);
  }
});

test("a merged key of Redis stays at a slow replica, and leaves one that hangs", () => {
  const incr: Op = { kind: "edit-redis", nowMs: 0, edits: [{ kind: "add", type: "string", name: "", by: "1" }] };
  for (const fault of FAULTS) {
    const cluster = new LimpingCluster();
    cluster.limp(fault);
    cluster.load(cluster.ids, 3000);
    const makers: Set<string | undefined> = new Set(cluster.ids.map((at) => makerOf(cluster, at, "redis", incr)));
    assert.equal(makers.size, 1, fault);
    assert.equal(makers.has(LIMPING), fault !== "hung disk", fault);
  }
});

test("a key's first change waits for a lagging replica that its majority needs", () => {
  const cluster = new LimpingCluster();
  cluster.limp("late node");
  cluster.load(["n1"], 1000);
  cluster.network.pause("n2");
  const outcome = cluster.write("n1", { ...writeOf("counter", "new", ADD), timeoutMs: 150 });
  assert.deepEqual(outcome.ok || [outcome.failure.kind, outcome.failure.mayHaveApplied], ["timeout", false]);
});

test("a hot key keeps a healthy proposer whose queue it fills", () => {
  const cluster = new LimpingCluster();
  cluster.network.msPerFrame = 2;
  const { failed, proposers } = cluster.hammer(cluster.keyAtLimping(BUCKET), cluster.ids, 64, 4000);
  assert.deepEqual([failed, [...proposers]], [0, [LIMPING]]);
});

for (const fault of FAULTS) {
  test(`all nodes agree on the proposer of their only key beside a ${fault}`, () => {
    const cluster = new LimpingCluster();
    const hammer = (forMs: number) => cluster.hammer(cluster.keyAtLimping(BUCKET), cluster.ids, 1, forMs);
    const usual = hammer(500).made;
    cluster.limp(fault);
    hammer(3000);
    const { made, failed, proposers } = hammer(500);
    assert.deepEqual([failed, proposers.size], [0, 1]);
    assert.ok(made > usual / 2, `${made} of ${usual}`);
  });
}

test("stamps beyond the stored bound have an actor that no later process uses", () => {
  const cluster = new LimpingCluster();
  const actorOfPut = (): bigint | undefined => {
    const outcome = cluster.write(LIMPING, writeOf("register", "key"));
    assert.ok(outcome.ok);
    return lastStampOf(outcome.context)?.actor;
  };
  const own = actorOfPut();
  const actors = new Set([own]);
  for (let life = 0; life < 2; life++) {
    cluster.limp("hung disk");
    cluster.run(3000);
    actors.add(actorOfPut());
    cluster.crash(LIMPING);
    cluster.startAll(2000);
    assert.equal(actorOfPut(), own);
  }
  assert.equal(actors.size, 3);
});

test("agreed gets teach a node how long its peers take", () => {
  const cluster = new LimpingCluster();
  for (let key = 0; key < 40; key++) assert.equal(kindOf(cluster.get("n1", `k${key}`)), "ok");
  const { latencies, clock } = cluster.partsOf("n1").coordinators.single;
  assert.ok(latencies.describe(LIMPING, clock.nowMs()).samples > 0);
});

test("an error tells a replica that is skipped from one that is down", () => {
  const cluster = new LimpingCluster({ limits: { breakerOpenMs: 60_000, breakerOpenMsMax: 60_000 } });
  cluster.limp("hung disk");
  cluster.load(["n1"], 3000);
  cluster.crash("n2");
  cluster.run(5000);
  const outcome = cluster.write("n1", writeOf("register", "key"));
  assert.equal(
    outcome.ok || outcome.failure.detail,
    "QUORUM needs 2 of 3 replicas, 1 alive; down: n2; up, but skipped after repeated timeouts or refusals: n3",
  );
});
