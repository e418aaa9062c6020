/** What the pages of a reader that is behind cost in a cluster with many nodes. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { FeedCluster, Follower } from "./feed-cluster.js";

const LIMIT = 40;

/** Writes these keys, and reads three pages. Returns the changes and the entries that the nodes have sent for them. */
function readAfter(nodes: number, keys: readonly string[]): { changes: string[]; entries: number } {
  const cluster = new FeedCluster({ nodes, partitions: 64, newCluster: true, limits: { syncIntervalMs: 3_600_000 } });
  const follower = new Follower(cluster, { limit: LIMIT });
  for (const [number, key] of keys.entries()) cluster.put(key, String(number), "n1", "ALL");
  const changes = [1, 2, 3].flatMap(() => follower.page());
  return { changes, entries: cluster.counted("murmur_feed_entries_read_total") };
}

test("a change costs no more than twice as many entries among 24 nodes as among 6", () => {
  const keys = Array.from({ length: 400 }, (_, number) => `k${number}`);
  const [few, many] = [6, 24].map((nodes) => {
    const { changes, entries } = readAfter(nodes, keys);
    assert.ok(changes.length >= 2 * LIMIT, `${changes.length} changes among ${nodes} nodes`);
    return entries / changes.length;
  }) as [number, number];
  assert.ok(many <= 2 * few, `${many} and ${few} entries`);
});

test("the nodes of a busy key are asked for whole pages", () => {
  const keys = [...Array.from({ length: 3 * LIMIT - 1 }, () => "busy"), "last"];
  assert.ok(readAfter(24, keys).changes.includes(`last=${keys.length - 1}`));
});
