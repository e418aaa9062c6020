import assert from "node:assert/strict";
import { test } from "node:test";
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import { DEFAULT_LIMITS } from "../../../src/core/config/limits.js";
import type { ChangesOutcome } from "../../../src/core/feed/feed-api.js";
import { BudgetedReads } from "../../../src/server/edge/budgeted-reads.js";
import { ReadBudget } from "../../../src/server/edge/read-budget.js";
import { BUCKET, FeedCluster, Follower } from "../../core/feed/feed-cluster.js";

test("a feed advances although the journals of many nodes send more than a batch may fetch", () => {
  const cluster = new FeedCluster({ nodes: 19, replication: 19 });
  const { cursor: after } = new Follower(cluster);
  for (const key of ["a", "b"]) cluster.put(key, "x".repeat(1_000_000), "n1", "ALL");
  const budget = new ReadBudget(DEFAULT_LIMITS, { count: () => {} }, { flowingBytes: 0 });
  const reads = new BudgetedReads(cluster.member("n1"), budget, DEFAULT_LIMITS);

  const pages: ChangesOutcome[] = [];
  const request = { bucket: BUCKET, after, limit: 100, waitMs: 0, timeoutMs: 2000, hedge: DEFAULT_HEDGE };
  reads.changes(request, (page) => pages.push(page));
  cluster.runUntil(() => pages.length > 0);
  assert.deepEqual(
    pages.map((page) => (page.ok ? page.changes.length : page)),
    [2],
  );
});
