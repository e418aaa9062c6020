/**
 * Draws damage that only the scrubber finds: flipped bits in stored keys.
 *
 * After the flip, the record is missing under its own key, and no client reads the changed key (core/repair/scrub.ts).
 * So the scrubber runs every second here, and not once a week. Some runs with other damage have it too.
 */
import { below, happens, type Random } from "../../util/seeded-random.js";
import { LOSING_KINDS, ROTTEN_KEYS, repeatedly, SECOND_MS, stepsOf } from "./draw-faults.js";
import type { ScriptStep, Shape } from "./script.js";

/** The chance of rotten keys, in runs where they are possible. */
const KEYS_CHANCE = 0.5;
const SCRUB_CHANCE = 0.5;
const SCRUB_MS = 1000;

export interface DrawnFaults {
  readonly swarm: readonly string[];
  readonly faults: readonly ScriptStep[];
}

/** Flips bits of keys at one node, in runs whose other nodes lose no data. */
export function withRottenKeys(
  random: Random,
  drawn: DrawnFaults,
  shape: Shape,
  durationMs: number,
  hasChanges: boolean,
): DrawnFaults {
  const isPossible = shape.replication !== 1 && !drawn.swarm.some((kind) => LOSING_KINDS.includes(kind));
  // At a local level a replica reads no other datacenter, and may be the only replica in its own.
  const isAlone = hasChanges && shape.datacenters > 1;
  if (!isPossible || isAlone || !happens(random, KEYS_CHANCE)) return drawn;
  const node = below(random, shape.nodes);
  const draw = repeatedly(2 * SECOND_MS, (_random, _shape, atMs) => [
    { atMs, kind: "flip-key", node, pick: random.u32() },
  ]);
  const faults = stepsOf(draw(random, shape, durationMs), ROTTEN_KEYS);
  // A replica that lost a counter continues with what the other replicas have, so none of them may be away: no other
  // faults.
  if (hasChanges) return { swarm: [ROTTEN_KEYS], faults };
  return { swarm: [...drawn.swarm, ROTTEN_KEYS], faults: [...drawn.faults, ...faults] };
}

export function drawScrubber(random: Random, swarm: readonly string[]): boolean {
  return swarm.includes(ROTTEN_KEYS) || (swarm.includes("damage") && happens(random, SCRUB_CHANCE));
}

export function withScrubber(shape: Shape, comesSoon: boolean): Shape {
  return comesSoon ? { ...shape, limits: { ...shape.limits, scrubIntervalMs: SCRUB_MS } } : shape;
}

export function scrubsSoon({ limits }: Pick<Shape, "limits">): boolean {
  return limits.scrubIntervalMs !== undefined;
}
