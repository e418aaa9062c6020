/**
 * Merkle trees against sums over all stored rows, after any sequence of writes, removals, failed commits, damage,
 * repairs, snapshots and restarts.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import fc from "fast-check";
import { DEFAULT_LIMITS, type Limits } from "../../../src/core/config/limits.js";
import { JobRunner } from "../../../src/core/jobs/runner.js";
import { treeFault } from "../../../src/core/replica/merkle/check.js";
import {
  addRecord,
  areSame,
  leavesPerPartition,
  newSum,
  type Stretch,
  type Sum,
} from "../../../src/core/replica/merkle/leaves.js";
import { ALL_TREES, Merkle } from "../../../src/core/replica/merkle/tree.js";
import type { Owners } from "../../../src/core/replica/readiness.js";
import { ALL_ROWS, encodeRecord, encodeRow, orderedToken, SPACE, TOKEN_BITS } from "../../../src/core/replica/rows.js";
import { readSlice } from "../../../src/core/replica/slice.js";
import { Turn } from "../../../src/core/turn.js";
import { SimClock } from "../../../src/sim/clock.js";
import { SimDisk } from "../../../src/sim/disk.js";
import { SimMeter } from "../../../src/sim/meter.js";
import { SimRandom } from "../../../src/sim/random.js";
import { SimStorage } from "../../../src/sim/storage.js";
import { bytesToMapKey, utf8 } from "../../../src/util/bytes.js";
import { tokenOf } from "../../../src/util/hash.js";

const PARTITIONS = 4;
const COMMIT_MS = 5;
const KEY_MAX = 60;
const LIMITS: Limits = { ...DEFAULT_LIMITS, treeLeavesMax: 32, scanRowsMax: 40, treeNoteIntervalMs: 1000 };

/** Three nodes. n1 owns everything, n3 only every second partition of the second placement. */
const OWNERS: Owners = {
  self: "n1",
  partitions: PARTITIONS,
  placements: 2,
  ownersOf: (placement, partition) => (placement === 0 || partition % 2 === 0 ? ["n1", "n2"] : ["n3", "n1"]),
  ownedBy: (node, placement) =>
    [0, 1, 2, 3].filter((partition) => OWNERS.ownersOf(placement, partition).includes(node)),
  datacenterOf: () => "dc1",
};

function rowOf(key: number): Uint8Array {
  const bytes = utf8(`key ${key}`);
  const token = orderedToken(tokenOf(bytes));
  return encodeRow({ placement: key % 2, token, bucket: "b", key: bytes, sort: new Uint8Array(0) });
}

/** The store and trees of one node, over its restarts. */
class Bench {
  readonly disk = new SimDisk();
  readonly clock = new SimClock();
  readonly meter = new SimMeter();
  starts = 0;
  /** The calls that have reported that the trees are built. */
  readonly built: string[] = [];
  storage!: SimStorage;
  turn!: Turn;
  merkle!: Merkle;
  private endTimers = () => {};

  constructor(
    private readonly limits: Limits = LIMITS,
    private readonly owners: Owners = OWNERS,
  ) {
    this.start();
  }

  /** Starts, and lets some time pass. The trees may not be built by then. */
  start(passMs = 1000): void {
    this.open();
    this.pass(passMs);
  }

  /** Runs only the first turn of a start. */
  open(): void {
    this.starts++;
    const clock = this.clock.nodeClock({});
    this.endTimers = () => clock.stop();
    this.storage = new SimStorage({ clock, disk: this.disk, commitMs: COMMIT_MS });
    const log = { info: () => {}, warn: () => {} };
    const transport = { send: () => {}, onReceive: () => {}, release: () => {} };
    const random = new SimRandom(this.starts);
    this.turn = new Turn({ clock, storage: this.storage, meter: this.meter, log, transport, random, bootId: "1" });
    const jobs = new JobRunner({ ...this.turn.world, limits: this.limits, isBusy: () => false });
    this.merkle = new Merkle(this.turn.world, this.limits, this.owners, jobs);
    this.turn.run(() =>
      this.merkle.build(
        () => this.built.push("start"),
        () => {},
      ),
    );
  }

  pass(forMs: number): void {
    this.clock.runUntil(this.clock.nowMs() + forMs);
  }

  put(key: number, value: string): void {
    const row = rowOf(key);
    this.commit(key, encodeRecord(row, utf8(value)));
  }

  commit(key: number, record: Uint8Array | undefined): void {
    const row = rowOf(key);
    this.turn.run(() => {
      // A damaged row is replaced, because its digest is unknown.
      if (this.isDamaged(key)) this.merkle.replace(row, record, () => {});
      else this.merkle.commit(row, this.storage.latest(row), record, () => {});
    });
  }

  /** Whether the latest record is damaged. A pending write hides the damage. */
  isDamaged(key: number): boolean {
    try {
      this.storage.latest(rowOf(key));
      return false;
    } catch {
      return true;
    }
  }

  damage(key: number): void {
    if (!this.isDamaged(key) && this.storage.durable(rowOf(key)) !== undefined) this.disk.damage(rowOf(key));
  }

  /** Changes or removes a record on the disk without a commit. */
  onDisk(key: number, record: Uint8Array | undefined): void {
    const row = rowOf(key);
    this.disk.write(new Map([[bytesToMapKey(row), { key: row, value: record }]]));
  }

  repair(): void {
    for (let key = 0; key <= KEY_MAX; key++) if (this.isDamaged(key)) this.put(key, "healed");
  }

  recheck(key: number): void {
    const first = this.merkle.leaves.leafOfRow(rowOf(key));
    this.turn.run(() => this.merkle.recheck({ placement: key % 2, first, end: first + 1 }));
  }

  /** Repairs all rows, waits, and checks the trees against them. */
  assertTrue(): void {
    this.repair();
    this.pass(500);
    assert.ok(this.merkle.isBuilt);
    assert.equal(treeFault(this.storage, this.owners, this.merkle), undefined);
  }

  crash(tail: "lost" | "kept"): void {
    this.endTimers();
    this.storage.crash(tail);
  }

  stop(): void {
    this.turn.run(() => this.merkle.stop(() => {}));
    this.pass(100);
    this.crash("kept");
  }

  records(): number {
    return this.disk.keys(ALL_TREES.from, ALL_TREES.to, 1000).length;
  }
}

/** Few keys, so that many events hit the same row. */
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
      tail: fc.constantFrom("lost" as const, "kept" as const),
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
      return bench.pass(LIMITS.treeNoteIntervalMs + 50);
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

test("the trees are the sums of the stored rows after any sequence of events", () => {
  fc.assert(
    fc.property(fc.array(step, { maxLength: 120 }), (steps) => {
      const bench = new Bench();
      for (const deed of steps) take(bench, deed);
      bench.disk.fail(0, "full");
      bench.assertTrue();
    }),
    { numRuns: 150 },
  );
});

/** The number of rows that a start reads. */
function rowsReadAtStart(bench: Bench): number {
  const { scan } = SimStorage.prototype;
  let rows = 0;
  SimStorage.prototype.scan = function (this: SimStorage, ...bounds) {
    const found = scan.apply(this, bounds);
    if (bounds[0][0] === 1) rows += found.length;
    return found;
  };
  bench.start();
  SimStorage.prototype.scan = scan;
  return rows;
}

function filled(rows = 60, limits = LIMITS): Bench {
  const bench = new Bench(limits);
  for (let each = 0; each < rows; each++) bench.put(each, "first");
  bench.pass(50);
  return bench;
}

test("after an orderly stop no row is read again, and the first write to a partition deletes its record", () => {
  const bench = filled();
  bench.stop();
  assert.equal(bench.records(), 8);
  assert.equal(rowsReadAtStart(bench), 0);
  assert.equal(bench.merkle.rows, 60);
  bench.put(7, "second");
  bench.pass(50);
  assert.equal(bench.records(), 7);
  bench.crash("lost");
  const read = rowsReadAtStart(bench);
  assert.ok(read > 0 && read < 30, `${read} rows`);
  bench.assertTrue();
});

test("a write that a crash took back leaves the stored record valid", () => {
  const bench = filled();
  bench.stop();
  bench.start();
  bench.put(7, "never durable");
  bench.crash("lost");
  assert.equal(rowsReadAtStart(bench), 0);
  bench.assertTrue();
});

test("after a time without writes no row is read again, even after a crash", () => {
  const bench = filled();
  bench.crash("lost");
  assert.equal(rowsReadAtStart(bench), 60);
  bench.pass(LIMITS.treeNoteIntervalMs + 100);
  bench.crash("lost");
  assert.equal(rowsReadAtStart(bench), 0);
  bench.assertTrue();
});

test("each tree is stored once in an interval, however fast rows are written", () => {
  const partitions = Array.from({ length: 64 }, (_, partition) => partition);
  const owners: Owners = { ...OWNERS, partitions: 64, ownersOf: () => ["n1", "n2"], ownedBy: () => partitions };
  const bench = new Bench(LIMITS, owners);
  const { storage } = bench;
  const commit = storage.commit.bind(storage);
  let notes = 0;
  storage.commit = (batch, onDone) => {
    notes += batch.filter(({ key, value }) => key[0] === ALL_TREES.from[0] && value !== undefined).length;
    commit(batch, onDone);
  };
  const intervals = 3;
  for (let ms = 0; ms < intervals * LIMITS.treeNoteIntervalMs; ms++) {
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
    const rows = scan.apply(this, bounds);
    for (const { value } of rows) bytes += value.length;
    mostBytes = Math.max(mostBytes, bytes);
    return rows;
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
  const read = rowsReadAtStart(bench);
  assert.ok(read > 0 && read < 30, `${read} rows`);
  bench.assertTrue();
  bench.stop();
  bench.disk.damage(stored as Uint8Array);
  assert.equal(rowsReadAtStart(bench), 60);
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
    bench.pass(LIMITS.treeNoteIntervalMs + 100);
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
  const record = bench.storage.durable(rowOf(8));
  bench.damage(8);
  bench.crash("lost");
  bench.start(0);
  assert.equal(bench.merkle.unreadableLeaves, 1);
  bench.onDisk(8, record);
  bench.pass(LIMITS.treeNoteIntervalMs + 100);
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
    assert.deepEqual(differing, [ours.merkle.leaves.leafOfRow(rowOf(key))]);
    assert.notDeepEqual(ours.merkle.digestWith("n2"), theirs.merkle.digestWith("n2"));
    // n3 owns no partition of the first placement.
    assert.deepEqual(ours.merkle.digestWith("n3"), theirs.merkle.digestWith("n3"));
  }
});

/** The first leaf that equals that of a peer which has only the first of its rows. */
function halfLeaf(bench: Bench): number | undefined {
  const looked = leafSums(bench);
  const sums = looked.map(newSum);
  const first = Uint8Array.of(SPACE.rows, 0);
  for (const row of bench.disk.keys(first, Uint8Array.of(SPACE.rows, 1), 100)) {
    const leaf = bench.merkle.leaves.leafOfRow(row);
    const sum = sums[leaf] as Sum;
    if (areSame(sum, looked[leaf] as Sum)) return leaf;
    addRecord(sum, bench.disk.read(bytesToMapKey(row))?.value as Uint8Array);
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

test("while overlapping stretches are computed again, no leaf ever shows only half of its rows", ({ mock }) => {
  fc.assert(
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

test("once the last damaged row is repaired, no leaf is unknown any more", () => {
  const damaged = fc.uniqueArray(fc.nat(59), { minLength: 1, maxLength: 8 });
  fc.assert(
    fc.property(damaged, fc.boolean(), stretches, fc.nat(8), stretches, (rows, isStart, all, events, later) => {
      const bench = filled(60, { ...LIMITS, scanRowsMax: 3 });
      for (const row of rows) bench.damage(row);
      if (isStart) {
        bench.crash("kept");
        bench.start(0);
      } else recheckAll(bench, all);
      for (let event = 0; event < events; event++) bench.clock.step();
      recheckAll(bench, later);
      bench.pass(50);
      for (const row of rows) {
        bench.put(row, "healed");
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

test("a walk skips unreadable rows, and no readable ones except those between them", () => {
  fc.assert(
    fc.property(fc.uniqueArray(fc.nat(59), { maxLength: 12 }), fc.integer({ min: 1, max: 70 }), (damaged, rowsMax) => {
      const bench = filled();
      const sound = bench.disk.keys(ALL_ROWS.from, ALL_ROWS.to, 100).map((row) => Buffer.from(row).toString("hex"));
      for (const each of damaged) bench.damage(each);
      const seen: string[] = [];
      let gaps = 0;
      for (let from: Uint8Array | undefined = ALL_ROWS.from; from !== undefined; ) {
        const slice = readSlice(bench.storage, from, ALL_ROWS.to, { rowsMax, bytesMax: 500 });
        seen.push(...slice.rows.map(({ key: row }) => Buffer.from(row).toString("hex")));
        if (slice.gapFrom !== undefined) gaps++;
        from = slice.next;
      }
      const lost = new Set(damaged.map((each) => Buffer.from(rowOf(each)).toString("hex")));
      assert.ok(!seen.some((row) => lost.has(row)));
      const places = [...lost].map((row) => sound.indexOf(row));
      const isBetween = (row: string) =>
        Math.min(...places) < sound.indexOf(row) && sound.indexOf(row) < Math.max(...places);
      const isSeen = new Set(seen);
      const missed = sound.filter((row) => !lost.has(row) && !isSeen.has(row));
      assert.ok(missed.every(isBetween) && (lost.size > 2 || missed.length === 0), `${missed.length} rows were missed`);
      assert.deepEqual(
        seen,
        sound.filter((row) => isSeen.has(row)),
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
