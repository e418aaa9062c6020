/** Three nodes of an earlier release, with that release's client and CLI. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { promisify } from "node:util";
import { MurmurClient } from "../../../src/client/client.js";
import type * as clusterFile from "../../../src/cluster-file/cluster-file.js";
import type { ClusterOptions } from "../../../src/testing/options.js";
import { PATIENCE_MS } from "../../patience.js";
import { createCluster } from "../../unstarted-cluster.js";
import { fileOf, moduleOf, packageOf, type Release } from "./releases.js";

/** A node runs this release from its next start on, once its `launch` is set to undefined. */
export async function startOldCluster(context: TestContext, release: Release, options: ClusterOptions) {
  const { cluster, nodes } = await createCluster({ deadlineMs: 120_000, ...options });
  context.after(() => cluster.stop());
  const { loadClusterFile } = await moduleOf<typeof clusterFile>(release, "cluster-file.js");
  const config = loadClusterFile(cluster.file);
  assert.ok(!Array.isArray(config), `${release.commit} refuses the cluster file: ${JSON.stringify(config)}`);
  for (const node of nodes) node.launch = { processFile: fileOf(release, "node-process.js"), config };
  await cluster.start();

  const { MurmurClient: OldClient } = await moduleOf<{ MurmurClient: typeof MurmurClient }>(release, "client.js");
  const clientOf = (Client: typeof MurmurClient, urls: readonly string[], timeoutMs: number) => {
    const db = new Client({ nodes: [...urls], timeoutMs });
    context.after(() => db.close());
    return db;
  };
  const main = join(packageOf(release), "dist", "src", "cli", "main.js");
  return {
    cluster,
    nodes,
    oldClient: (urls = cluster.urls, timeoutMs = PATIENCE_MS) => clientOf(OldClient, urls, timeoutMs),
    ourClient: (urls = cluster.urls, timeoutMs = PATIENCE_MS) => clientOf(MurmurClient, urls, timeoutMs),
    /** Returns the output of a command, which must succeed. */
    oldCommand: async (...words: string[]) => (await promisify(execFile)(process.execPath, [main, ...words])).stdout,
  };
}

export type OldCluster = Awaited<ReturnType<typeof startOldCluster>>;
