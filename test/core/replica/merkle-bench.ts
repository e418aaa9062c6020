/** The Merkle trees of one node on a simulated disk. */
import assert from "node:assert/strict";
import { DEFAULT_LIMITS, type Limits } from "../../../src/core/config/limits.js";
import { JobRunner } from "../../../src/core/jobs/runner.js";
import { treeFault } from "../../../src/core/replica/merkle/check.js";
import { Merkle } from "../../../src/core/replica/merkle/tree.js";
import { ALL_TREES } from "../../../src/core/replica/merkle/tree-record.js";
import type { Ownership } from "../../../src/core/replica/readiness.js";
import { encodeRecord, encodeStorageKey, orderedToken } from "../../../src/core/replica/storage-keys.js";
import { Turn } from "../../../src/core/turn.js";
import { SimClock } from "../../../src/sim/clock.js";
import { SimDisk, type Tail } from "../../../src/sim/disk.js";
import { SimMeter } from "../../../src/sim/meter.js";
import { SimRandom } from "../../../src/sim/random.js";
import { SimStorage } from "../../../src/sim/storage.js";
import { bytesToMapKey, utf8 } from "../../../src/util/bytes.js";
import { tokenOf } from "../../../src/util/hash.js";

const PARTITIONS = 4;
const COMMIT_MS = 5;
export const KEY_MAX = 60;
export const LIMITS: Limits = { ...DEFAULT_LIMITS, treeLeavesMax: 32, scanRowsMax: 40, treeSaveIntervalMs: 1000 };

/** Three nodes. n1 owns everything, n3 only every second partition of the second placement. */
export const OWNERS: Ownership = {
  self: "n1",
  partitions: PARTITIONS,
  placements: 2,
  replicasOf: (placement, partition) => (placement === 0 || partition % 2 === 0 ? ["n1", "n2"] : ["n3", "n1"]),
  ownedBy: (node, placement) =>
    [0, 1, 2, 3].filter((partition) => OWNERS.replicasOf(placement, partition).includes(node)),
  datacenterOf: () => "dc1",
};

export function storageKeyOf(key: number): Uint8Array {
  const bytes = utf8(`key ${key}`);
  const token = orderedToken(tokenOf(bytes));
  return encodeStorageKey({ placement: key % 2, token, bucket: "b", key: bytes, sort: new Uint8Array(0) });
}

/** The store and trees of one node, over its restarts. */
export class Bench {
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
    public limits: Limits = LIMITS,
    private readonly owners: Ownership = OWNERS,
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
    const transport = {
      send: () => {},
      onReceive: () => {},
      onReconnected: () => {},
      release: () => {},
      isConnected: () => false,
      versionOf: () => undefined,
    };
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
    const storageKey = storageKeyOf(key);
    this.commit(key, encodeRecord(storageKey, utf8(value)));
  }

  commit(key: number, record: Uint8Array | undefined): void {
    const storageKey = storageKeyOf(key);
    this.turn.run(() => {
      // A damaged record is replaced, because its digest is unknown.
      if (this.isDamaged(key)) this.merkle.replace(storageKey, record, () => {});
      else this.merkle.commit(storageKey, this.storage.latest(storageKey), record, () => {});
    });
  }

  /** Whether the latest record is damaged. A pending write hides the damage. */
  isDamaged(key: number): boolean {
    try {
      this.storage.latest(storageKeyOf(key));
      return false;
    } catch {
      return true;
    }
  }

  damage(key: number): void {
    if (!this.isDamaged(key) && this.disk.peek(storageKeyOf(key)) !== undefined) this.disk.damage(storageKeyOf(key));
  }

  /** Changes or removes a record on the disk without a commit. */
  onDisk(key: number, record: Uint8Array | undefined): void {
    const storageKey = storageKeyOf(key);
    this.disk.write(new Map([[bytesToMapKey(storageKey), { key: storageKey, value: record }]]));
  }

  repair(): void {
    for (let key = 0; key <= KEY_MAX; key++) if (this.isDamaged(key)) this.put(key, "healed");
  }

  recheck(key: number): void {
    const first = this.merkle.leaves.leafOfStorageKey(storageKeyOf(key));
    this.turn.run(() => this.merkle.recheck({ placement: key % 2, first, end: first + 1 }));
  }

  /** Repairs all records, waits, and checks the trees against them. */
  assertTrue(): void {
    this.repair();
    this.pass(500);
    assert.ok(this.merkle.isBuilt);
    assert.equal(treeFault(this.storage, this.owners, this.merkle), undefined);
  }

  crash(tail: Tail): void {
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

/** The number of records that a start reads. */
export function recordsReadAtStart(bench: Bench): number {
  const { scan } = SimStorage.prototype;
  let records = 0;
  SimStorage.prototype.scan = function (this: SimStorage, ...bounds) {
    const found = scan.apply(this, bounds);
    if (bounds[0][0] === 1) records += found.length;
    return found;
  };
  bench.start();
  SimStorage.prototype.scan = scan;
  return records;
}

export function filled(records = 60, limits = LIMITS): Bench {
  const bench = new Bench(limits);
  for (let each = 0; each < records; each++) bench.put(each, "first");
  bench.pass(50);
  return bench;
}
