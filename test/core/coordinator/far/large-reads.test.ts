/** A large value does not cross between regions for a read that a near replica can serve. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { ChangesOutcome } from "../../../../src/core/feed/feed-api.js";
import type { Message } from "../../../../src/core/rpc/messages.js";
import type { SimClusterOptions } from "../../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../../src/util/bytes.js";
import { keyOf, putOf, QUORUM, textIn } from "../../agreement/transactions/transaction-cluster.js";
import { messageIn } from "../datacenter-cluster.js";
import { putOp, succeeded, ThreeRegions, US_EU_MS } from "./three-regions.js";

const VALUE_BYTES = 100_000;
const largeValue = (letter: string): string => JSON.stringify({ town: "Oslo", text: letter.repeat(VALUE_BYTES) });
const [OLD, NEW] = [largeValue("a"), largeValue("b")];
const KEYS = ["ada", "bob"];
const BUCKETS: SimClusterOptions["buckets"] = {
  users: { indexes: { byTown: ["town"] } },
  fed: { feed: true },
  ledger: { type: "row", cells: "register", isAgreed: true },
};
/** Replicas that have missed a write stay behind. */
const NO_REPAIRS = { hintRowsMax: 0, syncIntervalMs: 3_600_000 };
const CELL = { sort: utf8("cell") };

function cellsAt(cluster: ThreeRegions, at: string, bucket: string, isReverse = false): unknown[] {
  const range = { ...QUORUM, bucket, key: utf8("ada"), from: undefined, to: undefined, cellsMax: 10, isReverse };
  return succeeded(cluster.range(at, range)).cells.map(({ view }) => textIn(view));
}

function foundAt(cluster: ThreeRegions, at: string): unknown[] {
  const query = { index: "byTown", query: { equal: ["Oslo"] }, isReverse: false, after: undefined, itemsMax: 10 };
  return succeeded(cluster.find(at, { ...QUORUM, bucket: "users", ...query })).items.map(({ view }) => textIn(view));
}

function pageAt(cluster: ThreeRegions, at: string, after: string | undefined): { next: string; values: unknown[] } {
  const request = { ...QUORUM, bucket: "fed", after, limit: 10, waitMs: 0 };
  const page = succeeded(cluster.outcomeOf<ChangesOutcome>((done) => cluster.member(at).changes(request, done)));
  return { next: page.next, values: page.changes.map((change) => change.kind === "state" && textIn(change.view)) };
}

/** Each kind of read of the keys that `filled` has written, with the values that it returns. */
function readsAt(cluster: ThreeRegions, at: string, cursor: string): Record<string, () => unknown[]> {
  const listing = { ...QUORUM, bucket: "users", after: undefined, keysMax: 10, wantsValues: true };
  const reads = KEYS.map((key) => ({ ...QUORUM, bucket: "users", key: utf8(key) }));
  return {
    get: () => [cluster.valueAt(at, "users", "ada")],
    "get at ALL": () => [cluster.valueAt(at, "users", "ada", "ALL")],
    "get at EACH_QUORUM": () => [cluster.valueAt(at, "users", "ada", "EACH_QUORUM")],
    batch: () => cluster.batch(at, { reads, writes: [] }).reads.map((outcome) => textIn(succeeded(outcome).view)),
    listing: () => succeeded(cluster.list(at, listing)).entries?.map(({ view }) => textIn(view)) ?? [],
    query: () => foundAt(cluster, at),
    range: () => cellsAt(cluster, at, "row"),
    "reverse agreed range": () => cellsAt(cluster, at, "ledger", true),
    "agreed get": () => [cluster.valueAt(at, "accounts", "ada")],
    snapshot: () => cluster.values(at, KEYS),
    "check of a transaction": () => {
      const checks = KEYS.map((key) => ({ ...keyOf(key), condition: { kind: "present" } as const }));
      return [succeeded(cluster.transact(at, { checks, writes: [putOf(`small at ${at}`, "1")] })) && OLD];
    },
    feed: () => pageAt(cluster, at, cursor).values,
  };
}

/** Returns the cursor of the feed from before the writes. */
function fill(cluster: ThreeRegions): string {
  const { next } = pageAt(cluster, "n1", undefined);
  for (const key of KEYS) for (const bucket of ["users", "accounts"]) cluster.change("n1", bucket, key, putOp(OLD));
  for (const bucket of ["row", "ledger"]) cluster.change("n1", bucket, "ada", putOp(OLD), CELL);
  cluster.change("n1", "fed", "ada", putOp(OLD));
  cluster.run(1000);
  return next;
}

test("no kind of read brings a large value from another region, at a replica or at any other node", () => {
  const cluster = new ThreeRegions({ nodes: 12, partitions: 4, buckets: BUCKETS });
  const cursor = fill(cluster);
  const replicas = cluster.replicasOf("users", "ada");
  const inUs = cluster.nodesIn("us");
  const coordinators = [inUs.find((node) => replicas.includes(node)), inUs.find((node) => !replicas.includes(node))];
  const costly: string[] = [];
  for (const at of coordinators as string[]) {
    for (const [name, read] of Object.entries(readsAt(cluster, at, cursor))) {
      const bytes = cluster.bytesOf(() => assert.deepEqual(new Set(read()), new Set([OLD]), name));
      if (bytes > VALUE_BYTES / 10) costly.push(`${name} at ${at}: ${bytes} bytes`);
    }
  }
  assert.deepEqual(costly, []);
});

/** Lets the replicas in us miss what is written in eu meanwhile. */
function behindTheBackOfUs(cluster: ThreeRegions, write: () => void): void {
  cluster.isolate("us");
  write();
  cluster.run(300);
  cluster.network.heal();
}

test("far replicas that have a newer value send it, in the same round trip", () => {
  const cluster = new ThreeRegions({ partitions: 4, buckets: BUCKETS, limits: NO_REPAIRS });
  fill(cluster);
  behindTheBackOfUs(cluster, () => {
    for (const key of KEYS) cluster.change("n2", "users", key, putOp(NEW));
    cluster.change("n2", "row", "ada", putOp(NEW), CELL);
    cluster.change("n2", "ledger", "ada", putOp(NEW), CELL);
    for (const key of KEYS) cluster.change("n2", "accounts", key, putOp(NEW, 2 ** 44));
  });
  const getMs = cluster.msOf(() => assert.equal(cluster.valueAt("n1", "users", "ada"), NEW));
  assert.ok(getMs < 1.5 * US_EU_MS, `the get took ${getMs} ms`);
  assert.deepEqual(foundAt(cluster, "n1"), [NEW, NEW]);
  assert.deepEqual(cellsAt(cluster, "n1", "row"), [NEW]);
  assert.deepEqual(cellsAt(cluster, "n1", "ledger"), [NEW]);
  assert.equal(cluster.valueAt("n1", "accounts", "ada"), NEW);

  // A touch carries the value over into its new state.
  cluster.change("n1", "accounts", "bob", { kind: "touch", expiry: { atMs: 2 ** 45, isDefault: false } });
  assert.equal(cluster.valueAt("n2", "accounts", "bob"), NEW);
});

test("a proposer does not fetch the value that it has, and keeps it in its next state", () => {
  const cluster = new ThreeRegions({ partitions: 4, buckets: BUCKETS });
  fill(cluster);
  cluster.run(31_000);
  const writes = KEYS.map((key) => putOf(key, "1", { condition: { kind: "absent" } }));
  const replies = cluster.crossingsOf(() => assert.equal(cluster.transact("n2", { writes }).ok, false));
  const fetched = replies.filter((each) => messageIn(each).message.kind === "agreement-reply");
  assert.ok(fetched.length > 0 && fetched.every(({ frame }) => frame.length < 1000));
  assert.deepEqual(cluster.values("n3", KEYS), [OLD, OLD]);
});

test("a feed delivers a large write that only one far replica has", () => {
  const cluster = new ThreeRegions({ partitions: 4, buckets: BUCKETS, limits: NO_REPAIRS });
  fill(cluster);
  const { next } = pageAt(cluster, "n1", undefined);
  const heal = cluster.lose(({ kind }) => kind === "merge" || kind === "relay");
  cluster.change("n3", "fed", "ada", putOp(NEW), { level: "ONE" });
  // Until its timeout, the coordinator sends the write again past a relay that does not respond.
  cluster.run(3000);
  heal();
  assert.deepEqual(pageAt(cluster, "n1", next).values, [NEW]);
});

test("a near replica that stalls delays the far ones only briefly", () => {
  const cluster = new ThreeRegions({ nodes: 6, partitions: 4, replication: { us: 1, eu: 1, ap: 1 } });
  cluster.change("n1", "users", "ada", putOp(OLD), { level: "ALL" });
  const replicas = cluster.replicasOf("users", "ada");
  const [replica, other] = replicas.includes("n1") ? ["n1", "n4"] : ["n4", "n1"];
  cluster.network.pause(replica as string);
  const tookMs = cluster.msOf(() => assert.equal(cluster.valueAt(other as string, "users", "ada"), OLD));
  assert.ok(tookMs < 200, `the get took ${tookMs} ms`);
});

test("a near replica that stalls does not use up a short timeout", () => {
  const cluster = new ThreeRegions({
    nodes: 6,
    partitions: 1,
    replication: { us: 1, eu: 1, ap: 1 },
    distanceMs: { us: { eu: 1, ap: 1 }, eu: { ap: 1 } },
    buckets: BUCKETS,
  });
  cluster.change("n1", "users", "ada", putOp(OLD), { level: "ALL" });
  const [replica, at] = cluster.replicasOf("users", "ada").includes("n1") ? ["n1", "n4"] : ["n4", "n1"];
  for (let count = 0; count < 50; count++) cluster.valueAt(at, "users", "ada");
  cluster.network.pause(replica);
  succeeded(cluster.read(at, { ...QUORUM, bucket: "users", key: utf8("ada"), timeoutMs: 24 }));
  const query = { index: "byTown", query: { equal: ["Oslo"] }, isReverse: false, after: undefined, itemsMax: 10 };
  succeeded(cluster.find(at, { ...QUORUM, bucket: "users", ...query, timeoutMs: 90 }));
});

test("beside a member of the previous release, no read has a field that it lacks", () => {
  const cluster = new ThreeRegions({ partitions: 4, buckets: BUCKETS, isUpgraded: (node) => node !== "n9" });
  const reads = Object.values(readsAt(cluster, "n1", fill(cluster)));
  const isNew = (message: Message) => "readsDisk" in message || "isOfSentPage" in message || "omits" in message;
  const messages = cluster.crossingsOf(() => reads.map((read) => read())).map((each) => messageIn(each).message);
  assert.deepEqual(messages.filter(isNew), []);
});
