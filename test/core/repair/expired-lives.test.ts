/** Merged Redis keys that expire, in clusters on virtual time: stale replicas, and the end of expired lives. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import type { Level } from "../../../src/core/config/limits.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import { redis } from "../../../src/core/crdt/redis/redis.js";
import type { RedisState } from "../../../src/core/crdt/redis/redis-state.js";
import { type Edit, valueIn } from "../../../src/core/crdt/redis/redis-value.js";
import { latticeNamed } from "../../../src/core/crdt/registry.js";
import { agreedEnd } from "../../../src/core/repair/collection/expired-lives.js";
import { ALL_RECORDS, SPACE } from "../../../src/core/replica/storage-keys.js";
import { SimCluster, type SimClusterOptions } from "../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../src/util/bytes.js";
import { edit, expire, hset, incr } from "../crdt/redis/edits.js";

const HOUR_MS = 3_600_000;
const KEY = { bucket: "redis", key: utf8("k"), timeoutMs: 2000 };

class RedisCluster extends SimCluster {
  constructor(options: Partial<SimClusterOptions> = {}) {
    super({ seed: 1, types: ["redis"], ...options });
    this.startAll();
  }

  /** Returns the response to the first edit. */
  edit(node: string, level: Level, ...edits: Edit[]): string | undefined {
    const op = { kind: "edit-redis", nowMs: Math.floor(this.nodeClock(node).wallMs()), edits } as const;
    const outcome = this.write(node, { ...KEY, level, op, context: EMPTY_CONTEXT });
    assert.ok(outcome.ok, outcome.ok ? "" : outcome.failure.detail);
    return outcome.responses?.[0]?.text;
  }

  expireIn(ms: number): Edit {
    return expire(Math.floor(this.clock.wallMs()) + ms);
  }

  entries(): Record<string, string> {
    const outcome = this.read("n1", { ...KEY, level: "ALL", hedge: DEFAULT_HEDGE, readRepair: false });
    assert.ok(outcome.ok);
    return Object.fromEntries(outcome.view.contents.flatMap((content) => [...(valueIn(content)?.entries ?? [])]));
  }

  /** The size of the largest copy of the key. */
  get bytes(): number {
    const sizesAt = (node: string) =>
      this.disk(node)
        .keys(ALL_RECORDS.from, ALL_RECORDS.to, 10)
        .map((storageKey) => this.disk(node).peek(storageKey)?.length ?? 0);
    return Math.max(...this.ids.flatMap(sizesAt));
  }

  isolate(node: string): void {
    for (const other of this.ids.filter((each) => each !== node)) {
      this.network.cut(node, other);
      this.network.cut(other, node);
    }
    this.run(3000);
  }

  /** Counts twice in each of so many windows of a second. */
  limit(node: string, level: Level, windows: number): void {
    for (let window = 0; window < windows; window++) {
      assert.equal(this.edit(node, level, incr(), this.expireIn(900)), "1");
      assert.equal(this.edit(node, level, incr()), "2");
      this.run(1000);
    }
  }
}

test("a stale replica's expiry erases no acknowledged write, however often the key expires there", () => {
  for (const lone of ["n1", "n2", "n3"]) {
    const cluster = new RedisCluster();
    const majority = lone === "n1" ? "n2" : "n1";
    cluster.limit(majority, "ALL", 10);
    cluster.edit(majority, "ALL", incr(10), cluster.expireIn(5000));
    cluster.isolate(lone);
    cluster.edit(majority, "QUORUM", cluster.expireIn(HOUR_MS));
    cluster.run(3000);
    cluster.limit(lone, "ONE", 12);
    assert.equal(cluster.edit(majority, "QUORUM", incr(100)), "110");
    cluster.network.heal();
    cluster.run(10_000);
    assert.ok(Number(cluster.entries()[""]) >= 110, `${lone}: ${cluster.entries()[""]}`);
  }
});

test("an expired life goes when all replicas agree, although its key is written all the time", () => {
  // A write finds out the due time of the smaller state itself, and the larger one is looked at later.
  for (const bytes of [2000, 40_000]) {
    const cluster = new RedisCluster({ limits: { writeAgeMsMax: 60_000, hintAgeMsMax: 30_000 } });
    const busyFor = (ms: number) => {
      for (let left = ms; left > 0; left -= 250) {
        cluster.edit("n1", "QUORUM", hset("new", "v"));
        cluster.run(250);
      }
    };
    cluster.edit("n1", "ALL", hset("old", "x".repeat(bytes)), cluster.expireIn(1000));
    cluster.isolate("n3");
    busyFor(10_000);
    assert.ok(cluster.bytes > bytes);
    for (const node of cluster.ids) {
      const entries = cluster.disk(node).keys(Uint8Array.of(SPACE.schedule), Uint8Array.of(SPACE.schedule + 1), 100);
      assert.ok(entries.length < 20, `${entries.length} entries in the schedule`);
    }
    cluster.network.heal();
    busyFor(15_000);
    assert.ok(cluster.bytes < 200, `${cluster.bytes} bytes`);
    assert.deepEqual(cluster.entries(), { new: "v" });
  }
});

test("a life is not ended while a replica can still extend it, has extended it, or is not heard", () => {
  const lattice = latticeNamed("redis") ?? assert.fail();
  const found = (state: RedisState) => ({ status: "found", isReady: true, state: redis.encode(state) }) as const;
  const endBy = (responses: Parameters<typeof agreedEnd>[1], nowMs = 100) =>
    agreedEnd(lattice, responses, nowMs * 1000);
  const old = edit(redis.bottom, 1, 1, incr(5), expire(20));
  const next = edit(old, 30, 1, incr());
  const end = endBy([found(next), found(next)]) ?? assert.fail();
  assert.equal(redis.merge(next, redis.decode(end)).entries.length, 1);
  assert.equal(endBy([found(next), found(old)]), undefined);
  assert.equal(endBy([found(next), found(next)], 15), undefined);
  const extended = edit(edit(edit(old, 10, 2, expire(35)), 34, 2, expire(40)), 50, 2, incr());
  const stale = edit(next, 31, 1, expire(99));
  assert.equal(endBy([found(stale), found(extended)]), undefined);
  assert.equal(endBy([found(next), undefined]), undefined);
  assert.equal(endBy([found(next), { ...found(next), isReady: false }]), undefined);
});

test("a key that has expired by its coordinator's clock begins anew at a replica whose clock is behind", () => {
  for (const node of ["n1", "n2", "n3"]) {
    const cluster = new RedisCluster({ clock: (index) => ({ offsetMs: `n${index + 1}` === node ? 2000 : 0 }) });
    cluster.edit(node === "n1" ? "n2" : "n1", "ALL", incr(5), cluster.expireIn(4000));
    cluster.run(3000);
    assert.equal(cluster.edit(node, "ALL", incr()), "1");
    cluster.run(3000);
    assert.deepEqual(cluster.entries(), { "": "1" });
  }
});

test("a replica whose clock is stepped while it is cut off hides no life, whether it has the key or not", () => {
  for (const hasKey of [true, false]) {
    const cluster = new RedisCluster();
    if (!hasKey) cluster.isolate("n3");
    cluster.edit("n1", hasKey ? "ALL" : "QUORUM", incr(10), cluster.expireIn(600_000));
    cluster.isolate("n3");
    cluster.nodeClock("n3").jump(HOUR_MS);
    cluster.run(3000);
    const op = { kind: "edit-redis", nowMs: Math.floor(cluster.nodeClock("n3").wallMs()), edits: [incr()] } as const;
    assert.equal(cluster.write("n3", { ...KEY, level: "ONE", op, context: EMPTY_CONTEXT }).ok, !hasKey);
    cluster.nodeClock("n3").jump(-HOUR_MS);
    cluster.network.heal();
    cluster.run(10_000);
    assert.deepEqual(cluster.entries(), { "": hasKey ? "10" : "11" });
  }
});
