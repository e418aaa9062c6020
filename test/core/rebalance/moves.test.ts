/** Replicas in a change of the layout. The tests hand the topologies to the nodes, as the cluster log would. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { NodeId } from "../../../src/core/ports.js";
import { ALL_AGREEMENTS } from "../../../src/core/replica/agreement/acceptor.js";
import { WHOLE_SHELF } from "../../../src/core/replica/buckets/shelf-records.js";
import { HintStore } from "../../../src/core/replica/hints.js";
import { ALL_RECORDS } from "../../../src/core/replica/storage-keys.js";
import { computeLayout, type Layout, partitionOf, replicasIn } from "../../../src/core/ring/layout.js";
import { firstTopology, type Phase, type Topology } from "../../../src/core/ring/topology.js";
import type { SimCluster, SimClusterOptions } from "../../../src/sim/sim-cluster.js";
import type { Wanted } from "../../../src/sim/topologies.js";
import { utf8 } from "../../../src/util/bytes.js";
import { tokenOf } from "../../../src/util/hash.js";
import { Deadline } from "../../eventually.js";
import { topologiesOfChange } from "../../sim/topologies.js";
import { clusterOf, DELETE, putOf, readOf, recordCountOf, WAIT_MS, write } from "../replica/tombstone-cluster.js";

const KEYS = Array.from({ length: 40 }, (_, index) => `key ${index}`);
const THREE = ["n1", "n2", "n3"];
const FIVE = [...THREE, "n4", "n5"];
/** n4 takes the place of n3. */
const REPLACED = { members: ["n1", "n2", "n4"] };
/** Hints do not expire during a test. */
const PATIENT = { limits: { writeAgeMsMax: 3_600_000 } };
const AGREED = { bucket: { isAgreed: true }, ...PATIENT };

/** A cluster, and what its log would do. */
class Changing {
  readonly cluster: SimCluster;
  topology: Topology;
  private coming: Topology[] = [];

  constructor(options: Partial<SimClusterOptions>, keys = KEYS) {
    this.cluster = clusterOf({ seed: 1, nodes: 5, spares: 2, partitions: 8, ...options });
    this.topology = firstTopology(this.cluster.layout);
    for (const key of keys) assert.ok(write(this.cluster, "n1", key, putOf(key)).ok);
    this.cluster.run(WAIT_MS);
  }

  get running(): NodeId[] {
    return this.cluster.ids.filter((id) => this.cluster.runs(id));
  }

  /** It does not wait for the nodes that are down now. */
  plan(wanted: Wanted): this {
    const dead = this.cluster.ids.filter((id) => !this.cluster.runs(id));
    this.coming = topologiesOfChange(this.cluster.config, { ...this.topology, dead }, wanted);
    return this;
  }

  get planned(): Layout {
    return (this.coming.at(-1) as Topology).old;
  }

  /** Goes through the phases up to this one. Each ends when all nodes that run have done their part. */
  goTo(phase: Phase): this {
    const deadline = new Deadline();
    do {
      deadline.check();
      if (this.topology.phase === "copy") this.awaitCopies();
      const next = this.coming.shift() as Topology;
      const ballots = this.topology.phase === "pause" ? this.reports().map((each) => each.highestBallotUs) : [];
      const leaving = next.phase === "stable" ? this.running : this.topology.leaving;
      this.enter({ ...next, leaving, aboveUs: Math.max(this.topology.aboveUs, ...ballots) });
    } while (this.topology.phase !== phase);
    return this;
  }

  cancel(): this {
    const { step } = this.topology;
    this.coming = [];
    this.enter({ ...this.topology, step: step + 1, phase: "stable", new: undefined, leaving: this.running });
    return this;
  }

  awaitCopies(): this {
    this.cluster.runUntil(() => this.reports().every(({ unreadyNew }) => unreadyNew === 0));
    return this;
  }

  /** Ends the change, and waits until nobody has records of others. */
  finish(): this {
    if (this.coming.length > 0) this.goTo("stable");
    this.cluster.runUntil(() => this.reports().every(({ undropped }) => undropped === 0));
    this.enter({ ...this.topology, leaving: [] });
    return this;
  }

  /** Writes a key at ONE so that only this node has it, and kills the node. */
  writeOnlyAt(node: NodeId, key: string): void {
    const { cluster } = this;
    cluster.network.partition([[node], cluster.ids.filter((id) => id !== node)]);
    assert.ok(write(cluster, node, key, putOf(key), "ONE").ok);
    cluster.run(100);
    cluster.crash(node);
    cluster.run(WAIT_MS);
    cluster.network.heal();
  }

  sumOf(metric: string, labels: Record<string, string>): number {
    return this.cluster.ids.reduce((sum, id) => sum + this.cluster.meter(id).sum(metric, labels), 0);
  }

  /** Each node that runs has exactly the records that it owns, and each key has its value. */
  assertComplete(keys = KEYS): void {
    for (const id of this.running) {
      const owned = keys.filter((key) => ownersOf(this.topology.old, key).includes(id));
      assert.equal(recordCountOf(this.cluster, id), owned.length, `the rows of ${id}`);
      assert.equal(this.cluster.member(id).treeFault(), undefined);
    }
    const level = this.cluster.config.defaults.isAgreed ? "QUORUM" : "ALL";
    for (const key of keys) assert.equal(readOf(this.cluster, "n1", key, level), key);
  }

  private reports() {
    return this.running.map((id) => this.cluster.member(id).progress());
  }

  enter(topology: Topology): void {
    this.topology = topology;
    this.cluster.follow(topology);
    this.cluster.runUntil(() => this.reports().every(({ step }) => step === topology.step));
  }
}

function ownersOf(layout: Layout, key: string): readonly NodeId[] {
  return replicasIn(layout, 0, partitionOf(layout.partitions, tokenOf(utf8(key))));
}

test("a cluster grows and shrinks, and each row moves once to each new owner", () => {
  const it = new Changing({});
  let least = 0;
  for (const members of [FIVE, THREE]) {
    it.plan({ members });
    for (const key of KEYS) {
      least += ownersOf(it.planned, key).filter((id) => !ownersOf(it.topology.old, key).includes(id)).length;
    }
    it.finish().assertComplete();
    assert.equal(it.sumOf("murmur_sync_rows_total", { direction: "pulled" }), least);
    assert.equal(it.sumOf("murmur_sync_rows_total", { direction: "pushed" }), 0);
  }
});

test("a newcomer holds writes before it has copied, and no node is rebuilding for that", () => {
  const it = new Changing({}).plan(REPLACED).goTo("write-both");
  assert.ok(write(it.cluster, "n1", "new", putOf("new"), "ALL").ok);
  assert.equal(recordCountOf(it.cluster, "n4"), 1);
  assert.equal(it.cluster.member("n4").progress().unreadyNew, 8);
  assert.equal(it.cluster.member("n4").waitsFor(), undefined);
  it.finish().assertComplete([...KEYS, "new"]);
});

test("a dead node is replaced, and its successor takes part in agreements", () => {
  const it = new Changing(AGREED);
  it.cluster.crash("n3");
  it.plan(REPLACED).finish();
  it.cluster.crash("n2");
  for (const key of KEYS) assert.equal(readOf(it.cluster, "n4", key, "QUORUM"), key);
  assert.ok(write(it.cluster, "n4", "new", putOf("new")).ok);
});

test("a damaged record does not hold up the replacement of a dead node", () => {
  const it = new Changing({});
  it.cluster.crash("n3");
  const disk = it.cluster.disk("n2");
  const [storageKey] = disk.keys(ALL_RECORDS.from, ALL_RECORDS.to, 1);
  disk.flip(storageKey as Uint8Array, 9);
  // While n3 may come back, it may have a write that n1 lacks.
  for (const key of KEYS) readOf(it.cluster, "n2", key, "ONE");
  it.cluster.run(30_000);
  assert.equal(it.sumOf("murmur_repaired_rows_total", {}), 0);
  it.plan(REPLACED).goTo("write-both");
  for (const key of KEYS) readOf(it.cluster, "n2", key, "ONE");
  it.cluster.run(30_000);
  assert.equal(it.sumOf("murmur_repaired_rows_total", {}), 1);
  it.finish().assertComplete();
});

test("one old owner of three is too few to copy from", () => {
  const it = new Changing({}).plan(REPLACED).goTo("write-both");
  for (const id of ["n2", "n3"]) it.cluster.crash(id);
  it.goTo("copy").cluster.run(5000);
  for (const id of ["n1", "n4"]) assert.equal(it.cluster.member(id).progress().unreadyNew, 8);
  it.cluster.startAll();
  it.finish().assertComplete();
});

test("old owners that have not learnt of the phase are not copied from", () => {
  const it = new Changing({}).plan(REPLACED).goTo("write-both");
  it.cluster.follow({ ...it.topology, step: it.topology.step + 1, phase: "copy" }, ["n1", "n4"]);
  it.cluster.run(5000);
  assert.equal(it.cluster.member("n4").progress().unreadyNew, 8);
  it.finish().assertComplete();
});

test("copying goes on after a restart, and fetches nothing twice", () => {
  const it = new Changing({ limits: { syncBatchRowsMax: 4 } }).plan(REPLACED).goTo("copy");
  it.cluster.runUntil(() => recordCountOf(it.cluster, "n4") >= KEYS.length / 2);
  it.cluster.crash("n4");
  it.cluster.start("n4");
  it.awaitCopies();
  assert.ok(it.sumOf("murmur_sync_rows_total", { direction: "pulled" }) <= KEYS.length + 4);
  it.cluster.crash("n4");
  it.cluster.start("n4");
  it.finish().assertComplete();
});

for (const phase of ["write-both", "copy", "read-new", "pause", "write-new"] as const) {
  for (const [node, role] of Object.entries({ n2: "stays", n3: "leaves", n4: "comes" })) {
    test(`an owner that ${role} loses its disk in the phase ${phase}`, () => {
      const keys = KEYS.slice(0, 8);
      const it = new Changing({ nodes: 4, spares: 1, partitions: 2, ...AGREED }, keys).plan(REPLACED).goTo(phase);
      const { cluster } = it;
      if (phase === "copy") it.awaitCopies();
      cluster.crash(node);
      cluster.wipe(node);
      cluster.start(node);
      const { unreadyOld, unreadyNew } = cluster.member(node).progress();
      assert.ok(unreadyOld + unreadyNew > 0);
      cluster.runUntil(() => cluster.member(node).waitsFor() === undefined);
      it.finish().assertComplete(keys);
      cluster.crash("n1");
      assert.ok(write(cluster, "n2", "new", putOf("new")).ok);
    });
  }
}

test("a cancelled change leaves nothing at the newcomers, and its copies do not count for the next", () => {
  const it = new Changing({}).plan(REPLACED).goTo("copy").awaitCopies();
  it.cancel().finish().assertComplete();
  it.plan(REPLACED).goTo("write-both");
  assert.equal(it.cluster.member("n4").progress().unreadyNew, 8);
  it.finish().assertComplete();
});

test("a newcomer that has slept through a cancel begins empty, and copies again", () => {
  const it = new Changing({}).plan(REPLACED).goTo("copy").awaitCopies();
  it.cluster.crash("n4");
  it.cancel();
  assert.ok(write(it.cluster, "n1", "new", putOf("new"), "ALL").ok);
  it.plan(REPLACED).goTo("write-both").cluster.start("n4");
  it.cluster.runUntil(() => it.cluster.member("n4").progress().undropped === 0);
  assert.equal(recordCountOf(it.cluster, "n4"), 0);
  assert.equal(it.cluster.member("n4").progress().unreadyNew, 8);
  it.finish().assertComplete([...KEYS, "new"]);
});

test("a write at ONE is copied before the new owners are asked, whichever old owner has it", () => {
  for (const node of THREE) {
    const it = new Changing({ nodes: 4, spares: 1, limits: { settleMs: 60_000 } }, []);
    it.writeOnlyAt(node, "lone");
    it.cluster.startAll(2000);
    it.plan({ members: ["n4"], replication: 1 })
      .goTo("copy")
      .awaitCopies();
    assert.equal(recordCountOf(it.cluster, "n4"), 1);
  }
});

test("an old owner whose first session broke off is met again, though the others are enough for a majority", () => {
  const it = new Changing({ nodes: 4, spares: 1, limits: { settleMs: 60_000 } }, []);
  const { cluster } = it;
  it.writeOnlyAt("n3", "lone");
  cluster.startAll(2000);
  it.plan({ members: ["n4"], replication: 1 }).goTo("write-both");
  cluster.network.cut("n4", "n3");
  it.goTo("copy");
  cluster.runUntil(() => cluster.meter("n4").sum("murmur_syncs_total", { end: "broken" }) > 0);
  cluster.network.heal();
  it.awaitCopies();
  assert.equal(recordCountOf(cluster, "n4"), 1);
});

test("a row that no owner can read does not hold a change up for ever", () => {
  const it = new Changing({ nodes: 4, spares: 1, limits: { settleMs: 60_000 } }, []);
  it.writeOnlyAt("n3", "lone");
  const disk = it.cluster.disk("n3");
  for (const key of disk.keys(ALL_RECORDS.from, ALL_RECORDS.to, 1)) disk.damage(key);
  it.cluster.startAll(2000);
  it.plan({ members: ["n4"], replication: 1 }).goTo("read-new");
  assert.equal(it.cluster.member("n4").progress().unreadyNew, 0);
});

test("a leaver that was not copied from hands over what only it has, however old, and no tombstone is forgotten before", () => {
  const it = new Changing({});
  const [gone, ...kept] = KEYS as [string, ...string[]];
  it.writeOnlyAt("n3", "lone");
  assert.ok(write(it.cluster, "n1", gone, DELETE).ok);
  it.plan(REPLACED).goTo("stable");
  it.enter({ ...it.topology, leaving: ["n3"] });
  it.cluster.run(10 * WAIT_MS);
  assert.equal(recordCountOf(it.cluster, "n1"), KEYS.length);
  it.cluster.start("n3");
  it.finish().cluster.run(120_000);
  assert.equal(readOf(it.cluster, "n1", gone), undefined);
  it.assertComplete([...kept, "lone"]);
});

for (const kind of ["files", "snapshot"] as const) {
  test(`an old copy (${kind}) of a node that has left brings nothing back`, () => {
    const it = new Changing({});
    const [gone, ...kept] = KEYS as [string, ...string[]];
    it.cluster.disk("n3").copy();
    it.plan(REPLACED).finish();
    assert.ok(write(it.cluster, "n1", gone, DELETE, "ALL").ok);
    it.cluster.runUntil(() => REPLACED.members.every((id) => recordCountOf(it.cluster, id) === kept.length));
    it.cluster.crash("n3");
    it.cluster.disk("n3").restore(kind);
    it.enter({ ...it.topology, leaving: ["n3"] });
    it.cluster.start("n3");
    it.finish().assertComplete(kept);
    // The node cannot tell that record from the only copy of a write.
    assert.equal(it.cluster.member("n3").shelf.read(WHOLE_SHELF).length, 1);
  });
}

test("a failed write that only the new owner got reaches the old one before reads go over, however old it is", () => {
  const it = new Changing({ nodes: 2, spares: 1, replication: 1 }, []).plan({ members: ["n2"] }).goTo("write-both");
  const { cluster } = it;
  cluster.network.partition([["n1"], ["n2"]]);
  assert.ok(!write(cluster, "n2", "k", putOf("failed")).ok);
  cluster.run(WAIT_MS);
  cluster.network.heal();
  assert.deepEqual([recordCountOf(cluster, "n1"), recordCountOf(cluster, "n2")], [0, 1]);
  it.goTo("copy").awaitCopies();
  assert.equal(readOf(cluster, "n1", "k"), "failed");
});

test("a hint for a node that has left goes to the present owners", () => {
  const it = new Changing(PATIENT, []);
  const { cluster } = it;
  cluster.network.partition([["n4"], [...THREE, "n5"]]);
  cluster.run(5000);
  assert.ok(write(cluster, "n4", "hinted", putOf("hinted"), "ANY").ok);
  cluster.crash("n4");
  cluster.network.heal();
  it.plan({ members: ["n5"], replication: 1 }).finish();
  for (const id of THREE) cluster.crash(id);
  cluster.start("n4");
  it.finish();
  assert.equal(readOf(cluster, "n5", "hinted"), "hinted");
  assert.deepEqual(cluster.member("n4").hints(), []);
});

test("a hint for a node that has left is dropped when it is too old for the owners", () => {
  const it = new Changing({}, []);
  it.cluster.crash("n3");
  it.cluster.run(5000);
  assert.ok(write(it.cluster, "n1", "old", putOf("old")).ok);
  it.cluster.runUntil(() => it.sumOf("murmur_hints_kept_total", {}) > 0);
  it.cluster.run(WAIT_MS);
  it.plan(REPLACED).finish();
  for (const id of it.running) assert.deepEqual(it.cluster.member(id).hints(), []);
});

test("a rerouted hint that a full disk did not delete is rerouted again", (context) => {
  const it = new Changing(PATIENT, []);
  const { cluster } = it;
  cluster.crash("n3");
  cluster.run(5000);
  assert.ok(write(cluster, "n1", "hinted", putOf("hinted")).ok);
  cluster.runUntil(() => it.sumOf("murmur_hints_kept_total", {}) > 0);
  const { onDelivered } = HintStore.prototype;
  function withFullDisks(this: HintStore, ...hint: Parameters<typeof onDelivered>) {
    for (const id of it.running) if (cluster.member(id).hints().length > 0) cluster.disk(id).fail(1, "full");
    onDelivered.apply(this, hint);
  }
  context.mock.method(HintStore.prototype, "onDelivered", withFullDisks, { times: 1 });
  it.plan(REPLACED).finish();
  cluster.run(10_000);
  for (const id of it.running) assert.deepEqual(cluster.member(id).hints(), []);
});

test("a state that a majority has accepted, and no row has, is found by wholly new owners", () => {
  const it = new Changing({ nodes: 6, spares: 3, ...AGREED }, []);
  const { cluster } = it;
  const recordsOf = (id: NodeId) => cluster.disk(id).keys(ALL_AGREEMENTS.from, ALL_AGREEMENTS.to, 9).length;
  assert.ok(write(cluster, "n1", "agreed", putOf("agreed")).ok);
  for (const id of THREE) cluster.crash(id);
  cluster.startAll();
  assert.deepEqual(
    THREE.map((id) => recordCountOf(cluster, id)),
    [0, 0, 0],
  );
  it.plan({ members: ["n4", "n5", "n6"] }).goTo("write-both");
  const reported = THREE.filter((id) => cluster.member(id).progress().highestBallotUs > 0);
  assert.ok(reported.length >= 2, "the promises of earlier processes are reported");
  it.finish();
  assert.deepEqual(THREE.map(recordsOf), [0, 0, 0]);
  assert.equal(readOf(cluster, "n4", "agreed", "QUORUM"), "agreed");
});

test("the replication goes from 1 to 3 to 2", () => {
  const it = new Changing({ nodes: 3, spares: 0, replication: 1 });
  for (const replication of [3, 2]) it.plan({ members: THREE, replication }).finish().assertComplete();
});

test("a datacenter is added and filled, and the first one removed", () => {
  const place = (index: number) => ({ datacenter: index < 3 ? "dc1" : "dc2", rack: `r${index}` });
  const it = new Changing({ place, replication: { dc1: 3 } });
  it.plan({ members: FIVE, replication: { dc1: 3, dc2: 2 } })
    .finish()
    .assertComplete();
  it.plan({ members: ["n4", "n5"], replication: { dc2: 2 } })
    .finish()
    .assertComplete();
});

test("a placement that is added while nodes run gets trees, and becomes ready", () => {
  const it = new Changing({ nodes: 3, spares: 0 });
  const { old } = it.topology;
  const wider = computeLayout(old, { ...old, placements: [{ replication: 2 }] }) as Layout;
  it.enter({ ...it.topology, step: 2, old: wider, bucketPlacements: new Map([["", 1]]) });
  it.cluster.runUntil(() => THREE.every((id) => it.cluster.member(id).waitsFor() === undefined));
  assert.ok(write(it.cluster, "n1", "new", putOf("new"), "ALL").ok);
  for (const id of THREE) assert.equal(it.cluster.member(id).treeFault(), undefined);
});

test("the bytes of partitions are estimated from their rows", () => {
  const { cluster } = new Changing({});
  const records = cluster.disk("n1").scan(ALL_RECORDS.from, ALL_RECORDS.to, KEYS.length, Number.POSITIVE_INFINITY);
  const stored = records.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
  const estimated = cluster
    .member("n1")
    .partitionBytes()
    .flat()
    .reduce((sum, bytes) => sum + bytes, 0);
  assert.ok(Math.abs(estimated - stored) <= 8, `${estimated} for ${stored}`);
});

test("a new owner fetches its partitions whole, each row once, and none of other partitions", () => {
  const changing = new Changing({ limits: { ...PATIENT.limits, syncFetchRowsMin: 1 } });
  changing.plan({ members: FIVE }).goTo("copy").awaitCopies();
  const gained = recordCountOf(changing.cluster, "n4") + recordCountOf(changing.cluster, "n5");
  assert.ok(gained > 0 && gained < 2 * KEYS.length);
  assert.equal(changing.sumOf("murmur_sync_rows_total", { direction: "pulled" }), gained);
  changing.finish().assertComplete();
});
