/**
 * Gives the buckets of some runs feeds, which readers follow (feed-reader.ts).
 */

import { happens, pick, type Random } from "../../util/seeded-random.js";
import type { Script } from "./script.js";

const FEED_CHANCE = 0.25;
/** Readers ask every second, so a run with a night of hours would take minutes. */
const DURATION_MS_MAX = 600_000;

export function withFeeds(random: Random, script: Script): Script {
  const { shape, steps } = script;
  if (!happens(random, FEED_CHANCE) || (steps.at(-1)?.atMs ?? 0) > DURATION_MS_MAX) return script;
  const feeds = { awayMsMax: pick(random, [0, 0, 3000, 15_000]), pageSize: pick(random, [1, 5, 100]) };
  const trimming = pick(random, [{}, {}, { feedKeptMs: 4000 }, { feedBytesMax: 4000 }]);
  return { ...script, shape: { ...shape, feeds, limits: { ...shape.limits, ...trimming } } };
}
