/**
 * Draws limits under which a handful of records is already a crowded block, so that the few cells of a run are compared
 * by segments and fetched, as a million are in production (core/repair/crowded-block.ts).
 */
import { happens, pick, type Random } from "../../util/seeded-random.js";
import type { Script } from "./script.js";

const SMALL_SEGMENTS_CHANCE = 0.5;
/** With small segments a sync takes dozens of round trips, which would be too slow from afar. */
const DISTANCE_MS_MAX = 5;

/** Gives small segments to some of the scripts that have rows. */
export function withSmallSegments(random: Random, script: Script): Script {
  const { shape, steps } = script;
  const isPossible = shape.distanceMs <= DISTANCE_MS_MAX && steps.some(({ deed }) => "range" in deed);
  if (!isPossible || !happens(random, SMALL_SEGMENTS_CHANCE)) return script;
  const limits = {
    ...shape.limits,
    syncSegmentRows: pick(random, [1, 1, 2]),
    syncSegmentItemsMax: pick(random, [8, 1000]),
    syncFetchRowsMin: pick(random, [1, 4, 64]),
    // Without hints, anti-entropy has more to repair.
    ...(happens(random, 0.5) && { hintRowsMax: 2 }),
  };
  return { ...script, shape: { ...shape, limits } };
}
