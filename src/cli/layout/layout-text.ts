/**
 * The layout and the progress of its change, as text for people.
 */

import type { LayoutReport } from "../../api/reports/layout-reports.js";
import type { ClusterStatus } from "../../api/reports/reports.js";
import type { Replication } from "../../core/config/cluster.js";
import { replicationText } from "../../core/ring/ring.js";
import { bytesText } from "../../util/words.js";
import { visible } from "../output/one-line.js";
import { grouped, paint, span, table } from "../output/terminal.js";

export function statusText(report: LayoutReport): string {
  const { version, members, placements, staged, change, waitsFor, obstacles = [] } = report;
  const rows = members.map(({ node, role, state, rack, datacenter, weight, partitions, log }) => {
    const seen = state === "up" ? paint("green", "UP") : paint("red", "DOWN");
    return [seen, node, role, rack, datacenter, String(weight), grouped(partitions), log];
  });
  const begun =
    change?.begunAt === undefined ? "" : `, since ${change.begunAt.slice(0, 19)}Z by ${visible(change.by ?? "")}`;
  const layouts = change === undefined ? `layout ${version}` : `layout ${version}, changing to ${change.version}`;
  return [
    paint("bold", `${layouts}: ${report.settled ? "no change is under way" : phaseText(report)}${begun}`),
    ...(change?.changes ?? []).map((line) => `  ${line}`),
    ...waitsFor.map(({ node, reason }) => paint("yellow", `waits for ${node}, which ${visible(reason)}`)),
    ...obstacles.map((obstacle) => paint("red", `held up: ${visible(obstacle)}`)),
    `\n${table([["state", "node", "role", "rack", "datacenter", "weight", "partitions", "log"], ...rows], [5, 6], 1)}\n`,
    ...placements.map(({ replication, buckets }) => {
      return `replication ${replicationText(replication as Replication)} (buckets: ${buckets.join(", ") || "none"})`;
    }),
    ...staged.map((line) => `staged: ${line}`),
  ].join("\n");
}

/** The progress of a change in one line. */
export function progressText(report: LayoutReport): string {
  const nodes = [...new Set(report.waitsFor.map(({ node }) => node))];
  const [obstacle] = report.obstacles ?? [];
  if (obstacle !== undefined) return `${phaseText(report)}; held up: ${visible(obstacle)}`;
  return phaseText(report) + (nodes.length === 0 ? "" : `; waits for ${nodes.join(", ")}`);
}

function phaseText({ change }: LayoutReport): string {
  if (change === undefined) return "former replicas hand over their records, and drop them";
  const { phase, done, copiedBytes, leftMs } = change;
  if (phase !== "copy") return `phase ${phase}`;
  const left = leftMs === undefined ? "" : `, about ${span(leftMs)} left`;
  return `phase copy, ${Math.floor(100 * done)} % done, ${bytesText(copiedBytes)} copied${left}`;
}

/** Names a layout. The first characters of the digest are enough to see whether two nodes have the same one. */
export function layoutText({ version, digest }: ClusterStatus["layout"]): string {
  return `layout ${version} (${digest.slice(0, 8)})`;
}
