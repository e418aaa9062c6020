/**
 * Draws which clients of an agreed bucket a run has (agreed-clients.ts).
 */
import { between, happens, pick, type Random } from "../../util/seeded-random.js";
import { ROTTEN_KEYS } from "./draw-faults.js";
import type { Script } from "./script.js";

const AGREED_CHANCE = 0.3;
/** The chance of transactions, and that of expiry, in runs with an agreed bucket. */
const LOAD_CHANCE = 0.6;
/** Pages of ids are so small that the few transactions of a run fill some. */
const PAGE_IDS_MIN = 1;

export function withAgreedClients(random: Random, script: Script, durationMs: number): Script {
  const { shape, swarm, steps } = script;
  // Clients that go on through a night of hours would take too long.
  const hasNight = (steps.at(-1)?.atMs ?? 0) > 10 * durationMs;
  // An owner that has lost a key without knowing it breaks its promise, which no majority makes up for.
  const isPossible = !hasNight && !swarm.includes(ROTTEN_KEYS);
  // Runs that change the layout have drawn this already, with a higher chance.
  const hasAgreedCell = shape.hasAgreedCell ?? (isPossible && happens(random, AGREED_CHANCE));
  if (!hasAgreedCell) return script;
  const transfers = { keys: between(random, 2, 5), gapMs: durationMs / pick(random, [50, 150]) };
  const reservations = { keys: between(random, 2, 3), gapMs: durationMs / pick(random, [100, 300]) };
  return {
    ...script,
    shape: {
      ...shape,
      hasAgreedCell,
      ...(happens(random, LOAD_CHANCE) && { transfers }),
      ...(happens(random, LOAD_CHANCE) && { reservations }),
      limits: { ...shape.limits, pageIdsMin: PAGE_IDS_MIN },
    },
  };
}
