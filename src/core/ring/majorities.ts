/**
 * The read level that names its majorities, such as `QUORUM_IN:eu,us`. Sessions and feeds use it to find again what
 * they have written or delivered at `LOCAL_QUORUM`. Unlike that level it means the same at every node, and unlike
 * `EACH_QUORUM` it needs no datacenter in which they have not been.
 */

/** The name of a majority of all replicas. Any other majority has the name of its datacenter. */
export const ALL_DATACENTERS = "*";

export type MajoritiesLevel = `QUORUM_IN:${string}`;

const PREFIX = "QUORUM_IN:";
const NAMES_MAX = 8;
const WELL_FORMED = new RegExp(`^${PREFIX}[\\w.*-]{1,64}(,[\\w.*-]{1,64}){0,${NAMES_MAX - 1}}$`);

/** The weakest level that includes all these majorities. `EACH_QUORUM` includes any, so it stands in for too many. */
export function levelOfMajorities(majorities: Iterable<string>): MajoritiesLevel | "QUORUM" | "EACH_QUORUM" {
  const names = [...new Set(majorities)].sort();
  if (names.every((name) => name === ALL_DATACENTERS)) return "QUORUM";
  return parseMajoritiesLevel(PREFIX + names.join(",")) ?? "EACH_QUORUM";
}

export function parseMajoritiesLevel(text: string): MajoritiesLevel | undefined {
  return WELL_FORMED.test(text) ? (text as MajoritiesLevel) : undefined;
}

export function isMajoritiesLevel(level: string | number): level is MajoritiesLevel {
  return typeof level === "string" && level.startsWith(PREFIX);
}

export function majoritiesOf(level: MajoritiesLevel): string[] {
  return [...new Set(level.slice(PREFIX.length).split(","))];
}

/** A name for a level, of which there are few, whichever datacenters clients may name. */
export function kindOfLevel(level: string | number): string {
  return isMajoritiesLevel(level) ? "QUORUM_IN" : String(level);
}
