/**
 * The screen of nodes: where each one is, and what it tells of itself.
 */

import { bytesText, counted, duration, grouped, list } from "../../util/words.js";
import { h, html, type VNode } from "../lib/preact.js";
import { State } from "../parts/marks.js";
import { Head, Section } from "../parts/shell.js";
import type { Live } from "./live.js";
import { LongList } from "./long-list.js";
import type { NodeView } from "./node-views.js";
import { type Column, table } from "./table.js";
import { MissingNodes, withCode } from "./texts.js";

const shown = <Value>(value: Value | undefined, text: (value: Value) => string) =>
  value === undefined ? undefined : text(value);

const COLUMNS: readonly Column<NodeView>[] = [
  {
    title: "Node",
    cell: ({ id, member }) =>
      html`<a class="mono" href=${member.url} title=${`${member.host}:${member.http}`}><b>${id}</b></a>`,
  },
  { title: "State", cell: ({ state }) => h(State, { of: state }) },
  { title: "Datacenter, rack", cell: ({ member }) => `${member.datacenter}, ${member.rack}` },
  { title: "Version", cell: ({ vitals }) => vitals?.version },
  { title: "Up for", isNumber: true, cell: ({ vitals }) => shown(vitals?.uptimeMs, (ms) => duration(ms / 1000)) },
  { title: "Partitions", isNumber: true, cell: ({ member }) => grouped(member.partitions) },
  { title: "Records", isNumber: true, cell: ({ vitals }) => shown(vitals?.rows, grouped) },
  {
    title: "Free disk",
    isNumber: true,
    cell: ({ vitals }) => {
      const free = shown(vitals?.freeBytes, bytesText);
      return (vitals?.disk ?? "ok") === "ok" ? free : html`<span class="wrong">${free}, ${vitals?.disk}</span>`;
    },
  },
  { title: "Memory", isNumber: true, cell: ({ vitals }) => shown(vitals?.process?.memoryBytes, bytesText) },
  { title: "Connections", isNumber: true, cell: ({ vitals }) => shown(vitals?.process?.connections, grouped) },
  {
    title: "Clock",
    isNumber: true,
    cell: ({ member }) =>
      shown(member.clockOffsetMs, (ms) => `${Math.round(ms) < 0 ? "−" : "+"}${grouped(Math.abs(ms))} ms`),
  },
];

export function Nodes({
  live: { overview, limit },
  nodes,
}: {
  readonly live: Live;
  readonly nodes: readonly NodeView[];
}): VNode {
  const up = nodes.filter(({ member }) => member.state === "up" && !member.flapping).length;
  const lead =
    limit === undefined
      ? `As each node reports it. Clocks are compared with that of ${overview.cluster.self}.`
      : withCode(`Most figures cannot be shown here: ${limit}.`);
  const rows = h(LongList<NodeView>, {
    what: "nodes",
    items: nodes,
    nameOf: ({ id, member }) => `${id} ${member.datacenter} ${member.rack}`,
    isFirst: ({ needsLook }) => needsLook,
    draw: (some) => table("Nodes", some, COLUMNS),
  });
  const notes = nodes.flatMap(notesOf);
  return html`
    ${h(Head, { title: `${up} of ${counted(nodes.length, "node")} ${up === 1 ? "is" : "are"} up.` }, lead)}
    <div>${rows}${h(MissingNodes, { missing: overview.missing })}</div>
    ${notes.length > 0 && h(Section, { title: "What they wait for" }, html`<ul class="findings">${notes}</ul>`)}
  `;
}

function notesOf({ id, vitals }: NodeView): VNode[] {
  if (vitals === undefined) return [];
  const unreached = vitals.nodes.filter(({ state, flapping }) => state === "down" && !flapping).map(({ node }) => node);
  const flapping = vitals.nodes.filter((member) => member.flapping).map(({ node }) => node);
  const hints = (vitals.hints ?? []).filter((kept) => kept.hints > 0);
  const notes = [
    vitals.refusing === undefined
      ? vitals.waitsFor && `is not ready: ${vitals.waitsFor}`
      : `refuses requests: ${vitals.refusing}`,
    shown(
      vitals.slowDisk,
      ({ state, syncMs }) => `has a ${state} disk, on which a sync has taken ${(syncMs / 1000).toFixed(1)} s`,
    ),
    shown(vitals.failingDisk, ({ detail }) => `stores no writes: ${detail}`),
    unreached.length > 0 && `does not reach ${list(unreached, 6)}`,
    flapping.length > 0 && `keeps losing ${list(flapping, 6)}`,
    ...hints.map((kept) => `keeps ${counted(kept.hints, "write")} (${bytesText(kept.bytes)}) for ${kept.node}`),
  ].filter((note) => typeof note === "string");
  return notes.length === 0 ? [] : [html`<li><b class="mono">${id}</b> ${withCode(notes.join("; "))}.</li>`];
}
