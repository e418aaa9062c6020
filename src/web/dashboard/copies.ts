/**
 * How many replicas of each partition are up: a cell is a partition, a tick is a replica, and a hollow tick is missing.
 *
 * Keys are spread by their hash, so the place of a partition says nothing. The worst come first: their share is an area.
 */
import type { ClusterStatus, RingStatus } from "#built/api/reports/reports.js";
import { needOf } from "../../util/trace.js";
import { counted, grouped, replicaCountsText } from "../../util/words.js";
import { h, html, useMemo, useState, type VNode } from "../lib/preact.js";
import { Choice } from "../parts/controls.js";
import { useNarrow } from "../parts/hooks.js";
import { Section } from "../parts/shell.js";
import { ask, useLoaded } from "./api.js";
import { whenLoaded } from "./texts.js";

type Owners = RingStatus["placements"][number]["owners"];
type Tick = "there" | "picked" | "gone" | "lost";

interface Cell {
  readonly copies: number;
  readonly gone: number;
  readonly isPicked: boolean;
}

const STEP_X = 9;
const STEP_Y = 5;
const GAP_Y = 4;
const RETRY_MS = 60_000;

export function Copies({
  cluster,
  picked,
}: {
  readonly cluster: ClusterStatus;
  readonly picked: string | undefined;
}): VNode {
  const ring = useLoaded(`${cluster.layout.digest} ${cluster.step}`, () => ask<RingStatus>("v1/ring"), {
    everyMs: RETRY_MS,
  });
  const [chosen, setChosen] = useState<string | undefined>(undefined);
  const names = ring.value?.placements.map(({ replication }) => replicaCountsText(replication)) ?? [];
  const index = names.includes(chosen ?? "") ? names.indexOf(chosen ?? "") : (cluster.defaults.placement ?? 0);
  const down = cluster.nodes.flatMap(({ node, state }) => (state === "down" ? node : []));
  const note = `${counted(cluster.partitions, "partition")}${names.length === 1 ? `, replication ${names[0]}` : ""}`;
  const actions =
    names.length > 1 && h(Choice, { name: "Replication", of: names, value: names[index] ?? "", onPick: setChosen });
  const draw = ({ placements }: RingStatus) => h(Grid, { owners: placements[index]?.owners ?? [], down, picked });
  return h(Section, { title: "Replicas", note, actions }, whenLoaded(ring, draw));
}

interface GridProps {
  readonly owners: Owners;
  readonly down: readonly string[];
  readonly picked: string | undefined;
}

function Grid({ owners, down, picked }: GridProps): VNode {
  const isNarrow = useNarrow();
  return useMemo(() => {
    const cells = owners
      .map((ids) => ({
        copies: ids.length,
        gone: ids.filter((id) => down.includes(id)).length,
        isPicked: picked !== undefined && ids.includes(picked),
      }))
      .sort((one, other) => other.gone - one.gone || Number(other.isPicked) - Number(one.isPicked));
    // Of more partitions than fit, a cell shows the worst of its group.
    const group = Math.ceil(cells.length / (isNarrow ? 512 : 1024));
    const shown = cells.filter((_, index) => index % group === 0);
    const across = Math.min(isNarrow ? 32 : 64, Math.max(32, 2 ** Math.ceil(Math.log2(Math.sqrt(shown.length * 4)))));
    const kinds = [...new Map(cells.map((cell) => [cell.gone, { ...cell, isPicked: false }])).values()].reverse();
    const legend = kinds.map(
      (kind) =>
        [
          kind,
          `${counted(cells.filter(({ gone }) => gone === kind.gone).length, "partition")} ${wordsOf(kind)}`,
        ] as const,
    );
    const mine = cells.filter(({ isPicked }) => isPicked);
    if (mine[0] !== undefined) legend.push([mine[0], `${grouped(mine.length)} owned by ${picked}`]);
    const isWhole = cells.every(({ gone }) => gone === 0);
    return html`<p class="quiet small copies-about">
        ${isWhole ? "Every replica of every partition answers. " : ""}Each stack is a partition, and each bar one of its replicas.
      </p>
      <div class="copies">${picture(shown, across)}</div>
      <div class="legend copies">${legend.map(([cell, words]) => html`<span>${picture([cell], 1)}${words}</span>`)}</div>`;
  }, [owners, down.join(), picked, isNarrow]);
}

const hasQuorum = ({ copies, gone }: Cell) => copies - gone >= needOf("QUORUM", copies);

function wordsOf(cell: Cell): string {
  if (cell.gone === 0) return "with all replicas";
  return `with ${counted(cell.gone, "replica")} down${hasQuorum(cell) ? "" : ": no QUORUM"}`;
}

function picture(cells: readonly Cell[], across: number): VNode {
  const paths: Record<Tick, string> = { there: "", picked: "", gone: "", lost: "" };
  const tall = (cells[0]?.copies ?? 1) * STEP_Y + GAP_Y;
  for (const [index, cell] of cells.entries()) {
    const x = (index % across) * STEP_X;
    for (let copy = 0; copy < cell.copies; copy++) {
      const y = Math.floor(index / across) * tall + copy * STEP_Y;
      if (copy < cell.gone) paths[hasQuorum(cell) ? "gone" : "lost"] += `M${x + 0.5} ${y + 0.5}h6v3h-6z`;
      else paths[cell.isPicked ? "picked" : "there"] += `M${x} ${y}h7v4h-7z`;
    }
  }
  const size = `${across * STEP_X - 2} ${Math.max(1, Math.ceil(cells.length / across)) * tall - GAP_Y - 1}`;
  return html`<svg viewBox="0 0 ${size}" aria-hidden="true">
    ${Object.entries(paths).map(([tick, path]) => html`<path class=${tick} d=${path} />`)}
  </svg>`;
}
