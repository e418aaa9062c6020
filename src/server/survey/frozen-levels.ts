/**
 * What `murmur status` and the dashboard say of created buckets that do not follow the cluster's consistency levels and hedging.
 */
import type { SettingsReport } from "../../api/reports/settings-reports.js";
import { list } from "../../util/words.js";
import { type Finding, finding } from "./verdict.js";

export function frozenFindings(started: readonly SettingsReport[]): Finding[] {
  const frozen = new Map(started.flatMap((report) => report.frozen.map((each) => [each.bucket, each] as const)));
  return [...frozen.values()].map(({ bucket, differences, declaration }) => {
    const what = `The bucket ${bucket} was created by an earlier release, and keeps ${list(differences)}`;
    const remedy = `write \`${declaration}\` under buckets in cluster.yaml, with the settings that it should keep, and restart the nodes after \`murmur config check\``;
    return finding("warning", "levels", [], `${what}: ${remedy}`);
  });
}
