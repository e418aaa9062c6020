/** The rows of the bench: each is a chore in a setup. */
import type { ClusterOptions } from "../../src/testing/start-cluster.js";
import { BULK_CHORES, type Chore, CONTROLS, NODE_CHORES } from "./work.js";

export interface Setup {
  /** The names of its rows begin with this. */
  readonly prefix: string;
  readonly chores: readonly Chore[];
  readonly note?: string;
  readonly cluster?: ClusterOptions;
  readonly valueBytes?: number;
  /** The share of `--keys` that the chores work on. */
  readonly keysShare?: number;
  readonly isWithoutApplication?: true;
  readonly pausesReplica?: true;
}

export interface Case {
  readonly name: string;
  readonly setup: Setup;
  readonly chore: Chore;
}

export const USUAL: Setup = { prefix: "", chores: [...CONTROLS, ...BULK_CHORES, ...NODE_CHORES] };

const SETUPS: readonly Setup[] = [
  USUAL,
  {
    prefix: "alone/",
    note: "alone: no application runs beside the chore.",
    chores: [...BULK_CHORES, ...NODE_CHORES],
    isWithoutApplication: true,
  },
  {
    prefix: "paused/",
    note: "paused: one node stands still from the start of each chore to its end.",
    chores: BULK_CHORES,
    pausesReplica: true,
  },
  {
    prefix: "far/",
    note: "far: each node is a datacenter, 40 ms from the others, one way. So every quorum waits for another one.",
    chores: BULK_CHORES,
    cluster: {
      nodes: [1, 2, 3].map((each) => ({ id: `n${each}`, datacenter: `dc${each}` })),
      replication: { dc1: 1, dc2: 1, dc3: 1 },
      distanceMs: 40,
    },
  },
  {
    prefix: "large/",
    note: "large: the chores have a fiftieth of the keys, with values of 100 KB, and a batch has 20 puts.",
    chores: [...BULK_CHORES, ...NODE_CHORES],
    valueBytes: 100_000,
    keysShare: 1 / 50,
  },
];

export const CASES: readonly Case[] = SETUPS.flatMap((setup) =>
  setup.chores.map((chore) => ({ name: setup.prefix + chore.name, setup, chore })),
);
