/** The consistency levels that requests draw, and which of them overlap with two or three replicas in one datacenter. */
import { pick, type Random } from "../../../../src/util/seeded-random.js";

export type Strength = "ONE" | "QUORUM" | "ALL";

const STRENGTHS = {
  ONE: "ONE",
  LOCAL_ONE: "ONE",
  TWO: "QUORUM",
  QUORUM: "QUORUM",
  LOCAL_QUORUM: "QUORUM",
  EACH_QUORUM: "QUORUM",
  ALL: "ALL",
} as const satisfies Record<string, Strength>;
export type Level = keyof typeof STRENGTHS;

/** For the strength of a write, those of the requests that must meet it: R + W > N. */
export const OVERLAPS: Readonly<Record<Strength, readonly Strength[]>> = {
  ONE: ["ALL"],
  QUORUM: ["QUORUM", "ALL"],
  ALL: ["ONE", "QUORUM", "ALL"],
};

/** The usual levels have several cards. Undefined leaves the level to the bucket. */
const CARDS: readonly (Level | undefined)[] = [
  ...(Object.keys(STRENGTHS) as Level[]),
  ...(["ONE", "ONE", "ALL", "ALL", "QUORUM", "QUORUM", "QUORUM", "QUORUM"] as const),
  ...Array<undefined>(5).fill(undefined),
];

export function strengthOf(level: Level = "QUORUM"): Strength {
  return STRENGTHS[level];
}

export function drawLevel(random: Random, strengths: readonly Strength[]): Level | undefined {
  return pick(
    random,
    CARDS.filter((level) => strengths.includes(strengthOf(level))),
  );
}
