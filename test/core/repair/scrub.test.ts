import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import type { Limits } from "../../../src/core/config/limits.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import { StorageDamage } from "../../../src/core/ports.js";
import { keyIn } from "../../../src/core/replica/storage-keys.js";
import { SimCluster } from "../../../src/sim/sim-cluster.js";
import { bytesToMapKey, utf8 } from "../../../src/util/bytes.js";

const ALL = [Uint8Array.of(1), Uint8Array.of(2), 1_000_000] as const;
const NODES = ["n1", "n2", "n3"];
const KEYS = 500;

function filled(seed: string, limits: Partial<Limits> = {}): SimCluster {
  const cluster = new SimCluster({ seed, limits: { scanRowsMax: 64, ...limits } });
  cluster.startAll();
  fill(cluster, "ALL", "value");
  return cluster;
}

function fill(cluster: SimCluster, level: "ALL" | "QUORUM", value: string): void {
  for (let index = 0; index < KEYS; index++) {
    const op = { kind: "put", contentType: "", value: utf8(`${value} ${index}`), expiresAtMs: undefined } as const;
    const key = utf8(`key ${index}`);
    const request = { bucket: "b", key, op, context: EMPTY_CONTEXT, level, timeoutMs: 1000 } as const;
    cluster.member("n1").write(request, () => {});
    if (index % 100 === 0) cluster.run(20);
  }
  cluster.run(5000);
}

function dumpOf(cluster: SimCluster, node: string): string {
  const records = cluster.storage(node).scan(...ALL);
  return records.map(({ key, value }) => Buffer.concat([key, value]).toString("hex")).join("\n");
}

function isWhole(cluster: SimCluster): boolean {
  const [first, ...others] = NODES.map((node) => dumpOf(cluster, node));
  return (
    others.every((dump) => dump === first) && NODES.every((node) => cluster.member(node).treeFault() === undefined)
  );
}

function storageKeysOf(cluster: SimCluster, node: string): Uint8Array[] {
  return cluster
    .storage(node)
    .scan(...ALL)
    .map(({ key }) => key);
}

function foundAt(cluster: SimCluster, node: string, kind: string): number {
  return cluster.meter(node).sum("murmur_scrub_found_total", { kind });
}

/** Cuts the power of a node, changes its disk, and starts it again. */
function restartWith(cluster: SimCluster, node: string, flip: (storageKeys: Uint8Array[]) => void): void {
  const storageKeys = storageKeysOf(cluster, node);
  cluster.crash(node);
  cluster.losePower(node, 0);
  flip(storageKeys);
  cluster.start(node);
}

test("after a power cut all rows are checked at once, and rows with a flipped bit are repaired", () => {
  const cluster = filled("flips");
  restartWith(cluster, "n2", (storageKeys) => {
    for (const index of [3, 77, 499]) cluster.disk("n2").flip(storageKeys[index] as Uint8Array, 8 * 16 + index);
  });
  cluster.run(100);
  assert.equal(foundAt(cluster, "n2", "row"), 3);
  cluster.run(5000);
  assert.equal(cluster.meter("n2").sum("murmur_repaired_rows_total"), 3);
  assert.ok(isWhole(cluster));
});

test("a record that is shorter than its digest is repaired like any damaged one", () => {
  const cluster = filled("short");
  restartWith(cluster, "n2", (storageKeys) => {
    const short = [0, 5, 15].map((length) => ({
      key: storageKeys[length] as Uint8Array,
      value: new Uint8Array(length),
    }));
    cluster.disk("n2").write(new Map(short.map((record) => [bytesToMapKey(record.key), record])));
  });
  cluster.run(5000);
  assert.ok(isWhole(cluster));
});

test("the rows of a copy of a running store are read once, for the hash trees and for their check together", () => {
  const cluster = filled("once");
  cluster.crash("n2");
  cluster.disk("n2").copy();
  cluster.disk("n2").restore("files");
  cluster.start("n2");
  cluster.run(100);
  assert.ok(cluster.meter("n2").sum("murmur_scrubbed_rows_total") <= 64, "only the first slice is read again");
  assert.equal(cluster.member("n2").describe().rows, KEYS);
});

test("a row whose key has a flipped bit is deleted, and the original comes back from the peers", () => {
  // The highest and the lowest byte of the token, the length of the bucket's name, the bucket, the key, the placement.
  for (const byte of [2, 9, 10, 11, 14, 1]) {
    const cluster = filled(`stray ${byte}`);
    let stray: Uint8Array | undefined;
    restartWith(cluster, "n2", (storageKeys) => {
      stray = cluster.disk("n2").flipKey(storageKeys[200] as Uint8Array, 8 * byte + 2);
    });
    cluster.run(10_000);
    assert.equal(cluster.storage("n2").durable(stray as Uint8Array), undefined, `byte ${byte}`);
    assert.ok(isWhole(cluster), `byte ${byte}`);
  }
});

test("the slow walk finds a key that was damaged in a running node, and a row that has disappeared", () => {
  const cluster = filled("slow", { scrubIntervalMs: 20_000 });
  const [first, , , , second] = storageKeysOf(cluster, "n3") as [
    Uint8Array,
    Uint8Array,
    Uint8Array,
    Uint8Array,
    Uint8Array,
  ];
  cluster.disk("n3").flipKey(first, 8 * 3 + 7);
  cluster.disk("n3").write(new Map([[bytesToMapKey(second), { key: second, value: undefined }]]));
  cluster.run(10_000);
  cluster.run(40_000);
  assert.ok(foundAt(cluster, "n3", "leaf") > 0);
  assert.ok(isWhole(cluster));
});

test("the slow walk reports a row that the disk cannot read, and it is repaired though no client asks for it", () => {
  const cluster = filled("gap", { scrubIntervalMs: 10_000 });
  cluster.disk("n2").damage(storageKeysOf(cluster, "n2")[250] as Uint8Array);
  cluster.run(30_000);
  assert.ok(foundAt(cluster, "n2", "gap") > 0);
  assert.equal(cluster.disk("n2").unreadable.size, 0);
  assert.ok(isWhole(cluster));
});

test("a row that has disappeared comes back, even if its leaf takes several turns to check", () => {
  const cluster = filled("long leaves", { treeLeavesMax: 1, scanRowsMax: 16, scrubIntervalMs: 1000 });
  const storageKey = storageKeysOf(cluster, "n2")[250] as Uint8Array;
  cluster.disk("n2").write(new Map([[bytesToMapKey(storageKey), { key: storageKey, value: undefined }]]));
  cluster.run(10_000);
  assert.ok(foundAt(cluster, "n2", "leaf") > 0);
  assert.ok(isWhole(cluster));
});

test("a key with damaged length fields stops neither tombstone collection nor a listing", () => {
  const cluster = filled("lengths", { tombstoneCollectionIntervalMs: 20 });
  const [first, second] = storageKeysOf(cluster, "n1") as [Uint8Array, Uint8Array];
  // The length of the bucket's name: the name would end behind the key.
  cluster.disk("n1").flipKey(first, 8 * 10 + 7);
  // The length of the key itself.
  cluster.disk("n1").flipKey(second, 8 * 12 + 7);
  cluster.run(5000);
  const all = { bucket: "b", after: undefined, keysMax: KEYS, level: "ONE", timeoutMs: 1000 } as const;
  const listed = cluster.list("n1", { ...all, hedge: DEFAULT_HEDGE });
  assert.ok(listed.ok);
});

test("many damaged counters renew the incarnation once, not once for each", () => {
  const cluster = new SimCluster({ seed: "burst", bucket: { type: "counter" } });
  cluster.startAll();
  const asked = { bucket: "b", context: EMPTY_CONTEXT, level: "ALL", timeoutMs: 1000 } as const;
  const op = { kind: "add", by: 1 } as const;
  for (let index = 0; index < 20; index++) {
    assert.ok(cluster.write("n1", { ...asked, key: utf8(`key ${index}`), op }).ok);
  }
  restartWith(cluster, "n1", (storageKeys) => {
    for (const storageKey of storageKeys) cluster.disk("n1").flip(storageKey, 9999);
  });
  cluster.runUntil(() => cluster.meter("n1").sum("murmur_repaired_rows_total") === 20);
  assert.equal(cluster.meter("n1").sum("murmur_incarnations_total"), 1);
});

test("damaged keys all over a store renew the incarnation once in the walk after a power cut, not once in each turn", () => {
  const cluster = filled("all over", { scanRowsMax: 16 });
  restartWith(cluster, "n2", (storageKeys) => {
    for (const index of [10, 150, 290, 430]) cluster.disk("n2").flipKey(storageKeys[index] as Uint8Array, 8 * 14 + 2);
  });
  cluster.runUntil(() => isWhole(cluster), 10_000);
  assert.equal(foundAt(cluster, "n2", "stray"), 4);
  assert.equal(cluster.meter("n2").sum("murmur_incarnations_total"), 1);
});

test("the slow walk checks every row once in its interval, however often the node is restarted", () => {
  const cluster = filled("steady", { scrubIntervalMs: 40_000 });
  const scrubbed = () => cluster.meter("n1").sum("murmur_scrubbed_rows_total");
  const before = scrubbed();
  cluster.run(400_000);
  const perInterval = (scrubbed() - before) / 10;
  assert.ok(perInterval > KEYS * 0.9 && perInterval < KEYS * 1.1, `${perInterval} rows`);
  assert.equal(cluster.meter("n1").sum("murmur_scrub_found_total"), 0);
  const middle = scrubbed();
  for (let start = 0; start < 20; start++) {
    let isStopped = false;
    cluster.stop("n1", () => {
      isStopped = true;
    });
    cluster.runUntil(() => isStopped);
    cluster.start("n1");
    cluster.run(4000);
  }
  const restarted = scrubbed() - middle;
  assert.ok(restarted > 2 * KEYS && restarted < 2 * KEYS * 1.5, `${restarted} rows in two intervals`);
});

test("a row that the disk does not store is tried again at ever longer intervals", () => {
  const cluster = filled("refused", { recordRepairRetryMs: 1000 });
  const [storageKey] = storageKeysOf(cluster, "n2") as [Uint8Array];
  const attempts: number[] = [];
  const storage = cluster.storage("n2");
  const commit = storage.commit.bind(storage);
  storage.commit = (batch, onDone) => {
    const isStorageKey = batch.some(({ key }) => Buffer.compare(key, storageKey) === 0);
    if (isStorageKey) attempts.push(cluster.clock.nowMs());
    commit(isStorageKey ? [] : batch, (error) => onDone(isStorageKey ? { kind: "io", detail: "a bad page" } : error));
  };
  cluster.disk("n2").damage(storageKey);
  const read = { bucket: "b", level: "ALL", timeoutMs: 100, hedge: DEFAULT_HEDGE, readRepair: true } as const;
  const key = keyIn(storageKey);
  for (let second = 0; second < 40; second++) {
    cluster.read("n1", { ...read, key });
    cluster.run(1000);
  }
  const gaps = attempts.slice(1).map((atMs, index) => atMs - (attempts[index] as number));
  assert.ok(attempts.length >= 4 && attempts.length <= 6, `${attempts.length} attempts`);
  assert.ok(
    gaps.every((gap, index) => index === 0 || gap > 1.3 * (gaps[index - 1] as number)),
    gaps.join(" "),
  );
});

/** Events that interrupt the walk after a power cut. */
const INTERRUPTIONS: Readonly<Record<string, (cluster: SimCluster) => void>> = {
  "an orderly stop": (cluster) => {
    let isStopped = false;
    cluster.stop("n2", () => {
      isStopped = true;
    });
    cluster.runUntil(() => isStopped);
    cluster.start("n2");
  },
  "a check": (cluster) => assert.ok(cluster.member("n2").repair({ isCheck: true, bucket: undefined })),
  "a repair of one bucket": (cluster) => assert.ok(cluster.member("n2").repair({ isCheck: false, bucket: "c" })),
};

for (const [name, interrupt] of Object.entries(INTERRUPTIONS)) {
  test(`all rows are checked soon after a power cut, though ${name} interrupts the walk`, () => {
    const cluster = filled(`given up for ${name}`, { scanRowsMax: 16 });
    restartWith(cluster, "n2", (storageKeys) => cluster.disk("n2").flip(storageKeys[400] as Uint8Array, 9999));
    cluster.runUntil(() => cluster.meter("n2").sum("murmur_scrubbed_rows_total") > 0);
    assert.equal(foundAt(cluster, "n2", "row"), 0);
    interrupt(cluster);
    cluster.run(10_000);
    assert.equal(cluster.meter("n2").sum("murmur_repaired_rows_total"), 1);
    const scrubbed = cluster.meter("n2").sum("murmur_scrubbed_rows_total");
    cluster.run(10_000);
    assert.equal(cluster.meter("n2").sum("murmur_scrubbed_rows_total"), scrubbed, "once");
  });
}

/** The walk that first meets the keys of n2 that are out of order. */
const WALKS: Readonly<Record<string, (cluster: SimCluster) => void>> = {
  scrub: (cluster) => assert.ok(cluster.member("n2").repair({ isCheck: false, bucket: undefined })),
  sync: (cluster) => {
    cluster.network.partition([["n1", "n3"], ["n2"]]);
    fill(cluster, "QUORUM", "later");
    cluster.network.heal();
  },
};

for (const [walk, begin] of Object.entries(WALKS)) {
  test(`keys out of order have the store rebuilt once when ${walk} finds them`, () => {
    const cluster = filled(`disorder ${walk}`, { hintRowsMax: 0, scrubIntervalMs: Number.MAX_SAFE_INTEGER });
    const storage = cluster.storage("n2");
    const scan = storage.scan.bind(storage);
    storage.scan = (...asked) => {
      const records = scan(...asked);
      if (records.length > 1) throw new StorageDamage("keys out of order", true);
      return records;
    };
    begin(cluster);
    cluster.runUntil(() => cluster.meter("n2").sum("murmur_store_rebuilds_total", { end: "complete" }) === 1, 20_000);
    assert.equal(foundAt(cluster, "n2", "gap"), 0);
    storage.scan = scan;
    cluster.runUntil(() => isWhole(cluster), 60_000);
    assert.equal(cluster.meter("n2").sum("murmur_store_rebuilds_total"), 1);
  });
}

/** A search in the store of n2 does not find a record, a walk notices it, and there is no space for a new file. */
function withFailedRebuild(seed: string): SimCluster {
  const cluster = filled(seed, { storeRebuildIntervalMs: 60_000 });
  const storage = cluster.storage("n2");
  const { durable, rebuild } = storage;
  const [missed] = storageKeysOf(cluster, "n2") as [Uint8Array];
  storage.durable = (storageKey) =>
    Buffer.compare(storageKey, missed) === 0 ? undefined : durable.call(storage, storageKey);
  storage.rebuild = (onDone) => {
    Object.assign(storage, { durable, rebuild });
    storage.commit([], () => onDone(undefined));
  };
  assert.ok(cluster.member("n2").repair({ isCheck: false, bucket: undefined }));
  cluster.runUntil(() => cluster.meter("n2").sum("murmur_store_rebuilds_total", { end: "failed" }) === 1);
  return cluster;
}

test("a node is not ready after a failed rebuild of its store, until a later rebuild succeeds", () => {
  const cluster = withFailedRebuild("no room");
  cluster.run(50_000);
  assert.ok(cluster.member("n2").describe().rebuilding > 0);
  cluster.run(20_000);
  assert.equal(cluster.meter("n2").sum("murmur_store_rebuilds_total", { end: "complete" }), 1);
  assert.equal(cluster.member("n2").describe().rebuilding, 0);
});

test("after a failed rebuild and a restart the whole store is checked at once", () => {
  const cluster = withFailedRebuild("no room, and a stop");
  cluster.run(20_000);
  const scrubbed = cluster.meter("n2").sum("murmur_scrubbed_rows_total");
  INTERRUPTIONS["an orderly stop"]?.(cluster);
  cluster.run(1000);
  assert.equal(cluster.meter("n2").sum("murmur_scrubbed_rows_total") - scrubbed, KEYS);
});

const COUNTED = utf8("ada");

function countOf(cluster: SimCluster, at: string): number {
  const asked = { bucket: "b", key: COUNTED, timeoutMs: 1000, hedge: DEFAULT_HEDGE, readRepair: true } as const;
  const outcome = cluster.read(at, { ...asked, level: "ALL" });
  assert.ok(outcome.ok, outcome.ok ? "" : outcome.failure.detail);
  return Number(/-?\d+/.exec(Buffer.from(outcome.view.contents[0]?.value ?? []).toString())?.[0] ?? 0);
}

function count(cluster: SimCluster, at: string, by: number, level: "QUORUM" | "ALL" = "QUORUM"): void {
  const op = { kind: "add", by } as const;
  const asked = { bucket: "b", key: COUNTED, context: EMPTY_CONTEXT, timeoutMs: 1000 } as const;
  const outcome = cluster.write(at, { ...asked, op, level });
  assert.ok(outcome.ok, outcome.ok ? "" : outcome.failure.detail);
}

/** Two nodes have a change that the third lacks, and one of the two loses it. */
function lost(seed: string, lose: (cluster: SimCluster, storageKey: Uint8Array) => void): SimCluster {
  const limits = { scrubIntervalMs: 10_000, hintRowsMax: 0 };
  const cluster = new SimCluster({ seed, bucket: { type: "counter" }, limits });
  cluster.startAll();
  count(cluster, "n1", 8, "ALL");
  cluster.network.partition([["n1", "n2"], ["n3"]]);
  count(cluster, "n1", 2);
  cluster.crash("n2");
  lose(cluster, storageKeysOf(cluster, "n1")[0] as Uint8Array);
  cluster.run(20_000);
  return cluster;
}

const stray = (cluster: SimCluster, storageKey: Uint8Array) =>
  cluster.disk("n1").flipKey(storageKey, 8 * (storageKey.length - 1) + 6);
const LOSSES: Readonly<Record<string, (cluster: SimCluster, storageKey: Uint8Array) => void>> = {
  stray,
  leaf: (cluster, storageKey) =>
    cluster.disk("n1").write(new Map([[bytesToMapKey(storageKey), { key: storageKey, value: undefined }]])),
};

for (const [kind, lose] of Object.entries(LOSSES)) {
  test(`a counter keeps all increments when a replica loses it and counts on: found by ${kind}`, () => {
    const cluster = lost(kind, lose);
    assert.ok(foundAt(cluster, "n1", kind) > 0);
    assert.equal(cluster.meter("n1").sum("murmur_incarnations_total"), 1);
    cluster.network.heal();
    cluster.run(10_000);
    count(cluster, "n1", 1);
    cluster.start("n2");
    cluster.run(10_000);
    assert.equal(countOf(cluster, "n3"), 11);
  });
}

test("a stray that cannot be deleted renews the incarnation only once, however often it is found", () => {
  const cluster = lost("stuck", (cluster, storageKey) => {
    const storage = cluster.storage("n1");
    const flipped = stray(cluster, storageKey);
    const commit = storage.commit.bind(storage);
    storage.commit = (batch, onDone) => {
      const isStray = batch.some(({ key }) => Buffer.compare(key, flipped) === 0);
      commit(isStray ? [] : batch, (error) => onDone(isStray ? { kind: "io", detail: "a bad page" } : error));
    };
  });
  cluster.run(40_000);
  assert.ok(foundAt(cluster, "n1", "stray") > 3);
  assert.equal(cluster.meter("n1").sum("murmur_incarnations_total"), 1);
});

test("the scrubber corrects a leaf that was summed while a bit of a digest was flipped, after that has flipped back", () => {
  const cluster = filled("flipped back", { treeLeavesMax: 32, scrubIntervalMs: 60_000 });
  const storageKeys = storageKeysOf(cluster, "n2");
  const isInOneLeaf = (a: Uint8Array, b: Uint8Array | undefined) => a[2] === b?.[2];
  const index = storageKeys.findIndex((storageKey, at) => isInOneLeaf(storageKey, storageKeys[at + 1]));
  const [flickering, damaged] = storageKeys.slice(index, index + 2) as [Uint8Array, Uint8Array];
  const digestBit = 8 * 12;
  cluster.disk("n2").flip(flickering, digestBit);
  // The repair of the other record makes the node sum their leaf again.
  cluster.disk("n2").flip(damaged, 0);
  const request = { bucket: "b", key: keyIn(damaged), timeoutMs: 1000, hedge: DEFAULT_HEDGE, readRepair: true };
  cluster.read("n2", { ...request, level: "ALL" });
  cluster.run(100);
  cluster.disk("n2").flip(flickering, digestBit);
  assert.match(cluster.member("n2").treeFault() ?? "", /a tree has/);
  cluster.run(70_000);
  assert.equal(foundAt(cluster, "n2", "leaf"), 1);
  assert.ok(isWhole(cluster));
});
