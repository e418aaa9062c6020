/**
 * The response time over the last minutes: the median at a typical node, and the 99th percentile at the slowest.
 */

import { ms } from "../../util/words.js";
import { html, useEffect, useRef, useState, type VNode } from "../lib/preact.js";
import uPlot from "../lib/uplot.js";
import { useMedia, useNarrow, useWidth } from "../parts/hooks.js";
import { timeLabel } from "../parts/tail.js";

import { latencyLines, medianOf, type NodeView } from "./node-views.js";

export function Times({ nodes }: { readonly nodes: readonly NodeView[] }): VNode {
  const [box, width] = useWidth();
  const plot = useRef<uPlot | undefined>(undefined);
  const [pointed, setPointed] = useState<number | undefined>(undefined);
  const height = useNarrow() ? 200 : 300;
  const isDark = useMedia("(prefers-color-scheme: dark)");
  const ago = (nodes[0]?.seconds ?? []).map((_, index, all) => index + 1 - all.length);
  const { typical, slowest } = latencyLines(nodes);
  useEffect(() => {
    const element = box.current as HTMLElement;
    plot.current = new uPlot({ ...optionsOf(element, setPointed), width, height }, [ago, typical, slowest], element);
    return () => plot.current?.destroy();
  }, [width, height, isDark]);
  useEffect(() => plot.current?.setData([ago, typical, slowest]), [nodes]);
  const figureOf = (line: typeof typical) => ms(pointed === undefined ? medianOf(line) : line[pointed]);
  const key = (kind: string) =>
    html`<svg viewBox="0 0 16 14" aria-hidden="true"><path class=${kind} d="M0 7h16" /></svg>`;
  return html`<div class="times" ref=${box} aria-hidden="true" />
    <div class="legend times">
      <span>${key("typical")}<span>in ${pointed === undefined ? "a typical" : "this"} second, half take less than <b class="num">${figureOf(typical)}</b></span></span>
      <span>${key("slowest")}<span>99 % less than <b class="num">${figureOf(slowest)}</b>, at the slowest node</span></span>
    </div>`;
}

function optionsOf(element: HTMLElement, onPoint: (index: number | undefined) => void) {
  // A canvas knows no variables of CSS. They are looked up at each drawing, because the theme may change.
  const colour = (name: string) => () => {
    element.style.color = `var(--${name})`;
    return getComputedStyle(element).color;
  };
  const axis = { stroke: colour("ink-3"), font: "12.5px Geist, sans-serif", ticks: { show: false } };
  const power = (round: (value: number) => number, time: number) => 10 ** round(Math.log10(time));
  const powers = (_: uPlot, __: number, least: number, most: number) =>
    Array.from({ length: Math.round(Math.log10(most / least)) + 1 }, (_, index) => least * 10 ** index);
  const line = (name: string, width: number) => ({
    stroke: colour(name),
    width,
    points: { size: 3, width: 0, fill: colour(name), filter: alone },
  });
  return {
    cursor: { y: false, drag: { x: false } },
    legend: { show: false },
    padding: [12, 14, 0, 0],
    scales: {
      x: { time: false },
      y: {
        distr: 3,
        range: (_, least, most) => [
          power(Math.floor, Math.min(least || 1, 1)),
          power(Math.ceil, Math.max(most || 1, 10)),
        ],
      },
    },
    axes: [
      {
        ...axis,
        size: 30,
        grid: { show: false },
        splits: (_, __, first) => (first < -60 ? [-120, -60, 0] : [-30, 0]).filter((second) => second > first),
        values: (_, all) =>
          all.map((second) => (second === 0 ? "now" : second > -60 ? `${-second} s ago` : `${second / -60} min ago`)),
      },
      {
        ...axis,
        size: 68,
        splits: powers,
        filter: (_, times) => times,
        grid: { stroke: colour("line"), width: 1 },
        values: (_, times) => times.map(timeLabel),
      },
    ],
    series: [{}, line("blue", 2.2), line("wave", 1.2)],
    hooks: { setCursor: [({ cursor }) => onPoint(cursor.idx ?? undefined)] },
  } satisfies Partial<uPlot.Options>;
}

/** The seconds between two without requests. They get a dot, because a line needs two points. */
function alone(plot: uPlot, series: number): number[] {
  const times = plot.data[series] ?? [];
  const isThere = (index: number) => (times[index] ?? null) !== null;
  return Array.from(times, (_, index) => index).filter(
    (index) => isThere(index) && !isThere(index - 1) && !isThere(index + 1),
  );
}
