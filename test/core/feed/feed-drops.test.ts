/** What the drop of a bucket does to the readers of its own feed, and to those of other feeds. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { effectOfDrop } from "../../../src/core/cluster-log/drop.js";
import type { ClusterState } from "../../../src/core/cluster-log/state.js";
import { publicNameOf, storedNameOf } from "../../../src/core/ring/generations.js";
import type { Topology } from "../../../src/core/ring/topology.js";
import { BUCKET, FeedCluster, Follower } from "./feed-cluster.js";

/** Drops a declared bucket, whose feed begins anew. The log names features by public names, and nodes by stored ones. */
function drop(cluster: FeedCluster, name: string, ids = cluster.ids): void {
  const renamed = (topology: Topology, nameOf: (bucket: string) => string): Topology => ({
    ...topology,
    features: new Map([...(topology.features ?? [])].map(([bucket, features]) => [nameOf(bucket), features])),
  });
  const topology = renamed(cluster.member("n1").ring.topology, publicNameOf);
  const state = { topology, buckets: new Map() } as Partial<ClusterState> as ClusterState;
  const command = { kind: "drop-bucket", name, isAgreed: false, placement: 0, isDeclared: true } as const;
  const next = effectOfDrop(state, command, 0).topology as Topology;
  cluster.follow(
    renamed(next, (bucket) => storedNameOf(next.drops, bucket)),
    ids,
  );
}

test("a reader whose first request meets a drop may ask again, and only a cursor expires", () => {
  const cluster = new FeedCluster();
  const reader = new Follower(cluster);
  // The request waits for n1 to begin its journal of the new feed, and meets a second drop meanwhile.
  cluster.storage("n1").commitMs = 200;
  drop(cluster, BUCKET);
  const { outcomes } = reader.begin({ after: undefined });
  cluster.run(50);
  drop(cluster, BUCKET);
  cluster.run(1000);

  assert.deepEqual(
    outcomes.map((outcome) => ("failure" in outcome ? outcome.failure.kind : outcome)),
    ["unavailable"],
  );
  assert.ok(reader.ask({ after: undefined }).ok);
  assert.deepEqual(reader.catchUp(), ["cursor-expired"]);
});

test("a node that has missed a drop does not end a cursor of the new feed, and a majority that never had it does", () => {
  const cluster = new FeedCluster();
  cluster.network.partition([["n1", "n2"], ["n3"]]);
  drop(cluster, BUCKET, ["n1", "n2"]);
  cluster.run(5000);
  const reader = new Follower(cluster);
  reader.at = "n3";
  assert.deepEqual(reader.catchUp(), ["unavailable"]);

  const other = new Follower(new FeedCluster());
  other.cursor = reader.cursor;
  assert.deepEqual(other.catchUp(), ["cursor-expired"]);
});

test("the drop of another bucket ends no cursor, though a disk is replaced too", () => {
  const cluster = new FeedCluster({ types: [BUCKET, "set"] });
  const reader = new Follower(cluster);
  cluster.put("k", "1");
  drop(cluster, "set");
  cluster.replaceDisks(["n3"]);

  assert.deepEqual([...new Set(reader.catchUp())], ["k=1"]);
});
