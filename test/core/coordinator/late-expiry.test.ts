/** Expiries of merged Redis keys that are late or concurrent, in clusters on virtual time. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import type { Level } from "../../../src/core/config/limits.js";
import type { WriteOutcome } from "../../../src/core/coordinator/requests.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import type { AnyEdit } from "../../../src/core/crdt/redis/redis-dependent-edits.js";
import { valueIn } from "../../../src/core/crdt/redis/redis-value.js";
import { partitionOf } from "../../../src/core/ring/layout.js";
import { SimCluster, type SimClusterOptions } from "../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../src/util/bytes.js";
import { tokenOf } from "../../../src/util/hash.js";
import { expire, incr } from "../crdt/redis/edits.js";

const HOUR_MS = 3_600_000;
const KEY = { bucket: "redis", key: utf8("k"), timeoutMs: 2000 };

class RedisCluster extends SimCluster {
  /** The replica that makes the edits, the other two, and a node that is no replica. */
  readonly roles: readonly [string, string, string, string];

  constructor(options: Partial<SimClusterOptions> = {}) {
    super({ seed: 1, nodes: 4, types: ["redis"], ...options });
    this.startAll(5000);
    const replicas = this.layout.owners[0]?.[partitionOf(this.layout.partitions, tokenOf(KEY.key))] ?? [];
    this.roles = [...replicas, ...this.ids.filter((node) => !replicas.includes(node))] as never;
  }

  after(ms: number): number {
    return Math.floor(this.clock.wallMs()) + ms;
  }

  begin(node: string, level: Level, edits: readonly AnyEdit[], done: (outcome: WriteOutcome) => void): void {
    const op = { kind: "edit-redis", nowMs: Math.floor(this.nodeClock(node).wallMs()), edits } as const;
    this.member(node).write({ ...KEY, level, op, context: EMPTY_CONTEXT }, done);
  }

  edit(node: string, level: Level, ...edits: AnyEdit[]): void {
    const outcome = this.outcomeOf<WriteOutcome>((done) => this.begin(node, level, edits, done));
    assert.ok(outcome.ok, outcome.ok ? "" : outcome.failure.detail);
  }

  /** Sends edits whose message to their replica takes this long. Returns when the call has timed out. */
  editLate(node: string, level: Level, delayMs: number, edits: readonly AnyEdit[]): void {
    this.network.holdBack(MARK.by, delayMs);
    assert.equal(this.outcomeOf<WriteOutcome>((done) => this.begin(node, level, [...edits, MARK], done)).ok, false);
  }

  deadlineAt(replica: string): number | undefined {
    const outcome = this.read(replica, { ...KEY, level: "ONE", hedge: DEFAULT_HEDGE, readRepair: false });
    return outcome.ok ? outcome.view.contents[0]?.expiresAtMs : assert.fail(outcome.failure.detail);
  }

  /** The count and the deadline of the key. */
  get shown(): unknown[] {
    const outcome = this.read(this.roles[1], { ...KEY, level: "ALL", hedge: DEFAULT_HEDGE, readRepair: true });
    const content = outcome.ok ? outcome.view.contents[0] : assert.fail(outcome.failure.detail);
    const value = content && valueIn(content);
    return value === undefined ? [] : [Number(value.entries.get("")), value.expiresAtMs];
  }
}

/** An edit that changes nothing, and by which a message is recognized. */
const MARK = { kind: "add", type: "string", name: "", by: "held back" } as const;

for (const level of ["QUORUM", "ONE"] as const) {
  test(`an expiry at ${level} that arrives after its timeout ends no key that was extended since`, () => {
    for (const [windowMs, delayMs] of [
      [100, 3000],
      [12_000, 3000],
      [12_000, 14_000],
      [40_000, 42_000],
    ] as const) {
      const cluster = new RedisCluster();
      const [, second, , outsider] = cluster.roles;
      cluster.edit(second, "ALL", incr(), expire(cluster.after(60_000)));
      cluster.editLate(outsider, level, delayMs, [incr(), expire(cluster.after(windowMs))]);
      const extendedMs = cluster.after(HOUR_MS);
      cluster.edit(second, level, incr(), expire(extendedMs));
      cluster.run(60_000);
      assert.deepEqual(cluster.shown, [3, extendedMs], `a window of ${windowMs} ms, late by ${delayMs} ms`);
    }
  });

  test(`an expiry at ${level} whose reads outlast its window ends no key that was extended meanwhile`, () => {
    const cluster = new RedisCluster();
    const [, second, , outsider] = cluster.roles;
    cluster.edit(second, "ALL", incr());
    cluster.network.distanceMs = (from) => (from === outsider ? 400 : 0);
    const outcomes: WriteOutcome[] = [];
    cluster.begin(outsider, level, [expire(cluster.after(300))], (outcome) => outcomes.push(outcome));
    cluster.run(200);
    const extendedMs = cluster.after(HOUR_MS);
    cluster.edit(second, "QUORUM", expire(extendedMs));
    cluster.run(3000);
    assert.deepEqual([outcomes[0]?.ok, cluster.shown], [true, [1, extendedMs]]);
  });

  test(`an expiry at ${level} shortens one that only its replica has, whatever the clocks say`, () => {
    for (const offsetMs of [0, 400, -400]) {
      const first = new RedisCluster().roles[0];
      const cluster = new RedisCluster({ clock: (index) => (`n${index + 1}` === first ? { offsetMs } : {}) });
      const [, second, third, outsider] = cluster.roles;
      cluster.edit(second, "ALL", incr());
      for (const [from, to] of [
        [first, second],
        [first, third],
      ] as const)
        cluster.network.cut(from, to);
      // The outsider finds the other two replicas nearer, and reads these.
      cluster.network.distanceMs = (from) => (from === first ? 20 : 0);
      for (let round = 1; round <= 4; round++) {
        cluster.edit(first, "ONE", expire(cluster.after(2 * HOUR_MS)));
        const shortMs = cluster.after(HOUR_MS);
        cluster.edit(outsider, level, expire(shortMs));
        assert.equal(cluster.deadlineAt(first), shortMs);
      }
    }
  });
}

test("a replica that is cut off shortens a key at ONE, and the longest expiry of both sides wins afterwards", () => {
  const cluster = new RedisCluster();
  const [first, second, third, outsider] = cluster.roles;
  cluster.edit(first, "ALL", incr(), expire(cluster.after(3 * HOUR_MS)));
  cluster.network.partition([[first, second, outsider], [third]]);
  cluster.run(10_000);
  const longestMs = cluster.after(HOUR_MS);
  cluster.edit(first, "QUORUM", expire(longestMs));
  cluster.edit(third, "ONE", expire(cluster.after(2 * HOUR_MS)));
  cluster.edit(third, "ONE", expire(cluster.after(1000)));
  cluster.network.heal();
  cluster.run(20_000);
  assert.deepEqual(cluster.shown, [1, longestMs]);
});

test("an expiry goes to the next replica if the connection to the first one ends while it is read", () => {
  const cluster = new RedisCluster();
  const [first, second, , outsider] = cluster.roles;
  cluster.edit(second, "ALL", incr());
  cluster.network.pause(first);
  cluster.clock.after(300, () => cluster.network.unconnected.add(first));
  const deadlineMs = cluster.after(HOUR_MS);
  cluster.edit(outsider, "QUORUM", expire(deadlineMs));
  assert.equal(cluster.deadlineAt(second), deadlineMs);
});

test("the last expiry wins until all members run this release", () => {
  let isUpgraded = false;
  const cluster = new RedisCluster({ isUpgraded: () => isUpgraded });
  const [, second, , outsider] = cluster.roles;
  const race = () => {
    const [lateMs, extendedMs] = [cluster.after(HOUR_MS), cluster.after(2 * HOUR_MS)];
    cluster.editLate(outsider, "QUORUM", 3000, [expire(lateMs)]);
    cluster.edit(second, "QUORUM", expire(extendedMs));
    cluster.run(20_000);
    return cluster.shown[1] === lateMs ? "last" : cluster.shown[1] === extendedMs && "longest";
  };
  cluster.edit(second, "ALL", incr());
  assert.equal(race(), "last");
  isUpgraded = true;
  assert.equal(race(), "longest");
});
