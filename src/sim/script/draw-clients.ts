/**
 * Chooses at random ("draws") which optional features a simulated run exercises: indexes, feeds, drops, agreed buckets
 * and sessions. Each function returns the script unchanged, or with the feature's settings in `script.shape`.
 *
 * Ordinary requests are listed in the script as steps. The clients of these features instead make up their requests
 * during the run, with pauses that a `gapMs` sets. The order of the random draws decides what a seed means, so a change
 * of that order outdates the recorded seeds.
 */
import { between, happens, pick, type Random } from "../../util/seeded-random.js";
import { ROTTEN_KEYS } from "./draw-faults.js";
import { CONVERSION_SEEDS_FROM } from "./draw-layouts.js";
import type { IndexedBucket, Script } from "./script.js";

function lastStepMs({ steps }: Script): number {
  return steps.at(-1)?.atMs ?? 0;
}

/** Whether the script pauses for hours (`withNight` in draw.ts). Clients that kept working would make its run slow. */
function hasNight(script: Script, durationMs: number): boolean {
  return lastStepMs(script) > 10 * durationMs;
}

const INDEX_CHANCE = 0.15;
const KINDS: readonly IndexedBucket["kind"][] = ["register", "register", "siblings", "row", "agreed"];

/** Draws whether a run has a bucket with a secondary index, and of which kind (index-clients.ts). */
export function withIndex(random: Random, script: Script, durationMs: number): Script {
  const { shape, swarm } = script;
  // Flipped bits in a storage key make a replica lose that key unnoticed. Queries guarantee nothing in that case.
  if (!happens(random, INDEX_CHANCE) || hasNight(script, durationMs) || swarm.includes(ROTTEN_KEYS)) return script;
  const kind = pick(random, KINDS);
  const createdAtMs = shape.spares === undefined ? between(random, 0, durationMs >> 1) : undefined;
  return {
    ...script,
    shape: { ...shape, indexed: { kind, createdAtMs, gapMs: durationMs / pick(random, [150, 400]) } },
  };
}

const FEED_CHANCE = 0.25;
const LOCAL_FEED_CHANCE = 0.75;
/** Readers ask every second, so a run with a night of hours would take minutes. */
const DURATION_MS_MAX = 600_000;

/** Draws whether the buckets have change feeds, with clients that read them (feed-reader.ts). */
export function withFeeds(random: Random, script: Script): Script {
  const { shape } = script;
  if (!happens(random, FEED_CHANCE) || lastStepMs(script) > DURATION_MS_MAX) return script;
  const feeds = { awayMsMax: pick(random, [0, 0, 3000, 15_000]), pageSize: pick(random, [1, 5, 100]) };
  const trimming = pick(random, [{}, {}, { feedKeptMs: 4000 }, { feedBytesMax: 4000 }]);
  const isLocal = shape.datacenters > 1 && happens(random, LOCAL_FEED_CHANCE);
  const local = isLocal && { isLocal };
  return { ...script, shape: { ...shape, feeds: { ...feeds, ...local }, limits: { ...shape.limits, ...trimming } } };
}

const DROP_CHANCE = 0.4;

/** Draws whether buckets are dropped (drop-clients.ts). Only a run with a cluster log can drop them. */
export function withDrops(random: Random, script: Script, durationMs: number): Script {
  if (script.shape.hasLog !== true || !happens(random, DROP_CHANCE)) return script;
  return { ...script, shape: { ...script.shape, dropGapMs: durationMs / pick(random, [150, 400]) } };
}

/** Draws how busy the bucket is that a run converts (conversion-clients.ts). */
export function withConversions(random: Random, script: Script, durationMs: number): Script {
  // Flipped bits in a storage key make an acceptor forget its promise unnoticed, which Paxos does not tolerate.
  if (script.seed < CONVERSION_SEEDS_FROM || script.shape.hasLog !== true || script.swarm.includes(ROTTEN_KEYS))
    return script;
  return { ...script, shape: { ...script.shape, conversionGapMs: durationMs / pick(random, [400, 1200]) } };
}

const AGREED_CHANCE = 0.3;
/** The chance of transactions, and that of expiry, in runs with an agreed bucket. */
const LOAD_CHANCE = 0.6;
/** The ids of transactions move to pages (core/agreement/id-pages.ts) so early that even a short run has such pages. */
const PAGE_IDS_MIN = 1;

/** Draws which clients of an agreed bucket a run has (agreed-clients.ts). */
export function withAgreedClients(random: Random, script: Script, durationMs: number): Script {
  const { shape, swarm } = script;
  // Flipped bits in a storage key make an acceptor forget its promise unnoticed, which Paxos does not tolerate.
  const isPossible = !hasNight(script, durationMs) && !swarm.includes(ROTTEN_KEYS);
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
  const lastMs = Math.max(durationMs, lastStepMs(script));
  return { ...script, shape: { ...script.shape, sessionGapMs: lastMs / pick(random, [200, 600]) } };
}
