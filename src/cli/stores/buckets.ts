/**
 * `murmur buckets`: the records and the size of each bucket on the nodes of this machine. It reads their files, as
 * `murmur backup` does, and sends the nodes no requests.
 */
import { join } from "node:path";
import { withBackup } from "../../backup/backup-entries.js";
import { bucketSizesIn } from "../../backup/bucket-sizes.js";
import { readStateRecord } from "../../core/cluster-log/records.js";
import { addSize, type BucketSize } from "../../core/replica/diagnostics/size-sampler.js";
import { isDropped, publicNameOf } from "../../core/ring/generations.js";
import { EXIT, type ExitCode } from "../exit.js";
import { grouped, print, printJson, say, sayFailure, table } from "../output/terminal.js";
import { nodesHere, type StoreOptions } from "./backup.js";

/** Follows the name of a bucket whose records wait for their purge. */
const DROPPED = " (dropped)";
const MIB = 1024 * 1024;

export function buckets(ids: readonly string[], options: StoreOptions): ExitCode {
  const { config, nodes } = nodesHere(ids, options);
  const sums = new Map<string, BucketSize>();
  const types = new Map([...config.buckets].map(([name, { type }]) => [name, type]));
  const typeOf = ({ bucket }: BucketSize) =>
    bucket.endsWith(DROPPED) ? "none" : (types.get(bucket) ?? config.defaults.type);
  let isComplete = true;
  for (const node of nodes) {
    const store = join(options.data ?? config.data, node, "store.db");
    try {
      const sizes = bucketSizesIn(store);
      const state = withBackup([store], readStateRecord)?.state;
      for (const size of sizes) {
        const bucket = publicNameOf(size.bucket) + (state && isDropped(state.topology, size.bucket) ? DROPPED : "");
        addSize(sums, { ...size, bucket });
      }
      const logged = state?.buckets ?? [];
      for (const [name, { settings, isFromFile }] of logged) if (!isFromFile) types.set(name, settings.type);
    } catch (error) {
      sayFailure(`${node} is not counted: ${store} cannot be read: ${(error as Error).message}`);
      isComplete = false;
    }
  }
  const sizes = [...sums.values()].sort((a, b) => b.bytes - a.bytes);
  if (options.json) printJson(sizes.map((size) => ({ ...size, type: typeOf(size) })));
  else if (sizes.length > 0) print(table([["BUCKET", "TYPE", "RECORDS", "MIB"], ...sizes.map(lineOf)], [2, 3]));
  else if (isComplete) say("no bucket holds anything");
  return isComplete ? EXIT.ok : EXIT.failure;

  function lineOf(size: BucketSize): string[] {
    return [size.bucket, typeOf(size), grouped(size.rows), (size.bytes / MIB).toFixed(1)];
  }
}
