/**
 * A cluster whose nodes all hold many keys in the bucket `values`. Their stores are written as files, which is much
 * quicker than through a client.
 */
import { copyFileSync, mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { createRoot } from "../../src/backup/archive/root.js";
import { writeStore } from "../../src/machine/storage/open.js";
import { keyName } from "../../src/testing/load/plan.js";
import type { ClusterOptions, TestCluster } from "../../src/testing/start-cluster.js";
import { type Keep, temporaryFolder } from "../shared/closing.js";
import { benchCluster } from "../shared/cluster.js";
import { addRows } from "./growing-store.js";

export const START_TIMEOUT_MS = 3_600_000;

export async function filledCluster(
  keep: Keep,
  options: ClusterOptions,
  keys: number,
  bytes: number,
): Promise<TestCluster> {
  const cluster = await benchCluster(keep, { ...options, deadlineMs: START_TIMEOUT_MS });
  await Promise.all(cluster.nodes.map(({ id }) => cluster.kill(id)));

  const store = join(keep(temporaryFolder()).path, "store.db");
  writeStore(store, "WAL", () => {});
  await addRows(store, 0, keys, bytes, keyName);
  for (const { id, folder } of cluster.nodes) {
    await cluster.wipe(id);
    mkdirSync(folder, { recursive: true });
    copyFileSync(store, join(folder, "store.db"));
  }
  if (typeof options.archive?.folder === "string") {
    rmSync(options.archive.folder, { recursive: true, force: true });
    createRoot(options.archive.folder);
  }
  await cluster.start();
  return cluster;
}
