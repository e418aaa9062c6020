/**
 * Stories in which one guard of a change of the layout is all that prevents harm; mutants/layout-mutants.ts removes each.
 * The leader's decisions are those of production, and each story says which nodes learn them.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { type Envelope, RaftDriver } from "../../../src/core/cluster-log/driver.js";
import { firstState } from "../../../src/core/cluster-log/founding.js";
import { awaited, nextCommand, type ProgressReport } from "../../../src/core/cluster-log/next-command.js";
import { apply, type ClusterState, type Command, positionOf } from "../../../src/core/cluster-log/state.js";
import type { NodeId, World } from "../../../src/core/ports.js";
import { firstTopology, type Phase } from "../../../src/core/ring/topology.js";
import { SimClock } from "../../../src/sim/clock.js";
import { SimDisk } from "../../../src/sim/disk.js";
import { SimRandom } from "../../../src/sim/random.js";
import { SimCluster, type SimClusterOptions } from "../../../src/sim/sim-cluster.js";
import { SimStorage } from "../../../src/sim/storage.js";
import { layoutFor } from "../../../src/sim/topologies.js";
import { Deadline } from "../../eventually.js";
import { putOf, readOf, write } from "../replica/tombstone-cluster.js";

const OLD = ["n1", "n2", "n3"];
const NEW = ["n4", "n5", "n6"];
const ATTRIBUTION = { by: "", atMs: 0 };

/** All keys move from the first three nodes to the other three. */
class Story {
  readonly cluster: SimCluster;
  state: ClusterState;
  learners: readonly NodeId[] = [...OLD, ...NEW];

  constructor(options: Partial<SimClusterOptions> = {}) {
    this.cluster = new SimCluster({ seed: 1, nodes: 6, spares: 3, partitions: 1, ...options });
    this.cluster.startAll();
    this.state = firstState(firstTopology(this.cluster.layout), new Map(), new Map(), ATTRIBUTION, "n1");
  }

  get phase(): Phase {
    return this.state.topology.phase;
  }

  plan(dead: readonly NodeId[] = []): void {
    const layout = layoutFor(this.cluster.config, this.state.topology.old, { members: NEW });
    this.enter({ kind: "plan", layout, dead });
  }

  enter(command: Command, after = this.state.revision): void {
    this.state = apply(this.state, { ...command, ...ATTRIBUTION, after }) as ClusterState;
    this.cluster.follow(this.state.topology, this.learners);
  }

  /** The leader works until this phase begins, or the time is over. */
  lead(to: Phase, forMs = 3000): Phase {
    for (let ms = 0; ms < forMs && this.phase !== to; ms += 20) {
      this.cluster.run(20);
      const command = nextCommand(this.state, this.reports());
      if (command !== undefined) this.enter(command);
    }
    return this.phase;
  }

  /** Each start of a node counts as a new store. */
  reports(): Map<NodeId, ProgressReport> {
    const { cluster } = this;
    const rest = { address: undefined, position: positionOf(this.state), voters: [] };
    const reportOf = (id: NodeId): ProgressReport => {
      return { ...cluster.member(id).progress(), ...rest, voterId: `${id}/${cluster.startsOf(id)}` };
    };
    return new Map(cluster.ids.filter((id) => cluster.runs(id)).map((id) => [id, reportOf(id)]));
  }

  teach(learners: readonly NodeId[]): void {
    this.learners = learners;
    this.cluster.follow(this.state.topology, learners);
  }

  /** Lets the change end without further faults, and reads the key from its new owners. */
  finish(): string | undefined {
    this.cluster.network.heal();
    this.teach(this.cluster.ids);
    assert.equal(this.lead("stable", 30_000), "stable");
    return readOf(this.cluster, "n4", "key", this.cluster.config.defaults.isAgreed ? "QUORUM" : "ALL");
  }
}

test("new owners are not asked while the only ready old owner has missed a write", () => {
  const story = new Story();
  const { cluster } = story;
  cluster.network.partition([["n1"], OLD.slice(1)]);
  assert.ok(write(cluster, "n2", "key", putOf("value")).ok);
  for (const id of OLD.slice(1)) cluster.crash(id);
  cluster.network.heal();
  cluster.wipe("n2");
  cluster.start("n2");
  story.plan(["n3"]);
  assert.equal(story.lead("read-new", 8000), "copy");
  cluster.start("n3");
  assert.equal(story.finish(), "value");
});

test("new owners are not asked while they cannot reach the only owner of a write at ONE", () => {
  const story = new Story();
  story.cluster.network.partition([["n3"], ["n1", "n2", ...NEW]]);
  assert.ok(write(story.cluster, "n3", "key", putOf("value"), "ONE").ok);
  story.plan();
  assert.equal(story.lead("read-new", 8000), "copy");
  assert.equal(story.finish(), "value");
});

test("writes at ALL include an old owner as long as it may answer at ONE", () => {
  const story = new Story();
  story.plan();
  story.lead("copy");
  story.learners = ["n2", "n3", ...NEW];
  assert.equal(story.lead("read-new"), "read-new");
  story.lead("write-new", 1000);
  const { ok } = write(story.cluster, "n4", "key", putOf("value"), "ALL");
  assert.ok(!ok || readOf(story.cluster, "n1", "key", "ONE") === "value");
});

test("a write by the old layout that is acknowledged after the copying has begun is copied", () => {
  const story = new Story();
  story.teach(["n2", "n3", ...NEW]);
  story.plan(["n1"]);
  story.learners = NEW;
  assert.equal(story.lead("copy"), "copy");
  story.cluster.run(3000);
  assert.ok(write(story.cluster, "n1", "key", putOf("value")).ok);
  story.cluster.crash("n1");
  assert.equal(story.finish(), "value");
});

test("no phase ends while a majority of the old owners, or of the new ones, has not learnt of it", () => {
  for (const late of [OLD.slice(1), NEW.slice(1)]) {
    const story = new Story();
    const others = story.cluster.ids.filter((id) => !late.includes(id));
    story.teach(others);
    story.plan();
    for (const next of ["copy", "read-new", "pause", "write-new", "stable"] as const) {
      assert.notEqual(story.lead(next, 400), next);
      story.teach(story.cluster.ids);
      story.learners = others;
      assert.equal(story.lead(next), next);
    }
  }
});

test("a decision that two leaders have proposed ends one phase only", () => {
  const story = new Story();
  story.plan();
  const { revision } = story.state;
  for (let leader = 0; leader < 2; leader++) story.enter({ kind: "next", aboveUs: 0 }, revision);
  assert.equal(story.phase, "copy");
});

test("what a new owner has reported is void once it has another disk", () => {
  const story = new Story();
  const { cluster } = story;
  story.plan();
  story.lead("copy");
  cluster.runUntil(() => awaited(story.state, story.reports()).length === 0);
  const late = story.reports();
  cluster.crash("n4");
  cluster.wipe("n4");
  cluster.start("n4");
  story.lead("read-new", 20);
  assert.deepEqual(
    awaited(story.state, late).map(({ node }) => node),
    ["n4"],
  );
});

test("ballots after a change are above one from a fast clock, which only old owners have promised", () => {
  const clock = (index: number) => (index < OLD.length ? { offsetMs: 4000 } : {});
  const story = new Story({ bucket: { isAgreed: true }, clock });
  const highestOf = (ids: string[]) => Math.max(...ids.map((id) => story.reports().get(id)?.highestBallotUs ?? 0));
  assert.ok(write(story.cluster, "n1", "other", putOf("other")).ok);
  const promisedUs = highestOf(OLD);
  story.plan();
  story.finish();
  assert.ok(story.state.topology.aboveUs >= promisedUs);
  assert.ok(write(story.cluster, "n4", "key", putOf("value")).ok);
  assert.ok(highestOf(NEW) > promisedUs);
});

test("one old owner whose clock is far ahead does not lift the ballots of all", () => {
  const story = new Story();
  story.plan();
  story.lead("pause");
  story.cluster.run(100);
  const highest: Record<NodeId, number> = { n1: 5, n2: 1e15, n3: 7 };
  const reports = [...story.reports()].map(
    ([id, each]) => [id, { ...each, highestBallotUs: highest[id] ?? 0 }] as const,
  );
  assert.deepEqual(nextCommand(story.state, new Map(reports)), { kind: "next", aboveUs: 7 });
});

test("when most old owners are given up, ballots begin above those of every new owner", () => {
  const story = new Story();
  story.plan();
  story.lead("pause");
  for (const node of OLD.slice(1)) {
    story.cluster.crash(node);
    story.enter({ kind: "left", node, isDead: true });
  }
  story.cluster.run(100);
  const reports = story.reports();
  const last = reports.get("n6") as ProgressReport;
  reports.delete("n6");
  assert.equal(nextCommand(story.state, reports), undefined);
  reports.set("n6", { ...last, highestBallotUs: 9 });
  assert.deepEqual(nextCommand(story.state, reports), { kind: "next", aboveUs: 9 });
});

test("old owners that die when all rows are copied can be given up in that phase", () => {
  const story = new Story();
  story.plan();
  story.lead("copy");
  story.cluster.runUntil(() => awaited(story.state, story.reports()).length === 0);
  for (const node of OLD) {
    story.cluster.crash(node);
    story.enter({ kind: "left", node, isDead: true });
  }
  assert.equal(story.lead("stable"), "stable");
});

test("a voter that is killed as its vote leaves does not vote again in that term", () => {
  const clock = new SimClock();
  const disk = new SimDisk();
  const votes: Envelope[] = [];
  for (const candidate of ["b", "c"]) {
    const storage = new SimStorage({ clock, disk, commitMs: 1 });
    const host = { self: "a", nodes: () => ["a", "b", "c"], onState() {}, onRead() {}, onFatal() {} };
    const driver = new RaftDriver({ storage, random: new SimRandom(1) } as unknown as World, undefined, {
      ...host,
      send: (vote) => void votes.push(vote),
    });
    const request = { kind: "request-vote", isPreVote: false, lastLogIndex: 0, lastLogTerm: 0, term: 1 } as const;
    const before = votes.length;
    driver.receive({ logId: "log", message: { ...request, from: `${candidate}/1`, to: "a" } });
    storage.release();
    for (const deadline = new Deadline(); votes.length === before && clock.step(); deadline.check());
    storage.crash("lost");
  }
  assert.deepEqual(
    votes.map(({ message }) => message.to),
    ["b"],
  );
});
