/** The conversion of a plain bucket to agreed writes: its invariants, and what makes it give up. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { BucketConfig } from "../../../src/core/config/cluster.js";
import { whyNotConvertible } from "../../../src/core/config/converted-buckets.js";
import { storageKeyOf } from "../../../src/core/coordinator/locate.js";
import { read } from "../../../src/core/coordinator/read.js";
import type { WriteOutcome, WriteRequest } from "../../../src/core/coordinator/requests.js";
import { lastStampOf } from "../../../src/core/crdt/causal-context.js";
import { register } from "../../../src/core/crdt/register.js";
import { BackgroundRequest } from "../../../src/core/queue/background-queue.js";
import { ALL_RECORDS } from "../../../src/core/replica/storage-keys.js";
import type { MergeResult } from "../../../src/core/rpc/messages.js";
import { putOf, textIn, unchangedSince } from "../../../src/sim/agreed/load.js";
import { areEqual } from "../../../src/sim/invariants.js";
import { utf8 } from "../../../src/util/bytes.js";
import { expiriesOfEntries } from "../indexed-cluster.js";
import { ConvertingCluster, DELETE, keyOf, USERS, writeOf } from "./converting-cluster.js";
import { clusterLogOf, planOf, propose, resultOf } from "./logged-cluster.js";

const ID = { id: new Uint8Array(16).fill(1), body: new Uint8Array(8) };
const ABSENT = { condition: { kind: "absent" } } as const;
const PATIENT = { timeoutMs: 12_000 };

const refusalOf = (outcome: WriteOutcome | undefined) =>
  outcome?.ok === false ? [outcome.failure.kind, outcome.failure.mayHaveApplied] : outcome?.ok;
const recordsAt = (cluster: ConvertingCluster, id: string) =>
  cluster.disk(id).scan(ALL_RECORDS.from, ALL_RECORDS.to, 1000, Number.POSITIVE_INFINITY);

/** A plain write as it travels between nodes. */
function entryOf(cluster: ConvertingCluster, key: string, value: string) {
  const timeUs = Math.floor(cluster.clock.wallMs() * 1000);
  const plain = { stamp: { timeUs, actor: 9n }, tombstone: false, contentType: "", value: utf8(value) };
  const storageKey = storageKeyOf(cluster.depsOf("n1").coordinators.single, keyOf(key));
  return { storageKey, state: register.encode({ ...plain, expiresAtMs: undefined }), createdAtUs: timeUs };
}

function mergeAt(cluster: ConvertingCluster, cause: "write" | "hint", key: string): string | undefined {
  const { rpc } = cluster.depsOf("n1").network;
  const results = resultOf<readonly MergeResult[]>(cluster, (done) =>
    cluster.inTurn("n1", () =>
      rpc.call("n2", { kind: "merge", cause, entries: [entryOf(cluster, key, "late")] }, 1000, (reply) =>
        done(reply?.kind === "merge-reply" ? reply.results : []),
      ),
    ),
  );
  return results[0]?.status;
}

test("conditions see the keys from before, which keep their bytes, versions, expiries and idempotency keys", () => {
  const cluster = new ConvertingCluster();
  const expiresAtMs = Math.floor(cluster.clock.wallMs()) + 20_000;
  cluster.put("old", "1");
  cluster.put("gone", "1");
  cluster.put("gone", "", DELETE);
  cluster.put("brief", "", { op: putOf("1", expiresAtMs) });
  cluster.put("once", "first", { id: ID });
  cluster.put("once", "second");
  const readBefore = cluster.view("old");
  const records = recordsAt(cluster, "n1");
  cluster.convert();

  assert.equal(cluster.view("brief").contents[0]?.expiresAtMs, expiresAtMs);
  assert.deepEqual(refusalOf(cluster.write("n2", writeOf("old", "2", ABSENT))), ["unmet", false]);
  assert.deepEqual(recordsAt(cluster, "n1"), records);
  cluster.put("gone", "2", ABSENT);
  cluster.put("old", "2", { condition: unchangedSince(readBefore) });
  for (const newer of ["second", "third"]) {
    cluster.put("once", "first", { id: ID });
    assert.equal(cluster.get("once"), newer);
    cluster.put("once", "third");
  }
  cluster.run(20_000);
  assert.deepEqual([cluster.get("old", "n3"), cluster.get("gone"), cluster.get("brief")], ["2", "2", ""]);
  assert.ok(areEqual(cluster));
});

test("the pause refuses the writes of its bucket as not applied, and nothing else", () => {
  const cluster = new ConvertingCluster();
  cluster.put("k", "before");
  cluster.holdInSettle();
  assert.deepEqual(refusalOf(cluster.write("n2", writeOf("k", "during"))), ["overloaded", false]);
  const { writes } = cluster.batch("n3", {
    reads: [],
    writes: [writeOf("k", "x"), writeOf("k", "x", { bucket: "b" })],
  });
  assert.deepEqual(writes.map(refusalOf), [["overloaded", false], true]);
  assert.equal(cluster.get("k"), "before");
});

for (const phase of ["plain", "prepare"]) {
  test(`no write runs across the switch that began in the phase ${phase}`, () => {
    const cluster = new ConvertingCluster();
    if (phase === "prepare") cluster.begin();
    cluster.loses = (_from, _to, message) => message.kind === "merge" && message.cause === "write";
    const outcomes = cluster.beginWrite(writeOf("k", "slow", { level: "ALL", timeoutMs: 5000 }));
    if (phase === "plain") cluster.begin();
    cluster.run(4000);
    assert.deepEqual([cluster.phaseAt("n1"), outcomes], [phase === "plain" ? "prepare" : "drain", []]);
    cluster.reach("agreed");
    assert.deepEqual(refusalOf(outcomes[0]), ["timeout", true]);
  });
}

test("all replicas have the same values at the switch, also of writes that only one has taken", () => {
  const cluster = new ConvertingCluster();
  cluster.put("gone", "1", { level: "ALL" });
  cluster.begin();
  // The nodes have synced once, and their reports are late.
  cluster.loses = (_from, _to, { kind }) => kind === "log-answer" || kind === "merge";
  cluster.run(700);
  assert.equal(cluster.phaseAt("n1"), "prepare");
  cluster.put("new", "1", { level: "ONE", ...PATIENT });
  cluster.put("gone", "", { level: "ONE", ...PATIENT, ...DELETE });
  cluster.loses = (_from, _to, message) => message.kind === "merge" && message.cause !== "sync";
  cluster.reach("agreed");

  assert.ok(areEqual(cluster));
  cluster.crash("n1");
  assert.deepEqual([cluster.get("new", "n2"), cluster.get("gone", "n2")], ["1", ""]);
});

/** A node that is no replica of the key `k`, in a cluster of four. */
function outsiderOf(cluster: ConvertingCluster): string {
  const { replicas } = cluster.put("k", "before", { level: "ALL" });
  return cluster.ids.find((id) => !replicas.some(({ node }) => node === id)) as string;
}

test("a write at ANY that only hints have is delivered before the switch", () => {
  const cluster = new ConvertingCluster({ nodes: 4 });
  const outsider = outsiderOf(cluster);
  cluster.loses = (from, _to, { kind }) => from === outsider && kind === "merge";
  cluster.put("k", "hinted", { level: "ANY" }, outsider);
  cluster.begin();
  cluster.run(4000);
  assert.equal(cluster.phaseAt("n1"), "prepare");
  cluster.loses = () => false;
  cluster.reach("agreed", 60_000);
  assert.equal(cluster.get("k"), "hinted");
});

test("no hint acknowledges a write during the pause", () => {
  const cluster = new ConvertingCluster({ nodes: 4, limits: { hintAnyAfterMs: 3000 } });
  const outsider = outsiderOf(cluster);
  cluster.begin();
  cluster.loses = (from, _to, { kind }) => from === outsider && kind === "merge";
  cluster.reach("prepare");
  const outcomes = cluster.beginWrite(writeOf("k", "hinted", { level: "ANY", timeoutMs: 5000 }), outsider);
  cluster.reach("agreed");
  assert.equal(outcomes[0]?.ok, false);
});

test("replicas take no plain write or hint from the last phase on", () => {
  const cluster = new ConvertingCluster();
  cluster.holdInSettle();
  assert.deepEqual([mergeAt(cluster, "write", "k"), mergeAt(cluster, "hint", "k")], ["overloaded", "overloaded"]);
  cluster.loses = () => false;
  cluster.reach("agreed");
  assert.deepEqual([mergeAt(cluster, "write", "k"), mergeAt(cluster, "hint", "k")], ["refused", "refused"]);
  assert.deepEqual(recordsAt(cluster, "n2"), []);
});

test("a hint that an old disk brings after the switch goes to the shelf, unless it was delivered", () => {
  const cluster = new ConvertingCluster();
  cluster.loses = (from, _to, { kind }) => from === "n3" && kind === "merge";
  cluster.put("k", "delivered", { level: "ONE" }, "n3");
  cluster.run(1500);
  const lone = entryOf(cluster, "other", "lone");
  const { hints } = cluster.depsOf("n3").local;
  const [delivered] = hints.oldest("n2");
  assert.ok(delivered);
  cluster.loses = () => false;
  cluster.convert(60_000);

  // The store takes the hints as it would find them at a start.
  const store = hints as unknown as { commit(to: string, key: Uint8Array, hint: object, done: () => void): void };
  for (const entry of [delivered.entry, lone])
    cluster.inTurn("n3", () => store.commit("n2", entry.storageKey, entry, () => {}));
  cluster.run(5000);
  assert.deepEqual([...cluster.member("n3").shelf.counts()], [[USERS, 1]]);
  assert.deepEqual([hints.progress.hints, cluster.get("other", "n2")], [0, ""]);
});

test("a plain write that a rolled-back disk takes after an agreed one goes to the shelf", () => {
  const cluster = new ConvertingCluster();
  cluster.put("k", "plain", { level: "ALL" });
  cluster.disk("n3").copy();
  cluster.convert();
  cluster.put("k", "agreed");
  cluster.run(1000);
  cluster.crash("n3");
  cluster.disk("n3").restore("snapshot");
  cluster.loses = (from, to) => from === "n3" || to === "n3";
  cluster.start("n3");
  cluster.run(15_000);
  cluster.put("k", "cut off", { level: "ONE" }, "n3");
  cluster.loses = () => false;
  cluster.run(60_000);
  assert.deepEqual([cluster.get("k"), [...cluster.member("n3").shelf.counts()]], ["agreed", [[USERS, 1]]]);
});

test("rows, other types and buckets with clientStamps are refused, also by the nodes", () => {
  const cluster = new ConvertingCluster({ buckets: { [USERS]: { type: "row", cells: "register" } } });
  const reasonFor = (more: Partial<BucketConfig>) =>
    whyNotConvertible({ ...cluster.config.defaults, ...more }) ?? "none";
  assert.equal(reasonFor({ ttlMs: 5 }), "none");
  assert.match(reasonFor({ type: "row", cells: "register" }), /cleared ranges/);
  assert.match(reasonFor({ type: "row", cells: "set" }), /the type set/);
  assert.match(reasonFor({ type: "siblings" }), /the type siblings/);
  assert.match(reasonFor({ clientStamps: true }), /clientStamps/);
  assert.match(reasonFor({ dynamodb: {} }), /DynamoDB/);
  cluster.begin();
  cluster.run(3000);
  assert.equal(cluster.phaseAt("n1"), "prepare");
});

test("acceptors with new disks are admitted before the pause", () => {
  const cluster = new ConvertingCluster();
  cluster.put("k", "1", { level: "ALL" });
  for (const id of ["n2", "n3"]) {
    cluster.crash(id);
    cluster.wipe(id);
    cluster.start(id);
    cluster.run(6000);
  }
  cluster.begin();
  cluster.reach("drain", 60_000);
  assert.deepEqual(
    cluster.ids.filter((id) => cluster.member(id).describe().missesPromises),
    [],
  );
  cluster.reach("agreed");
  assert.equal(cluster.get("k"), "1");
});

test("a plain write that began before the switch is refused after it, also after a restart", () => {
  const cluster = new ConvertingCluster();
  const begunUs = cluster.clock.wallMs() * 1000;
  const late: Partial<WriteRequest>[] = [
    { attempt: { begunUs, repeatedMs: undefined } },
    { sentUs: begunUs, id: ID },
    { arrivedAtVersion: cluster.member("n1").topologyVersion },
    { checkedAtVersion: cluster.member("n1").topologyVersion },
  ];
  cluster.convert();
  cluster.put("k", "newer", { attempt: { begunUs: cluster.clock.wallMs() * 1000 + 1000, repeatedMs: undefined } });
  for (const isRestarted of [false, true]) {
    if (isRestarted) {
      cluster.crash("n1");
      cluster.startAll(3000);
    }
    for (const more of late)
      assert.deepEqual(refusalOf(cluster.write("n1", writeOf("k", "late", more))), ["overloaded", false]);
  }
  assert.equal(cluster.get("k"), "newer");
});

test("a write that waits in the request queue across the switch is refused", () => {
  const cluster = new ConvertingCluster();
  cluster.holdInSettle();
  const { requestQueue } = cluster.depsOf("n1");
  const waiterFor = requestQueue.waiterFor.bind(requestQueue);
  const held: (() => void)[] = [];
  requestQueue.waiterFor = (queued) => {
    const waiter = waiterFor(queued) ?? assert.fail();
    const add = waiter.add.bind(waiter);
    return Object.assign(waiter, { add: (...piece: Parameters<typeof add>) => void held.push(() => add(...piece)) });
  };
  const outcomes: WriteOutcome[] = [];
  const request = writeOf("k", "queued", { ...PATIENT, checkedAtVersion: cluster.member("n1").topologyVersion });
  const requester = Object.assign(new BackgroundRequest(cluster), { size: "large" } as const);
  cluster.member("n1").write(request, (outcome) => outcomes.push(outcome), requester);
  cluster.loses = () => false;
  cluster.reach("agreed");
  assert.equal(held.length, 1);
  cluster.inTurn("n1", () => held[0]?.());
  cluster.run(2000);
  assert.deepEqual(outcomes.map(refusalOf), [["overloaded", false]]);
});

test("a read at a node that has missed the switch finds an agreed write that no record has yet", () => {
  const cluster = new ConvertingCluster();
  cluster.put("k", "plain", { level: "ALL" });
  cluster.begin();
  const behind = cluster.ids.find((id) => id !== clusterLogOf(cluster, "n1").leader) as string;
  const others = cluster.ids.filter((id) => id !== behind);
  cluster.reach("settle");
  const isOfState = ({ kind, ...message }: { kind: string; body?: Uint8Array }) =>
    kind === "log-tell" || (kind === "log-answer" && Buffer.from(message.body ?? []).includes('"state"'));
  cluster.loses = (_from, to, message) => message.kind === "merge" || (to === behind && isOfState(message));
  cluster.runUntil(() => others.every((id) => cluster.phaseAt(id) === "agreed"));
  // The proposer's own record would take the decided state without a message.
  for (const id of others) cluster.depsOf(id).local.replica.merge = () => {};
  cluster.put("k", "agreed", PATIENT, others[0]);

  assert.equal(cluster.phaseAt(behind), "settle");
  const values: string[] = [];
  cluster
    .member(behind)
    .read({ ...keyOf("k"), ...PATIENT }, (found) => values.push(found.ok ? textIn(found.view) : ""));
  cluster.loses = () => false;
  cluster.runUntil(() => values.length > 0);
  assert.deepEqual(values, ["agreed"]);
});

test("a read that has begun again after the switch ignores an agreed record in a late reply", () => {
  const cluster = new ConvertingCluster();
  cluster.put("k", "plain", { level: "ALL" });
  cluster.holdInSettle();
  const { single } = cluster.depsOf("n1").coordinators;
  const replies: (() => void)[] = [];
  const call: typeof single.call = (node, request, timeoutMs, onReply) =>
    single.call(node, request, timeoutMs, (reply) =>
      request.kind === "read" ? void replies.push(() => onReply(reply)) : onReply(reply),
    );
  // The spare replica is asked only when it has an agreed record.
  const request = {
    ...keyOf("k"),
    ...PATIENT,
    hedge: { after: { kind: "after", ms: 3000 }, budgetPercent: 100 },
  } as const;
  cluster.inTurn("n1", () => read({ ...single, call }, request, () => {}));
  cluster.loses = () => false;
  cluster.reach("agreed");
  cluster.put("k", "agreed");
  cluster.runUntil(() => replies.length === 3);
  for (const reply of [...replies]) assert.doesNotThrow(() => cluster.inTurn("n1", reply));
});

const OBSTACLES: readonly [string, RegExp, (cluster: ConvertingCluster) => void][] = [
  ["a killed leader", /n\d does not answer/, (cluster) => cluster.crash(clusterLogOf(cluster, "n1").leader as string)],
  ["a sync that never ends", /n1 has yet to sync with n2, n3/, () => {}],
  ["a drop", /was dropped/, (cluster) => propose(cluster, "n1", cluster.member("n1").dropCommand(USERS))],
  ["a change of the layout", /layout/, (cluster) => propose(cluster, "n1", planOf(cluster, "n1", [...cluster.ids]))],
  [
    "a new disk",
    /n3 has a new store/,
    (cluster) => {
      cluster.crash("n3");
      cluster.wipe("n3");
      cluster.start("n3");
    },
  ],
];

for (const [name, reason, act] of OBSTACLES) {
  test(`the conversion gives up after ${name}, and plain writes go on`, () => {
    const cluster = new ConvertingCluster({ nodes: 4, spares: 1 });
    cluster.holdInSettle();
    act(cluster);
    cluster.reach("plain", 20_000);
    assert.match(cluster.reason, reason);
    const at = cluster.running[0] as string;
    cluster.put("k", "1", { level: "ANY" }, at);
  });
}

test("without the majority of the cluster log the pause stays, also over a restart", () => {
  const cluster = new ConvertingCluster();
  cluster.holdInSettle();
  for (const id of cluster.ids) cluster.crash(id);
  cluster.start("n1");
  cluster.run(40_000);
  assert.deepEqual(refusalOf(cluster.write("n1", writeOf("k", "1", { level: "ONE" }))), ["overloaded", false]);
  cluster.loses = () => false;
  cluster.start("n2");
  cluster.reach("plain", 60_000);
  cluster.put("k", "1");
});

test("a recovered log that lacks the switch gets it again from a store that has agreed records", () => {
  const cluster = new ConvertingCluster();
  cluster.put("k", "plain", { level: "ALL" });
  for (const id of ["n1", "n2"]) cluster.disk(id).copy();
  cluster.convert();
  cluster.put("k", "agreed");
  cluster.run(1000);
  for (const id of cluster.ids) cluster.crash(id);
  for (const id of ["n1", "n2"]) {
    cluster.disk(id).restore("files");
    cluster.start(id);
  }
  cluster.run(10_000);
  assert.deepEqual(
    resultOf(cluster, (done) => clusterLogOf(cluster, "n1").recover("ada", done)),
    { kind: "done" },
  );
  assert.equal(cluster.phaseAt("n1"), "plain");
  // A node refuses a log with a lower topology version than its own.
  for (let ttl = 1; ttl <= 6; ttl++) propose(cluster, "n1", { kind: "override", name: "other", overrides: { ttl } });

  cluster.start("n3");
  cluster.reach("agreed", 30_000);
  cluster.run(60_000);
  assert.deepEqual([cluster.get("k"), cluster.member("n3").shelf.counts().size], ["agreed", 0]);
});

test("an index finds a value whose plain predecessor had an expiry", () => {
  const cluster = new ConvertingCluster({ buckets: { [USERS]: { indexes: { byN: ["n"] } } } });
  cluster.runUntil(() => cluster.ids.every((id) => cluster.member(id).indexStatus()[0]?.isBuilt === true));
  const json = (expiresAtMs?: number) => ({
    op: { ...putOf('{"n":1}', expiresAtMs), contentType: "application/json" },
  });
  cluster.put("k", "", { ...json(Math.floor(cluster.clock.wallMs()) + 10_000), level: "ALL" });
  cluster.convert();
  // A replica that misses the round of Paxos gets the state only as a record.
  let missed = 0;
  cluster.loses = (_from, _to, { kind }) => kind === "accept" && missed++ === 0;
  cluster.put("k", "", json());
  cluster.run(15_000);
  const query = { ...keyOf(""), index: "byN", query: {}, isReverse: false, after: undefined, itemsMax: 9 };
  for (const id of cluster.ids) {
    const page = cluster.find(id, { ...query, level: "ONE" });
    assert.equal(page.ok && page.items.length, 1, id);
    assert.deepEqual(expiriesOfEntries(cluster.disk(id)), [Number.POSITIVE_INFINITY], id);
  }
});

test("a plain value that an index query has found expired after the switch stays expired", () => {
  const cluster = new ConvertingCluster({
    buckets: { [USERS]: { indexes: { byN: ["n"] } } },
    clock: (index) => ({ offsetMs: index === 0 ? 2000 : 0 }),
  });
  cluster.runUntil(() => cluster.ids.every((id) => cluster.member(id).indexStatus()[0]?.isBuilt === true));
  const expiresAtMs = Math.floor(cluster.clock.wallMs()) + 20_000;
  cluster.put("k", "", { op: { ...putOf('{"n":1}', expiresAtMs), contentType: "application/json" } }, "n2");
  cluster.convert();
  const foundAtFastClock = () => {
    const query = { index: "byN", query: {}, isReverse: false, after: undefined, itemsMax: 9 };
    const found = cluster.find("n1", { ...keyOf(""), ...query });
    return found.ok ? found.items.length : found.failure.detail;
  };
  assert.equal(foundAtFastClock(), 1);
  cluster.run(expiresAtMs - 1900 - cluster.clock.wallMs());
  assert.deepEqual([foundAtFastClock(), cluster.get("k", "n2")], [0, ""]);
});

test("a converted bucket clears the expired values that it has inherited, with their index entries", () => {
  const settings = { indexes: { byN: ["n"] } };
  const cluster = new ConvertingCluster({ buckets: { [USERS]: settings } });
  cluster.runUntil(() => cluster.ids.every((id) => cluster.member(id).indexStatus()[0]?.isBuilt === true));
  const json = (afterMs?: number) => ({
    ...putOf('{"n":1,"name":"Ada"}', afterMs && Math.floor(cluster.clock.wallMs()) + afterMs),
    contentType: "application/json",
  });
  cluster.put("brief", "", { op: json(30_000) });
  cluster.put("named", "", { op: json(30_000), id: ID });
  cluster.put("later", "", { op: json(90_000) });
  cluster.put("lasting", "", { op: json() });
  cluster.convert();
  const leftAt = (id: string) => [
    recordsAt(cluster, id).filter(({ value }) => Buffer.from(value).includes("Ada")).length,
    expiriesOfEntries(cluster.disk(id)).length,
  ];
  for (const left of [2, 1]) {
    cluster.run(60_000);
    for (const id of cluster.ids) assert.deepEqual(leftAt(id), [left, left], id);
  }
});

test("plain tombstones, expired values and idempotency keys are collected after the switch", () => {
  const limits = { writeAgeMsMax: 2000, clockSkewMsMax: 500, tombstoneCollectionIntervalMs: 200, idKeptMs: 60_000 };
  const cluster = new ConvertingCluster({ limits });
  const { context } = cluster.put("kept", "1", { id: ID });
  cluster.put("gone", "", { ...DELETE, id: ID });
  cluster.put("brief", "", { op: putOf("1", Math.floor(cluster.clock.wallMs()) + 3000) });
  cluster.convert();
  cluster.runUntil(() => cluster.ids.every((id) => recordsAt(cluster, id).length === 1), 200_000);
  assert.deepEqual(lastStampOf(cluster.view("kept").context), lastStampOf(context));
});
