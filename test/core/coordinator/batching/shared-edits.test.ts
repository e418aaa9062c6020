/** Concurrent edits of one set or map share writes, and each keeps its own outcome. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../../src/core/config/cluster.js";
import type { WriteOutcome, WriteRequest } from "../../../../src/core/coordinator/requests.js";
import { changeIdOf } from "../../../../src/core/coordinator/update.js";
import { EMPTY_CONTEXT } from "../../../../src/core/crdt/causal-context.js";
import type { View } from "../../../../src/core/crdt/lattice.js";
import type { EditMap, Op } from "../../../../src/core/crdt/operation.js";
import { SimCluster, type SimClusterOptions } from "../../../../src/sim/sim-cluster.js";
import { textOf, utf8 } from "../../../../src/util/bytes.js";

const ADDRESS = { bucket: "b", key: utf8("followers"), level: "QUORUM", timeoutMs: 2000 } as const;
const NOTHING: EditMap = { kind: "edit-map", set: [], counters: [], sets: [], maps: [], remove: [] };

function started(type: "set" | "map", options: Partial<SimClusterOptions> = {}): SimCluster {
  const cluster = new SimCluster({ seed: 1, partitions: 4, bucket: { type }, ...options });
  cluster.startAll();
  return cluster;
}

const change = (op: Op): WriteRequest => ({ ...ADDRESS, op, context: EMPTY_CONTEXT, isMinimal: true });
const add = (...elements: string[]) => change({ kind: "edit-set", add: elements, remove: [] });
const remove = (element: string) => change({ kind: "edit-set", add: [], remove: [element] });
const assign = (name: string, json: string) => change({ ...NOTHING, set: [[name, json]] });
const count = (name: string) => change({ ...NOTHING, counters: [[name, { kind: "add", by: 1 }]] });
const withId = (request: WriteRequest, name: string) => ({ ...request, id: changeIdOf(name, request.op) });
const shown = (request: WriteRequest) => ({ ...request, isMinimal: false });
const names = (length: number, prefix = "e") => Array.from({ length }, (_, index) => `${prefix}${1000 + index}`);
const additions = (length: number, prefix?: string) => names(length, prefix).map((name) => add(name));

/** Sends all requests at once, and returns their outcomes in the same order. */
function outcomesOf(cluster: SimCluster, requests: readonly WriteRequest[], node = "n1"): WriteOutcome[] {
  const outcomes = new Map<number, WriteOutcome>();
  for (const [index, request] of requests.entries()) {
    cluster.member(node).write(request, (outcome) => {
      assert.ok(!outcomes.has(index), "an edit has one outcome");
      outcomes.set(index, outcome);
    });
  }
  cluster.runUntil(() => outcomes.size === requests.length);
  return requests.map((_, index) => outcomes.get(index) as WriteOutcome);
}

function failuresOf(cluster: SimCluster, requests: readonly WriteRequest[], node?: string): [number, string][] {
  return outcomesOf(cluster, requests, node).flatMap((each, index) => (each.ok ? [] : [[index, each.failure.kind]]));
}

function valueIn(view: View | undefined) {
  const content = view?.contents[0];
  return content && JSON.parse(textOf(content.value) as string).value;
}

function storedValue(cluster: SimCluster) {
  const outcome = cluster.read("n1", { ...ADDRESS, hedge: DEFAULT_HEDGE, readRepair: true });
  assert.ok(outcome.ok);
  return valueIn(outcome.view);
}

function updatesOf(cluster: SimCluster): number {
  return cluster.ids.reduce((sum, id) => sum + cluster.meter(id).sum("murmur_updates_total", { status: "updated" }), 0);
}

test("fifty edits make two updates, also through a node that is no replica", () => {
  const cluster = started("set", { nodes: 4 });
  assert.ok(cluster.write("n1", add("first")).ok);
  for (const node of cluster.ids) assert.deepEqual(failuresOf(cluster, additions(50, node), node), []);
  assert.equal(updatesOf(cluster), 1 + 2 * 4);
  assert.equal(cluster.meter("n1").sum("murmur_edits_coalesced_total"), 48);
  assert.equal(storedValue(cluster).length, 201);
});

test("the edits of a set that is large for the request queue share writes of a bounded size", () => {
  const cluster = started("set");
  assert.ok(cluster.write("n1", add(...names(10_000, "old"))).ok);
  assert.deepEqual(failuresOf(cluster, additions(200)), []);
  assert.deepEqual([updatesOf(cluster), storedValue(cluster).length], [1 + 3, 10_200]);
});

test("edits that trickle in behind the first write of a large set wait for it, although no write has told its size", () => {
  const cluster = started("set", { commitMs: 50 });
  assert.ok(cluster.write("n1", add(...names(20_000, "old"))).ok);
  const storage = cluster.storage("n1");
  Object.assign(storage, { sizeOf: (key: Uint8Array) => storage.durable(key)?.length ?? 0 });
  for (const edit of additions(8)) {
    cluster.member("n1").write(edit, ({ ok }) => assert.ok(ok));
    cluster.run(6);
  }
  cluster.run(1000);
  assert.deepEqual([updatesOf(cluster), storedValue(cluster).length], [1 + 2, 20_008]);
});

test("an edit that is refused fails alone, with its own reason, and the others still share writes", () => {
  const cluster = started("map", { limits: { elementBytesMax: 20 } });
  assert.ok(cluster.write("n1", assign("name", '"Ada"')).ok);
  const edits = names(60).map(() => count("visits"));
  const outcomes = outcomesOf(cluster, edits.with(7, count("name")).with(40, assign("x".repeat(21), "1")));
  const failures = outcomes.flatMap((each, index) => (each.ok ? [] : [[index, each.failure.kind]]));
  assert.deepEqual(failures, [
    [7, "type-mismatch"],
    [40, "too-large"],
  ]);
  assert.deepEqual(storedValue(cluster), { name: "Ada", visits: 58 });
  assert.ok(updatesOf(cluster) < 20, `${updatesOf(cluster)} updates`);
});

test("a set takes as many of the shared additions as fit, and a refusal counts the whole set", () => {
  const cluster = started("set", { limits: { stateBytesMax: 15 * 210 } });
  assert.ok(cluster.write("n1", add(...names(200, "o"))).ok);
  const failures = outcomesOf(cluster, additions(30)).flatMap((each) => (each.ok ? [] : [each.failure]));
  assert.deepEqual([failures.length, storedValue(cluster).length], [20, 210]);
  for (const { detail, mayHaveApplied } of failures) {
    assert.match(detail, /would have 3165 bytes; at most 3150/);
    assert.equal(mayHaveApplied, false);
  }
});

test("an id counts once if it is twice in a shared write, in those of other nodes, or at slow replicas", () => {
  const cluster = started("map", { nodes: 4, commitMs: 30, limits: { updateRetryAfterMs: 1 } });
  assert.ok(cluster.write("n1", change({ ...NOTHING, set: names(300).map((name) => [name, "1"]) })).ok);
  const edits = names(20).map((name) => withId(count("visits"), name));
  for (const node of cluster.ids) assert.deepEqual(failuresOf(cluster, [...edits, ...edits], node), []);
  assert.deepEqual(failuresOf(cluster, edits.with(5, withId(count("other"), "e1005"))), [[5, "id-reused"]]);
  cluster.run(1000);
  assert.equal(storedValue(cluster).visits, 20);
});

test("a caller that gets the value sees its own edit in it, and one that does without gets none", () => {
  const sets = outcomesOf(started("set"), [add("first"), shown(add("a")), add("b"), shown(remove("a"))]);
  const values = sets.map((outcome) => outcome.ok && valueIn(outcome.view));
  assert.deepEqual(values, [undefined, ["a", "b", "first"], undefined, ["b", "first"]]);

  const cluster = started("map");
  assert.ok(cluster.write("n1", count("visits")).ok);
  const maps = outcomesOf(
    cluster,
    names(4).map(() => shown(count("visits"))),
  );
  assert.deepEqual(
    maps.map((outcome) => outcome.ok && valueIn(outcome.view).visits),
    [2, 3, 4, 5],
  );
});

test("the edits of one write take effect in the order of their arrival", () => {
  const sets = started("set");
  assert.deepEqual(failuresOf(sets, [add("first"), add("a"), remove("a"), remove("b"), add("b")]), []);
  assert.deepEqual([updatesOf(sets), storedValue(sets)], [2, ["b", "first"]]);

  const maps = started("map");
  const assignments = names(100).map((_, index) => assign("latest", String(index)));
  assert.deepEqual(failuresOf(maps, assignments), []);
  assert.deepEqual([updatesOf(maps), storedValue(maps)], [2, { latest: 99 }]);
});

test("additions and removals in a nested set end in time when a round trip takes a third of the timeout", () => {
  const cluster = started("map", { limits: { peerSilenceMsMax: 20_000 } });
  const online = (add: string[], remove: string[]) =>
    shown(change({ ...NOTHING, sets: [["online", { kind: "edit-set", add, remove }]] }));
  assert.ok(cluster.write("n1", { ...online(names(40), []), level: "ALL" }).ok);
  cluster.network.distanceMs = () => 0.165 * ADDRESS.timeoutMs;
  const outcomes: WriteOutcome[] = [];
  for (const [index, name] of names(40).entries()) {
    const edit = index % 2 === 0 ? online([], [name]) : online([`new${index}`], []);
    cluster.member("n1").write(edit, (outcome) => outcomes.push(outcome));
    cluster.run(100);
  }
  cluster.runUntil(() => outcomes.length === 40);
  assert.deepEqual(
    outcomes.filter(({ ok }) => !ok),
    [],
  );
  assert.equal(storedValue(cluster).online.length, 40);
});

test("assignments to a few fields of a small map do not pile up, although their callers get the value", () => {
  const cluster = started("map", { commitMs: 20 });
  assert.ok(cluster.write("n1", assign("f0", "0")).ok);
  const tookMs: number[] = [];
  for (let index = 0; index < 200; index++) {
    const sentMs = cluster.clock.nowMs();
    cluster.member("n1").write(shown(assign(`f${index % 4}`, String(index))), ({ ok }) => {
      if (ok) tookMs.push(cluster.clock.nowMs() - sentMs);
    });
    cluster.run(2);
  }
  cluster.run(2000);
  assert.equal(tookMs.length, 200);
  assert.ok(Math.max(...tookMs) < 200, `an edit took ${Math.max(...tookMs)} simulated ms`);
  assert.deepEqual(storedValue(cluster), { f0: 196, f1: 197, f2: 198, f3: 199 });
});

test("additions and removals of one element do not pile up", () => {
  const cluster = started("set", { nodes: 4, commitMs: 20 });
  assert.ok(cluster.write("n1", add("first")).ok);
  for (const node of cluster.ids) {
    const tookMs: number[] = [];
    for (let index = 0; index <= 60; index++) {
      const sentMs = cluster.clock.nowMs();
      cluster.member(node).write(shown(index % 2 === 0 ? add(node) : remove(node)), ({ ok }) => {
        if (ok) tookMs.push(cluster.clock.nowMs() - sentMs);
      });
      cluster.run(10);
    }
    cluster.run(2000);
    assert.equal(tookMs.length, 61);
    assert.ok(Math.max(...tookMs) < 200, `an edit at ${node} took ${Math.max(...tookMs)} simulated ms`);
  }
});

/** A cluster with a large map, in which large puts keep the request queue of n1 full for a while. */
function withFullQueue(): SimCluster {
  const cluster = started("map", {
    commitMs: 20,
    buckets: { files: { type: "register" } },
    clock: () => ({ offsetMs: 0, isNeverIdle: true }),
  });
  const storage = cluster.storage("n1");
  Object.assign(storage, { sizeOf: (key: Uint8Array) => storage.durable(key)?.length ?? 0 });
  assert.ok(cluster.write("n1", change({ ...NOTHING, set: names(8000).map((name) => [name, "12345"]) })).ok);
  assert.ok(cluster.write("n1", { ...assign("small", "1"), key: utf8("other") }).ok);
  const put = { kind: "put", contentType: "", value: new Uint8Array(200_000), expiresAtMs: undefined } as const;
  const file = { ...change(put), bucket: "files" };
  for (const _ of names(14)) cluster.member("n1").write(file, () => {});
  cluster.run(100);
  return cluster;
}

for (const [place, afterMs] of [
  ["for others", 0],
  ["in the request queue", 80],
] as const) {
  test(`an edit of a large map is refused alone if its caller leaves while it waits ${place}`, () => {
    const cluster = withFullQueue();
    const leaving = { hasLeft: false, onWaited() {} };
    const outcomes: Record<string, string> = {};
    for (const name of ["a", "b", "left", "c"]) {
      const done = (outcome: WriteOutcome) => {
        outcomes[name] = outcome.ok ? "ok" : outcome.failure.kind;
      };
      cluster.member("n1").write(assign(name, "1"), done, name === "left" ? leaving : undefined);
    }
    cluster.run(afterMs);
    leaving.hasLeft = true;
    cluster.run(3000);
    assert.deepEqual(outcomes, { a: "ok", b: "ok", left: "overloaded", c: "ok" });
    const { a, b, left, c } = storedValue(cluster);
    assert.deepEqual([a, b, left, c], [1, 1, undefined, 1]);
  });
}

test("thousands of waiting edits of two fields are all refused when their caller has left", () => {
  const cluster = withFullQueue();
  const leaving = { hasLeft: false, onWaited() {} };
  const outcomes: WriteOutcome[] = [];
  for (let index = 0; index < 6000; index++) {
    const edit = shown(assign(index % 2 === 0 ? "even" : "odd", String(index)));
    cluster.member("n1").write(edit, (outcome) => outcomes.push(outcome), leaving);
  }
  leaving.hasLeft = true;
  cluster.run(3000);
  assert.equal(outcomes.filter((each) => !each.ok && each.failure.kind === "overloaded").length, 6000);
  assert.deepEqual(failuresOf(cluster, [assign("even", '"next"')]), []);
  const { even, odd } = storedValue(cluster);
  assert.deepEqual([even, odd], ["next", undefined]);
});

test("thousands of waiting edits of two fields all end when their writes are refused at once", () => {
  const cluster = started("map", { commitMs: 20 });
  const fields = names(10_000).map((name) => [name, "0"] as const);
  assert.ok(cluster.write("n1", change({ ...NOTHING, set: fields })).ok);
  const storage = cluster.storage("n1");
  Object.assign(storage, { sizeOf: (key: Uint8Array) => storage.durable(key)?.length ?? 0 });
  const outcomes: WriteOutcome[] = [];
  for (let index = 0; index < 2000; index++) {
    const edit = shown(assign(index % 2 === 0 ? "even" : "odd", String(index)));
    cluster.member("n1").write({ ...edit, level: "ALL" }, (outcome) => outcomes.push(outcome));
  }
  cluster.stop("n3", () => {});
  cluster.runUntil(() => outcomes.length === 2000);
  assert.ok(outcomes.slice(1).every((each) => !each.ok && each.failure.kind === "unavailable"));
});

test("a removal in a shared write takes away what its replica has missed", () => {
  const cluster = started("set");
  assert.ok(cluster.write("n1", { ...add("first"), level: "ALL" }).ok);
  cluster.network.cut("n2", "n1");
  assert.ok(cluster.write("n2", add("missed")).ok);
  // At QUORUM, the first edit would already bring the replica what it has missed.
  assert.deepEqual(failuresOf(cluster, [{ ...add("a"), level: "ONE" }, add("b"), remove("missed")]), []);
  assert.deepEqual(storedValue(cluster), ["a", "b", "first"]);
});

test("an edit shares neither the level of another, nor its need of a majority, nor its short timeout", () => {
  const cluster = started("set", { commitMs: 30 });
  assert.ok(cluster.write("n1", add("first")).ok);
  const hasty = { ...add("hasty"), timeoutMs: 10 };
  assert.deepEqual(failuresOf(cluster, [add("a"), hasty, add("b"), add("c")]), [[1, "timeout"]]);
  cluster.crash("n2");
  cluster.crash("n3");
  const atOne = [add("d"), add("e"), remove("a"), add("f")].map((edit) => ({ ...edit, level: "ONE" }) as const);
  const failed = failuresOf(cluster, [...atOne, add("g")]).map(([index]) => index);
  assert.deepEqual(failed, [2, 4]);
});

test("an edit of a small set does not wait for a write that hangs", () => {
  const cluster = started("set");
  assert.ok(cluster.write("n1", add("first")).ok);
  cluster.network.cut("n1", "n3");
  let hasEnded = false;
  cluster.member("n1").write({ ...add("a"), level: "ALL" }, () => {
    hasEnded = true;
  });
  const beforeMs = cluster.clock.nowMs();
  assert.deepEqual(failuresOf(cluster, additions(5)), []);
  assert.ok(!hasEnded && cluster.clock.nowMs() - beforeMs < 20);
});

test("the edits of one session share writes, and each tells what the session has seen", () => {
  const cluster = started("set");
  const first = cluster.write("n2", { ...add("first"), seen: EMPTY_CONTEXT });
  assert.ok(first.ok && first.seen !== undefined);
  const { seen } = first;
  const outcomes = outcomesOf(cluster, [...additions(20).map((edit) => ({ ...edit, seen })), add("outside")]);
  const tellSeen = outcomes.map((outcome) => outcome.ok && outcome.seen !== undefined);
  assert.deepEqual(tellSeen, [...names(20).map(() => true), false]);
  assert.equal(updatesOf(cluster), 1 + 3);
});
