/**
 * Draws what clients do with siblings, counters, sets and maps. Only some runs have such keys, because an update
 * costs more than a write of a register.
 *
 * Updates use the consistency levels of the run's registers. They have a random stream of their own, so the other
 * steps of a seed are the same with and without them.
 */

import type { Level } from "../../core/config/limits.js";
import { below, between, fraction, happens, pick, type Random } from "../../util/seeded-random.js";
import { COUNTERS, PAIR, REGISTERS, REMOVABLE, SETS } from "../checkers/map-model.js";
import type { FieldEdit, Script, ScriptStep, Shape, UpdatedType, UpdateRequest } from "./script.js";
import { collectsWithinSeconds, forgettingIds } from "./short-limits.js";

const UPDATES_CHANCE = 0.4;
/**
 * The chance of maps in runs without other types. Maps have runs of their own, because they contain the other types.
 */
const MAP_CHANCE = 0.2;
const CLIENTS = 4;
const CHANGES_MAX = 400;
/** The most edits of maps in one run. An edit does the work of several changes. */
const EDITS_MAX = 200;
/** How often a client retries a change with an id while its outcome is unknown. */
const NAMED_RETRIES = 3;
/** In this share of the runs with sets or maps, so many bursts of so many edits each come to one node. */
const BURSTS = { chance: 0.8, count: 6, editsMin: 3, editsMax: 9 };
const TTL_MS_MAX = 5000;
export const ELEMENTS = ["a", "b", "c", "d", "e", "f"];
/** The first key of each type. Registers begin at 0. */
export const FIRST_KEY: Readonly<Record<UpdatedType, number>> = { siblings: 1000, counter: 2000, set: 3000, map: 4000 };
const DRAWN_TOGETHER = ["siblings", "counter", "set"] as const;

interface Mix {
  readonly types: readonly UpdatedType[];
  readonly levels: readonly Level[];
  readonly keys: number;
  readonly readShare: number;
  readonly deleteShare: number;
  /** The share of clients that send contexts with their changes and ask for read repair. */
  readonly carefulShare: number;
  readonly retries: number;
}

export interface DrawnChanges {
  readonly steps: readonly ScriptStep[];
  readonly shape: Shape;
}

export function drawChanges(
  random: Random,
  shape: Shape,
  operations: readonly ScriptStep[],
  durationMs: number,
): DrawnChanges {
  const types = drawTypes(random);
  if (types.length === 0) return { steps: [], shape };
  const mix: Mix = {
    types,
    levels: levelsOf(operations),
    keys: pick(random, [1, 3, 12]),
    readShare: pick(random, [0.2, 0.5]),
    deleteShare: pick(random, [0, 0.05, 0.2]),
    carefulShare: pick(random, [0, 0.5, 0.9, 1]),
    retries: pick(random, [0, 0, 2]),
  };
  const gapMs = Math.max(pick(random, [40, 100]), durationMs / (types.includes("map") ? EDITS_MAX : CHANGES_MAX));
  const steps: ScriptStep[] = [];
  for (let atMs = 0; atMs < durationMs; atMs += 2 * gapMs * fraction(random)) {
    // Several changes at the same moment may each see only some of the others.
    for (let count = happens(random, 0.1) ? 4 : 1; count > 0; count--)
      steps.push({ atMs, deed: { change: drawChange(random, shape, mix) } });
  }
  const siblingsMax = pick(random, [100, 100, 6]);
  return { steps, shape: { ...shape, limits: { ...shape.limits, siblingsMax } } };
}

function drawTypes(random: Random): readonly UpdatedType[] {
  if (happens(random, UPDATES_CHANCE)) return happens(random, 0.5) ? DRAWN_TOGETHER : [pick(random, DRAWN_TOGETHER)];
  return happens(random, MAP_CHANCE) ? ["map"] : [];
}

/** Gives an id to some changes, in some runs. All tries of such a change count once. */
export function withIds(random: Random, { steps, shape }: DrawnChanges, swarm: readonly string[]): DrawnChanges {
  const share = pick(random, [0, 0, 0.5, 1]);
  if (share === 0) return { steps, shape };
  const namedSteps = steps.map((step) => (happens(random, share) ? named(step) : step));
  // A paused node may receive a retry after its id was forgotten.
  const mayForgetIds = collectsWithinSeconds(shape) && !swarm.includes("pause");
  return { steps: namedSteps, shape: mayForgetIds ? forgettingIds(random, shape) : shape };
}

function named(step: ScriptStep): ScriptStep {
  if (!("change" in step.deed) || step.deed.change.kind === "read") return step;
  return { ...step, deed: { change: { ...step.deed.change, isNamed: true, retries: NAMED_RETRIES } } };
}

/** Lets counters coalesce increments, in some runs. */
export function withCoalescing(random: Random, { steps, shape }: DrawnChanges): DrawnChanges {
  return { steps, shape: { ...shape, coalesceMs: pick(random, [undefined, undefined, 5, 50]) } };
}

/** In most runs with sets or maps, clients read single elements, and the nodes cache collections of any size. */
export function withElementReads(random: Random, { steps, shape }: DrawnChanges): DrawnChanges {
  const hasCollections = steps.some(({ deed }) => "change" in deed && ["set", "map"].includes(deed.change.type));
  if (!hasCollections || happens(random, 0.3)) return { steps, shape };
  const cacheBounds = { collectionBytesMin: pick(random, [0, 0, 20]), bytesMax: pick(random, [1500, 1_000_000]) };
  return { steps, shape: { ...shape, cacheBounds } };
}

/** Lets further edits of its key follow some edits at once, through the same node, so that they share writes there. */
export function withEditBursts(random: Random, script: Script): Script {
  const edits = script.steps.flatMap(({ atMs, deed }) =>
    "change" in deed && deed.change.kind.startsWith("edit-") ? [{ atMs, change: deed.change }] : [],
  );
  if (edits.length === 0 || !happens(random, BURSTS.chance)) return script;
  const steps = [...script.steps];
  for (let bursts = BURSTS.count; bursts > 0; bursts--) {
    const { atMs, change: first } = pick(random, edits);
    const minimalShare = pick(random, [0, 0.5, 1]);
    for (let left = between(random, BURSTS.editsMin, BURSTS.editsMax); left > 0; left--) {
      const own = { client: below(random, CLIENTS), isAware: false, isMinimal: happens(random, minimalShare) };
      steps.push({ atMs, deed: { change: { ...first, ...own, ...drawEdit(random, first.type, 0) } } });
    }
  }
  return { ...script, steps: steps.sort((a, b) => a.atMs - b.atMs) };
}

/** Lets some siblings expire, in some runs. */
export function withExpiry(random: Random, { steps, shape }: DrawnChanges): DrawnChanges {
  const share = pick(random, [0, 0, 0.3]);
  const expiring = (step: ScriptStep): ScriptStep => {
    if (!("change" in step.deed) || step.deed.change.kind !== "put") return step;
    return { ...step, deed: { change: { ...step.deed.change, ttlMs: between(random, 100, TTL_MS_MAX) } } };
  };
  return { steps: steps.map((step) => (happens(random, share) ? expiring(step) : step)), shape };
}

/** The levels that the run's registers are written at. */
function levelsOf(operations: readonly ScriptStep[]): readonly Level[] {
  const levels = new Set<Level>();
  for (const { deed } of operations) if ("operation" in deed) levels.add(deed.operation.level);
  return levels.size === 0 ? ["QUORUM"] : [...levels];
}

function drawChange(random: Random, { nodes }: Shape, mix: Mix): UpdateRequest {
  const type = pick(random, mix.types);
  const isRead = happens(random, mix.readShare);
  const number = below(random, mix.keys);
  const isDelete = happens(random, mix.deleteShare) && isDeleted(type, number);
  const level = pick(random, mix.levels);
  const isCareful = happens(random, mix.carefulShare);
  const request = {
    type,
    client: below(random, CLIENTS),
    node: below(random, nodes),
    retries: mix.retries,
    key: FIRST_KEY[type] + number,
    // ANY is a level for writes only.
    level: isRead && level === "ANY" ? "ONE" : level,
    deadlineMs: pick(random, [100, 1000, 2000, 2000]),
    isAware: isCareful,
    readRepair: isCareful,
  } as const;
  if (isRead) return { ...request, kind: "read" };
  return isDelete ? { ...request, kind: "delete" } : { ...request, ...drawEdit(random, type, number) };
}

/**
 * Whether clients delete this key. Most counters are never deleted, because the model knows their values more exactly.
 */
function isDeleted(type: UpdatedType, number: number): boolean {
  return type !== "counter" || number % 3 === 2;
}

type Edit = Pick<UpdateRequest, "kind" | "by" | "add" | "remove" | "fields">;

function drawEdit(random: Random, type: UpdatedType, number: number): Edit {
  if (type === "map") return { kind: "edit-map", fields: drawFields(random) };
  if (type === "siblings") return { kind: "put" };
  if (type === "counter") {
    const by = 1 + below(random, 9);
    return { kind: "add", by: number % 3 === 1 && happens(random, 0.5) ? -by : by };
  }
  const element = pick(random, ELEMENTS);
  const other = pick(random, ELEMENTS);
  const isRemove = happens(random, 0.4);
  const add = isRemove ? [] : [element];
  const remove = isRemove ? [element] : happens(random, 0.2) && other !== element ? [other] : [];
  return { kind: "edit-set", add, remove };
}

/** Draws the fields of one edit, each at most once. */
function drawFields(random: Random): FieldEdit[] {
  if (happens(random, 0.2)) {
    const kind = happens(random, 0.7) ? "set" : "remove";
    return PAIR.map((field) => ({ kind, field }));
  }
  if (happens(random, 0.2)) return [{ kind: "remove", field: pick(random, REMOVABLE) }];
  const edits: FieldEdit[] = [];
  if (happens(random, 0.5)) edits.push({ kind: "set", field: pick(random, REGISTERS) });
  if (happens(random, 0.5)) edits.push({ kind: "add", field: pick(random, COUNTERS), by: 1 + below(random, 9) });
  const kind = happens(random, 0.7) ? "put-in" : "take-out";
  if (edits.length === 0 || happens(random, 0.5))
    edits.push({ kind, field: pick(random, SETS), element: pick(random, ELEMENTS) });
  return edits;
}
