/**
 * Draws the faults of a run: which kinds a seed enables, and when each one happens.
 *
 * docs/internals/architecture.md#to-add-something says how to add a kind.
 */
import { below, between, fraction, happens, pick, type Random, shuffled } from "../../util/seeded-random.js";
import { CALM, type NetworkConditions } from "../transport.js";
import type { Fault, ScriptStep, Shape } from "./script.js";
import { collectsWithinSeconds } from "./short-limits.js";

/** Links that are cut: from each node in `from` to each node in `to`. */
interface Links {
  readonly from: readonly number[];
  readonly to: readonly number[];
}

type Cut = (random: Random, nodes: number) => Links[];

/** One node is cut off from all others. */
function isolated(random: Random, nodes: number): Links[] {
  return isolate(below(random, nodes), nodes);
}

function isolate(node: number, nodes: number): Links[] {
  return linksAround([node], nodes);
}

export function nodesOf(nodes: number): number[] {
  return Array.from({ length: nodes }, (_, node) => node);
}

function halves(random: Random, nodes: number): Links[] {
  return linksAround(some(random, nodes), nodes);
}

/** Some nodes hear all others, but are heard by none of them. */
function oneWay(random: Random, nodes: number): Links[] {
  const side = some(random, nodes);
  return [{ from: side, to: others(side, nodes) }];
}

/** Each node is connected to its two neighbours only. */
function ring(_random: Random, nodes: number): Links[] {
  const isFar = (a: number, b: number) => a !== b && (a + 1) % nodes !== b && (b + 1) % nodes !== a;
  const all = nodesOf(nodes);
  return all
    .map((node) => ({ from: [node], to: all.filter((other) => isFar(node, other)) }))
    .filter(({ to }) => to.length > 0);
}

/** Cuts all links between these nodes and the others. */
export function linksAround(side: readonly number[], nodes: number): Links[] {
  const other = others(side, nodes);
  return [
    { from: side, to: other },
    { from: other, to: side },
  ];
}

/** Draws some of the nodes: at least one, but not all. */
function some(random: Random, nodes: number): number[] {
  return shuffled(random, nodesOf(nodes)).slice(0, between(random, 1, nodes - 1));
}

function others(side: readonly number[], nodes: number): number[] {
  return nodesOf(nodes).filter((node) => !side.includes(node));
}

/** A fault and its time. */
export type FaultAt = { readonly atMs: number } & Fault;
type Draw = (random: Random, shape: Shape, durationMs: number) => FaultAt[];
type Strike = (random: Random, shape: Shape, atMs: number) => FaultAt[];

export const SECOND_MS = 1000;
/** The time between two pauses, in which the node handles what has waited. */
const STUTTER_GAP_MS = 5;
const MINUTE_MS = 60 * SECOND_MS;

export const ISOLATED_NODE = "isolated node";
export const CLOCK_JUMP = "clock jump";

/** All kinds by name, each with the function that draws its faults. */
const KINDS: readonly (readonly [name: string, draw: Draw])[] = [
  ["loss", weather((random) => ({ lossRate: 0.3 * fraction(random) }))],
  ["duplication", weather((random) => ({ duplicateRate: 0.5 * fraction(random) }))],
  ["reorder", weather((random) => ({ delayMsMax: pick(random, [5, 20, 50]), togetherRate: 0 }))],
  ["delay", weather((random) => slower(pick(random, [5, 50, 400])))],
  [ISOLATED_NODE, cuts(isolated)],
  ["halves", cuts(halves)],
  ["one-way cut", cuts(oneWay)],
  ["ring", cuts(ring)],
  ["flapping", flapping],
  ["crash", repeatedly(4 * SECOND_MS, crash)],
  ["blackout", repeatedly(10 * SECOND_MS, blackout)],
  ["power loss", repeatedly(5 * SECOND_MS, power)],
  ["wipe", repeatedly(4 * SECOND_MS, wipe)],
  ["old copy", repeatedly(8 * SECOND_MS, oldCopy)],
  ["pause", repeatedly(4 * SECOND_MS, pause)],
  ["gray node", repeatedly(5 * SECOND_MS, gray)],
  [CLOCK_JUMP, repeatedly(5 * SECOND_MS, jump)],
  ["failing disk", repeatedly(4 * SECOND_MS, disk)],
  ["failing reads", failingReads],
  ["damage", damage],
  ["rolling restart", rolling],
  // Clients send bursts as well (draw.ts).
  ["overload", repeatedly(6 * SECOND_MS, overload)],
];

/** The kinds that `drawLimpingDisks` draws. A hung sync ends only when its fault does. */
const LIMPING_KINDS: typeof KINDS = [
  ["slow syncs", repeatedly(8 * SECOND_MS, delayedSyncs([100, 500]))],
  ["hung syncs", repeatedly(10 * SECOND_MS, delayedSyncs([MINUTE_MS]))],
];

/** The kind of fault that cuts off a datacenter. It is drawn in draw.ts, for clusters with several. */
export const DATACENTER_CUT = "datacenter cut";
/** The kind of fault that flips bits of keys. It is drawn in draw-rot.ts. */
export const ROTTEN_KEYS = "rotten keys";

export const FAULT_KINDS: readonly string[] = [
  ...[...KINDS, ...LIMPING_KINDS].map(([name]) => name),
  DATACENTER_CUT,
  ROTTEN_KEYS,
];

/** The kind of fault in which a member dies for good, only in runs that change the layout: see draw-layouts.ts. */
export const DEAD_MEMBER = "dead member";

/** Kinds that destroy copies, so that only writes which a majority stored must survive. */
export const LOSING_KINDS: readonly string[] = [
  "wipe",
  "old copy",
  "power loss",
  "failing reads",
  "damage",
  ROTTEN_KEYS,
  DEAD_MEMBER,
];

/**
 * Whether a kind of fault fits the cluster. Tombstone collection needs clocks that do not jump. Damaged records need a
 * second replica.
 */
function isPossible(name: string, shape: Shape): boolean {
  if (name === "damage") return shape.replication !== 1;
  return !collectsWithinSeconds(shape) || name !== CLOCK_JUMP;
}

/** Enables each kind with this chance, and draws its faults. */
export function drawFaults(
  random: Random,
  shape: Shape,
  durationMs: number,
  chance: number,
): { swarm: string[]; faults: ScriptStep[] } {
  const drawn = KINDS.filter(([name]) => happens(random, chance) && isPossible(name, shape));
  // A store that lost records and another with damaged records may be the only replicas of a record, so a run has only
  // one of the two.
  const excluded = happens(random, 0.5) ? ["damage"] : LOSING_KINDS.filter((name) => name !== "damage");
  const rots = drawn.some(([name]) => name === "damage");
  const enabled = drawn.filter(([name]) => !rots || !excluded.includes(name));
  const faults = enabled.flatMap(([name, draw]) => stepsOf(draw(random, shape, durationMs), name));
  return { swarm: enabled.map(([name]) => name), faults };
}

/** Draws the faults of one kind, if it fits the cluster. */
export function drawKind(
  random: Random,
  kind: string,
  shape: Shape,
  durationMs: number,
): { swarm: string[]; faults: ScriptStep[] } {
  const enabled = KINDS.filter(([name]) => name === kind && isPossible(name, shape));
  const faults = enabled.flatMap(([name, draw]) => stepsOf(draw(random, shape, durationMs), name));
  return { swarm: enabled.map(([name]) => name), faults };
}

/** Draws slow and hung syncs, which share this chance. */
export function drawLimpingDisks(
  random: Random,
  shape: Shape,
  durationMs: number,
  chance: number,
): { swarm: string[]; faults: ScriptStep[] } {
  const enabled = LIMPING_KINDS.filter(() => happens(random, chance / LIMPING_KINDS.length));
  const faults = enabled.flatMap(([name, draw]) => stepsOf(draw(random, shape, durationMs), name));
  return { swarm: enabled.map(([name]) => name), faults };
}

export function stepsOf(faults: readonly FaultAt[], drawnFor: string): ScriptStep[] {
  return faults.map(({ atMs, ...fault }) => ({ atMs, deed: { fault: fault as Fault, drawnFor } }));
}

/** Repeats a fault, on average every `gapMs`. */
export function repeatedly(gapMs: number, strike: Strike): Draw {
  return (random, shape, durationMs) => {
    const steps: FaultAt[] = [];
    for (let atMs = gapMs * fraction(random); atMs < durationMs; atMs += 2 * gapMs * fraction(random)) {
      steps.push(...strike(random, shape, atMs));
    }
    return steps;
  };
}

/** Changes the weather several times, with calm in between. */
function weather(storm: (random: Random) => Partial<NetworkConditions>): Draw {
  return repeatedly(8 * SECOND_MS, (random, _shape, atMs) => [
    { atMs, kind: "weather", weather: { ...CALM, ...storm(random) } },
    ...(happens(random, 0.5)
      ? [{ atMs: atMs + between(random, 1, 6) * SECOND_MS, kind: "weather" as const, weather: CALM }]
      : []),
  ]);
}

/** All packets are late by about the same time. */
function slower(delayMs: number): Partial<NetworkConditions> {
  return { delayMsMin: delayMs, delayMsMax: 1.1 * delayMs };
}

/** Cuts links, and ends the cuts after a while. */
function cuts(cut: Cut): Draw {
  return repeatedly(6 * SECOND_MS, (random, { nodes }, atMs) => [
    ...cut(random, nodes).map((links): FaultAt => ({ atMs, kind: "cut", ...links })),
    { atMs: atMs + between(random, 100, 8 * SECOND_MS), kind: "heal" },
  ]);
}

/** Cuts the same links and ends the cuts, again and again. */
function flapping(random: Random, shape: Shape, durationMs: number): FaultAt[] {
  return repeatedly(8 * SECOND_MS, (_random, { nodes }, atMs) => {
    const links = pick(random, [isolated, halves, oneWay, ring])(random, nodes);
    const lengthMs = between(random, 20, 900);
    return Array.from({ length: between(random, 3, 8) }, (_, time): FaultAt[] => [
      ...links.map((link): FaultAt => ({ atMs: atMs + 2 * time * lengthMs, kind: "cut", ...link })),
      { atMs: atMs + (2 * time + 1) * lengthMs, kind: "heal" },
    ]).flat();
  })(random, shape, durationMs);
}

function crash(random: Random, { nodes }: Shape, atMs: number): FaultAt[] {
  const node = below(random, nodes);
  return [
    { atMs, kind: "crash", node, tail: pick(random, ["lost", "kept", "torn"] as const) },
    { atMs: atMs + pick(random, [1, 100, 3000, 8000]) * fraction(random), kind: "start", node },
  ];
}

/** All nodes crash at the same moment. Writes that were not durable are lost everywhere. */
function blackout(random: Random, { nodes }: Shape, atMs: number): FaultAt[] {
  const backMs = atMs + pick(random, [100, 3000]) * fraction(random);
  return Array.from({ length: nodes }, (_, node): FaultAt[] => [
    { atMs, kind: "crash", node, tail: "lost" },
    { atMs: backMs + 100 * fraction(random), kind: "start", node },
  ]).flat();
}

function power(random: Random, { nodes }: Shape, atMs: number): FaultAt[] {
  const node = below(random, nodes);
  const tail = pick(random, ["lost", "kept", "torn"] as const);
  return [
    { atMs, kind: "power", node, tail, groups: pick(random, [0, 1, 10, 1000]) },
    { atMs: atMs + pick(random, [100, 3000]) * fraction(random), kind: "start", node },
  ];
}

const SOON_MS = 50;

/**
 * Replaces a disk by an empty one. In half of the cases another replica is behind and the third is cut off then: the
 * empty replica must not be counted.
 */
function wipe(random: Random, { nodes }: Shape, atMs: number): FaultAt[] {
  const [node, behind, away] = shuffled(random, nodesOf(nodes)) as [number, number, number];
  const backMs = pick(random, [1, 50, 3000]) * fraction(random);
  if (happens(random, 0.5)) return wipeAt(atMs, node, backMs);
  const laterMs = atMs + between(random, 100, 3000);
  return [
    ...isolate(behind, nodes).map((links): FaultAt => ({ atMs, kind: "cut", ...links })),
    { atMs: laterMs, kind: "heal" },
    ...isolate(away, nodes).map((links): FaultAt => ({ atMs: laterMs, kind: "cut", ...links })),
    // The wiped node has time to sync with the node that is behind, and to be asked, before the third is back.
    ...wipeAt(laterMs, node, Math.min(backMs, SOON_MS)),
    { atMs: laterMs + between(random, 4000, 12_000), kind: "heal" },
  ];
}

function wipeAt(atMs: number, node: number, backMs: number): FaultAt[] {
  return [
    { atMs, kind: "wipe", node },
    { atMs: atMs + backMs, kind: "start", node },
  ];
}

/** Restores an old copy of a store: the node then knows less about itself than its peers do. */
function oldCopy(random: Random, { nodes }: Shape, atMs: number): FaultAt[] {
  const node = below(random, nodes);
  const laterMs = atMs + between(random, 1, 8) * SECOND_MS;
  // Restoring takes time, so the peers have noticed that the node is down.
  const startMs = laterMs + between(random, 4, 8) * SECOND_MS;
  const as = pick(random, ["files", "snapshot"] as const);
  return [
    { atMs, kind: "copy", node },
    { atMs: laterMs, kind: "restore", node, as },
    { atMs: startMs, kind: "start", node },
  ];
}

function pause(random: Random, { nodes }: Shape, atMs: number): FaultAt[] {
  const node = below(random, nodes);
  const lengthMs = 100 + pick(random, [100, 1000, 5000, 20_000, MINUTE_MS - 100]) * fraction(random);
  return [
    { atMs, kind: "pause", node },
    { atMs: atMs + lengthMs, kind: "resume", node },
  ];
}

function gray(random: Random, { nodes }: Shape, atMs: number): FaultAt[] {
  const node = below(random, nodes);
  return [
    { atMs, kind: "slow", node, factor: pick(random, [10, 100]) },
    { atMs: atMs + between(random, 100, 5000), kind: "slow", node, factor: 1 },
  ];
}

function jump(random: Random, { nodes }: Shape, atMs: number): FaultAt[] {
  const mostMs = pick(random, [4 * SECOND_MS, MINUTE_MS, 60 * MINUTE_MS]);
  const node = below(random, nodes);
  const byMs = between(random, -mostMs, mostMs);
  if (happens(random, 0.5)) return [{ atMs, kind: "jump", node, byMs }];
  // An operator corrects the clock.
  return [
    { atMs, kind: "jump", node, byMs },
    { atMs: atMs + between(random, 100, 5000), kind: "jump", node, byMs: -byMs },
  ];
}

function disk(random: Random, { nodes }: Shape, atMs: number): FaultAt[] {
  const node = below(random, nodes);
  const error = pick(random, ["full", "io"] as const);
  return [
    { atMs, kind: "disk", node, groups: between(random, 1, 20), error },
    { atMs: atMs + between(random, 100, 3000), kind: "disk", node, groups: 0, error },
  ];
}

function delayedSyncs(delaysMs: readonly number[]): Strike {
  return (random, { nodes }, atMs) => {
    const node = below(random, nodes);
    return [
      { atMs, kind: "syncs", node, delayMs: pick(random, delaysMs) },
      { atMs: atMs + between(random, 500, 8000), kind: "syncs", node, delayMs: 0 },
    ];
  };
}

/** One node's disk fails some of its reads for a while. */
function failingReads(random: Random, shape: Shape, durationMs: number): FaultAt[] {
  const node = below(random, shape.nodes);
  return repeatedly(5 * SECOND_MS, (_random, _shape, atMs) => [
    { atMs, kind: "reads", node, failRate: 0.1 * fraction(random) },
    { atMs: atMs + between(random, 100, 4000), kind: "reads", node, failRate: 0 },
  ])(random, shape, durationMs);
}

/** Damages records of one node only, so the other replicas still have them. */
function damage(random: Random, shape: Shape, durationMs: number): FaultAt[] {
  const node = below(random, shape.nodes);
  return repeatedly(SECOND_MS, (_random, _shape, atMs) => [
    { atMs, kind: pick(random, ["unreadable", "flip"] as const), node, pick: random.u32() },
  ])(random, shape, durationMs);
}

/** Stops and starts one node after the other. */
function rolling(random: Random, { nodes }: Shape, durationMs: number): FaultAt[] {
  const downMs = between(random, 100, 2000);
  const everyMs = downMs + between(random, 500, 3000);
  const startMs = below(random, durationMs);
  return Array.from({ length: nodes }, (_, node): FaultAt[] => [
    { atMs: startMs + node * everyMs, kind: "stop", node },
    { atMs: startMs + node * everyMs + downMs, kind: "start", node },
  ]).flat();
}

/** Nodes need so much time for each frame that they cannot do all that clients ask for. */
function overload(random: Random, { nodes }: Shape, atMs: number): FaultAt[] {
  const msPerFrame = pick(random, [0.1, 0.5, 2, 5]);
  const endMs = atMs + between(random, 500, 4000);
  // In the worst case one node also gets its processor only now and then.
  const stutters = msPerFrame === 5 ? stutter(random, below(random, nodes), atMs) : [];
  return [{ atMs, kind: "busy", msPerFrame }, { atMs: endMs, kind: "busy", msPerFrame: 0 }, ...stutters];
}

/** Short pauses in a row: a node that is late several times begins to shed load. */
function stutter(random: Random, node: number, atMs: number): FaultAt[] {
  const lengthMs = between(random, 300, 1200);
  return Array.from({ length: 8 }, (_, time): FaultAt[] => [
    { atMs: atMs + time * (lengthMs + STUTTER_GAP_MS), kind: "pause", node },
    { atMs: atMs + time * (lengthMs + STUTTER_GAP_MS) + lengthMs, kind: "resume", node },
  ]).flat();
}
