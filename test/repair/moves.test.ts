/** Replicas in a change of the layout. The tests hand the topologies to the nodes, as the cluster's log would. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { NodeId } from "../../src/ports.js";
import { ownersIn, partitionOf } from "../../src/ring/layout.js";
import { firstTopology, type Phase, type Topology } from "../../src/ring/topology.js";
import type { SimCluster, SimClusterOptions } from "../../src/sim/sim-cluster.js";
import { topologiesOfChange, type Wanted } from "../../src/sim/topologies.js";
import { utf8 } from "../../src/util/bytes.js";
import { tokenOf } from "../../src/util/hash.js";
import { clusterOf, putOf, readOf, rowsOf, WAIT_MS, write } from "../replica/tombstone-cluster.js";

const KEYS = Array.from({ length: 120 }, (_, index) => `key ${index}`);
const THREE = ["n1", "n2", "n3"];
const FIVE = [...THREE, "n4", "n5"];

/** A cluster, and what its log would do. */
class Changing {
  readonly cluster: SimCluster;
  topology: Topology;
  private coming: Topology[] = [];

  constructor(options: Partial<SimClusterOptions>, keys = KEYS) {
    this.cluster = clusterOf({ seed: 1, nodes: 5, spares: 2, partitions: 8, ...options });
    this.topology = firstTopology(this.cluster.layout);
    for (const key of keys) assert.ok(write(this.cluster, "n1", key, putOf(key), "ALL").ok);
    this.cluster.run(WAIT_MS);
  }

  get running(): NodeId[] {
    return this.cluster.ids.filter((id) => this.cluster.runs(id));
  }

  plan(wanted: Wanted): this {
    this.coming = topologiesOfChange(this.cluster.config, this.topology, wanted);
    return this;
  }

  get planned(): Topology["old"] {
    return (this.coming.at(-1) as Topology).old;
  }

  /** Goes through the phases up to this one. Each ends when all nodes that run have done their part. */
  goTo(phase: Phase): this {
    do {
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

  /** Ends the change, and waits until nobody has rows of others. */
  finish(): this {
    if (this.coming.length > 0) this.goTo("stable");
    this.cluster.runUntil(() => this.reports().every(({ undropped }) => undropped === 0));
    this.enter({ ...this.topology, leaving: [] });
    return this;
  }

  /** A key whose owners before and after the planned change meet a condition. */
  keyWhere(is: (old: readonly NodeId[], coming: readonly NodeId[]) => boolean): string {
    return KEYS.find((key) => is(ownersOf(this.topology.old, key), ownersOf(this.planned, key))) as string;
  }

  sumOf(metric: string, labels: Record<string, string>): number {
    return this.cluster.ids.reduce((sum, id) => sum + this.cluster.meter(id).sum(metric, labels), 0);
  }

  /** Each node that runs has exactly the rows that it owns, and each key has its value. */
  assertComplete(keys = KEYS): void {
    for (const id of this.running) {
      const owned = keys.filter((key) => ownersOf(this.topology.old, key).includes(id));
      assert.equal(rowsOf(this.cluster, id), owned.length, `the rows of ${id}`);
      assert.equal(this.cluster.member(id).treeFault(), undefined);
    }
    for (const key of keys) assert.equal(readOf(this.cluster, "n1", key), key);
  }

  private reports() {
    return this.running.map((id) => this.cluster.member(id).progress());
  }

  private enter(topology: Topology): void {
    this.topology = topology;
    this.cluster.follow(topology);
    this.cluster.runUntil(() => this.reports().every(({ step }) => step === topology.step));
  }
}

function ownersOf(layout: Topology["old"], key: string): readonly NodeId[] {
  return ownersIn(layout, 0, partitionOf(layout.partitions, tokenOf(utf8(key))));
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
