/** Cleared ranges in a feed. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { isMarkState } from "../../../src/core/crdt/rows/clear-mark.js";
import { ALL_JOURNALS } from "../../../src/core/feed/journal.js";
import type { Message } from "../../../src/core/rpc/messages.js";
import { NO_BYTES, utf8 } from "../../../src/util/bytes.js";
import { CARRIER_MS, FeedCluster, Follower, isBackground, put } from "./feed-cluster.js";

const ROW = { bucket: "row" };

/** A cluster whose key `k` has the cells a to h, and a reader that has them. */
function setUp(): { cluster: FeedCluster; reader: Follower } {
  const cluster = new FeedCluster({ types: [ROW.bucket] });
  const reader = new Follower(cluster, ROW);
  for (const sort of "abcdefgh") cluster.change(`k/${sort}`, put("1"), { ...ROW, level: "ALL" });
  reader.catchUp();
  return { cluster, reader };
}

const cellsOf = ({ mirror }: Follower) =>
  [...mirror.keys()]
    .map((name) => name.slice(2))
    .sort()
    .join("");

test("a clear arrives as one change with its bounds, and neither purging nor an earlier range adds one", () => {
  const { cluster, reader } = setUp();
  cluster.clearCells("b", "e");
  assert.deepEqual(reader.followFor(1000), ["k cleared b..e"]);
  assert.equal(cluster.member("n1").describe().rows, 6, "five cells and the mark are left");
  cluster.clearCells("g", undefined);
  cluster.clearCells("c", "d");
  assert.deepEqual(reader.catchUp(), ["k cleared g..", "k cleared c..d"]);
  assert.equal(cellsOf(reader), "aef");
});

test("a queue that was trimmed many times is delivered as trimmed once", () => {
  const { cluster, reader } = setUp();
  for (const to of "bcdef") cluster.clearCells(undefined, to);
  assert.deepEqual(reader.catchUp(), ["k cleared ..f"]);
});

test("the survivors follow a clear, on as many pages as they need, and the mark waits for them", () => {
  const { cluster, reader } = setUp();
  // n3 gets the clear only when the reader has had the later writes, so it is delivered again after them.
  const isClear = (message: Message) => message.kind === "merge" && isMarkState(message.entries[0]?.state ?? NO_BYTES);
  cluster.loses = (message, to) =>
    isBackground(message) || (to === "n3" && (isClear(message) || message.kind === "range"));
  cluster.clearCells("b", "h", "n1", "QUORUM");
  for (const sort of "cdef") cluster.change(`k/${sort}`, put("2"), { ...ROW, level: "ALL" });
  reader.catchUp();
  assert.equal(cellsOf(reader), "acdefh");
  cluster.loses = undefined;
  const entriesAtN3 = () => cluster.disk("n3").keys(ALL_JOURNALS.from, ALL_JOURNALS.to, 100).length;
  const before = entriesAtN3();
  cluster.runUntil(() => entriesAtN3() > before);
  const { markMs } = reader;
  assert.deepEqual(reader.page({ limit: 2 }), ["k cleared b..h", "k/c=2"]);
  reader.at = "n2";
  assert.deepEqual(reader.page({ limit: 2 }), ["k/d=2", "k/e=2"]);
  assert.equal(reader.markMs, markMs);
  assert.deepEqual(reader.catchUp(), ["k/f=2"]);
  assert.ok(reader.markMs > markMs);
});

test("a clear that only one replica has is delivered, and takes effect", () => {
  const { cluster, reader } = setUp();
  cluster.loses = (message) => isBackground(message) || message.kind === "merge";
  cluster.clearCells("b", undefined, "n3", "ONE");
  cluster.loses = (message, to) => isBackground(message) || (to === "n3" && message.kind !== "journal-read");
  reader.catchUp();
  assert.equal(cellsOf(reader), "a");
});

test("new disks repeat a clear, and a reader is told if they cannot because its mark is collected", () => {
  const { cluster, reader } = setUp();
  const late = new Follower(cluster, ROW);
  cluster.clearCells("b", undefined);
  cluster.replaceDisks();
  reader.catchUp();
  assert.equal(cellsOf(reader), "a");
  cluster.run(3 * CARRIER_MS);
  assert.equal(cluster.member("n1").describe().rows, 1);
  reader.catchUp();
  cluster.replaceDisks();
  assert.ok(!reader.catchUp().includes("cursor-expired"));
  assert.deepEqual(late.catchUp(), ["cursor-expired"]);
});

test("several cleared ranges that reach a disk in one commit are all delivered", () => {
  const { cluster, reader } = setUp();
  cluster.clearCells("b", "c");
  cluster.clearCells("d", "e");
  cluster.clearCells("f", "g");
  cluster.replaceDisks();
  assert.ok(!reader.catchUp().includes("cursor-expired"));
  assert.equal(cellsOf(reader), "acegh");
});

test("a page carries many clears with their survivors, and each entry is read once", () => {
  const cluster = new FeedCluster({ types: [ROW.bucket] });
  const reader = new Follower(cluster, ROW);
  const all = { ...ROW, level: "ALL", timeoutMs: 2000 } as const;
  for (let record = 0; record < 40; record++) {
    assert.ok(cluster.clear("n1", { ...all, key: utf8(`k${record}`), from: undefined, to: undefined }).ok);
    cluster.change(`k${record}/a`, put("1"), all);
  }
  assert.equal(reader.page({ limit: 1000 }).filter((change) => change.includes("cleared")).length, 40);
  assert.equal(reader.mirror.size, 40);
  assert.deepEqual(reader.catchUp(), []);
  assert.equal(cluster.counted("murmur_feed_entries_read_total"), 3 * 80);
});

test("pages of any size end among clears that overlap and their survivors, and miss none", () => {
  const { cluster, reader } = setUp();
  const [before, cells] = [reader.cursor, [...reader.mirror]];
  for (const [from, to] of ["ac", "be", "ef", "gi"]) cluster.clearCells(from, to);
  for (const sort of "bcdg") cluster.change(`k/${sort}`, put("2"), { ...ROW, level: "ALL" });
  for (let limit = 1; limit <= 14; limit++) {
    reader.cursor = before;
    for (const [name, value] of cells) reader.mirror.set(name, value);
    const changes = Array.from({ length: 20 }, () => reader.page({ limit }));
    assert.ok(changes.every(({ length }) => length <= limit));
    assert.match(changes.flat().join(), /a\.\.c,k\/b=2,.*b\.\.e,k\/b=2,k\/c=2,k\/d=2,.*e\.\.f,.*g\.\.i,k\/g=2/);
    assert.equal(cellsOf(reader), "bcdfg", `with a limit of ${limit}`);
  }
});
