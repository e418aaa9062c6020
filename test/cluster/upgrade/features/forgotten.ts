/**
 * The torture of a release must draw each of its features, and lists them in its coverage.ts. So when a release becomes
 * the last one, that list tells which of its features the tests of the upgrade have yet to use.
 */
import type * as coverage from "../../torture/product/coverage.js";
import { moduleOf } from "../releases.js";
import type { UsedCluster } from "./used-cluster.js";

const EXCUSED: Readonly<Record<string, RegExp>> = {
  "the client and the CLI send these requests": /^http /,
  "the test cluster sends the requests of these commands itself": /^command layout /,
  "the nodes of a test cluster keep their addresses": /^log address$/,
  "it would replace the stores that have used the features; going-back.long.ts and stopped.ts restore":
    /^command restore$/,
};

/** The names in the earlier release's list that the cluster has not used. */
export async function forgottenFeatures(used: UsedCluster): Promise<string[]> {
  const { release } = used.old;
  const { drawnNames } = await moduleOf<typeof coverage>(release, "coverage.ts");
  const log = await (await used.doorAt(used.nodes[0], release)).fetch("/v1/log?limit=1000");
  const { entries } = (await log.json()) as { entries: { kind: string }[] };
  const names = used.called.union(new Set(entries.map(({ kind }) => `log ${kind}`)));
  return drawnNames().filter((name) => !names.has(name) && !Object.values(EXCUSED).some((each) => each.test(name)));
}
