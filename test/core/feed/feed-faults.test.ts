/** The promise of a feed under faults. Each mutant of test/sim/mutants/feed-mutants.ts fails one of these tests. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { altered } from "../../../src/core/cluster-log/alter.js";
import type { ChangesPage } from "../../../src/core/feed/feed-api.js";
import { ALL_JOURNALS } from "../../../src/core/feed/journal.js";
import { AGREED_BUCKET } from "../../../src/sim/cells.js";
import type { SimClusterOptions } from "../../../src/sim/sim-cluster.js";
import { topologiesOfChange } from "../../sim/topologies.js";
import { BUCKET, CARRIER_MS, FeedCluster, Follower, isBackground, put } from "./feed-cluster.js";

const KEYS = [..."abcdefgh"];
/** The time after which a tombstone is collected, in a cluster that is whole. */
const COLLECTED_MS = 3 * CARRIER_MS;
const unique = (changes: readonly string[]) => [...new Set(changes)].sort();

/** Writes a value that reaches n3 alone. Anti-entropy and hints stay off. */
function putAtN3Alone(cluster: FeedCluster, key: string, text: string): void {
  cluster.loses = (message) => isBackground(message) || message.kind === "merge";
  cluster.put(key, text, "n3", "ONE");
  cluster.loses = isBackground;
}

test("a write that only one replica has is delivered, though the read asks the others", () => {
  const cluster = new FeedCluster();
  const reader = new Follower(cluster);
  putAtN3Alone(cluster, "k", "lone");
  cluster.loses = (message, to) => isBackground(message) || (message.kind === "read" && to === "n3");
  assert.deepEqual(unique(reader.catchUp()), ["k=lone"]);
});

test("a write is delivered from the replicas that anti-entropy has brought it to, when its first one is down", () => {
  const cluster = new FeedCluster();
  const reader = new Follower(cluster);
  putAtN3Alone(cluster, "k", "lone");
  cluster.loses = undefined;
  cluster.run(8000);
  cluster.crash("n3");
  assert.deepEqual(reader.catchUp(), ["k=lone"]);
});

/** The mirror of a reader after a move from n1 to n2, in which a put has failed that n2 alone had for a long time. */
function mirrorAfterMove(options: Partial<SimClusterOptions>): Record<string, string> {
  const cluster = new FeedCluster({ nodes: 2, spares: 1, replication: 1, ...options });
  const reader = new Follower(cluster);
  const topologies = topologiesOfChange(cluster.config, cluster.topology, { members: ["n2"] });
  const passPhases = (count: number) => {
    for (const topology of topologies.splice(0, count)) {
      cluster.follow(topology);
      cluster.run(200);
    }
  };
  cluster.loses = (message, to) => isBackground(message) || (message.kind === "merge" && to === "n1");
  passPhases(topologies.findIndex(({ phase }) => phase === "read-new"));
  assert.throws(() => cluster.put("k", "failed", "n2"), /this key is being moved/);
  cluster.run(2 * CARRIER_MS);
  cluster.loses = isBackground;
  reader.catchUp();

  // The former replica gets the write from the new one, and leaves before the reader comes to that entry.
  cluster.loses = undefined;
  cluster.runUntil(() => cluster.member("n2").progress().unreadyNew === 0);
  passPhases(topologies.length);
  reader.at = "n2";
  reader.followFor(1000);
  return Object.fromEntries(reader.mirror);
}

test("a failed write that only the new replica of a moving key has is delivered at any age, also from afar", () => {
  assert.deepEqual(mirrorAfterMove({}), { k: "failed" });
  const place = (index: number) => ({ datacenter: `dc${index + 1}`, rack: "r1" });
  assert.deepEqual(mirrorAfterMove({ place, largeBytesMin: 1 }), { k: "failed" });
});

test("a key does not go back when the entry of an earlier value comes late", () => {
  const cluster = new FeedCluster();
  const reader = new Follower(cluster);
  putAtN3Alone(cluster, "k", "early");
  cluster.loses = (message, to) =>
    isBackground(message) || (to === "n3" && message.kind !== "ping" && message.kind !== "pong");
  cluster.put("k", "late");
  assert.deepEqual(reader.page(), ["k=late"]);
  cluster.loses = isBackground;
  assert.deepEqual(unique(reader.catchUp()), ["k=late"]);
});

test("a key does not go back when an earlier value is on a majority only with a replica that is not ready", () => {
  const cluster = new FeedCluster({ bucket: { feed: true, clientStamps: true } });
  const reader = new Follower(cluster);
  const stampUs = cluster.clock.wallMs() * 1000;
  cluster.loses = (message, to) => isBackground(message) || (message.kind === "merge" && to === "n3");
  cluster.change("k", put("late"), { stampUs });
  assert.deepEqual(reader.catchUp(), ["k=late"]);
  cluster.crash("n2");
  cluster.wipe("n2");
  cluster.start("n2");
  cluster.run(1000);
  cluster.loses = isBackground;
  cluster.change("k", put("early"), { stampUs: stampUs - 1000, at: "n3", level: "ONE" });
  cluster.run(50);
  assert.deepEqual(unique(reader.catchUp()), ["k=late"]);
});

test("a node that was down is read from where the reader left it, and the mark has waited for it", () => {
  const cluster = new FeedCluster({ replication: 1 });
  const reader = new Follower(cluster);
  const { markMs } = reader;
  for (const key of KEYS) cluster.put(key, "1");
  cluster.crash("n3");
  cluster.run(5000);
  reader.catchUp();
  const [ofOthers, ...more] = reader.mirror.keys();
  assert.ok(ofOthers !== undefined && more.length < KEYS.length - 1, "n3 has some of the keys");
  cluster.put(ofOthers, "2");
  assert.deepEqual(reader.catchUp(), [`${ofOthers}=2`]);
  assert.equal(reader.markMs, markMs);
  cluster.start("n3");
  reader.followFor(1500);
  assert.deepEqual([...reader.mirror.keys()].sort(), KEYS);
  assert.ok(reader.markMs > markMs + 5000);
});

test("a node that is cut off from most others does not let its reader think that nothing happens", () => {
  const cluster = new FeedCluster();
  const reader = new Follower(cluster);
  cluster.network.partition([["n1"], ["n2", "n3"]]);
  cluster.put("k", "1", "n2");
  assert.deepEqual(reader.catchUp(), ["unavailable"]);
  reader.at = "n2";
  assert.deepEqual(reader.catchUp(), ["k=1"]);
});

test("a reader catches up if the round trip to most nodes takes 30 % of its timeout", () => {
  const place = (index: number) => ({ datacenter: `dc${index + 1}`, rack: "r1" });
  const cluster = new FeedCluster({ place, replication: { dc1: 1, dc2: 1, dc3: 1 }, distanceMs: 300 });
  cluster.run(10_000);
  const reader = new Follower(cluster);
  cluster.put("k", "1", "n2");
  assert.deepEqual(unique(reader.catchUp()), ["k=1"]);
});

test("a reader has not caught up while a node that is up is unread", () => {
  const cluster = new FeedCluster();
  const reader = new Follower(cluster);
  putAtN3Alone(cluster, "k", "lone");
  cluster.loses = (message, to) => isBackground(message) || (message.kind === "journal-read" && to === "n3");
  for (let pages = 0; pages < 2; pages++) {
    const beganMs = cluster.clock.nowMs();
    const { changes, hasMore } = reader.ask() as ChangesPage;
    assert.deepEqual([changes, hasMore], [[], true]);
    assert.ok(cluster.clock.nowMs() - beganMs >= 100, "a reader that asks again at once does not spin");
  }
  cluster.loses = isBackground;
  assert.deepEqual(unique(reader.catchUp()), ["k=lone"]);
});

test("a stalled node delays one page, and is waited for again when it has answered in time", () => {
  const cluster = new FeedCluster();
  const reader = new Follower(cluster);
  cluster.loses = (message, to) => message.kind === "journal-read" && to === "n3";
  const wereDelayed = ["a", "b", "c"].map((key) => {
    cluster.put(key, "1", "n1", "ALL");
    const beganMs = cluster.clock.nowMs();
    assert.deepEqual(reader.page(), [`${key}=1`]);
    return cluster.clock.nowMs() - beganMs > 50;
  });
  assert.deepEqual(wereDelayed, [true, false, false]);
  const { markMs } = reader;
  cluster.loses = undefined;
  reader.catchUp();
  assert.ok(reader.markMs > markMs);
});

test("the cursor of another cluster expires, though its mark is above the horizon", () => {
  const [original, standby] = [1, 2].map((seed) => {
    const cluster = new FeedCluster({ seed, bucket: {} });
    cluster.run(seed * 100);
    cluster.follow(altered(cluster.topology, [{ kind: "feed-on", bucket: BUCKET }], 0));
    cluster.run(5000);
    return cluster;
  }) as [FeedCluster, FeedCluster];
  const reader = new Follower(standby);
  reader.cursor = new Follower(original).cursor;
  standby.loses = (message, to) => message.kind === "journal-read" && to === "n3";
  assert.deepEqual(reader.catchUp(), ["unavailable"]);
  standby.crash("n3");
  standby.run(5000);
  assert.deepEqual(reader.catchUp(), ["cursor-expired"]);
});

test("a cursor does not count as foreign while all nodes that it names are down", () => {
  const [small, large] = [2, 5].map((nodes) => {
    const cluster = new FeedCluster({ seed: nodes, nodes, replication: 2, bucket: {} });
    cluster.run(nodes * 10);
    cluster.follow(altered(cluster.topology, [{ kind: "feed-on", bucket: BUCKET }], 0));
    cluster.run(5000);
    return cluster;
  }) as [FeedCluster, FeedCluster];
  // To n3, n4 and n5, this is like a cursor from before they have joined.
  const reader = new Follower(large);
  reader.cursor = new Follower(small).cursor;
  reader.at = "n3";
  for (const node of small.ids) large.crash(node);
  large.run(5000);
  assert.deepEqual(reader.catchUp(), ["unavailable"]);
  large.start("n1");
  large.run(5000);
  assert.deepEqual(reader.catchUp(), ["cursor-expired"]);
});

test("new disks repeat the changes since the mark, deletes of old values among them, but no old values", () => {
  const cluster = new FeedCluster();
  const reader = new Follower(cluster);
  for (const key of ["old", "deleted"]) cluster.put(key, "1");
  reader.followFor(2 * CARRIER_MS);
  cluster.put("new", "1");
  cluster.deleteSeen("deleted");
  cluster.replaceDisks();
  assert.deepEqual(unique(reader.catchUp()), ["deleted deleted", "new=1"]);
});

test("new disks repeat every value of a bucket whose clients set the timestamps", () => {
  const cluster = new FeedCluster({ bucket: { feed: true, clientStamps: true } });
  const reader = new Follower(cluster);
  cluster.change("k", put("1"), { stampUs: 1000 });
  cluster.replaceDisks();
  assert.deepEqual(unique(reader.catchUp()), ["k=1"]);
});

test("new disks repeat a backdated put, and none stores one that is too old for that", () => {
  const cluster = new FeedCluster();
  const reader = new Follower(cluster);
  reader.followFor(2 * CARRIER_MS);
  const backdatedBy = (ms: number) => ({ stampUs: Math.floor(cluster.clock.wallMs() - ms) * 1000, isBackdated: true });
  cluster.change("k", put("1"), backdatedBy(CARRIER_MS / 2));
  assert.throws(() => cluster.change("late", put("1"), backdatedBy(2 * CARRIER_MS)));
  cluster.replaceDisks();
  assert.deepEqual(unique(reader.catchUp()), ["k=1"]);
});

test("a collected tombstone is delivered from the journals, and a reader is told if these are gone", () => {
  const cluster = new FeedCluster();
  cluster.put("k", "1", "n1", "ALL");
  const early = new Follower(cluster);
  const late = new Follower(cluster);
  cluster.change("k", { kind: "delete" });
  cluster.run(COLLECTED_MS);
  assert.equal(cluster.counted("murmur_tombstones_collected_total"), 3);
  assert.deepEqual(early.catchUp(), ["k deleted"]);
  cluster.replaceDisks();
  assert.deepEqual(early.catchUp(), []);
  assert.deepEqual(late.catchUp(), ["cursor-expired"]);
});

test("a reader is told when all stores were set back to copies", () => {
  const cluster = new FeedCluster();
  const reader = new Follower(cluster);
  cluster.put("k", "1", "n1", "ALL");
  for (const node of cluster.ids) cluster.disk(node).copy();
  cluster.put("k", "2", "n1", "ALL");
  reader.followFor(1000);
  for (const node of cluster.ids) {
    cluster.crash(node);
    cluster.disk(node).restore("files");
  }
  cluster.startAll(3000);
  assert.deepEqual(reader.catchUp(), ["cursor-expired"]);
  assert.deepEqual(new Follower(cluster).followFor(1000), []);
});

test("a node that was down for longer than entries are kept does not trim them before they are read", () => {
  const cluster = new FeedCluster({ limits: { feedKeptMs: 3000 } });
  const reader = new Follower(cluster);
  for (const key of KEYS) cluster.put(key, "1", "n1", "ALL");
  cluster.crash("n3");
  cluster.run(1500);
  reader.followFor(5000);
  cluster.start("n3");
  assert.deepEqual(
    unique(reader.followFor(2000)),
    KEYS.map((key) => `${key}=1`),
  );
});

test("no tombstone of a feed is collected while a member is down, so its new disk expires no reader", () => {
  const cluster = new FeedCluster({ nodes: 5, partitions: 16 });
  const reader = new Follower(cluster);
  cluster.crash("n5");
  for (const key of KEYS) cluster.change(key, { kind: "delete" });
  reader.followFor(COLLECTED_MS + CARRIER_MS);
  cluster.replaceDisks(["n5"]);
  assert.ok(!reader.followFor(2 * COLLECTED_MS).includes("cursor-expired"));
  assert.equal(cluster.counted("murmur_tombstones_collected_total"), 3 * KEYS.length);
});

test("an agreed write is delivered while it is only accepted, and in no row", () => {
  const cluster = new FeedCluster({ types: [AGREED_BUCKET] });
  const reader = new Follower(cluster, { bucket: AGREED_BUCKET });
  cluster.change("k", put("1"), { bucket: AGREED_BUCKET });
  for (const node of cluster.ids) cluster.crash(node);
  cluster.startAll();
  assert.ok(cluster.ids.every((node) => cluster.member(node).describe().rows === 0));
  assert.deepEqual(unique(reader.catchUp()), ["k=1"]);
});

test("commits that fail leave no gap in a journal", () => {
  const cluster = new FeedCluster();
  const reader = new Follower(cluster);
  cluster.disk("n3").fail(3, "full");
  for (const key of KEYS) cluster.put(key, "1");
  assert.ok(!reader.followFor(3000).includes("cursor-expired"));
  assert.deepEqual([...reader.mirror.keys()].sort(), KEYS);
});

test("a journal gives its room to writes when the disk is full, and keeps what the last minute has brought", () => {
  const limits = { feedKeptMs: 3_600_000, tombstoneCollectionIntervalMs: 1000, syncIntervalMs: 10_000 };
  const cluster = new FeedCluster({ nodes: 1, limits });
  const away = new Follower(cluster);
  for (const key of KEYS) cluster.put(key, "1");
  cluster.run(61_000);
  const reader = new Follower(cluster);
  for (const key of KEYS) cluster.put(key, "2");
  cluster.disk("n1").hasReserveOnly = true;
  cluster.run(2000);
  assert.equal(reader.catchUp().length, KEYS.length);
  assert.deepEqual(away.catchUp(), ["cursor-expired"]);
});

test("a reader is told of a damaged entry, and a new one goes on behind it, also after a restart", () => {
  for (const damaged of [3, -1]) {
    const cluster = new FeedCluster({ types: [BUCKET], limits: { feedKeptMs: 3000 } });
    const reader = new Follower(cluster);
    for (const key of KEYS) cluster.put(key, "1", "n1", "ALL");
    const entries = () => cluster.disk("n2").keys(ALL_JOURNALS.from, ALL_JOURNALS.to, 100);
    cluster.crash("n2");
    cluster.disk("n2").flip(entries().at(damaged) as Uint8Array, 130);
    cluster.startAll();
    assert.equal(reader.catchUp().at(-1), "cursor-expired");
    const next = new Follower(cluster);
    cluster.put("k", "1", "n1", "ALL");
    assert.deepEqual(next.followFor(4000), ["k=1"]);
    assert.equal(entries().length, 2);
  }
});

test("a reader misses no write when the clock by which it got its mark is set back", () => {
  const cluster = new FeedCluster({ nodes: 1 });
  const follower = new Follower(cluster);
  cluster.nodeClock("n1").jump(3_600_000);
  cluster.put("ahead", "1");
  assert.deepEqual(follower.page(), ["ahead=1"]);
  cluster.run(1000);
  assert.deepEqual(follower.page(), []);
  cluster.nodeClock("n1").jump(-3_600_000);
  cluster.run(1000);
  cluster.put("back", "2");
  assert.deepEqual(follower.page(), ["back=2"]);
});
