/** Updates on virtual time: a whole cluster with its faults, and counts that must be exact. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import { DEFAULT_LIMITS, type Level } from "../../../src/core/config/limits.js";
import type { Failure, WriteOutcome, WriteRequest } from "../../../src/core/coordinator/requests.js";
import { type Context, EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import type { View } from "../../../src/core/crdt/lattice.js";
import type { Op } from "../../../src/core/crdt/operation.js";
import { ALL_RECORDS } from "../../../src/core/replica/storage-keys.js";
import { SimCluster, type SimClusterOptions } from "../../../src/sim/sim-cluster.js";
import { CALM } from "../../../src/sim/transport.js";
import { utf8 } from "../../../src/util/bytes.js";
import { tokenOf } from "../../../src/util/hash.js";

const KEY = utf8("ada");
const DEADLINE_MS = 2000;

/** Five nodes, three of which own the key. */
function clusterOf(type: string, options: Partial<SimClusterOptions> = {}): SimCluster {
  const cluster = new SimCluster({ seed: "minting", nodes: 5, bucket: { type }, ...options });
  cluster.startAll();
  return cluster;
}

/** The owners of the key, in preference order, and the other nodes. */
function placeOf(cluster: SimCluster): { owners: readonly string[]; others: readonly string[] } {
  const { ring } = cluster.member(cluster.ids[0] as string);
  const owners = ring.replicasOf(0, ring.partitionOf(tokenOf(KEY)));
  return { owners, others: cluster.ids.filter((id) => !owners.includes(id)) };
}

/** The owner that makes a change for the coordinator `at`: itself, or the first in preference order. */
function updaterFor(cluster: SimCluster, at: string): string {
  const { owners } = placeOf(cluster);
  return owners.includes(at) ? at : (owners[0] as string);
}

function change(op: Op, level: Level = "QUORUM", context: Context = EMPTY_CONTEXT): WriteRequest {
  return { bucket: "b", key: KEY, op, context, level, timeoutMs: DEADLINE_MS };
}

const add = (by: number): Op => ({ kind: "add", by });
/** Gives all owners a record of the key. */
const begun = (cluster: SimCluster) => okOf(cluster.write(placeOf(cluster).owners[0] as string, change(add(0), "ALL")));
const put = (value: string): Op => ({ kind: "put", contentType: "", value: utf8(value), expiresAtMs: undefined });

function textsOf({ contents }: View): string[] {
  return contents.map(({ value }) => Buffer.from(value).toString());
}

function read(cluster: SimCluster, at: string, level: Level = "QUORUM", cell: { sort?: Uint8Array } = {}): View {
  const outcome = cluster.read(at, {
    bucket: "b",
    key: KEY,
    level,
    timeoutMs: DEADLINE_MS,
    hedge: DEFAULT_HEDGE,
    readRepair: true,
    ...cell,
  });
  assert.ok(outcome.ok, outcome.ok ? "" : outcome.failure.detail);
  return outcome.view;
}

function failureOf(outcome: WriteOutcome): Failure {
  assert.ok(!outcome.ok, "it was acknowledged");
  return outcome.failure;
}

function okOf(outcome: WriteOutcome): Extract<WriteOutcome, { ok: true }> {
  assert.ok(outcome.ok, outcome.ok ? "" : `${outcome.failure.kind}: ${outcome.failure.detail}`);
  return outcome;
}

test("a counter can be changed through every node, and returns its new value", () => {
  const cluster = clusterOf("counter");
  let sum = 0;
  for (const [index, id] of [...cluster.ids, ...cluster.ids].entries()) {
    sum += index;
    const { view } = okOf(cluster.write(id, change(add(index))));
    assert.deepEqual(view && textsOf(view), [`{"value":${sum}}`]);
  }
  for (const id of cluster.ids) assert.deepEqual(textsOf(read(cluster, id)), [`{"value":${sum}}`]);
});

test("concurrent values are siblings, and a write with the context of all of them replaces them", () => {
  const cluster = clusterOf("siblings");
  for (const id of cluster.ids) okOf(cluster.write(id, change(put(`from ${id}`))));
  const { contents, context } = read(cluster, "n1");
  assert.equal(contents.length, 5);
  okOf(cluster.write("n4", change(put("one"), "QUORUM", context)));
  assert.deepEqual(textsOf(read(cluster, "n2")), ["one"]);
});

const countIn = (view: View) => Number(textsOf(view)[0]?.slice('{"value":'.length, -1) ?? 0);

/** Sends `times` increments to each node at once, and returns how many were acknowledged or unknown. */
function countTogether(cluster: SimCluster, at: readonly string[], times: number): { acked: number; unknown: number } {
  const counts = { acked: 0, unknown: 0, refused: 0 };
  for (const id of at) {
    for (let time = 0; time < times; time++) {
      cluster.member(id).write(change(add(1)), (outcome) => {
        if (outcome.ok) counts.acked++;
        else if (outcome.failure.mayHaveApplied) counts.unknown++;
        else counts.refused++;
      });
    }
  }
  cluster.runUntil(() => counts.acked + counts.unknown + counts.refused === at.length * times);
  return counts;
}

test("concurrent increments at several owners are all counted, each once", () => {
  const cluster = clusterOf("counter");
  assert.equal(countTogether(cluster, cluster.ids, 40).acked, 200);
  for (const id of cluster.ids) assert.equal(countIn(read(cluster, id)), 200);
});

test("a network that repeats, delays and reorders frames counts nothing twice", () => {
  const cluster = clusterOf("counter");
  cluster.network.weather = { ...CALM, duplicateRate: 0.5, delayMsMin: 0, delayMsMax: 60, lossRate: 0 };
  assert.deepEqual(countTogether(cluster, cluster.ids, 40), { acked: 200, unknown: 0, refused: 0 });
  cluster.run(1000);
  assert.equal(countIn(read(cluster, "n1")), 200);
  assert.ok(cluster.network.statistics.duplicated > 100);
});

test("on a network that loses frames, the value is between the acknowledged increments and all that were tried", () => {
  const cluster = clusterOf("counter");
  cluster.network.weather = { ...CALM, duplicateRate: 0.3, delayMsMax: 30, lossRate: 0.1 };
  const { acked, unknown } = countTogether(cluster, cluster.ids, 40);
  cluster.network.weather = CALM;
  cluster.run(10_000);
  const value = countIn(read(cluster, "n1", "ALL"));
  assert.ok(unknown > 0 && acked <= value && value <= acked + unknown, `${acked} ${value} ${unknown}`);
});

/** Runs until this node believes that all of them are down. */
function untilDown(cluster: SimCluster, at: string, nodes: readonly string[]): void {
  cluster.runUntil(() => nodes.every((node) => !cluster.member(at).opinionOf(node).alive));
}

test("a change that the key cannot take is refused with its reason, and no other owner is asked", () => {
  const cluster = clusterOf("counter");
  okOf(cluster.write("n1", change(add(Number.MAX_SAFE_INTEGER))));
  const { kind, mayHaveApplied } = failureOf(cluster.write("n2", change(add(1))));
  assert.deepEqual([kind, mayHaveApplied], ["out-of-range", false]);
  assert.equal(failureOf(cluster.write("n3", change(put("x")))).kind, "type-mismatch");
  assert.equal(countIn(read(cluster, "n4")), Number.MAX_SAFE_INTEGER);
});

test("at ANY one owner must be up, because a hint cannot make a change", () => {
  const cluster = clusterOf("counter");
  const { owners, others } = placeOf(cluster);
  const at = others[0] as string;
  const last = owners[2] as string;
  for (const owner of owners) if (owner !== last) cluster.crash(owner);
  untilDown(cluster, at, owners.slice(0, 2));
  okOf(cluster.write(at, change(add(1), "ANY")));
  cluster.crash(last);
  untilDown(cluster, at, owners);
  const { kind, detail, mayHaveApplied } = failureOf(cluster.write(at, change(add(1), "ANY")));
  assert.deepEqual([kind, mayHaveApplied], ["unavailable", false]);
  assert.match(detail, /no ready replica is reachable; ANY does not help here/);
  cluster.startAll(10_000);
  assert.equal(countIn(read(cluster, at, "ALL")), 1);
});

test("an owner that crashes before its commit has counted nothing, and no other is asked: the outcome is unknown", () => {
  const cluster = clusterOf("counter");
  const at = placeOf(cluster).others[0] as string;
  okOf(cluster.write(at, change(add(1), "ALL")));
  const updater = updaterFor(cluster, at);
  let outcome: WriteOutcome | undefined;
  cluster.member(at).write(change(add(10)), (result) => {
    outcome = result;
  });
  cluster.crash(updater);
  cluster.runUntil(() => outcome !== undefined);
  const { kind, mayHaveApplied } = failureOf(outcome as unknown as WriteOutcome);
  assert.deepEqual([kind, mayHaveApplied], ["timeout", true]);
  cluster.startAll(10_000);
  assert.equal(countIn(read(cluster, at, "ALL")), 1);
});

test("an owner that crashes after its commit but before its answer: the outcome is unknown, and it counts once when the owner is back", () => {
  const cluster = clusterOf("counter");
  const { others } = placeOf(cluster);
  const at = others[0] as string;
  const updater = updaterFor(cluster, at);
  begun(cluster);
  // It gets requests, but its responses are lost.
  for (const id of cluster.ids) if (id !== updater) cluster.network.cut(updater, id);
  assert.equal(failureOf(cluster.write(at, change(add(10)))).kind, "timeout");
  cluster.crash(updater);
  cluster.network.heal();
  untilDown(cluster, at, [updater]);
  assert.equal(countIn(read(cluster, at)), 0);
  okOf(cluster.write(at, change(add(1))));
  cluster.startAll(10_000);
  assert.equal(countIn(read(cluster, at, "ALL")), 11);
});

test("a rebuilding owner makes no change: another one does, and the rebuilding one gets the new state", () => {
  const cluster = clusterOf("counter");
  const { owners, others } = placeOf(cluster);
  const at = others[0] as string;
  okOf(cluster.write(at, change(add(1), "ALL")));
  const wiped = updaterFor(cluster, at);
  cluster.crash(wiped);
  cluster.wipe(wiped);
  const apart = owners.filter((owner) => owner !== wiped);
  cluster.network.partition([[wiped], apart]);
  cluster.start(wiped);
  cluster.run(3000);
  assert.ok(cluster.member(wiped).describe().rebuilding > 0);
  // As a coordinator it cannot reach the owners that could make the change.
  assert.deepEqual(
    ["unavailable", "timeout"].includes(failureOf(cluster.write(wiped, change(add(100), "ONE"))).kind),
    true,
  );
  okOf(cluster.write(at, change(add(1))));
  cluster.network.heal();
  cluster.runUntil(() => cluster.member(wiped).describe().rebuilding === 0);
  cluster.run(5000);
  assert.equal(countIn(read(cluster, wiped, "ALL")), 2);
});

test("if an owner's disk is full, the next owner makes the change; if all disks are full, nothing has changed", () => {
  const cluster = clusterOf("counter");
  const { owners } = placeOf(cluster);
  const [first] = owners as [string];
  okOf(cluster.write(first, change(add(1))));
  cluster.disk(first).fail(1, "full");
  okOf(cluster.write(first, change(add(1))));
  okOf(cluster.write(first, change(add(1), "ALL")));
  for (const owner of owners) cluster.disk(owner).fail(1, "full");
  const { kind, mayHaveApplied } = failureOf(cluster.write(first, change(add(100))));
  assert.deepEqual([kind, mayHaveApplied], ["disk-full", false]);
  okOf(cluster.write(first, change(add(1), "ALL")));
  assert.equal(countIn(read(cluster, first, "ALL")), 4);
});

test("a failed commit undoes the updates that were made on top of it, and no others", () => {
  const cluster = clusterOf("counter", { commitMs: 20 });
  const { owners } = placeOf(cluster);
  const [at] = owners as [string];
  const results: (WriteOutcome | undefined)[] = [];
  const start = (by: number) => {
    const index = results.push(undefined) - 1;
    cluster.member(at).write(change(add(by)), (outcome) => {
      results[index] = outcome;
    });
  };
  cluster.disk(at).fail(1, "full");
  start(1);
  start(10);
  cluster.run(5);
  start(100);
  cluster.runUntil(() => results.every((result) => result !== undefined));
  for (const result of results) okOf(result as WriteOutcome);
  assert.equal(countIn(read(cluster, at, "ALL")), 111);
  okOf(cluster.write(at, change(add(1000))));
  assert.equal(countIn(read(cluster, at)), 1111);
});

test("a change at a minority that is cut off is unknown there, and counts once when the network is whole again", () => {
  const cluster = clusterOf("counter");
  const { owners, others } = placeOf(cluster);
  const [lone, ...majority] = owners as [string, string, string];
  begun(cluster);
  cluster.network.partition([[lone], [...majority, ...others]]);
  const { kind, mayHaveApplied } = failureOf(cluster.write(lone, change(add(1))));
  assert.deepEqual([kind, mayHaveApplied], ["timeout", true]);
  okOf(cluster.write(majority[0], change(add(10))));
  okOf(cluster.write(lone, change(add(100), "ONE")));
  cluster.network.heal();
  cluster.run(10_000);
  assert.equal(countIn(read(cluster, others[0] as string, "ALL")), 111);
});

test("nothing is lost while stamps wait for their bound and other states are merged", () => {
  const cluster = clusterOf("counter", { limits: { stampBoundStepMs: 10 }, commitMs: 30 });
  assert.equal(countTogether(cluster, cluster.ids, 10).acked, 50);
  cluster.run(200);
  assert.equal(countTogether(cluster, cluster.ids, 10).acked, 50);
  assert.equal(countIn(read(cluster, "n1")), 100);
});

test("a delete removes what other owners have acknowledged, even if the owner that makes it never got it", () => {
  const limits = { syncIntervalMs: 3_000_000, settleMs: 0, hintRowsMax: 0 };
  const cluster = clusterOf("counter", { limits, buckets: { cells: { type: "row", cells: "counter" } } });
  const { owners, others } = placeOf(cluster);
  const [updater, ...majority] = owners as [string, string, string];
  cluster.network.partition([[updater], [...majority, ...others]]);
  const cell = { bucket: "cells", sort: utf8("cell") };
  okOf(cluster.write(majority[0], change(add(5))));
  okOf(cluster.write(majority[0], { ...change(add(5)), ...cell }));
  cluster.network.heal();
  cluster.run(3000);
  okOf(cluster.write(updater, change({ kind: "delete" })));
  okOf(cluster.write(updater, { ...change({ kind: "delete" }), ...cell }));
  assert.deepEqual(read(cluster, others[0] as string).contents, []);
  assert.deepEqual(read(cluster, others[0] as string, "QUORUM", cell).contents, []);
});

const DELETE: Op = { kind: "delete" };
const addTo = (element: string): Op => ({ kind: "edit-set", add: [element], remove: [] });

/** Three replicas with small limits. All of them have `shared`, and n3 has missed `missed`. */
function withStaleReplica(type: string, shared: readonly Op[], missed: Op): SimCluster {
  const limits = { syncIntervalMs: 3_000_000, hintRowsMax: 0, siblingsMax: 2, siblingsWarn: 2 };
  const cluster = clusterOf(type, { nodes: 3, limits });
  for (const op of shared) okOf(cluster.write("n1", change(op, "ALL")));
  cluster.network.cut("n1", "n3");
  okOf(cluster.write("n1", change(missed)));
  cluster.network.heal();
  return cluster;
}

test("a delete of siblings removes what its replica has missed, if its level needs a majority", () => {
  const leftAfter = (level: Level) => {
    const cluster = withStaleReplica("siblings", [put("shared")], put("missed"));
    okOf(cluster.write("n3", change(DELETE, level)));
    return textsOf(read(cluster, "n1", "ALL"));
  };
  for (const level of ["TWO", "QUORUM", "LOCAL_QUORUM", "EACH_QUORUM", "ALL"] as const)
    assert.deepEqual(leftAfter(level), [], level);
  for (const level of ["ANY", "ONE", "LOCAL_ONE"] as const) assert.deepEqual(leftAfter(level), ["missed"], level);
});

test("a stale replica's refusal is checked against the others, if the level needs a majority", () => {
  for (const [type, shared, op, kind] of [
    ["siblings", [put("a"), put("b")], put("c"), "too-many-siblings"],
    ["counter", [add(Number.MAX_SAFE_INTEGER)], add(1), "out-of-range"],
  ] as const) {
    const cluster = withStaleReplica(type, shared, DELETE);
    assert.equal(failureOf(cluster.write("n3", change(op, "ONE"))).kind, kind);
    okOf(cluster.write("n3", change(op)));
    assert.equal(read(cluster, "n1").contents.length, 1);
  }
});

test("a change that no state could take is refused without the other replicas", () => {
  const cluster = withStaleReplica("set", [addTo("a")], DELETE);
  cluster.network.partition([["n1", "n2"], ["n3"]]);
  const tooLong = addTo("x".repeat(DEFAULT_LIMITS.elementBytesMax + 1));
  assert.equal(failureOf(cluster.write("n3", change(tooLong))).kind, "too-large");
});

test("a change that must read first, and cannot, has changed nothing", () => {
  const cluster = clusterOf("counter");
  const { owners, others } = placeOf(cluster);
  const [updater, ...majority] = owners as [string, string, string];
  okOf(cluster.write(updater, change(add(5), "ALL")));
  cluster.network.partition([[updater], [...majority, ...others]]);
  const { kind, mayHaveApplied } = failureOf(cluster.write(updater, change({ kind: "delete" }, "ONE")));
  assert.deepEqual([kind, mayHaveApplied], ["timeout", false]);
  cluster.network.heal();
  cluster.run(3000);
  assert.equal(countIn(read(cluster, updater, "ALL")), 5);
});

test("an overloaded owner makes no change, and the next one is asked", () => {
  const cluster = clusterOf("counter", { limits: { pendingCommitBytesMax: 150 } });
  const { owners } = placeOf(cluster);
  const [busy] = owners as [string];
  // All owners have counted, so their states will not grow any more.
  for (const id of owners) okOf(cluster.write(id, change(add(1), "ALL")));
  cluster.storage(busy).commitMs = 500;
  cluster.member(busy).write(change(add(1), "ONE"), okOf);
  const beforeMs = cluster.clock.nowMs();
  okOf(cluster.write(busy, change(add(10))));
  assert.ok(cluster.clock.nowMs() - beforeMs < 100);
  cluster.run(10_000);
  assert.equal(countIn(read(cluster, busy, "ALL")), 14);
});

test("while one owner stays overloaded, the others make all changes", () => {
  const cluster = clusterOf("counter", { limits: { hedgeTokensMax: 10, pendingCommitBytesMax: 150 } });
  const { owners, others } = placeOf(cluster);
  const busy = updaterFor(cluster, others[0] as string);
  for (const id of owners) okOf(cluster.write(id, change(add(1), "ALL")));
  cluster.storage(busy).commitMs = 1_000_000;
  cluster.member(busy).write(change(add(1), "ONE"), () => {});
  for (let round = 0; round < 100; round++) {
    okOf(cluster.write(others[0] as string, change(add(1))));
    cluster.run(10);
  }
});

test("increments of a damaged row that are still in a hint are not lost when its owner counts on", () => {
  const cluster = clusterOf("counter", { nodes: 3, limits: { syncIntervalMs: 3_000_000 } });
  okOf(cluster.write("n1", change(add(5), "ALL")));
  for (const other of ["n2", "n3"]) cluster.network.cut("n1", other);
  okOf(cluster.write("n1", change(add(3), "ONE")));
  cluster.run(2500);
  cluster.network.heal();
  cluster.runUntil(() => ["n2", "n3"].every((id) => cluster.member("n1").opinionOf(id).alive));
  const [storageKey] = cluster.disk("n1").keys(ALL_RECORDS.from, ALL_RECORDS.to, 1);
  cluster.disk("n1").damage(storageKey as Uint8Array);
  read(cluster, "n1", "ONE");
  cluster.runUntil(() => cluster.meter("n1").sum("murmur_repaired_rows_total") > 0);
  assert.ok(cluster.meter("n1").sum("murmur_hints_delivered_total") === 0, "the hints are still there");
  cluster.runUntil(() => cluster.write("n1", change(add(1), "ONE")).ok);
  cluster.run(10_000);
  assert.equal(countIn(read(cluster, "n2", "ALL")), 9);
});

test("a write to a crashed owner becomes a hint, and the hint counts once", () => {
  const cluster = clusterOf("counter", { limits: { syncIntervalMs: 3_000_000 } });
  const { owners, others } = placeOf(cluster);
  const at = others[0] as string;
  const gone = owners[2] as string;
  cluster.crash(gone);
  untilDown(cluster, at, [gone]);
  for (let time = 0; time < 5; time++) okOf(cluster.write(at, change(add(1))));
  cluster.start(gone);
  cluster.runUntil(() =>
    cluster.ids.every((id) =>
      cluster
        .member(id)
        .hints()
        .every(({ hints }) => hints === 0),
    ),
  );
  cluster.run(1000);
  assert.equal(countIn(read(cluster, gone, "ALL")), 5);
});

type Pick = (place: ReturnType<typeof placeOf>) => string | undefined;

/** The cost of one write: frames in the whole cluster, and milliseconds of virtual time. */
function costOf(type: string, op: Op, pick: Pick, isNew = false) {
  const weather = { ...CALM, delayMsMin: 10, delayMsMax: 10, togetherRate: 0 };
  const cluster = clusterOf(type, { limits: { syncIntervalMs: 3_000_000 }, commitMs: 5 });
  cluster.network.weather = weather;
  // Between two rounds of pings, so that frames can be counted.
  cluster.run(230);
  const at = pick(placeOf(cluster)) as string;
  if (!isNew) okOf(cluster.write(at, change(op, "ALL")));
  const sent = cluster.network.statistics.sent;
  const startedMs = cluster.clock.nowMs();
  okOf(cluster.write(at, change(op)));
  const tookMs = cluster.clock.nowMs() - startedMs;
  cluster.run(100);
  return { tookMs, frames: cluster.network.statistics.sent - sent };
}

const owner: Pick = ({ owners }) => owners[0];
const other: Pick = ({ others }) => others[0];

test("an update takes as many frames as a register's write; it waits for one more commit, and for one more round trip if the coordinator is no owner", () => {
  assert.deepEqual(costOf("register", put("x"), owner), { tookMs: 25, frames: 4 });
  assert.deepEqual(costOf("counter", add(1), owner), { tookMs: 30, frames: 4 });
  assert.deepEqual(costOf("register", put("x"), other), { tookMs: 25, frames: 6 });
  assert.deepEqual(costOf("counter", add(1), other), { tookMs: 50, frames: 6 });
});

test("the first change of a key at an owner reads the other owners, once", () => {
  assert.deepEqual(costOf("counter", add(1), owner, true), { tookMs: 50, frames: 8 });
  assert.deepEqual(costOf("counter", add(1), other, true), { tookMs: 90, frames: 12 });
});

test("the changes of one batch share their messages, and each has its own outcome", () => {
  const cluster = clusterOf("counter", { nodes: 3, limits: { syncIntervalMs: 3_000_000 } });
  cluster.run(230);
  const keys = Array.from({ length: 40 }, (_, index) => utf8(`key ${index}`));
  const writes = keys.map((key, index) => ({ ...change(add(index)), key }));
  const before = cluster.network.statistics.sent;
  const { writes: outcomes } = cluster.batch("n1", { reads: [], writes: [...writes, change(put("x"))] });
  assert.ok(cluster.network.statistics.sent - before < 20);
  assert.equal(failureOf(outcomes[40] as WriteOutcome).kind, "type-mismatch");
  for (const [index, outcome] of outcomes.slice(0, 40).entries()) {
    const { view } = okOf(outcome);
    assert.deepEqual(view && textsOf(view), [`{"value":${index}}`]);
  }
  const again = cluster.batch("n2", { reads: [], writes: writes.map((each) => ({ ...each, op: add(1000) })) });
  for (const [index, outcome] of again.writes.entries()) {
    const { view } = okOf(outcome);
    assert.deepEqual(view && textsOf(view), [`{"value":${1000 + index}}`]);
  }
});

test("changes with states too large for one answer are made a few at a time, each once", () => {
  const limits = { syncBatchBytesMax: 2 ** 16, peerBatchBytesMax: 2 ** 20 };
  const cluster = clusterOf("siblings", { limits });
  const keys = Array.from({ length: 12 }, (_, index) => utf8(`key ${index}`));
  for (const letter of ["a", "b", "c"]) {
    const writes = keys.map((key) => ({ ...change(put(letter.repeat(30_000))), key }));
    for (const outcome of cluster.batch("n1", { reads: [], writes }).writes) okOf(outcome);
  }
  for (const key of keys) {
    const outcome = cluster.read("n2", {
      bucket: "b",
      key,
      level: "ALL",
      timeoutMs: DEADLINE_MS,
      hedge: DEFAULT_HEDGE,
      readRepair: true,
    });
    assert.ok(outcome.ok);
    assert.deepEqual(
      textsOf(outcome.view)
        .map((text) => text[0])
        .sort(),
      ["a", "b", "c"],
    );
  }
});

for (const type of ["counter", "siblings"]) {
  test(`a restored disk that reaches no peer makes no change of type ${type}, and loses nothing that it had acknowledged`, () => {
    const cluster = new SimCluster({ seed: "old copy", bucket: { type } });
    cluster.startAll();
    const changes = Array.from({ length: 11 }, (_, index) => (type === "counter" ? add(1) : put(`v${index}`)));
    for (const op of changes.slice(0, 5)) okOf(cluster.write("n1", change(op)));
    cluster.run(1000);
    cluster.disk("n1").copy();
    for (const op of changes.slice(5, 10)) okOf(cluster.write("n1", change(op)));
    cluster.run(1000);
    cluster.crash("n1");
    cluster.disk("n1").restore("snapshot");
    cluster.network.partition([["n1"], ["n2", "n3"]]);
    cluster.start("n1");
    // By now its bound for stamps is above all that its peers remember.
    cluster.run(20_000);
    const { kind, detail } = failureOf(cluster.write("n1", change(changes[10] as Op, "ONE")));
    assert.deepEqual([kind, detail.includes("n1 unconfirmed")], ["unavailable", true]);
    cluster.network.heal();
    cluster.runUntil(() => cluster.write("n1", change(changes[10] as Op, "ONE")).ok);
    cluster.run(10_000);
    const view = read(cluster, "n2", "ALL");
    assert.equal(type === "counter" ? countIn(view) : view.contents.length, 11);
  });
}

/**
 * Flips a bit in the key of every record on a node's disk: the node cannot find the records any more, and gets no
 * error.
 */
function rotKeys(cluster: SimCluster, node: string): void {
  const disk = cluster.disk(node);
  for (const storageKey of disk.keys(ALL_RECORDS.from, ALL_RECORDS.to, 100))
    disk.flipKey(storageKey, 8 * (storageKey.length - 1) + 6);
}

const letters = ["a", "b", "c", "d", "e", "f"] as const;
const CHANGES: Readonly<Record<string, readonly Op[]>> = {
  counter: letters.map(() => add(1)),
  set: letters.map((letter) => ({ kind: "edit-set", add: [letter], remove: [] })),
  siblings: letters.map(put),
  map: letters.map((name) => ({
    kind: "edit-map",
    set: [[name, "1"]],
    counters: [],
    sets: [],
    maps: [],
    remove: [],
  })),
};
const EVERYTHING: Readonly<Record<string, readonly string[]>> = {
  counter: ['{"value":6}'],
  set: ['{"value":["a","b","c","d","e","f"]}'],
  siblings: letters,
  map: ['{"value":{"a":1,"b":1,"c":1,"d":1,"e":1,"f":1}}'],
};

/** Without sync and hints: owners get new states by writes only. */
const WRITES_ONLY = { syncIntervalMs: 3_000_000, settleMs: 0, hintRowsMax: 0 };

for (const [type, changes] of Object.entries(CHANGES)) {
  test(`an owner that has lost its row of type ${type} makes the next change on the state of the others, though one of them is behind`, () => {
    const cluster = clusterOf(type, { nodes: 3, limits: WRITES_ONLY });
    const [rotten, holder, behind] = placeOf(cluster).owners as [string, string, string];
    cluster.network.partition([[rotten, holder], [behind]]);
    for (const op of changes.slice(0, 5)) okOf(cluster.write(rotten, change(op)));
    cluster.network.heal();
    cluster.run(3000);
    assert.deepEqual(read(cluster, behind, "ONE").contents, []);
    rotKeys(cluster, rotten);
    okOf(cluster.write(rotten, change(changes[5] as Op)));
    assert.deepEqual(textsOf(read(cluster, behind, "ALL")).sort(), EVERYTHING[type]);
  });
}

test("an owner without a copy of the row that reaches no majority makes changes at ONE; at QUORUM nothing is changed", () => {
  const cluster = clusterOf("counter", { nodes: 3, limits: WRITES_ONLY });
  const [lone, ...others] = placeOf(cluster).owners as [string, string, string];
  okOf(cluster.write(lone, change(add(5), "ALL")));
  rotKeys(cluster, lone);
  cluster.network.partition([[lone], others]);
  const silent = failureOf(cluster.write(lone, change(add(1))));
  assert.deepEqual([silent.kind, silent.mayHaveApplied], ["timeout", false]);
  untilDown(cluster, lone, others);
  const beforeMs = cluster.clock.nowMs();
  okOf(cluster.write(lone, change(add(1), "ONE")));
  assert.ok(cluster.clock.nowMs() - beforeMs < 100);
});

test("one owner that is down or silent does not block the first change of a new key", () => {
  const cluster = clusterOf("counter", { nodes: 3 });
  const [at, silent] = placeOf(cluster).owners as [string, string, string];
  cluster.network.pause(silent);
  const beforeMs = cluster.clock.nowMs();
  okOf(cluster.write(at, change(add(1))));
  assert.ok(cluster.clock.nowMs() - beforeMs < 2 * DEFAULT_LIMITS.firstUpdateReadMs);
  cluster.network.resume(silent);
  cluster.crash(silent);
  untilDown(cluster, at, [silent]);
  okOf(cluster.write(at, { ...change(add(1)), key: utf8("new") }));
});

test("rebuilding owners do not count when a change must read the others first, and the error says so", () => {
  const cluster = clusterOf("counter", { nodes: 3, limits: WRITES_ONLY });
  const [at, ...others] = placeOf(cluster).owners as [string, string, string];
  for (const other of others) {
    cluster.crash(other);
    cluster.wipe(other);
  }
  untilDown(cluster, at, others);
  cluster.network.cut(others[0] as string, others[1] as string);
  for (const other of others) cluster.start(other);
  cluster.run(2000);
  const { kind, detail, mayHaveApplied } = failureOf(cluster.write(at, change(add(1))));
  assert.deepEqual([kind, mayHaveApplied], ["unavailable", false]);
  assert.match(detail, /does not have this key and must read the other replicas first; 0 of 1 answered/);
});
