/**
 * What `murmur status` says of created buckets that do not follow the cluster's consistency levels and hedging.
 */
import type { ClusterStatus } from "../../api/reports/reports.js";
import type { SettingsReport } from "../../api/reports/settings-reports.js";
import { type Finding, finding, named } from "../../server/survey/verdict.js";
import { list } from "../../util/words.js";

/** `started` has the reports of those nodes that tell their settings, which releases up to 0.3.0 do not. */
export function frozenFindings(reports: readonly ClusterStatus[], started: readonly SettingsReport[]): Finding[] {
  const frozen = new Map(started.flatMap((report) => report.frozen.map((each) => [each.bucket, each] as const)));
  const ofEarlier = [...frozen.values()].map(({ bucket, differences, declaration }) => {
    const what = `The bucket ${bucket} was created by an earlier release, and keeps ${list(differences)}`;
    const remedy = `write \`${declaration}\` under buckets in cluster.yaml, with the settings that it should keep, and restart the nodes after \`murmur config check\``;
    return finding("warning", "levels", [], `${what}: ${remedy}`);
  });
  return [...ofEarlier, ...atEarlierNodes(reports, started)];
}

/** Nodes of earlier releases serve every created bucket with the settings of the day of its creation. */
function atEarlierNodes(reports: readonly ClusterStatus[], started: readonly SettingsReport[]): Finding[] {
  const [first] = started;
  const current = reports.find(({ self }) => self === first?.node);
  if (first === undefined || current === undefined) return [];
  const textOf = ({ consistency, hedge }: ClusterStatus["defaults"]): string => JSON.stringify([consistency, hedge]);
  const created = current.buckets.filter(({ bucket }) => !Object.hasOwn(first.file.buckets, bucket));
  const expected = new Map(created.map((each) => [each.bucket, textOf(each)]));
  return reports.flatMap(({ self, buckets, defaults }) => {
    // Nodes with different defaults have a finding of their own.
    if (started.some(({ node }) => node === self) || textOf(defaults) !== textOf(current.defaults)) return [];
    const stale = buckets.filter((each) => expected.has(each.bucket) && expected.get(each.bucket) !== textOf(each));
    if (stale.length === 0) return [];
    const what = `${self} runs an earlier release, and keeps the former consistency levels or hedging of ${named(stale.map(({ bucket }) => bucket))}`;
    return finding("warning", "levels", [self], `${what}: upgrade it when \`murmur ok-to-stop ${self}\` agrees`);
  });
}
