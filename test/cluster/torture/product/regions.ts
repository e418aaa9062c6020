/**
 * The datacenters of an episode that has several, and the replications that its buckets draw.
 *
 * One datacenter has three nodes, so that it shows a local majority that is not met, and hints for a node that is down.
 * The others are as small as they can be. All buckets write and read at LOCAL_QUORUM, unless a request names a level.
 */
import { happens, pick, type Random, shuffled } from "../../../../src/util/seeded-random.js";
import type { ClusterShape } from "../cluster.js";

export interface Regions {
  /** The number of nodes in each datacenter at the start, which is also the cluster's replication. */
  readonly nodes: Readonly<Record<string, number>>;
  /** The buckets that stay at `HOME`, however often they are dropped and created. All others span the datacenters. */
  readonly regional: readonly string[];
}

/** A regional bucket elsewhere would have too few replicas to survive the faults. */
export const HOME = "eu";
export const ABROAD = "us";
/** Replications in the words of the CLI. */
export const AT_HOME = `${HOME}:3`;
export const FEWER_AT_HOME = `${HOME}:2`;

const LAYOUTS: readonly Regions["nodes"][] = [
  { [HOME]: 3, [ABROAD]: 1 },
  { [HOME]: 3, [ABROAD]: 2 },
  { [HOME]: 3, [ABROAD]: 1, ap: 1 },
];
const REGIONAL_BUCKETS = 2;
const SPREAD_SHARE = 0.35;

export function drawRegions(random: Random, buckets: readonly string[]): Regions {
  return { nodes: pick(random, LAYOUTS), regional: shuffled(random, buckets).slice(0, REGIONAL_BUCKETS) };
}

/** Undefined leaves a bucket the replication of the cluster. */
export function drawReplication(random: Random, regions: Regions, name: string, hasFewer: boolean): string | undefined {
  if (regions.regional.includes(name)) return hasFewer ? FEWER_AT_HOME : AT_HOME;
  return happens(random, SPREAD_SHARE) ? spreadOf(regions) : undefined;
}

/** Three replicas, of which each datacenter has at least one. */
export function spreadOf({ nodes }: Regions): string {
  return textOf("ap" in nodes ? { [HOME]: 1, [ABROAD]: 1, ap: 1 } : { [HOME]: 2, [ABROAD]: 1 });
}

export function textOf(counts: Regions["nodes"]): string {
  const parts = Object.entries(counts).map(([datacenter, count]) => `${datacenter}:${count}`);
  return parts.sort().join();
}

export function countsOf(replication: string): Regions["nodes"] {
  const parts = replication.split(",").map((part) => part.split(":"));
  return Object.fromEntries(parts.map(([datacenter, count]) => [datacenter, Number(count)]));
}

export function shapeOf({ nodes }: Regions): Omit<ClusterShape, "durability"> {
  const members = Object.entries(nodes).flatMap(([datacenter, count]) => Array<string>(count).fill(datacenter));
  const spares = [HOME, ABROAD];
  return {
    nodes: members.length,
    spares: spares.length,
    replication: members.length,
    datacenters: {
      nodes: [...members, ...spares].map((datacenter, index) => ({ id: `n${index + 1}`, datacenter })),
      replication: nodes,
      consistency: { read: "LOCAL_QUORUM", write: "LOCAL_QUORUM" },
    },
  };
}
