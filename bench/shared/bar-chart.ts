/**
 * Draws a bar chart as SVG: one bar per measure, with a whisker from the least to the most.
 *
 * The axis begins at zero, so that lengths compare like values. If the values differ too much it is logarithmic, and
 * says so. The chart has its own colours and a light background, so it looks the same in a browser and in a README.
 */
import { chartFile, escaped, MARGIN_PX, tickText } from "../../src/cli/bench/svg.js";
import type { Spread } from "./spread.js";

export interface Bar {
  readonly label: string;
  readonly spread: Spread;
  /** The median as text. */
  readonly text: string;
  /** The measure that others are compared with; drawn grey. */
  readonly isReference: boolean;
}

export interface BarChart {
  readonly title: string;
  /** The unit of the axis. */
  readonly axis: string;
  /** When and on what machine it was measured. */
  readonly footer: string;
  readonly bars: readonly Bar[];
}

/** If the largest bar is longer than this times the smallest, a linear axis would show only the large ones. */
const LINEAR_RATIO_MAX = 30;
const WIDTH_PX = 860;
const HEAD_PX = 64;
const ROW_PX = 24;
const BAR_PX = 14;
const CHARACTER_PX = 6.8;
const VALUE_PX = 70;

const STYLE = `
  .faint { font-size: 12px }
  .bar { fill: #2f6f9f }
  .reference { fill: #9aa5b1 }
  .whisker { stroke: #102a43; stroke-width: 1.5 }`;

export function barChart({ title, axis, footer, bars }: BarChart): string {
  const drawn = bars.filter(({ spread }) => Number.isFinite(spread.median) && spread.median > 0);
  const labelPx = MARGIN_PX + Math.max(0, ...drawn.map(({ label }) => label.length)) * CHARACTER_PX + 10;
  const scale = scaleOf(drawn, labelPx, WIDTH_PX - MARGIN_PX - VALUE_PX);
  const bottomPx = HEAD_PX + drawn.length * ROW_PX;
  const heightPx = bottomPx + 52;
  const grid = scale.ticks.map((tick) => {
    const x = scale.x(tick).toFixed(1);
    const line = `<line class="grid" x1="${x}" x2="${x}" y1="${HEAD_PX - 4}" y2="${bottomPx}"/>`;
    return `${line}<text class="faint" x="${x}" y="${bottomPx + 16}" text-anchor="middle">${tickText(tick)}</text>`;
  });
  const marks = drawn.map((bar, index) => barMark(bar, scale, labelPx, HEAD_PX + index * ROW_PX));
  const unit = `${axis}${scale.isLogarithmic ? ", logarithmic axis" : ""}`;
  return chartFile({ title, footer, widthPx: WIDTH_PX, heightPx, style: STYLE, background: "#fcfcfd" }, [
    `<text class="faint" x="${MARGIN_PX}" y="46">${escaped(unit)}; whiskers: least to most</text>`,
    ...grid,
    ...marks,
  ]);
}

interface Scale {
  readonly isLogarithmic: boolean;
  readonly ticks: readonly number[];
  x(value: number): number;
}

function scaleOf(bars: readonly Bar[], leftPx: number, rightPx: number): Scale {
  const most = Math.max(...bars.map(({ spread }) => spread.most), Number.MIN_VALUE);
  const medians = bars.map(({ spread }) => spread.median);
  const isLogarithmic = Math.max(...medians) / Math.min(...medians) > LINEAR_RATIO_MAX;
  if (!isLogarithmic) {
    const step = niceStep(most / 5);
    const ticks = Array.from({ length: Math.floor(most / step + 1e-9) + 1 }, (_, index) => index * step);
    return { isLogarithmic, ticks, x: (value) => leftPx + (value / most) * (rightPx - leftPx) };
  }
  const least = Math.min(...bars.map(({ spread }) => spread.least).filter((value) => value > 0));
  // The axis begins at least one decade below the shortest bar, so that this bar has a length.
  const first = Math.ceil(Math.log10(least)) - 1;
  const last = Math.log10(most);
  const ticks = Array.from({ length: Math.floor(last) - first + 1 }, (_, index) => 10 ** (first + index));
  const share = (value: number) => Math.max(0, (Math.log10(value) - first) / (last - first));
  return { isLogarithmic, ticks, x: (value) => leftPx + share(value) * (rightPx - leftPx) };
}

/** 1, 2 or 5 times a power of ten, no smaller than `least`. */
export function niceStep(least: number): number {
  const power = 10 ** Math.floor(Math.log10(least));
  const factor = [1, 2, 5, 10].find((candidate) => candidate * power >= least) ?? 10;
  return factor * power;
}

function barMark({ label, spread, text, isReference }: Bar, scale: Scale, leftPx: number, topPx: number): string {
  const middlePx = topPx + ROW_PX / 2;
  const [end, least, most] = [spread.median, spread.least, spread.most].map((value) => scale.x(value).toFixed(1));
  const bar = `class="bar${isReference ? " reference" : ""}" x="${leftPx.toFixed(1)}" y="${middlePx - BAR_PX / 2}"`;
  const widthPx = Math.max(0.5, Number(end) - leftPx).toFixed(1);
  const whisker = `M${least} ${middlePx - 4}v8M${least} ${middlePx}H${most}M${most} ${middlePx - 4}v8`;
  return [
    `<text x="${(leftPx - 8).toFixed(1)}" y="${middlePx + 4}" text-anchor="end">${escaped(label)}</text>`,
    `<rect ${bar} width="${widthPx}" height="${BAR_PX}" rx="1.5"/>`,
    spread.least === spread.most ? "" : `<path class="whisker" d="${whisker}"/>`,
    `<text x="${(Math.max(Number(end), Number(most)) + 6).toFixed(1)}" y="${middlePx + 4}">${escaped(text)}</text>`,
  ].join("");
}
