/**
 * Merkle trees against sums over all stored records, after any sequence of writes, removals, failed commits, damage,
 * repairs, snapshots and restarts.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import {
  addRecord,
  areSame,
  leavesPerPartition,
  newSum,
  type Stretch,
  type Sum,
} from "../../../src/core/replica/merkle/leaves.js";
import { ALL_TREES } from "../../../src/core/replica/merkle/tree-record.js";
import type { Ownership } from "../../../src/core/replica/readiness.js";
import { readSlice } from "../../../src/core/replica/slice.js";
import { ALL_RECORDS, SPACE, TOKEN_BITS } from "../../../src/core/replica/storage-keys.js";
import { Turn } from "../../../src/core/turn.js";
import { SimStorage } from "../../../src/sim/storage.js";
import { bytesToMapKey } from "../../../src/util/bytes.js";

import { Bench, filled, KEY_MAX, LIMITS, OWNERS, recordsReadAtStart, storageKeyOf } from "./merkle-bench.js";

/** Few keys, so that many events hit the same record. */
const key = fc.oneof(fc.nat(KEY_MAX), fc.nat(2));
const step = fc.oneof(
  { weight: 8, arbitrary: fc.record({ kind: fc.constant("put" as const), key, value: fc.string({ minLength: 1 }) }) },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant("remove" as const), key }) },
  { weight: 4, arbitrary: fc.record({ kind: fc.constant("pass" as const), ms: fc.constantFrom(1, 3, 7, 30) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("note" as const) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("fail" as const), groups: fc.nat(2) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("damage" as const), key }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("repair" as const) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("recheck" as const), key }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("stop" as const), passMs: fc.constantFrom(0, 1000) }) },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant("crash" as const),
      tail: fc.constantFrom("lost" as const, "kept" as const, "torn" as const),
      passMs: fc.constantFrom(0, 1000),
    }),
  },
);
type Step = typeof step extends fc.Arbitrary<infer Value> ? Value : never;

function take(bench: Bench, deed: Step): void {
  switch (deed.kind) {
    case "put":
      return bench.isDamaged(deed.key) ? undefined : bench.put(deed.key, deed.value);
    case "remove":
      return bench.commit(deed.key, undefined);
    case "pass":
      return bench.pass(deed.ms);
    case "note":
      return bench.pass(LIMITS.treeSaveIntervalMs + 50);
    case "fail":
      return bench.disk.fail(deed.groups, "full");
    case "damage":
      return bench.damage(deed.key);
    case "repair":
      return bench.repair();
    case "recheck":
      return bench.recheck(deed.key);
    case "stop":
      bench.stop();
      return bench.start(deed.passMs);
    case "crash":
      bench.crash(deed.tail);
      return bench.start(deed.passMs);
  }
}

test("the trees are the sums of the stored rows after any sequence of events", async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 120, size: "max" }), (steps) => {
      const bench = new Bench();
      for (const deed of steps) take(bench, deed);
      bench.disk.fail(0, "full");
      bench.assertTrue();
      bench.crash("lost");
      bench.start();
      bench.assertTrue();
    }),
    { numRuns: 150 },
  );
});

test("after an orderly stop no row is read again, nor after a write and a kill", () => {
  const bench = filled();
  bench.stop();
  assert.equal(bench.records(), 8);
  assert.equal(recordsReadAtStart(bench), 0);
  assert.equal(bench.merkle.records, 60);
  bench.put(7, "second");
  bench.pass(50);
  bench.crash("lost");
  assert.equal(recordsReadAtStart(bench), 0);
  bench.assertTrue();
});

test("a write that a crash took back leaves the stored record valid", () => {
  const bench = filled();
  bench.stop();
  bench.start();
  bench.put(7, "never durable");
  bench.crash("lost");
  assert.equal(recordsReadAtStart(bench), 0);
  bench.assertTrue();
});

test("after a time without writes no row is read again, even after a crash", () => {
  const bench = filled();
  bench.crash("lost");
  assert.equal(recordsReadAtStart(bench), 60);
  bench.pass(LIMITS.treeSaveIntervalMs + 100);
  bench.crash("lost");
  assert.equal(recordsReadAtStart(bench), 0);
  bench.assertTrue();
});

test("each tree is stored once in an interval, however fast rows are written", () => {
  const partitions = Array.from({ length: 64 }, (_, partition) => partition);
  const owners: Ownership = { ...OWNERS, partitions: 64, replicasOf: () => ["n1", "n2"], ownedBy: () => partitions };
  const bench = new Bench(LIMITS, owners);
  const { storage } = bench;
  const commit = storage.commit.bind(storage);
  let notes = 0;
  storage.commit = (batch, onDone) => {
    notes += batch.filter(({ key, value }) => key[0] === ALL_TREES.from[0] && value !== undefined).length;
    commit(batch, onDone);
  };
  const intervals = 3;
  for (let ms = 0; ms < intervals * LIMITS.treeSaveIntervalMs; ms++) {
    for (let each = 0; each < 4; each++) bench.put(4 * ms + each, "new");
    bench.pass(1);
  }
  assert.ok(notes > 0 && notes <= intervals * 2 * partitions.length, `${notes} notes`);
  bench.assertTrue();
});

test("a rebuild reads only a few large values in a turn, so that the node answers meanwhile", ({ mock }) => {
  const limits = { ...LIMITS, scanRowsMax: 1024, scanBytesMax: 10_000 };
  const bench = new Bench(limits);
  for (let each = 0; each < 60; each++) bench.put(each, "large ".repeat(1000));
  bench.pass(50);
  bench.crash("lost");
  const { run } = Turn.prototype;
  const { scan } = SimStorage.prototype;
  let bytes = 0;
  let mostBytes = 0;
  mock.method(Turn.prototype, "run", function (this: Turn, input: () => unknown) {
    bytes = 0;
    return run.call(this, input);
  });
  mock.method(SimStorage.prototype, "scan", function (this: SimStorage, ...bounds: Parameters<typeof scan>) {
    const records = scan.apply(this, bounds);
    for (const { value } of records) bytes += value.length;
    mostBytes = Math.max(mostBytes, bytes);
    return records;
  });
  bench.start();
  assert.ok(mostBytes > 0 && mostBytes <= 2 * limits.scanBytesMax, `${mostBytes} bytes in one turn`);
  mock.restoreAll();
  bench.assertTrue();
});

test("records of other limits, and damaged ones, are not used, and are deleted with the next write", () => {
  const bench = filled();
  bench.stop();
  const [stored] = bench.disk.keys(ALL_TREES.from, ALL_TREES.to, 1);
  bench.disk.flip(stored as Uint8Array, 200);
  const read = recordsReadAtStart(bench);
  assert.ok(read > 0 && read < 30, `${read} rows`);
  bench.assertTrue();
  bench.stop();
  bench.disk.damage(stored as Uint8Array);
  assert.equal(recordsReadAtStart(bench), read);
  bench.assertTrue();
});

test("a leaf with an unreadable row differs from every peer's until the row is replaced", () => {
  const bench = filled();
  const before = Buffer.from(bench.merkle.digestWith("n2"));
  bench.damage(8);
  bench.crash("lost");
  bench.start();
  assert.equal(bench.merkle.unreadableLeaves, 1);
  assert.notDeepEqual(Buffer.from(bench.merkle.digestWith("n2")), before);
  bench.put(8, "first");
  bench.pass(50);
  assert.equal(bench.merkle.unreadableLeaves, 0);
  assert.deepEqual(Buffer.from(bench.merkle.digestWith("n2")), before);
});

test("a wrong leaf that a scrub has found is still known after an orderly restart, though it was not repaired by then", () => {
  const lose = (bench: Bench) => bench.onDisk(8, undefined);
  const damage = (bench: Bench) => bench.damage(8);
  for (const harm of [lose, damage]) {
    const bench = filled();
    bench.pass(LIMITS.treeSaveIntervalMs + 100);
    assert.equal(bench.records(), 8);
    const before = Buffer.from(bench.merkle.digestWith("n2"));
    harm(bench);
    bench.recheck(8);
    bench.pass(50);
    assert.notDeepEqual(Buffer.from(bench.merkle.digestWith("n2")), before);
    bench.stop();
    bench.start();
    assert.notDeepEqual(Buffer.from(bench.merkle.digestWith("n2")), before);
    bench.assertTrue();
  }
});

test("if a store is rebuilt before its trees are built, all callbacks come, and no earlier sum is kept", () => {
  for (const isStopped of [true, false]) {
    const bench = filled(60, { ...LIMITS, scanRowsMax: 3 });
    if (isStopped) bench.stop();
    else bench.crash("lost");
    bench.built.length = 0;
    bench.open();
    bench.turn.run(() => bench.merkle.rebuild(() => bench.built.push("rebuild")));
    bench.pass(50);
    assert.deepEqual(bench.built, ["start", "rebuild"]);
    bench.assertTrue();
  }
});

test("rows that could not be read for a moment are counted once they can be", () => {
  const bench = filled();
  const before = Buffer.from(bench.merkle.digestWith("n2"));
  const record = bench.storage.durable(storageKeyOf(8));
  bench.damage(8);
  bench.crash("lost");
  bench.start(0);
  assert.equal(bench.merkle.unreadableLeaves, 1);
  bench.onDisk(8, record);
  bench.pass(LIMITS.treeSaveIntervalMs + 100);
  assert.equal(bench.merkle.unreadableLeaves, 0);
  assert.deepEqual(Buffer.from(bench.merkle.digestWith("n2")), before);
});

/** The sums of the first placement's leaves, as peers see them. */
function leafSums({ merkle }: Bench): Sum[] {
  const bits = Math.log2(merkle.leaves.perPlacement);
  return Array.from({ length: merkle.leaves.perPlacement }, (_, leaf) => {
    const from = BigInt(leaf) << BigInt(TOKEN_BITS - bits);
    return merkle.sumOf(0, { from, bits }, () => true) as Sum;
  });
}

test("two replicas that cannot read the same row differ in its leaf, and in no other", () => {
  for (const key of [8, 20, 46]) {
    const [ours, theirs] = [1, 2].map((seed) => {
      const bench = filled();
      bench.damage(key);
      bench.crash("lost");
      // Two nodes draw different random numbers.
      bench.starts = 10 * seed;
      bench.start(0);
      return bench;
    }) as [Bench, Bench];
    const sums = leafSums(ours);
    const others = leafSums(theirs);
    const differing = [...sums.keys()].filter((leaf) => !areSame(sums[leaf] as Sum, others[leaf] as Sum));
    assert.deepEqual(differing, [ours.merkle.leaves.leafOfStorageKey(storageKeyOf(key))]);
    assert.notDeepEqual(ours.merkle.digestWith("n2"), theirs.merkle.digestWith("n2"));
    // n3 owns no partition of the first placement.
    assert.deepEqual(ours.merkle.digestWith("n3"), theirs.merkle.digestWith("n3"));
  }
});

/** The first leaf that equals that of a peer which has only the first of its records. */
function halfLeaf(bench: Bench): number | undefined {
  const looked = leafSums(bench);
  const sums = looked.map(newSum);
  const first = Uint8Array.of(SPACE.records, 0);
  for (const storageKey of bench.disk.keys(first, Uint8Array.of(SPACE.records, 1), 100)) {
    const leaf = bench.merkle.leaves.leafOfStorageKey(storageKey);
    const sum = sums[leaf] as Sum;
    if (areSame(sum, looked[leaf] as Sum)) return leaf;
    addRecord(sum, bench.disk.read(bytesToMapKey(storageKey))?.value as Uint8Array);
  }
  return undefined;
}

/** Leaves of the first placement, which has sixteen. */
const stretches = fc.array(
  fc
    .tuple(fc.nat(15), fc.integer({ min: 1, max: 6 }))
    .map(([first, size]) => ({ placement: 0, first, end: Math.min(16, first + size) })),
  { minLength: 1, maxLength: 6 },
);

function recheckAll(bench: Bench, all: readonly Stretch[]): void {
  bench.turn.run(() => {
    for (const stretch of all) bench.merkle.recheck(stretch);
  });
}

test("while overlapping stretches are computed again, no leaf ever shows only half of its rows", async ({ mock }) => {
  await fc.assert(
    fc.property(stretches, (all) => {
      const bench = filled(60, { ...LIMITS, scanRowsMax: 3 });
      const { scan } = SimStorage.prototype;
      mock.method(SimStorage.prototype, "scan", function (this: SimStorage, ...bounds: Parameters<typeof scan>) {
        assert.equal(halfLeaf(bench), undefined);
        return scan.apply(this, bounds);
      });
      recheckAll(bench, all);
      bench.pass(50);
      mock.restoreAll();
      bench.assertTrue();
    }),
  );
});

test("once the last damaged row is repaired, no leaf is unknown any more", async () => {
  const damaged = fc.uniqueArray(fc.nat(59), { minLength: 1, maxLength: 8 });
  await fc.assert(
    fc.property(damaged, fc.boolean(), stretches, fc.nat(8), stretches, (records, isStart, all, events, later) => {
      const bench = filled(60, { ...LIMITS, scanRowsMax: 3 });
      for (const record of records) bench.damage(record);
      if (isStart) {
        bench.crash("kept");
        bench.start(0);
      } else recheckAll(bench, all);
      for (let event = 0; event < events; event++) bench.clock.step();
      recheckAll(bench, later);
      bench.pass(50);
      for (const record of records) {
        bench.put(record, "healed");
        bench.pass(50);
      }
      assert.equal(bench.merkle.unreadableLeaves, 0);
      bench.assertTrue();
    }),
  );
});

test("an unreadable row with a newer one pending is counted once that is durable", () => {
  const bench = filled();
  bench.put(8, "second");
  bench.damage(8);
  bench.recheck(8);
  bench.pass(1);
  assert.equal(bench.merkle.unreadableLeaves, 1);
  bench.pass(50);
  assert.equal(bench.merkle.unreadableLeaves, 0);
  bench.assertTrue();
});

test("a walk skips unreadable rows, and no readable ones except those between them", async () => {
  await fc.assert(
    fc.property(fc.uniqueArray(fc.nat(59), { maxLength: 12 }), fc.integer({ min: 1, max: 70 }), (damaged, rowsMax) => {
      const bench = filled();
      const sound = bench.disk
        .keys(ALL_RECORDS.from, ALL_RECORDS.to, 100)
        .map((storageKey) => Buffer.from(storageKey).toString("hex"));
      for (const each of damaged) bench.damage(each);
      const seen: string[] = [];
      let gaps = 0;
      for (let from: Uint8Array | undefined = ALL_RECORDS.from; from !== undefined;) {
        const slice = readSlice(bench.storage, from, ALL_RECORDS.to, { rowsMax, bytesMax: 500 });
        seen.push(...slice.entries.map(({ key: storageKey }) => Buffer.from(storageKey).toString("hex")));
        if (slice.gapFrom !== undefined) gaps++;
        from = slice.next;
      }
      const lost = new Set(damaged.map((each) => Buffer.from(storageKeyOf(each)).toString("hex")));
      assert.ok(!seen.some((storageKey) => lost.has(storageKey)));
      const places = [...lost].map((storageKey) => sound.indexOf(storageKey));
      const isBetween = (storageKey: string) =>
        Math.min(...places) < sound.indexOf(storageKey) && sound.indexOf(storageKey) < Math.max(...places);
      const isSeen = new Set(seen);
      const missed = sound.filter((storageKey) => !lost.has(storageKey) && !isSeen.has(storageKey));
      assert.ok(missed.every(isBetween) && (lost.size > 2 || missed.length === 0), `${missed.length} rows were missed`);
      assert.deepEqual(
        seen,
        sound.filter((storageKey) => isSeen.has(storageKey)),
      );
      assert.ok(gaps <= damaged.length && gaps > 0 === damaged.length > 0, `${gaps} gaps`);
    }),
    { numRuns: 40, examples: [[[3, 49, 11], 1]] },
  );
});

test("a node with many partitions has few leaves in each, and one with few no more than a record may have", () => {
  const cut = (partitions: number, treeLeavesMax: number) => {
    const all = Array.from({ length: partitions }, (_, partition) => partition);
    return leavesPerPartition({ ...OWNERS, partitions, placements: 1, ownedBy: () => all }, { treeLeavesMax });
  };
  assert.deepEqual(
    [cut(1024, 65_536), cut(1024, 100_000), cut(1024, 1), cut(1, 65_536), cut(16, 65_536)],
    [64, 64, 1, 4096, 4096],
  );
});
