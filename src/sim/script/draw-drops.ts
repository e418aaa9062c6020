/**
 * Draws whether buckets are dropped in a run, which takes the real cluster log. drop-clients.ts does the rest.
 */
import { happens, pick, type Random } from "../../util/seeded-random.js";
import type { Script } from "./script.js";

const DROP_CHANCE = 0.4;

export function withDrops(random: Random, script: Script, durationMs: number): Script {
  if (script.shape.hasLog !== true || !happens(random, DROP_CHANCE)) return script;
  return { ...script, shape: { ...script.shape, dropGapMs: durationMs / pick(random, [150, 400]) } };
}
