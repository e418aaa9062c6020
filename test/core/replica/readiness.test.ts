import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_LIMITS } from "../../../src/core/config/limits.js";
import type { World } from "../../../src/core/ports.js";
import { type ChangingOwnership, Readiness } from "../../../src/core/replica/readiness.js";
import { firstTopology } from "../../../src/core/ring/topology.js";
import { Turn } from "../../../src/core/turn.js";
import { SimClock } from "../../../src/sim/clock.js";
import { SimDisk } from "../../../src/sim/disk.js";
import { SimMeter } from "../../../src/sim/meter.js";
import { SimRandom } from "../../../src/sim/random.js";
import { SimStorage } from "../../../src/sim/storage.js";
import { SimNetwork } from "../../../src/sim/transport.js";

/** The readiness of the first of `owners` (`a1 a2 b1`: the letter is the datacenter) in one partition. */
class Bench {
  readonly clock = new SimClock();
  readonly disk = new SimDisk();
  /** For each partition that became ready: how many of its owners had an empty disk. */
  readonly readyWith: string[] = [];
  readonly emptyDisk = {
    isEmpty: true,
    onReady: (_placement: number, _partition: number, owners: number, empty: number) => {
      this.readyWith.push(`${empty} of ${owners}`);
    },
    onConfirmedNew: () => {},
    onReadyDurably: () => {},
    record: () => [],
  };
  actor = 1n;
  readiness!: Readiness;
  private turn!: Turn;
  private storage: SimStorage | undefined;

  constructor(private readonly names: string) {
    this.open();
  }

  open(): void {
    this.storage?.crash();
    const random = new SimRandom("booth");
    this.storage = new SimStorage({ clock: this.clock, disk: this.disk, commitMs: 1 });
    const transport = new SimNetwork(this.clock, random).port("a1");
    const log = { info() {}, warn() {} };
    const world: World = {
      clock: this.clock,
      random,
      transport,
      storage: this.storage,
      meter: new SimMeter(),
      log,
      bootId: "",
    };
    this.turn = new Turn(world);
    const names = this.names.split(" ");
    const owners: ChangingOwnership = {
      self: names[0] as string,
      partitions: 1,
      placements: 1,
      topology: firstTopology({
        version: 1,
        digest: "",
        partitions: 1,
        members: [],
        placements: [],
        owners: [[names]],
      }),
      replicasOf: () => names,
      readReplicasOf: () => names,
      isMoving: () => false,
      ownedBy: () => [0],
      datacenterOf: (node) => node[0] as string,
    };
    this.readiness = this.turn.run(
      () =>
        new Readiness(
          this.turn.world,
          DEFAULT_LIMITS,
          owners,
          { actor: () => this.actor, onChanged() {}, onUnvouched() {} },
          this.emptyDisk,
        ),
    );
  }

  /**
   * `a2`: synced with a ready owner; `a2?`: with one that is not ready; `a2??`: with one that also had an empty disk.
   */
  sync(peers: string): boolean {
    this.turn.run(() => {
      for (const peer of peers.split(" ").filter((each) => each !== "")) {
        this.readiness.markSynced(0, 0, peer.replaceAll("?", ""), !peer.endsWith("?"), peer.endsWith("??"));
      }
    });
    this.clock.runUntil(this.clock.nowMs() + 10);
    return this.readiness.isReady(0, 0);
  }

  /** Flips one bit of the stored record. */
  damageRecord(): void {
    const [record] = this.storage?.scan(Uint8Array.of(0), Uint8Array.of(1), 1) ?? [];
    assert.ok(record !== undefined);
    const flipped = Uint8Array.from(record.value);
    flipped[flipped.length - 1] = (flipped[flipped.length - 1] as number) ^ 1;
    this.run(() => this.turn.world.storage.commit([{ key: record.key, value: flipped }], () => {}));
  }

  run(work: () => void, forMs = 10): void {
    this.turn.run(work);
    this.clock.runUntil(this.clock.nowMs() + forMs);
  }
}

/** A partition becomes ready after syncs with N-W+1 ready owners, or with all others. */
const TABLE: readonly (readonly [owners: string, synced: string, readiness: boolean])[] = [
  ["a1", "", true],
  ["a1 a2", "", false],
  ["a1 a2", "a2", true],
  ["a1 a2", "a2?", true],
  ["a1 a2 a3", "a2", false],
  ["a1 a2 a3", "a2 a3", true],
  ["a1 a2 a3", "a2? a3", true],
  ["a1 a2 a3", "a2? a3?", true],
  ["a1 a2 a3 a4 a5", "a2 a3", false],
  ["a1 a2 a3 a4 a5", "a2 a3 a4", true],
  ["a1 a2 a3 a4 a5", "a2? a4 a5", false],
  ["a1 a2 a3 a4 a5", "a2? a3 a4 a5", true],
  ["a1 a2 a3 a4 a5", "a2? a3? a4? a5?", true],
  ["a1 a2 a3 b1 b2 b3", "a2 b1 b2", false],
  ["a1 a2 a3 b1 b2 b3", "a2 a3 b1", true],
];

for (const [owners, synced, readiness] of TABLE) {
  test(`the first of [${owners}], synced with [${synced}], ${readiness ? "is ready" : "is rebuilding"}`, () => {
    assert.equal(new Bench(owners).sync(synced), readiness);
  });
}

for (const [owners, synced, empty] of [
  ["a1", "", "1 of 1"],
  ["a1 a2 a3", "a2 a3", "1 of 3"],
  ["a1 a2 a3", "a2 a3??", "2 of 3"],
  ["a1 a2 a3", "a2?? a3??", "3 of 3"],
  ["a1 a2 a3", "a2? a3??", "2 of 3"],
  ["a1 a2 a3", "a2?? a2 a3", "1 of 3"],
  ["a1 a2 a3 a4 a5", "a2?? a3 a4 a5", "1 of 5"],
] as const) {
  test(`the first of [${owners}], synced with [${synced}], reports that ${empty} had an empty disk`, () => {
    const bench = new Bench(owners);
    bench.sync(synced);
    assert.deepEqual(bench.readyWith, [empty]);
  });
}

test("a partition is ready once that is durable, also after a crash, and until the actor changes", () => {
  const bench = new Bench("a1 a2 a3");
  assert.equal(bench.readiness.rebuilding, 1);
  bench.sync("a2 a3");
  assert.equal(bench.readiness.rebuilding, 0);
  bench.open();
  assert.ok(bench.readiness.isReady(0, 0));
  bench.actor = 2n;
  bench.open();
  assert.ok(!bench.readiness.isReady(0, 0));
});

test("a new incarnation that may have lost data is not ready from the start", () => {
  const bench = new Bench("a1 a2 a3");
  bench.sync("a2 a3");
  bench.run(() => {
    bench.actor = 2n;
    bench.readiness.reset();
    assert.ok(!bench.readiness.isReady(0, 0));
  });
  assert.ok(!bench.readiness.isReady(0, 0));
  assert.ok(bench.sync("a2 a3"));
});

test("every partition is ready when the operator says that the cluster is new", () => {
  const bench = new Bench("a1 a2 a3");
  bench.run(() => bench.readiness.makeAllReady());
  assert.ok(bench.readiness.isReady(0, 0));
});

for (const owners of ["a1", "a1 a2 a3"]) {
  test(`the first of [${owners}] is not ready while its disk is full`, () => {
    const bench = new Bench(owners);
    bench.disk.fail(5, "full");
    assert.ok(!bench.sync("a2 a3"));
    bench.clock.runUntil(bench.clock.nowMs() + 1000);
    assert.ok(bench.readiness.isReady(0, 0));
  });
}

for (const [state, forMs] of [
  ["waits for its turn", undefined],
  ["is on its way", 0],
  ["is tried again", 10],
] as const) {
  test(`a record that ${state} when the node stops is not tried again, so that the store can be closed`, () => {
    const bench = new Bench("a1 a2 a3");
    if (forMs !== undefined) bench.disk.fail(5, "full");
    bench.run(() => {
      for (const peer of ["a2", "a3"]) bench.readiness.markSynced(0, 0, peer, true);
      if (forMs === undefined) bench.readiness.stop();
    }, forMs);
    bench.run(() => bench.readiness.stop());
    assert.ok(!bench.clock.step());
    assert.ok(!bench.readiness.isReady(0, 0));
  });
}

test("a new incarnation that has lost nothing stays ready, also after a crash", () => {
  const bench = new Bench("a1 a2 a3");
  bench.sync("a2 a3");
  bench.run(() => {
    bench.actor = 2n;
    bench.readiness.carryOver();
  });
  assert.ok(bench.readiness.isReady(0, 0));
  bench.open();
  assert.ok(bench.readiness.isReady(0, 0));
});

test("with a damaged record no partition is ready", () => {
  const bench = new Bench("a1 a2 a3");
  bench.sync("a2 a3");
  bench.damageRecord();
  bench.open();
  assert.ok(!bench.readiness.isReady(0, 0));
});
