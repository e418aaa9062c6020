/** Clears of ranges in simulated clusters: what they cover, what survives them, and what is left on the disks. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../../src/core/config/cluster.js";
import type { Level } from "../../../../src/core/config/limits.js";
import { callStampOf } from "../../../../src/core/coordinator/call-stamp.js";
import type { WriteOutcome, WriteRequest } from "../../../../src/core/coordinator/requests.js";
import { changeIdOf } from "../../../../src/core/coordinator/update.js";
import { contextUpTo, EMPTY_CONTEXT } from "../../../../src/core/crdt/causal-context.js";
import { storedBuckets } from "../../../../src/core/replica/buckets/stored-buckets.js";
import { markKeyOf } from "../../../../src/core/replica/rows/marks.js";
import { ALL_RECORDS, sortIn } from "../../../../src/core/replica/storage-keys.js";
import { areEqual } from "../../../../src/sim/invariants.js";
import { SimCluster, type SimClusterOptions } from "../../../../src/sim/sim-cluster.js";
import { bytesToMapKey, utf8 } from "../../../../src/util/bytes.js";
import { messageIn } from "../datacenter-cluster.js";

const ROW = { bucket: "row", key: utf8("queue"), timeoutMs: 2000 };
const READING = { ...ROW, hedge: DEFAULT_HEDGE, readRepair: true };
/** Limits under which neither hints nor anti-entropy bring a replica what it has missed while a test runs. */
const NO_REPAIR = { hintBytesMax: 1, settleMs: 600_000 };
const COLLECTS_SOON = { writeAgeMsMax: 600, clockSkewMsMax: 200, tombstoneCollectionIntervalMs: 20 };
/** What `stored` shows for a mark. */
const MARK = "";

const textOf = (bytes: Uint8Array) => Buffer.from(bytes).toString();
const bytesOf = (text: string | undefined) => (text === undefined ? undefined : utf8(text));
const kindOf = (outcome: WriteOutcome) => (outcome.ok ? "ok" : outcome.failure.kind);

/** Loses the writes on their way to a node. */
function loseMerges({ network }: SimCluster, node: string): void {
  const depart = network.depart.bind(network);
  network.depart = (from, to, frames) => {
    const kept = frames.filter((frame) => to !== node || messageIn({ frame }).message.kind !== "merge");
    if (kept.length > 0) depart(from, to, kept);
  };
}

class Queue {
  readonly cluster: SimCluster;

  constructor(options: Partial<SimClusterOptions> = {}) {
    this.cluster = new SimCluster({ seed: "clear", types: ["row", "row of counter"], ...options });
    this.cluster.startAll();
  }

  put(at: string, sorts: Iterable<string>, level: Level = "ALL", more: Partial<WriteRequest> = {}): void {
    for (const sort of sorts) {
      const op = { kind: "put", contentType: "text/plain", value: utf8(sort), expiresAtMs: undefined } as const;
      const request = { ...ROW, sort: utf8(sort), op, context: EMPTY_CONTEXT, level, ...more };
      assert.equal(kindOf(this.cluster.write(at, request)), "ok");
    }
  }

  /** The timestamp of a client's call that begins now, by a clock that is ahead by `aheadMs`. */
  stamped(aheadMs = 0): Partial<WriteRequest> {
    const begunUs = this.cluster.clock.wallUs() + aheadMs * 1000;
    return { callStamp: callStampOf(begunUs, 1n, undefined, EMPTY_CONTEXT) };
  }

  tryClear(at: string, from?: string, to?: string, more: object = {}): WriteOutcome {
    return this.cluster.clear(at, { ...ROW, from: bytesOf(from), to: bytesOf(to), level: "QUORUM", ...more });
  }

  clear(at: string, from?: string, to?: string, more: object = {}): void {
    assert.equal(kindOf(this.tryClear(at, from, to, more)), "ok");
  }

  /** The sort keys of all cells, read in pages of two. */
  sorts(at: string, level: Level = "QUORUM", isReverse = false): string {
    let sorts = "";
    for (let next: Uint8Array | undefined, isFirst = true; isFirst || next !== undefined; isFirst = false) {
      const bounds = isReverse ? { from: undefined, to: next } : { from: next, to: undefined };
      const page = this.cluster.range(at, { ...READING, ...bounds, isReverse, cellsMax: 2, level });
      assert.ok(page.ok, page.ok ? "" : page.failure.detail);
      sorts += page.cells.map(({ sort }) => textOf(sort)).join("");
      next = page.next;
    }
    return sorts;
  }

  has(at: string, sort: string, level: Level = "QUORUM"): boolean | "failed" {
    const outcome = this.cluster.read(at, { ...READING, sort: utf8(sort), level });
    return outcome.ok ? outcome.view.contents.length > 0 : "failed";
  }

  isListed(at: string): boolean {
    const outcome = this.cluster.list(at, { ...READING, after: undefined, keysMax: 10, level: "QUORUM" });
    assert.ok(outcome.ok);
    return outcome.keys.length > 0;
  }

  storageKeys(node: string): Uint8Array[] {
    return this.cluster
      .disk(node)
      .scan(ALL_RECORDS.from, ALL_RECORDS.to, 10_000, Number.POSITIVE_INFINITY)
      .map(({ key }) => key);
  }

  /** The sort keys of the records on a node's disk. */
  stored(node: string): string[] {
    return this.storageKeys(node).map((storageKey) => textOf(sortIn(storageKey)));
  }

  /** Runs `act` while a node is down. */
  without(node: string, act: () => void): void {
    this.cluster.crash(node, "kept");
    this.cluster.run(5000);
    act();
    this.cluster.start(node);
    this.cluster.run(1000);
  }
}

test("a clear removes its range from reads, ranges in both directions, counts and listings, and leaves one record", () => {
  const queue = new Queue();
  queue.put("n1", "abcdefg");
  queue.clear("n2", "b", "f");
  assert.deepEqual([queue.sorts("n3"), queue.sorts("n3", "QUORUM", true)], ["afg", "gfa"]);
  assert.deepEqual([queue.has("n1", "b"), queue.has("n1", "f"), queue.isListed("n1")], [false, true, true]);
  const all = { ...READING, from: undefined, to: undefined, cellsMax: 100, level: "ALL", isCount: true } as const;
  const counted = queue.cluster.range("n1", all);
  assert.equal(counted.ok && counted.count, 3);
  queue.clear("n2");
  assert.deepEqual([queue.sorts("n3"), queue.isListed("n1")], ["", false]);
  queue.put("n3", "c");
  queue.cluster.run(100);
  for (const node of queue.cluster.ids) assert.deepEqual(queue.stored(node), [MARK, "c"]);
  assert.deepEqual(
    [queue.sorts("n1"), queue.isListed("n1"), queue.cluster.member("n1").treeFault()],
    ["c", true, undefined],
  );
});

test("a clear hides the cells of a replica that has missed it, from a read of one cell", () => {
  const queue = new Queue({ limits: NO_REPAIR });
  queue.put("n1", "ab");
  queue.without("n3", () => queue.clear("n1"));
  assert.deepEqual(queue.stored("n3"), ["a", "b"]);
  assert.deepEqual([queue.has("n3", "a"), queue.isListed("n3")], [false, false]);
});

for (const isReverse of [false, true]) {
  test(`a clear hides the cells of a replica that has missed it, from ${isReverse ? "a reverse" : "a forward"} range, which repairs it`, () => {
    const queue = new Queue({ limits: NO_REPAIR });
    queue.put("n1", "abcdefgh");
    queue.without("n3", () => queue.clear("n1", "b", "h"));
    assert.equal(queue.stored("n3").length, 8);
    assert.equal(queue.sorts("n3", "QUORUM", isReverse), isReverse ? "ha" : "ah");
    queue.cluster.run(100);
    assert.deepEqual(queue.stored("n3"), [MARK, "a", "h"]);
  });
}

test("a clear covers cells from a clock that is ahead, also after their replicas have restarted", () => {
  const queue = new Queue({ clock: (index) => ({ offsetMs: index === 0 ? 9000 : 0 }) });
  queue.put("n1", "a");
  for (const node of queue.cluster.ids) queue.cluster.crash(node);
  for (const node of queue.cluster.ids) queue.cluster.start(node, 0);
  queue.cluster.run(1000);
  queue.clear("n2");
  assert.equal(queue.sorts("n3", "ALL"), "");
});

test("a clear is survived by a put at ONE through a replica that is cut off, and whose clock is behind", () => {
  const queue = new Queue({ clock: (index) => ({ offsetMs: index === 2 ? -1000 : 0 }) });
  queue.cluster.run(2000);
  for (const other of ["n1", "n2"]) {
    queue.cluster.network.cut(other, "n3");
    queue.cluster.network.cut("n3", other);
  }
  queue.clear("n1");
  queue.put("n3", "a", "ONE");
  queue.cluster.network.heal();
  queue.cluster.run(10_000);
  assert.equal(queue.sorts("n1", "ALL"), "a");
});

test("a clear whose timestamp is ahead is survived by a client's put at ONE at a replica that lacks it", () => {
  const queue = new Queue();
  const { cluster } = queue;
  cluster.run(2000);
  // The clear must go above this cell, whose distant client has only a rough copy of the clock.
  const op = { kind: "delete" } as const;
  const distant = { ...ROW, sort: utf8("z"), op, context: EMPTY_CONTEXT, level: "ALL", ...queue.stamped(150) } as const;
  cluster.member("n1").write(distant, () => {});
  cluster.run(10);
  const { depart } = cluster.network;
  loseMerges(cluster, "n3");
  queue.clear("n1");
  queue.put("n3", "a", "ONE", queue.stamped());
  cluster.network.depart = depart;
  cluster.run(10_000);
  assert.equal(queue.sorts("n1", "ALL"), "a");
});

test("a clear through a node that was killed is survived by that node's put at ONE at a replica that lacks it", () => {
  const queue = new Queue({ nodes: 4 });
  const { cluster } = queue;
  cluster.run(2000);
  queue.put("n1", "x");
  const stranger = cluster.ids.find((node) => queue.stored(node).length === 0) as string;
  const [lacking, ...others] = cluster.ids.filter((node) => node !== stranger);
  // After this write and the restart, the node's ticks are further ahead than the clear waits for.
  queue.put(stranger, "y");
  cluster.crash(stranger);
  cluster.start(stranger);
  cluster.run(100);

  const { depart } = cluster.network;
  loseMerges(cluster, lacking as string);
  queue.clear(stranger, undefined, undefined, { timeoutMs: 500 });
  cluster.network.depart = depart;
  for (const node of others) loseMerges(cluster, node);
  queue.put(stranger, "a", "ONE");
  cluster.network.depart = depart;
  cluster.run(10_000);
  assert.equal(queue.sorts("n1", "ALL"), "a");
});

const CAUSES_OF_LEAD: Readonly<Record<string, (queue: Queue, coordinator: string) => void>> = {
  "its node was killed": (queue, coordinator) => {
    queue.put(coordinator, "y");
    queue.cluster.crash(coordinator);
    queue.cluster.start(coordinator);
    queue.cluster.run(100);
  },
  "a cell is from the future": (queue, coordinator) => queue.put(coordinator, "y", "ALL", queue.stamped(5000)),
};

for (const [cause, putAhead] of Object.entries(CAUSES_OF_LEAD)) {
  test(`a clear is survived by a put at ONE through a node that has restarted since, although ${cause}`, () => {
    for (const isOwn of [true, false]) {
      const queue = new Queue({ nodes: 4 });
      const { cluster } = queue;
      cluster.run(2000);
      queue.put("n1", "x");
      const stranger = cluster.ids.find((node) => queue.stored(node).length === 0) as string;
      const [lacking, ...others] = cluster.ids.filter((node) => node !== stranger);
      const coordinator = isOwn ? stranger : (others[0] as string);
      putAhead(queue, coordinator);

      const { depart } = cluster.network;
      loseMerges(cluster, lacking as string);
      queue.clear(coordinator, undefined, undefined, { timeoutMs: 500 });
      cluster.crash(stranger);
      cluster.start(stranger);
      cluster.run(100);
      cluster.network.depart = depart;
      for (const node of others) loseMerges(cluster, node);
      queue.put(stranger, "a", "ONE");
      cluster.network.depart = depart;
      cluster.run(10_000);
      assert.equal(queue.sorts("n1", "ALL"), "a");
    }
  });
}

test("a retry leaves a clear that has followed its first attempt, although a replica has missed that attempt", () => {
  const queue = new Queue({ limits: NO_REPAIR });
  const { cluster } = queue;
  cluster.run(2000);
  const [beganMs, begunUs] = [cluster.clock.nowMs(), Math.ceil(cluster.clock.wallMs() * 1000)];
  const callStamp = callStampOf(begunUs, 1n, undefined, EMPTY_CONTEXT);
  const attempt = () => ({ callStamp, attempt: { begunUs, repeatedMs: Math.floor(cluster.clock.nowMs() - beganMs) } });
  const { depart } = cluster.network;
  loseMerges(cluster, "n3");
  queue.put("n1", "a", "QUORUM", attempt());
  cluster.run(300);
  cluster.network.depart = depart;
  queue.clear("n2", undefined, undefined, { level: "ALL" });
  queue.put("n3", "a", "ALL", attempt());
  assert.equal(queue.sorts("n1", "ALL"), "");
});

test("a clear does not wait for a member whose clock is behind but who answers, and is survived by its put after a restart", () => {
  const queue = new Queue({ nodes: 4, clock: (index) => ({ offsetMs: index === 0 ? 9000 : 0 }) });
  const { cluster } = queue;
  queue.clear("n1", undefined, undefined, { timeoutMs: 100 });
  const stranger = cluster.ids.find((node) => queue.stored(node).length === 0) as string;
  assert.notEqual(stranger, "n1");
  cluster.crash(stranger);
  cluster.start(stranger);
  cluster.run(1000);
  for (const other of cluster.ids) cluster.network.cut(stranger, other);
  queue.put(stranger, "a", "ANY");
  cluster.network.heal();
  cluster.run(5000);
  assert.equal(queue.sorts("n1", "ALL"), "a");
});

test("a clear is survived by a put at QUORUM with an earlier timestamp, which is stamped again", () => {
  const queue = new Queue({ nodes: 4 });
  const { cluster } = queue;
  queue.clear("n1");
  const stranger = cluster.ids.find((node) => queue.stored(node).length === 0) as string;
  cluster.crash(stranger);
  cluster.wipe(stranger);
  cluster.start(stranger, -8000);
  cluster.run(1000);
  queue.put(stranger, "a", "QUORUM");
  assert.equal(queue.sorts("n1", "ALL"), "a");
});

test("a clear is refused, with the remedy, if a member is down whose clock is further behind than the timeout", () => {
  const queue = new Queue({ clock: (index) => ({ offsetMs: index === 2 ? -5000 : 0 }) });
  queue.put("n1", "a");
  queue.without("n3", () => {
    const outcome = queue.tryClear("n1");
    assert.ok(!outcome.ok && !outcome.failure.mayHaveApplied);
    assert.match(outcome.failure.detail, /a put through n3.* give the clear a timeout that is longer/);
    assert.equal(queue.sorts("n1"), "a");
    queue.clear("n1", undefined, undefined, { timeoutMs: 8000 });
  });
});

test("a clear keeps the idempotency keys of its cells, so that a repeated put brings nothing back", () => {
  const queue = new Queue();
  const id = changeIdOf("first", { kind: "delete" });
  queue.put("n1", "a", "ALL", { id });
  queue.clear("n1");
  queue.cluster.run(100);
  queue.put("n2", "a", "ALL", { id });
  assert.deepEqual([queue.sorts("n1"), areEqual(queue.cluster)], ["", true]);
  queue.put("n2", "a", "ALL", { id: changeIdOf("second", { kind: "delete" }) });
  assert.equal(queue.sorts("n1"), "a");
});

test("a clear is refused while a cell of any key is so far ahead that no clock could be raised above the clear", () => {
  const queue = new Queue();
  queue.put("n1", "a");
  const aheadUs = Math.floor(queue.cluster.member("n1").describe().clockMs + 15_000) * 1000;
  queue.put("n1", "a", "ALL", { key: utf8("other"), context: contextUpTo({ timeUs: aheadUs, actor: 1n }) });
  const outcome = queue.tryClear("n1");
  assert.ok(!outcome.ok && !outcome.failure.mayHaveApplied);
  assert.match(outcome.failure.detail, /try again in 5 s/);
  assert.equal(queue.sorts("n1", "ALL"), "a");
  queue.cluster.run(6000);
  queue.clear("n1");
  assert.equal(queue.sorts("n1", "ALL"), "");
});

test("a clear is refused where an earlier one has a timestamp from clocks that were far ahead, and only there", () => {
  const queue = new Queue({ clock: () => ({ offsetMs: 3_600_000 }) });
  const { cluster } = queue;
  queue.clear("n1", "a", "c", { level: "ALL" });
  for (const node of cluster.ids) cluster.crash(node);
  for (const node of cluster.ids) cluster.start(node, 0);
  cluster.run(5000);
  queue.put("n1", "bd");
  assert.equal(kindOf(queue.tryClear("n1")), "unavailable");
  queue.clear("n1", "c");
  assert.equal(queue.sorts("n1", "ALL"), "b");
});

test("a clear is refused for other cells, and beyond the limit of ranges", () => {
  const queue = new Queue({ limits: { clearedRangesMax: 2 } });
  assert.equal(kindOf(queue.tryClear("n1", "a", "b", { bucket: "row of counter" })), "type-mismatch");
  const ranges = [
    ["a", "b"],
    ["c", "d"],
    ["e", "f"],
    [undefined, "f"],
    ["g", "h"],
  ];
  const kinds = ranges.map(([from, to]) => kindOf(queue.tryClear("n1", from, to)));
  assert.deepEqual(kinds, ["ok", "ok", "too-large", "ok", "ok"]);
});

test("a clear notes its bucket as one of rows", () => {
  const queue = new Queue();
  queue.clear("n1", undefined, undefined, { level: "ALL" });
  const storage = queue.cluster.storage("n2");
  assert.equal(storedBuckets(storage)[0]?.type, "row of register");
});

const MANY = Array.from({ length: 60 }, (_, index) => `${100 + index}`);

test("a mark has its cells purged after a crash too", () => {
  const queue = new Queue({ limits: { scanRowsMax: 16 } });
  queue.put("n1", MANY);
  queue.clear("n1", undefined, "159", { level: "ALL" });
  queue.cluster.crash("n2");
  assert.ok(queue.stored("n2").length > 30);
  queue.cluster.start("n2");
  queue.cluster.run(1000);
  assert.deepEqual(queue.stored("n2"), [MARK, "159"]);
});

const WITH_ID = { id: changeIdOf("first", { kind: "delete" }) };

test("a mark leaves the tombstones alone that earlier clears have kept for their idempotency keys", () => {
  const queue = new Queue();
  const { cluster } = queue;
  queue.put("n1", "abc", "ALL", WITH_ID);
  for (const to of "bcd") {
    queue.clear("n1", undefined, to, { level: "ALL" });
    cluster.run(100);
    assert.equal(queue.has("n1", "a", "ALL"), false);
  }
  cluster.run(100);
  assert.deepEqual([cluster.meter("n1").sum("murmur_purged_cells_total"), areEqual(cluster)], [3, true]);
});

test("a mark's kept tombstones become equal at replicas that had different values", () => {
  const queue = new Queue({ limits: { hintBytesMax: 1 } });
  queue.put("n1", "a", "ALL", WITH_ID);
  queue.without("n3", () => {
    queue.put("n1", "a", "QUORUM");
    queue.clear("n1");
  });
  queue.cluster.runUntil(() => areEqual(queue.cluster));
  assert.equal(queue.sorts("n3", "ALL"), "");
});

test("a mark has its last cells purged although each new clear begins at the first cell again", () => {
  const queue = new Queue({ limits: { scanRowsMax: 16 } });
  queue.put("n1", MANY, "ALL", WITH_ID);
  queue.put("n1", "a");
  for (let count = 0; count < 100 && queue.stored("n1").includes("a"); count++) queue.clear("n1");
  assert.equal(queue.stored("n1").includes("a"), false);
});

test("a mark is collected, but only when every replica has purged", () => {
  const queue = new Queue({ limits: COLLECTS_SOON });
  const { cluster } = queue;
  queue.put("n1", "ab");
  // An unreadable cell that cannot be repaired holds up the purge.
  const key = queue.storageKeys("n1")[0] as Uint8Array;
  const readable = new Map([[bytesToMapKey(key), { key, value: cluster.storage("n1").durable(key) }]]);
  for (const node of cluster.ids) cluster.disk(node).damage(key);
  queue.clear("n1", undefined, undefined, { level: "ALL" });
  cluster.run(10_000);
  for (const node of cluster.ids) cluster.disk(node).write(readable);
  assert.equal(queue.sorts("n1", "ALL"), "");
  cluster.runUntil(() => cluster.ids.every((node) => queue.stored(node).length === 0));
});

test("a mark fails the reads of its replica while it is damaged, and is repaired", () => {
  const queue = new Queue();
  queue.put("n1", "ab");
  queue.clear("n1", "a", "b", { level: "ALL" });
  const { cluster } = queue;
  cluster.run(100);
  cluster.disk("n1").damage(markKeyOf(queue.storageKeys("n1")[0] as Uint8Array));
  const damagedBefore = cluster.meter("n1").sum("murmur_repaired_rows_total");
  assert.deepEqual([queue.has("n1", "b", "ALL"), queue.has("n1", "a")], ["failed", false]);
  cluster.runUntil(() => cluster.meter("n1").sum("murmur_repaired_rows_total") > damagedBefore);
  assert.deepEqual([queue.sorts("n1", "ALL"), areEqual(cluster)], ["b", true]);
});
