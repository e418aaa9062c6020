/**
 * `murmur bucket drop`: removes a bucket with all its keys, through the cluster log.
 */
import type { DroppedBucket } from "../../api/reports/layout-reports.js";
import type { ClusterStatus } from "../../api/reports/reports.js";
import { checkBucket } from "../arguments.js";
import { dropQueryFor, openClusterLog } from "../cluster-log/requests.js";
import { confirm } from "../confirm.js";
import type { ClusterOptions } from "../connection/cluster.js";
import { EXIT, type ExitCode } from "../exit.js";
import { printJson, say, shown } from "../output/terminal.js";

export async function dropBucket(
  name: string,
  options: ClusterOptions & { readonly yes?: boolean },
): Promise<ExitCode> {
  checkBucket(name);
  const ask = await openClusterLog(options);
  const dropQuery = await dropQueryFor(ask, name, "bucket");
  if (!options.yes) {
    const { cluster } = await ask<ClusterStatus>("GET", "/v1/cluster");
    await confirm(`Drop the bucket ${name} of the cluster ${shown(cluster)} with all its keys, for good?`);
  }
  const report = await ask<DroppedBucket>("DELETE", `/v1/buckets/${name}`, dropQuery());
  if (options.json) printJson(report);
  else if (!report.dropped) say(`bucket ${name} was dropped already`);
  else if (!report.declared) say(`bucket ${name} is dropped`);
  else
    say(
      `bucket ${name} is dropped, but still exists as an empty bucket, because the cluster file declares it; to remove it or change its type, edit that file before anything writes to the bucket, and restart the nodes`,
    );
  return EXIT.ok;
}
