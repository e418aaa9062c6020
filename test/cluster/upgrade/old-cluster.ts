/** Three nodes of an earlier release, with that release's client and CLI. */
import { execFile } from "node:child_process";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { promisify } from "node:util";
import { MurmurClient } from "../../../src/client/client.js";
import type { ClusterOptions } from "../../../src/testing/options.js";
import type { TestNode } from "../../../src/testing/test-node.js";
import { PATIENCE_MS } from "../../patience.js";
import { createCluster } from "../../unstarted-cluster.js";
import { launchOf, moduleOf, packageOf, type Release } from "./releases.js";

/**
 * A node runs this release from its next start on, once its `launch` is set to undefined. If the options have a token
 * named `admin`, the clients and the CLI send it.
 */
export async function startOldCluster(context: TestContext, release: Release, options: ClusterOptions) {
  const { cluster, nodes } = await createCluster({ deadlineMs: 120_000, ...options });
  context.after(() => cluster.stop());
  for (const node of nodes) node.launch = await launchOf(release, cluster.file);
  await cluster.start();

  const { MurmurClient: OldClient } = await moduleOf<{ MurmurClient: typeof MurmurClient }>(release, "client.js");
  const token = cluster.tokens.admin;
  const clientOf = (Client: typeof MurmurClient, urls: readonly string[], timeoutMs: number) => {
    const db = new Client({ nodes: [...urls], timeoutMs, ...(token && { token }) });
    context.after(() => db.close());
    return db;
  };
  const main = join(packageOf(release), "dist", "src", "cli", "main.js");
  const env = { ...process.env, MURMUR_TOKEN: token };
  return {
    release,
    cluster,
    nodes,
    /** Starts nodes that are down, as an earlier release or as this one. */
    startAs: async (as: Release | "ours", some: readonly TestNode[]) => {
      for (const node of some) node.launch = as === "ours" ? undefined : await launchOf(as, cluster.file);
      await cluster.start(some.map(({ id }) => id));
    },
    oldClient: (urls = cluster.urls, timeoutMs = PATIENCE_MS) => clientOf(OldClient, urls, timeoutMs),
    ourClient: (urls = cluster.urls, timeoutMs = PATIENCE_MS) => clientOf(MurmurClient, urls, timeoutMs),
    /** Returns the output of a command, which must succeed. */
    oldCommand: async (...words: string[]) =>
      (await promisify(execFile)(process.execPath, [main, ...words], { env })).stdout,
  };
}

export type OldCluster = Awaited<ReturnType<typeof startOldCluster>>;
