/**
 * What `murmur status` and the dashboard say of a cluster that is larger than any that has been measured
 * (docs/planning.md#limits).
 */
import type { ClusterStatus } from "../../api/reports/reports.js";
import { grouped } from "../../util/words.js";
import { type Finding, finding } from "./verdict.js";

type Report = Pick<ClusterStatus, "self" | "nodes" | "process"> & Partial<Pick<ClusterStatus, "buckets">>;

export const MEASURED_SIZES: readonly { what: string; most: number; sizeIn(report: Report): number | undefined }[] = [
  { what: "nodes in its cluster", most: 100, sizeIn: ({ nodes }) => nodes.length },
  { what: "buckets", most: 5000, sizeIn: ({ buckets }) => buckets?.length },
  { what: "connections of clients", most: 5000, sizeIn: ({ process }) => process.connections },
  { what: "GB in its store", most: 8, sizeIn: ({ process }) => Math.floor((process.storeBytes ?? 0) / 1e9) },
];

/** For each size, the node at which it is largest speaks for all. */
export function sizeFindings(reports: readonly Report[]): Finding[] {
  return MEASURED_SIZES.flatMap(({ what, most, sizeIn }) => {
    const sizes = reports.map((report) => sizeIn(report) ?? 0);
    const largest = Math.max(...sizes);
    if (largest <= most) return [];
    const { self } = reports[sizes.indexOf(largest)] as Report;
    const size = `${self} has ${grouped(largest)} ${what}, and MurmurDB has been measured with ${grouped(most)}`;
    const remedy = "nothing is refused, but read docs/planning.md#limits, and check its speed with `murmur bench`";
    return finding("warning", "size", [self], `${size}: ${remedy}`);
  });
}
