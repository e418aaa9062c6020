/**
 * Draws the runs with buckets that lie in some datacenters only (regional-clients.ts). Such a run always has several
 * datacenters, and cuts them off from each other.
 *
 * Only the seeds from `REGIONAL_SEEDS_FROM` on have that, so the runs of lower seeds do not depend on this file.
 */
import { between, pick, type Random } from "../../util/seeded-random.js";
import { ROTTEN_KEYS } from "./draw-faults.js";
import type { Script, Shape } from "./script.js";

export const REGIONAL_SEEDS_FROM = 6_000_000;

/** The size of a cluster that has room for several datacenters with at least two nodes each. */
export function regionalSize(random: Random): Pick<Shape, "nodes" | "partitions"> {
  return { nodes: between(random, 6, 7), partitions: pick(random, [1, 2, 16]) };
}

export function withRegionalBuckets(random: Random, script: Script, durationMs: number): Script {
  // Flipped bits in a storage key make an acceptor forget its promise unnoticed, which Paxos does not tolerate.
  if (script.seed < REGIONAL_SEEDS_FROM || script.swarm.includes(ROTTEN_KEYS)) return script;
  return { ...script, shape: { ...script.shape, regionalGapMs: durationMs / pick(random, [150, 400]) } };
}
