/** The tests that watch-mode.long.ts runs in watch mode. */

import assert from "node:assert/strict";
import { resolve } from "node:path";
import { test } from "node:test";
import type { ClusterStatus } from "../../src/api/reports/reports.js";
import { createRoot } from "../../src/backup/archive/root.js";
import { MurmurClient } from "../../src/client/client.js";
import { eventually } from "../eventually.js";
import { startOneNode } from "../one-node.js";
import { PATIENCE_MS } from "../patience.js";
import { startCluster } from "../patient-cluster.js";

async function useTestCluster(): Promise<void> {
  const cluster = await startCluster({ nodes: 1 });
  const db = new MurmurClient({ nodes: cluster.urls, timeoutMs: PATIENCE_MS });
  await db.bucket("orders").put("17", "tea");
  await cluster.reset();
  assert.deepEqual((await db.bucket("orders").keys()).keys, []);
  await db.close();
  await cluster.stop();
}

/** A node's own backup passes through most kinds of threads, and through a child process. */
async function useEmbeddedNode(): Promise<void> {
  createRoot(resolve("archive"));
  const node = await startOneNode(`archive: { folder: ${JSON.stringify(resolve("archive"))}, keep: 7d }`);
  await node.db.bucket("orders").put("17", "tea");
  const archive = async () => ((await (await fetch(`${node.url}/v1/cluster`)).json()) as ClusterStatus).archive;
  await eventually(archive, (status) => status?.needsBackup === false);
  await node.stop();
}

test("watched", process.env.WATCHED === "test cluster" ? useTestCluster : useEmbeddedNode);
