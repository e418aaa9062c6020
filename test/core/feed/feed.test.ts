/** Pages of changes in a cluster without faults: types, filters, waiting, limits, and switching a feed on and off. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { altered } from "../../../src/core/cluster-log/alter.js";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import type { ChangesOutcome, ChangesPage } from "../../../src/core/feed/feed-api.js";
import { ALL_JOURNALS } from "../../../src/core/feed/journal.js";
import { AGREED_BUCKET } from "../../../src/sim/cells.js";
import { bloomFilterOf } from "../../../src/util/bloom-filter.js";
import { textOf, utf8 } from "../../../src/util/bytes.js";
import { BUCKET, FeedCluster, Follower, isBackground, put } from "./feed-cluster.js";

const kindOf = (outcome: ChangesOutcome | undefined) =>
  outcome !== undefined && "refusal" in outcome ? outcome.refusal.kind : outcome?.ok;
const recordsOf = (cluster: FeedCluster, node: string) =>
  cluster.storage(node).scan(ALL_JOURNALS.from, ALL_JOURNALS.to, 100_000).length;

function switchFeed(cluster: FeedCluster, kind: "feed-on" | "feed-off", nodes = cluster.ids): void {
  cluster.follow(altered(cluster.topology, [{ kind, bucket: BUCKET }], 0), nodes);
}

test("a reader gets each changed key once, in its latest state, through any node", () => {
  const cluster = new FeedCluster({ nodes: 5 });
  cluster.put("before", "0");
  cluster.run(100);
  const reader = new Follower(cluster);
  cluster.put("a", "1");
  cluster.put("b", "1");
  cluster.put("a", "2");
  cluster.change("before", { kind: "delete" });
  cluster.run(100);
  reader.at = "n4";
  assert.deepEqual(reader.catchUp(), ["a=2", "b=1", "before deleted"]);
  assert.ok(cluster.nodeClock("n1").wallMs() - reader.markMs < 50, "the mark has moved");
  assert.equal(cluster.counted("murmur_read_repairs_total"), 0);
  assert.ok((reader.cursor as string).length < 200);
});

test("pages keep their limit, and have no duplicates when all replicas have the writes", () => {
  const cluster = new FeedCluster({ limits: { scanRowsMax: 16 } });
  const reader = new Follower(cluster, { limit: 7 });
  const keys = Array.from({ length: 60 }, (_, index) => `k${index}`);
  for (const key of keys) cluster.put(key, "v", "n1", "ALL");
  const first = reader.ask() as ChangesPage;
  assert.deepEqual([first.changes.length, first.hasMore], [7, true]);
  assert.deepEqual(
    reader.catchUp(),
    keys.map((key) => `${key}=v`),
  );
});

test("a reader that names its keys is not woken by the changes of others", () => {
  const cluster = new FeedCluster({ nodes: 5 });
  const reader = new Follower(cluster, { prefix: utf8("k"), wantedKeys: bloomFilterOf([utf8("k1"), utf8("k2")]) });
  const { outcomes } = reader.begin({ waitMs: 5000 });
  cluster.run(50);
  const entriesRead = cluster.counted("murmur_feed_entries_read_total");
  for (const key of ["k3", "k4", "k5"]) cluster.put(key, "other");
  cluster.run(50);
  assert.deepEqual([outcomes, cluster.counted("murmur_feed_entries_read_total")], [[], entriesRead]);
  cluster.put("k2", "wanted");
  cluster.run(50);
  assert.deepEqual(reader.take(outcomes[0] as ChangesPage), ["k2=wanted"]);
});

test("every type has a feed", () => {
  const ops = {
    counter: [{ kind: "add", by: 2 }, 'k={"value":2}'],
    set: [{ kind: "edit-set", add: ["x"], remove: [] }, 'k={"value":["x"]}'],
    map: [{ kind: "edit-map", set: [["f", "1"]], counters: [], sets: [], maps: [], remove: [] }, 'k={"value":{"f":1}}'],
    siblings: [put("v"), "k=v"],
    redis: [put("v"), "k=v"],
    row: [put("v"), "k/s=v"],
    "row of counter": [{ kind: "add", by: 3 }, 'k/s={"value":3}'],
    [AGREED_BUCKET]: [put("v"), "k=v"],
  } as const;
  const cluster = new FeedCluster({ types: Object.keys(ops) });
  for (const [bucket, [op, expected]] of Object.entries(ops)) {
    const reader = new Follower(cluster, { bucket });
    const name = expected.split("=")[0] as string;
    cluster.change(name, op, { bucket });
    cluster.run(200);
    assert.deepEqual(reader.catchUp(), [expected], bucket);
    cluster.change(name, { kind: "delete" }, { bucket });
    cluster.run(200);
    assert.deepEqual(reader.catchUp(), [`${name} deleted`], bucket);
  }
});

test("a waiting reader is answered a few milliseconds after a write of a key that it wants, and by no other", () => {
  const cluster = new FeedCluster();
  for (const filter of [{ prefix: utf8("eu:") }, { key: utf8("eu:1") }]) {
    const reader = new Follower(cluster, filter);
    const { outcomes } = reader.begin({ waitMs: 20_000 });
    cluster.run(1500);
    for (const key of ["us:1", "eu", ...("key" in filter ? ["eu:10"] : [])]) cluster.put(key, "other");
    cluster.run(1200);
    assert.equal(outcomes.length, 0);
    cluster.put("eu:1", "wanted", "n2");
    cluster.run(20);
    assert.deepEqual(reader.take(outcomes[0] as ChangesPage), ["eu:1=wanted"]);
    cluster.run(100);
  }
});

test("a waiting reader gets a write on one page, although its replicas store it one after the other", () => {
  const cluster = new FeedCluster();
  cluster.storage("n3").delaySyncs(4);
  const reader = new Follower(cluster);
  for (const at of cluster.ids) {
    const { outcomes } = reader.begin({ waitMs: 5000 });
    cluster.run(50);
    cluster.put("k", at, at);
    cluster.run(50);
    assert.deepEqual(reader.take(outcomes[0] as ChangesPage), [`k=${at}`]);
    assert.deepEqual(reader.page(), []);
  }
});

test("a wait ends by its time, by its caller, or when the node stops", () => {
  const cluster = new FeedCluster();
  const reader = new Follower(cluster);
  const beganMs = cluster.clock.nowMs();
  const { markMs } = reader;
  assert.deepEqual(reader.page({ waitMs: 2500 }), []);
  assert.ok(Math.abs(cluster.clock.nowMs() - beganMs - 2500) < 20);
  assert.ok(reader.markMs >= markMs + 2000, "the mark moves meanwhile");

  const ended = reader.begin({ waitMs: 20_000 });
  cluster.run(300);
  ended.endWait();
  assert.deepEqual(ended.outcomes.map(kindOf), [true]);
  ended.endWait();

  const stopped = reader.begin({ waitMs: 20_000 });
  cluster.run(300);
  cluster.stop("n1", () => {});
  cluster.runUntil(() => !cluster.runs("n1"));
  assert.deepEqual(stopped.outcomes.map(kindOf), [false]);
});

test("a node refuses too many readers, texts that are no cursors of the bucket, and buckets without a feed", () => {
  const cluster = new FeedCluster({ types: [BUCKET, "set"], limits: { feedReadersPendingMax: 2 } });
  const reader = new Follower(cluster);
  const cursor = reader.cursor as string;
  for (const after of ["", "now", cursor.slice(0, -2), `B${cursor.slice(1)}`]) {
    assert.equal(kindOf(reader.ask({ after })), "bad-cursor");
  }
  assert.equal(kindOf(reader.ask({ bucket: "set" })), "bad-cursor");
  assert.equal(kindOf(reader.ask({ bucket: "other", after: undefined })), "no-feed");
  const [first] = [reader.begin({ waitMs: 5000 }), reader.begin({ waitMs: 5000 })];
  cluster.run(100);
  assert.equal(kindOf(reader.ask({ waitMs: 10 })), "too-many-readers");
  assert.equal(kindOf(reader.ask()), true, "those that wait crowd out none that does not");
  reader.begin();
  reader.begin();
  assert.equal(kindOf(reader.ask()), "too-many-readers");
  first?.endWait();
  assert.equal(kindOf(reader.ask({ waitMs: 10 })), true);
});

test("values that are too large for one page come on several", () => {
  const limits = { batchAnswerBytesMax: 2500, syncBatchBytesMax: 2500 };
  const cluster = new FeedCluster({ types: [BUCKET, AGREED_BUCKET], limits });
  for (const bucket of [BUCKET, AGREED_BUCKET]) {
    const reader = new Follower(cluster, { bucket });
    for (const [index, bytes] of [1000, 3000, 1000, 1000, 1000].entries()) {
      cluster.change(`k${index}`, put("x".repeat(bytes)), { bucket });
    }
    assert.ok(reader.page().length < 5);
    reader.catchUp();
    assert.equal(reader.mirror.size, 5);
  }
});

test("a feed is switched on for a bucket with data, and switching it off removes the journals", () => {
  const cluster = new FeedCluster({ bucket: {} });
  cluster.put("old", "0", "n1", "ALL");
  assert.equal(recordsOf(cluster, "n1"), 0);
  switchFeed(cluster, "feed-on");
  const reader = new Follower(cluster);
  for (let index = 0; index < 300; index++) cluster.put("new", String(index), "n1", "ALL");
  assert.deepEqual([...new Set(reader.catchUp())], ["new=299"]);

  cluster.crash("n3");
  switchFeed(cluster, "feed-off");
  assert.deepEqual(reader.catchUp(), ["no-feed"]);
  cluster.put("unseen", "1");
  switchFeed(cluster, "feed-on");
  assert.deepEqual(reader.catchUp(), ["cursor-expired"]);
  cluster.start("n3");
  cluster.run(2000);
  assert.ok(cluster.ids.every((node) => recordsOf(cluster, node) <= 2));
  switchFeed(cluster, "feed-off");
  cluster.run(500);
  assert.ok(cluster.ids.every((node) => recordsOf(cluster, node) === 0));
});

test("a reader begins when the nodes that are up have heard of the feed, and is told if one has written without entries", () => {
  const cluster = new FeedCluster({ bucket: {}, replication: 1 });
  const topology = altered(cluster.topology, [{ kind: "feed-on", bucket: BUCKET }], 0);
  cluster.follow(topology, ["n1"]);
  cluster.clock.after(100, () => cluster.follow(topology, ["n2"]));
  const reader = new Follower(cluster);
  for (const key of "abcdefgh") cluster.put(key, "1", "n3");
  reader.page();
  assert.ok(reader.mirror.size > 0 && reader.mirror.size < 8, "n2 has journaled its keys, and n3 has not");
  cluster.follow(topology, ["n3"]);
  assert.deepEqual(reader.catchUp(), ["cursor-expired"]);
});

test("a write that is on its way to the disks when the feed is switched on is listed, or else delivered", () => {
  const cluster = new FeedCluster({ bucket: {} });
  // A node sends a write only when it has stored a bound for its timestamps, which this one makes it do.
  cluster.put("first", "0", "n1", "ALL");
  for (const node of cluster.ids) cluster.storage(node).commitMs = 200;
  const address = { bucket: BUCKET, key: utf8("k"), level: "QUORUM", timeoutMs: 2000 } as const;
  cluster.member("n1").write({ ...address, op: put("1"), context: EMPTY_CONTEXT }, () => {});
  cluster.run(50);
  switchFeed(cluster, "feed-on");
  const reader = new Follower(cluster);
  const listed = cluster.read("n1", { ...address, hedge: DEFAULT_HEDGE, readRepair: false });
  assert.ok(listed.ok);
  cluster.run(2000);
  reader.catchUp();
  const [content] = listed.view.contents;
  assert.equal(reader.mirror.get("k") ?? (content && textOf(content.value)), "1");
});

test("a feed has readers although the commits that begin its journals have failed", () => {
  const cluster = new FeedCluster({ bucket: {} });
  for (const node of cluster.ids) cluster.disk(node).fail(1, "full");
  switchFeed(cluster, "feed-on");
  cluster.run(100);
  const reader = new Follower(cluster);
  assert.ok(cluster.ids.every((node) => recordsOf(cluster, node) === 0));
  cluster.put("k", "1", "n1", "ALL");
  assert.deepEqual(reader.catchUp(), ["k=1"]);
});

test("a new disk warns if it has got rows before it heard of the feed, and only then", () => {
  for (const keys of ["", "a"]) {
    const cluster = new FeedCluster({ bucket: {} });
    cluster.loses = isBackground;
    cluster.crash("n3");
    cluster.wipe("n3");
    cluster.start("n3");
    cluster.run(2000);
    for (const key of keys) cluster.put(key, "1");
    cluster.run(100);
    cluster.follow(altered(cluster.topology, [{ kind: "feed-on", bucket: BUCKET }], 0));
    const warnings = cluster.logLines.filter((line) => line.includes("n3 this store is rebuilding and got rows"));
    assert.equal(warnings.length, keys.length);
  }
});

test("a journal is trimmed by age and by size, and readers that needed those entries are told", () => {
  const cluster = new FeedCluster({ limits: { feedKeptMs: 3000, feedBytesMax: 2000 } });
  const away = new Follower(cluster);
  const reader = new Follower(cluster);
  for (const key of "abc") cluster.put(key, "1", "n1", "ALL");
  assert.deepEqual(reader.followFor(4000), ["a=1", "b=1", "c=1"]);
  assert.deepEqual(away.catchUp(), ["cursor-expired"]);
  assert.equal(recordsOf(cluster, "n1"), 2);

  cluster.crash("n2");
  cluster.start("n2");
  cluster.run(500);
  for (let index = 0; index < 100; index++) cluster.put(`k${index}`, "1", "n1", "ALL");
  cluster.run(300);
  const bytes = cluster.meter("n2").sum("murmur_feed_journal_bytes");
  assert.ok(bytes > 1900 && bytes <= 2000, `${bytes} bytes`);
  assert.ok(recordsOf(cluster, "n2") < 45);
  assert.deepEqual(reader.catchUp(), ["cursor-expired"]);
});

test("trimming keeps up with bulk writes", () => {
  const cluster = new FeedCluster({ nodes: 1, limits: { feedBytesMax: 2000, tombstoneCollectionIntervalMs: 1 } });
  const how = { bucket: BUCKET, op: put("v"), context: EMPTY_CONTEXT, level: "ONE", timeoutMs: 2000 } as const;
  const writes = Array.from({ length: 1000 }, (_, index) => ({ ...how, key: utf8(`k${index}`) }));
  for (let batches = 0; batches < 15; batches++) {
    let isWritten = false;
    cluster.member("n1").batch({ reads: [], writes }, (outcome) => {
      isWritten = outcome.writes.every(({ ok }) => ok);
    });
    cluster.runUntil(() => isWritten);
  }
  const records = recordsOf(cluster, "n1");
  assert.ok(records < 6 * writes.length, `${records} records`);
});

test("a write that wakes many readers begins their rounds over several turns, and each gets it", () => {
  const cluster = new FeedCluster({ nodes: 1 });
  const readers = Array.from({ length: 100 }, () => new Follower(cluster));
  const pages = readers.map((reader) => reader.begin({ waitMs: 5000 }).outcomes);
  cluster.run(50);
  const counts = new Set<number>();
  cluster
    .member("n1")
    .write(
      { bucket: BUCKET, key: utf8("k"), op: put("v"), context: EMPTY_CONTEXT, level: "QUORUM", timeoutMs: 1000 },
      () => {},
    );
  cluster.runUntil(() => counts.add(pages.flat().length).has(readers.length));
  assert.ok(counts.size > 10, `the pages came in ${counts.size} steps`);
  for (const [index, reader] of readers.entries())
    assert.deepEqual(reader.take(pages[index]?.[0] as ChangesPage), ["k=v"]);
});
