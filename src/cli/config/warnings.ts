/**
 * The warnings of `murmur config check`, about settings that are valid but rarely intended.
 */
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
import { isLoopback } from "../../util/network.js";

export interface ConfigWarning {
  /** The parts of the file that the warning is about, such as `buckets.users`. */
  readonly keys: readonly string[];
  readonly sentence: string;
}

export function warningsOf(config: ClusterConfig): ConfigWarning[] {
  const keysOf = new Map<string, string[]>();
  const warn = (key: string, sentence: string | undefined) => {
    if (sentence !== undefined) keysOf.set(sentence, [...(keysOf.get(sentence) ?? []), key]);
  };
  warn("data", config.dataWarning);
  const named = [...config.buckets].map(([name, bucket]) => [`buckets.${name}`, bucket] as const);
  for (const [key, bucket] of [["defaults", config.defaults] as const, ...named]) {
    warn(key, staleReads(bucket));
    warn(key, pairOfReplicas(bucket));
  }
  for (const sentence of new Set([...rackWarningsOf(layoutSpecOf(config)), ...sharedHosts(config)]))
    warn("nodes", sentence);
  return [...keysOf].map(([sentence, keys]) => ({ keys, sentence }));
}

/** R + W <= N: the replicas that a read asks need not include one that has the latest write. */
function staleReads({ consistency: { read, write }, replication }: BucketConfig): string | undefined {
  const replicas = replicationFactor(replication);
  const asked = neededFor(read, replicas);
  const written = neededFor(write, replicas);
  if (asked + written > replicas) return undefined;
  return `reads at ${read} and writes at ${write} of ${replicas} replicas: a read may miss the latest write; QUORUM for both never does`;
}

function pairOfReplicas({ consistency, replication }: BucketConfig): string | undefined {
  const isPair = (level: Level) =>
    (level === "QUORUM" && replicationFactor(replication) === 2) ||
    ((level === "LOCAL_QUORUM" || level === "EACH_QUORUM") && groupsOf(replication).some((count) => count === 2));
  const level = [consistency.read, consistency.write].find(isPair);
  if (level === undefined) return undefined;
  return `${level} of 2 replicas is both of them, so it fails while one node is down; with three nodes and replication 3 it goes on`;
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

function groupsOf(replication: Replication): readonly number[] {
  return typeof replication === "number" ? [replication] : Object.values(replication);
}
