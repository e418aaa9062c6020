/** The key directory at a single node, where no other replica makes up for a key that it hides. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { Limits } from "../../../../src/core/config/limits.js";
import type { ListPosition } from "../../../../src/core/coordinator/listing/list.js";
import { EMPTY_CONTEXT } from "../../../../src/core/crdt/causal-context.js";
import type { Op } from "../../../../src/core/crdt/operation.js";
import type { NodeDeps } from "../../../../src/core/node/wiring.js";
import { StorageDamage, type Write } from "../../../../src/core/ports.js";
import { entriesOfBucket, readCoverage } from "../../../../src/core/replica/listing/directory-records.js";
import {
  ALL_RECORDS,
  bucketIn,
  ownKey,
  ownRecord,
  SPACE,
  stateOfRecord,
} from "../../../../src/core/replica/storage-keys.js";
import { Checks } from "../../../../src/sim/checkers/checks.js";
import { missingEntry } from "../../../../src/sim/checkers/listings.js";
import { SimCluster } from "../../../../src/sim/sim-cluster.js";
import { bytesToMapKey, Reader, utf8 } from "../../../../src/util/bytes.js";
import { tokenOf } from "../../../../src/util/hash.js";

const PUT: Op = { kind: "put", contentType: "", value: utf8("x"), expiresAtMs: undefined };
const WRITING = { op: PUT, context: EMPTY_CONTEXT, level: "ONE", timeoutMs: 5000 } as const;
const named = (count: number, name = "k") => Array.from({ length: count }, (_, index) => `${name}${index}`).sort();
const FEW = named(20);

/** One node, at which 160 keys make a bucket large. */
class Store extends SimCluster {
  constructor(limits: Partial<Limits> = {}) {
    const all = { scanRowsMax: 16, tombstoneCollectionIntervalMs: 3_600_000, ...limits };
    super({ seed: "directory", nodes: 1, newCluster: true, types: ["row"], limits: all });
    this.startAll();
  }

  get coverage() {
    return readCoverage(this.storage("n1"));
  }

  put(bucket: string, keys: readonly string[], sorts: readonly string[] = [""]): void {
    const writes = keys.flatMap((key) =>
      sorts.map((sort) => ({ ...WRITING, bucket, key: utf8(key), sort: utf8(sort) })),
    );
    while (writes.length > 0) {
      assert.ok(this.batch("n1", { reads: [], writes: writes.splice(0, 100) }).writes.every(({ ok }) => ok));
    }
    this.run(200);
  }

  keys(bucket: string): string[] {
    const keys: string[] = [];
    let after: ListPosition | undefined;
    do {
      const page = this.list("n1", { ...WRITING, bucket, after, keysMax: 100, hedge: this.config.defaults.hedge });
      assert.ok(page.ok);
      keys.push(...page.keys.map(bytesToMapKey));
      after = page.next;
    } while (after !== undefined);
    return keys.sort();
  }

  /** Once the node is at rest, a listing has these keys, and reads no record of another bucket. */
  assertCheap(bucket: string, keys: readonly string[]): void {
    this.run(3000);
    const storage = this.storage("n1");
    const { scan } = storage;
    let foreign = 0;
    storage.scan = (...bounds) => {
      const records = scan.apply(storage, bounds);
      foreign += records.filter(({ key }) => key[0] === SPACE.records && bucketIn(key) !== bucket).length;
      return records;
    };
    assert.deepEqual([this.keys(bucket), foreign], [keys, 0]);
    storage.scan = scan;
  }

  entries(bucket: string): Uint8Array[] {
    const { from, to } = entriesOfBucket(bucket);
    return this.disk("n1").keys(from, to, 10_000);
  }

  storageKeys(bucket: string): Uint8Array[] {
    const all = this.disk("n1").keys(ALL_RECORDS.from, ALL_RECORDS.to, 100_000);
    return all.filter((storageKey) => bucketIn(storageKey) === bucket);
  }

  /** Begins to remove records, as collection, purge and hand-over do. */
  remove(storageKeys: readonly Uint8Array[]): void {
    const { merkle } = (this.member("n1") as unknown as { deps: NodeDeps }).deps.local;
    for (const storageKey of storageKeys)
      merkle.commit(storageKey, this.storage("n1").latest(storageKey), undefined, () => {});
    this.storage("n1").release();
  }

  tamper(writes: readonly Write[]): void {
    this.disk("n1").write(new Map(writes.map((write) => [bytesToMapKey(write.key), write])));
  }

  lose(keys: readonly Uint8Array[]): void {
    this.tamper(keys.map((key) => ({ key, value: undefined })));
  }

  stopInOrder(): void {
    this.stop("n1", () => {});
    this.runUntil(() => !this.runs("n1"));
  }

  /**
   * Leaves the store as if release 0.3.0 had written the records of `small`, and the fields of the clock that it knows.
   */
  downgrade(): void {
    this.stopInOrder();
    this.lose(this.entries("small"));
    const key = ownKey("mint");
    const bytes = stateOfRecord(key, this.disk("n1").peek(key) as Uint8Array);
    const texts = new Reader(bytes.subarray(18));
    texts.text();
    texts.text();
    this.tamper([ownRecord(key, bytes.subarray(0, bytes.length - texts.remaining))]);
  }
}

function crowded(limits: Partial<Limits> = {}): Store {
  const store = new Store(limits);
  store.put("small", FEW);
  store.put("crowd", named(500));
  return store;
}

test("a small or empty bucket is listed without other rows, also after a kill; a large one has no entries", () => {
  const store = crowded();
  store.assertCheap("small", FEW);
  store.assertCheap("unknown", []);
  store.crash("n1");
  store.startAll();
  store.assertCheap("small", FEW);
  assert.equal(store.meter("n1").sum("murmur_job_passes_total", { name: "key-directory" }), 1);
  store.put("crowd", named(600));
  assert.deepEqual([store.keys("crowd"), store.entries("crowd")], [named(600), []]);
});

test("a thousand buckets leave no entry behind their rows", () => {
  const store = new Store();
  const buckets = named(1000, "b");
  store.batch("n1", { reads: [], writes: buckets.map((bucket) => ({ ...WRITING, bucket, key: utf8("k") })) });
  for (const bucket of ["b1", "b10", "b999"]) store.assertCheap(bucket, ["k"]);
  store.remove(store.disk("n1").keys(ALL_RECORDS.from, ALL_RECORDS.to, 1000));
  store.run(100);
  assert.deepEqual(
    buckets.flatMap((bucket) => store.entries(bucket)),
    [],
  );
});

test("a key has one entry, which stays until the last of its rows is gone", () => {
  const store = crowded();
  store.put("row", ["wide"], named(300));
  assert.equal(store.entries("row").length, 1);
  store.remove(store.storageKeys("row").slice(1));
  store.assertCheap("row", ["wide"]);
  for (let delayMs = 0; delayMs < 4; delayMs += 0.5) {
    store.remove(store.storageKeys("row"));
    store.run(delayMs);
    store.put("row", ["wide"], ["again"]);
    assert.deepEqual(store.keys("row"), ["wide"], `after ${delayMs} ms`);
  }
});

test("a listing goes past the entries that a kill has left behind, and deletes them", () => {
  const store = new Store();
  store.put("small", named(80));
  store.remove(store.storageKeys("small").slice(0, -1));
  store.runUntil(() => store.storageKeys("small").length === 1);
  store.crash("n1");
  store.startAll();
  assert.deepEqual([store.entries("small").length, store.keys("small").length], [80, 1]);
  store.keys("small");
  store.run(100);
  assert.equal(store.entries("small").length, 1);
});

test("after an earlier release has run, listings are complete while the build meets kills and failed commits", () => {
  const store = crowded();
  store.downgrade();
  store.start("n1");
  assert.deepEqual(store.keys("small"), FEW);
  store.runUntil(() => store.coverage.build !== undefined);
  let kills = 0;
  for (; store.coverage.build !== undefined && kills < 100; kills++) {
    assert.deepEqual(store.keys("small"), FEW);
    store.crash("n1", kills % 2 === 0 ? "torn" : "kept");
    store.start("n1");
    store.run(5);
    store.disk("n1").fail(1, "full");
    store.run(2);
    assert.equal(missingEntry(store, new Checks()), undefined);
  }
  assert.ok(kills > 2 && kills < 100, `${kills} kills`);
  store.assertCheap("small", FEW);
});

test("the first build of an old store waits for room, and soon leaves out a large bucket", () => {
  const store = crowded({ recordRepairRetryMs: 1000 });
  store.downgrade();
  store.lose([Uint8Array.of(SPACE.directory)]);
  store.disk("n1").hasReserveOnly = true;
  store.startAll();
  assert.deepEqual([store.keys("small"), store.entries("small")], [FEW, []]);
  store.disk("n1").hasReserveOnly = false;
  store.runUntil(() => store.coverage.large.includes("crowd"));
  assert.ok(store.entries("crowd").length < 100);
  store.assertCheap("small", FEW);
});

test("a copy of the store may lack entries, and builds them again", () => {
  const store = crowded();
  store.stopInOrder();
  store.lose(store.entries("small"));
  store.disk("n1").copy();
  store.disk("n1").restore("files");
  store.startAll();
  store.assertCheap("small", FEW);
});

test("no damaged key leads a build past other rows", () => {
  const store = crowded();
  store.downgrade();
  store.start("n1");
  store.runUntil(() => store.coverage.build !== undefined);
  const storage = store.storage("n1");
  const { scan } = storage;
  storage.scan = (...bounds) => {
    const records = scan.apply(storage, bounds);
    return bounds[0] === ALL_RECORDS.from
      ? [...records, { key: Uint8Array.of(SPACE.records, 9), value: utf8("x") }]
      : records;
  };
  store.assertCheap("small", FEW);
});

test("a damaged entry hides no key, and is replaced", () => {
  const store = crowded();
  const disk = store.disk("n1");
  for (const harm of [disk.damage, disk.flip, disk.flipKey]) {
    const entry = store.entries("small")[7] as Uint8Array;
    harm.call(disk, entry, 8 * entry.length - 1);
    assert.deepEqual(store.keys("small"), FEW);
    store.assertCheap("small", FEW);
    assert.equal(store.entries("small").length, FEW.length);
  }
});

test("entries that are out of order have the store rebuilt", () => {
  const store = crowded();
  const storage = store.storage("n1");
  const { scan } = storage;
  storage.scan = (...bounds) => {
    const isBroken = bounds[0][0] === SPACE.directory && store.meter("n1").sum("murmur_store_rebuilds_total") === 0;
    if (isBroken) throw new StorageDamage("out of order", true);
    return scan.apply(storage, bounds);
  };
  assert.deepEqual(store.keys("small"), FEW);
  store.assertCheap("small", FEW);
});

test("the scrubber finds an entry that the disk has lost", () => {
  const store = crowded({ scrubIntervalMs: 2000 });
  store.lose(store.entries("small").slice(0, 1));
  store.run(5000);
  assert.deepEqual(store.keys("small"), FEW);
});

test("a large bucket that has shrunk is cheap again, with a row that is pending while its bucket returns", () => {
  const store = new Store();
  store.put("shrunk", named(500));
  store.put("row", named(60), named(8));
  assert.deepEqual([store.keys("shrunk").length, store.coverage.large], [500, ["shrunk"]]);
  store.remove(store.storageKeys("shrunk"));
  store.run(100);
  // The first step of the build passes this key.
  const first = named(500).reduce((a, b) => (tokenOf(utf8(a)) < tokenOf(utf8(b)) ? a : b));
  store.put("small", FEW);
  store.storage("n1").commitMs = 20;
  assert.deepEqual(store.keys("shrunk"), []);
  store.run(5);
  store.put("shrunk", [first]);
  store.assertCheap("shrunk", [first]);
});

test("buckets that were large once do not pile up, although nobody lists them", () => {
  const store = new Store();
  for (const bucket of named(34, "day")) {
    store.put(bucket, named(300));
    store.remove(store.storageKeys(bucket));
  }
  assert.equal(store.coverage.large.length, 32);
});

test("on a slow disk a listing waits for the rows of its own keys", () => {
  const store = crowded();
  const awaited = new Set<string>();
  store.storage("n1").readMs = (key) => {
    awaited.add(bytesToMapKey(key));
    return 1;
  };
  store.put("tiny", ["k"]);
  awaited.clear();
  assert.deepEqual(store.keys("tiny"), ["k"]);
  const storageKey = bytesToMapKey(store.storageKeys("tiny")[0] as Uint8Array);
  assert.deepEqual(
    [...awaited].map((position) => storageKey.startsWith(position)),
    [true],
  );
});
