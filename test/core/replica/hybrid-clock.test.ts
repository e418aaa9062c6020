import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import type { Durability } from "../../../src/core/config/cluster.js";
import { DEFAULT_LIMITS } from "../../../src/core/config/limits.js";
import type { Stamp } from "../../../src/core/crdt/stamp.js";
import { FORMER_BOUND_US } from "../../../src/core/membership/peer-incarnations.js";
import type { World } from "../../../src/core/ports.js";
import { HybridClock } from "../../../src/core/replica/hybrid-clock.js";
import { Turn } from "../../../src/core/turn.js";
import { type NodeClock, SimClock } from "../../../src/sim/clock.js";
import { type CopyKind, SimDisk } from "../../../src/sim/disk.js";
import { SimMeter } from "../../../src/sim/meter.js";
import { SimRandom } from "../../../src/sim/random.js";
import { SimStorage } from "../../../src/sim/storage.js";
import { SimNetwork } from "../../../src/sim/transport.js";
import { Deadline } from "../../eventually.js";

/** The hybrid clock of one store, over many processes. */
class ClockBench {
  readonly clock = new SimClock();
  readonly disk = new SimDisk();
  /** For each new incarnation after a start, whether it has kept its readiness. */
  readonly renewals: boolean[] = [];
  bootId = 1;
  commitMs = 1;
  private starts = 0;
  private storage: SimStorage | undefined;
  private turn!: Turn;
  nodeClock!: NodeClock;
  hybridClock!: HybridClock;

  constructor(public durability: Durability = "group") {}

  start(offsetMs = 0): this {
    const seed = new SimRandom(`lives ${this.starts++}`);
    this.nodeClock = this.clock.nodeClock({ offsetMs });
    this.storage = new SimStorage({ clock: this.nodeClock, disk: this.disk, commitMs: this.commitMs });
    const log = { info() {}, warn() {} };
    const world: World = {
      clock: this.nodeClock,
      random: seed,
      storage: this.storage,
      meter: new SimMeter(),
      log,
      transport: new SimNetwork(this.clock, seed).port("n1"),
      bootId: `boot ${this.bootId}`,
    };
    this.turn = new Turn(world);
    const host = { onRenewed: (keeps: boolean) => this.renewals.push(keeps), recordsOfIncarnation: () => [] };
    this.hybridClock = this.turn.run(() => new HybridClock(this.turn.world, DEFAULT_LIMITS, this.durability, host));
    return this;
  }

  crash(): this {
    this.nodeClock.stop();
    this.storage?.crash();
    return this;
  }

  /** The operator changes the setting to `durability: group`. */
  learn(): this {
    this.durability = "group";
    return this;
  }

  /** An orderly stop. */
  stop(): this {
    let isStopped = false;
    this.turn.run(() =>
      this.hybridClock.stop(() => {
        isStopped = true;
      }),
    );
    for (const deadline = new Deadline(); !isStopped; deadline.check()) assert.ok(this.clock.step());
    return this.crash();
  }

  settle(): this {
    this.clock.runUntil(this.clock.nowMs() + 10);
    return this;
  }

  /** Gets a stamp, and waits for the disk if necessary. */
  stamp(aboveUs = 0, method: "tick" | "tickOwn" = "tick"): Stamp | undefined {
    let response: { stamp: Stamp | undefined } | undefined;
    this.turn.run(() =>
      this.hybridClock[method](aboveUs, (stamp) => {
        response = { stamp };
      }),
    );
    for (const deadline = new Deadline(); response === undefined; deadline.check()) assert.ok(this.clock.step());
    return response.stamp;
  }

  run(work: () => void): void {
    this.turn.run(work);
  }

  /** Flips one bit of the stored record. */
  damageRecord(): void {
    const [record] = this.storage?.scan(Uint8Array.of(0), Uint8Array.of(1), 1) ?? [];
    assert.ok(record !== undefined);
    const flipped = Uint8Array.from(record.value);
    flipped[20] = (flipped[20] as number) ^ 1;
    this.run(() => this.turn.world.storage.commit([{ key: record.key, value: flipped }], () => {}));
    this.settle();
  }
}

test("stamps always go up while the wall clock jumps within sane bounds, and go back only with a new actor", () => {
  const bench = new ClockBench().start().settle();
  let last: Stamp = { timeUs: 0, actor: bench.hybridClock.actor };
  for (const jumpMs of [0, 5000, -9000, 1, -1, 86_400_000, 0, -86_400_000, 0, -3000]) {
    bench.nodeClock.jump(jumpMs);
    const stamp = bench.stamp();
    assert.ok(stamp !== undefined);
    assert.equal(stamp.timeUs < last.timeUs, jumpMs === -86_400_000, `jump by ${jumpMs} ms`);
    assert.equal(stamp.actor !== last.actor, jumpMs === -86_400_000);
    last = stamp;
  }
});

test("after a wall clock was wrong and is right again, stamps are not ahead, and the store stays ready", () => {
  const bench = new ClockBench().start().settle();
  const { renewals } = bench;
  bench.nodeClock.jump(3_600_000);
  bench.stamp();
  bench.nodeClock.jump(-3_600_000);
  const stamp = bench.stamp();
  assert.ok(stamp !== undefined && stamp.timeUs <= bench.nodeClock.wallMs() * 1000);
  assert.deepEqual(renewals, [true]);
  assert.ok(bench.hybridClock.nowMs() <= bench.nodeClock.wallMs());
});

test("the stamps of a node are sane, however often it is restarted", () => {
  for (const end of ["crash", "stop"] as const) {
    const bench = new ClockBench().start().settle();
    for (let round = 0; round < 30; round++) {
      bench[end]().start().settle();
      const stamp = bench.stamp();
      assert.ok(stamp !== undefined && stamp.timeUs < bench.hybridClock.latestSaneUs() - 2_000_000, `round ${round}`);
    }
  }
});

test("a full disk at the start does not end an incarnation", () => {
  const bench = new ClockBench().start().settle();
  const { actor, boundUs } = bench.hybridClock;
  bench.crash().disk.fail(1, "full");
  bench.start().settle();
  bench.run(() => bench.hybridClock.observeRemembered(boundUs, false));
  assert.equal(bench.hybridClock.actor, actor);
});

for (const end of ["kill", "stop"] as const) {
  test(`after a start on a full disk a ${end} is recognized`, () => {
    const bench = new ClockBench("os").start().settle();
    const { actor } = bench.hybridClock;
    bench.stop().disk.fail(1, "full");
    bench.start().settle();
    if (end === "stop") bench.run(() => bench.hybridClock.stop(() => {}));
    bench.clock.runUntil(bench.clock.nowMs() + 2 * DEFAULT_LIMITS.syncRetryMs);
    bench.crash().bootId++;
    bench.start().settle();
    assert.equal(bench.hybridClock.actor !== actor, end === "kill");
  });
}

test("a store with a damaged record begins a new incarnation", () => {
  const bench = new ClockBench().start().settle();
  const { actor } = bench.hybridClock;
  bench.damageRecord();
  bench.crash().start().settle();
  assert.notEqual(bench.hybridClock.actor, actor);
});

test("no stamp is used twice, over any history of crashes, clock jumps and stamps", async () => {
  const step = fc.oneof(
    fc.record({ kind: fc.constant("stamp" as const), aboveMs: fc.integer({ min: 0, max: 9000 }) }),
    fc.record({ kind: fc.constant("crash" as const), offsetMs: fc.integer({ min: -100_000, max: 100_000 }) }),
    fc.record({ kind: fc.constant("pass" as const), ms: fc.integer({ min: 0, max: 20_000 }) }),
  );
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 30 }), (steps) => {
      const bench = new ClockBench().start();
      const last = new Map<bigint, number>();
      for (const each of steps) {
        if (each.kind === "crash") bench.crash().start(each.offsetMs);
        if (each.kind === "pass") bench.clock.runUntil(bench.clock.nowMs() + each.ms);
        if (each.kind !== "stamp") continue;
        const stamp = bench.stamp(Math.floor(bench.nodeClock.wallMs() + each.aboveMs) * 1000);
        assert.ok(stamp !== undefined && stamp.timeUs > (last.get(stamp.actor) ?? 0), `${stamp?.timeUs} again`);
        last.set(stamp.actor, stamp.timeUs);
      }
    }),
    { numRuns: 300 },
  );
});

const RENEWALS: readonly (readonly [
  name: string,
  durability: Durability,
  end: (bench: ClockBench) => void,
  renewed: boolean,
])[] = [
  ["kill -9", "group", (bench) => bench.crash(), false],
  ["kill -9, durability os", "os", (bench) => bench.crash(), false],
  ["orderly stop and reboot, durability os", "os", (bench) => bench.stop().bootId++, false],
  ["power loss, durability group", "group", (bench) => bench.crash().bootId++, false],
  ["power loss, durability os", "os", (bench) => bench.crash().bootId++, true],
  ["power loss, durability os, and group from then on", "os", (bench) => bench.crash().learn().bootId++, true],
  ["a new disk", "group", (bench) => wipe(bench), true],
  ["an orderly stop and a copy of the files as they are", "group", (bench) => putBack(bench.stop(), "files"), true],
  ["a snapshot of the volume as it is", "group", (bench) => putBack(bench.stop(), "snapshot"), false],
];

function putBack({ disk }: ClockBench, as: CopyKind): void {
  disk.copy();
  disk.restore(as);
}

function wipe(bench: ClockBench): void {
  bench.crash().disk.wipe();
}

for (const [name, durability, end, renewed] of RENEWALS) {
  test(`after ${name} the actor is ${renewed ? "another" : "the same"}`, () => {
    const bench = new ClockBench(durability).start().settle();
    const { actor } = bench.hybridClock;
    end(bench);
    bench.start().settle();
    assert.equal(bench.hybridClock.actor !== actor, renewed);
  });
}

test("a store begins a new incarnation if a peer remembers more of it than it does itself", () => {
  const bench = new ClockBench().start().settle();
  const { actor, boundUs } = bench.hybridClock;
  bench.run(() => bench.hybridClock.observeRemembered(boundUs, false));
  assert.equal(bench.hybridClock.actor, actor);
  bench.run(() => bench.hybridClock.observeRemembered(boundUs + 1, false));
  assert.notEqual(bench.hybridClock.actor, actor);
  assert.equal(bench.renewals.length, 1);
  assert.equal(bench.stamp()?.actor, bench.hybridClock.actor);
});

test("a bound that a peer remembers from before this process counts, though the present bound is higher by now", () => {
  const bench = new ClockBench().start().settle();
  const { actor, boundUs } = bench.hybridClock;
  bench.crash().start().settle();
  assert.equal(bench.hybridClock.foundBoundUs, boundUs);
  bench.run(() => bench.hybridClock.observeRemembered(boundUs, true));
  assert.equal(bench.hybridClock.actor, actor);
  bench.run(() => bench.hybridClock.tick(boundUs, () => {}));
  bench.settle();
  assert.ok(bench.hybridClock.boundUs > boundUs + 1);
  bench.run(() => bench.hybridClock.observeRemembered(boundUs + 1, false));
  assert.equal(bench.hybridClock.actor, actor);
  bench.run(() => bench.hybridClock.observeRemembered(boundUs + 1, true));
  assert.notEqual(bench.hybridClock.actor, actor);
});

test("a store begins a new incarnation if a peer knows a later one, whenever the peer says so", () => {
  for (const isFirst of [true, false]) {
    const bench = new ClockBench().start().settle();
    bench.crash().start().settle();
    const { actor } = bench.hybridClock;
    bench.run(() => bench.hybridClock.observeRemembered(FORMER_BOUND_US, isFirst));
    assert.notEqual(bench.hybridClock.actor, actor);
  }
});

test("an unknown stamp of the store's own actor begins a new incarnation; a peer's stamp only raises the clock", () => {
  const bench = new ClockBench().start().settle();
  const { actor, boundUs } = bench.hybridClock;
  const timeUs = boundUs - 1;
  bench.run(() => bench.hybridClock.observe({ timeUs, actor: actor + 1n }));
  assert.equal(bench.hybridClock.actor, actor);
  assert.ok((bench.stamp()?.timeUs ?? 0) > timeUs);
  bench.clock.runUntil(bench.clock.nowMs() + 60_000);
  bench.run(() => bench.hybridClock.observe({ timeUs: bench.hybridClock.boundUs, actor }));
  assert.equal(bench.hybridClock.actor, actor);
  bench.run(() => bench.hybridClock.observe({ timeUs: bench.hybridClock.boundUs + 1, actor }));
  assert.notEqual(bench.hybridClock.actor, actor);
});

test("an unknown stamp of the own actor is noticed though a peer's stamp is higher", () => {
  const bench = new ClockBench().start().settle();
  const { actor, boundUs } = bench.hybridClock;
  bench.run(() => bench.hybridClock.observe({ timeUs: boundUs + 500_000, actor: actor + 1n }));
  bench.run(() => bench.hybridClock.observe({ timeUs: boundUs + 400_000, actor }));
  assert.notEqual(bench.hybridClock.actor, actor);
  assert.ok((bench.stamp()?.timeUs ?? 0) > boundUs + 500_000, "the clock does not go back");
});

test("an insane stamp does not raise the clock, and its key stays writable above it", () => {
  const bench = new ClockBench().start().settle();
  const insaneUs = bench.hybridClock.latestSaneUs() + 1_000_000;
  bench.run(() => bench.hybridClock.observe({ timeUs: insaneUs, actor: 7n }));
  const ordinary = bench.stamp();
  assert.ok(ordinary !== undefined && ordinary.timeUs < insaneUs);
  const above = [bench.stamp(insaneUs), bench.stamp(insaneUs), bench.stamp(insaneUs)].map(
    (stamp) => stamp?.timeUs ?? 0,
  );
  assert.ok((above[0] as number) > insaneUs && (above[1] as number) > (above[0] as number));
  assert.ok((bench.stamp()?.timeUs ?? 0) < insaneUs);
});

test("a new incarnation has another actor for stamps above an insane one too", () => {
  const bench = new ClockBench().start().settle();
  const insaneUs = bench.hybridClock.latestSaneUs() + 1_000_000;
  const before = bench.stamp(insaneUs);
  bench.run(() => bench.hybridClock.renewKeepingReadiness("for this test"));
  const after = bench.stamp(insaneUs);
  assert.ok(before !== undefined && after !== undefined);
  assert.notEqual(after.actor, before.actor);
  assert.ok(![before.actor, after.actor].includes(bench.hybridClock.actor));
});

test("if the disk cannot store the bound there is no stamp, and the next one works again", () => {
  const bench = new ClockBench();
  bench.disk.fail(1, "full");
  bench.start();
  assert.equal(bench.stamp(), undefined);
  assert.notEqual(bench.stamp(), undefined);
});

test("a stamp comes although the time has passed each bound before the disk has stored it", () => {
  const bench = new ClockBench();
  bench.commitMs = DEFAULT_LIMITS.clockSkewMsMax;
  bench.start();
  let isStamped = false;
  bench.clock.after(10 * bench.commitMs, () => assert.ok(isStamped));
  // The spare actor would hide a wait that never ends.
  isStamped = bench.stamp(0, "tickOwn") !== undefined;
  assert.ok(isStamped);
});
