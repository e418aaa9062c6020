/** The rows of the bench: each fault of one node, in each layout of a cluster. */
import { join } from "node:path";
import type { ClusterOptions } from "../../src/testing/start-cluster.js";
import type { TestNode } from "../../src/testing/test-node.js";
import { hangSyncs, slowSyncs, withSyncFaults } from "../../test/sync-faults.js";

export interface Fault {
  readonly name: string;
  /** A fault lasts as long as its cluster. */
  begin(node: TestNode): unknown;
}

export interface Layout {
  readonly prefix: string;
  readonly note: string;
  readonly cluster: ClusterOptions;
  /** The datacenter of the applications and of the faulty node, if there are several. */
  readonly datacenter?: string;
}

export interface Case {
  readonly name: string;
  readonly fault: Fault;
  readonly layout: Layout;
}

export const FAULTY_NODE = "n3";
const SLOW_SYNC_MS = 500;
const LATE_MS = 200;
const DISTANCE_MS = 40;

export const FAULTS: readonly Fault[] = [
  { name: "healthy", begin: () => {} },
  { name: "kill", begin: (node) => node.kill() },
  { name: "slow-disk", begin: (node) => slowSyncs(node, SLOW_SYNC_MS) },
  { name: "hung-disk", begin: hangSyncs },
  { name: "late", begin: ({ pid }) => process.kill(pid as number, "SIGURG") },
];

const LAYOUTS: readonly Layout[] = [
  { prefix: "", note: "Three nodes with fsync, at QUORUM.", cluster: { nodes: 3 } },
  { prefix: "five/", note: "five: five nodes, with three replicas.", cluster: { nodes: 5 } },
  {
    prefix: "far/",
    note: `far: two datacenters with three replicas each, ${DISTANCE_MS} ms apart in each direction, at LOCAL_QUORUM. Agreed keys need both, so there the median of a kind's warm-up is taken off its latencies.`,
    cluster: {
      nodes: [1, 2, 3, 4, 5, 6].map((number) => ({ id: `n${number}`, datacenter: number <= 3 ? "east" : "west" })),
      replication: { east: 3, west: 3 },
      consistency: { read: "LOCAL_QUORUM", write: "LOCAL_QUORUM" },
      distanceMs: DISTANCE_MS,
    },
    datacenter: "east",
  },
];

export const CASES: readonly Case[] = LAYOUTS.flatMap((layout) =>
  FAULTS.map((fault) => ({ name: layout.prefix + fault.name, fault, layout })),
);

/** The variables with which the faulty node must be launched. */
export function variablesForFaults(): Record<string, string> {
  const preload = join(import.meta.dirname, "late-sockets.js");
  return withSyncFaults({ NODE_OPTIONS: `--require=${JSON.stringify(preload)}`, MURMUR_LATE_MS: String(LATE_MS) });
}
