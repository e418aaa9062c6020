/** The last release, with which one node of some episodes begins, and the faults that it is known to have. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type * as clusterFile from "../../../../src/cluster-file/cluster-file.js";
import { fileOf, moduleOf, packageOf, RELEASES, type Release } from "../../upgrade/releases.js";
import type { EarlierRelease } from "../member.js";

export const LAST_RELEASE = RELEASES.at(-1) as Release;

/**
 * The faults of 0.12.0, each with what an episode leaves out while such a node runs (`Site.excuses`). The
 * notes for the upgrade must tell operators the same. Empty this table when another release becomes the last.
 */
export const KNOWN_FAULTS = {
  residency: "it keeps hints of a regional bucket in other datacenters, so keys and values get no mark",
  "local agreed read": "it serves an agreed bucket that spans datacenters from one of them, so reads name QUORUM",
  "region alone": "its feeds, sessions and creations of buckets need other datacenters, so a cut promises nothing",
} as const;
export type KnownFault = keyof typeof KNOWN_FAULTS;

export async function lastRelease(): Promise<EarlierRelease> {
  const { version } = JSON.parse(readFileSync(join(packageOf(LAST_RELEASE), "package.json"), "utf8"));
  const { loadClusterFile } = await moduleOf<typeof clusterFile>(LAST_RELEASE, "cluster-file.js");
  return { version, loadClusterFile, processFile: fileOf(LAST_RELEASE, "node-process.js") };
}
