/**
 * The schedule of a torture run, drawn from a seed: a series of episodes, each with one kind of fault. Kinds are
 * dealt like cards, so even a short run has all of them.
 *
 * Real time cannot be repeated, but a seed repeats the order of the faults and the nodes they hit.
 */
import { below, between, fraction, happens, type Random, shuffled } from "../../../src/util/seeded-random.js";
import { CLOCK_SKEW_MS_MAX } from "./cluster.js";

export const SYNC_FAULTS = ["slow syncs", "hung syncs"] as const;
export const OTHER_FAULTS = [
  "kill",
  "kill all",
  "rolling restart",
  "pause",
  "power loss",
  "wipe",
  "old copy",
  "bit rot",
  "one cut off",
  "halves",
  "one way",
  "ring",
  "flapping",
  "gray",
  "thin line",
  "resets",
  "half open",
  "clock",
  "storm",
] as const;
const KINDS = [...OTHER_FAULTS, ...SYNC_FAULTS, "refused writes", "breaking links"] as const;
export type Kind = (typeof KINDS)[number];

export interface Episode {
  readonly kind: Kind;
  /** All nodes in random order; an episode takes the first ones. */
  readonly ids: readonly string[];
  /** How long it lasts. */
  readonly forMs: number;
  /** The seed for random choices during the episode. */
  readonly seed: string;
}

const LASTING_MS = { least: 1500, most: 4000 };
const PAUSE_MS_MIN = 100;

/** An endless series. */
export function* episodes(
  random: Random,
  seed: string,
  ids: readonly string[],
  pauseMsMax: number,
): Generator<Episode> {
  for (let number = 0; ;) {
    for (const kind of shuffled(random, KINDS)) {
      const forMs = kind === "pause" ? pauseMs(random, pauseMsMax) : between(random, LASTING_MS.least, LASTING_MS.most);
      yield { kind, ids: shuffled(random, ids), forMs, seed: `${seed}/${number++}` };
    }
  }
}

/** Lengths are even on a logarithmic scale, so short pauses are as frequent as long ones. */
function pauseMs(random: Random, most: number): number {
  return Math.round(PAUSE_MS_MIN * (most / PAUSE_MS_MIN) ** fraction(random));
}

export const CLOCK_OFFSET_MS_MAX = 60_000;

/** A clock's error: in most cases within the limit, sometimes so large that the node must stop coordinating. */
export function clockOffsetMs(random: Random): number {
  const most = happens(random, 0.2) ? CLOCK_OFFSET_MS_MAX : 0.4 * CLOCK_SKEW_MS_MAX;
  return below(random, 2 * most) - most;
}
