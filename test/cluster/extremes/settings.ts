/**
 * Cluster files with extreme settings. The settings come from the schema of cluster.yaml, so a new key or limit is
 * covered without a line here.
 */
import { z } from "zod";
import { parseClusterFile } from "../../../src/cluster-file/cluster-file.js";
import { LIMIT_PAIRS } from "../../../src/cluster-file/rules.js";
import { clusterShape } from "../../../src/cluster-file/schema.js";
import type { ClusterConfig } from "../../../src/core/config/cluster.js";
import { LIMITS } from "../../../src/core/config/limits.js";
import { happens, type Random, shuffled } from "../../../src/util/seeded-random.js";
import { SEED } from "../../seed.js";
import type { Settings } from "./cluster.js";
import { setAt } from "./requests.js";
import { DURATIONS, NUMBERS, TEXTS } from "./values.js";

/** The steps to a setting, and its value. */
type Line = readonly [steps: readonly string[], value: unknown];

/** An extreme setting, followed by those that the rules of the file demand with it. */
export type Extreme = readonly [Line, ...Line[]];

const VALUES = [...TEXTS, ...DURATIONS, ...NUMBERS.map(Number), true, false, { dc1: 1 }, { dc1: 1000 }];

/** The settings of a bucket are given to the default one, and to one whose type has further ones. */
const BUCKET = "coalesced";

/** All values that the schema takes. `anyValue`: and all others. */
export function extremes(anyValue = false): Extreme[] {
  const ofLeaves = leavesOf(clusterShape, []).flatMap(([steps, leaf]) =>
    steps[0] === "limits"
      ? []
      : VALUES.filter((value) => anyValue || leaf.safeParse(value).success).map((value): Extreme => [[steps, value]]),
  );
  const names = Object.keys(LIMITS) as (keyof typeof LIMITS)[];
  return [...ofLeaves, ...names.flatMap((name) => [withPartners(name, "least"), withPartners(name, "most")])];
}

function leavesOf(schema: z.ZodType, steps: string[]): [string[], z.ZodType][] {
  if (schema instanceof z.ZodOptional || schema instanceof z.ZodNullable) {
    return leavesOf(schema.unwrap() as z.ZodType, steps);
  }
  if (schema instanceof z.ZodArray) return leavesOf(schema.element as z.ZodType, [...steps, "0"]);
  if (schema instanceof z.ZodRecord) return leavesOf(schema.valueType as z.ZodType, [...steps, BUCKET]);
  if (!(schema instanceof z.ZodObject)) return [[steps, schema]];
  return Object.entries(schema.shape).flatMap(([name, inner]) => leavesOf(inner, [...steps, name]));
}

/** A limit at one of its ends, and the limits that have to be below or above it at the same end. */
function withPartners(name: keyof typeof LIMITS, end: "least" | "most"): Extreme {
  const partners = LIMIT_PAIRS.flatMap(([smaller, larger]) => {
    const [own, other] = end === "least" ? [larger, smaller] : [smaller, larger];
    return own === name ? withPartners(other, end) : [];
  });
  return [[["limits", name], LIMITS[name][end]], ...partners];
}

export function withSettings(file: Settings, lines: readonly Line[]): Settings {
  const changed = structuredClone(file);
  for (const [steps, value] of lines) setAt(changed, steps, value);
  return changed;
}

/** Undefined: it is refused. */
export function configOf(file: Settings): ClusterConfig | undefined {
  const config = parseClusterFile(JSON.stringify(file), "cluster.yaml");
  return Array.isArray(config) ? undefined : config;
}

/** Addresses and paths are only parsed: a test must not listen, connect or write wherever they point. */
export function mayRun([[steps]]: Extreme): boolean {
  return !/^(host|bind|http|peer|admin|data|folder|merge|ca|cert|key|\w+File)$/.test(steps.at(-1) as string);
}

/** Up to `count` extremes of each setting, by chance. A limit has two. */
export function sampled(random: Random, all: readonly Extreme[], count: number): Extreme[] {
  const counts = new Map<string, number>();
  return shuffled(random, all).filter(([[steps]]) => {
    const before = counts.get(String(steps)) ?? 0;
    counts.set(String(steps), before + 1);
    return before < count;
  });
}

/** Nodes that compare more partitions than this in a millisecond do nothing else, and their test does not end in time. */
const PARTITIONS_PER_MS_MAX = 500;

/** Whether a file is valid, and its settings leave the nodes time for requests. One extreme alone always runs. */
function isBearable(config: ClusterConfig | undefined, others: readonly Line[]): boolean {
  if (config === undefined) return false;
  return others.length === 0 || config.partitions / config.limits.syncIntervalMs <= PARTITIONS_PER_MS_MAX;
}

/** The extremes in groups of up to `size`, each of which makes a valid file of `file`. */
export function grouped(file: Settings, all: readonly Extreme[], size: number): Line[][] {
  const groups: Line[][] = [];
  const isIn = (group: Line[], [steps]: Line) => group.some(([other]) => String(other) === String(steps));
  for (const extreme of all) {
    const fits = (group: Line[]) =>
      group.length < size &&
      !extreme.some((line) => isIn(group, line)) &&
      isBearable(configOf(withSettings(file, [...group, ...extreme])), group);
    const group = groups.find(fits);
    if (group !== undefined) group.push(...extreme);
    else if (fits([])) groups.push([...extreme]);
  }
  return groups;
}

/** Parses a share of the files that have any value for any key. Returns which share of them is valid. */
export function parseAll(random: Random, file: Settings, share: number): number {
  const tried = extremes(true).filter(() => happens(random, share));
  const valid = tried.filter((lines) => naming(lines, () => configOf(withSettings(file, lines))) !== undefined);
  return valid.length / tried.length;
}

/** An error of `work` is thrown with the seed and these settings. */
export function naming<Result>(lines: readonly Line[], work: () => Result): Result {
  try {
    return work();
  } catch (cause) {
    throw new Error(`seed ${SEED}: ${linesText(lines)}: ${(cause as Error).stack}`);
  }
}

export function linesText(lines: readonly Line[]): string {
  return lines.map(([steps, value]) => `${steps.join(".")}: ${JSON.stringify(value).slice(0, 40)}`).join(", ");
}
