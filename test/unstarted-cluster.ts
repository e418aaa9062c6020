/** A cluster of `murmurdb/testing` for tests that decide themselves how and when each node starts: see `Launch`. */
import type { ClusterOptions } from "../src/testing/options.js";
import "../src/testing/start-cluster.js";
import { TestCluster } from "../src/testing/test-cluster.js";
import type { TestNode } from "../src/testing/test-node.js";

export async function createCluster(
  options: ClusterOptions,
): Promise<{ cluster: TestCluster; nodes: readonly TestNode[] }> {
  const cluster = await TestCluster.create(options);
  return { cluster, nodes: cluster.nodes as readonly TestNode[] };
}
