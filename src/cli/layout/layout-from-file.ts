/**
 * Finds the edits that make the layout what the cluster file describes. Weights are not in the file, so they stay.
 */

import type { LayoutReport } from "../../api/reports/layout-reports.js";
import type { ClusterConfig, Replication } from "../../core/config/cluster.js";
import { replicationText } from "../../core/ring/ring.js";
import { usage } from "../exit.js";

export interface Edit {
  readonly verb: "add" | "remove" | "set";
  readonly query: Readonly<Record<string, string | undefined>>;
}

export function editsForFile(config: ClusterConfig, report: LayoutReport): Edit[] {
  const members = report.members.filter(({ role }) => role === "member" || role === "joining");
  const changed = config.nodes.flatMap(({ id, rack, datacenter }): Edit[] => {
    const member = members.find(({ node }) => node === id);
    if (member?.rack === rack && member.datacenter === datacenter) return [];
    return [{ verb: member === undefined ? "add" : "set", query: { node: id, rack, datacenter } }];
  });
  const gone = members.filter(({ node }) => !config.nodes.some(({ id }) => id === node));
  return [
    ...changed,
    ...gone.map(({ node }): Edit => ({ verb: "remove", query: { node } })),
    ...report.placements.flatMap((placement) => replicationEdits(config, placement)),
  ];
}

/** Buckets that were created by the command are not in the file: they follow those that share their replication. */
function replicationEdits({ buckets, defaults }: ClusterConfig, placement: LayoutReport["placements"][number]): Edit[] {
  const wishes = placement.buckets.flatMap((bucket) => {
    const settings = bucket === "*" ? defaults : buckets.get(bucket);
    return settings === undefined ? [] : { bucket, replication: replicationText(settings.replication) };
  });
  const [first] = wishes;
  const other = wishes.find(({ replication }) => replication !== first?.replication);
  if (first !== undefined && other !== undefined) {
    const found = `${first.replication} for ${first.bucket} and ${other.replication} for ${other.bucket}`;
    throw usage(`the cluster file has the replication ${found}, but these buckets can only change it together`);
  }
  if (first === undefined || first.replication === replicationText(placement.replication as Replication)) return [];
  return [
    { verb: "set", query: { replication: first.replication, of: first.bucket === "*" ? undefined : first.bucket } },
  ];
}
