/**
 * The buckets whose own consistency levels fail while some nodes are away, and for the clients of which datacenter.
 */
import type { ClusterStatus, RingStatus } from "../../api/reports/reports.js";
import { list } from "../../util/words.js";

type Settings = Pick<ClusterStatus["defaults"], "consistency" | "placement"> & { readonly writes?: string | undefined };
type Level = Settings["consistency"]["read"];
type Placements = RingStatus["placements"] | undefined;

export interface LevelsView {
  readonly nodes: readonly { readonly node: string; readonly datacenter?: string }[];
  readonly buckets?: readonly (Settings & { readonly bucket: string })[] | undefined;
  readonly defaults?: Settings | undefined;
}

/** For how many keys of a bucket a level is met. */
type Outcome = "works" | "fails for some keys" | "fails";

const NAMED_MAX = 4;
/** A sentence about the clients of a datacenter has a line of its own, and so has room for more. */
const NAMED_FOR_CLIENTS_MAX = 8;
const COUNTS: Readonly<Record<string, number>> = { ANY: 0, ONE: 1, LOCAL_ONE: 1, TWO: 2, THREE: 3 };

/** The end of a sentence that names the buckets which fail even where QUORUM is met; undefined if there is none. */
export function unmetLevelsText(view: LevelsView, placements: Placements, away: readonly string[]): string | undefined {
  const outcomeOf = outcomesIn(view, placements, away);
  const datacenters = [...new Set(view.nodes.map(({ datacenter }) => datacenter))];
  const failureOf = (level: Level, placement: number) => {
    const failing = datacenters.filter((datacenter) => outcomeOf(level, placement, datacenter) !== "works");
    if (level === "QUORUM" || failing.length === 0) return [];
    return failing.length === datacenters.length ? `${level}` : `${level} for clients in ${list(failing.map(String))}`;
  };
  const unmet = usesOf(view).flatMap(({ name, placement, levels }) => {
    const failures = levels.flatMap((level) => failureOf(level, placement));
    return failures.length === 0 ? [] : `${name} (${failures.join(", ")})`;
  });
  return unmet.length === 0 ? undefined : `, so some keys fail at the consistency level of ${list(unmet, NAMED_MAX)}`;
}

/** Which levels fail and work in which buckets, for the clients of a datacenter that does not reach the nodes in `away`. */
export function clientEffectsText(
  view: LevelsView,
  placements: Placements,
  datacenter: string,
  away: readonly string[],
): string {
  const outcomeOf = outcomesIn(view, placements, away);
  const uses = usesOf(view).flatMap(({ name, placement, levels }) =>
    levels.map((level) => ({ name, level, outcome: outcomeOf(level, placement, datacenter) })),
  );
  const clausesOf = (outcome: Outcome) => {
    const byLevel = Map.groupBy(
      uses.filter((use) => use.outcome === outcome),
      ({ level }) => level,
    );
    return [...byLevel].map(([level, buckets]) => {
      const names = buckets.map(({ name }) => name);
      return `${level} ${outcome} in ${list(names, NAMED_FOR_CLIENTS_MAX)}`;
    });
  };
  const failing = [...clausesOf("fails"), ...clausesOf("fails for some keys")];
  const working = clausesOf("works").join("; ");
  return failing.length === 0
    ? `no bucket fails at its own level: ${working}`
    : [...failing, working].filter(Boolean).join("; ");
}

/** Each bucket with the distinct levels of its reads and writes. An agreed one needs a majority whatever it names. */
function usesOf({ buckets = [], defaults }: LevelsView): { name: string; placement: number; levels: Level[] }[] {
  const all = defaults === undefined ? buckets : [...buckets, { ...defaults, bucket: "undeclared buckets" }];
  return all.map(({ bucket: name, placement = 0, consistency, writes }) => {
    const levels: Level[] = writes === "agreed" ? ["QUORUM"] : [...new Set(Object.values(consistency ?? {}))];
    return { name, placement, levels };
  });
}

/** Returns a function that tells how a level fares with a coordinator in a datacenter. */
function outcomesIn({ nodes }: LevelsView, placements: Placements, away: readonly string[]) {
  const datacenters = new Map(nodes.map(({ node, datacenter }) => [node, datacenter]));
  const isMet = (level: Level, replicas: readonly string[], datacenter: string | undefined) => {
    const byDatacenter = Map.groupBy(replicas, (id) => datacenters.get(id));
    // In a datacenter without replicas, a local level counts all of them.
    const counted = (String(level).startsWith("LOCAL_") && byDatacenter.get(datacenter)) || replicas;
    const groups = level === "EACH_QUORUM" ? [...byDatacenter.values()] : [counted];
    return groups.every((group) => group.filter((id) => !away.includes(id)).length >= neededOf(level, group.length));
  };
  // Thousands of buckets share a few placements and levels.
  const known = new Map<string, Outcome>();
  return (level: Level, placement: number, datacenter: string | undefined): Outcome =>
    known.getOrInsertComputed(`${level} ${placement} ${datacenter}`, () => {
      const partitions = placements?.[placement]?.owners ?? [];
      const unmet = partitions.filter((replicas) => !isMet(level, replicas, datacenter)).length;
      if (unmet === 0) return "works";
      return unmet === partitions.length ? "fails" : "fails for some keys";
    });
}

function neededOf(level: Level, replicas: number): number {
  if (level === "ALL") return replicas;
  return String(level).endsWith("QUORUM") ? Math.floor(replicas / 2) + 1 : (COUNTS[level] ?? Number(level));
}
