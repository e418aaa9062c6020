/** A busy agreed key, whose older ids lie in pages. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { WriteOutcome } from "../../../src/core/coordinator/requests.js";
import { agreed } from "../../../src/core/crdt/agreement/agreed.js";
import { type AnyLattice, latticeNamed } from "../../../src/core/crdt/registry.js";
import { isPageKey } from "../../../src/core/replica/agreement/page-records.js";
import { StoredBuckets } from "../../../src/core/replica/buckets/stored-buckets.js";
import { ALL_RECORDS } from "../../../src/core/replica/storage-keys.js";
import type { SimClusterOptions } from "../../../src/sim/sim-cluster.js";
import { textOf, utf8 } from "../../../src/util/bytes.js";
import { topologiesOfChange } from "../../sim/topologies.js";
import { WalkStorage } from "../../sim/walks/walk-storage.js";
import { Follower } from "../feed/feed-cluster.js";
import { BusyCluster, HOT, idOf } from "./busy-cluster.js";
import { BUCKET, keyOf, kindOf, putOf, QUORUM } from "./transactions/transaction-cluster.js";

/** With rare pings, minutes pass quickly. */
const QUIET = { pingIntervalMs: 2000, peerSilenceMsMax: 10_000 };

class PagedCluster extends BusyCluster {
  /** The first response of each put. */
  private readonly responses: unknown[] = [];

  constructor(options: Partial<SimClusterOptions> = {}) {
    super({ ...options, limits: { pageIdsMin: 2, ...options.limits } });
  }

  /** The first replica for as long as it runs, and then the second. A coordinator proposes an idle key itself. */
  get proposer(): string {
    return this.owners.find((node) => this.runs(node)) as string;
  }

  putNumber(serial: number, at = this.proposer): WriteOutcome {
    return this.put(at, HOT, `${serial}`, { id: idOf(serial) });
  }

  putMore(count: number, at?: string): void {
    for (let left = count; left > 0; left--) {
      const outcome = this.putNumber(this.responses.length, at);
      assert.ok(outcome.ok, kindOf(outcome));
      this.responses.push(outcome.context);
    }
    this.run(30);
  }

  assertRemembered(at?: string, from = 0): void {
    for (let serial = from; serial < this.responses.length; serial++) {
      const outcome = this.putNumber(serial, at);
      assert.deepEqual(outcome.ok ? outcome.context : outcome.failure, this.responses[serial]);
    }
  }

  pagesAt(node: string): Uint8Array[] {
    return this.disk(node).keys(ALL_RECORDS.from, ALL_RECORDS.to, 1000).filter(isPageKey);
  }

  killProposer(): void {
    this.crash(this.owners[0]);
    this.run(3000);
  }

  /** Keeps new pages from all nodes but their proposer, until the returned function is called. */
  losePages(): () => void {
    return this.lose(
      (message) => message.kind === "merge" && message.entries.some(({ storageKey }) => isPageKey(storageKey)),
    );
  }
}

test("a busy key stays small, and the next proposer gives each repeated put its first answer", () => {
  const cluster = new PagedCluster();
  cluster.putMore(60);
  assert.ok(cluster.states().every((state) => agreed.encode(state).length < 500));
  cluster.assertRemembered(undefined, 50);
  cluster.killProposer();
  cluster.run(20_000);
  cluster.assertRemembered();
  const id = { ...idOf(0), body: new Uint8Array(8).fill(1) };
  assert.equal(kindOf(cluster.put(cluster.owners[1], HOT, "other", { id })), "id-reused");
});

test("a proposer reads the pages although it has a promised ballot", () => {
  const cluster = new PagedCluster();
  cluster.putMore(10);
  cluster.killProposer();
  assert.ok(cluster.put(cluster.owners[1], HOT, "without an id").ok);
  cluster.assertRemembered();
});

test("ids stay in the state until a majority has their page", () => {
  const cluster = new PagedCluster();
  cluster.losePages();
  cluster.putMore(10);
  assert.ok(cluster.states().every(({ tombstone, known }) => tombstone || known.count === 10));
});

test("a page is read from another owner, and a lost one stops only writes with ids, until its time is over", () => {
  const cluster = new PagedCluster();
  cluster.putMore(10);
  cluster.killProposer();
  const [, second, third] = cluster.owners;
  const page = cluster.pagesAt(second)[0] as Uint8Array;
  cluster.disk(second).flip(page, 200);
  cluster.assertRemembered();
  cluster.crash(second);
  for (const node of [second, third]) cluster.disk(node).flip(page, 300);
  cluster.start(second);
  cluster.run(3000);
  assert.equal(kindOf(cluster.putNumber(0)), "unavailable");
  assert.equal(kindOf(cluster.put(second, HOT, "without an id")), "ok");
  cluster.run(30_000);
  cluster.putMore(1);
});

test("a first key takes more transactions than keptIdsMax, and each counts once", () => {
  const cluster = new PagedCluster({ limits: { keptIdsMax: 8 } });
  const beganMs = Math.floor(cluster.clock.wallMs());
  const commitAll = () =>
    Array.from({ length: 20 }, (_, serial) => {
      const writes = [putOf(HOT, `${serial}`), putOf("other", `${serial}`)];
      const outcome = cluster.transact(cluster.proposer, { writes, id: idOf(serial), beganMs });
      assert.ok(outcome.ok, kindOf(outcome));
      return outcome.context;
    });
  const first = commitAll();
  cluster.killProposer();
  assert.deepEqual(commitAll(), first);
});

test("pages show in no feed, range or listing, and do not tell the type of their bucket", () => {
  const cluster = new PagedCluster({ buckets: { [BUCKET]: { feed: true, type: "row", cells: "register" } } });
  const follower = new Follower(cluster, { bucket: BUCKET });
  for (let serial = 0; serial < 10; serial++) cluster.put("n1", HOT, "1", { id: idOf(serial), sort: utf8("cell") });
  assert.equal(new Set(follower.followFor(500)).size, 1);
  const span = { ...keyOf(HOT), ...QUORUM, from: undefined, to: undefined };
  const range = cluster.range("n1", { ...span, cellsMax: 1, isReverse: true });
  assert.deepEqual(range.ok && range.cells.map(({ sort }) => textOf(sort)), ["cell"]);
  const listing = cluster.list("n1", { bucket: BUCKET, ...QUORUM, after: undefined, keysMax: 10 });
  assert.deepEqual(listing.ok && listing.keys.map(textOf), [HOT]);
  const buckets = new StoredBuckets({
    storage: new WalkStorage(),
    notesMax: 10,
    latticeOf: () => latticeNamed("agreed") as AnyLattice,
    isDeclared: () => false,
    lacksClusterState: () => false,
  });
  buckets.onRecord(cluster.pagesAt("n1")[0] as Uint8Array);
  assert.deepEqual([...buckets.all.keys()], []);
});

test("pages move with their key, also those that are cut during the move", () => {
  const cluster = new PagedCluster({ nodes: 6, spares: 3, partitions: 1 });
  const members = ["n4", "n5", "n6"];
  for (const topology of topologiesOfChange(cluster.config, cluster.topology, { members })) {
    cluster.putMore(5, "n4");
    if (topology.phase === "read-new")
      cluster.runUntil(() => members.every((node) => cluster.member(node).progress().unreadyNew === 0));
    cluster.follow(topology);
    cluster.run(200);
  }
  for (const node of cluster.owners) cluster.crash(node);
  cluster.assertRemembered("n4");
});

test("pages are collected within minutes, and other tombstones are not", () => {
  const cluster = new PagedCluster({ limits: QUIET });
  cluster.run(5000);
  cluster.putMore(20);
  cluster.put("n1", "deleted", "1");
  cluster.put("n1", "deleted", "", { op: { kind: "delete" }, takesLatest: true });
  cluster.run(150_000);
  assert.deepEqual(
    cluster
      .states()
      .filter(({ tombstone }) => tombstone)
      .map(({ key }) => key),
    ["deleted", "deleted", "deleted"],
  );
  cluster.putMore(1);
});

test("pages do not pile up while an owner is down", () => {
  const cluster = new PagedCluster({ limits: QUIET });
  cluster.run(5000);
  cluster.putMore(20);
  const old = cluster.pagesAt(cluster.owners[1]);
  cluster.killProposer();
  cluster.run(180_000);
  cluster.putMore(20);
  assert.deepEqual(
    old.filter((storageKey) => cluster.disk(cluster.owners[1]).peek(storageKey)),
    [],
  );
  cluster.assertRemembered(undefined, 20);
});
