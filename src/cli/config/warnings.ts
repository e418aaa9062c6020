/**
 * The warnings of `murmur config check`, about settings that are valid but rarely intended.
 */

import { takesChanges } from "../../core/config/bucket-overrides.js";
import {
  type BucketConfig,
  type ClusterConfig,
  type Replication,
  replicationFactor,
} from "../../core/config/cluster.js";
import type { Level } from "../../core/config/limits.js";
import { quorumOf } from "../../core/coordinator/quorum.js";
import { rackWarningsOf, replicaGroupsOf } from "../../core/ring/racks.js";
import { layoutSpecOf } from "../../core/ring/ring.js";
import { sumOf } from "../../util/exact-sum.js";
import { isLoopback } from "../../util/network.js";

export interface ConfigWarning {
  /** The parts of the file that the warning is about, such as `buckets.users`. */
  readonly keys: readonly string[];
  readonly sentence: string;
}

/** The number of nodes in each datacenter. */
type NodeCounts = ReadonlyMap<string, number>;

export function warningsOf(config: ClusterConfig): ConfigWarning[] {
  const keysOf = new Map<string, string[]>();
  const warn = (key: string, sentence: string | undefined) => {
    if (sentence !== undefined) keysOf.getOrInsert(sentence, []).push(key);
  };
  warn("data", config.dataWarning);
  const nodeCounts = new Map<string, number>();
  for (const { datacenter } of config.nodes) nodeCounts.set(datacenter, (nodeCounts.get(datacenter) ?? 0) + 1);
  const named = [...config.buckets].map(([name, bucket]) => [`buckets.${name}`, bucket] as const);
  for (const [key, bucket] of [["defaults", config.defaults] as const, ...named]) {
    const groups = groupsOf(bucket.replication, nodeCounts);
    warn(key, missingLocalReplicas(bucket, nodeCounts));
    warn(key, staleReads(bucket, groups));
    warn(key, pairOfReplicas(bucket, groups));
    warn(key, unreachedByDefaultTtl(bucket, config.defaults));
  }
  for (const sentence of new Set([...rackWarningsOf(layoutSpecOf(config)), ...sharedHosts(config)]))
    warn("nodes", sentence);
  return [...keysOf].map(([sentence, keys]) => ({ keys, sentence }));
}

/** A level that counts by datacenter needs a replication that does so too. */
function missingLocalReplicas({ consistency, replication }: BucketConfig, nodeCounts: NodeCounts): string | undefined {
  const levels = [consistency.read, consistency.write];
  const isPlain = typeof replication === "number";
  const level = levels.find(isPlain ? countsByDatacenter : isLocal);
  if (level === undefined || nodeCounts.size === 1 || isOnAllNodes(replication, nodeCounts)) return undefined;

  const named = new Map(isPlain ? [] : Object.entries(replication));
  const without = [...nodeCounts.keys()].filter((name) => !named.get(name));
  if (without.length === 0) return undefined;

  const usual = isPlain ? replication : Math.max(...named.values());
  const advised = [...nodeCounts].map(([name, nodes]) => `${name}: ${named.get(name) || Math.min(usual, nodes)}`);
  const trouble = isPlain
    ? `replication ${replication} is for the whole cluster, so a datacenter may have only one replica of a key, or none`
    : `there are none in ${without.join(", ")}, whose nodes refuse such requests`;
  return `${level} counts the replicas of a datacenter, but ${trouble}; use \`replication: { ${advised.join(", ")} }\``;
}

/** R + W <= N: the replicas that a read asks need not include one that has the latest write. */
function staleReads({ consistency: { read, write } }: BucketConfig, groups: readonly number[]): string | undefined {
  const replicas = sumOf(groups);
  if (groups.length > 1 && (isLocal(read) || isLocal(write))) {
    // A level of the whole cluster may take all replicas of the other datacenters first.
    const neededAmong = (local: number, level: Level) =>
      countsByDatacenter(level) ? neededFor(level, local) : neededFor(level, replicas) - (replicas - local);
    const short = groups.find((local) => neededAmong(local, read) + neededAmong(local, write) <= local);
    if (short === undefined) return undefined;
    return `reads at ${read} and writes at ${write}, with ${short} of ${replicas} replicas in a datacenter: a read may miss the latest write of its own datacenter; LOCAL_QUORUM for both never does`;
  }

  const needed = (level: Level) => (level === "EACH_QUORUM" ? sumOf(groups.map(quorumOf)) : neededFor(level, replicas));
  if (needed(read) + needed(write) > replicas) return undefined;
  return `reads at ${read} and writes at ${write} of ${replicas} replicas: a read may miss the latest write; QUORUM for both never does`;
}

function pairOfReplicas({ consistency, replication }: BucketConfig, groups: readonly number[]): string | undefined {
  const isPair = (level: Level) =>
    (level === "QUORUM" && replicationFactor(replication) === 2) ||
    ((level === "LOCAL_QUORUM" || level === "EACH_QUORUM") && groups.includes(2));
  const level = [consistency.read, consistency.write].find(isPair);
  if (level === undefined) return undefined;
  return `${level} of 2 replicas is both of them, so it fails while one node is down; with three nodes and replication 3 it goes on`;
}

function unreachedByDefaultTtl(bucket: BucketConfig, defaults: BucketConfig): string | undefined {
  if (defaults.ttlMs === undefined || bucket.ttlMs !== undefined || !takesChanges(bucket)) return undefined;
  return "the ttl of the defaults is only for buckets that the file does not name, so these counters, sets or maps do not expire; if they should, give their bucket a ttl of its own";
}

/** Nodes of one host fail together, but only racks keep replicas apart. On loopback all are one host on purpose. */
function sharedHosts(config: ClusterConfig): string[] {
  const hosts = new Map(config.nodes.map(({ id, host }) => [id, host]));
  const groups = replicaGroupsOf(layoutSpecOf(config)).filter(({ replicas }) => replicas > 1);
  return groups.flatMap(({ members }) =>
    [...new Set(hosts.values())].flatMap((host) => {
      const here = members.filter(({ id }) => hosts.get(id) === host);
      if (isLoopback(host) || new Set(here.map(({ rack }) => rack)).size < 2) return [];
      const ids = here.map(({ id }) => id).join(", ");
      return `${ids} share the host ${host} but not a rack, so two replicas can meet there; give them the same rack`;
    }),
  );
}

function neededFor(level: Level, replicas: number): number {
  if (typeof level === "number") return level;
  const fixed: Readonly<Record<string, number>> = { ANY: 0, ONE: 1, LOCAL_ONE: 1, TWO: 2, THREE: 3, ALL: replicas };
  return fixed[level] ?? quorumOf(replicas);
}

function isLocal(level: Level): boolean {
  return level === "LOCAL_ONE" || level === "LOCAL_QUORUM";
}

function countsByDatacenter(level: Level): boolean {
  return isLocal(level) || level === "EACH_QUORUM";
}

function isOnAllNodes(replication: Replication, nodeCounts: NodeCounts): boolean {
  return replication === sumOf([...nodeCounts.values()]);
}

/** The number of replicas in each datacenter that has any. If that differs from key to key, all count as one group. */
function groupsOf(replication: Replication, nodeCounts: NodeCounts): readonly number[] {
  if (typeof replication !== "number") return Object.values(replication).filter((count) => count > 0);
  return isOnAllNodes(replication, nodeCounts) ? [...nodeCounts.values()] : [replication];
}
