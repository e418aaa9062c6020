/**
 * The drop of a bucket in whole simulated clusters. test/sim/mutants/drop-mutants.ts removes one guard after another.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { DISPOSED_MAX } from "../../../src/core/cluster-log/drop.js";
import { apply, type ClusterState, type Command } from "../../../src/core/cluster-log/state.js";
import type { BucketConfig } from "../../../src/core/config/cluster.js";
import type { BatchOutcome } from "../../../src/core/coordinator/batching/batch.js";
import type { Failed, WriteOutcome, WriteRequest } from "../../../src/core/coordinator/requests.js";
import { EMPTY_CONTEXT, highestTimeUs } from "../../../src/core/crdt/causal-context.js";
import { BODY_BYTES, ID_BYTES } from "../../../src/core/crdt/operation.js";
import type { ChangesOutcome } from "../../../src/core/feed/feed-api.js";
import { BackgroundRequest } from "../../../src/core/queue/background-queue.js";
import { bucketIn, SPACE } from "../../../src/core/replica/storage-keys.js";
import { hasNote } from "../../../src/core/replica/store-notes.js";
import { awaitsFence, isForgotten, storedNameOf } from "../../../src/core/ring/generations.js";
import type { Message } from "../../../src/core/rpc/messages.js";
import { whyDiverged } from "../../../src/sim/invariants.js";
import type { SimClusterOptions } from "../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../src/util/bytes.js";
import { tokenOf } from "../../../src/util/hash.js";
import {
  BUCKET,
  keyOf,
  kindOf,
  putOf,
  QUORUM,
  TransactionCluster,
  textIn,
} from "../agreement/transactions/transaction-cluster.js";
import { clusterLogOf, planOf, propose, resultOf, stateOf } from "./logged-cluster.js";

const TRIAL = "trial";
const AGREED = { buckets: { [TRIAL]: { isAgreed: true }, [BUCKET]: { isAgreed: true } } };
/** n4 owns no keys, so all its messages cross the network. */
const WITH_COORDINATOR = { ...AGREED, nodes: 4, spares: 1 };
/** The key with the lowest token has the outcome of a transaction. */
const [FIRST, LEFT, RIGHT] = ["a", "b", "c"].sort((a, b) => Number(tokenOf(utf8(a)) - tokenOf(utf8(b)))) as [
  string,
  string,
  string,
];
const WRITES = [putOf(FIRST, "new", { bucket: TRIAL }), putOf(LEFT, "new"), putOf(RIGHT, "new")];

const isStep = (message: Message, kind: string) => message.kind === "propose" && message.step?.kind === kind;

class Scene extends TransactionCluster {
  constructor(options: Partial<SimClusterOptions> = {}) {
    super({ hasLog: true, bucket: {}, partitions: 4, ...options });
    this.startAll();
    this.runUntil(() => this.ids.every((id) => clusterLogOf(this, id).voters.length >= 3));
    this.run(1000);
  }

  order(command: Command, at = "n1"): void {
    assert.deepEqual(propose(this, at, command), { kind: "done" });
    this.run(20);
  }

  drop(at = "n1"): void {
    this.order(this.member(at).dropCommand(TRIAL), at);
  }

  create(settings: Partial<BucketConfig> = {}): void {
    this.order({ kind: "bucket", name: TRIAL, settings: { ...this.config.defaults, ...settings } });
  }

  set(key: string, more: Partial<WriteRequest> = {}, at = "n1"): WriteOutcome {
    return this.put(at, key, "value", { bucket: TRIAL, ...more });
  }

  fill(count: number, more: Partial<WriteRequest> = {}): void {
    for (let index = 0; index < count; index++) assert.ok(this.set(`k${index}`, more).ok);
  }

  keys(at = "n1"): string[] {
    const page = this.list(at, { ...QUORUM, bucket: TRIAL, after: undefined, keysMax: 100 });
    assert.ok(page.ok);
    return page.keys.map((key) => Buffer.from(key).toString());
  }

  /** The storage keys of one space. */
  stored(node: string, space: number = SPACE.records): Uint8Array[] {
    return this.disk(node).keys(Uint8Array.of(space, 0), Uint8Array.of(space + 1), 10_000);
  }

  /** The records and agreements of the first generation, on all disks. */
  get oldRecords(): number {
    const all = this.ids.flatMap((node) => [...this.stored(node), ...this.stored(node, SPACE.agreements)]);
    return all.filter((key) => bucketIn(key) === TRIAL).length;
  }

  get isForgotten(): boolean {
    return isForgotten(this.member("n1").ring.topology, TRIAL);
  }

  awaitFence(): void {
    this.runUntil(() => !awaitsFence(this.member("n1").ring.topology.drops, TRIAL));
  }

  pair(): (string | undefined)[] {
    return [LEFT, RIGHT].map((key) => {
      const outcome = this.get("n1", key);
      return outcome.ok ? textIn(outcome.view) : outcome.failure.detail;
    });
  }
}

test("no old row returns by a hint, a late node or a restored disk, and no new row is purged", () => {
  const scene = new Scene({ limits: { scanRowsMax: 16 } });
  scene.fill(30);
  scene.disk("n2").copy();
  scene.crash("n3");
  scene.fill(5);
  scene.run(5000);
  scene.drop();
  assert.equal(kindOf(scene.set("k0")), "unavailable", "the name does not become an undeclared bucket");
  scene.create({ type: "counter" });
  assert.deepEqual(scene.keys(), []);
  assert.ok(scene.set("k0", { op: { kind: "add", by: 7 } }).ok);
  scene.start("n3");
  assert.equal(kindOf(scene.read("n3", { ...QUORUM, bucket: TRIAL, key: utf8("k9"), level: "ONE" })), "unavailable");
  scene.run(10_000);
  assert.deepEqual([scene.oldRecords, whyDiverged(scene)], [0, undefined]);
  scene.crash("n2");
  scene.disk("n2").restore("files");
  scene.start("n2");
  scene.run(10_000);
  assert.deepEqual([scene.oldRecords, whyDiverged(scene), scene.keys("n2")], [0, undefined, ["k0"]]);
  for (const node of scene.ids) {
    assert.deepEqual([scene.stored(node).length, scene.stored(node, SPACE.directory).length], [1, 1]);
    assert.ok(hasNote(scene.storage(node), "drop"));
  }
});

test("the log calls a bucket by its name, whatever its generation", () => {
  const scene = new Scene();
  scene.drop();
  scene.create();
  scene.fill(1);
  scene.order({ kind: "alter", changes: [{ kind: "create-index", bucket: TRIAL, name: "byCity", fields: ["city"] }] });
  scene.run(2000);
  scene.disk("n1").flip(scene.stored("n1")[0] as Uint8Array, 3);
  scene.keys();
  const log = scene.logLines.join("\n");
  assert.match(log, /of bucket trial is built/);
  assert.match(log, /of bucket trial is damaged/);
  assert.doesNotMatch(log, /trial#/);
});

test("the purge reads only its own bucket, and goes on after a kill, through a wide row and past damage", () => {
  const scene = new Scene({ limits: { scanRowsMax: 16 }, buckets: { [TRIAL]: { type: "row", cells: "register" } } });
  scene.fill(60, { bucket: "other" });
  for (let index = 0; index < 80; index++) scene.set("wide", { sort: utf8(`c${index}`) });
  const recordsOf = (bucket: string) => scene.stored("n1").filter((storageKey) => bucketIn(storageKey) === bucket);
  scene.disk("n1").flip(recordsOf(TRIAL)[70] as Uint8Array, 3);
  const storage = scene.storage("n3");
  const scan = storage.scan.bind(storage);
  let others = 0;
  storage.scan = (...bounds) => {
    const records = scan(...bounds);
    if (bounds[2] <= 4) others += records.filter(({ key }) => bucketIn(key) === "other").length;
    return records;
  };
  propose(scene, "n1", scene.member("n1").dropCommand(TRIAL));
  scene.runUntil(() => recordsOf(TRIAL).length < 80);
  scene.crash("n1");
  scene.start("n1");
  scene.run(500);
  assert.deepEqual([others, scene.stored("n3").length], [0, 60]);
  scene.runUntil(() => scene.oldRecords === 0);
  scene.run(10_000);
  assert.deepEqual([recordsOf("other").length, whyDiverged(scene)], [60, undefined]);
});

test("a coordinator that hears of the drop late acknowledges no write into the old generation", () => {
  const scene = new Scene({ nodes: 4, spares: 1, buckets: { [TRIAL]: {} } });
  scene.network.partition([["n4"], scene.members]);
  scene.drop();
  scene.network.heal();
  assert.equal(kindOf(scene.set("late", {}, "n4")), "unavailable");
  scene.run(100);
  const outcomes: WriteOutcome[] = [];
  scene.network.distanceMs = (_, to) => (to === "n4" ? 50 : 0);
  scene.detain(({ kind }) => kind === "merge-reply", 300);
  const write = { ...putOf("slow", "", { bucket: TRIAL }), ...QUORUM, context: EMPTY_CONTEXT };
  scene.member("n4").batch({ reads: [], writes: [write] }, ({ writes }) => outcomes.push(...writes));
  scene.drop();
  scene.run(1000);
  assert.deepEqual(outcomes.map(kindOf), ["unavailable"]);
});

test("a declared bucket goes on empty, with a new feed and a new index, also while a node is down", () => {
  const scene = new Scene({ buckets: { [TRIAL]: { feed: true, indexes: { byN: ["n"] } } } });
  scene.runUntil(() => scene.ids.every((id) => scene.member(id).indexStatus()[0]?.isBuilt));
  const changes = (after?: string) =>
    scene.outcomeOf<ChangesOutcome>((done) =>
      scene.member("n1").changes({ ...QUORUM, bucket: TRIAL, after, limit: 9, waitMs: 0 }, done),
    );
  const before = changes();
  assert.ok(before.ok && scene.put("n1", "old", '{"n":1}', { bucket: TRIAL }).ok);
  scene.crash("n3");
  scene.drop();
  scene.run(5000);
  assert.match(JSON.stringify(changes(before.next)), /cursor-expired/);
  const after = changes();
  assert.ok(after.ok && scene.put("n1", "new", '{"n":1}', { bucket: TRIAL }).ok);
  const page = changes(after.next);
  assert.equal(page.ok && page.changes.length, 1);
  const found = scene.find("n1", {
    ...QUORUM,
    bucket: TRIAL,
    index: "byN",
    query: { equal: [1] },
    itemsMax: 9,
    isReverse: false,
    after: undefined,
  });
  assert.deepEqual(found.ok ? found.items.map(({ key }) => Buffer.from(key).toString()) : found.failure, ["new"]);
  assert.deepEqual([scene.member("n1").indexStatus()[0]?.bucket, scene.member("n1").storedBuckets()], [TRIAL, [TRIAL]]);
});

for (const [before, value] of [
  ["resolve", "new"],
  ["decide", undefined],
] as const) {
  test(`a transaction that was left before its step ${before} ends whole when its first key is dropped`, () => {
    const scene = new Scene(WITH_COORDINATOR);
    scene.abandon("n4", before, { writes: WRITES });
    scene.drop();
    scene.run(10_000);
    assert.deepEqual([scene.pair(), scene.isForgotten, scene.oldRecords], [[value, value], true, 0]);
  });
}

test("a commit is completed although one of its locks was dropped", () => {
  // The drop itself may complete a commit whose lock it finds. A record without locks outlasts the drop.
  for (const phase of ["resolve", "clear"] as const) {
    const scene = new Scene(WITH_COORDINATOR);
    scene.abandon("n4", phase, { writes: [putOf(FIRST, "new"), putOf(LEFT, "new", { bucket: TRIAL })] });
    scene.drop();
    scene.runUntil(() => scene.isForgotten);
    assert.equal(kindOf(scene.transact("n1", { writes: [putOf(FIRST, "next"), putOf(RIGHT, "next")] })), "ok");
  }
});

test("an agreed bucket is forgotten only when all members have reported, or are removed as dead", () => {
  const scene = new Scene(WITH_COORDINATOR);
  scene.fill(3);
  scene.crash("n3");
  scene.drop();
  scene.run(10_000);
  assert.deepEqual([scene.keys(), kindOf(scene.set("new")), scene.isForgotten], [[], "ok", false]);
  scene.order(planOf(scene, "n1", ["n1", "n2", "n4"], ["n3"]));
  scene.runUntil(() => scene.isForgotten, 200_000);
  assert.deepEqual(scene.keys(), ["new"]);
});

test("a member does not report while it has a commit that is only accepted", () => {
  const scene = new Scene(WITH_COORDINATOR);
  let isDecided = false;
  const sent = { accept: 0, "agreement-reply": 0 };
  // One replica accepts the decision, and its proposer does not hear of that.
  const heal = scene.lose((message) => {
    isDecided ||= isStep(message, "decide");
    if (isDecided && message.kind === "accept") return ++sent.accept > 1;
    return sent.accept > 0 && message.kind === "agreement-reply" && ++sent["agreement-reply"] === 1;
  });
  scene.begin("n4", { writes: WRITES });
  scene.run(100);
  scene.drop();
  scene.run(10_000);
  assert.deepEqual([isDecided, scene.isForgotten], [true, false]);
  heal();
  scene.runUntil(() => scene.isForgotten);
  assert.equal(new Set(scene.pair()).size, 1);
});

test("replicas in distant datacenters do not outbid each other for ever over a closed bucket", () => {
  const place = (index: number) => ({ datacenter: index % 2 === 0 ? "dc1" : "dc2", rack: `r${index}` });
  const scene = new Scene({ ...AGREED, nodes: 7, spares: 1, replication: { dc1: 3, dc2: 3 }, place, distanceMs: 100 });
  scene.abandon("n7", "resolve", { writes: WRITES, timeoutMs: 5000 });
  scene.drop();
  scene.run(20_000);
  assert.deepEqual([scene.isForgotten, scene.pair(), scene.oldRecords], [true, ["new", "new"], 0]);
});

test("a node makes one attempt at a time on a cell of a closed bucket", () => {
  const scene = new Scene(WITH_COORDINATOR);
  scene.abandon("n4", "resolve", { writes: WRITES });
  const { agreedCells } = scene.partsOf("n1").agreement;
  const propose = agreedCells.propose.bind(agreedCells);
  const open = { now: 0, most: 0 };
  agreedCells.propose = (request, reply) => {
    if (!request.isSettling) return propose(request, reply);
    open.most = Math.max(open.most, ++open.now);
    propose(request, (response) => {
      open.now--;
      reply(response);
    });
  };
  scene.lose(({ kind }) => kind === "accept");
  scene.drop();
  scene.run(15_000);
  assert.equal(open.most, 1);
});

test("an unfinished commit in a closed bucket moves with its partition", () => {
  const scene = new Scene(WITH_COORDINATOR);
  scene.abandon("n4", "resolve", { writes: WRITES });
  const heal = scene.lose(({ kind }) => kind === "accept");
  scene.drop();
  scene.order(planOf(scene, "n1", ["n1", "n2", "n3", "n4"], [], 2));
  scene.runUntil(() => scene.topology.phase === "stable" && scene.topology.leaving.length === 0, 200_000);
  assert.equal(scene.isForgotten, false);
  heal();
  scene.run(15_000);
  assert.deepEqual([scene.isForgotten, scene.pair(), scene.oldRecords], [true, ["new", "new"], 0]);
});

test("a proposer makes no commit after the drop, though it was asked before", () => {
  const scene = new Scene(WITH_COORDINATOR);
  const cellsIn = (message: Message) =>
    message.kind === "prepare" ? message.records : message.kind === "accept" ? message.proposals : [];
  const heal = scene.lose((message) => cellsIn(message).some(({ storageKey }) => bucketIn(storageKey) === TRIAL));
  scene.begin("n4", { writes: WRITES, timeoutMs: 10_000 });
  scene.run(100);
  scene.drop();
  heal();
  scene.run(3000);
  assert.deepEqual(scene.pair(), [undefined, undefined]);
});

test("acceptors refuse the commit of a proposer that has not heard of the drop", () => {
  const scene = new Scene(AGREED);
  const late = scene.ids.findLast((id) => id !== clusterLogOf(scene, "n1").leader) as string;
  const { ring } = scene.member(late);
  const isLed = (key: string) => ring.replicasOf(0, ring.partitionOf(tokenOf(utf8(key))))[0] === late;
  const key = [..."abcdefghijklmnop"].find(isLed) as string;
  ring.follow = () => {};
  scene.drop();
  assert.notEqual(kindOf(scene.transact(late, { writes: [putOf(key, "new", { bucket: TRIAL })] })), "ok");
});

for (const way of ["put", "transaction"]) {
  test(`the fencing token of a ${way} rises across a drop, whatever the clocks say`, () => {
    const clock = (index: number) => ({ offsetMs: index === 3 ? 4000 : 0 });
    const scene = new Scene({ ...WITH_COORDINATOR, clock, limits: { clockSkewMsMax: 10_000 } });
    scene.set("lock");
    // Under the ballot that the first write has left, this version is above all that acceptors have promised.
    const old = scene.set("lock", {}, "n4");
    const heal = scene.lose(({ kind }) => kind === "log-ask");
    scene.drop();
    assert.equal(kindOf(scene.set("lock")), "unavailable");
    heal();
    scene.awaitFence();
    const next =
      way === "put" ? scene.set("lock") : scene.transact("n1", { writes: [putOf("lock", "", { bucket: TRIAL })] });
    assert.ok(old.ok && next.ok && highestTimeUs(next.context) > highestTimeUs(old.context));
  });
}

test("a call that is repeated after the drop of its first key does not count twice", () => {
  const scene = new Scene(AGREED);
  const id = { id: new Uint8Array(ID_BYTES), body: new Uint8Array(BODY_BYTES) };
  const call = { id, writes: WRITES, beganMs: scene.clock.wallMs() };
  assert.ok(scene.transact("n1", call).ok && scene.put("n1", LEFT, "later").ok);
  scene.drop();
  scene.awaitFence();
  const again = scene.transact("n1", call);
  assert.deepEqual([again.ok || again.failure.mayHaveApplied, scene.pair()], [true, ["later", "new"]]);
});

test("a first attempt that comes after its retry and a drop replaces no later value", () => {
  const scene = new Scene(AGREED);
  const id = { id: new Uint8Array(ID_BYTES), body: new Uint8Array(BODY_BYTES) };
  const call = { id, writes: WRITES, beganMs: scene.clock.wallMs() };
  assert.ok(scene.transact("n2", call).ok && scene.put("n1", LEFT, "later").ok);
  scene.drop();
  scene.awaitFence();
  const late = scene.transact("n1", { ...call, isFirst: true });
  assert.deepEqual([kindOf(late), late.ok || late.failure.mayHaveApplied], ["unavailable", false]);
  assert.deepEqual([scene.pair(), scene.keys()], [["later", "new"], []]);
  assert.ok(scene.transact("n1", { ...call, isFirst: true, beganMs: scene.clock.wallMs() + 1 }).ok);
});

for (const [name, settings] of Object.entries({ registers: {}, "agreed keys": { isAgreed: true } })) {
  test(`a write of ${name} that was sent before a drop is refused, also after a restart, and its next attempt is made`, () => {
    const scene = new Scene({ buckets: { [TRIAL]: settings } });
    const id = { id: new Uint8Array(ID_BYTES), body: new Uint8Array(BODY_BYTES) };
    const nowUs = () => Math.ceil(scene.clock.wallMs() * 1000);
    const begunUs = nowUs();
    const late = [{ id, sentUs: begunUs }, { attempt: { begunUs, repeatedMs: undefined } }];
    scene.run(100);
    scene.drop();
    scene.awaitFence();
    scene.crash("n2");
    scene.start("n2");
    scene.run(5000);
    const outcomes = ["n1", "n2"].flatMap((at) => late.map((write) => kindOf(scene.set("k", write, at))));
    assert.deepEqual([new Set(outcomes), scene.keys()], [new Set(["unavailable"]), []]);
    assert.ok(scene.set("k", { id, sentUs: nowUs() }).ok);
    assert.ok(scene.set("k", { id, attempt: { begunUs, repeatedMs: (nowUs() - begunUs) / 1000 } }).ok);
    assert.ok(scene.set("k", { bucket: "other", id, sentUs: begunUs }).ok);
  });
}

test("disposable names leave a bounded state", () => {
  const scene = new Scene();
  const after = (state: ClusterState, command: Command) =>
    apply(state, { ...command, after: state.revision, by: "", atMs: 0 }) as ClusterState;
  const create = (state: ClusterState, name: string) =>
    after(state, { kind: "bucket", name, settings: scene.config.defaults, isDisposable: true });
  let state = create(stateOf(scene, "n1"), "kept");
  const stored = [storedNameOf(state.topology.drops, "kept")];
  for (let index = 0; index < DISPOSED_MAX + 2; index++) {
    state = create(state, `t${index}`);
    stored.push(storedNameOf(state.topology.drops, `t${index}`));
    state = after(state, scene.member("n1").dropCommand(`t${index}`));
  }
  const { topology } = state;
  const coming = `t0#${topology.step + 2}`;
  assert.equal(topology.drops?.generations.size, DISPOSED_MAX + 1);
  assert.deepEqual(
    [...stored, coming].filter((name) => !isForgotten(topology, name)),
    [stored[0], coming],
  );
});

test("a drop of another bucket leaves the outcome of a request of each kind, whatever further fields it has", () => {
  const scene = new Scene(AGREED);
  const node = scene.member("n1");
  const outcomes: string[] = [];
  const note = (outcome: { ok: true } | Failed) => void outcomes.push(kindOf(outcome));
  const lists = { reads: [], writes: [], checks: [], keys: [] };
  const single = { ...lists, ...QUORUM, ...keyOf("single"), timeoutMs: 10_000 };
  scene.detain(({ kind }) => !kind.startsWith("log-") && !kind.startsWith("ping"), 1000);
  node.transact({ ...lists, writes: [putOf(LEFT, "new"), putOf(RIGHT, "new")], timeoutMs: 10_000 }, note);
  node.readTogether({ ...lists, keys: [keyOf("x"), keyOf("y")], timeoutMs: 10_000 }, note);
  node.read(single, note);
  node.write({ ...single, op: { kind: "delete" }, context: EMPTY_CONTEXT }, note);
  node.list({ ...single, after: undefined, keysMax: 10 }, note);
  node.batch({ ...lists, reads: [single] }, ({ reads }) => reads.forEach(note));
  scene.drop();
  assert.deepEqual(outcomes, [], "all are under way");
  scene.runUntil(() => outcomes.length === 6);
  assert.deepEqual(new Set(outcomes), new Set(["ok"]));
});

test("of a batch, only the items that were checked against a dropped generation are refused", () => {
  const scene = new Scene({ buckets: { [TRIAL]: {} } });
  const node = scene.member("n1");
  const before = node.topologyVersion;
  scene.drop();
  const writeOf = (bucket: string, key: string, checkedAtStep: number) => ({
    ...putOf(key, "value", { bucket }),
    ...QUORUM,
    context: EMPTY_CONTEXT,
    checkedAtVersion: checkedAtStep,
  });
  const writes = [
    writeOf("other", "a", before),
    writeOf(TRIAL, "b", before),
    writeOf(TRIAL, "c", node.topologyVersion),
  ];
  const outcome = resultOf<BatchOutcome>(scene, (done) => node.batch({ reads: writes, writes }, done));
  assert.deepEqual(
    [outcome.reads, outcome.writes].map((each) => each.map(kindOf).join()),
    Array(2).fill("ok,unavailable,ok"),
  );
  assert.deepEqual(scene.keys(), ["c"]);
});

test("no replica stores a row whose shape does not fit its bucket", () => {
  const add = { op: { kind: "add", by: 1 } } as const;
  const cell = { sort: utf8("1") };
  const misfits: [Partial<BucketConfig>, Partial<WriteRequest>][] = [
    [{}, cell],
    [{ isAgreed: true }, cell],
    [{ type: "counter" }, { ...add, ...cell }],
    [{ type: "row", cells: "siblings" }, {}],
  ];
  const scene = new Scene({ buckets: Object.fromEntries(misfits.map(([settings], index) => [`b${index}`, settings])) });
  for (const [index, [, write]] of misfits.entries()) assert.ok(!scene.set("k", { ...write, bucket: `b${index}` }).ok);
  scene.run(5000);
  assert.deepEqual(
    scene.ids.flatMap((node) => scene.stored(node)),
    [],
  );
});

test("rows of the type that a bucket had before its creation are shelved, and later rows stay", () => {
  const scene = new Scene({ limits: { scanRowsMax: 16 } });
  scene.fill(20, { level: "ALL" });
  scene.crash("n3");
  scene.create({ type: "counter" });
  assert.ok(scene.set("new", { op: { kind: "add", by: 1 } }).ok);
  scene.start("n3");
  scene.runUntil(() => scene.ids.every((node) => scene.stored(node).length === 1));
  scene.run(5000);
  assert.deepEqual(scene.keys(), ["new"]);
  for (const node of scene.ids) assert.equal(scene.member(node).shelf.counts().get(TRIAL), 20);
  assert.equal(whyDiverged(scene), undefined);
});

test("the scrubber removes a record whose damaged key spells a generation that looks dropped", () => {
  const scene = new Scene();
  scene.drop();
  scene.create();
  scene.fill(1, { level: "ALL" });
  const storage = scene.storage("n1");
  const storageKey = scene.stored("n1")[0] as Uint8Array;
  const flipped = Buffer.from(Buffer.from(storageKey).toString("latin1").replace(TRIAL, "tqial"), "latin1");
  storage.commit(
    [
      { key: flipped, value: storage.durable(storageKey) },
      { key: storageKey, value: undefined },
    ],
    () => {},
  );
  storage.release();
  scene.run(100);
  scene.member("n1").repair({ isCheck: false, bucket: undefined });
  scene.run(10_000);
  assert.deepEqual(scene.stored("n1").map(bucketIn), [bucketIn(storageKey)]);
});

test("background requests that wait through a drop do not reach the next generation", () => {
  const scene = new Scene();
  scene.fill(1);
  const node = scene.member("n1");
  const how = { ...QUORUM, timeoutMs: 30_000 };
  const write = { ...putOf("late", "value"), ...how, bucket: TRIAL, context: EMPTY_CONTEXT };
  const succeeded: boolean[] = [];
  const note = ({ ok }: { ok: boolean }) => void succeeded.push(ok);
  const background = () => new BackgroundRequest("one caller");
  // Each of these listings takes a slice, and all that follows queues behind them.
  const listing = { ...how, after: undefined, keysMax: 10 };
  for (let index = 0; index < 500; index++) node.list({ ...listing, bucket: "other" }, () => {}, background());
  node.write(write, note, background());
  node.batch({ reads: [], writes: [write] }, ({ writes }) => writes.forEach(note), background());
  node.list({ ...listing, bucket: TRIAL }, note, background());

  scene.drop();
  scene.create();
  assert.deepEqual(succeeded, []);
  scene.runUntil(() => succeeded.length === 3);
  assert.deepEqual(succeeded, [false, false, false]);
  assert.deepEqual(scene.keys(), []);
});
