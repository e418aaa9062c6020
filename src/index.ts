/**
 * The package `murmurdb`: runs a node inside your own process.
 *
 *     const config = loadClusterFile('cluster.yaml')    // or a list of mistakes
 *     if (!Array.isArray(config)) startNode({ config, id: 'n1', dataDir: './data/n1', newCluster: false, log }, (outcome) => …)
 *
 * The command `murmur` does the same from a shell.
 */

export type { ConfigMistake } from "./cluster-file/cluster-file.js";
export { loadClusterFile } from "./cluster-file/cluster-file.js";
export type { ClusterConfig, NodeConfig } from "./core/config/cluster.js";
export type { Level, Limits } from "./core/config/limits.js";
export { DEFAULT_LIMITS } from "./core/config/limits.js";
export type { Log } from "./core/ports.js";
export type { MergedKey, MergeFunction, Sibling } from "./server/merge-function/contract.js";
export { type RunningNode, type StartOptions, type StartOutcome, startNode } from "./server/start.js";
