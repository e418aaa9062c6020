/** The expiry of agreed values, in simulated clusters whose clocks differ and jump. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { ReadOutcome } from "../../../src/core/coordinator/requests.js";
import { EXPIRIES_AT_ONCE_MAX } from "../../../src/core/coordinator/requests.js";
import { changeIdOf } from "../../../src/core/coordinator/update.js";
import { type Context, highestTimeUs, lastStampOf } from "../../../src/core/crdt/causal-context.js";
import type { Op } from "../../../src/core/crdt/operation.js";
import { jsonOf, stringValue } from "../../../src/core/crdt/redis/redis-value.js";
import type { Stamp } from "../../../src/core/crdt/stamp.js";
import { SimRandom } from "../../../src/sim/random.js";
import { textOf, utf8 } from "../../../src/util/bytes.js";
import { below, between, happens, pick } from "../../../src/util/seeded-random.js";
import { SEED } from "../../seed.js";
import { topologiesOfChange } from "../../sim/topologies.js";
import { FeedCluster, Follower } from "../feed/feed-cluster.js";
import { expiriesOfEntries, putOf } from "../indexed-cluster.js";
import { LIMITS, recordsOfAll } from "../replica/tombstone-cluster.js";
import { ExpiringCluster, HOUR_MS, jsonIn, READ } from "./expiring-cluster.js";

const ABSENT = { condition: { kind: "absent" } } as const;
const CELL = { sort: utf8("a") };
const onVersion = (context: Context) =>
  ({ condition: { kind: "versions", versions: [lastStampOf(context) as Stamp] } }) as const;
const redisPut = (atMs: number): Op => ({ kind: "put", ...jsonOf(stringValue("v", atMs)), expiresAtMs: undefined });

/** The ways to learn at QUORUM whether the one cell of `k` has a value. */
const OBSERVERS: Record<string, (cluster: ExpiringCluster) => boolean> = {
  "a read": (cluster) => cluster.get(CELL) !== undefined,
  "a condition": (cluster) => {
    const never = { kind: "versions", versions: [] } as const;
    const outcome = cluster.write(cluster.other, { ...putOf("k", 2), ...CELL, condition: never });
    assert.ok(!outcome.ok && outcome.failure.kind === "unmet");
    return outcome.failure.detail !== "the key has no value";
  },
  "a range": (cluster) => {
    const outcome = cluster.range(cluster.other, { ...READ, from: undefined, to: undefined, cellsMax: 10 });
    assert.ok(outcome.ok);
    return outcome.cells.length > 0;
  },
  "a listing": (cluster) => {
    const outcome = cluster.list(cluster.other, { ...READ, after: undefined, keysMax: 10 });
    assert.ok(outcome.ok);
    return outcome.keys.length > 0;
  },
  "a query": (cluster) => cluster.keys({ at: cluster.other }).length > 0,
};

for (const [observer, finds] of Object.entries(OBSERVERS)) {
  test(`what ${observer} has seen expired stays so when the clocks go back`, () => {
    const cluster = new ExpiringCluster({}, { type: "row", cells: "register" }).build();
    assert.equal(cluster.set({ n: 1 }, 1000, CELL), "ok");
    cluster.nodeClock(cluster.other).jump(2000);
    cluster.run(100);
    assert.ok(finds(cluster), "the coordinator's clock alone decides nothing");
    cluster.run(1000);
    assert.ok(!finds(cluster));
    cluster.setClocksBack();
    assert.equal(cluster.get(CELL), undefined);
    assert.deepEqual(cluster.entriesAt("n1"), []);
  });
}

test("a range through many cells that are due can answer with a part, and skips no living cell", () => {
  for (const isReverse of [false, true]) {
    // Under this limit a range responds after its first page, as it does when its time is mostly over.
    const limits = { tombstoneCollectionIntervalMs: HOUR_MS, listRowsMax: 100 };
    const cluster = new ExpiringCluster({ limits }, { type: "row", cells: "register" });
    const sorts = Array.from({ length: 210 }, (_, n) => `${100 + n}`);
    const writes = sorts.map((sort, n) => ({ ...putOf("k", n, n % 2 ? 1 : undefined), sort: utf8(sort) }));
    assert.ok(cluster.batch("n1", { reads: [], writes }).writes.every(({ ok }) => ok));
    cluster.run(1000);
    const asked = { ...READ, from: undefined, to: undefined, cellsMax: 1000, isReverse };
    const part = cluster.range("n1", asked);
    assert.ok(part.ok && part.next !== undefined);
    const rest = cluster.range("n1", { ...asked, [isReverse ? "to" : "from"]: part.next });
    assert.ok(rest.ok && rest.next === undefined);
    const found = [...part.cells, ...rest.cells].map(({ sort }) => textOf(sort));
    assert.deepEqual(
      isReverse ? found.reverse() : found,
      sorts.filter((_, n) => n % 2 === 0),
    );
  }
});

test("a query through many keys that are due can answer with a part, and skips no living key", () => {
  // Under this limit a query responds after its first round, as it does when its time is mostly over.
  const cluster = new ExpiringCluster({ limits: { tombstoneCollectionIntervalMs: HOUR_MS, listRowsMax: 100 } }).build();
  const writes = Array.from({ length: 130 }, (_, n) => putOf(`k${n}`, { n }, n % 50 ? 1 : undefined));
  assert.ok(cluster.batch("n1", { reads: [], writes }).writes.every(({ ok }) => ok));
  cluster.run(1000);
  assert.equal(cluster.refusal({ itemsMax: 1000 }), undefined);
  assert.ok(cluster.meter("n1").sum("murmur_index_reads_total") <= EXPIRIES_AT_ONCE_MAX);
  assert.deepEqual(cluster.keys({ itemsMax: 1000 }), ["k0", "k50", "k100"]);
});

test("values that expire in any phase of a change of the layout stay expired, and others move with their ttl", () => {
  const cluster = new ExpiringCluster({ nodes: 6, spares: 3 });
  const topologies = topologiesOfChange(cluster.config, cluster.topology, { members: ["n4", "n5", "n6"] });
  const phaseMs = 5000;
  const keys = topologies.map(({ phase }) => phase);
  const living = () => keys.filter((key) => cluster.get({ key: utf8(key) }) !== undefined);
  for (const [index, key] of keys.entries())
    cluster.put(key, 1, { expiresAtMs: cluster.timeIn((index + 0.5) * phaseMs) });
  for (const [index, topology] of topologies.entries()) {
    cluster.follow(topology);
    cluster.run(phaseMs);
    assert.deepEqual(living(), keys.slice(index + 1), topology.phase);
  }
  cluster.setClocksBack();
  assert.deepEqual(living(), []);
});

test("an expiry makes a version of its own, and keeps the fencing token and the ids of changes", () => {
  const cluster = new ExpiringCluster();
  const first = { fence: 7, id: changeIdOf("first", putOf("k", 1).op), ...ABSENT };
  assert.equal(cluster.set(1, 500, first), "ok");
  const { context } = cluster.view();
  assert.equal(cluster.set(2, 500, ABSENT), "unmet");
  cluster.run(500);
  assert.equal(cluster.set(2, 500, onVersion(context)), "unmet");
  assert.deepEqual(lastStampOf(cluster.view().context), { timeUs: highestTimeUs(context) + 1, actor: 0n });
  assert.equal(cluster.set(1, 500, first), "ok");
  assert.equal(cluster.get(), undefined, "the repeated write was not made again");
  assert.equal(cluster.set(2, 500, { fence: 6 }), "fenced");
  assert.equal(cluster.set(2, 500, { fence: 7, ...ABSENT }), "ok");
});

test("each write replaces the expiry, and a read at ONE goes by the clock", () => {
  const cluster = new ExpiringCluster();
  cluster.set(1, 500);
  cluster.set(2);
  cluster.run(1000);
  assert.equal(cluster.get(), 2);
  const expiresAtMs = cluster.timeIn(500);
  cluster.set(3, 500);
  cluster.run(100);
  assert.equal(cluster.view({ level: "ONE" }).contents[0]?.expiresAtMs, expiresAtMs);
  cluster.run(400);
  assert.equal(cluster.get({ level: "ONE" }), undefined);
});

test("a proposer whose clock is off by an hour neither hastens an expiry nor delays it", () => {
  for (const byMs of [-HOUR_MS, HOUR_MS]) {
    const cluster = new ExpiringCluster();
    cluster.set(1, 5000);
    cluster.nodeClock(cluster.proposer).jump(byMs);
    assert.equal(cluster.set(2, 5000, ABSENT), "unmet");
    cluster.run(5000);
    assert.equal(cluster.get(), undefined);
  }
});

test("the sweep frees the room of values that nobody reads, those of Redis' clients too", () => {
  const cluster = new ExpiringCluster({ limits: { ...LIMITS, tombstoneCollectionIntervalMs: 1000 } });
  const expiresAtMs = cluster.timeIn(2000);
  for (let n = 0; n < 80; n++) cluster.put(`k${n}`, n, n % 2 ? { expiresAtMs } : { op: redisPut(expiresAtMs) });
  cluster.set(1, 500);
  cluster.set(2, HOUR_MS);
  cluster.run(100_000);
  assert.deepEqual(recordsOfAll(cluster), [1, 1, 1]);
  assert.equal(cluster.get(), 2);
});

test("a feed tells of an agreed expiry as a delete", () => {
  const cluster = new FeedCluster({ bucket: { feed: true, isAgreed: true } });
  const follower = new Follower(cluster);
  cluster.change("k", putOf("k", 1, cluster.nodeClock("n1").wallMs() + 1000).op);
  assert.deepEqual([...new Set(follower.followFor(2000))], ["k=1", "k deleted"]);
});

test("a value expires by the time in its JSON", () => {
  const cluster = new ExpiringCluster();
  assert.equal(cluster.set(1, undefined, { op: redisPut(cluster.timeIn(100)) }), "ok");
  cluster.run(100);
  assert.equal(cluster.get(), undefined);
});

/** The most by which a clock is wrong in a walk, but for one that is off by an hour. */
const WALK_SKEW_MS = 200;
const WALKS = 6;

/** Checks the reads of a walk. Each value is the time of its own expiry, and nobody deletes. */
class ReadChecker {
  /** The highest version that a read has responded. */
  highestUs = 0;
  readonly expiries = new Set<number>();
  private readonly values = new Map<number, unknown>();

  constructor(private readonly cluster: ExpiringCluster) {}

  /** Returns the function that checks the outcome of a read which begins now. */
  begin(): (outcome: ReadOutcome) => void {
    const { highestUs, values, cluster } = this;
    const begunMs = cluster.timeIn(0);
    return (outcome) => {
      if (!outcome.ok) return;
      const versionUs = highestTimeUs(outcome.view.context);
      const value = jsonIn(outcome.view) as number | undefined;
      assert.ok(versionUs >= highestUs, "a version has come back");
      assert.ok(!values.has(versionUs) || values.get(versionUs) === value, "one version has two contents");
      values.set(versionUs, value);
      this.highestUs = Math.max(this.highestUs, versionUs);
      if (value !== undefined) return assert.ok(begunMs <= value + WALK_SKEW_MS, "a value has outlived its time");
      const expired = values.get(versionUs - 1) as number | undefined;
      if (expired === undefined) return;
      assert.ok(expired <= cluster.timeIn(WALK_SKEW_MS), "a value has expired early");
      this.expiries.add(versionUs);
    };
  }
}

/** Returns how many expiries the readers have seen. */
function walk(seed: string): number {
  const random = new SimRandom(seed);
  const cluster = new ExpiringCluster({ seed, limits: { tombstoneCollectionIntervalMs: 200 } });
  cluster.network.weather = { ...cluster.network.weather, delayMsMax: 10, lossRate: 0.02, duplicateRate: 0.02 };
  const checker = new ReadChecker(cluster);
  const unreliable = pick(random, cluster.ids);
  for (let step = 0; step < 300; step++) {
    const id = pick(random, cluster.ids);
    const kind = below(random, 100);
    if (kind < 1) {
      cluster.crash(id);
      cluster.start(id);
    } else if (kind < 15) {
      const isFar = id === unreliable && happens(random, 0.2);
      const offMs = isFar ? pick(random, [-HOUR_MS, HOUR_MS]) : between(random, -WALK_SKEW_MS, WALK_SKEW_MS);
      cluster.nodeClock(id).jump(cluster.timeIn(offMs) - cluster.nodeClock(id).wallMs());
    } else if (id !== unreliable && kind < 30) {
      const atMs = cluster.timeIn(between(random, 1, 600));
      cluster.member(id).write({ ...putOf("k", atMs, atMs), ...(happens(random, 0.7) && ABSENT) }, () => {});
    } else if (id !== unreliable) cluster.member(id).read(READ, checker.begin());
    cluster.run(below(random, 40));
  }
  return checker.expiries.size;
}

test("in random walks with jumping clocks, values expire on time and never come back", () => {
  let expiries = 0;
  for (let index = 0; index < WALKS; index++) expiries += walk(`${SEED}/${index}`);
  assert.ok(expiries > WALKS, `only ${expiries} expiries were seen`);
});

// After a downgrade, a node of 0.10.0 would hide an entry with an expiry by its own clock.
test("the index entry of an agreed value has no expiry", () => {
  const cluster = new ExpiringCluster({}, { type: "row", cells: "register" }).build();
  assert.equal(cluster.set({ n: 1 }, 1000, CELL), "ok");
  cluster.run(100);
  assert.deepEqual(expiriesOfEntries(cluster.disk(cluster.proposer)), [Number.POSITIVE_INFINITY]);
});
