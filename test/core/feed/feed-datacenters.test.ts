/** The feed of a bucket that writes at LOCAL_QUORUM, beside cuts between its datacenters. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import type { ChangesPage } from "../../../src/core/feed/feed-api.js";
import { cursorIn } from "../../../src/core/feed/feed-cursor.js";
import { levelOfCursor } from "../../../src/core/feed/feed-majorities.js";
import type { SimClusterOptions } from "../../../src/sim/sim-cluster.js";
import { textOf, utf8 } from "../../../src/util/bytes.js";
import { BUCKET, CARRIER_MS, FeedCluster, Follower, isBackground } from "./feed-cluster.js";

const NODES = { us: ["n1", "n2", "n3"], eu: ["n4"], ap: ["n5"] };
const LOCAL = { feed: true, consistency: { read: "LOCAL_QUORUM", write: "LOCAL_QUORUM" } } as const;
const DETECTION_MS = 8000;

function clusterOf(options: Partial<SimClusterOptions> = {}): FeedCluster {
  const place = (index: number) => ({ datacenter: ["us", "us", "us", "eu", "ap"][index] as string, rack: `r${index}` });
  const limits = { writeAgeMsMax: 3_600_000, feedKeptMs: 3_600_000 };
  return new FeedCluster({ nodes: 5, place, replication: { us: 3, eu: 1, ap: 1 }, bucket: LOCAL, limits, ...options });
}

function isolate(cluster: FeedCluster, datacenter: keyof typeof NODES): void {
  cluster.network.heal();
  cluster.network.partition([NODES[datacenter], cluster.ids.filter((id) => !NODES[datacenter].includes(id))]);
  cluster.run(DETECTION_MS);
}

function heal(cluster: FeedCluster): void {
  cluster.network.heal();
  cluster.run(DETECTION_MS);
}

/** A reader that begins at this node. */
function readerAt(
  cluster: FeedCluster,
  node: string,
  options: ConstructorParameters<typeof Follower>[1] = {},
): Follower {
  const reader = new Follower(cluster, options);
  Object.assign(reader, { at: node, cursor: undefined });
  reader.page();
  return reader;
}

const levelOf = ({ cursor }: Follower) => levelOfCursor(cursorIn(BUCKET, cursor as string));

test("each side of a cut gets its own writes at once, the others afterwards, and does not claim to have caught up", () => {
  const cluster = clusterOf();
  const [us, ap] = [readerAt(cluster, "n1"), readerAt(cluster, "n5")];
  const cutMs = cluster.clock.wallMs();
  isolate(cluster, "ap");
  cluster.put("east", "1", "n5", "LOCAL_QUORUM");
  cluster.put("west", "2", "n1", "LOCAL_QUORUM");
  assert.deepEqual([us.page(), ap.page()], [["west=2"], ["east=1"]]);

  us.page();
  const pages = [us, ap].map((reader) => reader.ask() as ChangesPage);
  assert.deepEqual(
    pages.map(({ hasMore, unreachable, markMs }) => [hasMore, unreachable, markMs <= cutMs]),
    [
      [true, ["ap"], true],
      [true, ["us", "eu"], true],
    ],
  );

  heal(cluster);
  for (const reader of [us, ap]) {
    reader.catchUp();
    assert.deepEqual(Object.fromEntries(reader.mirror), { east: "1", west: "2" });
  }
});

test("a reader that begins in a datacenter that is cut off misses no later write of the others", () => {
  const cluster = clusterOf();
  isolate(cluster, "ap");
  const reader = readerAt(cluster, "n5");
  cluster.put("west", "1", "n1", "LOCAL_QUORUM");
  heal(cluster);
  reader.catchUp();
  assert.deepEqual([...reader.mirror], [["west", "1"]]);
});

test("a dead node does not keep a reader from catching up, but half of its datacenter stops it", () => {
  const cluster = clusterOf();
  const reader = readerAt(cluster, "n1");
  cluster.crash("n2");
  cluster.run(DETECTION_MS);
  cluster.put("k", "1", "n1", "LOCAL_QUORUM");
  assert.deepEqual(reader.catchUp(), ["k=1"]);
  cluster.crash("n3");
  cluster.run(DETECTION_MS);
  assert.deepEqual(reader.catchUp(), ["unavailable"]);
});

test("the state in a far journal reaches the local majority before it is delivered", () => {
  const cluster = clusterOf();
  const reader = readerAt(cluster, "n5");
  cluster.loses = isBackground;
  isolate(cluster, "ap");
  cluster.put("k", "new", "n1", "LOCAL_QUORUM");
  heal(cluster);
  reader.catchUp();
  isolate(cluster, "ap");
  const read = { bucket: BUCKET, key: utf8("k"), timeoutMs: 2000, hedge: DEFAULT_HEDGE, readRepair: true };
  const local = cluster.read("n5", { ...read, level: "LOCAL_QUORUM" });
  assert.deepEqual(
    [reader.mirror.get("k"), local.ok && textOf(local.view.contents[0]?.value ?? utf8(""))],
    ["new", "new"],
  );
});

/** The reader has had `new` in ap. Then eu, which lacks that, gets an entry for `old`. */
function movedToStaleDatacenter(cluster: FeedCluster): Follower {
  const reader = readerAt(cluster, "n5");
  cluster.loses = isBackground;
  isolate(cluster, "ap");
  cluster.put("k", "old", "n4", "LOCAL_QUORUM");
  cluster.put("k", "new", "n5", "LOCAL_QUORUM");
  assert.deepEqual(reader.page(), ["k=new"]);
  reader.at = "n4";
  return reader;
}

test("after a move no key goes back, and the feed fails only while the earlier datacenter is unreachable", () => {
  const cluster = clusterOf();
  const reader = movedToStaleDatacenter(cluster);
  assert.deepEqual(reader.catchUp(), ["unavailable"]);

  isolate(cluster, "us");
  assert.deepEqual(reader.page(), ["k=new"]);
  assert.equal(levelOf(reader), "QUORUM_IN:ap,eu");
});

test("an earlier datacenter is forgotten in time, but not during an outage", () => {
  const cluster = clusterOf({ limits: {} });
  const reader = movedToStaleDatacenter(cluster);
  cluster.run(2 * CARRIER_MS);
  assert.deepEqual(reader.catchUp(), ["unavailable"]);

  cluster.loses = undefined;
  heal(cluster);
  assert.deepEqual([...new Set(reader.followFor(CARRIER_MS))], ["k=new"]);
  assert.equal(levelOf(reader), "QUORUM_IN:eu");
});

test("a cursor of the previous release keeps its majority of all replicas, beside the local one", () => {
  let isUpgraded = false;
  const cluster = clusterOf({ isUpgraded: () => isUpgraded });
  const reader = readerAt(cluster, "n4");
  assert.equal(levelOf(reader), "QUORUM");

  isUpgraded = true;
  isolate(cluster, "ap");
  cluster.put("k", "1", "n4", "LOCAL_QUORUM");
  assert.deepEqual([reader.page(), levelOf(reader)], [["k=1"], "QUORUM_IN:*,eu"]);
  isolate(cluster, "eu");
  cluster.put("k", "2", "n4", "LOCAL_QUORUM");
  assert.deepEqual(reader.catchUp(), ["unavailable"]);
});

test("a reader that asks any datacenter needs none in particular", () => {
  const cluster = clusterOf();
  const reader = readerAt(cluster, "n5", { isRoaming: true });
  isolate(cluster, "ap");
  cluster.put("k", "1", "n4", "LOCAL_QUORUM");
  reader.at = "n4";
  assert.deepEqual(reader.page(), ["k=1"]);
});

test("the feed of a bucket that lies in one datacenter needs only that one, and is read from the others too", () => {
  for (const isAgreed of [false, true]) {
    const cluster = clusterOf({ buckets: { [BUCKET]: { replication: { ap: 1 }, isAgreed } } });
    const [inside, outside] = [readerAt(cluster, "n5"), readerAt(cluster, "n1")];
    isolate(cluster, "ap");
    cluster.put("k", "1", "n5");
    assert.deepEqual([inside.catchUp().at(-1), outside.catchUp()], ["k=1", ["unavailable"]]);
    heal(cluster);
    assert.equal(outside.catchUp().at(-1), "k=1");
  }
});
