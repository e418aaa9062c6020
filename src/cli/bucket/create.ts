/**
 * `murmur bucket create`: adds a bucket through the cluster log, while the cluster runs.
 */

import type { CreatedBucket } from "../../api/reports/layout-reports.js";
import { CHANGEABLE } from "../../core/config/bucket-overrides.js";
import { checkBucket } from "../arguments.js";
import { openClusterLog, QUEUED_TIMEOUT_MS } from "../cluster-log/requests.js";
import type { ClusterOptions } from "../connection/cluster.js";
import { EXIT, type ExitCode } from "../exit.js";
import { printJson, say } from "../output/terminal.js";

const SETTINGS = ["type", "cells", "writes", "replication", "coalesce", ...CHANGEABLE] as const;

type BucketOptions = ClusterOptions &
  Partial<Record<(typeof SETTINGS)[number], string>> & { readonly clientStamps?: boolean; readonly feed?: boolean };

export async function createBucket(name: string, options: BucketOptions): Promise<ExitCode> {
  checkBucket(name);
  const ask = await openClusterLog(options, QUEUED_TIMEOUT_MS);
  const settings = Object.fromEntries(SETTINGS.map((setting) => [setting, options[setting]]));
  const clientStamps = options.clientStamps ? "true" : undefined;
  const feed = options.feed ? "true" : undefined;
  const report = await ask<CreatedBucket>("POST", "/v1/buckets", { name, ...settings, clientStamps, feed });
  const kind = options.writes === "agreed" ? `${report.type}, agreed` : report.type;
  if (options.json) printJson(report);
  else say(`bucket ${name} (${kind}) ${report.created ? "is created" : "exists already, with these settings"}`);
  return EXIT.ok;
}
