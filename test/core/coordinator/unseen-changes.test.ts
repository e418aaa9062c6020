/** At a level that needs a majority, a change of a counter, set or map follows every acknowledged change. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import type { WriteOutcome, WriteRequest } from "../../../src/core/coordinator/requests.js";
import { changeIdOf } from "../../../src/core/coordinator/update.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import type { View } from "../../../src/core/crdt/lattice.js";
import { type EditMap, NEVER_MS, type Op } from "../../../src/core/crdt/operation.js";
import { SimCluster, type SimClusterOptions } from "../../../src/sim/sim-cluster.js";
import { textOf, utf8 } from "../../../src/util/bytes.js";
import { tokenOf } from "../../../src/util/hash.js";
import { pick, SeededRandom } from "../../../src/util/seeded-random.js";
import { SEED } from "../../seed.js";
import { marking, TYPES, until } from "../crdt/lives/expiring-key.js";

const KEY = { bucket: "b", key: utf8("k"), timeoutMs: 2000 };
const DELETE: Op = { kind: "delete" };
const add = (by: number): Op => ({ kind: "add", by });
const editSet = (added: string[], remove: string[] = []): Op => ({ kind: "edit-set", add: added, remove });
const editMap = (parts: Partial<EditMap>): EditMap => {
  return { kind: "edit-map", set: [], counters: [], sets: [], maps: [], remove: [], ...parts };
};
const setRole = (role: string, parts: Partial<EditMap> = {}) => editMap({ set: [["role", `"${role}"`]], ...parts });
const MANY = Array.from({ length: 3000 }, (_, index) => `element-${index}`);

/** Without hints and anti-entropy, a replica stays behind until a call repairs it. */
class StaleCluster extends SimCluster {
  constructor(type: string, options: Partial<SimClusterOptions> = {}) {
    super({ seed: 1, bucket: { type }, limits: { hintRowsMax: 0, syncIntervalMs: 3_600_000 }, ...options });
    this.startAll();
  }

  breakLink(one: string, other: string): void {
    this.network.cut(one, other);
    this.network.cut(other, one);
    this.run(3000);
  }

  requestOf(op: Op, more: Partial<WriteRequest> = {}): WriteRequest {
    return { ...KEY, level: "QUORUM", op, context: EMPTY_CONTEXT, ...more };
  }

  attempt(node: string, op: Op, more?: Partial<WriteRequest>): WriteOutcome {
    return this.write(node, this.requestOf(op, more));
  }

  change(node: string, op: Op, more?: Partial<WriteRequest>) {
    const outcome = this.attempt(node, op, more);
    assert.ok(outcome.ok, outcome.ok ? "" : outcome.failure.detail);
    return { ...outcome, value: outcome.view && valueIn(outcome.view) };
  }

  /** Begins a change, and returns where its outcome will be. */
  begin(node: string, op: Op, more?: Partial<WriteRequest>): { outcome?: WriteOutcome } {
    const call: { outcome?: WriteOutcome } = {};
    this.member(node).write(this.requestOf(op, more), (outcome) => Object.assign(call, { outcome }));
    return call;
  }

  viewAt(node: string, level: WriteRequest["level"]): View {
    const outcome = this.read(node, { ...KEY, level, hedge: DEFAULT_HEDGE, readRepair: false });
    assert.ok(outcome.ok);
    return outcome.view;
  }

  /** The merge of all replicas, once all links work. */
  get value() {
    this.network.heal();
    this.network.distanceMs = () => 0;
    this.run(3000);
    return valueIn(this.viewAt("n2", "ALL"));
  }

  after(ms: number) {
    return until(Math.floor(this.clock.wallMs()) + ms);
  }

  counted(metric: string): number {
    return this.ids.reduce((sum, node) => sum + this.meter(node).sum(metric), 0);
  }
}

function valueIn({ contents: [content] }: View) {
  return content && JSON.parse(textOf(content.value) as string).value;
}

/** The link between n1 and n3 is broken, after all replicas have got `shared`. */
function withBrokenLink(type: string, shared: Op, options?: Partial<SimClusterOptions>): StaleCluster {
  const cluster = new StaleCluster(type, options);
  cluster.change("n3", shared, { level: "ALL" });
  cluster.breakLink("n1", "n3");
  return cluster;
}

const aheadAtFirst = (offsetMs: number) => ({ clock: (index: number) => ({ offsetMs: index === 0 ? offsetMs : 0 }) });

test("a change takes one round trip while no replica holds more", () => {
  for (const type of TYPES) {
    const cluster = new StaleCluster(type);
    cluster.change("n1", marking(type, 0), { level: "ALL" });
    cluster.network.distanceMs = () => 100;
    const begunMs = cluster.clock.nowMs();
    cluster.change("n2", marking(type, 1));
    assert.equal(Math.floor((cluster.clock.nowMs() - begunMs) / 200), 1, type);
  }
});

test("an increment returns the count after a delete that its replica has missed", () => {
  const cluster = withBrokenLink("counter", add(100));
  cluster.change("n1", DELETE);
  assert.equal(cluster.change("n3", add(1)).value, 1);
  assert.equal(cluster.value, 1);
});

test("a majority holds what a result shows", () => {
  const cluster = withBrokenLink("counter", add(100));
  cluster.network.cut("n2", "n1");
  cluster.network.cut("n2", "n3");
  cluster.change("n2", add(10), { level: "ONE" });
  cluster.run(10);
  cluster.network.heal();
  cluster.network.cut("n3", "n1");
  assert.equal(cluster.change("n3", add(1)).value, 111);
  assert.equal(valueIn(cluster.viewAt("n3", "ONE")), 111);
});

for (const [size, others] of Object.entries({ small: [], large: MANY })) {
  test(`the result of an addition to a ${size} set has the changes that its replica has missed`, () => {
    const cluster = withBrokenLink("set", editSet(["gone", ...others]));
    cluster.change("n1", editSet(["missed"], ["gone"]));
    assert.deepEqual(cluster.change("n3", editSet(["own"])).value, [...others.toSorted(), "missed", "own"]);
  });

  test(`the context of a minimal addition to a ${size} set covers what its replica has missed`, () => {
    const cluster = withBrokenLink("set", editSet(["first", ...others]));
    cluster.change("n1", editSet(["missed"]));
    const { context, view } = cluster.change("n3", editSet(["own"]), { isMinimal: true });
    assert.equal(view, undefined);
    cluster.change("n3", editSet([], ["missed"]), { context });
    assert.deepEqual(cluster.value, [...others.toSorted(), "first", "own"]);
  });

  test(`a field of a ${size} map shows the later value although the earlier one has a higher stamp`, () => {
    const padding = editMap({ set: [["role", '"guest"'], ...others.map((name) => [name, "0"] as const)] });
    const cluster = withBrokenLink("map", padding, aheadAtFirst(5000));
    const edit = (role: string) =>
      setRole(role, { counters: [["edits", { kind: "add", by: 1 }]], maps: [["in", setRole(role)]] });
    cluster.change("n1", edit("admin"));
    const { value: result, context } = cluster.change("n3", edit("blocked"));
    for (const { role, edits, in: inner } of [result, cluster.value])
      assert.deepEqual([role, inner.role, edits], ["blocked", "blocked", 2]);
    assert.equal(cluster.counted("murmur_fields_raised_total"), 1);

    cluster.change("n2", editMap({ remove: ["role"] }), { context });
    assert.equal(cluster.value.role, undefined);
  });
}

test("edits that share a write are raised together, and keep the expiry", () => {
  const cluster = new StaleCluster("map", aheadAtFirst(5000));
  const expiry = cluster.after(3_600_000);
  cluster.change("n3", setRole("guest", { expiry }), { level: "ALL" });
  cluster.breakLink("n1", "n3");
  cluster.change("n3", setRole("guest", { expiry }));
  cluster.change(
    "n1",
    setRole("admin", {
      set: [
        ["role", '"admin"'],
        ["city", '"Oslo"'],
      ],
      expiry,
    }),
  );
  const further = [{ op: editMap({ set: [["city", '"Rome"']], expiry }), id: undefined }];
  const { context } = cluster.change("n3", setRole("blocked", { expiry }), { further });
  assert.equal(cluster.counted("murmur_fields_raised_total"), 1);
  assert.deepEqual(cluster.value, { city: "Rome", role: "blocked" });
  assert.equal(cluster.viewAt("n2", "ALL").contents[0]?.expiresAtMs, expiry.atMs);
  cluster.change("n2", editMap({ remove: ["role", "city"] }), { context });
  assert.equal(cluster.value, undefined);
});

test("a field is not raised above a value that was set after the call began", () => {
  const cluster = withBrokenLink("map", setRole("guest"));
  cluster.network.distanceMs = (from) => (from === "n3" ? 300 : 0);
  const slow = cluster.begin("n3", setRole("first"), { timeoutMs: 5000 });
  cluster.run(200);
  cluster.change("n1", setRole("second"));
  cluster.network.distanceMs = () => 0;
  cluster.runUntil(() => slow.outcome !== undefined);
  assert.ok(slow.outcome?.ok && slow.outcome.view);
  assert.equal(valueIn(slow.outcome.view).role, "first");
  assert.ok(cluster.counted("murmur_updates_merged_total") > 0);
  assert.equal(cluster.value.role, "second");
});

test("two concurrent edits of a field at distant replicas take one round trip each", () => {
  for (const furtherMs of [0, 20]) {
    const cluster = new StaleCluster("map");
    cluster.change("n1", setRole("guest"), { level: "ALL" });
    cluster.network.distanceMs = (from, to) => 300 + ([from, to].includes("n3") ? furtherMs : 0);
    const first = cluster.begin("n1", setRole("first"));
    cluster.run(100);
    const second = cluster.begin("n2", setRole("second"));
    cluster.run(700);
    assert.deepEqual([first.outcome?.ok, second.outcome?.ok], [true, true]);
    assert.deepEqual([cluster.value.role, cluster.counted("murmur_fields_raised_total")], ["second", 0]);
  }
});

test("a field is raised although a late reply holds nothing more, if the level needs the replica that does", () => {
  const cluster = new StaleCluster("map", { nodes: 5, replication: 5, ...aheadAtFirst(5000) });
  cluster.change("n1", setRole("guest"), { level: "ALL" });
  for (const node of ["n4", "n5"]) cluster.breakLink("n1", node);
  cluster.change("n1", setRole("admin"));
  cluster.network.distanceMs = (from, to) => ([from, to].includes("n4") ? 70 : 50);
  cluster.change("n5", setRole("blocked"));
  assert.deepEqual([cluster.value.role, cluster.counted("murmur_fields_raised_total")], ["blocked", 1]);
});

test("a field is not raised once a later write has replaced its value, even if no replica remembers the order", () => {
  const cluster = withBrokenLink("map", setRole("guest"));
  cluster.network.distanceMs = (from) => (from === "n3" ? 300 : 0);
  const slow = cluster.begin("n3", setRole("first"), { timeoutMs: 5000 });
  cluster.run(10);
  cluster.network.distanceMs = () => 0;
  cluster.change("n3", setRole("second"));
  // A replica whose machine seems to have slept empties its log of replaced stamps.
  cluster.nodeClock("n2").jump(100);
  cluster.runUntil(() => slow.outcome !== undefined);
  assert.equal(cluster.value.role, "second");
});

/** The coordinator is no replica, and its raise takes 600 ms to the `stale` one. */
function withSlowRaise(timeoutMs: number, edit = setRole("blocked")) {
  const { ring } = new StaleCluster("map", { nodes: 4 }).member("n1");
  const [stale, middle, ahead] = ring.replicasOf(0, ring.partitionOf(tokenOf(KEY.key))) as [string, string, string];
  const clock = (index: number) => ({ offsetMs: `n${index + 1}` === ahead ? 200 : 0 });
  const cluster = new StaleCluster("map", { nodes: 4, clock });
  const coordinator = cluster.ids.find((node) => ![stale, middle, ahead].includes(node)) as string;
  cluster.change(stale, setRole("guest"), { level: "ALL" });
  cluster.breakLink(ahead, stale);
  cluster.change(ahead, setRole("admin"));

  const isRaising = () => cluster.counted("murmur_fields_raised_total") > 0;
  cluster.network.distanceMs = (from, to) => (from === coordinator && to === stale && isRaising() ? 600 : 0);
  const call = cluster.begin(coordinator, edit, { timeoutMs });
  cluster.runUntil(isRaising);
  return { cluster, call, middle, ahead };
}

test("a raise that arrives after its call changes nothing, and the call has an unknown outcome", () => {
  const { cluster, call, ahead } = withSlowRaise(300);
  cluster.runUntil(() => call.outcome !== undefined);
  const failure = call.outcome?.ok === false ? call.outcome.failure : undefined;
  assert.deepEqual([failure?.kind, failure?.mayHaveApplied], ["timeout", true]);
  cluster.change(ahead, setRole("later"));
  assert.equal(cluster.value.role, "later");
});

test("a field that is removed while its raise is on the way does not come back", () => {
  const { cluster, call, middle } = withSlowRaise(2000);
  cluster.change(middle, DELETE);
  cluster.runUntil(() => call.outcome !== undefined);
  assert.deepEqual([call.outcome?.ok, cluster.value], [true, undefined]);
});

test("a raise beside a delete leaves all plain fields of its edit, or none", () => {
  const { cluster, call, ahead } = withSlowRaise(
    2000,
    editMap({
      set: [
        ["role", '"blocked"'],
        ["reason", '"spam"'],
      ],
    }),
  );
  cluster.change(ahead, DELETE);
  cluster.runUntil(() => call.outcome !== undefined);
  assert.deepEqual(cluster.value, { reason: "spam", role: "blocked" });
});

test("an expiry that races with the delete of a permanent counter does not let a stale replica make it permanent", () => {
  for (let lateMs = 0; lateMs < 12; lateMs++) {
    const cluster = withBrokenLink("counter", add(100));
    cluster.network.distanceMs = () => 2;
    cluster.begin("n1", DELETE);
    cluster.run(lateMs / 2);
    const created = cluster.attempt("n1", marking("counter", 1, cluster.after(2000)));
    assert.deepEqual(!created.ok && created.failure.mayHaveApplied, false, `after ${lateMs / 2} ms`);
  }
});

test("a set that has always expired is reset with a context of which its replica lacks a part", () => {
  const cluster = new StaleCluster("set");
  const adding = (element: string) => ({ ...editSet([element]), expiry: cluster.after(60_000) });
  cluster.change("n1", adding("first"), { level: "ALL" });
  cluster.breakLink("n1", "n3");
  const { context } = cluster.change("n1", adding("second"));
  cluster.change("n3", DELETE, { context });
  cluster.change("n3", adding("third"));
  assert.deepEqual(cluster.value, ["third"]);
});

test("among concurrent writers, wrong clocks and lost messages, no field shows a value that a later call has replaced", () => {
  const cluster = new StaleCluster("map", { seed: SEED, nodes: 4, clock: (index) => ({ offsetMs: 700 * index }) });
  const random = new SeededRandom(SEED);
  const endedMs = new Map<string, number>();
  /** No read may show the value of a call that had ended by this time, when an acknowledged one began. */
  let replacedMs = 0;
  let acknowledged = 0;
  for (let step = 0; step < 600; step++) {
    cluster.network.heal();
    cluster.network.cut(pick(random, cluster.ids), pick(random, cluster.ids));
    const [begunMs, value, floorMs] = [cluster.clock.nowMs(), `${step}`, replacedMs];
    const check = (view: View) => {
      const { role } = valueIn(view) ?? {};
      assert.ok((endedMs.get(role) ?? Infinity) >= floorMs, `step ${step} shows ${role}`);
    };
    const edit = setRole(value, { counters: [["edits", { kind: "add", by: 1 }]] });
    cluster.member(pick(random, cluster.ids)).write(cluster.requestOf(edit, { timeoutMs: 100 }), (outcome) => {
      if (!outcome.ok) return;
      endedMs.set(value, cluster.clock.nowMs());
      replacedMs = Math.max(replacedMs, begunMs);
      acknowledged++;
    });
    const read = { ...KEY, level: "QUORUM", hedge: DEFAULT_HEDGE, readRepair: false } as const;
    cluster.member(pick(random, cluster.ids)).read(read, (outcome) => outcome.ok && check(outcome.view));
    cluster.run(pick(random, [0.2, 2, 20]));
  }
  const { edits } = cluster.value;
  assert.ok(acknowledged <= edits && edits <= 600, `${edits} edits count, and ${acknowledged} were acknowledged`);
  assert.ok(cluster.counted("murmur_fields_raised_total") > 10);
});

test("at LOCAL_QUORUM a change follows the local majority, and needs no other datacenter", () => {
  const place = (index: number) => ({ datacenter: index < 3 ? "near" : "far", rack: `r${index}` });
  const cluster = withBrokenLink("counter", add(100), { nodes: 6, place, replication: { near: 3, far: 3 } });
  cluster.network.partition([cluster.ids.slice(0, 3), cluster.ids.slice(3)]);
  cluster.breakLink("n1", "n3");
  cluster.change("n1", add(10), { level: "LOCAL_QUORUM" });
  assert.equal(cluster.change("n3", add(1), { level: "LOCAL_QUORUM" }).value, 111);
});

test("beside a member of the previous release a change reads first, and asks no replica for more", () => {
  const cluster = withBrokenLink("map", setRole("guest"), { ...aheadAtFirst(5000), isUpgraded: () => false });
  cluster.change("n1", setRole("admin", { counters: [["edits", { kind: "add", by: 1 }]] }));
  assert.deepEqual(cluster.change("n3", setRole("blocked")).value, { edits: 1, role: "blocked" });
  assert.equal(cluster.counted("murmur_updates_merged_total"), 0);
});

for (const type of TYPES) {
  test(`a replica with the tombstone of a ${type} does not make its next life permanent`, () => {
    const cluster = withBrokenLink(type, DELETE);
    cluster.change("n1", marking(type, 1, cluster.after(2000)));
    assert.ok(cluster.change("n3", marking(type, 2)).view?.contents[0]?.expiresAtMs);
    assert.equal(cluster.value, undefined);
  });

  for (const [how, expiry] of Object.entries({ "from its start": undefined, "by ttl: 'none'": until(NEVER_MS) })) {
    test(`a ${type} that was permanent ${how} gets an expiry only when all replicas have its delete`, () => {
      const cluster = new StaleCluster(type);
      if (expiry !== undefined) cluster.change("n1", marking(type, 0, cluster.after(60_000)), { level: "ALL" });
      cluster.change("n1", marking(type, 0, expiry), { level: "ALL" });
      cluster.breakLink("n1", "n3");
      cluster.change("n1", DELETE);
      const refused = cluster.attempt("n1", marking(type, 1, cluster.after(2000)));
      assert.ok(!refused.ok);
      assert.deepEqual([refused.failure.kind, refused.failure.mayHaveApplied], ["unavailable", false]);
      assert.match(refused.failure.detail, /was permanent until its delete.*down: n3/);

      // n2 reaches all replicas.
      cluster.change("n2", marking(type, 1, cluster.after(2000)));
      cluster.change("n3", marking(type, 2));
      assert.equal(cluster.value, undefined);
    });
  }

  test(`a replica that has missed the delete of a permanent ${type} does not ignore the bucket's ttl`, () => {
    const cluster = withBrokenLink(type, marking(type, 0));
    cluster.change("n1", DELETE);
    const withDefault = () => marking(type, 1, { ...cluster.after(2000), isDefault: true });
    assert.equal(cluster.attempt("n3", withDefault()).ok, false);
    cluster.change("n2", withDefault());
    assert.equal(cluster.value, undefined);
  });

  test(`a ${type} that has always expired is reset while a replica is down`, () => {
    const removal = { counter: DELETE, set: editSet([], ["x"]), map: editMap({ remove: ["x"] }) }[type];
    for (const [first, id] of [[DELETE], [DELETE, changeIdOf("reset", DELETE)], [removal]] as const) {
      const cluster = new StaleCluster(type);
      cluster.crash("n3");
      cluster.run(3000);
      cluster.change("n1", first, { id });
      for (let round = 0; round < 2; round++) {
        cluster.change("n1", marking(type, round, cluster.after(60_000)));
        cluster.change("n2", DELETE);
        cluster.change("n1", removal);
      }
    }
  });

  test(`a stale replica does not bring back the expired value that has followed the delete of a ${type}`, () => {
    const cluster = new StaleCluster(type);
    cluster.change("n1", marking(type, 0, cluster.after(60_000)), { level: "ALL" });
    // The value expires before n3 takes n1 for down.
    cluster.network.cut("n1", "n3");
    cluster.change("n1", DELETE);
    cluster.change("n1", marking(type, 1, cluster.after(1000)));
    cluster.run(1050);
    const { value } = cluster.change("n3", marking(type, 2, cluster.after(60_000)));
    const alone = new StaleCluster(type).change("n1", marking(type, 2)).value;
    assert.deepEqual([value, cluster.value], [alone, alone]);
  });
}
