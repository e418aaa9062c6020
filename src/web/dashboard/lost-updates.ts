/**
 * The screen of lost updates: values of registers that were replaced by a write which had not read them.
 */
import type { ClusterConflicts, Overview } from "#built/api/reports/survey-reports.js";
import { h, html, type VNode } from "../lib/preact.js";
import { Command } from "../parts/controls.js";
import { Head, Section } from "../parts/shell.js";
import { queryOf, useReport } from "./api.js";
import { BucketLinks, bucketNames, settingsOf } from "./buckets.js";
import { type Column, table } from "./table.js";
import { ago, KeyLink, MissingNodes, whenLoaded } from "./texts.js";

type Conflict = ClusterConflicts["conflicts"][number];

const EVERY_MS = 3000;
const HOW: Readonly<Record<Conflict["kind"], string>> = {
  stale: "replaced by a client that had read an older value",
  blind: "replaced without a read",
  beaten: "beaten by a write with a later timestamp",
  apart: "replaced from the other side of a network partition",
};
/** Most applications overwrite without reading, and mean to, so such writes are kept apart from the losses. */
const OVERWRITES = {
  title: "Overwritten without a read",
  note: "Any plain put does this. It matters only if the writer meant to build on the earlier value.",
};

export function LostUpdates({
  overview,
  bucket,
}: {
  readonly overview: Overview;
  readonly bucket: string | undefined;
}): VNode {
  const { cluster, at } = overview;
  const report = useReport<ClusterConflicts>(`v1/cluster/conflicts${queryOf({ bucket })}`, EVERY_MS);
  const written = ({ time, node }: Conflict["lost"]) => html`${ago(time, at)}${node && ` through ${node}`}`;
  const columns: Column<Conflict>[] = [
    { title: "Key", cell: (name) => h(KeyLink, { name }) },
    { title: "What happened", cell: ({ kind }) => HOW[kind] },
    { title: "The lost write", cell: ({ lost }) => written(lost) },
    { title: "The one that stayed", cell: ({ kept }) => written(kept) },
  ];
  const overwriteColumns: Column<Conflict>[] = [
    { title: "Key", cell: (name) => h(KeyLink, { name }) },
    { title: "The earlier write", cell: ({ lost }) => written(lost) },
    { title: "The later one", cell: ({ kept }) => written(kept) },
  ];
  const draw = ({ conflicts, missing }: ClusterConflicts) => {
    const lost = conflicts.filter(({ kind }) => kind !== "blind");
    const overwrites = conflicts.filter(({ kind }) => kind === "blind");
    return html`
      ${lost.length === 0 ? html`<p>None since the nodes have started.</p>` : table("Lost updates", lost, columns)}
      ${overwrites.length > 0 && h(Section, OVERWRITES, table(OVERWRITES.title, overwrites, overwriteColumns))}
      ${h(MissingNodes, { missing })}
    `;
  };
  const registers = bucketNames(cluster).filter((name) => {
    const { type, cells = type, writes } = settingsOf(cluster, name);
    return cells === "register" && writes === undefined;
  });
  const lead =
    "Of two writes to a register at once, one is lost. These are the last that any node has noticed. " +
    "Where that must not happen, choose another type of bucket.";
  return html`
    ${h(Head, { title: "Lost updates" }, lead)}
    <div class="stack">
      ${registers.length > 1 && h(BucketLinks, { screen: "lost", names: registers, chosen: bucket })}
      <div class="stack">${whenLoaded(report, draw)}</div>
    </div>
    ${h(Command, { text: "murmur conflicts", why: "lists them in a terminal" })}
  `;
}
