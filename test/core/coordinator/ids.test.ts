/** Changes with an id, on virtual time: sent again to any node, during any fault, each counts once. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import type { Level } from "../../../src/core/config/limits.js";
import type { WriteOutcome, WriteRequest } from "../../../src/core/coordinator/requests.js";
import { changeIdOf } from "../../../src/core/coordinator/update.js";
import { type Context, EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import type { EditSet, Op } from "../../../src/core/crdt/operation.js";
import { ALL_RECORDS, stateOfRecord } from "../../../src/core/replica/storage-keys.js";
import { SimCluster, type SimClusterOptions } from "../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../src/util/bytes.js";
import { tokenOf } from "../../../src/util/hash.js";

const KEY = utf8("ada");
/** Ids are kept for one second, and removed 700 ms after the owners first agree, at the earliest. */
const FORGETFUL = {
  writeAgeMsMax: 500,
  clockSkewMsMax: 100,
  tombstoneCollectionIntervalMs: 50,
  settleMs: 100,
  idKeptMs: 1000,
} as const;

function clusterOf(type: string, seed: string, options: Partial<SimClusterOptions> = {}): SimCluster {
  const cluster = new SimCluster({ seed, nodes: 5, bucket: { type }, ...options });
  cluster.startAll();
  return cluster;
}

function ownersOf(cluster: SimCluster): readonly string[] {
  const { ring } = cluster.member(cluster.ids.find((id) => cluster.runs(id)) as string);
  return ring.replicasOf(0, ring.partitionOf(tokenOf(KEY)));
}

const add = (by: number): Op => ({ kind: "add", by });
const put = (value: string): Op => ({ kind: "put", contentType: "", value: utf8(value), expiresAtMs: undefined });

function withId(op: Op, name: string, level: Level = "QUORUM"): WriteRequest {
  const id = changeIdOf(name, op);
  return { bucket: "b", key: KEY, op, context: EMPTY_CONTEXT, id, level, timeoutMs: 1500 };
}

const ASKED = { bucket: "b", key: KEY, timeoutMs: 2000, hedge: DEFAULT_HEDGE, readRepair: true } as const;

/** The value that a client reads at QUORUM. */
function contextAt(cluster: SimCluster, at: string): Context {
  const outcome = cluster.read(at, { ...ASKED, level: "QUORUM" });
  assert.ok(outcome.ok);
  return outcome.view.context;
}

function textAt(cluster: SimCluster, at: string): string | undefined {
  const outcome = cluster.read(at, { ...ASKED, level: "ALL" });
  assert.ok(outcome.ok, outcome.ok ? "" : outcome.failure.detail);
  const [content] = outcome.view.contents;
  return content === undefined ? undefined : Buffer.from(content.value).toString();
}

const countAt = (cluster: SimCluster, at: string) =>
  Number(/^\{"value":(-?\d+)\}$/.exec(textAt(cluster, at) ?? "")?.[1]);

/** Sends a change to one node after the other until one acknowledges it. */
function insist(cluster: SimCluster, request: WriteRequest, from: number): number {
  for (let attempt = 0; attempt < 20; attempt++) {
    const at = cluster.ids[(from + attempt) % cluster.ids.length] as string;
    if (cluster.runs(at) && cluster.write(at, request).ok) return attempt;
  }
  assert.fail("no node made the change");
}

test("a change that is sent to every node counts once, and every node gives the first answer", () => {
  const cluster = clusterOf("counter", "every node");
  const responses = cluster.ids.map((id) => cluster.write(id, withId(add(5), "a")));
  for (const response of responses) {
    assert.ok(response.ok);
    assert.equal(Buffer.from(response.view?.contents[0]?.value ?? []).toString(), '{"value":5}');
  }
  assert.ok(cluster.write("n1", withId(add(5), "b")).ok);
  for (const id of cluster.ids) assert.equal(countAt(cluster, id), 10);
});

test("another operation with the same id is refused by every node", () => {
  const cluster = clusterOf("counter", "other body");
  assert.ok(cluster.write("n1", withId(add(5), "a")).ok);
  for (const id of cluster.ids) {
    const other = cluster.write(id, { ...withId(add(6), "a") });
    assert.equal(!other.ok && other.failure.kind, "id-reused");
  }
  assert.equal(countAt(cluster, "n1"), 5);
});

test("a change counts exactly once, even if its owner crashes before, during or after its commit", () => {
  for (let afterMs = 0; afterMs < 30; afterMs += 2.5) {
    const cluster = clusterOf("counter", `dies after ${afterMs}`, { commitMs: 8 });
    const owners = ownersOf(cluster);
    const other = cluster.ids.find((id) => !owners.includes(id)) as string;
    let first: WriteOutcome | undefined;
    cluster.member(other).write(withId(add(1), "a"), (outcome) => {
      first = outcome;
    });
    cluster.run(afterMs);
    cluster.crash(owners[0] as string);
    cluster.runUntil(() => first !== undefined);
    insist(cluster, withId(add(1), "a"), 1);
    cluster.start(owners[0] as string);
    cluster.run(3000);
    insist(cluster, withId(add(1), "a"), 2);
    for (const id of cluster.ids) assert.equal(countAt(cluster, id), 1, `after ${afterMs} ms`);
  }
});

test("if an owner is cut off, the next one makes the change, and if both have made it, it counts once", () => {
  for (const type of ["counter", "siblings"]) {
    const cluster = clusterOf(type, `cut off ${type}`);
    const owners = ownersOf(cluster);
    const [updater] = owners as [string];
    const op = type === "counter" ? add(1) : put("x");
    // It gets the request, but its response is lost.
    for (const id of cluster.ids) if (id !== updater) cluster.network.cut(updater, id);
    const outcomes = cluster.ids.filter((id) => id !== updater).map((id) => cluster.write(id, withId(op, "a")));
    assert.ok(outcomes.every(({ ok }) => ok));
    cluster.network.heal();
    cluster.run(3000);
    assert.ok(cluster.write(updater, withId(op, "a")).ok);
    for (const id of cluster.ids) assert.equal(textAt(cluster, id), type === "counter" ? '{"value":1}' : "x");
  }
});

test("the retry of a write to a register does not replace a later write", () => {
  const cluster = clusterOf("register", "buried");
  assert.ok(cluster.write("n1", withId(put("first"), "a")).ok);
  assert.ok(cluster.write("n2", { ...withId(put("second"), "a"), id: undefined }).ok);
  for (const id of cluster.ids) assert.ok(cluster.write(id, withId(put("first"), "a")).ok);
  assert.equal(textAt(cluster, "n3"), "second");
  assert.ok(cluster.write("n4", { ...withId(put("third"), "x"), id: undefined }).ok);
  assert.equal(textAt(cluster, "n3"), "third");
});

test("a write with an id at ALL comes after a write that only one owner has acknowledged, even if that owner's clock is ahead", () => {
  for (const ahead of [0, 1, 2]) {
    const clock = (index: number) => (index === ahead ? { offsetMs: 300 } : {});
    const cluster = new SimCluster({ seed: "above", nodes: 3, clock });
    cluster.startAll(3000);
    const holder = cluster.ids[ahead] as string;
    const others = cluster.ids.filter((id) => id !== holder);
    cluster.network.partition([[holder], others]);
    assert.ok(cluster.write(holder, { ...withId(put("first"), "x", "ONE"), id: undefined }).ok);
    cluster.network.heal();
    assert.ok(cluster.write(others[0] as string, withId(put("second"), "a", "ALL")).ok);
    assert.equal(textAt(cluster, holder), "second");
  }
});

test("a register's write with an id needs no silent owner, which cannot make it again later", () => {
  const cluster = clusterOf("register", "late register");
  const owners = ownersOf(cluster);
  const [silent, other] = owners as [string, string];
  const stranger = cluster.ids.find((id) => !owners.includes(id)) as string;
  cluster.network.pause(silent);
  assert.ok(cluster.write(stranger, withId(put("first"), "a")).ok);
  assert.ok(cluster.write(other, { ...withId(put("second"), "after"), id: undefined }).ok);
  cluster.network.resume(silent);
  cluster.run(3000);
  for (const id of cluster.ids) assert.ok(cluster.write(id, withId(put("first"), "a")).ok);
  assert.equal(textAt(cluster, other), "second");
});

for (const [type, first, between, left] of [
  [
    "set",
    { kind: "edit-set", add: [], remove: ["x"] },
    { kind: "edit-set", add: ["x"], remove: [] },
    '{"value":["x"]}',
  ],
  ["counter", { kind: "delete" }, add(1), '{"value":1}'],
] as const) {
  test(`a change that removes what its owner has is not sent to another owner while the first may still make it, type ${type}`, () => {
    const cluster = clusterOf(type, `late ${type}`);
    const owners = ownersOf(cluster);
    const [updater, other] = owners as [string, string];
    const stranger = cluster.ids.find((id) => !owners.includes(id)) as string;
    assert.ok(cluster.write(other, { ...withId(between, "before"), id: undefined }).ok);
    cluster.network.pause(updater);
    const outcome = cluster.write(stranger, withId(first, "a"));
    assert.ok(!outcome.ok && outcome.failure.mayHaveApplied, "the outcome is unknown");
    cluster.network.resume(updater);
    cluster.run(3000);
    // The id is known now, so the retry removes nothing newer.
    assert.ok(cluster.write(stranger, withId(first, "a")).ok);
    assert.ok(cluster.write(other, { ...withId(between, "after"), id: undefined }).ok);
    for (const id of cluster.ids) assert.ok(cluster.write(id, withId(first, "a")).ok);
    assert.equal(textAt(cluster, other), left);
  });
}

const NO_FIELDS = { kind: "edit-map", set: [], counters: [], sets: [], maps: [], remove: [] } as const;
const addX: Op = { kind: "edit-set", add: ["x"], remove: [] };
const removeX: Op = { kind: "edit-set", add: [], remove: ["x"] };
const setF = (json: string): Op => ({ ...NO_FIELDS, set: [["f", json]] });
const within = (op: Op): Op => ({ ...NO_FIELDS, sets: [["s", op as EditSet]] });

for (const { type, what, first, second, third, left } of [
  { type: "map", what: "a value", first: setF("1"), second: setF("2"), third: undefined, left: '{"f":2}' },
  { type: "set", what: "an element", first: addX, second: addX, third: removeX, left: '["x"]' },
  {
    type: "map",
    what: "an element of a set within",
    first: within(addX),
    second: within(addX),
    third: within(removeX),
    left: '{"s":["x"]}',
  },
] as const) {
  for (const isSeen of [false, true]) {
    test(`writes after a change with an id stay, even if a silent owner makes that change late: ${what} of a ${type}${isSeen ? ", with a context" : ""}`, () => {
      const cluster = clusterOf(type, `stalled ${what}`);
      const owners = ownersOf(cluster);
      const [late, other] = owners as [string, string];
      const stranger = cluster.ids.find((id) => !owners.includes(id)) as string;
      const begin = cluster.write(other, { ...withId(first, ""), id: undefined, level: "ALL" });
      assert.ok(begin.ok);
      const context = isSeen ? begin.context : EMPTY_CONTEXT;
      cluster.network.pause(late);
      assert.ok(cluster.write(stranger, { ...withId(first, "a"), context }).ok, "another owner made it");
      const shown = contextAt(cluster, stranger);
      let after: WriteOutcome | undefined;
      cluster.member(late).write({ ...withId(second, ""), id: undefined }, (outcome) => {
        after = outcome;
      });
      cluster.run(20);
      cluster.network.resume(late);
      cluster.runUntil(() => after !== undefined);
      assert.ok(after?.ok);
      cluster.run(3000);
      assert.ok(cluster.meter(late).sum("murmur_updates_total", { status: "updated" }) > 1, "both made it");
      if (third !== undefined)
        assert.ok(cluster.write(other, { ...withId(third, ""), id: undefined, context: shown }).ok);
      assert.equal(textAt(cluster, other), `{"value":${left}}`);
    });
  }
}

/** The number of disks on which the record still has ids. */
function disksWithIds(cluster: SimCluster): number {
  const bytes = (id: string) => {
    const [record] = cluster.disk(id).scan(ALL_RECORDS.from, ALL_RECORDS.to, 10, Number.POSITIVE_INFINITY);
    return record === undefined ? 0 : stateOfRecord(record.key, record.value).length;
  };
  return cluster.ids.filter((id) => bytes(id) > 300).length;
}

test("ids are removed when all owners have agreed twice, and the value stays", () => {
  const cluster = clusterOf("counter", "forgotten", { limits: FORGETFUL });
  for (let count = 0; count < 20; count++) assert.ok(cluster.write("n1", withId(add(2), `${count}`)).ok);
  assert.equal(disksWithIds(cluster), 3);
  assert.ok(cluster.write("n2", withId(add(2), "7")).ok);
  cluster.run(6000);
  assert.equal(disksWithIds(cluster), 0);
  assert.equal(countAt(cluster, "n3"), 40);
  assert.ok(cluster.write("n2", withId(add(2), "7")).ok);
  assert.equal(countAt(cluster, "n3"), 42, "after its time an id counts again");
});

test("an id is kept for its full time, however often its key is read", () => {
  const cluster = clusterOf("counter", "kept", { limits: { ...FORGETFUL, idKeptMs: 5000 } });
  for (let count = 0; count < 20; count++) assert.ok(cluster.write("n1", withId(add(2), `${count}`)).ok);
  cluster.run(4000);
  assert.equal(disksWithIds(cluster), 3);
  for (let count = 0; count < 20; count++) assert.ok(cluster.write("n2", withId(add(2), `${count}`)).ok);
  assert.equal(countAt(cluster, "n3"), 40);
  cluster.run(4000);
  assert.equal(disksWithIds(cluster), 0);
});

test("a key whose ids were removed while all clocks were ahead can be changed when they are correct again", () => {
  const cluster = clusterOf("counter", "ahead", { limits: FORGETFUL });
  const jumpAll = (ms: number) => cluster.ids.forEach((id) => void cluster.nodeClock(id).jump(ms));
  for (let count = 0; count < 20; count++) assert.ok(cluster.write("n1", withId(add(2), `${count}`)).ok);
  jumpAll(60_000);
  cluster.run(6000);
  assert.equal(disksWithIds(cluster), 0);
  jumpAll(-60_000);
  cluster.run(3000);
  assert.ok(cluster.write("n2", withId(add(2), "later")).ok);
  assert.equal(countAt(cluster, "n3"), 42);
});

test("no id is removed while one owner is down", () => {
  const cluster = clusterOf("counter", "one is down", { limits: FORGETFUL });
  for (let count = 0; count < 20; count++) assert.ok(cluster.write("n1", withId(add(2), `${count}`)).ok);
  const [, , down] = ownersOf(cluster) as [string, string, string];
  cluster.crash(down);
  cluster.run(8000);
  assert.equal(disksWithIds(cluster), 3);
  cluster.start(down);
  cluster.run(8000);
  assert.equal(disksWithIds(cluster), 0);
  assert.equal(countAt(cluster, "n1"), 40);
});

// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: This function is older than the limit.
test("a counter in use stays exact while its ids are removed and owners restart", () => {
  for (let seed = 0; seed < 3; seed++) {
    const cluster = clusterOf("counter", `in use ${seed}`, { limits: FORGETFUL, commitMs: 5 });
    let deleted = 0;
    for (let count = 0; count < 60; count++) {
      insist(cluster, withId(add(1), `${count}`), count);
      if (count % 4 === 0) insist(cluster, withId(add(1), `${count}`), count + 2);
      const victim = ownersOf(cluster)[count % 3] as string;
      if (count % 15 === 5) cluster.crash(victim);
      if (count % 15 === 9) for (const id of cluster.ids) if (!cluster.runs(id)) cluster.start(id);
      if (count === 40) {
        insist(cluster, { ...withId({ kind: "delete" }, "gone") }, 0);
        deleted = count + 1;
      }
      cluster.run(150);
    }
    for (const id of cluster.ids) if (!cluster.runs(id)) cluster.start(id);
    cluster.run(8000);
    for (const id of cluster.ids) assert.equal(countAt(cluster, id), 60 - deleted, `seed ${seed}`);
    assert.equal(disksWithIds(cluster), 0);
  }
});
