/**
 * `murmur bucket list`: the buckets, their settings, and where each setting comes from.
 */
import type { BucketReport, BucketsReport, SettingReport } from "../../api/reports/bucket-reports.js";
import { inDays, nearestName } from "../../util/text.js";
import { checkBucket } from "../arguments.js";
import { openClusterLog } from "../cluster-log/requests.js";
import type { ClusterOptions } from "../connection/cluster.js";
import { EXIT, type ExitCode, failure } from "../exit.js";
import { visible } from "../output/one-line.js";
import { print, printJson, say, table } from "../output/terminal.js";

const COLUMNS: readonly string[] = ["type", "replication", "read", "write", "hedge", "ttl"];

const ORIGINS: Readonly<Record<SettingReport["origin"], string>> = {
  default: "the default",
  file: "from the cluster file",
  created: "from its creation",
  set: "set by a command",
};

export function originText({ origin, insteadOf }: SettingReport): string {
  return insteadOf === undefined ? ORIGINS[origin] : `${ORIGINS[origin]}, instead of ${inDays(insteadOf)}`;
}

export async function listBuckets(name: string | undefined, options: ClusterOptions): Promise<ExitCode> {
  if (name !== undefined) checkBucket(name);
  const ask = await openClusterLog(options);
  const report = await ask<BucketsReport>("GET", "/v1/buckets");
  const one = name === undefined ? undefined : bucketNamed(name, report);
  if (options.json) printJson(one === undefined ? report : { ...report, buckets: [one] });
  else if (one === undefined) printAll(report);
  else {
    const rows = Object.entries(one.settings).map(([key, each]) => [
      key,
      visible(inDays(each.value)),
      originText(each),
    ]);
    print(table([["setting", "value", "origin"], ...rows]));
  }
  return EXIT.ok;
}

function bucketNamed(name: string, { buckets, defaults, complete }: BucketsReport): BucketReport {
  const found = buckets.find(({ bucket }) => bucket === name);
  if (found !== undefined || !complete) return found ?? { bucket: name, origin: "default", settings: defaults };
  const nearest = nearestName(
    name,
    buckets.map(({ bucket }) => bucket),
  );
  const remedy = nearest === undefined ? "`murmur bucket list` shows all" : `did you mean ${nearest}?`;
  throw failure(`there is no bucket ${name}; ${remedy}`);
}

function printAll({ buckets, defaults, complete }: BucketsReport): void {
  const cellOf = ({ value, origin }: SettingReport) =>
    visible(inDays(value) + (origin === "default" ? "" : ` (${origin})`));
  const rows = [...buckets, { bucket: "(all others)", settings: defaults }].map(({ bucket, settings }) => {
    const others = Object.entries(settings)
      .filter(([key, { origin }]) => !COLUMNS.includes(key) && (key !== "hedgeBudget" || origin !== "default"))
      .map(([key, setting]) => `${key} ${cellOf(setting)}`);
    return [bucket, ...COLUMNS.map((key) => cellOf(settings[key] as SettingReport)), others.join(", ")];
  });
  print(table([["bucket", ...COLUMNS, "other settings"], ...rows]));
  say("a value is from the cluster file (file), from the creation (created), from a later command (set), or a default");
  if (!complete)
    say("buckets that are not declared may be missing: a node does not answer, or has too many to name them");
}
