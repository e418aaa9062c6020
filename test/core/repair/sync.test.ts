import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import { DEFAULT_LIMITS } from "../../../src/core/config/limits.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import { treeKey } from "../../../src/core/replica/merkle/tree-record.js";
import { isSoundRecord, keyIn } from "../../../src/core/replica/storage-keys.js";
import { SimDisk } from "../../../src/sim/disk.js";
import { whyDiverged } from "../../../src/sim/invariants.js";
import { SimRandom } from "../../../src/sim/random.js";
import { SimCluster } from "../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../src/util/bytes.js";
import { below } from "../../../src/util/seeded-random.js";

/** All records of a node, as one text. */
function dumpOf(cluster: SimCluster, node: string): string {
  const records = cluster.storage(node).scan(Uint8Array.of(1), Uint8Array.of(2), 1_000_000);
  return Buffer.concat(records.flatMap(({ key, value }) => [key, value])).toString("latin1");
}

/** All nodes have the same records, and every hash tree is the sum of them. */
function areEqual(cluster: SimCluster): boolean {
  const dumps = cluster.ids.map((id) => dumpOf(cluster, id));
  if (!dumps.every((dump) => dump === dumps[0])) return false;
  return cluster.ids.every((id) => cluster.member(id).treeFault() === undefined);
}

/** A comparison reads all disks, so it is made once in this time, and not after each event. */
const COMPARE_MS = 50;

function runUntilEqual(cluster: SimCluster, withinMs: number): void {
  for (let waitedMs = 0; !areEqual(cluster); waitedMs += COMPARE_MS) {
    assert.ok(waitedMs < withinMs, `the replicas differ after ${withinMs} ms`);
    cluster.run(COMPARE_MS);
  }
}

/** Writes without waiting for the reply. */
function put(cluster: SimCluster, at: string, key: string, value: string): void {
  const op = { kind: "put", contentType: "", value: utf8(value), expiresAtMs: undefined } as const;
  const request = { bucket: "b", key: utf8(key), op, context: EMPTY_CONTEXT, level: "ONE", timeoutMs: 1000 } as const;
  cluster.member(at).write(request, () => {});
}

function filled(keys: number, seed: string): SimCluster {
  const cluster = new SimCluster({ seed, partitions: 16, limits: { syncBlockRowsMax: 8 } });
  cluster.startAll();
  for (let index = 0; index < keys; index++) {
    put(cluster, "n1", `key ${index}`, "first");
    if (index % 100 === 0) cluster.run(20);
  }
  cluster.run(100);
  return cluster;
}

test("replicas that differ become byte-equal by themselves", () => {
  for (let round = 0; round < 3; round++) {
    const cluster = filled(300, `apart ${round}`);
    const random = new SimRandom(round);
    cluster.network.partition([["n1"], ["n2"], ["n3"]]);
    for (let count = 0; count < 100; count++) {
      const node = cluster.ids[below(random, 3)] as string;
      put(cluster, node, `key ${below(random, 400)}`, `by ${node} in ${count}`);
      cluster.run(5);
    }
    assert.ok(!areEqual(cluster));
    cluster.network.heal();
    runUntilEqual(cluster, 15_000);
  }
});

test("seven nodes that all differ do not block one another", () => {
  const limits = { hintRowsMax: 0, settleMs: 0, syncBlocksMax: 4, treeLeavesMax: 32, scanRowsMax: 16 };
  const cluster = new SimCluster({ seed: "crowd", nodes: 7, replication: 3, partitions: 64, limits });
  cluster.startAll();
  cluster.network.partition(cluster.ids.map((id) => [id]));
  for (let count = 0; count < 200; count++) {
    put(cluster, cluster.ids[count % 7] as string, `key ${count}`, "written while nobody hears anybody");
    cluster.run(5);
  }
  cluster.run(DEFAULT_LIMITS.syncDeadlineMs);
  cluster.network.heal();
  cluster.runUntil(() => whyDiverged(cluster) === undefined, 2 * DEFAULT_LIMITS.syncIntervalMs);
});

test("a peer that does not reply holds up a sync only until it counts as down", () => {
  const cluster = new SimCluster({ seed: "silent", limits: { syncIntervalMs: 500 } });
  cluster.startAll();
  cluster.network.cut("n1", "n2");
  cluster.run(2 * 500 + DEFAULT_LIMITS.peerSilenceMsMax);
  assert.ok(cluster.meter("n1").value("murmur_syncs_total", { end: "broken" }) > 0);
});

test("a node with a wiped disk pulls all rows and becomes ready again", () => {
  const cluster = filled(2000, "wiped");
  cluster.crash("n2");
  cluster.wipe("n2");
  cluster.start("n2");
  cluster.runUntil(() => cluster.member("n2").describe().rebuilding === 0, 10_000);
  assert.ok(areEqual(cluster));
});

/** Wipes n2 and lets it get ready, while `meanwhile` is called in each millisecond. Returns the frames that this took. */
function refill(cluster: SimCluster, meanwhile = () => {}): number {
  cluster.crash("n2");
  cluster.wipe("n2");
  const before = cluster.network.statistics.sent;
  cluster.start("n2");
  for (let ms = 0; cluster.member("n2").describe().rebuilding > 0; ms++) {
    assert.ok(ms < 20_000, "it gets ready");
    meanwhile();
    cluster.run(1);
  }
  return cluster.network.statistics.sent - before;
}

test("a wiped node fetches each row once without lists of them", () => {
  const cluster = filled(2000, "fetched");
  cluster.run(5000);
  const searchedRecords = (work: () => void) => {
    let records = 0;
    for (const disk of [cluster.disk("n1"), cluster.disk("n3")]) {
      disk.read = (key) => {
        records += key.startsWith("\u0001") ? 1 : 0;
        return SimDisk.prototype.read.call(disk, key);
      };
    }
    work();
    return records;
  };
  assert.equal(
    searchedRecords(() => refill(cluster)),
    0,
    "no row is searched for by its key",
  );
  assert.equal(movedRecords(cluster), 2000);
  assert.ok(areEqual(cluster));
});

test("a fetch leaves out a damaged row and may lose its source, while clients write, and still all rows arrive", () => {
  const cluster = filled(2000, "disturbed");
  const records = cluster.storage("n1").scan(Uint8Array.of(1), Uint8Array.of(2), 2000);
  for (const [index, node] of ["n1", "n3"].entries()) {
    cluster.disk(node).flip(records[100 + 200 * index]?.key as Uint8Array, 8 * 37);
    cluster.disk(node).damage(records[700 + 300 * index]?.key as Uint8Array);
  }
  let count = 0;
  let isCut = false;
  refill(cluster, () => {
    if (count++ % 10 === 0) put(cluster, "n1", `key ${count % 2500}`, "second");
    if (isCut || cluster.member("n2").describe().rows < 500) return;
    isCut = true;
    cluster.network.partition([["n1", "n3"], ["n2"]]);
    cluster.run(DEFAULT_LIMITS.syncDeadlineMs);
    cluster.network.heal();
  });
  cluster.run(5000);
  const [source, filledAgain] = ["n1", "n2"].map((id) => cluster.member(id).describe().rows);
  assert.deepEqual([isCut, filledAgain, cluster.member("n2").treeFault()], [true, source, undefined]);
  for (const { key, value } of cluster.storage("n2").scan(Uint8Array.of(1), Uint8Array.of(2), 3000)) {
    assert.ok(isSoundRecord(key, value) && /(first|second)$/.test(Buffer.from(value).toString()));
  }
});

test("a ready node that lacks most rows gets them once, also if its peers notice it first", () => {
  const cluster = new SimCluster({ seed: "behind", partitions: 16, limits: { hintRowsMax: 0 } });
  cluster.startAll();
  cluster.crash("n3");
  for (let index = 0; index < 1500; index++) put(cluster, "n1", `key ${index}`, "first");
  cluster.run(10_000);
  cluster.start("n3");
  cluster.runUntil(() => cluster.member("n3").describe().rows === 1500, 15_000);
  assert.equal(cluster.meter("n3").value("murmur_sync_rows_total", { direction: "pulled" }), 1500);
  assert.equal(movedRecords(cluster), 1500);
});

/** The cells of one key, and the size of the bulk lane: a list of all cells would never fit into it. */
const CELLS = 1200;
const LINE_BYTES = 16 * 1024;

/** One key with more cells than a message can list, among others. */
function withWideRow(seed: string): SimCluster {
  const limits = { syncBlockRowsMax: 8, scanRowsMax: 64, syncBatchBytesMax: 4096, hintRowsMax: 0 };
  const cluster = new SimCluster({ seed, partitions: 16, limits, bucket: { type: "row", cells: "register" } });
  cluster.network.laneBytes = { ...cluster.network.laneBytes, bulk: LINE_BYTES };
  cluster.startAll();
  for (let index = 0; index < CELLS; index++) {
    putCell(cluster, "wide", `cell ${index}`, "first");
    putCell(cluster, `key ${index % 50}`, "only", "first");
    if (index % 50 === 0) cluster.run(20);
  }
  cluster.run(5000);
  assert.ok(areEqual(cluster));
  return cluster;
}

function putCell(cluster: SimCluster, key: string, sort: string, value: string): void {
  const op = { kind: "put", contentType: "", value: utf8(value), expiresAtMs: undefined } as const;
  const cell = { bucket: "b", key: utf8(key), sort: utf8(sort) };
  cluster.member("n1").write({ ...cell, op, context: EMPTY_CONTEXT, level: "ONE", timeoutMs: 1000 }, () => {});
}

test("a wiped node gets all cells of a key, though one message cannot list them and new writes come", () => {
  const cluster = withWideRow("wide and wiped");
  cluster.crash("n2");
  cluster.wipe("n2");
  cluster.start("n2");
  for (let index = 0; index < CELLS; index += 2) putCell(cluster, "wide", `cell ${index}`, "second");
  cluster.runUntil(() => cluster.member("n2").describe().rebuilding === 0, 20_000);
  assert.ok(areEqual(cluster));
});

test("differing cells of such a key are found wherever they are, and no others are moved", () => {
  const cluster = withWideRow("wide and apart");
  cluster.network.partition([["n1", "n2"], ["n3"]]);
  for (const index of [0, 700, CELLS - 1]) putCell(cluster, "wide", `cell ${index}`, "second");
  putCell(cluster, "wide", "cell 700 and a half", "new");
  cluster.run(10_000);
  const before = movedRecords(cluster);
  cluster.network.heal();
  runUntilEqual(cluster, 20_000);
  cluster.run(5000);
  assert.ok(movedRecords(cluster) - before <= 16, `${movedRecords(cluster) - before} rows moved`);
});

test("a rebuilding node syncs at ever longer intervals while too few peers are up, and at once when there are enough", () => {
  const cluster = filled(100, "in vain");
  cluster.crash("n2");
  cluster.wipe("n2");
  cluster.crash("n3");
  cluster.start("n2");
  const syncs = () => cluster.meter("n2").sum("murmur_syncs_total");
  const { syncIntervalMs, syncRetryMs } = DEFAULT_LIMITS;
  cluster.run(2 * syncIntervalMs);
  const soon = syncs();
  assert.ok(soon >= 3, `${soon} within ${2 * syncIntervalMs} ms`);
  cluster.run(20 * syncIntervalMs);
  const then = syncs() - soon;
  assert.ok(then <= 30, `${then} in 20 intervals`);
  assert.ok(20 * syncIntervalMs > 100 * syncRetryMs);
  cluster.start("n3");
  cluster.runUntil(() => cluster.member("n2").describe().rebuilding === 0, syncIntervalMs);
});

/** How often n3 finds its peer busy in 20 s after a crash of n1. That is never, unless n1 led an exchange with n2. */
function busyRepliesAfterCrash(seed: number): number {
  const limits = { syncIntervalMs: 500, syncLeaseMs: 60_000, syncBlocksMax: 1, syncBlockRowsMax: 1, hintRowsMax: 0 };
  const cluster = new SimCluster({ seed, partitions: 16, limits });
  cluster.startAll();
  cluster.network.partition([["n1"], ["n2"], ["n3"]]);
  for (const node of cluster.ids) for (let key = 0; key < 50; key++) put(cluster, node, `${node} ${key}`, "alone");
  cluster.run(DEFAULT_LIMITS.syncDeadlineMs);
  cluster.network.heal();
  // The leader of an exchange crashes: its peer stays busy for the whole lease.
  const busy = () => cluster.meter("n3").value("murmur_syncs_total", { end: "busy" });
  for (let ms = 0; ms < 10_000 && busy() === 0; ms++) cluster.run(1);
  cluster.crash("n1");
  cluster.run(10_000);
  const before = busy();
  cluster.run(20_000);
  return busy() - before;
}

test("a peer that stays busy is tried again at a constant rate", () => {
  let asked = 0;
  for (let seed = 1; seed <= 40 && asked === 0; seed++) asked = busyRepliesAfterCrash(seed);
  const expected = 20_000 / DEFAULT_LIMITS.syncRetryMs + 20_000 / 500;
  assert.ok(asked > 0 && asked <= 1.2 * expected, `${asked} times in 20 s`);
});

test("a restarted node builds its hash trees from the stored rows", () => {
  const cluster = filled(3000, "trees");
  cluster.run(10_000);
  cluster.crash("n2");
  cluster.start("n2");
  cluster.run(20_000);
  assert.equal(cluster.member("n2").describe().rows, 3000);
  assert.equal(cluster.meter("n2").value("murmur_sync_rows_total", { direction: "pulled" }), 0);
  assert.equal(cluster.meter("n2").value("murmur_sync_rows_total", { direction: "pushed" }), 0);
});

test("a sync without differences costs the same for many rows as for few", () => {
  const framesPerMinute = (keys: number) => {
    const cluster = filled(keys, "quiet");
    cluster.run(10_000);
    const before = cluster.network.statistics.sent;
    cluster.run(60_000);
    return cluster.network.statistics.sent - before;
  };
  const few = framesPerMinute(10);
  const many = framesPerMinute(1000);
  assert.ok(Math.abs(many - few) < few * 0.05, `${few} frames a minute at 10 keys, ${many} at 1,000`);
});

test("few differences among many rows cost few messages", () => {
  const cluster = filled(3000, "few");
  cluster.run(10_000);
  cluster.network.partition([["n1", "n2"], ["n3"]]);
  for (let index = 0; index < 3; index++) put(cluster, "n1", `key ${index * 700}`, "second");
  cluster.run(10_000);
  cluster.network.heal();
  runUntilEqual(cluster, 15_000);
  cluster.run(10_000);
  const moved = cluster.ids.map((id) =>
    ["pulled", "pushed"].map((direction) => cluster.meter(id).value("murmur_sync_rows_total", { direction })),
  );
  // Either node of each pair may begin, or both at once.
  assert.ok(moved.flat().reduce((sum, records) => sum + records, 0) <= 24, JSON.stringify(moved));
});

test("a damaged row does not stop the sync of the others, and is repaired", () => {
  const cluster = filled(200, "damage");
  const victim = cluster.storage("n2").scan(Uint8Array.of(1), Uint8Array.of(2), 1)[0];
  assert.ok(victim !== undefined);
  cluster.disk("n2").damage(victim.key);
  cluster.network.partition([["n1"], ["n2", "n3"]]);
  put(cluster, "n1", "key 7", "while apart");
  cluster.run(5000);
  cluster.network.heal();
  cluster.run(20_000);
  assert.equal(dumpOf(cluster, "n1"), dumpOf(cluster, "n3"));
  cluster.crash("n2");
  // Without its saved tree, the start reads the record.
  cluster.disk("n2").damage(treeKey(0, 0));
  cluster.start("n2");
  cluster.run(100);
  assert.ok(cluster.logLines.some((sentence) => sentence.includes("some records of the store cannot be read")));
  // Its hash tree differs from all others, so the next sync meets the record, and it is repaired.
  cluster.runUntil(() => cluster.meter("n2").sum("murmur_repaired_rows_total") === 1, 10_000);
  cluster.run(5000);
  assert.ok(areEqual(cluster));
});

function movedRecords(cluster: SimCluster): number {
  return cluster.ids.reduce((sum, id) => sum + cluster.meter(id).sum("murmur_sync_rows_total"), 0);
}

test("a row with a stamp in the future is synced before that time comes", () => {
  const settleMs = 4000;
  const limits = { settleMs, hintAgeMsMax: 1, clockSkewMsMax: 60_000 };
  const cluster = new SimCluster({ seed: "ahead", limits, clock: (index) => ({ offsetMs: index === 0 ? 30_000 : 0 }) });
  cluster.startAll();
  cluster.network.partition([["n1"], ["n2", "n3"]]);
  put(cluster, "n1", "k", "ahead");
  cluster.run(settleMs);
  cluster.nodeClock("n1").jump(-30_000);
  assert.ok(!areEqual(cluster));
  cluster.network.heal();
  runUntilEqual(cluster, 10_000);
});

test("a node that was down gets each row once, not from every peer", () => {
  const cluster = filled(1000, "once");
  cluster.run(10_000);
  cluster.crash("n3");
  for (let index = 0; index < 200; index++) {
    put(cluster, "n1", `key ${index}`, "second");
    if (index % 20 === 0) cluster.run(20);
  }
  cluster.run(10_000);
  const before = movedRecords(cluster);
  cluster.start("n3");
  runUntilEqual(cluster, 15_000);
  cluster.run(10_000);
  assert.equal(movedRecords(cluster) - before, 200);
});

test("a sync finds all differences with few leaves in the hash trees as well as with many", () => {
  for (const treeLeavesMax of [1, 16, 65_536]) {
    const cluster = new SimCluster({ seed: "leaves", partitions: 4, limits: { treeLeavesMax, syncBlockRowsMax: 8 } });
    cluster.startAll();
    for (let index = 0; index < 500; index++) put(cluster, "n1", `key ${index}`, "first");
    cluster.run(5000);
    cluster.network.partition([["n1", "n2"], ["n3"]]);
    for (let index = 0; index < 20; index++) put(cluster, "n1", `key ${index * 20}`, "second");
    put(cluster, "n3", "key 7", "third");
    cluster.run(10_000);
    const before = movedRecords(cluster);
    cluster.network.heal();
    runUntilEqual(cluster, 15_000);
    cluster.run(5000);
    const moved = movedRecords(cluster) - before;
    // The leader pulls a record that both nodes have, before it knows which one is newer.
    assert.ok(moved >= 21 && moved <= 43, `${moved} rows moved`);
  }
});

for (const kind of ["unreadable", "changed"] as const) {
  test(`a row that became ${kind} is repaired only when enough other owners answer`, () => {
    const cluster = filled(50, `heal ${kind}`);
    const [victim] = cluster.storage("n2").scan(Uint8Array.of(1), Uint8Array.of(2), 1);
    assert.ok(victim !== undefined);
    const before = dumpOf(cluster, "n1");
    const flipped = Uint8Array.from(victim.value);
    flipped[flipped.length - 1] = (flipped[flipped.length - 1] as number) ^ 1;
    cluster.storage("n2").commit([{ key: victim.key, value: flipped }], () => {});
    cluster.storage("n2").release();
    cluster.run(10);
    if (kind === "unreadable") cluster.disk("n2").damage(victim.key);
    const keyOf = keyIn(victim.key);
    const readAll = () =>
      cluster.read("n1", {
        bucket: "b",
        key: keyOf,
        level: "ALL",
        timeoutMs: 1000,
        hedge: DEFAULT_HEDGE,
        readRepair: true,
      }).ok;
    cluster.network.partition([["n2"], ["n3"]]);
    assert.equal(readAll(), false, "the damage was not found");
    cluster.run(10_000);
    assert.equal(readAll(), false, "one other owner is not enough");
    cluster.network.heal();
    cluster.run(10_000);
    readAll();
    cluster.run(100);
    assert.equal(readAll(), true, "the row was not repaired");
    assert.equal(dumpOf(cluster, "n2"), before);
    cluster.run(20_000);
    assert.equal(cluster.meter("n2").value("murmur_sync_rows_total", { direction: "pulled" }), 0);
  });
}
