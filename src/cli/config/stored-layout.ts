/**
 * What `murmur config check` learns of the cluster's layout from the stores on this machine. It sends no requests.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import type { ClusterConfig } from "../../core/config/cluster.js";
import { missingCopiesOf, missingCopiesText } from "../../core/ring/missing-copies.js";
import { clusterOf } from "../../server/data-directory.js";
import { newestPart, readPart } from "../../server/storage/backup-parts.js";
import { withBackup } from "../../server/storage/backup-rows.js";
import type { ConfigWarning } from "./warnings.js";

/** Warns where the file asks for more replicas than the stored layout has. */
export function storedLayoutWarnings(config: ClusterConfig): ConfigWarning[] {
  const parts = config.nodes.flatMap(({ id }) => {
    const store = join(config.data, id, "store.db");
    try {
      return existsSync(store) && withBackup([store], clusterOf) === config.cluster ? readPart(id, "", [store]) : [];
    } catch {
      // This user may have no right to read the store. The file is checked all the same.
      return [];
    }
  });
  const state = newestPart(parts)?.record.state;
  if (state === undefined) return [];
  const { placements } = state.topology.new ?? state.topology.old;
  const missing = missingCopiesOf(config, (name) => placements[state.buckets.get(name)?.placement ?? -1]?.replication);
  // Buckets that share their replication change it together, so one of them is enough.
  const placementOf = (bucket: string) => state.buckets.get(bucket === "*" ? "" : bucket)?.placement;
  return missing
    .filter((each) => missing.find(({ bucket }) => placementOf(bucket) === placementOf(each.bucket)) === each)
    .map((each) => ({
      keys: [each.bucket === "*" ? "replication" : `buckets.${each.bucket}`],
      sentence: `the file ${missingCopiesText(each)}`,
    }));
}
