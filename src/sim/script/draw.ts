/**
 * Draws the script of a seed: the cluster, its clients and its faults.
 *
 * Swarm testing (Groce and others 2012): each seed enables only a few kinds of faults, each with its own frequency.
 * With all of them at once, one kind would hide what another could find.
 */

import type { HedgePolicy } from "../../core/config/cluster.js";
import type { Level, Limits } from "../../core/config/limits.js";
import { below, between, fraction, happens, pick, type Random } from "../../util/seeded-random.js";
import { type CellType, cellOf, isCell, typedCellOf } from "../cells.js";
import { SimRandom } from "../random.js";
import {
  type DrawnChanges,
  drawChanges,
  FIRST_KEY,
  withCoalescing,
  withEditBursts,
  withElementReads,
  withExpiry,
  withIds,
} from "./draw-changes.js";
import { withAgreedClients, withConversions, withDrops, withFeeds, withIndex, withSessions } from "./draw-clients.js";
import { withPutsAfterJumps } from "./draw-clock-steps.js";
import {
  DATACENTER_CUT,
  drawFaults,
  drawLimpingDisks,
  type FaultAt,
  linksAround,
  nodesOf,
  repeatedly,
  SECOND_MS,
  stepsOf,
} from "./draw-faults.js";
import { withHeavyCaller } from "./draw-heavy.js";
import { LAYOUT_SEEDS_FROM, withLayoutChanges } from "./draw-layouts.js";
import { REDIS_SEEDS_FROM, withRedisKeys } from "./draw-redis.js";
import { REGIONAL_SEEDS_FROM, regionalSize, withRegionalBuckets } from "./draw-regions.js";
import { drawScrubber, withRottenKeys, withScrubber } from "./draw-rot.js";
import { withSmallSegments } from "./draw-segments.js";
import { SUSPENSION_SEEDS_FROM, withSuspension } from "./draw-suspensions.js";
import {
  type NodeTime,
  type Operation,
  type RangeReading,
  type Request,
  type Script,
  type ScriptStep,
  type Shape,
  UPDATED_TYPES,
} from "./script.js";
import { collectsWithinSeconds, forgetsWithin, withShortLimits } from "./short-limits.js";

const HOUR_MS = 3600 * SECOND_MS;
const CLIENTS = 4;
const USUAL_MS = 30 * SECOND_MS;
/** The chance of each kind of fault. */
const FAULT_CHANCE = 0.3;
const COLLECTS_SOON_CHANCE = 0.3;

/** The script of a seed. `size` replaces the one that the seed would draw. */
export function drawScript(seed: number, size?: Pick<Shape, "nodes" | "partitions">): Script {
  const random = new SimRandom(seed);
  const hasRedisKeys = seed >= REDIS_SEEDS_FROM && seed < SUSPENSION_SEEDS_FROM;
  const changesLayout = seed >= REDIS_SEEDS_FROM ? seed % 3 === 2 : seed >= LAYOUT_SEEDS_FROM;
  const isRegional = seed >= REGIONAL_SEEDS_FROM;
  const wanted = size ?? (isRegional ? regionalSize(new SimRandom(`${seed}/regional size`)) : undefined);
  const spreadChance = isRegional ? 1 : SPREAD_CHANCE;
  const datacenters = random.fork("datacenters");
  const drawn = withDatacenters(datacenters, drawShape(random.fork("shape"), changesLayout, wanted), spreadChance);
  const collection = random.fork("memory");
  const shape = happens(collection, COLLECTS_SOON_CHANCE) ? withShortLimits(collection, drawn) : drawn;
  // Some runs are long enough for the longest pause.
  const durationMs = happens(random, 0.15)
    ? between(random, 60 * SECOND_MS, 90 * SECOND_MS)
    : between(random, 8 * SECOND_MS, 30 * SECOND_MS);
  const drawnFaults = drawFaults(random.fork("faults"), shape, durationMs, FAULT_CHANCE);
  const cuts = drawDatacenterCuts(random.fork("datacenter cuts"), shape, durationMs, isRegional ? 1 : FAULT_CHANCE);
  const limping = drawLimpingDisks(random.fork("limping disks"), shape, durationMs, FAULT_CHANCE);
  const usual = {
    swarm: [...drawnFaults.swarm, ...limping.swarm, ...(cuts.length === 0 ? [] : [DATACENTER_CUT])],
    faults: [...drawnFaults.faults, ...limping.faults, ...cuts],
  };
  const single = drawOperations(random.fork("operations"), shape, durationMs, usual.swarm.includes("overload"));
  const operations = withCrowds(random.fork("crowds"), shape, single);
  const changes = drawChanges(random.fork("changes"), shape, operations, durationMs);
  const named = withExpiry(random.fork("expiry"), withIds(random.fork("ids"), changes, usual.swarm));
  const coalesced = withCoalescing(random.fork("coalescing"), named);
  const inRows = UPDATED_TYPES.reduce(
    (drawn, type) => withTypedCells(random.fork(`${type} cells`), type, drawn),
    coalesced,
  );
  const updates = withElementReads(random.fork("element reads"), inRows);
  const requests = updates.steps.length === 0 ? withRows(random.fork("rows"), operations) : operations;
  const hasChanges = updates.steps.length > 0;
  const { swarm, faults } = withRottenKeys(random.fork("rotten keys"), usual, shape, durationMs, hasChanges);
  const inOrder = [...faults, ...requests, ...updates.steps].sort((a, b) => a.atMs - b.atMs);
  const cleared = withClears(random.fork("clears"), withReverseRanges(random.fork("directions"), inOrder));
  const broken = withBrokenConnections(random.fork("broken connections"), withPutsAfterJumps(cleared));
  const steps = withPlainAndHedgedWrites(random.fork("callers"), broken);
  const scrubbed = withScrubber(updates.shape, drawScrubber(random.fork("scrub"), swarm));
  const last = random.fork(changesLayout ? "layouts" : "night");
  const hedge = pick(random.fork("hedge"), HEDGES);
  const segmented = withSmallSegments(random.fork("segments"), { seed, shape: scrubbed, hedge, swarm, steps });
  const script = hasRedisKeys ? withRedisKeys(random.fork("redis"), segmented, durationMs) : segmented;
  const whole = changesLayout ? withLayoutChanges(last, script, durationMs) : withNight(last, script);
  const followed = withFeeds(random.fork("feed readers"), withIndex(random.fork("secondary index"), whole, durationMs));
  const dropped = withDrops(random.fork("drops"), followed, durationMs);
  const converting = withConversions(new SimRandom(`${seed}/conversions`), dropped, durationMs);
  const agreed = withAgreedClients(random.fork("agreed clients"), converting, durationMs);
  const heavy = withHeavyCaller(random.fork("heavy"), withSessions(random.fork("sessions"), agreed, durationMs));
  const bursting = withEditBursts(random.fork("bursts of edits"), heavy);
  const regional = withRegionalBuckets(new SimRandom(`${seed}/regional buckets`), bursting, durationMs);
  return withSuspension(new SimRandom(`${seed}/suspension`), regional, durationMs);
}

const HEDGES: readonly HedgePolicy[] = [
  { kind: "never" },
  { kind: "always" },
  { kind: "after", ms: 1 },
  { kind: "after", ms: 20 },
  { kind: "quantile", share: 0.5 },
  {
    kind: "max",
    of: [
      { kind: "quantile", share: 0.95 },
      { kind: "after", ms: 2 },
    ],
  },
];

function drawShape(random: Random, changesLayout: boolean, size: Partial<Shape> = {}): Shape {
  const sizes = changesLayout ? [4, 5, 5, 6, 6, 7] : [3, 3, 3, 4, 5, 5, 6, 7, 9, happens(random, 0.2) ? 25 : 5];
  const nodes = size.nodes ?? pick(random, sizes);
  const datacenters = nodes >= 5 && happens(random, 0.3) ? 2 : 1;
  const replication = datacenters === 2 ? pick(random, [3, 5, { dc1: 3, dc2: 2 }]) : pick(random, [1, 2, 3, 3, 3, 3]);
  const partitions = size.partitions ?? pick(random, [1, 2, 16, 64]);
  const commitMs = happens(random, FAULT_CHANCE) ? pick(random, [20, 200]) : 1;
  const durability = pick(random, ["group", "os"] as const);
  const limits = drawLimits(random);
  return {
    nodes,
    datacenters,
    distanceMs: 0,
    replication,
    partitions,
    limits,
    durability,
    commitMs,
    coalesceMs: undefined,
    clocks: drawClocks(random, nodes),
  };
}

/** In some runs all clocks are slightly wrong, and in some one clock is very wrong. */
function drawClocks(random: Random, nodes: number): NodeTime[] {
  const isSkewed = happens(random, FAULT_CHANCE);
  const offsetMsMax = pick(random, [100, 1000, 4000]);
  const clocks = Array.from({ length: nodes }, () => ({
    offsetMs: isSkewed ? between(random, -offsetMsMax, offsetMsMax) : 0,
    driftPpm: isSkewed ? between(random, -500, 500) : 0,
  }));
  if (happens(random, 0.1))
    clocks[below(random, nodes)] = { offsetMs: between(random, -HOUR_MS, HOUR_MS), driftPpm: 0 };
  return clocks;
}

const TIGHT_SYNC = { syncBlockRowsMax: 8, syncBlocksMax: 4, syncBatchRowsMax: 8, treeLeavesMax: 32, scanRowsMax: 16 };

/** Draws the limits of a run. Some are small, so that they are reached soon. */
function drawLimits(random: Random): Partial<Limits> {
  const limits: { -readonly [Name in keyof Limits]?: number } = {};
  if (happens(random, 0.5)) Object.assign(limits, TIGHT_SYNC);
  if (happens(random, 0.3)) limits.settleMs = pick(random, [0, 100, 5000]);
  if (happens(random, 0.2)) limits.pendingCommitBytesMax = 1024 * 1024;
  if (happens(random, 0.3)) limits.hedgeTokensMax = 2;
  if (happens(random, 0.3)) limits.hintBatchRows = 2;
  if (happens(random, 0.2)) Object.assign(limits, pick(random, SMALL_HINT_BOUNDS));
  if (happens(random, 0.2)) limits.clockSkewMsMax = pick(random, [1000, 2000]);
  return limits;
}

const SMALL_HINT_BOUNDS: readonly Partial<Limits>[] = [
  { hintRowsMax: 2 },
  { hintBytesMax: 300 },
  { hintAgeMsMax: 2000 },
];

function drawOperations(random: Random, shape: Shape, durationMs: number, hasBursts: boolean): ScriptStep[] {
  // A long run has about as many operations as a short one.
  const gapMs = pick(random, [20, 60, 200]) * Math.max(1, durationMs / USUAL_MS);
  const mix: Mix = {
    keys: pick(random, collectsWithinSeconds(shape) ? [3, 30, 100] : [1, 3, 30]),
    levels: drawLevels(random, shape),
    readShare: pick(random, [0.3, 0.5, 0.8]),
    deleteShare: pick(random, collectsWithinSeconds(shape) ? [0.1, 0.3] : [0, 0.1, 0.3]),
    ttlShare: pick(random, [0, 0, 0.3]),
    carefulShare: pick(random, [0, 0.5, 1]),
    retries: pick(random, [0, 0, 1, 3]),
  };
  const operations: ScriptStep[] = [];
  for (let atMs = 0; atMs < durationMs; atMs += 2 * gapMs * fraction(random)) {
    const isBurst = hasBursts && happens(random, 0.005);
    for (let count = isBurst ? pick(random, [50, 200, 400]) : 1; count > 0; count--) {
      operations.push({ atMs, deed: { operation: drawOperation(random, shape, mix) } });
    }
  }
  return operations;
}

const CROWDS_CHANCE = 0.2;

/** In some runs, several operations in a row come to one node at one moment, so that they share their messages. */
function withCrowds(random: Random, { nodes }: Shape, operations: ScriptStep[]): ScriptStep[] {
  if (!happens(random, CROWDS_CHANCE)) return operations;
  let crowd = { left: 0, atMs: 0, node: 0 };
  return operations.map(({ atMs, deed }) => {
    if (crowd.left === 0) crowd = { left: pick(random, [1, 2, 4, 8]), atMs, node: below(random, nodes) };
    crowd.left--;
    return {
      atMs: crowd.atMs,
      deed: "operation" in deed ? { operation: { ...deed.operation, node: crowd.node } } : deed,
    };
  });
}

interface Mix {
  readonly keys: number;
  readonly levels: readonly Level[];
  readonly readShare: number;
  readonly deleteShare: number;
  readonly ttlShare: number;
  /** The share of clients that send contexts with their writes and ask for read repair. */
  readonly carefulShare: number;
  readonly retries: number;
}

function drawOperation(random: Random, shape: Shape, mix: Mix): Operation {
  const isRead = happens(random, mix.readShare);
  const kind = isRead ? "read" : happens(random, mix.deleteShare) ? "delete" : "put";
  const client = below(random, CLIENTS);
  const node = below(random, shape.nodes);
  const key = below(random, mix.keys);
  const level = isRead ? pick(random, mix.levels.filter(isOfReads)) : pick(random, mix.levels);
  const timeoutMs = pick(random, [100, 1000, 2000, 2000]);
  const isCareful = happens(random, mix.carefulShare);
  const expires = kind === "put" && happens(random, mix.ttlShare);
  const ttlMs = expires ? between(random, 100, 5 * SECOND_MS) : undefined;
  const { retries } = mix;
  return {
    kind,
    client,
    node,
    retries,
    key,
    level,
    deadlineMs: timeoutMs,
    isAware: isCareful,
    readRepair: isCareful,
    ttlMs,
  };
}

function isOfReads(level: Level): boolean {
  return level !== "ANY";
}

const LEVELS_OF_DATACENTERS: readonly (readonly Level[])[] = [
  ["EACH_QUORUM", "QUORUM", "LOCAL_QUORUM", "LOCAL_ONE"],
  ["EACH_QUORUM", "LOCAL_QUORUM"],
  ["LOCAL_QUORUM"],
];

/** Draws the consistency levels: mostly ones that together give a guarantee, and sometimes any. */
function drawLevels(random: Random, { datacenters, replication }: Shape): readonly Level[] {
  const replicas = typeof replication === "number" ? replication : 5;
  if (datacenters > 1 && happens(random, 0.6)) return pick(random, LEVELS_OF_DATACENTERS);
  if (happens(random, 0.6)) return ["QUORUM"];
  if (happens(random, 0.3)) return ["QUORUM", "ALL"];
  if (happens(random, 0.3)) return ["ANY", "ONE"];
  return ["ANY", "ONE", "QUORUM", "ALL", 1 + below(random, replicas)];
}

const SPREAD_CHANCE = 0.5;
const SPREAD_NODES_MIN = 6;
/** The one-way delays between datacenters, in milliseconds: the same town, the next country, another continent. */
const DISTANCES_MS = [1, 5, 40, 100];
/**
 * The limit for runs with small sync messages: there a sync takes dozens of round trips, and from afar the cluster
 * would need a minute to converge.
 */
const TIGHT_DISTANCE_MS_MAX = 5;
const REPLICAS_MAX = 3;

/** Spreads some of the larger clusters over two or three datacenters. Nodes are dealt to them round robin. */
function withDatacenters(random: Random, shape: Shape, chance: number): Shape {
  if (shape.nodes < SPREAD_NODES_MIN || !happens(random, chance)) return shape;
  const datacenters = pick(random, [2, 2, 3]);
  const drawnMs = pick(random, DISTANCES_MS);
  const distanceMs = shape.limits.syncBlocksMax === undefined ? drawnMs : Math.min(drawnMs, TIGHT_DISTANCE_MS_MAX);
  const replication: Record<string, number> = {};
  const isFull = happens(random, 0.5);
  for (let index = 0; index < datacenters; index++) {
    const most = Math.min(REPLICAS_MAX, Math.ceil((shape.nodes - index) / datacenters));
    replication[`dc${index + 1}`] = isFull ? most : between(random, 1, most);
  }
  return { ...shape, datacenters, distanceMs, replication };
}

/** Cuts one datacenter off from the others for a while, or only what it sends. */
function drawDatacenterCuts(random: Random, shape: Shape, durationMs: number, chance: number): ScriptStep[] {
  const { datacenters, nodes } = shape;
  if (datacenters === 1 || !happens(random, chance)) return [];
  const draw = repeatedly(6 * SECOND_MS, (_random, _shape, atMs): FaultAt[] => {
    const away = below(random, datacenters);
    const side = nodesOf(nodes).filter((node) => node % datacenters === away);
    const links = linksAround(side, nodes).slice(0, happens(random, 0.3) ? 1 : 2);
    return [
      ...links.map((link): FaultAt => ({ atMs, kind: "cut", ...link })),
      { atMs: atMs + between(random, 100, 8 * SECOND_MS), kind: "heal" },
    ];
  });
  return stepsOf(draw(random, shape, durationMs), DATACENTER_CUT);
}

/** The chance that a script gets a night. It is small, because an hour with a few nodes takes a second to simulate. */
const NIGHT_CHANCE = 1 / 50;
const NIGHT_NODES_MAX = 5;
/** Faults that end within minutes in reality: paused processes, overload, wrong clocks. */
const SHORT_KINDS: readonly string[] = ["pause", "overload", "clock jump"];

/**
 * Inserts a night into some scripts: hours in which clients do nothing.
 *
 * Most runs have short limits and collect tombstones within seconds. A few keep them for an hour or more, about as
 * production does, and hours pass at one moment. Faults go on in that time: hints become too old, replicas miss
 * deletes, and a node that comes back in the morning must not bring deleted values back.
 */
function withNight(random: Random, script: Script): Script {
  const { shape, swarm, steps } = script;
  const isPossible =
    !collectsWithinSeconds(shape) &&
    (shape.redisGapMs ?? shape.expiringGapMs) === undefined &&
    shape.nodes <= NIGHT_NODES_MAX &&
    !SHORT_KINDS.some((kind) => swarm.includes(kind));
  if (!happens(random, NIGHT_CHANCE) || !isPossible || steps.length === 0) return script;
  const eveningMs = pick(random, steps).atMs;
  const lengthMs = between(random, HOUR_MS, 6 * HOUR_MS);
  return {
    ...script,
    shape: forgetsWithin(shape, between(random, HOUR_MS, 2 * HOUR_MS)),
    steps: steps.map((step) => (step.atMs <= eveningMs ? step : { ...step, atMs: step.atMs + lengthMs })),
  };
}

const ROWS_CHANCE = 0.3;
const ROWS = 2;
const CELLS: readonly number[] = [6, 12, 24];
/** The chance that the keys of a type become cells of a row, in runs that have them. */
const TYPED_ROWS_CHANCE = 0.4;
const TYPED_CELLS = 12;
const TYPED_PAGES: readonly number[] = [1, 3, 8];

/** In some runs, clients use cells of a few rows in place of other registers, and some of their reads are ranges. */
function withRows(random: Random, operations: readonly ScriptStep[]): readonly ScriptStep[] {
  if (!happens(random, ROWS_CHANCE)) return operations;
  const cells = pick(random, CELLS);
  const rangeShare = pick(random, [0.4, 0.7]);
  const share = pick(random, [0.5, 1]);
  const pages = pick(random, [
    [1, 2],
    [3, 5, 8],
  ]);
  return operations.map((step) => {
    if (!("operation" in step.deed) || !happens(random, share)) return step;
    const { operation } = step.deed;
    const key = cellOf(below(random, ROWS), below(random, cells));
    if (operation.kind !== "read" || !happens(random, rangeShare))
      return { ...step, deed: { operation: { ...operation, key } } };
    const { ttlMs: _, ...request } = operation;
    return { ...step, deed: { range: drawRange(random, { ...request, key }, cells, pages) } };
  });
}

/** The keys of a type become cells of one row. They keep their numbers, because some numbers are never deleted. */
function withTypedCells(random: Random, type: CellType, { steps, shape }: DrawnChanges): DrawnChanges {
  if (!happens(random, TYPED_ROWS_CHANCE)) return { steps, shape };
  const rangeShare = pick(random, [0.4, 0.7]);
  const inRow = (step: ScriptStep): ScriptStep => {
    if (!("change" in step.deed) || step.deed.change.type !== type) return step;
    const { change } = step.deed;
    const key = typedCellOf(type, change.key - FIRST_KEY[type]);
    if (change.kind !== "read" || !happens(random, rangeShare))
      return { ...step, deed: { change: { ...change, key } } };
    const { type: _, ...request } = change;
    return { ...step, deed: { range: drawRange(random, { ...request, key }, TYPED_CELLS, TYPED_PAGES) } };
  };
  return { steps: steps.map(inRow), shape };
}

const REVERSE_RANGES_CHANCE = 0.3;

/** In some runs, many ranges begin with their last cell. */
function withReverseRanges(random: Random, steps: ScriptStep[]): ScriptStep[] {
  if (!happens(random, REVERSE_RANGES_CHANCE)) return steps;
  const share = pick(random, [0.5, 0.9]);
  return steps.map((step) => {
    if (!("range" in step.deed) || !happens(random, share)) return step;
    return { ...step, deed: { range: { ...step.deed.range, isReverse: true } } };
  });
}

const CLEARS_CHANCE = 0.6;

/** In some runs with rows, some writes of cells are clears of ranges. */
function withClears(random: Random, steps: ScriptStep[]): ScriptStep[] {
  if (!happens(random, CLEARS_CHANCE)) return steps;
  // Where clears are rare, their marks are collected while the clients work.
  const share = pick(random, [0.02, 0.1, 0.3]);
  const bound = () => (happens(random, 0.6) ? String(below(random, Math.max(...CELLS))) : undefined);
  return steps.map((step) => {
    const operation = "operation" in step.deed ? step.deed.operation : undefined;
    if (operation === undefined || operation.kind === "read" || !isCell(operation.key)) return step;
    if (!happens(random, share)) return step;
    const { ttlMs: _, ...request } = operation;
    return { ...step, deed: { clear: { ...request, kind: "clear", from: bound(), to: bound() } } };
  });
}

const BROKEN_CONNECTIONS_CHANCE = 0.3;

/** In some runs, clients lose their connections while their writes of registers live on. */
function withBrokenConnections(random: Random, steps: ScriptStep[]): ScriptStep[] {
  if (!happens(random, BROKEN_CONNECTIONS_CHANCE)) return steps;
  const share = pick(random, [0.05, 0.2]);
  return steps.map((step) => {
    const operation = "operation" in step.deed ? step.deed.operation : undefined;
    if (operation === undefined || operation.kind === "read" || !happens(random, share)) return step;
    // The request comes at once, or at any time up to well after its repetition.
    const strandedMs = operation.deadlineMs * pick(random, [0, 0.2, 0.4]) * fraction(random);
    return { ...step, deed: { operation: { ...operation, strandedMs } } };
  });
}

const HEDGES_MS: readonly number[] = [0, 1, 5, 50];

/** In some runs, some writes of registers come over plain HTTP, and some are hedged. */
function withPlainAndHedgedWrites(random: Random, steps: ScriptStep[]): ScriptStep[] {
  const plainShare = pick(random, [0, 0.2, 0.2, 0.8]);
  const hedgedShare = pick(random, [0, 0.1, 0.5]);
  return steps.map((step) => {
    const operation = "operation" in step.deed ? step.deed.operation : undefined;
    if (operation === undefined || operation.kind === "read" || operation.strandedMs !== undefined) return step;
    if (happens(random, plainShare)) return { ...step, deed: { operation: { ...operation, isPlain: true } } };
    if (!happens(random, hedgedShare)) return step;
    return { ...step, deed: { operation: { ...operation, hedgeMs: pick(random, HEDGES_MS) } } };
  });
}

function drawRange(random: Random, request: Request, cells: number, pages: readonly number[]): RangeReading {
  const bound = () => (happens(random, 0.3) ? String(below(random, cells)) : undefined);
  return { ...request, kind: "range", from: bound(), to: bound(), cellsMax: pick(random, pages) };
}
