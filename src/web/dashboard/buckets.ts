/**
 * The screen of buckets. The one thing to know of each is what becomes of two writes at once.
 */
import type { ClusterStatus } from "#built/server/http/reports/reports.js";
import { h, html, type VNode } from "../lib/preact.js";
import { Command } from "../parts/controls.js";
import { Head, linkTo } from "../parts/shell.js";
import { type Column, table } from "./table.js";
import { replicationText } from "./texts.js";

/** The settings of a bucket. Without a name it stands for all buckets that have no settings of their own. */
type Bucket = ClusterStatus["defaults"] & { readonly bucket?: string };

const TWO_WRITES: Readonly<Record<string, string>> = {
  register: "the later one stays",
  siblings: "both stay until somebody decides",
  counter: "both count",
  set: "both count",
  map: "both count, field by field",
  redis: "they are merged by the kind of value",
};

export function settingsOf({ buckets, defaults }: ClusterStatus, name: string): Bucket {
  return buckets.find(({ bucket }) => bucket === name) ?? defaults;
}

/** The buckets that have settings, and those of which the asked node has rows. */
export function bucketNames({ buckets, storedBuckets = [] }: ClusterStatus): string[] {
  return [...new Set([...buckets.map(({ bucket }) => bucket), ...storedBuckets])];
}

function twoWrites({ type, cells, writes }: Bucket): string | undefined {
  if (writes === "agreed") return "the replicas agree on their order";
  return type === "row" ? `in each cell, ${TWO_WRITES[cells ?? "register"]}` : TWO_WRITES[type];
}

const COLUMNS: readonly Column<Bucket>[] = [
  {
    title: "Bucket",
    cell: ({ bucket }) =>
      bucket === undefined
        ? html`<span class="quiet">all others</span>`
        : html`<a class="mono key" href=${linkTo("keys", bucket)}><b>${bucket}</b></a>`,
  },
  { title: "Two writes at once", cell: twoWrites },
  {
    title: "Type",
    cell: ({ type, cells, writes, feed }) =>
      [type, cells && `of ${cells}`, writes && `(${writes})`, feed && "with a feed"].filter(Boolean).join(" "),
  },
  { title: "Replicas", cell: ({ replication }) => replicationText(replication) },
  { title: "Reads", cell: ({ consistency }) => consistency?.read },
  { title: "Writes", cell: ({ consistency }) => consistency?.write },
  { title: "Hedging", cell: ({ hedge }) => hedge },
];

export function Buckets({ cluster }: { readonly cluster: ClusterStatus }): VNode {
  const named = bucketNames(cluster).map((bucket) => ({ ...settingsOf(cluster, bucket), bucket }));
  const lead = "Two programs write the same key at once. What is left? Each bucket has its own answer.";
  return html`
    ${h(Head, { title: "Buckets" }, lead)}
    ${table("Buckets", [...named, cluster.defaults], COLUMNS)}
    ${h(Command, { text: "murmur bucket create orders --type set", why: "adds one" })}
  `;
}
