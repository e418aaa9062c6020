/** Agreed buckets in whole simulated clusters: conditions, fencing tokens, ids, owners that are down, and new disks. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import type { Level } from "../../../src/core/config/limits.js";
import type { WriteOutcome, WriteRequest } from "../../../src/core/coordinator/requests.js";
import { changeIdOf } from "../../../src/core/coordinator/update.js";
import { EMPTY_CONTEXT, lastStampOf } from "../../../src/core/crdt/causal-context.js";
import type { Put } from "../../../src/core/crdt/operation.js";
import type { Stamp } from "../../../src/core/crdt/stamp.js";
import { ALL_AGREEMENTS } from "../../../src/core/replica/agreement/acceptor.js";
import { ALL_RECORDS, ownKey, ownRecord } from "../../../src/core/replica/storage-keys.js";
import { SimCluster, type SimClusterOptions } from "../../../src/sim/sim-cluster.js";
import { bytesToMapKey, utf8, Writer } from "../../../src/util/bytes.js";

const KEY = { bucket: "locks", key: utf8("daily"), timeoutMs: 2000 } as const;

function clusterOf(options: Partial<SimClusterOptions> = {}): SimCluster {
  const cluster = new SimCluster({ seed: "agreed", bucket: { isAgreed: true }, ...options });
  cluster.startAll();
  return cluster;
}

const putOf = (value: string): Put => ({ kind: "put", contentType: "", value: utf8(value), expiresAtMs: undefined });

function put(cluster: SimCluster, at: string, value: string, options: Partial<WriteRequest> = {}): WriteOutcome {
  return cluster.write(at, { ...KEY, op: putOf(value), context: EMPTY_CONTEXT, level: "QUORUM", ...options });
}

function get(cluster: SimCluster, at: string, level: Level = "QUORUM"): { value: string | undefined; version: Stamp } {
  const outcome = cluster.read(at, { ...KEY, level, hedge: DEFAULT_HEDGE, readRepair: true });
  assert.ok(outcome.ok, outcome.ok ? "" : outcome.failure.detail);
  const [content] = outcome.view.contents;
  const version = lastStampOf(outcome.view.context) ?? { timeUs: 0, actor: 0n };
  return { value: content && Buffer.from(content.value).toString(), version };
}

const kindOf = (outcome: WriteOutcome) => (outcome.ok ? "ok" : outcome.failure.kind);
const ABSENT = { condition: { kind: "absent" } } as const;
const onVersion = (version: Stamp) => ({ condition: { kind: "versions", versions: [version] } }) as const;

test("of two clients that create a key one succeeds, and a change needs the present version", () => {
  const cluster = clusterOf();
  assert.equal(kindOf(put(cluster, "n1", "a", ABSENT)), "ok");
  assert.equal(kindOf(put(cluster, "n2", "b", ABSENT)), "unmet");
  const { value, version } = get(cluster, "n3");
  assert.equal(value, "a");
  assert.equal(kindOf(put(cluster, "n3", "c", onVersion(version))), "ok");
  const late = put(cluster, "n1", "d", onVersion(version));
  assert.ok(!late.ok && late.failure.kind === "unmet" && !late.failure.mayHaveApplied);
  assert.deepEqual(lastStampOf(late.failure.context ?? EMPTY_CONTEXT), get(cluster, "n2").version);
});

test("a node's first write goes on without a replica that has just died, and still counts as up", () => {
  const cluster = clusterOf();
  cluster.run(3000);
  cluster.crash("n2");
  cluster.network.unconnected.add("n2");
  assert.equal(kindOf(put(cluster, "n1", "a", ABSENT)), "ok");
});

test("versions rise over deletions, and a lower fencing token than the highest one is refused", () => {
  const cluster = clusterOf();
  assert.equal(kindOf(put(cluster, "n1", "a", { fence: 7 })), "ok");
  const first = get(cluster, "n1").version;
  assert.equal(kindOf(put(cluster, "n1", "b")), "ok");
  assert.equal(kindOf(put(cluster, "n2", "x", { op: { kind: "delete" } })), "ok");
  const deleted = get(cluster, "n3");
  assert.equal(deleted.value, undefined);
  assert.ok(deleted.version.timeUs > first.timeUs);
  assert.equal(kindOf(put(cluster, "n2", "c", { fence: 6 })), "fenced");
  assert.equal(kindOf(put(cluster, "n2", "c", { fence: 7, ...ABSENT })), "ok");
});

test("a change that is repeated with its id is made once, and has the same answer", () => {
  const cluster = clusterOf();
  const change = { id: changeIdOf("k", putOf("a")), ...ABSENT };
  const first = put(cluster, "n1", "a", change);
  assert.equal(kindOf(put(cluster, "n2", "b")), "ok");
  const second = put(cluster, "n3", "a", change);
  assert.ok(first.ok && second.ok);
  assert.deepEqual(second.context, first.context);
  assert.equal(get(cluster, "n1").value, "b");
  assert.equal(kindOf(put(cluster, "n3", "c", { id: changeIdOf("k", putOf("c")) })), "id-reused");
});

test("a change without an id that is sent again is not made, because it may have been", () => {
  const cluster = clusterOf();
  const attempt = { begunUs: cluster.clock.nowMs() * 1000, repeatedMs: undefined };
  assert.equal(kindOf(put(cluster, "n1", "a", { attempt })), "ok");
  assert.equal(kindOf(put(cluster, "n2", "b")), "ok");
  const again = put(cluster, "n3", "a", { attempt: { ...attempt, repeatedMs: 1 } });
  assert.ok(!again.ok && again.failure.mayHaveApplied);
  assert.equal(get(cluster, "n1").value, "b");
});

test("the owner of the queue is killed: another one makes the changes, with one owner down but not with two", () => {
  for (const down of ["n1", "n2", "n3"]) {
    const cluster = clusterOf({ seed: `down ${down}` });
    const [at = "", other = ""] = cluster.ids.filter((id) => id !== down);
    assert.equal(kindOf(put(cluster, at, "a", ABSENT)), "ok");
    cluster.crash(down);
    cluster.run(5000);
    assert.equal(kindOf(put(cluster, at, "b", onVersion(get(cluster, at).version))), "ok");
    assert.equal(get(cluster, at).value, "b");
    cluster.crash(other);
    const alone = put(cluster, at, "c");
    assert.ok(!alone.ok);
    cluster.start(other);
    cluster.run(3000);
    assert.ok(["b", ...(alone.failure.mayHaveApplied ? ["c"] : [])].includes(get(cluster, at).value ?? ""));
  }
});

test("an owner with a new disk takes part again after a minute, and knows what was decided", () => {
  const cluster = clusterOf();
  assert.equal(kindOf(put(cluster, "n1", "a")), "ok");
  cluster.crash("n1");
  cluster.wipe("n1");
  assert.equal(kindOf(put(cluster, "n2", "b")), "ok");
  cluster.start("n1");
  cluster.run(10_000);
  cluster.crash("n3");
  assert.notEqual(kindOf(put(cluster, "n2", "c")), "ok", "n1 may have forgotten a promise");
  cluster.start("n3");
  cluster.run(90_000);
  const { value } = get(cluster, "n3");
  cluster.crash("n3");
  cluster.run(5000);
  assert.equal(get(cluster, "n1").value, value);
  assert.equal(kindOf(put(cluster, "n2", "d")), "ok");
  assert.equal(get(cluster, "n1").value, "d");
});

test("writes at levels that a majority does not meet are refused", () => {
  const cluster = clusterOf();
  for (const level of ["ANY", "ALL"] as const) assert.equal(kindOf(put(cluster, "n1", "a", { level })), "bad-level");
  for (const level of ["ONE", "TWO", 2, "EACH_QUORUM", "LOCAL_QUORUM", "LOCAL_ONE"] as const)
    assert.equal(kindOf(put(cluster, "n1", "a", { level })), "ok");
  // Of four owners in two datacenters, three are a majority, but may be one only in the second.
  const place = (index: number) => ({ datacenter: `dc${index % 2}`, rack: `r${index}` });
  const apart = clusterOf({ nodes: 4, replication: { dc0: 2, dc1: 2 }, place });
  assert.equal(kindOf(put(apart, "n1", "a", { level: "EACH_QUORUM" })), "bad-level");
  assert.equal(kindOf(put(apart, "n1", "a", { level: "LOCAL_QUORUM" })), "bad-level");
  assert.equal(kindOf(put(apart, "n1", "a")), "ok");
  const inOne = clusterOf({ nodes: 4, replication: { dc0: 2 }, place });
  const kinds = ["n1", "n2"].map((at) => kindOf(put(inOne, at, "a", { level: "LOCAL_QUORUM" })));
  assert.deepEqual(kinds, ["ok", "ok"], "where a key has no replica, a local level means QUORUM");
});

test("no read at LOCAL_QUORUM is served if the replicas are in several datacenters", () => {
  const place = (index: number) => ({ datacenter: `dc${index % 2}`, rack: `r${index}` });
  const buckets = {
    values: { isAgreed: true, indexes: { byName: ["name"] } },
    rows: { isAgreed: true, type: "row", cells: "register" },
  };
  const kindsAt = (cluster: SimCluster, level: "LOCAL_QUORUM" | "QUORUM" | "ONE") => {
    const read = { ...KEY, bucket: "values", level, hedge: DEFAULT_HEDGE, readRepair: true };
    const query = { index: "byName", query: {}, isReverse: false, after: undefined, itemsMax: 1 };
    const outcomes = [
      cluster.read("n1", read),
      ...cluster.batch("n1", { reads: [read], writes: [] }).reads,
      cluster.list("n1", { ...read, after: undefined, keysMax: 1 }),
      cluster.range("n1", { ...read, bucket: "rows", from: undefined, to: undefined, cellsMax: 1 }),
      cluster.find("n1", { ...read, ...query }),
    ];
    return [...new Set(outcomes.map((outcome) => (outcome.ok ? "ok" : outcome.failure.kind)))];
  };
  for (const replication of [{ dc0: 2, dc1: 1 }, 3]) {
    const apart = clusterOf({ nodes: 4, replication, place, buckets });
    assert.deepEqual(kindsAt(apart, "LOCAL_QUORUM"), ["bad-level"]);
    assert.deepEqual([kindsAt(apart, "QUORUM"), kindsAt(apart, "ONE")], [["ok"], ["ok"]]);
  }
  assert.deepEqual(kindsAt(clusterOf({ nodes: 4, replication: { dc0: 2 }, place, buckets }), "LOCAL_QUORUM"), ["ok"]);
});

test("a batch reads and writes agreed keys too", () => {
  const cluster = clusterOf();
  const write = { ...KEY, op: putOf("a"), context: EMPTY_CONTEXT, level: "QUORUM", ...ABSENT } as const;
  const { writes } = cluster.batch("n1", { reads: [], writes: [write, { ...write, key: utf8("other") }] });
  assert.deepEqual(writes.map(kindOf), ["ok", "ok"]);
  const read = { ...KEY, level: "QUORUM", hedge: DEFAULT_HEDGE, readRepair: true } as const;
  const { reads } = cluster.batch("n2", { reads: [read], writes: [] });
  assert.ok(reads[0]?.ok && reads[0].view.contents.length === 1);
});

test("a disk that is set back to an earlier state takes no part before it has asked the others", () => {
  const cluster = clusterOf({ seed: "set back" });
  assert.equal(kindOf(put(cluster, "n1", "a")), "ok");
  cluster.run(15_000);
  cluster.disk("n1").copy();
  for (const value of ["b", "c"]) {
    assert.equal(kindOf(put(cluster, "n2", value)), "ok");
    cluster.run(15_000);
  }
  const before = cluster.member("n1").describe().incarnation;
  cluster.crash("n1");
  cluster.disk("n1").restore("snapshot");
  cluster.start("n1");
  cluster.run(5000);
  assert.notEqual(cluster.member("n1").describe().incarnation, before);
  cluster.crash("n3");
  assert.notEqual(kindOf(put(cluster, "n2", "d")), "ok");
});

const HOUR_MS = 3_600_000;

test("changes go on after all clocks were ahead and have been set back", () => {
  const cluster = clusterOf({ seed: "ahead", clock: () => ({ offsetMs: HOUR_MS }) });
  assert.equal(kindOf(put(cluster, "n1", "a")), "ok");
  cluster.run(30_000);
  for (const id of cluster.ids) cluster.nodeClock(id).jump(-HOUR_MS);
  cluster.run(10_000);
  assert.equal(kindOf(put(cluster, "n2", "b")), "ok");
  assert.equal(get(cluster, "n3").value, "b");
  assert.equal(kindOf(put(cluster, "n3", "c", { key: utf8("new"), ...ABSENT })), "ok");
});

/** Shows that an owner takes part, by a change that has no majority without it once `other` is down. */
function assertTakesPart(cluster: SimCluster, owner: string, other = owner === "n1" ? "n2" : "n1"): void {
  cluster.crash(other);
  cluster.run(5000);
  assert.equal(kindOf(put(cluster, owner, "last")), "ok");
}

test("an owner promises nothing by a clock that has just jumped far ahead", () => {
  for (const owner of ["n1", "n2", "n3"]) {
    const cluster = clusterOf({ seed: "jump" });
    cluster.run(3000);
    cluster.nodeClock(owner).jump(HOUR_MS);
    put(cluster, owner, "a");
    cluster.nodeClock(owner).jump(-HOUR_MS);
    cluster.run(3000);
    assertTakesPart(cluster, owner);
  }
});

test("an owner whose clock has just jumped back does not promise a ballot from the future", () => {
  for (const [ahead, behind] of [
    ["n1", "n2"],
    ["n2", "n3"],
    ["n3", "n1"],
  ] as const) {
    const cluster = clusterOf({ seed: "two jumps" });
    assert.equal(kindOf(put(cluster, "n1", "a")), "ok");
    cluster.run(3000);
    cluster.nodeClock(ahead).jump(HOUR_MS);
    cluster.nodeClock(behind).jump(-60_000);
    put(cluster, ahead, "b");
    cluster.nodeClock(ahead).jump(-HOUR_MS);
    cluster.nodeClock(behind).jump(60_000);
    cluster.run(3000);
    assertTakesPart(cluster, behind, ahead);
  }
});

test("an owner whose clock jumps ahead while it is cut off does not raise its floor by that clock", () => {
  const cluster = clusterOf({ seed: "jump alone" });
  for (const other of ["n2", "n3"]) {
    cluster.network.cut("n1", other);
    cluster.network.cut(other, "n1");
  }
  cluster.run(10_000);
  cluster.nodeClock("n1").jump(HOUR_MS);
  cluster.run(30_000);
  cluster.nodeClock("n1").jump(-HOUR_MS);
  cluster.network.heal();
  cluster.run(10_000);
  assertTakesPart(cluster, "n1");
});

test("an owner that starts alone with a clock that is far ahead does not raise its floor by that clock", () => {
  const cluster = clusterOf({ seed: "starts alone" });
  for (const id of cluster.ids) cluster.crash(id);
  cluster.start("n1", HOUR_MS);
  cluster.run(30_000);
  cluster.nodeClock("n1").jump(-HOUR_MS);
  cluster.startAll(5000);
  assertTakesPart(cluster, "n1");
});

test("a majority decides without an owner that takes only ballots from the future", () => {
  const cluster = clusterOf({ seed: "one floor ahead" });
  // All three refuse the first ballot, and the one that asks for the highest must not be followed.
  const floorsAheadMs = { n1: HOUR_MS, n2: 9000, n3: 9000 };
  for (const [node, aheadMs] of Object.entries(floorsAheadMs)) {
    cluster.crash(node);
    const floor = new Writer(8).u53((cluster.clock.wallMs() + aheadMs) * 1000).finish();
    const record = ownRecord(ownKey("agreement-floor"), floor);
    cluster.disk(node).write(new Map([[bytesToMapKey(record.key), record]]));
  }
  cluster.startAll();
  assert.equal(kindOf(put(cluster, "n2", "a")), "ok");
  cluster.crash("n3");
  cluster.network.unconnected.add("n3");
  const outcome = put(cluster, "n2", "b");
  assert.ok(!outcome.ok);
  assert.match(outcome.failure.detail, /n1 made a promise while a clock was far ahead/);
});

test("an owner whose clock was wrong when it started takes part once that is right", () => {
  const cluster = clusterOf({ seed: "wrong at first" });
  cluster.crash("n1");
  cluster.start("n1", HOUR_MS);
  cluster.run(1000);
  cluster.nodeClock("n1").jump(-HOUR_MS);
  cluster.run(15_000);
  cluster.crash("n3");
  cluster.run(5000);
  assert.equal(kindOf(put(cluster, "n2", "a")), "ok");
});

test("a new disk is waited for by the right time, though the clock was wrong at first", () => {
  for (const offsetMs of [-HOUR_MS, HOUR_MS]) {
    const cluster = clusterOf({ seed: `off by ${offsetMs}` });
    cluster.crash("n3");
    cluster.wipe("n3");
    cluster.start("n3", offsetMs);
    cluster.run(2000);
    cluster.nodeClock("n3").jump(-offsetMs);
    cluster.run(20_000);
    assert.ok(cluster.member("n3").describe().missesPromises);
    cluster.runUntil(() => cluster.member("n3").waitsFor() === undefined, 60_000);
  }
});

test("a damaged row is fetched from the other owners when it is read", () => {
  const cluster = clusterOf({ seed: "damaged row" });
  assert.equal(kindOf(put(cluster, "n1", "a")), "ok");
  cluster.run(100);
  const [storageKey = new Uint8Array()] = cluster.disk("n1").keys(ALL_RECORDS.from, ALL_RECORDS.to, 1);
  cluster.disk("n1").flip(storageKey, 0);
  assert.equal(get(cluster, "n1").value, "a");
  cluster.runUntil(() => cluster.meter("n1").sum("murmur_repaired_rows_total") === 1, 10_000);
});

test("a record that cannot be read at one owner does not keep another one with a new disk out", () => {
  for (const nodes of [3, 5]) {
    const cluster = clusterOf({ seed: "damaged", nodes, replication: nodes, limits: { clockSkewMsMax: 1000 } });
    assert.equal(kindOf(put(cluster, "n1", "a")), "ok");
    const [record = new Uint8Array()] = cluster.disk("n1").keys(ALL_AGREEMENTS.from, ALL_AGREEMENTS.to, 1);
    if (nodes === 3) cluster.disk("n1").flip(record, 0);
    else cluster.disk("n1").damage(record);
    const last = `n${nodes}`;
    cluster.crash(last);
    cluster.wipe(last);
    cluster.start(last);
    cluster.runUntil(() => cluster.member(last).waitsFor() === undefined, 30_000);
  }
});

test("the records of an agreement are deleted after some time, and the next change goes on", () => {
  const cluster = clusterOf({ seed: "upkeep" });
  const records = (node: string) => cluster.disk(node).keys(ALL_AGREEMENTS.from, ALL_AGREEMENTS.to, 9).length;
  assert.equal(kindOf(put(cluster, "n1", "a")), "ok");
  assert.ok(records("n1") > 0);
  cluster.run(150_000);
  assert.deepEqual(cluster.ids.map(records), [0, 0, 0]);
  const { value, version } = get(cluster, "n2");
  assert.equal(value, "a");
  assert.equal(kindOf(put(cluster, "n2", "b", onVersion(version))), "ok");
});

test("a busy key forgets the ids of old changes, but none that may still be repeated", () => {
  const cluster = clusterOf({ seed: "ids", limits: { requestDeadlineMsMax: 5000 } });
  const changeOf = (name: string) => put(cluster, "n1", name, { id: changeIdOf(name, putOf(name)) });
  const first = changeOf("first");
  for (let index = 0; index < 105; index++) changeOf(`change ${index}`);
  const repeated = changeOf("first");
  assert.ok(first.ok && repeated.ok);
  assert.deepEqual(repeated.context, first.context);
  cluster.run(5000);
  changeOf("later");
  changeOf("change 104");
  assert.equal(get(cluster, "n1").value, "later", "one of the last hundred");
  changeOf("first");
  assert.equal(get(cluster, "n1").value, "first");
});
