/**
 * The buckets whose own consistency levels fail while some nodes are away, even where QUORUM is met.
 */
import type { ClusterStatus, RingStatus } from "../../api/reports/reports.js";
import { list } from "../../util/words.js";

type Settings = Pick<ClusterStatus["defaults"], "consistency" | "placement">;
type Level = Settings["consistency"]["read"];

export interface LevelsView {
  readonly nodes: readonly { readonly node: string; readonly datacenter?: string }[];
  readonly buckets?: readonly (Settings & { readonly bucket: string })[] | undefined;
  readonly defaults?: Settings | undefined;
}

const NAMED_MAX = 4;
const COUNTS: Readonly<Record<string, number>> = { ANY: 0, ONE: 1, LOCAL_ONE: 1, TWO: 2, THREE: 3 };

/** The end of a sentence that names those buckets; undefined if there is none. */
export function unmetLevelsText(
  { nodes, buckets = [], defaults }: LevelsView,
  placements: RingStatus["placements"] | undefined,
  away: readonly string[],
): string | undefined {
  const datacenters = new Map(nodes.map(({ node, datacenter }) => [node, datacenter]));
  const isMet = (level: Level, replicas: readonly string[]) => {
    const isPerDatacenter = /^(LOCAL|EACH)_/.test(String(level));
    return replicas.every((id) => {
      const group = replicas.filter((each) => !isPerDatacenter || datacenters.get(each) === datacenters.get(id));
      return group.filter((each) => !away.includes(each)).length >= neededOf(level, group.length);
    });
  };
  // Thousands of buckets share a few placements and levels.
  const known = new Map<string, boolean>();
  const fails = (level: Level, placement: number) => {
    const isUnmet = () => placements?.[placement]?.owners.some((each) => !isMet(level, each)) === true;
    return known.getOrInsertComputed(`${level} ${placement}`, isUnmet);
  };
  const textOf = (name: string, { consistency, placement = 0 }: Partial<Settings> = {}) => {
    const levels = new Set(
      Object.values(consistency ?? {}).filter((each) => each !== "QUORUM" && fails(each, placement)),
    );
    return levels.size === 0 ? [] : [`${name} (${[...levels].join(", ")})`];
  };

  const unmet = [...buckets.flatMap((each) => textOf(each.bucket, each)), ...textOf("undeclared buckets", defaults)];
  return unmet.length === 0 ? undefined : `, so some keys fail at the consistency level of ${list(unmet, NAMED_MAX)}`;
}

function neededOf(level: Level, replicas: number): number {
  if (level === "ALL") return replicas;
  return String(level).endsWith("QUORUM") ? Math.floor(replicas / 2) + 1 : (COUNTS[level] ?? Number(level));
}
