/** Transactions whose coordinator dies or stops, and how they meet upkeep, lost disks, listings, indexes and feeds. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { altered } from "../../../../src/core/cluster-log/alter.js";
import { changeIdOf } from "../../../../src/core/coordinator/update.js";
import { agreed } from "../../../../src/core/crdt/agreement/agreed.js";
import { EMPTY_CONTEXT } from "../../../../src/core/crdt/causal-context.js";
import { ALL_AGREEMENTS } from "../../../../src/core/replica/agreement/acceptor.js";
import { stateInRecord } from "../../../../src/core/replica/derived.js";
import type { SimClusterOptions } from "../../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../../src/util/bytes.js";
import { Follower } from "../../feed/feed-cluster.js";
import { BUCKET, keyOf, kindOf, putOf, QUORUM, TransactionCluster, textIn } from "./transaction-cluster.js";

const KEYS = ["a", "b", "c"];
const VALUE = '{"n":1}';
const writes = KEYS.map((key) => putOf(key, VALUE));
const DELETE = { op: { kind: "delete" } } as const;
/** The step before which the coordinator dies, and the value that all keys must then have. */
const DEATHS = [
  ["decide", undefined],
  ["resolve", VALUE],
  ["clear", VALUE],
] as const;

/** n4 owns nothing, so all its steps cross the network. */
function clusterOf(options: Partial<SimClusterOptions> = {}): TransactionCluster {
  return TransactionCluster.started({ nodes: 4, spares: 1, partitions: 4, ...options });
}

function keysWith(cluster: TransactionCluster, kind: "lock" | "record"): string[] {
  return [...new Set(cluster.states().flatMap(({ key, slot }) => (slot?.kind === kind ? key : [])))];
}

for (const [step, value] of DEATHS) {
  test(`readers and writers get past a coordinator that died before "${step}" within a second`, () => {
    const cluster = clusterOf();
    const beganMs = cluster.clock.nowMs();
    cluster.abandon("n4", step, { writes });
    assert.ok(cluster.hasSlots);
    for (const key of KEYS) assert.deepEqual(cluster.values("n1", [key]), [value]);
    assert.equal(kindOf(cluster.transact("n2", { writes })), "ok");
    assert.ok(cluster.clock.nowMs() - beganMs < 1000);
    assert.ok(cluster.total("murmur_transactions_finished_by_others_total") > 0);
  });

  test(`a call whose coordinator died before "${step}" succeeds once when it is repeated`, () => {
    const cluster = clusterOf();
    const call = {
      writes: KEYS.map((key) => putOf(key, VALUE, { condition: { kind: "absent" } })),
      id: changeIdOf("call", DELETE.op),
    };
    cluster.abandon("n4", step, { ...call, isFirst: true });
    const [outcome, found] = [cluster.transact("n1", call), cluster.readTogether("n2", KEYS)];
    assert.ok(outcome.ok && found.ok);
    for (const { context } of found.views) assert.deepEqual(context, outcome.context);
  });
}

for (const value of [VALUE, undefined]) {
  test(`a decision that only one replica has accepted is ${value ? "completed" : "barred"} for all keys`, () => {
    const cluster = clusterOf();
    const hasRecord = (state: Uint8Array | undefined) =>
      state !== undefined && agreed.decode(state)?.slot?.kind === "record";
    let accepts = 0;
    const heal = cluster.lose((message) => {
      const isDecision = message.kind === "accept" && hasRecord(message.proposals[0]?.state);
      // The proposer would vote too if it heard of the first vote.
      return isDecision ? ++accepts > 1 : accepts > 0 && message.kind === "agreement-reply";
    });
    const outcome = cluster.transact("n4", { writes, timeoutMs: 150 });
    assert.ok(!outcome.ok && outcome.failure.mayHaveApplied);
    const acceptedAt = (node: string) => cluster.disk(node).scan(ALL_AGREEMENTS.from, ALL_AGREEMENTS.to, 10, 10_000);
    const minority = cluster.ids.filter((node) =>
      acceptedAt(node).some((record) => hasRecord(stateInRecord(record.key, record.value))),
    );
    assert.equal(minority.length, 1);
    cluster.crash(cluster.members.find((node) => minority.includes(node) === (value === undefined)) as string);
    heal();
    cluster.run(3000);
    assert.deepEqual(cluster.values("n4", KEYS), [value, value, value]);
    cluster.startAll();
    for (const node of cluster.members) assert.deepEqual(cluster.values(node, KEYS), [value, value, value]);
  });
}

test("deletes keep the record of a commit, and do not take a locked key for absent", () => {
  const cluster = clusterOf();
  cluster.abandon("n4", "resolve", { writes });
  const [first = "", deleted = "", kept = ""] = [...keysWith(cluster, "record"), ...keysWith(cluster, "lock")];
  for (const key of [first, deleted]) assert.equal(kindOf(cluster.put("n1", key, "", DELETE)), "ok");
  assert.deepEqual(cluster.values("n2", [first, deleted, kept]), [undefined, undefined, VALUE]);
});

test("upkeep finishes what nobody meets, and the tombstones of an aborted attempt are collected", () => {
  const cluster = clusterOf({ limits: { writeAgeMsMax: 2000, clockSkewMsMax: 100 } });
  cluster.abandon("n4", "resolve", { writes });
  cluster.abandon("n4", "decide", { writes: [putOf("x", VALUE), putOf("y", VALUE)] });
  cluster.run(200_000);
  assert.ok(!cluster.hasSlots);
  assert.deepEqual(
    cluster.states().map(({ tombstone }) => tombstone),
    Array(9).fill(false),
  );
});

test("upkeep drops a lock although its steps together take longer than a request may", () => {
  const cluster = clusterOf({ commitMs: 30, limits: { requestDeadlineMs: 100, clockSkewMsMax: 100 } });
  cluster.abandon("n4", "decide", { writes });
  assert.ok(cluster.hasSlots);
  cluster.run(90_000);
  assert.ok(!cluster.hasSlots);
});

test("a lock whose first key may be lost stays until the loss is accepted", () => {
  const cluster = clusterOf({ replication: 1, partitions: 16, limits: { clockSkewMsMax: 100 } });
  cluster.run(5000);
  cluster.abandon("n4", "resolve", { writes: [..."abcdef"].map((key) => putOf(key, VALUE)) });
  const lost = cluster.states().find(({ slot }) => slot?.kind === "record")?.node as string;
  const { key, node } = cluster.states().find((state) => state.node !== lost) ?? assert.fail("one node has all keys");
  cluster.crash(lost);
  const blocked = cluster.put(node, key, "2");
  assert.ok(!blocked.ok && !blocked.failure.mayHaveApplied);
  assert.match(blocked.failure.detail, /waits for a transaction/);
  cluster.wipe(lost);
  cluster.start(lost);
  for (let waitedMs = 0; waitedMs < 10_000; waitedMs += 100) {
    assert.notEqual(kindOf(cluster.get(node, key)), "ok");
    cluster.run(100);
  }
  assert.equal(kindOf(cluster.get(node, key)), "data-lost");
  for (const id of cluster.ids) cluster.member(id).acceptLoss();
  assert.equal(kindOf(cluster.get(node, key)), "ok");
});

for (const [step, value] of [
  ["decide", "0"],
  ["resolve", VALUE],
] as const) {
  test(`keys that were locked before "${step}" can be read and deleted when all disks are full`, () => {
    const cluster = clusterOf();
    for (const key of KEYS) cluster.put("n1", key, "0");
    cluster.abandon("n4", step, { writes });
    for (const id of cluster.ids) cluster.disk(id).hasReserveOnly = true;
    assert.deepEqual(cluster.values("n1", KEYS), [value, value, value]);
    for (const key of KEYS) assert.equal(kindOf(cluster.put("n1", key, "", DELETE)), "ok");
  });
}

for (const [step, value] of DEATHS) {
  test(`the batches of an export and of a bucket's clearing get past a coordinator that died before "${step}"`, () => {
    const cluster = clusterOf();
    const addresses = KEYS.map((key) => ({ ...keyOf(key), ...QUORUM }));
    const exported = () =>
      cluster.batch("n1", { reads: addresses, writes: [] }).reads.map((read) => read.ok && textIn(read.view));
    cluster.abandon("n4", step, { writes });
    assert.deepEqual(exported(), [value, value, value]);
    assert.equal(kindOf(cluster.transact("n1", { writes })), "ok");
    cluster.run(100);
    cluster.abandon("n4", step, { writes });
    assert.ok(cluster.hasSlots);
    const deletes = addresses.map((address) => ({ ...address, ...DELETE, context: EMPTY_CONTEXT }));
    assert.deepEqual(cluster.batch("n1", { reads: [], writes: deletes }).writes.map(kindOf), ["ok", "ok", "ok"]);
    // A further transaction on these keys finishes what is left of the dead one.
    const again = KEYS.map((key) => putOf(key, "2", { condition: { kind: "absent" } }));
    assert.equal(kindOf(cluster.transact("n2", { writes: again })), "ok");
    assert.deepEqual(exported(), ["2", "2", "2"]);
  });
}

test("a node that stops in order leaves no locks behind", () => {
  const cluster = clusterOf({ commitMs: 20 });
  assert.equal(kindOf(cluster.transact("n4", { writes })), "ok");
  cluster.stop("n4", () => {});
  cluster.run(1000);
  assert.ok(!cluster.runs("n4") && !cluster.hasSlots);
});

for (const [step, value] of DEATHS.slice(0, 2)) {
  test(`listings, ranges and indexes show what is committed if the coordinator died before "${step}"`, () => {
    const cluster = clusterOf({ buckets: { indexed: {}, rows: { type: "row", cells: "register" } } });
    cluster.follow(
      altered(cluster.topology, [{ kind: "create-index", bucket: "indexed", name: "byN", fields: ["n"] }], 0),
    );
    cluster.run(3000);
    const expected = value === undefined ? [] : [value, value, value];
    cluster.abandon("n4", step, { writes });
    const listed = cluster.list("n1", { ...QUORUM, bucket: BUCKET, after: undefined, keysMax: 10 });
    assert.equal(listed.ok && listed.keys.length, expected.length);
    cluster.run(100);
    cluster.abandon("n4", step, {
      writes: KEYS.map((sort) => putOf("k", VALUE, { bucket: "rows", sort: utf8(sort) })),
    });
    const range = cluster.range("n1", {
      ...QUORUM,
      bucket: "rows",
      key: utf8("k"),
      from: undefined,
      to: undefined,
      cellsMax: 10,
    });
    assert.deepEqual(range.ok && range.cells.map(({ view }) => textIn(view)), expected);
    cluster.run(100);
    cluster.abandon("n4", step, { writes: KEYS.map((key) => putOf(key, VALUE, { bucket: "indexed" })) });
    const found = cluster.find("n1", {
      ...QUORUM,
      bucket: "indexed",
      index: "byN",
      query: {},
      isReverse: false,
      after: undefined,
      itemsMax: 10,
    });
    assert.deepEqual(found.ok && found.items.map(({ view }) => textIn(view)), expected);
  });
}

test("a feed has the writes of a commit, and neither checked keys nor those of a refusal", () => {
  const cluster = clusterOf({ buckets: { [BUCKET]: { feed: true } } });
  const follower = new Follower(cluster, { bucket: BUCKET });
  const checkOf = (kind: "present" | "absent") => [{ ...keyOf("d"), condition: { kind } }];
  assert.equal(
    kindOf(cluster.transact("n1", { writes, checks: checkOf("present"), id: changeIdOf("call", DELETE.op) })),
    "unmet",
  );
  assert.deepEqual(follower.followFor(500), []);
  assert.equal(kindOf(cluster.transact("n1", { writes, checks: checkOf("absent") })), "ok");
  assert.deepEqual(
    follower.followFor(500).sort(),
    KEYS.map((key) => `${key}=${VALUE}`),
  );
});

test("a transaction commits beside readers although its steps take longer than they wait at first", () => {
  const cluster = clusterOf();
  cluster.network.distanceMs = (from, to) => (from === "n4" || to === "n4" ? 220 : 0);
  const poll = (key: string) =>
    cluster.member("n1").read({ ...keyOf(key), ...QUORUM }, () => cluster.clock.after(50, () => poll(key)));
  KEYS.forEach(poll);
  assert.equal(kindOf(cluster.transact("n4", { writes, timeoutMs: 10_000 })), "ok");
  assert.ok(cluster.total("murmur_transaction_conflicts_total") > 0);
});

test("a coordinator whose clock has just jumped ahead leaves no lock or version that blocks a key until that time", () => {
  for (const isTransaction of [true, false]) {
    const cluster = clusterOf();
    // The proposers now hold promises, with which their next changes need no new ballot.
    for (const key of KEYS) assert.ok(cluster.put("n1", key, "1").ok);
    cluster.nodeClock("n4").jump(3_600_000);
    if (isTransaction) cluster.transact("n4", { writes });
    else cluster.put("n4", "a", VALUE);
    cluster.nodeClock("n4").jump(-3_600_000);
    for (const node of cluster.ids) {
      cluster.crash(node);
      cluster.start(node);
      cluster.run(5000);
    }
    for (const key of KEYS) assert.equal(kindOf(cluster.put("n1", key, "2")), "ok", `${key} ${isTransaction}`);
  }
});
