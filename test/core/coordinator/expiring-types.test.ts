/** Counters, sets and maps that expire, in clusters on virtual time. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import type { Level } from "../../../src/core/config/limits.js";
import type { WriteOutcome, WriteRequest } from "../../../src/core/coordinator/requests.js";
import { changeIdOf } from "../../../src/core/coordinator/update.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import type { View } from "../../../src/core/crdt/lattice.js";
import { type Expiry, NEVER_MS, type Op } from "../../../src/core/crdt/operation.js";
import type { Seen } from "../../../src/core/crdt/seen.js";
import { ALL_RECORDS } from "../../../src/core/replica/storage-keys.js";
import { SimCluster, type SimClusterOptions } from "../../../src/sim/sim-cluster.js";
import { textOf, utf8 } from "../../../src/util/bytes.js";
import { marking, until } from "../crdt/lives/expiring-key.js";

const HOUR_MS = 3_600_000;
const KEY = { key: utf8("k"), timeoutMs: 2000 };
const add = (by: number, expiry?: Expiry): Op => ({ kind: "add", by, expiry });

class ExpiryCluster extends SimCluster {
  readonly bucket: string;

  constructor(options: Partial<SimClusterOptions> = {}) {
    super({ seed: 1, types: ["counter"], ...options });
    this.bucket = options.types?.[0] ?? "counter";
    this.startAll();
  }

  after(ms: number): Expiry {
    return until(Math.floor(this.clock.wallMs()) + ms);
  }

  requestOf(op: Op, level: Level = "QUORUM", more: Partial<WriteRequest> = {}): WriteRequest {
    return { ...KEY, bucket: this.bucket, level, op, context: EMPTY_CONTEXT, ...more };
  }

  change(node: string, op: Op, level?: Level, more?: Partial<WriteRequest>): unknown {
    return resultOf(this.write(node, this.requestOf(op, level, more)));
  }

  /** Begins all changes at once at one node. */
  changeTogether(requests: readonly WriteRequest[]): unknown[] {
    const results: unknown[] = [];
    let ended = 0;
    for (const [index, request] of requests.entries()) {
      this.member("n1").write(request, (outcome) => {
        results[index] = outcome.ok ? "ok" : outcome.failure.kind;
        ended++;
      });
    }
    this.runUntil(() => ended === requests.length);
    return results;
  }

  view(): View {
    const outcome = this.read("n1", {
      ...KEY,
      bucket: this.bucket,
      level: "ALL",
      hedge: DEFAULT_HEDGE,
      readRepair: true,
    });
    assert.ok(outcome.ok);
    return outcome.view;
  }

  get value(): unknown {
    return valueIn(this.view());
  }

  /** The size of the largest copy of the key, or 0 if no node has one. */
  get bytes(): number {
    const sizesAt = (node: string) =>
      this.disk(node)
        .keys(ALL_RECORDS.from, ALL_RECORDS.to, 10)
        .map((storageKey) => this.disk(node).peek(storageKey)?.length ?? 0);
    return Math.max(0, ...this.ids.flatMap(sizesAt));
  }

  isolate(node: string): void {
    for (const other of this.ids.filter((each) => each !== node)) {
      this.network.cut(node, other);
      this.network.cut(other, node);
    }
    this.run(3000);
  }

  /** Lets a node miss a change, and be a replica again before any repair has reached it. */
  withoutNode<Result>(node: string, change: () => Result): Result {
    const others = this.ids.filter((each) => each !== node);
    for (const other of others) this.network.cut(other, node);
    const result = change();
    this.run(10);
    this.network.heal();
    return result;
  }
}

function valueIn({ contents: [content] }: View): unknown {
  if (content === undefined) return "absent";
  return content.value.length === 0 ? "present" : JSON.parse(textOf(content.value) as string).value;
}

function resultOf(outcome: WriteOutcome): unknown {
  return outcome.ok ? outcome.view && valueIn(outcome.view) : outcome.failure.kind;
}

test("a replica that is cut off beyond the deadline erases nothing that the majority has extended", () => {
  const cluster = new ExpiryCluster();
  cluster.change("n1", add(10, cluster.after(5000)), "ALL");
  cluster.isolate("n3");
  const expiry = cluster.after(HOUR_MS);
  assert.equal(cluster.change("n1", { kind: "touch", expiry }), "present");
  cluster.run(5000);
  assert.equal(cluster.change("n3", add(1, cluster.after(1000)), "ONE"), 1);
  assert.equal(cluster.change("n1", add(100)), 110);
  cluster.network.heal();
  cluster.run(10_000);
  assert.deepEqual([cluster.value, cluster.view().contents[0]?.expiresAtMs], [111, expiry.atMs]);
});

test("at QUORUM a replica that has missed an extension or a delete judges by the majority", () => {
  const cluster = new ExpiryCluster();
  cluster.change("n1", add(10, cluster.after(100)), "ALL");
  const expiry = cluster.after(HOUR_MS);
  cluster.withoutNode("n3", () => cluster.change("n1", { kind: "touch", expiry }));
  cluster.run(100);
  assert.equal(cluster.change("n3", add(1)), 11);
  assert.equal(cluster.view().contents[0]?.expiresAtMs, expiry.atMs);
  cluster.withoutNode("n3", () => cluster.change("n1", { kind: "delete" }));
  assert.equal(cluster.change("n3", add(5)), 5);
  assert.equal(cluster.view().contents[0]?.expiresAtMs, undefined);
});

test("a touch and a change whose deadline has passed store nothing for an absent key", () => {
  const cluster = new ExpiryCluster();
  for (const level of ["ONE", "QUORUM"] as const) {
    assert.equal(cluster.change("n1", { kind: "touch", expiry: cluster.after(1000) }, level), "absent");
    assert.equal(cluster.change("n1", add(1, cluster.after(-1)), level), "absent");
  }
  assert.equal(cluster.bytes, 0);
});

test("a retry with a later deadline is the same change, and revives nothing", () => {
  const cluster = new ExpiryCluster();
  const attempt = (node: string) => {
    const op = add(1, cluster.after(1000));
    return cluster.change(node, op, "QUORUM", { id: changeIdOf("event", op) });
  };
  assert.equal(attempt("n1"), 1);
  cluster.run(600);
  assert.equal(attempt("n2"), 1);
  cluster.run(600);
  assert.equal(attempt("n3"), "absent");
  assert.equal(cluster.value, "absent");
});

test("the retry of a touch succeeds, and extends nothing", () => {
  const cluster = new ExpiryCluster();
  cluster.change("n1", add(1, cluster.after(1000)));
  const first = cluster.after(HOUR_MS);
  for (const expiry of [first, until(first.atMs + 5)]) {
    const op = { kind: "touch", expiry } as const;
    assert.equal(cluster.change("n1", op, "QUORUM", { id: changeIdOf("once", op) }), "present");
  }
  assert.equal(cluster.view().contents[0]?.expiresAtMs, first.atMs);
});

test("summed increments keep the latest deadline, and a refused expiry fails only its own", () => {
  const cluster = new ExpiryCluster({ coalesceMs: 20 });
  const latest = cluster.after(9000);
  const adds = [add(1, cluster.after(1000)), add(2, latest), add(4, cluster.after(2000))];
  cluster.changeTogether(adds.map((op) => cluster.requestOf(op)));
  assert.deepEqual([cluster.value, cluster.view().contents[0]?.expiresAtMs], [7, latest.atMs]);
  cluster.change("n1", add(0, until(NEVER_MS)));
  const mixed = [add(10), add(20, latest), add(40, { ...latest, isDefault: true })];
  assert.deepEqual(cluster.changeTogether(mixed.map((op) => cluster.requestOf(op))), ["ok", "permanent-key", "ok"]);
  assert.equal(cluster.value, 57);
});

test("a batch sums only increments with the same expiry", () => {
  const cluster = new ExpiryCluster();
  const [early, late] = [cluster.after(1000), cluster.after(9000)];
  const writes = [add(1, early), add(2, early), add(4, late), add(8, late)].map((op) => cluster.requestOf(op));
  cluster.batch("n1", { reads: [], writes });
  assert.deepEqual([cluster.value, cluster.view().contents[0]?.expiresAtMs], [15, late.atMs]);
});

test("of changes that share a write, those that create nothing succeed too", () => {
  const cluster = new ExpiryCluster({ types: ["set"] });
  const ops = [1, 2, 3].map((mark) => marking("set", mark, cluster.after(-1)));
  const requests = [...ops, marking("set", 4, cluster.after(9000))].map((op) => cluster.requestOf(op));
  assert.deepEqual(cluster.changeTogether(requests), ["ok", "ok", "ok", "ok"]);
  assert.ok((cluster.value as string[]).map(Number).includes(4));
});

test("a replica whose clock has jumped does not judge an expiry", () => {
  const cluster = new ExpiryCluster();
  cluster.change("n1", add(10, cluster.after(HOUR_MS)), "ALL");
  cluster.isolate("n3");
  cluster.nodeClock("n3").jump(2 * HOUR_MS);
  cluster.run(5000);
  assert.notEqual(typeof cluster.change("n3", add(1), "ONE"), "number");
});

const QUICK_COLLECTION = { writeAgeMsMax: 30_000, tombstoneCollectionIntervalMs: 1000, idKeptMs: 60_000 };

for (const type of ["counter", "set", "map"] as const) {
  test(`an expired ${type} leaves listings and the disk, also with idempotency keys`, () => {
    const cluster = new ExpiryCluster({ types: [type], limits: QUICK_COLLECTION });
    for (let mark = 0; mark < 10; mark++) {
      const op = marking(type, mark, cluster.after(5000));
      cluster.change(`n${1 + (mark % 3)}`, op, "QUORUM", { id: mark < 5 ? undefined : changeIdOf(`${mark}`, op) });
    }
    const listed = () => {
      const page = cluster.list("n1", {
        bucket: type,
        after: undefined,
        keysMax: 10,
        level: "QUORUM",
        timeoutMs: 2000,
        hedge: DEFAULT_HEDGE,
      });
      assert.ok(page.ok);
      return page.keys.length;
    };
    assert.equal(listed(), 1);
    cluster.run(5000);
    assert.equal(listed(), 0);
    cluster.runUntil(() => cluster.bytes === 0, 400_000);
  });
}

for (const hasIds of [false, true]) {
  test(`the expired lives of a key in use are removed, ${hasIds ? "with" : "without"} idempotency keys`, () => {
    const cluster = new ExpiryCluster({ types: ["set"], limits: { ...QUICK_COLLECTION, idKeptMs: 5000 } });
    for (let mark = 0; mark < 20; mark++) cluster.change("n1", marking("set", mark, cluster.after(1000)));
    cluster.run(2000);
    for (let second = 0; second < 90; second++) {
      const op: Op = { kind: "edit-set", add: ["a"], remove: [], expiry: cluster.after(5000) };
      cluster.change("n2", op, "QUORUM", { id: hasIds ? changeIdOf(`${second}`, op) : undefined });
      cluster.run(1000);
    }
    assert.deepEqual(cluster.value, ["a"]);
    assert.ok(cluster.bytes < 4000, `${cluster.bytes} bytes`);
  });
}

test("a key that is used again and again stays small while a node is down", () => {
  const cluster = new ExpiryCluster({ limits: QUICK_COLLECTION });
  cluster.crash("n3");
  cluster.run(10_000);
  for (let window = 0; window < 100; window++) {
    assert.equal(cluster.change(`n${1 + (window % 2)}`, add(1, cluster.after(500))), 1);
    cluster.run(600);
  }
  assert.ok(cluster.bytes < 1200, `${cluster.bytes} bytes`);
});

test("a session reads its change and its touch at a replica that has missed them, and is not reset by a new life", () => {
  const cluster = new ExpiryCluster({ limits: QUICK_COLLECTION });
  const seenAfter = (op: Op) => {
    const outcome = cluster.write("n1", cluster.requestOf(op, "ONE", { seen: EMPTY_CONTEXT }));
    assert.ok(outcome.ok && outcome.seen !== undefined);
    return outcome.seen;
  };
  const readAfter = (seen: Seen) => {
    const request = { ...KEY, bucket: "counter", level: "ONE", hedge: DEFAULT_HEDGE, readRepair: true, seen } as const;
    const outcome = cluster.read("n3", request);
    assert.ok(outcome.ok && !outcome.isReset);
    return [valueIn(outcome.view), outcome.view.contents[0]?.expiresAtMs];
  };
  const [early, late] = [cluster.after(3000), cluster.after(4000)];
  const ofAdd = cluster.withoutNode("n3", () => seenAfter(add(1, early)));
  assert.deepEqual(readAfter(ofAdd), [1, early.atMs]);
  const ofTouch = cluster.withoutNode("n3", () => seenAfter({ kind: "touch", expiry: late }));
  assert.deepEqual(readAfter(ofTouch), [1, late.atMs]);

  cluster.run(5000);
  const expiry = cluster.after(HOUR_MS);
  cluster.change("n2", add(7, expiry), "ALL");
  assert.deepEqual(readAfter(ofAdd), [7, expiry.atMs]);
});
