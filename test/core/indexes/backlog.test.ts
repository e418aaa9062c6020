/** Values with more entries than a commit takes: their backlog, queries meanwhile, crashes, and full disks. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import type { BucketConfig } from "../../../src/core/config/cluster.js";
import { weightOf } from "../../../src/core/coordinator/slicing.js";
import type { Put } from "../../../src/core/crdt/operation.js";
import { BACKLOG_NUMBER, Backlog } from "../../../src/core/indexes/backlog.js";
import { pressureOf } from "../../../src/core/indexes/entry-costs.js";
import { IndexEntries, keyAt, PLACE_OFFSET } from "../../../src/core/indexes/index-entries.js";
import { WriteCosts } from "../../../src/core/indexes/write-costs.js";
import type { Storage } from "../../../src/core/ports.js";
import { RequestWeights } from "../../../src/core/queue/request-weights.js";
import { readOwnRecord, SPACE } from "../../../src/core/replica/storage-keys.js";
import { bytesToMapKey } from "../../../src/util/bytes.js";
import { BUCKET, IndexedCluster, putOf } from "../indexed-cluster.js";

/** An array of this length is too long for its record's commit on any disk. */
const LONG = 4000;
/** On a disk without spare room, this one is. Most tests take it, because it is quicker. */
const LONG_ON_TIGHT_DISK = 150;

const group = (length: number, first = 0) => ({ team: "a", ids: Array.from({ length }, (_, n) => first + n) });
const groupsOf = (cluster: IndexedCluster, id: number) => cluster.keys({ query: { equal: [id] } }).sort();
const itemsAt = (cluster: IndexedCluster, node: string) =>
  cluster.disk(node).keys(keyAt(BACKLOG_NUMBER), keyAt(BACKLOG_NUMBER + 1), Number.POSITIVE_INFINITY);

function changeDisks(cluster: IndexedCluster, methods: Partial<Storage>): IndexedCluster {
  for (const node of cluster.ids) Object.assign(cluster.storage(node), methods);
  return cluster;
}

const withTightDisks = (cluster: IndexedCluster) => changeDisks(cluster, { spareBytes: () => 0 });

/** Returns the most entries that one commit of a node has changed from now on. */
function watchCommits(cluster: IndexedCluster, node: string): () => number {
  const storage = cluster.storage(node);
  const commit = storage.commit.bind(storage);
  let most = 0;
  storage.commit = (batch, onDone) => {
    most = Math.max(most, batch.filter(({ key }) => key[0] === SPACE.indexes).length);
    commit(batch, onDone);
  };
  return () => most;
}

test("a batch of long arrays is written in bounded commits, is found at once, and is deleted in the same way", () => {
  const cluster = new IndexedCluster({ nodes: 1 }).build(["ids[]"]);
  const most = watchCommits(cluster, "n1");
  const keys = ["a", "b", "c"];
  const outcome = cluster.batch("n1", { reads: [], writes: keys.map((key) => putOf(key, group(LONG))) });
  assert.ok(outcome.writes.every(({ ok }) => ok));
  assert.equal(itemsAt(cluster, "n1").length, 3);
  assert.deepEqual(groupsOf(cluster, LONG - 1), keys);
  cluster.awaitRightEntries();

  // A write that changes few elements needs no backlog.
  cluster.put("a", group(LONG, 1));
  cluster.awaitRightEntries(0);

  cluster.batch("n1", { reads: [], writes: keys.map((key) => putOf(key, undefined)) });
  assert.deepEqual(groupsOf(cluster, 1), []);
  cluster.awaitRightEntries();
  assert.ok(most() < 2500, `${most()} entries`);
});

test("long keys and many middling arrays of one transaction count too", () => {
  const cluster = new IndexedCluster({ nodes: 1 }, { isAgreed: true }).build(["ids[]"]);
  cluster.put("k".repeat(1000), group(1000));
  assert.equal(itemsAt(cluster, "n1").length, 1);

  const most = watchCommits(cluster, "n1");
  const writes = Array.from({ length: 8 }, (_, n) => putOf(`k${n}`, group(2500))).map((each) => ({
    ...each,
    op: each.op as Put,
  }));
  const outcome = cluster.outcomeOf<{ ok: boolean }>((done) =>
    cluster.member("n1").transact({ writes, checks: [], timeoutMs: 2000 }, done),
  );
  assert.ok(outcome.ok);
  assert.ok(itemsAt(cluster, "n1").length > 1 && most() < 3000, `${most()} entries`);
  assert.equal(groupsOf(cluster, 2499).length, 8);
});

test("hints, repairs and the building of an index change few entries in a commit", () => {
  for (const limits of [{}, { hintRowsMax: 0, syncIntervalMs: 1000 }]) {
    const cluster = withTightDisks(new IndexedCluster({ limits }).build(["ids[]"]));
    const most = watchCommits(cluster, "n3");
    cluster.without("n3", () => {
      for (const key of ["a", "b", "c"]) cluster.put(key, group(LONG_ON_TIGHT_DISK));
    });
    cluster.runUntil(() => cluster.entriesAt("n3").length >= 3 * LONG_ON_TIGHT_DISK);
    cluster.build(["team", "-ids[]"], "byTeam");
    assert.equal(cluster.keys({ index: "byTeam", query: { equal: ["a", 0] } }).length, 3);
    cluster.awaitRightEntries();
    assert.ok(most() <= 64, `${most()} entries`);
  }
});

const KINDS: Readonly<Record<string, Partial<BucketConfig>>> = {
  register: {},
  siblings: { type: "siblings" },
  agreed: { isAgreed: true },
};
for (const [kind, settings] of Object.entries(KINDS)) {
  test(`queries miss no write while values change and the node crashes in the middle of its backlog: ${kind}`, () => {
    const cluster = withTightDisks(new IndexedCluster({ nodes: 1 }, settings).build(["ids[]", "team"]));
    const firstIds = new Map<string, number>();
    const contexts = new Map<string, ReturnType<IndexedCluster["put"]>>();
    let crashesWithBacklog = 0;
    for (let step = 0; step < 40; step++) {
      const key = `k${(step * step) % 3}`;
      const first = step % 7 === 6 ? undefined : (step * 53) % 200;
      const context = kind === "siblings" && contexts.has(key) ? { context: contexts.get(key) as never } : {};
      contexts.set(key, cluster.put(key, first === undefined ? undefined : group(LONG_ON_TIGHT_DISK, first), context));
      if (first === undefined) firstIds.delete(key);
      else firstIds.set(key, first);

      cluster.run((step % 4) * 3);
      if (step % 5 === 4) {
        if (itemsAt(cluster, "n1").length > 0) crashesWithBacklog++;
        cluster.crash("n1");
        cluster.start("n1");
        withTightDisks(cluster);
      }
      for (const id of [(first ?? 0) + LONG_ON_TIGHT_DISK - 1, 100]) {
        const expected = [...firstIds].filter(([, from]) => from <= id && id < from + LONG_ON_TIGHT_DISK);
        assert.deepEqual(groupsOf(cluster, id), expected.map(([name]) => name).sort(), `step ${step}`);
      }
    }
    assert.ok(crashesWithBacklog > 2, `${crashesWithBacklog} crashes`);
    cluster.awaitRightEntries();
  });
}

test("a value that is replaced while its entries are written leaves none of them, also after a crash", () => {
  for (const crashes of [false, true]) {
    const cluster = withTightDisks(new IndexedCluster({ nodes: 1 }).build(["ids[]"]));
    cluster.put("a", group(1000));
    cluster.runUntil(() => cluster.entriesAt("n1").length > 10);
    cluster.put("a", group(1000, 5000));
    assert.ok(cluster.entriesAt("n1").length < 1000);
    if (crashes) {
      cluster.crash("n1");
      cluster.start("n1");
    }
    assert.deepEqual([groupsOf(cluster, 0), groupsOf(cluster, 5999)], [[], ["a"]]);
    cluster.awaitRightEntries();
  }
});

/** Records may be written, but the disk has no room for a run of entries, so that the backlog stays. */
const NO_ROOM_FOR_ENTRIES = { spareBytes: () => 0, claimRoom: (bytes: number) => bytes < 700 };
const ROOM = { claimRoom: () => true };

test("pages in both directions list records with and without entries once, in their order", () => {
  const cluster = changeDisks(new IndexedCluster().build(["ids[]", "team"]), NO_ROOM_FOR_ENTRIES);
  for (let n = 0; n < 8; n++) cluster.put(`k${n}`, group(n % 2 === 0 ? 100 : 3, 10 * n), { level: "ALL" });
  assert.equal(itemsAt(cluster, "n1").length, 4);
  const ranges = [{}, { from: 25 }, { from: 45, to: 72 }, { to: 31 }];
  const list = () =>
    ranges.flatMap((query) =>
      [1, 3, 100].flatMap((itemsMax) => [false, true].map((isReverse) => cluster.keys({ query, itemsMax, isReverse }))),
    );
  const early = list();
  assert.equal(itemsAt(cluster, "n1").length, 4);
  changeDisks(cluster, ROOM).awaitRightEntries();
  assert.deepEqual(early, list());
  assert.deepEqual(early[0], ["k0", "k1", "k2", "k3", "k4", "k5", "k6", "k7"]);
});

test("a release that knows no backlog does not take an index with one for built", () => {
  const cluster = changeDisks(new IndexedCluster({ nodes: 1 }).build(["ids[]"]), NO_ROOM_FOR_ENTRIES);
  const hasOtherDefinition = () =>
    Buffer.from(readOwnRecord(cluster.storage("n1"), keyAt(1)) ?? []).includes("backlog");
  cluster.put("a", group(3));
  assert.ok(!hasOtherDefinition());
  cluster.put("a", group(100));
  assert.ok(hasOtherDefinition());
  changeDisks(cluster, ROOM).awaitRightEntries();
  cluster.run(100);
  assert.ok(!hasOtherDefinition());
});

test("a damaged item makes the node build its indexes again", () => {
  const cluster = changeDisks(new IndexedCluster({ nodes: 1 }).build(["ids[]"]), NO_ROOM_FOR_ENTRIES);
  cluster.put("a", group(100));
  const [key] = itemsAt(cluster, "n1") as [Uint8Array];
  cluster.crash("n1");
  cluster.disk("n1").write(new Map([[bytesToMapKey(key), { key, value: new Uint8Array(20) }]]));
  cluster.startAll(3000);
  cluster.awaitRightEntries();
  assert.deepEqual(groupsOf(cluster, 99), ["a"]);
});

for (const fields of [["ids[]"], ["team"]]) {
  test(`deletes on a full disk change few entries in a commit, and all entries go: ${fields}`, () => {
    const cluster = new IndexedCluster({ nodes: 1 }).build(fields);
    const keys = Array.from({ length: 100 }, (_, n) => `k${n}`);
    cluster.batch("n1", { reads: [], writes: keys.map((key, n) => putOf(key, group(n < 2 ? 500 : 2))) });
    cluster.awaitRightEntries();
    changeDisks(cluster, { spareBytes: () => 0, claimRoom: () => false });
    const most = watchCommits(cluster, "n1");
    const outcome = cluster.batch("n1", { reads: [], writes: keys.map((key) => putOf(key, undefined)) });
    assert.ok(outcome.writes.every(({ ok }) => ok));
    // Beside the entries, each delete writes the counts of its index.
    assert.ok(cluster.entriesAt("n1").length > 0 && most() < 300, `${most()} writes`);
    cluster.awaitRightEntries();
    assert.equal(cluster.meter("n1").sum("murmur_scrub_found_total"), 0);
  });
}

test("the walk removes the entries of a replaced array without parsing the new one for each", (context) => {
  const cluster = withTightDisks(new IndexedCluster({ nodes: 1 }).build(["ids[]"]));
  cluster.put("a", group(600));
  cluster.awaitRightEntries();
  // The disk has no room for the former state, so its entries are left to the walk.
  changeDisks(cluster, { claimRoom: (bytes) => bytes < 700 });
  const valuesOf = context.mock.method(IndexEntries.prototype, "valuesOf");
  cluster.put("a", group(100, 5000));
  changeDisks(cluster, ROOM);
  cluster.runUntil(() => valuesOf.mock.callCount() > 0);

  // Some of those that the walk has yet to meet become right again.
  cluster.put("a", group(100, 500));
  cluster.awaitRightEntries();
  assert.ok(valuesOf.mock.callCount() < 10, `${valuesOf.mock.callCount()} times`);
});

test("a nearly full disk takes few indexed values at once, and the others after them", () => {
  for (const isAgreed of [false, true]) {
    const cluster = new IndexedCluster({ nodes: 1 }, { isAgreed }).build(["team"]).build(["ids[]"], "byId");
    const storage = withTightDisks(cluster).storage("n1");
    const commit = storage.commit.bind(storage);
    let [pending, most] = [0, 0];
    storage.commit = (batch, onDone) => {
      const entries = batch.filter(({ key }) => key[0] === SPACE.indexes && key.length > PLACE_OFFSET).length;
      pending += entries;
      most = Math.max(most, pending);
      commit(batch, (error) => {
        pending -= entries;
        onDone(error);
      });
    };
    const writes = Array.from({ length: 40 }, (_, n) => putOf(`k${n}`, group(7)));
    assert.ok(cluster.batch("n1", { reads: [], writes }).writes.every(({ ok }) => ok));
    assert.ok(most <= 64, `${most} entries`);
    assert.equal(cluster.keys().length, 40);
  }
});

test("a backlog that fills up delays its writers, and a full one refuses only long arrays", (context) => {
  const none = { records: 0, entries: 0, bytes: 0 };
  const pressures = [2_400_000, 8_000_000].map((entries) => pressureOf({ ...none, entries }));
  assert.deepEqual([...pressures, pressureOf({ ...none, records: 4096 })], [0, 1, 1]);

  for (const settings of Object.values(KINDS)) {
    const cluster = withTightDisks(new IndexedCluster({ nodes: 1 }, settings).build(["ids[]"]));
    const pressure = context.mock.getter(Backlog.prototype, "pressure", () => 0.5);
    const isEmpty = context.mock.getter(Backlog.prototype, "isEmpty", () => false);
    const write = (key: string, json: unknown) => {
      const begunMs = cluster.clock.nowMs();
      const { ok } = cluster.write("n1", putOf(key, json));
      return !ok ? "refused" : cluster.clock.nowMs() - begunMs >= 400 ? "delayed" : "prompt";
    };
    const large = group(LONG_ON_TIGHT_DISK);
    // A coordinator learns from this write that the bucket has heavy ones.
    write("a", large);
    assert.deepEqual([write("b", large), write("c", group(3))], ["delayed", "prompt"]);

    pressure.mock.mockImplementation(() => 1);
    assert.deepEqual([write("d", large), write("e", group(3)), write("b", undefined)], ["refused", "prompt", "prompt"]);
    assert.ok(!groupsOf(cluster, 0).includes("d"));
    pressure.mock.restore();
    isEmpty.mock.restore();
    cluster.awaitRightEntries();
  }
});

/** Makes the backlogs of all nodes seem to have a pressure, until the returned function is called. */
function press(context: TestContext, pressure: number): () => void {
  const mocks = [
    context.mock.getter(Backlog.prototype, "pressure", () => pressure),
    context.mock.getter(Backlog.prototype, "isEmpty", () => false),
  ];
  return () => {
    for (const { mock } of mocks) mock.restore();
  };
}

test("a full backlog refuses long arrays so that clients send them again, and other requests go on", (context) => {
  for (const settings of Object.values(KINDS)) {
    const cluster = new IndexedCluster({}, settings).build(["ids[]"]);
    const relieve = press(context, 1);
    const long = Array.from({ length: 20 }, (_, n) => putOf(`k${n}`, group(100)));
    const outcomes = long.map((write) => cluster.write("n1", write));
    assert.deepEqual(cluster.keys(), []);

    cluster.put("short", group(3));
    const { writes } = cluster.batch("n1", { reads: [], writes: [putOf("short", group(2)), ...long] });
    for (const outcome of [...outcomes, ...writes]) {
      assert.ok(!outcome.ok);
      assert.deepEqual([outcome.failure.kind, outcome.failure.mayHaveApplied], ["overloaded", false]);
    }
    relieve();
  }
});

test("a write that has filled it waits until the backlog has room", (context) => {
  const cluster = withTightDisks(new IndexedCluster({ nodes: 1 }).build(["ids[]"]));
  const outcomes: boolean[] = [];
  const relieveDelay = press(context, 0.5);
  cluster.member("n1").write({ ...putOf("a", group(100)), timeoutMs: 20_000 }, ({ ok }) => outcomes.push(ok));
  cluster.run(100);
  relieveDelay();

  const relieve = press(context, 1.2);
  cluster.run(5000);
  assert.equal(outcomes.length, 0);
  relieve();
  cluster.run(100);
  assert.deepEqual(outcomes, [true]);
});

test("a backlog delays no write beyond its timeout", (context) => {
  for (const settings of Object.values(KINDS)) {
    const cluster = withTightDisks(new IndexedCluster({}, settings).build(["ids[]"]));
    const large = group(LONG_ON_TIGHT_DISK);
    cluster.put("a", large);
    const relieve = press(context, 0.9);
    const begunMs = cluster.clock.nowMs();
    assert.ok(cluster.write("n1", { ...putOf("b", large), timeoutMs: 500 }).ok);
    assert.ok(cluster.clock.nowMs() - begunMs >= 200, "the write is still delayed");

    // The backlog becomes full after this write has begun.
    const outcome = cluster.outcomeOf<{ ok: boolean }>((done) => {
      cluster.member("n1").write(putOf("c", large), done);
      cluster.run(100);
      relieve();
      press(context, 1.2);
    });
    assert.ok(outcome.ok);
    context.mock.restoreAll();
  }
});

test("a short array is not delayed with a long one that arrives beside it", (context) => {
  // The coordinator has met no long array before.
  const cluster = withTightDisks(new IndexedCluster({}).build(["ids[]"]));
  press(context, 0.9);
  const ended: string[] = [];
  const write = (key: string, length: number) =>
    cluster.member("n1").write(putOf(key, group(length)), ({ ok }) => ok && ended.push(key));
  write("before", 3);
  write("long", LONG_ON_TIGHT_DISK);
  write("after", 3);
  cluster.run(100);
  assert.deepEqual(ended.toSorted(), ["after", "before"]);
});

test("a short array is not delayed with the copies of long ones that were written at ONE", (context) => {
  const cluster = withTightDisks(new IndexedCluster({}).build(["ids[]"]));
  press(context, 0.9);
  for (const key of ["a", "b"])
    cluster.member("n1").write({ ...putOf(key, group(LONG_ON_TIGHT_DISK)), level: "ONE" }, () => {});
  const begunMs = cluster.clock.nowMs();
  cluster.put("short", group(3));
  assert.ok(cluster.clock.nowMs() - begunMs < 100);
});

test("a short array that replaces a long one is not delayed, and is found in its place", (context) => {
  for (const settings of Object.values(KINDS)) {
    const cluster = withTightDisks(new IndexedCluster({ nodes: 1 }, settings).build(["ids[]"]));
    const first = cluster.put("a", group(LONG_ON_TIGHT_DISK));
    cluster.awaitRightEntries();
    const relieve = press(context, 0.9);
    const begunMs = cluster.clock.nowMs();
    cluster.put("a", group(3, 1000), { context: first });
    assert.ok(cluster.clock.nowMs() - begunMs < 100);
    assert.deepEqual([groupsOf(cluster, 0), groupsOf(cluster, 1000)], [[], ["a"]]);
    relieve();
    cluster.awaitRightEntries();
  }
});

test("replicas with an overfull backlog refuse new long arrays, but let transactions end and delete", (context) => {
  const cluster = new IndexedCluster({}, { isAgreed: true }).build(["ids[]"]);
  const transact = (keys: readonly string[], json: unknown) => {
    const writes = keys.map((key) => putOf(key, json)).map((each) => ({ ...each, op: each.op as Put }));
    return cluster.outcomeOf<{ ok: boolean }>((done) =>
      cluster.member("n1").transact({ writes, checks: [], timeoutMs: 2000 }, done),
    ).ok;
  };
  // The locks of a transaction are released after its response.
  assert.ok(transact(["a", "b", "c", "d"], group(100)));
  press(context, 2);
  assert.deepEqual(groupsOf(cluster, 99), ["a", "b", "c", "d"]);

  assert.ok(transact(["a", "b"], undefined));
  assert.ok(transact(["c", "d"], group(3)));
  assert.deepEqual([groupsOf(cluster, 0), groupsOf(cluster, 99)], [["c", "d"], []]);
  assert.ok(!transact(["e", "f"], group(100)));

  // The coordinator's own backlog may have room.
  context.mock.method(Backlog.prototype, "isHeavy", () => false);
  assert.ok(!cluster.write("n1", putOf("g", group(100))).ok);
});

test("puts and deletes weigh as much as their entries, once their bucket has had a heavy write", () => {
  const costs = new WriteCosts(() => ({ indexesOf: (bucket) => (bucket === BUCKET ? [{} as never] : []) }));
  const weights = new RequestWeights(() => 50_000, costs);
  const put = putOf("a", "x".repeat(50_000));
  const weigh = () =>
    [put, putOf("a", undefined), putOf("a", 1), { ...put, bucket: "other" }].map((each) => weights.ofWrite(each));
  const plain = weightOf(50_000);
  assert.deepEqual(weigh(), [plain, 1, 1, plain]);
  costs.onArrayCost(BUCKET, 4_096_000, 50_000);
  assert.deepEqual(weigh(), [1000 + plain, 1000 + plain, 1, plain]);
  for (let n = 0; n < 256; n++) costs.onArrayCost(BUCKET, 0, 100);
  assert.equal(weights.ofWrite(put), plain);
});
