/** The read and write paths on virtual time: a whole cluster, no socket, no sleep. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import { DEFAULT_LIMITS, type Level } from "../../../src/core/config/limits.js";
import type { Failure, ReadOutcome, WriteOutcome } from "../../../src/core/coordinator/requests.js";
import { type Context, EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import { ALL_RECORDS, encodeStorageKey, orderedToken } from "../../../src/core/replica/storage-keys.js";
import { SimCluster, type SimClusterOptions } from "../../../src/sim/sim-cluster.js";
import { CALM } from "../../../src/sim/transport.js";
import { utf8 } from "../../../src/util/bytes.js";
import { tokenOf } from "../../../src/util/hash.js";

const KEY = utf8("ada");
const DEADLINE_MS = 2000;

function clusterOf(options: Partial<SimClusterOptions> = {}): SimCluster {
  const cluster = new SimCluster({ seed: "paths", ...options });
  cluster.startAll();
  return cluster;
}

function put(
  cluster: SimCluster,
  at: string,
  value: string,
  level: Level,
  context: Context = EMPTY_CONTEXT,
  timeoutMs = DEADLINE_MS,
): WriteOutcome {
  const op = { kind: "put", contentType: "text/plain", value: utf8(value), expiresAtMs: undefined } as const;
  return cluster.write(at, { bucket: "b", key: KEY, op, context, level, timeoutMs });
}

function get(cluster: SimCluster, at: string, level: Level, readRepair = true): ReadOutcome {
  return cluster.read(at, { bucket: "b", key: KEY, level, timeoutMs: DEADLINE_MS, hedge: DEFAULT_HEDGE, readRepair });
}

function textOf(outcome: ReadOutcome): string | undefined {
  assert.ok(outcome.ok, outcome.ok ? "" : outcome.failure.detail);
  const content = outcome.view.contents[0];
  return content === undefined ? undefined : Buffer.from(content.value).toString();
}

function failureOf(outcome: ReadOutcome | WriteOutcome): Failure {
  assert.ok(!outcome.ok);
  return outcome.failure;
}

/** The storage key of KEY, and its owners in preference order. */
function placeOf(cluster: SimCluster): { storageKey: Uint8Array; owners: readonly string[] } {
  const { ring } = cluster.member(cluster.ids[0] as string);
  const token = tokenOf(KEY);
  const storageKey = encodeStorageKey({
    placement: 0,
    token: orderedToken(token),
    bucket: "b",
    key: KEY,
    sort: new Uint8Array(0),
  });
  return { storageKey, owners: ring.replicasOf(0, ring.partitionOf(token)) };
}

function isStoredAt(cluster: SimCluster, node: string): boolean {
  return cluster.storage(node).durable(placeOf(cluster).storageKey) !== undefined;
}

for (const level of ["ONE", "TWO", "THREE", "QUORUM", "ALL", "LOCAL_ONE", "LOCAL_QUORUM", "EACH_QUORUM", 2] as const) {
  test(`what is written at ${level} is read at ${level}, through any node`, () => {
    const cluster = clusterOf({ nodes: 5 });
    for (const [index, id] of cluster.ids.entries()) {
      assert.ok(put(cluster, id, `value ${index}`, level).ok);
      cluster.run(100);
      for (const reader of cluster.ids) assert.equal(textOf(get(cluster, reader, level)), `value ${index}`);
    }
  });
}

test("absence is an ordinary answer, and a delete leaves its context", () => {
  const cluster = clusterOf();
  assert.equal(textOf(get(cluster, "n1", "QUORUM")), undefined);
  put(cluster, "n1", "x", "QUORUM");
  const request = { bucket: "b", key: KEY, context: EMPTY_CONTEXT, level: "QUORUM", timeoutMs: DEADLINE_MS } as const;
  assert.ok(cluster.write("n2", { ...request, op: { kind: "delete" } }).ok);
  const outcome = get(cluster, "n3", "QUORUM");
  assert.equal(textOf(outcome), undefined);
  assert.equal(outcome.ok && outcome.view.context.vector.length, 1);
});

test("too few owners reachable: unavailable at once, and nothing was sent", () => {
  const cluster = clusterOf();
  cluster.crash("n2");
  cluster.crash("n3");
  cluster.runUntil(() => !cluster.member("n1").opinionOf("n2").alive && !cluster.member("n1").opinionOf("n3").alive);
  const beforeMs = cluster.clock.nowMs();
  const failure = failureOf(put(cluster, "n1", "x", "QUORUM"));
  assert.deepEqual([failure.kind, failure.alive, failure.required, failure.received], ["unavailable", 1, 2, 0]);
  assert.equal(failure.mayHaveApplied, false);
  assert.equal(cluster.clock.nowMs(), beforeMs);
  cluster.run(100);
  assert.ok(!isStoredAt(cluster, "n1"));
  assert.equal(failureOf(get(cluster, "n1", "ALL")).kind, "unavailable");
  assert.equal(textOf(get(cluster, "n1", "ONE")), undefined);
});

test("a silent majority is a timeout, and a timeout is unknown", () => {
  const cluster = clusterOf();
  cluster.network.partition([["n1"], ["n2", "n3"]]);
  const failure = failureOf(put(cluster, "n1", "x", "QUORUM"));
  assert.deepEqual([failure.kind, failure.received, failure.mayHaveApplied], ["timeout", 1, true]);
  cluster.network.heal();
  cluster.runUntil(() => isStoredAt(cluster, "n2") && isStoredAt(cluster, "n3"));
  assert.equal(textOf(get(cluster, "n3", "QUORUM")), "x");
});

test("every owner is written at once, whatever the level", () => {
  const cluster = clusterOf();
  assert.ok(put(cluster, "n1", "x", "ONE").ok);
  cluster.run(10);
  for (const id of cluster.ids) assert.ok(isStoredAt(cluster, id), id);
});

test("a QUORUM write with one owner dead takes no longer than with all alive", () => {
  const cluster = clusterOf({ seed: "dead" });
  const takesMs = () => {
    const beforeMs = cluster.clock.nowMs();
    assert.ok(put(cluster, "n1", "x", "QUORUM").ok);
    return cluster.clock.nowMs() - beforeMs;
  };
  const aliveMs = Array.from({ length: 50 }, takesMs);
  cluster.crash("n3");
  const deadMs = Array.from({ length: 50 }, takesMs);
  assert.ok(Math.max(...deadMs) < 5 && Math.max(...aliveMs) < 5, `${Math.max(...deadMs)} ms`);
});

test("a peer that does not answer is noticed within two seconds", () => {
  const cluster = clusterOf();
  cluster.crash("n3");
  const beforeMs = cluster.clock.nowMs();
  cluster.runUntil(() => !cluster.member("n1").opinionOf("n3").alive && !cluster.member("n2").opinionOf("n3").alive);
  assert.ok(cluster.clock.nowMs() - beforeMs <= 2000);
  cluster.start("n3");
  cluster.runUntil(() => cluster.member("n1").opinionOf("n3").alive, 1000);
});

test("a node that slept does not take its peers for dead", () => {
  const cluster = clusterOf();
  cluster.network.pause("n1");
  cluster.nodeClock("n1").pause();
  cluster.run(20_000);
  cluster.network.resume("n1");
  cluster.nodeClock("n1").resume();
  for (let step = 0; step < 100; step++) {
    cluster.run(1);
    assert.ok(cluster.member("n1").opinionOf("n2").alive && cluster.member("n1").opinionOf("n3").alive);
  }
});

test("a read that meets a dead owner asks a spare before anyone noticed the death", () => {
  const cluster = clusterOf();
  put(cluster, "n1", "x", "ALL");
  cluster.crash("n2");
  const outcome = get(cluster, "n1", "QUORUM");
  assert.equal(textOf(outcome), "x");
});

/** n3 missed the write of "new"; nobody has read since. */
function withOneBehind(seed: string): SimCluster {
  const cluster = clusterOf({ seed, limits: { syncIntervalMs: 3_000_000, settleMs: 0 } });
  put(cluster, "n1", "old", "ALL");
  cluster.network.partition([["n1", "n2"], ["n3"]]);
  assert.ok(put(cluster, "n1", "new", "QUORUM").ok);
  cluster.run(100);
  cluster.network.heal();
  return cluster;
}

test("a read repairs owners that are behind, before it answers", () => {
  const cluster = withOneBehind("mend");
  const outcome = get(cluster, "n3", "QUORUM");
  assert.equal(textOf(outcome), "new");
  assert.deepEqual(outcome.ok && outcome.repaired, ["n3"]);
  assert.equal(textOf(get(cluster, "n3", "ONE")), "new");
});

test("a read without read repair leaves owners as they are", () => {
  const cluster = withOneBehind("no mend");
  const outcome = get(cluster, "n3", "QUORUM", false);
  assert.equal(textOf(outcome), "new");
  assert.deepEqual(outcome.ok && outcome.repaired, []);
  cluster.run(100);
  assert.equal(textOf(get(cluster, "n3", "ONE", false)), "old");
});

test("a QUORUM read never goes back in time, even if it meets a half-done write", () => {
  const cluster = withOneBehind("half");
  // Only n3 has the newest write: its coordinator was cut off from all others.
  cluster.network.partition([["n3"], ["n1", "n2"]]);
  assert.equal(failureOf(put(cluster, "n3", "half", "QUORUM")).kind, "timeout");
  cluster.network.heal();
  cluster.run(500);
  cluster.network.cut("n3", "n2");
  cluster.network.cut("n2", "n3");
  assert.equal(textOf(get(cluster, "n3", "QUORUM")), "half");
  // The read has repaired n2: without n3 the write must still be seen.
  cluster.crash("n3");
  assert.equal(textOf(get(cluster, "n2", "QUORUM")), "half");
});

test("a write after one from a clock that was ahead is seen: it is superseded, stamped again and sent once more", () => {
  const cluster = new SimCluster({ seed: "beaten", limits: { clockSkewMsMax: 60_000 } });
  cluster.start("n1", 30_000);
  cluster.startAll();
  const ahead = put(cluster, "n1", "from the future", "QUORUM");
  // n2 does not know how far the clock of n1 has gone: only the stored stamp shows it.
  assert.ok(ahead.ok && put(cluster, "n2", "later", "QUORUM").ok);
  for (const id of cluster.ids) assert.equal(textOf(get(cluster, id, "QUORUM")), "later");
});

test("a write is never hidden by an earlier acknowledged one that some owners missed", () => {
  // Found by a random search: Z was stamped again above the first superseding stamp alone, and lay between Y and X.
  for (let round = 0; round < 20; round++) {
    const cluster = new SimCluster({ seed: `buried ${round}`, nodes: 5, limits: { syncIntervalMs: 3_000_000 } });
    cluster.startAll();
    const [first, second, third] = placeOf(cluster).owners as [string, string, string];
    const [ahead, late] = cluster.ids.filter((id) => ![first, second, third].includes(id)) as [string, string];
    cluster.nodeClock(ahead).jump(2000);
    assert.ok(put(cluster, ahead, "Y", "ALL").ok);
    cluster.network.partition([[first], cluster.ids.filter((id) => id !== first)]);
    cluster.nodeClock(ahead).jump(2000);
    assert.ok(put(cluster, ahead, "X", "QUORUM").ok);
    cluster.network.heal();
    cluster.run(500);
    cluster.network.slow(second, 3);
    cluster.network.slow(third, 3);
    assert.ok(put(cluster, late, "Z", "QUORUM").ok);
    for (const id of cluster.ids) assert.equal(textOf(get(cluster, id, "QUORUM")), "Z", `seed ${round}`);
  }
});

test("a node whose clock differs too much from its peers refuses to coordinate, and says why", () => {
  const cluster = new SimCluster({ seed: "skew" });
  cluster.start("n1", 3_600_000);
  cluster.startAll();
  const failure = failureOf(put(cluster, "n1", "x", "ONE"));
  assert.equal(failure.kind, "clock-skew");
  assert.match(failure.detail, /^the clock of n1 is 3600000 ms ahead of its peers/);
  assert.ok(put(cluster, "n2", "x", "QUORUM").ok);
  cluster.nodeClock("n1").jump(-3_600_000);
  cluster.run(1000);
  assert.equal(textOf(get(cluster, "n1", "QUORUM")), "x");
});

test("a node that keeps a hint for an owner that is down is reported, but not as a replica", () => {
  const cluster = clusterOf({ seed: "named", nodes: 5 });
  const [first, second, third] = placeOf(cluster).owners as [string, string, string];
  cluster.crash(third);
  cluster.runUntil(() => !cluster.member(first).opinionOf(third).alive, 5000);
  cluster.run(2000);
  const written = put(cluster, first, "x", "TWO");
  assert.ok(written.ok);
  const [hint] = written.replicas.filter(({ node }) => ![first, second, third].includes(node));
  assert.ok(hint !== undefined && ["hint", "late"].includes(hint.role));
  const alone = clusterOf({ seed: "named", nodes: 5 });
  for (const id of [first, second, third]) alone.crash(id);
  const [other] = alone.ids.filter((id) => ![first, second, third].includes(id)) as [string];
  alone.run(5000);
  const kept = put(alone, other, "x", "ANY");
  assert.ok(kept.ok && kept.replicas.some(({ role, state }) => role === "hint" && state === "same"));
});

test("a node that starts with its clock ahead stamps nothing: writes wait until it has compared it with its peers'", () => {
  const cluster = clusterOf({ seed: "skewed start" });
  cluster.crash("n1");
  cluster.start("n1", 60_000);
  const failure = failureOf(put(cluster, "n1", "x", "ONE"));
  assert.equal(failure.kind, "clock-skew");
  assert.match(failure.detail, /^the clock of n1 is \d+ ms ahead/);
  assert.ok(!failure.mayHaveApplied);
});

test("requests that come right after the start of a node wait until it knows its peers", () => {
  const cluster = clusterOf({ seed: "right start" });
  put(cluster, "n2", "before", "ALL");
  cluster.crash("n1");
  cluster.start("n1");
  assert.equal(textOf(get(cluster, "n1", "QUORUM")), "before");
  cluster.crash("n1");
  cluster.start("n1");
  assert.ok(put(cluster, "n1", "x", "QUORUM").ok);
});

test("a node that starts and reaches no peer serves after `startSettleMs`, and sooner says why it does not", () => {
  const cluster = clusterOf({ seed: "lonely start" });
  for (const id of cluster.ids) cluster.crash(id);
  cluster.start("n1");
  const hurried = failureOf(put(cluster, "n1", "x", "ONE", EMPTY_CONTEXT, 100));
  assert.match(hurried.detail, /^n1 has just started and has not compared its clock/);
  assert.ok(put(cluster, "n1", "x", "ONE", EMPTY_CONTEXT, 4 * DEFAULT_LIMITS.startSettleMs).ok);
  cluster.crash("n1");
  const single = new SimCluster({ seed: "single", nodes: 1 });
  single.start("n1");
  assert.ok(put(single, "n1", "x", "ALL").ok);
});

test("a wiped owner counts toward no level before it has caught up", () => {
  const cluster = clusterOf({ seed: "wiped" });
  put(cluster, "n1", "x", "ALL");
  cluster.crash("n3");
  cluster.wipe("n3");
  // Cut off from n1, it can sync with n2 only: that is not enough to become ready.
  cluster.network.partition([["n1"], ["n3"]]);
  cluster.start("n3");
  cluster.run(5000);
  assert.ok(cluster.member("n3").describe().rebuilding > 0);
  cluster.crash("n2");
  assert.equal(failureOf(get(cluster, "n3", "ONE")).kind === "timeout", true);
  cluster.start("n2");
  cluster.network.heal();
  cluster.runUntil(() => cluster.member("n3").describe().rebuilding === 0);
  assert.equal(textOf(get(cluster, "n3", "ONE", false)), "x");
});

test("an owner with a restored disk counts toward no level before it has caught up, even if no peer can confirm that", () => {
  const cluster = clusterOf({ seed: "copied back" });
  put(cluster, "n1", "old", "ALL");
  cluster.run(1000);
  cluster.disk("n1").copy();
  cluster.network.partition([["n2"], ["n1", "n3"]]);
  cluster.run(3000);
  assert.ok(put(cluster, "n1", "new", "QUORUM").ok);
  cluster.crash("n1");
  cluster.disk("n1").restore("files");
  // n3, which has the new write, is silent; n2 knows no more than the restored disk does.
  cluster.network.heal();
  cluster.network.pause("n3");
  cluster.start("n1");
  cluster.run(10_000);
  assert.ok(!get(cluster, "n1", "QUORUM").ok);
  assert.ok(!get(cluster, "n2", "QUORUM").ok);
  cluster.network.resume("n3");
  cluster.runUntil(() => cluster.member("n1").describe().rebuilding === 0);
  assert.equal(textOf(get(cluster, "n1", "QUORUM")), "new");
});

test("a restarted owner catches up by itself, without anyone reading", () => {
  const cluster = clusterOf({ seed: "catch up" });
  put(cluster, "n1", "old", "ALL");
  cluster.crash("n3");
  assert.ok(put(cluster, "n1", "new", "QUORUM").ok);
  cluster.run(10_000);
  cluster.start("n3");
  cluster.run(5000);
  assert.equal(textOf(get(cluster, "n3", "ONE", false)), "new");
});

test("full disks: 507's cause is named, the write may have applied, and reads go on", () => {
  const cluster = clusterOf({ seed: "full" });
  put(cluster, "n1", "x", "ALL");
  cluster.disk("n2").fail(1, "full");
  cluster.disk("n3").fail(1, "full");
  const failure = failureOf(put(cluster, "n1", "y", "QUORUM"));
  assert.deepEqual([failure.kind, failure.mayHaveApplied], ["disk-full", true]);
  cluster.run(100);
  assert.ok(["x", "y"].includes(textOf(get(cluster, "n1", "QUORUM")) ?? ""));
  assert.ok(put(cluster, "n1", "z", "ALL").ok);
});

test("with only the reserve of their disks free, owners refuse growth, and take deletes and shorter values", () => {
  const cluster = clusterOf({ seed: "reserve" });
  const long = "x".repeat(1000);
  assert.ok(put(cluster, "n1", long, "ALL").ok);
  for (const node of cluster.ids) cluster.disk(node).hasReserveOnly = true;
  const { kind, mayHaveApplied } = failureOf(put(cluster, "n1", `${long}${long}`, "QUORUM"));
  assert.deepEqual([kind, mayHaveApplied], ["disk-full", true]);
  assert.equal(textOf(get(cluster, "n1", "ALL")), long);
  assert.ok(put(cluster, "n1", "short", "ALL").ok);
  const remove = { bucket: "b", op: { kind: "delete" }, context: EMPTY_CONTEXT, level: "ALL" } as const;
  // Of a key that has no record, too: the tombstone is new.
  for (const key of [KEY, utf8("never there")]) {
    assert.ok(cluster.write("n1", { ...remove, key, timeoutMs: DEADLINE_MS }).ok);
  }
  assert.equal(textOf(get(cluster, "n1", "ALL")), undefined);
  assert.equal(failureOf(put(cluster, "n1", long, "ONE")).kind, "disk-full");
  for (const node of cluster.ids) cluster.disk(node).hasReserveOnly = false;
  assert.ok(put(cluster, "n1", long, "ALL").ok);
});

test("an unreadable row is never absent: a spare answers, and without one the read fails", () => {
  const cluster = clusterOf({ seed: "damage" });
  put(cluster, "n1", "x", "ALL");
  cluster.disk("n1").damage(placeOf(cluster).storageKey);
  assert.equal(textOf(get(cluster, "n1", "QUORUM")), "x");
  assert.equal(failureOf(get(cluster, "n1", "ALL")).kind, "failed");
});

test("an owner answers a read at ONE by itself, unless its row is damaged", () => {
  const cluster = clusterOf({ seed: "alone" });
  put(cluster, "n1", "x", "ALL");
  const asked = (outcome: ReadOutcome) => outcome.ok && outcome.replicas.map(({ role, state }) => `${role} ${state}`);
  const alone = get(cluster, "n1", "ONE");
  assert.equal(textOf(alone), "x");
  assert.deepEqual(asked(alone), ["self same"]);
  cluster.disk("n1").damage(placeOf(cluster).storageKey);
  const helped = get(cluster, "n1", "ONE");
  assert.equal(textOf(helped), "x");
  assert.deepEqual(asked(helped), ["self failed", "hedge same"]);
});

test("a damaged row without another replica stays an error, and is never reported as absent", () => {
  const cluster = clusterOf({ replication: 1 });
  put(cluster, "n1", "x", "ONE");
  const { storageKey, owners } = placeOf(cluster);
  cluster.disk(owners[0] as string).flip(storageKey, 77);
  for (let round = 0; round < 3; round++) {
    assert.equal(failureOf(get(cluster, "n2", "ONE")).kind, "failed");
    cluster.run(10_000);
  }
});

test("an owner does not write over a row that it cannot read, which may have a newer value", () => {
  const cluster = clusterOf();
  assert.ok(put(cluster, "n1", "x", "ALL").ok);
  cluster.disk("n3").flip(placeOf(cluster).storageKey, 0);
  assert.equal(failureOf(put(cluster, "n1", "y", "ALL")).kind, "failed");
});

test("two damaged rows of one partition are repaired one after the other", () => {
  const cluster = clusterOf({ partitions: 1 });
  const request = { bucket: "b", context: EMPTY_CONTEXT, level: "ALL", timeoutMs: DEADLINE_MS } as const;
  const op = { kind: "put", contentType: "", value: utf8("x"), expiresAtMs: undefined } as const;
  for (const key of ["k1", "k2"]) assert.ok(cluster.write("n1", { ...request, key: utf8(key), op }).ok);
  const storageKeys = cluster.disk("n1").keys(ALL_RECORDS.from, ALL_RECORDS.to, 10);
  assert.equal(storageKeys.length, 2);
  for (const storageKey of storageKeys) cluster.disk("n1").damage(storageKey);
  const read = { bucket: "b", level: "ALL", timeoutMs: DEADLINE_MS, hedge: DEFAULT_HEDGE, readRepair: true } as const;
  for (const key of ["k1", "k2"]) cluster.read("n1", { ...read, key: utf8(key) });
  cluster.run(1000);
  for (const key of ["k1", "k2"]) assert.ok(cluster.read("n1", { ...read, key: utf8(key) }).ok);
});

test("an acknowledged QUORUM write survives the crash of all nodes", () => {
  for (let round = 0; round < 20; round++) {
    const cluster = clusterOf({ seed: `crash ${round}` });
    assert.ok(put(cluster, "n2", `round ${round}`, "QUORUM").ok);
    for (const id of cluster.ids) cluster.crash(id);
    cluster.startAll();
    assert.equal(textOf(get(cluster, "n1", "QUORUM")), `round ${round}`);
  }
});

test("an acknowledgement that arrives twice counts as one owner", () => {
  const cluster = clusterOf();
  cluster.network.weather = { ...CALM, duplicateRate: 1 };
  cluster.network.pause("n3");
  const failure = failureOf(put(cluster, "n1", "x", "ALL"));
  assert.deepEqual([failure.kind, failure.required, failure.received], ["timeout", 3, 2]);
});

test("a write that arrives twice is acknowledged only when its first copy is durable", () => {
  const cluster = clusterOf();
  cluster.network.weather = { ...CALM, duplicateRate: 1 };
  // The second copy changes nothing, and arrives long before the commit of the first one ends.
  cluster.storage("n2").commitMs = 100;
  assert.ok(put(cluster, "n1", "x", "ALL").ok);
  assert.ok(isStoredAt(cluster, "n2"));
});

test("loss, duplication and reorder change no answer", () => {
  const cluster = clusterOf({ seed: "weather" });
  cluster.network.weather = { delayMsMin: 0.1, delayMsMax: 30, lossRate: 0.1, duplicateRate: 0.5, togetherRate: 0.5 };
  let last: string | undefined;
  for (let round = 0; round < 200; round++) {
    const id = cluster.ids[round % 3] as string;
    const written = put(cluster, id, `round ${round}`, "QUORUM");
    if (written.ok) last = `round ${round}`;
    const found = get(cluster, cluster.ids[(round + 1) % 3] as string, "QUORUM");
    if (written.ok && found.ok) assert.equal(textOf(found), last);
  }
});

test("one seed gives one run", () => {
  const trace = () => {
    const cluster = clusterOf({ seed: "same", nodes: 5 });
    cluster.network.weather = { delayMsMin: 0.1, delayMsMax: 9, lossRate: 0.05, duplicateRate: 0.1, togetherRate: 0.5 };
    const outcomes = cluster.ids.map((id, index) => put(cluster, id, `value ${index}`, "QUORUM"));
    const text = JSON.stringify(outcomes, (_key, each) => (typeof each === "bigint" ? String(each) : each));
    return [cluster.clock.nowMs(), cluster.network.statistics, text, cluster.logLines];
  };
  assert.deepEqual(trace(), trace());
});
