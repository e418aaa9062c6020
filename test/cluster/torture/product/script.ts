/**
 * The script of an episode, drawn from a seed: the first buckets, and steps that are dealt like cards. It is plain JSON, so
 * a failure can keep it, and shrinking can leave steps out.
 *
 * A step draws its details from a seed of its own. They also depend on what the earlier steps have left.
 */
import type { Limits } from "../../../../src/core/config/limits.js";
import { between, happens, pick, type Random, SeededRandom, shuffled } from "../../../../src/util/seeded-random.js";
import { type Kind as Fault, OTHER_FAULTS, SYNC_FAULTS } from "../schedule.js";
import { type BucketKind, type Declaration, drawDeclaration, TABLE } from "./buckets.js";
import { POINTS, type Point } from "./gate.js";
import { drawRegions, type Regions } from "./regions.js";

const USUAL_WORKLOADS = ["client", "session", "http", "redis", "dynamodb", "command", "feed", "index"] as const;
export const WORKLOADS = [...USUAL_WORKLOADS, "heavy"] as const;
export type Workload = (typeof WORKLOADS)[number];

/** The actions of an operator, each with the number of its cards. Those without cards are put in afterwards. */
export const ACTIONS = {
  create: 1,
  drop: 3,
  recreate: 5,
  set: 3,
  feed: 1,
  index: 2,
  clear: 1,
  edit: 2,
  retype: 2,
  "stray file": 2,
  backup: 1,
  restore: 1,
  reimport: 1,
  token: 1,
  repair: 1,
  "add node": 1,
  "remove node": 1,
  upgrade: 0,
  rewind: 0,
  convert: 0,
  "cut region": 0,
  "work in a cut": 0,
  outage: 0,
} as const;
export type Action = keyof typeof ACTIONS;

export interface Hold {
  readonly point: Point;
  readonly givesUp: boolean;
}

export interface Step {
  /** The fault `hold` holds a write of each workload. */
  readonly kind: Action | Fault | "hold";
  readonly bucket: string;
  readonly seed: string;
  /** Whether the next step begins before this one has ended. */
  readonly overlaps: boolean;
  /** How the first request of an action is held. */
  readonly hold?: Hold;
  /** Whether an action begins with the fault `hold`. */
  readonly holdsWrites?: boolean;
  /** For how many of the following steps a held request waits. */
  readonly heldSteps: number;
}

/** Who makes the backups that carry the archive: the nodes themselves, a timer with `murmur backup`, or both. */
const BACKERS = ["nodes", "nodes", "timer", "both"] as const;

export interface Script {
  readonly seed: number;
  /** Whether one node begins with the last release. */
  readonly isMixed: boolean;
  /** Set if the nodes are in several datacenters. */
  readonly regions?: Regions | undefined;
  /** Whether the nodes write an archive, from the start or from the upgrade on. */
  readonly hasArchive?: boolean;
  readonly backedUpBy: (typeof BACKERS)[number];
  /** The position among the members of one that is kept behind the others, so that a level which is not met shows. */
  readonly laggard?: number | undefined;
  /** Bounds under which the few buckets of an episode are too many for a node's lists. */
  readonly listBounds?: Partial<Pick<Limits, "listedBucketsMax" | "storedBucketsMax">> | undefined;
  /** The buckets of the cluster file, and those that are created before the first step. */
  readonly declared: Readonly<Record<string, Declaration>>;
  readonly created: Readonly<Record<string, Declaration>>;
  /** The bucket that most steps and requests are about. */
  readonly focus: string;
  readonly workloads: readonly Workload[];
  readonly steps: readonly Step[];
  /** In the script that a failure has kept: the check that has failed, which shrinking must keep failing. */
  readonly failedCheck?: string;
}

export const FOCUS_SHARE = 0.6;
const BUCKETS = ["notes", "ledger", "items", "extra"];
const STEPS = 14;
const HOLD_CARDS = 2;
const FAULT_CARDS = 5;
const MIXED_SHARE = 0.2;
const REGIONS_SHARE = 0.35;
const ARCHIVE_SHARE = 0.6;
const LAGGING_SHARE = 0.85;
const SHORT_LISTS_SHARE = 0.5;
const HEAVY_SHARE = 0.5;
const HELD_SHARE = 0.5;
const HELD_STEPS_MAX = 3;
/** An action that waits for the end of a fault meets none, so faults overlap more often. */
const OVERLAP_SHARE = { action: 1 / 3, fault: 0.7 };

/** `hasRegions` overrides that draw. */
export function drawScript(seed: number, { hasRegions }: { readonly hasRegions?: boolean | undefined } = {}): Script {
  const geography = new SeededRandom(`${seed}/regions`);
  const isDrawn = happens(geography, REGIONS_SHARE);
  const regions = (hasRegions ?? isDrawn) ? drawRegions(geography, BUCKETS) : undefined;

  const random = new SeededRandom(seed);
  const declare = (name: string, kind?: BucketKind) => drawDeclaration(random, { name, regions }, kind);
  const declared = { notes: declare("notes", "register"), ledger: declare("ledger", "agreed") };
  const created = { items: declare("items"), extra: declare("extra") };
  const names = [...BUCKETS, TABLE];
  const focus = pick(random, names);
  const isMixed = happens(random, MIXED_SHARE);
  const kinds = shuffled<Step["kind"]>(random, [
    ...Object.entries(ACTIONS).flatMap(([action, cards]) => Array<Action>(cards).fill(action as Action)),
    ...Array<"hold">(HOLD_CARDS).fill("hold"),
    ...shuffled(random, OTHER_FAULTS).slice(0, FAULT_CARDS),
  ]).slice(0, STEPS);
  if (isMixed) kinds.splice(between(random, 1, STEPS >> 1), 0, "upgrade");
  const steps = kinds.map((kind, index) => ({
    kind,
    bucket: happens(random, FOCUS_SHARE) ? focus : pick(random, names),
    seed: `${seed}/${index}`,
    overlaps: kind !== "hold" && happens(random, OVERLAP_SHARE[isAction(kind) ? "action" : "fault"]),
    ...(isAction(kind) && happens(random, HELD_SHARE) && { hold: drawHold(random) }),
    ...(isAction(kind) && happens(random, HELD_SHARE) && { holdsWrites: true }),
    heldSteps: between(random, kind === "hold" ? 1 : 0, HELD_STEPS_MAX),
  }));
  const laggard = happens(random, LAGGING_SHARE) ? between(random, 0, 2) : undefined;
  const listBounds = happens(random, SHORT_LISTS_SHARE) ? drawListBounds(random) : undefined;
  const hasArchive = happens(random, ARCHIVE_SHARE);
  // A rewind comes late, when there is a past to go back to.
  const bucket = pick(
    random,
    [focus, ...names, ...Object.keys(created)].filter((name) => name !== TABLE),
  );
  const rewind = {
    kind: "rewind",
    bucket,
    seed: `${seed}/rewind`,
    overlaps: happens(random, 0.5),
    heldSteps: 0,
  } as const;
  steps.splice(between(random, 1 + (STEPS >> 1), STEPS), 0, rewind);
  // A limping disk stops no node, so each episode can afford one, beside the step that follows it.
  const disks = new SeededRandom(`${seed}/sync faults`);
  const limping = { kind: pick(disks, SYNC_FAULTS), bucket, seed: `${seed}/syncs`, overlaps: true, heldSteps: 0 };
  steps.splice(between(disks, 0, STEPS), 0, limping);
  const conversions = new SeededRandom(`${seed}/conversion`);
  const convert = { kind: "convert", bucket: pick(conversions, names), seed: `${seed}/conversion` } as const;
  steps.splice(between(conversions, 0, STEPS), 0, { ...convert, overlaps: true, heldSteps: 0 });
  for (const kind of regions === undefined ? [] : (["cut region", "work in a cut", "outage"] as const)) {
    const step = { kind, bucket: focus, seed: `${seed}/${kind}`, overlaps: true, heldSteps: 0 };
    steps.splice(between(geography, 0, STEPS), 0, step);
  }
  const setup = { isMixed, regions, hasArchive, backedUpBy: pick(random, BACKERS), laggard, listBounds };
  const workloads = happens(new SeededRandom(`${seed}/heavy caller`), HEAVY_SHARE) ? WORKLOADS : USUAL_WORKLOADS;
  return { seed, ...setup, declared, created, focus, workloads, steps };
}

function drawListBounds(random: Random): Script["listBounds"] {
  const listedBucketsMax = between(random, 1, 4);
  return happens(random, 0.5) ? { listedBucketsMax } : { listedBucketsMax, storedBucketsMax: between(random, 1, 4) };
}

export function drawHold(random: Random): Hold {
  return { point: pick(random, POINTS), givesUp: happens(random, 0.5) };
}

export function isAction(kind: Step["kind"]): kind is Action {
  return kind in ACTIONS;
}
