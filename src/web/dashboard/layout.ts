/**
 * The screen of the layout: the change that is under way, the one that is staged, the members, and what was done.
 * It changes nothing itself, and names the commands that do.
 */
import type { ClusterLogReport, LayoutReport, PlanReport } from "#built/api/reports/layout-reports.js";
import { bytesText, counted, duration, grouped, list } from "../../util/words.js";
import { type ComponentChildren, h, html, type VNode } from "../lib/preact.js";
import { Command } from "../parts/controls.js";
import { State } from "../parts/marks.js";
import { Head, Section } from "../parts/shell.js";
import { useReport } from "./api.js";
import { LongList } from "./long-list.js";
import { type Column, table } from "./table.js";
import { ago, whenLoaded, withCode } from "./texts.js";

type LayoutChange = NonNullable<LayoutReport["change"]>;

const EVERY_MS = 1500;
const ABOUT_LEADER =
  "The leader only orders changes of members and buckets, in the cluster log (Raft). Reads and writes need no leader.";
const PHASES: Readonly<Record<string, string>> = {
  "write-both": "Writes go to old and new replicas",
  copy: "New replicas fetch their data",
  "read-new": "Reads go to the new replicas",
  pause: "Agreed buckets move",
  "write-new": "Writes go to the new replicas alone",
};

const MEMBER_COLUMNS: readonly Column<LayoutReport["members"][number]>[] = [
  { title: "Node", cell: ({ node }) => html`<b class="mono">${node}</b>` },
  { title: "State", cell: ({ state }) => h(State, { of: state }) },
  { title: "Role", cell: ({ role }) => (role === "member" ? role : html`<b>${role}</b>`) },
  { title: "Datacenter, rack", cell: ({ datacenter, rack }) => `${datacenter}, ${rack}` },
  { title: "In the cluster log", cell: ({ log }) => log },
  { title: "Weight", isNumber: true, cell: ({ weight }) => weight },
  { title: "Partitions", isNumber: true, cell: ({ partitions }) => grouped(partitions) },
];

export function Layout({ nowMs }: { readonly nowMs: number }): VNode {
  const report = useReport<LayoutReport>("v1/layout", EVERY_MS);
  if (report.value === undefined) return html`${h(Head, { title: "Layout" })}${whenLoaded(report, () => null)}`;
  const layout = report.value;
  const { change, staged, waitsFor, members, settled } = layout;
  const waits = waitsFor.map(
    ({ node, reason }) => html`<li>It waits for <b class="mono">${node}</b>, which ${reason}.</li>`,
  );
  for (const obstacle of layout.obstacles ?? []) waits.push(html`<li>${sentenceOf([obstacle])}</li>`);
  const rows = h(LongList<LayoutReport["members"][number]>, {
    what: "members",
    items: members,
    nameOf: ({ node, datacenter, rack }) => `${node} ${datacenter} ${rack}`,
    isFirst: ({ role, state }) => role !== "member" || state !== "up",
    draw: (shown) => table("Members", shown, MEMBER_COLUMNS),
  });
  return html`
    ${headOf(layout)}
    ${
      !settled &&
      html`<section class="stack" aria-label="Progress">
        ${change && h(Progress, { change, nowMs })}
        ${waits.length > 0 && html`<ul class="findings">${waits}</ul>`}
        ${change?.canCancel && h(Command, { text: "murmur layout cancel", why: "goes back, until reads have moved" })}
      </section>`
    }
    ${staged.length > 0 && h(Plan, {})}
    ${h(Section, { title: "Members" }, rows, html`<p class="quiet small lacking">${ABOUT_LEADER}</p>`)}
    ${h(Log, { nowMs })}
  `;
}

function headOf({ change, settled, staged, version, members }: LayoutReport): VNode {
  if (change !== undefined) return h(Head, { title: "The layout is changing." }, sentenceOf(change.changes));
  const idsOf = (wanted: string) => members.flatMap(({ node, role }) => (role === wanted ? node : []));
  const needed = list(idsOf("leaving"), 6) || "all nodes";
  if (!settled) return h(Head, { title: "The last data are handed over." }, `Keep ${needed} running.`);
  if (staged.length > 0) return h(Head, { title: "A change is staged." }, sentenceOf(staged));
  const [waiting] = idsOf("waiting");
  const lead = `Version ${version}, with ${counted(idsOf("member").length, "member")}. No data are moving.`;
  return html`<div class="stack">
    ${h(Head, { title: "The layout is settled." }, lead)}
    ${waiting && h(Command, { text: `murmur layout add ${waiting}`, why: "stages the node that waits" })}
  </div>`;
}

function sentenceOf(changes: readonly string[]): string {
  return `${changes.join("; ").replace(/^./, (first) => first.toUpperCase())}.`;
}

function Progress({ change, nowMs }: { readonly change: LayoutChange; readonly nowMs: number }): VNode {
  const { phase, done, copiedBytes, leftMs, begunAt, by } = change;
  const now = Object.keys(PHASES).indexOf(phase);
  const step = ([name, words]: [string, string], index: number) =>
    html`<li class=${index < now ? "done" : undefined} aria-current=${index === now ? "step" : undefined}>
      <b class="mono">${name}</b><span>${words}</span>
    </li>`;
  const left = leftMs !== undefined && done < 1 && `, about ${duration(leftMs / 1000)} left`;
  return html`
    <ol class="phases" aria-label="Phases">${Object.entries(PHASES).map(step)}</ol>
    <progress value=${done} aria-label="Copied" />
    <p class="quiet">
      <b class="num">${Math.floor(done * 100)} % copied</b>, ${bytesText(copiedBytes)}${left}.
      ${begunAt && html` Begun ${ago(begunAt, nowMs)}${by && ` by ${by}`}.`}
    </p>
  `;
}

function Plan(): VNode {
  const plan = useReport<PlanReport>("v1/layout/plan", 2 * EVERY_MS);
  const share = ({ partitions, bytes }: PlanReport["moved"]) =>
    partitions === 0 ? undefined : `${grouped(partitions)} · ${bytesText(bytes)}`;
  const columns: Column<PlanReport["nodes"][number]>[] = [
    { title: "Node", cell: ({ node }) => html`<b class="mono">${node}</b>` },
    { title: "Has partitions", isNumber: true, cell: ({ has }) => share(has) },
    { title: "Gains", isNumber: true, cell: ({ gains }) => share(gains) },
    { title: "Loses", isNumber: true, cell: ({ loses }) => share(loses) },
    {
      title: "Free disk",
      isNumber: true,
      cell: ({ freeBytes }) => (freeBytes === undefined ? undefined : bytesText(freeBytes)),
    },
  ];
  const item = (level: string) => (text: string) => html`<li class=${level}>${withCode(text)}</li>`;
  const draw = ({ nodes, obstacles, warnings, number: name }: PlanReport): ComponentChildren => html`<div class="stack">
    ${table("Plan", nodes, columns)}
    <ul class="findings">${obstacles.map(item("error"))}${warnings.map(item("warning"))}</ul>
    ${obstacles.length === 0 && name !== undefined && h(Command, { text: `murmur layout commit ${name}`, why: "begins it" })}
  </div>`;
  return h(Section, { title: "Plan" }, whenLoaded(plan, draw));
}

function Log({ nowMs }: { readonly nowMs: number }): VNode {
  const log = useReport<ClusterLogReport>("v1/log?limit=20", 2 * EVERY_MS);
  const columns: Column<ClusterLogReport["entries"][number]>[] = [
    { title: "What", cell: ({ text }) => text },
    { title: "By", cell: ({ by }) => by },
    { title: "When", isNumber: true, cell: ({ at }) => at && ago(at, nowMs) },
  ];
  const draw = ({ entries }: ClusterLogReport) => table("What was done", entries.toReversed(), columns);
  return h(Section, { title: "What was done" }, whenLoaded(log, draw));
}
