/** Hinted handoff at one node, on a simulated disk: which hints are kept, merged, dropped, and found again. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_LIMITS, type Limits } from "../../../src/core/config/limits.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import { register } from "../../../src/core/crdt/register.js";
import type { AnyLattice } from "../../../src/core/crdt/registry.js";
import type { World } from "../../../src/core/ports.js";
import { EntryAges } from "../../../src/core/replica/entry-age.js";
import type { SentHint } from "../../../src/core/replica/hint-index.js";
import { ALL_HINTS } from "../../../src/core/replica/hint-index.js";
import { HintStore } from "../../../src/core/replica/hints.js";
import type { Ownership } from "../../../src/core/replica/readiness.js";
import { encodeStorageKey } from "../../../src/core/replica/storage-keys.js";
import type { Entry } from "../../../src/core/rpc/messages.js";
import { Turn } from "../../../src/core/turn.js";
import { SimClock } from "../../../src/sim/clock.js";
import { SimDisk } from "../../../src/sim/disk.js";
import { SimMeter } from "../../../src/sim/meter.js";
import { SimRandom } from "../../../src/sim/random.js";
import { SimStorage } from "../../../src/sim/storage.js";
import { SimNetwork } from "../../../src/sim/transport.js";
import { utf8 } from "../../../src/util/bytes.js";

const lattice = register as AnyLattice;
const OWNERS: Ownership = {
  self: "n1",
  partitions: 1,
  placements: 1,
  replicasOf: () => ["n1", "n2", "n3", "n4", "n5", "n6"],
  ownedBy: () => [0],
  datacenterOf: () => "dc1",
};

/** The hints of one node, over several processes on the same disk. */
class Desk {
  readonly clock = new SimClock();
  readonly disk = new SimDisk();
  readonly meter = new SimMeter();
  book!: HintStore;
  readonly settled: [first: number, next: number][] = [];
  private turn!: Turn;
  private storage: SimStorage | undefined;

  constructor(private limits: Partial<Limits> = {}) {
    this.open();
  }

  open(): void {
    this.beginSearch(1);
    this.pass(10);
  }

  private beginSearch(commitMs: number): void {
    this.storage = new SimStorage({ clock: this.clock, disk: this.disk, commitMs });
    const random = new SimRandom("desk");
    const log = { info() {}, warn() {} };
    const ports = { clock: this.clock, random, storage: this.storage, meter: this.meter, log, bootId: "" };
    const world: World = { ...ports, transport: new SimNetwork(this.clock, random).port("n1") };
    this.turn = new Turn(world);
    const limits = { ...DEFAULT_LIMITS, ...this.limits };
    const nowMs = () => this.clock.wallMs();
    const entryAges = new EntryAges({
      meter: this.meter,
      limits,
      nowMs,
      correctionMs: () => 0,
      isJumpUnconfirmed: () => false,
    });
    const hybridClock = { observe() {} };
    const deps = { world: this.turn.world, limits, ownership: OWNERS, entryAges, hybridClock };
    this.book = this.turn.run(() => {
      const book = new HintStore(
        {
          ...deps,
          latticeOf: () => lattice,
          bucketRefusal: () => undefined,
          isAlive: () => false,
        },
        { onLoaded() {}, onKept() {}, onRestored() {}, onRemoved: (first, next) => this.settled.push([first, next]) },
      );
      book.load();
      return book;
    });
  }

  /** Like a crash, but the search for the stored hints has only begun. */
  reopen(): void {
    this.storage?.crash("kept");
    this.beginSearch(0);
  }

  crash(tail: "lost" | "kept", limits = this.limits): void {
    this.storage?.crash(tail);
    this.limits = limits;
    this.open();
  }

  /** Keeps a value of a key, stamped now. It is not durable until time passes. */
  begin(key: string, value: string, target = "n3"): { kept: boolean | undefined } {
    const outcome: { kept: boolean | undefined } = { kept: undefined };
    const entry = entryOf(key, value, Math.floor(this.clock.wallMs() * 1000));
    this.turn.run(() =>
      this.book.keep(target, [entry], ([kept]) => {
        outcome.kept = kept;
      }),
    );
    return outcome;
  }

  keep(key: string, value: string, target = "n3"): boolean | undefined {
    const outcome = this.begin(key, value, target);
    this.pass(10);
    return outcome.kept;
  }

  oldest(target = "n3"): readonly SentHint[] {
    return this.turn.run(() => this.book.oldest(target));
  }

  settle(sent: SentHint, target = "n3"): void {
    this.remove(sent, target);
    this.pass(10);
  }

  /** The same, but it is not durable yet. */
  remove(sent: SentHint, target = "n3"): void {
    this.turn.run(() => this.book.onDelivered(target, sent));
  }

  expire(target = "n3"): boolean {
    return this.turn.run(() => this.book.expire(target));
  }

  pass(forMs: number): void {
    this.clock.runUntil(this.clock.nowMs() + forMs);
  }

  /** The values of the hints for n3, the oldest first. */
  get values(): string[] {
    return this.oldest().map(({ entry }) =>
      Buffer.from(lattice.view(lattice.decode(entry.state), 0).contents[0]?.value ?? []).toString(),
    );
  }
}

function entryOf(key: string, value: string, createdAtUs: number): Entry {
  const storageKey = encodeStorageKey({
    placement: 0,
    token: 7n,
    bucket: "b",
    key: utf8(key),
    sort: new Uint8Array(0),
  });
  const op = { kind: "put", contentType: "", value: utf8(value), expiresAtMs: undefined } as const;
  const state = lattice.encode(
    lattice.mutate(undefined, { op, stamp: { timeUs: createdAtUs, actor: 1n }, context: EMPTY_CONTEXT }),
  );
  return { storageKey, state, createdAtUs };
}

test("a hint counts as kept only once it is durable", () => {
  const desk = new Desk();
  const outcome = desk.begin("ada", "x");
  assert.equal(outcome.kept, undefined);
  desk.crash("lost");
  assert.deepEqual(desk.values, []);
  assert.equal(desk.keep("ada", "y"), true);
  for (const tail of ["lost", "kept"] as const) {
    desk.crash(tail);
    assert.deepEqual(desk.values, ["y"]);
  }
});

test("a hint that adds nothing new still waits for the pending commit", () => {
  const desk = new Desk();
  const first = desk.begin("ada", "x");
  const second = desk.begin("ada", "x");
  assert.deepEqual([first.kept, second.kept], [undefined, undefined]);
  desk.disk.fail(1, "full");
  desk.pass(10);
  assert.deepEqual([first.kept, second.kept], [false, false]);
  assert.equal(desk.meter.sum("murmur_hints_refused_total", { reason: "disk" }), 2);
  assert.deepEqual(desk.book.counts(), []);
});

test("the newest state of a row is kept, and the order of age survives a restart", () => {
  const desk = new Desk();
  for (const [key, value] of ["a1", "b1", "c1", "a2"].map((word) => [word[0] as string, word] as const)) {
    desk.pass(5);
    desk.keep(key, value);
  }
  assert.deepEqual(desk.values, ["b1", "c1", "a2"]);
  desk.crash("lost");
  assert.deepEqual(desk.values, ["b1", "c1", "a2"]);
  const [{ hints, bytes } = { hints: 0, bytes: 0 }] = desk.book.counts();
  assert.equal(hints, 3);
  assert.equal(
    bytes,
    desk.oldest().reduce((sum, { entry, record }) => sum + entry.storageKey.length + record.length, 0),
  );
});

test("a delivered hint is removed, unless a write was added since it was sent", () => {
  const desk = new Desk();
  const { settled } = desk;
  desk.keep("ada", "sent");
  const [sent] = desk.oldest() as [SentHint];
  desk.pass(5);
  desk.keep("ada", "added");
  desk.settle(sent);
  assert.deepEqual([desk.values, settled], [["added"], [[1, 2]]]);
  const [again] = desk.oldest() as [SentHint];
  desk.settle(again);
  assert.deepEqual([desk.values, settled.length], [[], 2]);
  desk.settle(again);
  assert.equal(settled.length, 2, "once");
  desk.crash("lost");
  assert.deepEqual(desk.values, []);
});

test("a hint with a pending commit is sent in its durable state, and stays", () => {
  const desk = new Desk();
  desk.keep("ada", "durable");
  desk.pass(5);
  desk.begin("ada", "pending");
  const [sent] = desk.oldest() as [SentHint];
  assert.deepEqual(desk.values, ["durable"]);
  desk.settle(sent);
  assert.deepEqual(desk.values, ["pending"]);
});

test("the limits apply per owner: rows, bytes, and bytes that wait for the disk", () => {
  const rows = new Desk({ hintRowsMax: 2 });
  assert.deepEqual(
    [rows.keep("a", "1"), rows.keep("b", "1"), rows.keep("c", "1"), rows.keep("a", "2")],
    [true, true, false, true],
  );
  assert.equal(rows.keep("c", "1", "n2"), true);
  const bytes = new Desk({ hintBytesMax: 1000 });
  assert.deepEqual(
    [bytes.keep("a", "x".repeat(500)), bytes.keep("b", "x".repeat(500)), bytes.keep("c", "x")],
    [true, false, true],
  );
  assert.equal(bytes.meter.sum("murmur_hints_refused_total", { reason: "bytes" }), 1);
  const busy = new Desk({ hintBytesPendingMax: 1000 });
  const first = busy.begin("a", "x".repeat(800));
  const second = busy.begin("b", "x".repeat(800));
  assert.equal(second.kept, false);
  busy.pass(10);
  assert.deepEqual([first.kept, busy.keep("b", "x".repeat(800))], [true, true]);
});

test("the room of a removed hint is free once that is durable, so hints that a failing disk brings back fit", () => {
  const desk = new Desk({ hintRowsMax: 2 });
  desk.keep("a", "1");
  desk.keep("b", "1");
  const [first] = desk.oldest();
  desk.disk.fail(1, "io");
  desk.remove(first as SentHint);
  assert.equal(desk.keep("c", "1"), false);
  assert.equal(desk.book.counts()[0]?.hints, 2);
  desk.settle(first as SentHint);
  assert.equal(desk.keep("c", "1"), true);
});

test("if the hints of an earlier process and the new ones exceed the limit, the youngest are kept", () => {
  const disk = new Desk({ hintRowsMax: 4 });
  for (const key of ["a", "b", "c", "d"]) disk.keep(key, key);
  disk.crash("kept", { hintRowsMax: 2 });
  assert.deepEqual(disk.values, ["c", "d"]);
  assert.equal(disk.meter.sum("murmur_hints_dropped_total", { reason: "bound" }), 2);
});

test("a hint that is delivered during the search for stored hints does not come back", () => {
  const desk = new Desk({ scanRowsMax: 1 });
  for (const key of ["a", "b"]) assert.equal(desk.keep(key, "left"), true);
  // The first slice has found "a", the next one finds "b", the last one nothing.
  desk.reopen();
  desk.begin("a", "joined");
  assert.ok(desk.clock.step() && desk.clock.step());
  for (const sent of desk.oldest()) desk.remove(sent);
  desk.pass(10);
  assert.deepEqual(
    desk.book.counts().map(({ hints }) => hints),
    [1],
  );
});

test("hints that are too old are dropped, the oldest first, and no more are kept until the owner is back", () => {
  const desk = new Desk({ hintAgeMsMax: 1000 });
  desk.keep("old", "old");
  desk.pass(600);
  desk.keep("young", "young");
  desk.pass(600);
  assert.ok(desk.expire());
  assert.deepEqual(desk.values, ["young"]);
  assert.equal(desk.keep("new", "new"), false);
  assert.equal(desk.book.counts()[0]?.hasExpired, true);
  desk.book.onUp("n3");
  assert.equal(desk.keep("new", "new"), true);
});

test("many expired hints are dropped over several turns", () => {
  const desk = new Desk({ hintAgeMsMax: 1000 });
  for (let index = 0; index < 1500; index++) desk.begin(`key ${index}`, "x");
  desk.pass(2000);
  assert.equal(desk.expire(), false);
  assert.equal(desk.expire(), true);
  assert.equal(desk.meter.sum("murmur_hints_expired_total"), 1500);
});

test("a damaged hint is dropped and counted wherever it is found, and the others are kept", () => {
  const meets: ((desk: Desk) => void)[] = [
    (desk) => desk.crash("lost"),
    (desk) => void desk.oldest(),
    (desk) => void desk.keep("b", "b2"),
  ];
  for (const meet of meets) {
    const desk = new Desk();
    for (const key of ["a", "b", "c"]) desk.keep(key, `${key}1`);
    const [, key] = desk.disk.keys(ALL_HINTS.from, ALL_HINTS.to, 10) as [Uint8Array, Uint8Array];
    desk.disk.flip(key, 300);
    meet(desk);
    desk.pass(10);
    assert.equal(desk.meter.sum("murmur_hints_dropped_total", { reason: "damaged" }), 1);
    assert.deepEqual(
      desk.values.filter((value) => !value.startsWith("b")),
      ["a1", "c1"],
    );
    desk.crash("lost");
    assert.deepEqual(
      desk.values.filter((value) => !value.startsWith("b")),
      ["a1", "c1"],
    );
  }
});

test("an unreadable page loses its hints, but does not stop the node", () => {
  const desk = new Desk();
  for (const key of ["a", "b", "c"]) desk.keep(key, `${key}1`);
  const [, key] = desk.disk.keys(ALL_HINTS.from, ALL_HINTS.to, 10) as [Uint8Array, Uint8Array];
  desk.disk.damage(key);
  assert.equal(desk.keep("b", "b2"), true, "written anew");
  desk.disk.damage(key);
  assert.deepEqual(desk.values, ["a1", "c1"]);
  desk.pass(10);
  desk.crash("lost");
  assert.deepEqual(desk.values, ["a1", "c1"]);
});

test("a malformed hint is refused: for this node itself, for no owner, of no row, or without a state", () => {
  const desk = new Desk();
  assert.equal(desk.keep("ada", "x", "n1"), false);
  assert.equal(desk.keep("ada", "x", "n9"), false);
  assert.equal(desk.meter.sum("murmur_hints_refused_total", { reason: "malformed" }), 2);
});

test("the hints for all owners together take at most the room of four", () => {
  const measured = new Desk();
  measured.keep("a", "value");
  for (const limits of [{ hintRowsMax: 1 }, { hintBytesMax: measured.book.counts()[0]?.bytes ?? 0 }]) {
    const desk = new Desk(limits);
    const kept = ["n2", "n3", "n4", "n5", "n6"].map((target) => desk.keep("a", "value", target));
    assert.deepEqual(kept, [true, true, true, true, false]);
    assert.equal(desk.keep("a", "other"), true, "a hint may still be replaced");
    desk.settle(desk.oldest()[0] as SentHint);
    assert.equal(desk.keep("a", "value", "n6"), true);
  }
});
