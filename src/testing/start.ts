/**
 * Starts a cluster for a test. The two entries of `murmurdb/testing` export this: start-cluster.ts and commonjs.ts.
 */

import type { ClusterOptions } from "./options.js";
import { TestCluster } from "./test-cluster.js";

export type { ClusterOptions } from "./options.js";
export type { TestCluster } from "./test-cluster.js";
export type { ClusterNode } from "./test-node.js";

/** Another process may take a port between the search for a free one and its use. Then the start is repeated. */
const ATTEMPTS_MAX = 3;
const PORT_TAKEN = /EADDRINUSE|the port is in use/;

/**
 * Starts a cluster, and waits until all nodes are ready and have the feeds and indexes that its buckets declare.
 *
 *     const cluster = await startCluster({ nodes: 3 })
 *     const db = new MurmurClient({ nodes: cluster.urls })
 *     await cluster.kill('n2')
 *     await cluster.stop()
 *
 * Rejects with a TypeError for options that are not valid. If a node cannot start, the error has the last lines of its
 * log.
 */
export async function startCluster(options: ClusterOptions = {}): Promise<TestCluster> {
  for (let attempt = 1; ; attempt++) {
    const cluster = await TestCluster.create(options);
    try {
      await cluster.start();
      return cluster;
    } catch (error) {
      await cluster.stop();
      if (attempt === ATTEMPTS_MAX || !PORT_TAKEN.test((error as Error).message)) throw error;
    }
  }
}
