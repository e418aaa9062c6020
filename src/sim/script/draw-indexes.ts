/**
 * Draws whether a run has a bucket with a secondary index, and of which kind. index-clients.ts does the rest.
 */
import { between, happens, pick, type Random } from "../../util/seeded-random.js";
import { ROTTEN_KEYS } from "./draw-faults.js";
import type { IndexedBucket, Script } from "./script.js";

const INDEX_CHANCE = 0.15;
const KINDS: readonly IndexedBucket["kind"][] = ["register", "register", "siblings", "row", "agreed"];

export function withIndex(random: Random, script: Script, durationMs: number): Script {
  const { shape, swarm, steps } = script;
  // Clients that go on through a night of hours would take too long.
  const hasNight = (steps.at(-1)?.atMs ?? 0) > 10 * durationMs;
  // An owner that has lost a key without knowing it is outside of what queries promise.
  if (!happens(random, INDEX_CHANCE) || hasNight || swarm.includes(ROTTEN_KEYS)) return script;
  const kind = pick(random, KINDS);
  const createdAtMs = shape.spares === undefined ? between(random, 0, durationMs >> 1) : undefined;
  return {
    ...script,
    shape: { ...shape, indexed: { kind, createdAtMs, gapMs: durationMs / pick(random, [150, 400]) } },
  };
}
