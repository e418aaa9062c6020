/** Requests while the layout changes. All keys move from the first three nodes to the other three. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import type { Level } from "../../../src/core/config/limits.js";
import { planFor } from "../../../src/core/coordinator/quorum.js";
import type { Failed } from "../../../src/core/coordinator/requests.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import { ALL_RECORDS } from "../../../src/core/replica/storage-keys.js";
import { firstTopology, type Topology } from "../../../src/core/ring/topology.js";
import { SimCluster, type SimClusterOptions } from "../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../src/util/bytes.js";
import { topologiesOfChange } from "../../sim/topologies.js";

const OLD = ["n1", "n2", "n3"];
const NEW = ["n4", "n5", "n6"];
const ASKED = { key: utf8("key"), level: "QUORUM", timeoutMs: 1000 } as const;
const READ = { ...ASKED, hedge: DEFAULT_HEDGE, readRepair: true };
const AGREED = { bucket: { isAgreed: true } };

class Move {
  readonly cluster: SimCluster;
  private readonly steps: Topology[];

  constructor(options: Partial<SimClusterOptions> = {}) {
    this.cluster = new SimCluster({ seed: "moving", nodes: 6, spares: 3, partitions: 2, ...options });
    this.cluster.startAll();
    this.steps = topologiesOfChange(this.cluster.config, firstTopology(this.cluster.layout), { members: NEW });
  }

  /** Takes all nodes through the phases up to this one. `late` learn of the last only after 100 ms. */
  reach(phase: Topology["phase"], late: readonly string[] = [], aboveUs = 0): void {
    const { cluster } = this;
    const hasCopied = (node: string) => cluster.member(node).progress().unreadyNew === 0;
    for (let isThere = false; !isThere;) {
      const topology = { ...(this.steps.shift() as Topology), aboveUs };
      isThere = topology.phase === phase;
      if (topology.phase === "read-new") cluster.runUntil(() => NEW.every(hasCopied));
      cluster.follow(
        topology,
        cluster.ids.filter((node) => !(isThere && late.includes(node))),
      );
      if (isThere) cluster.clock.after(100, () => cluster.follow(topology, late));
      if (!isThere || late.length === 0) cluster.run(200);
    }
  }

  put(at: string, value: string, bucket = "b", sort?: string) {
    const op = { kind: "put", contentType: "", value: utf8(value), expiresAtMs: undefined } as const;
    return this.cluster.write(at, {
      ...ASKED,
      bucket,
      sort: sort === undefined ? sort : utf8(sort),
      op,
      context: EMPTY_CONTEXT,
    });
  }

  get(at: string, bucket = "b"): string {
    const { view } = ok(this.cluster.read(at, { ...READ, bucket }));
    return view.contents.map(({ value }) => Buffer.from(value).toString()).join();
  }

  cutOff(nodes: readonly string[]): void {
    for (const node of nodes) for (const other of OLD) this.cluster.network.cut(other, node);
  }

  holders(): string[] {
    return this.cluster.ids.filter(
      (node) => this.cluster.disk(node).keys(ALL_RECORDS.from, ALL_RECORDS.to, 1).length > 0,
    );
  }
}

function ok<Outcome extends { ok: true } | Failed>(outcome: Outcome): Extract<Outcome, { ok: true }> {
  assert.ok(outcome.ok, outcome.ok ? "" : outcome.failure.detail);
  return outcome as Extract<Outcome, { ok: true }>;
}

for (const [name, options] of [["a write", {}] as const, ["an agreed write", AGREED] as const]) {
  test(`${name} needs a majority of the old owners and one of the new`, () => {
    const move = new Move(options);
    move.reach("write-both");
    move.cutOff(["n4"]);
    ok(move.put("n1", "first"));
    move.cutOff(["n5"]);
    assert.equal(move.put("n1", "second").ok, false);
  });
}

test("a read answers a value only when the new owners hold it too", () => {
  const move = new Move();
  ok(move.put("n1", "value"));
  move.reach("write-both");
  assert.deepEqual(move.holders(), OLD);
  assert.equal(move.get("n1"), "value");
  assert.ok(move.holders().filter((node) => NEW.includes(node)).length >= 2);
});

const PHASES = ["write-both", "copy", "read-new", "pause", "write-new", "stable"] as const;

const ADD = { ...ASKED, bucket: "counter", op: { kind: "add", by: 1 }, context: EMPTY_CONTEXT } as const;
const RANGE = { ...READ, bucket: "row", from: undefined, to: undefined, cellsMax: 10 };
const LIST = { ...READ, bucket: "b", after: undefined, keysMax: 10 };

/** Each gets the number of the round, from 1. Before the first, the key has the value 0 and one cell. */
const REQUESTS: Record<string, (move: Move, round: number) => void> = {
  read: (move) => assert.equal(move.get("n1"), "0"),
  write: (move, round) => {
    ok(move.put("n1", `${round}`));
    assert.equal(move.get("n4"), `${round}`);
  },
  increment: (move, round) => {
    ok(move.cluster.write("n1", ADD));
    assert.equal(move.get("n4", "counter"), `{"value":${round}}`);
  },
  range: ({ cluster }) => assert.equal(ok(cluster.range("n1", RANGE)).cells.length, 1),
  listing: ({ cluster }) => assert.equal(ok(cluster.list("n1", LIST)).keys.length, 1),
  batch: ({ cluster }) => {
    const { reads, writes } = cluster.batch("n1", { reads: [{ ...READ, bucket: "b" }], writes: [ADD] });
    for (const outcome of [...reads, ...writes]) ok(outcome);
  },
};

function throughAllPhases(options: Partial<SimClusterOptions>, request: (move: Move, round: number) => void): void {
  for (const late of [OLD, NEW, ["n2", "n3", ...NEW]]) {
    const move = new Move(options);
    ok(move.put("n1", "0"));
    if (options.types !== undefined) ok(move.put("n1", "0", "row", "cell"));
    for (const [index, phase] of PHASES.entries()) {
      move.reach(phase, late);
      request(move, index + 1);
      move.cluster.run(200);
    }
  }
}

for (const [name, request] of Object.entries(REQUESTS)) {
  test(`no ${name} fails while some nodes learn each step late`, () =>
    throughAllPhases({ types: ["counter", "row"] }, request));
  if (name === "read" || name === "write")
    test(`no agreed ${name} fails while some nodes learn each step late`, () => throughAllPhases(AGREED, request));
}

test("a write that began before the change is not acknowledged by the old owners alone", () => {
  const move = new Move({ commitMs: 50 });
  const [writeBoth] = topologiesOfChange(move.cluster.config, move.cluster.topology, { members: NEW });
  ok(move.put("n1", "first"));
  move.cluster.clock.after(10, () => move.cluster.follow(writeBoth as Topology));
  ok(move.put("n1", "second"));
  assert.ok(move.holders().filter((node) => NEW.includes(node)).length >= 2);
});

test("a node that has missed the whole change cannot write to the old owners", () => {
  const move = new Move();
  const follow = move.cluster.follow.bind(move.cluster);
  move.cluster.follow = (topology, ids = []) =>
    follow(
      topology,
      ids.filter((node) => node !== "n1"),
    );
  move.reach("copy");
  const outcome = move.put("n1", "stale");
  assert.ok(!outcome.ok && outcome.failure.kind === "timeout");
});

test("after a change, ballots are above those that the old owners have named", () => {
  const move = new Move(AGREED);
  move.reach("pause");
  const aboveUs = (move.cluster.clock.wallMs() + 2000) * 1000;
  move.reach("stable", [], aboveUs);
  ok(move.put("n4", "value"));
  assert.ok(NEW.some((node) => move.cluster.member(node).progress().highestBallotUs > aboveUs));
});

test("a level is met in each datacenter of both layouts, and as far as the other layout can", () => {
  const owners = (text: string) =>
    text.split(" ").map((node) => ({ node, datacenter: node.slice(0, 1), alive: true, avoided: false }));
  const otherLayoutGroups = (level: Level, asked: string, other: string) => {
    const plan = planFor(level, owners(asked), { self: "a1", datacenter: "a" }, owners(other));
    assert.ok(plan.ok);
    return plan.otherLayoutGroups
      .map((group) => `${group.needed} of ${group.replicas.map(({ node }) => node)}`)
      .join(" + ");
  };
  assert.equal(otherLayoutGroups("EACH_QUORUM", "a1 a2 a3", "a1 a2 a4 b1 b2 b3"), "2 of a1,a2,a4 + 2 of b1,b2,b3");
  assert.equal(otherLayoutGroups("LOCAL_QUORUM", "a1 a2 a3", "a1 a2 a4 b1 b2 b3"), "2 of a1,a2,a4");
  assert.equal(otherLayoutGroups("LOCAL_QUORUM", "a1 a2 b1 b2", "b1 b2"), "2 of b1,b2");
  assert.equal(otherLayoutGroups("THREE", "a1 a2 a3", "a1 a2"), "2 of a1,a2");
});
