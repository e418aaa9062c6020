/** The consistency levels that requests draw, and which of them overlap by docs/consistency.md. */
import { pick, type Random } from "../../../../src/util/seeded-random.js";

/** `LOCAL` is a majority of the replicas in one of several datacenters, and `EACH` is a majority in each of them. */
export const STRENGTHS = ["ONE", "LOCAL", "QUORUM", "EACH", "ALL"] as const;
export type Strength = (typeof STRENGTHS)[number];

/** The replicas that a request has waited for. */
export interface Reach {
  /** The default is EACH, the level of work on a whole bucket. In one datacenter that is the same as QUORUM. */
  readonly strength?: Strength;
  /** Set if the request has a local level in a bucket that spans datacenters, even if that bucket is agreed. */
  readonly local?: {
    /** Undefined for a client that may have fallen back to another. */
    readonly datacenter: string | undefined;
    /** Whether the majority there may be a single replica. */
    readonly isAlone: boolean;
  };
}

/** With two or three replicas in one datacenter. */
const STRENGTHS_OF_LEVELS = {
  ONE: "ONE",
  LOCAL_ONE: "ONE",
  TWO: "QUORUM",
  QUORUM: "QUORUM",
  LOCAL_QUORUM: "QUORUM",
  EACH_QUORUM: "QUORUM",
  ALL: "ALL",
} as const satisfies Record<string, Strength>;
export type Level = keyof typeof STRENGTHS_OF_LEVELS;

/** For each strength, those that share a replica with it wherever the two requests are made: R + W > N. */
const OVERLAPS: Readonly<Record<Strength, readonly Strength[]>> = {
  ONE: ["ALL"],
  LOCAL: ["EACH", "ALL"],
  QUORUM: ["QUORUM", "EACH", "ALL"],
  EACH: ["LOCAL", "QUORUM", "EACH", "ALL"],
  ALL: STRENGTHS,
};

/** The usual levels have several cards. Undefined leaves the level to the bucket. */
const CARDS: readonly (Level | undefined)[] = [
  ...(Object.keys(STRENGTHS_OF_LEVELS) as Level[]),
  ...(["ONE", "ONE", "ALL", "ALL", "QUORUM", "QUORUM", "QUORUM", "QUORUM"] as const),
  ...Array<undefined>(5).fill(undefined),
];
/** Across datacenters TWO overlaps no more than ONE does, and most requests are local. */
const SPANNING_CARDS = [...CARDS.filter((level) => level !== "TWO"), ...Array<undefined>(10).fill(undefined)];

/** A bucket that spans datacenters. */
export interface Span {
  readonly replicas: Readonly<Record<string, number>>;
  readonly isAgreed: boolean;
}

export function strengthOf(level: Level = "QUORUM"): Strength {
  return STRENGTHS_OF_LEVELS[level];
}

/** An agreed bucket that spans datacenters must refuse a local majority, or else ask a majority of all replicas. */
export function reachOf(level: Level | undefined, span: Span | undefined, datacenter: string | undefined): Reach {
  if (span === undefined) return { strength: strengthOf(level) };
  if (level === "EACH_QUORUM") return { strength: "EACH" };
  if (level !== undefined && level !== "LOCAL_QUORUM") return { strength: strengthOf(level) };
  if (span.isAgreed) return { strength: "QUORUM", local: { datacenter, isAlone: false } };

  const counts = datacenter === undefined ? Object.values(span.replicas) : [span.replicas[datacenter]];
  return { strength: "LOCAL", local: { datacenter, isAlone: counts.includes(1) } };
}

export function levelsOverlap(one: Reach, other: Reach): boolean {
  if (one.strength !== "LOCAL" || other.strength !== "LOCAL")
    return OVERLAPS[one.strength ?? "EACH"].includes(other.strength ?? "EACH");
  return one.local?.datacenter !== undefined && one.local.datacenter === other.local?.datacenter;
}

/** `strengths` are those that the levels have in one datacenter. */
export function drawLevel(random: Random, strengths: readonly Strength[], span: Span | undefined): Level | undefined {
  return pick(
    random,
    (span === undefined ? CARDS : SPANNING_CARDS).filter((level) => strengths.includes(strengthOf(level))),
  );
}
