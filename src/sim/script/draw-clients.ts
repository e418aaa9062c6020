/**
 * Draws the clients that a run has beside those of its steps. They get no steps: each kind makes its own requests.
 */
import { between, happens, pick, type Random } from "../../util/seeded-random.js";
import { ROTTEN_KEYS } from "./draw-faults.js";
import type { IndexedBucket, Script } from "./script.js";

const INDEX_CHANCE = 0.15;
const KINDS: readonly IndexedBucket["kind"][] = ["register", "register", "siblings", "row", "agreed"];

/** Draws whether a run has a bucket with a secondary index, and of which kind (index-clients.ts). */
export function withIndex(random: Random, script: Script, durationMs: number): Script {
  const { shape, swarm, steps } = script;
  // Clients that go on through a night of hours would take too long.
  const hasNight = (steps.at(-1)?.atMs ?? 0) > 10 * durationMs;
  // A replica that has lost a key without knowing it is outside of what queries promise.
  if (!happens(random, INDEX_CHANCE) || hasNight || swarm.includes(ROTTEN_KEYS)) return script;
  const kind = pick(random, KINDS);
  const createdAtMs = shape.spares === undefined ? between(random, 0, durationMs >> 1) : undefined;
  return {
    ...script,
    shape: { ...shape, indexed: { kind, createdAtMs, gapMs: durationMs / pick(random, [150, 400]) } },
  };
}

const FEED_CHANCE = 0.25;
/** Readers ask every second, so a run with a night of hours would take minutes. */
const DURATION_MS_MAX = 600_000;

/** Gives the buckets of some runs feeds, which readers follow (feed-reader.ts). */
export function withFeeds(random: Random, script: Script): Script {
  const { shape, steps } = script;
  if (!happens(random, FEED_CHANCE) || (steps.at(-1)?.atMs ?? 0) > DURATION_MS_MAX) return script;
  const feeds = { awayMsMax: pick(random, [0, 0, 3000, 15_000]), pageSize: pick(random, [1, 5, 100]) };
  const trimming = pick(random, [{}, {}, { feedKeptMs: 4000 }, { feedBytesMax: 4000 }]);
  return { ...script, shape: { ...shape, feeds, limits: { ...shape.limits, ...trimming } } };
}

const DROP_CHANCE = 0.4;

/** Draws whether buckets are dropped, which takes the real cluster log (drop-clients.ts). */
export function withDrops(random: Random, script: Script, durationMs: number): Script {
  if (script.shape.hasLog !== true || !happens(random, DROP_CHANCE)) return script;
  return { ...script, shape: { ...script.shape, dropGapMs: durationMs / pick(random, [150, 400]) } };
}

const AGREED_CHANCE = 0.3;
/** The chance of transactions, and that of expiry, in runs with an agreed bucket. */
const LOAD_CHANCE = 0.6;
/** Pages of ids are so small that the few transactions of a run fill some. */
const PAGE_IDS_MIN = 1;

/** Draws which clients of an agreed bucket a run has (agreed-clients.ts). */
export function withAgreedClients(random: Random, script: Script, durationMs: number): Script {
  const { shape, swarm, steps } = script;
  // Clients that go on through a night of hours would take too long.
  const hasNight = (steps.at(-1)?.atMs ?? 0) > 10 * durationMs;
  // A replica that has lost a key without knowing it breaks its promise, which no majority makes up for.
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

const SESSIONS_CHANCE = 0.2;

/** Draws whether a run has sessions (session-clients.ts). */
export function withSessions(random: Random, script: Script, durationMs: number): Script {
  if (!happens(random, SESSIONS_CHANCE)) return script;
  const lastMs = Math.max(durationMs, script.steps.at(-1)?.atMs ?? 0);
  return { ...script, shape: { ...script.shape, sessionGapMs: lastMs / pick(random, [200, 600]) } };
}
