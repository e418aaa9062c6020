/**
 * Draws distributions as SVG: the share of requests that took longer than a time.
 *
 * Both axes are logarithmic. On a linear axis everything beyond the 99th percentile would be the last hundredth of
 * the height, and that is the interesting part. There is one panel per comparison, all with the same axes. The picture
 * has its own colours and a light background, so it looks the same in a browser and in a README.
 */

import type { Curve } from "../../web/parts/tail.js";

export interface CurvePanel {
  readonly title: string;
  readonly curves: readonly Curve[];
}

interface CurveChart {
  readonly title: string;
  readonly panels: readonly CurvePanel[];
  readonly footer: string;
}

interface ChartFile {
  readonly title: string;
  readonly footer: string;
  readonly widthPx: number;
  readonly heightPx: number;
  /** These rules follow those of `COMMON_STYLE`. */
  readonly style: string;
  readonly background?: string;
}

const WIDTH_PX = 872;
export const MARGIN_PX = 16;
const HEAD_PX = 50;
const FOOT_PX = 26;
/** The room around the plot of a panel, for its title, its legend and the numbers of its axes. */
const LEFT_PX = 56;
const RIGHT_PX = 34;
const TOP_PX = 52;
const BOTTOM_PX = 28;
const CHARACTER_PX = 6.6;

const COMMON_STYLE = `
  text { font: 12px system-ui, "Segoe UI", Helvetica, Arial, sans-serif; fill: #1f2933 }
  .title { font-size: 15px; font-weight: 600 }
  .panel { font-weight: 600 }
  .faint { fill: #616e7c; font-size: 11px }
  .grid { stroke: #e4e7eb }`;
const CURVE_STYLE = `
  .curve, .key { fill: none; stroke-width: 2.2; stroke-linejoin: round }
  .subject { stroke: #1f6fb2 }
  .reference { stroke: #d9822b }
  .floor { stroke: #8793a0; stroke-width: 1.6; stroke-dasharray: 5 3 }`;

/** A range of powers of ten. */
interface Decades {
  readonly first: number;
  readonly last: number;
}

interface Frame {
  readonly times: Decades;
  readonly shares: Decades;
  readonly widthPx: number;
  readonly heightPx: number;
}

export function curveChart({ title, panels, footer }: CurveChart): string {
  const points = panels.flatMap(({ curves }) => curves.flatMap((curve) => curve.points));
  const columns = panels.length > 1 ? 2 : 1;
  const frame: Frame = {
    times: decadesOf(points.map(([ms]) => ms)),
    shares: { ...decadesOf([0.1, ...points.map(([, share]) => share)]), last: 0 },
    widthPx: (WIDTH_PX - 2 * MARGIN_PX) / columns,
    heightPx: columns > 1 ? 250 : 360,
  };
  const heightPx = HEAD_PX + Math.ceil(panels.length / columns) * frame.heightPx + FOOT_PX;
  const drawn = panels.map((panel, index) => {
    const x = MARGIN_PX + (index % columns) * frame.widthPx;
    const y = HEAD_PX + Math.floor(index / columns) * frame.heightPx;
    return `<g transform="translate(${x} ${y})">${panelMarks(panel, frame)}</g>`;
  });
  return chartFile({ title, footer, widthPx: WIDTH_PX, heightPx, style: CURVE_STYLE }, [
    `<text class="faint" x="${MARGIN_PX}" y="44">the share that took longer than a time; further left is better</text>`,
    ...drawn,
  ]);
}

/** Puts the marks of any kind of chart between a title and a footer. */
export function chartFile(file: ChartFile, marks: readonly string[]): string {
  const { title, footer, widthPx, heightPx, style, background = "#fff" } = file;
  const lines = [
    `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${widthPx} ${heightPx}" role="img">`,
    `<title>${escaped(title)}</title>`,
    `<style>${COMMON_STYLE}${style}\n</style>`,
    `<rect width="${widthPx}" height="${heightPx}" fill="${background}"/>`,
    `<text class="title" x="${MARGIN_PX}" y="26">${escaped(title)}</text>`,
    ...marks,
    `<text class="faint" x="${MARGIN_PX}" y="${heightPx - 12}">${escaped(footer)}</text>`,
    "</svg>",
  ];
  return `${lines.join("\n")}\n`;
}

function panelMarks({ title, curves }: CurvePanel, { times, shares, widthPx, heightPx }: Frame): string {
  const right = widthPx - RIGHT_PX;
  const bottom = heightPx - BOTTOM_PX;
  const x = (ms: number) => (LEFT_PX + place(ms, times) * (right - LEFT_PX)).toFixed(1);
  const y = (share: number) => (bottom - place(share, shares) * (bottom - TOP_PX)).toFixed(1);
  const grid = powersOf(times).map(
    (ms) =>
      `<line class="grid" x1="${x(ms)}" x2="${x(ms)}" y1="${TOP_PX}" y2="${bottom}"/>` +
      `<text class="faint" x="${x(ms)}" y="${bottom + 15}" text-anchor="middle">${tickText(ms)} ms</text>`,
  );
  const levels = powersOf(shares).map(
    (share) =>
      `<line class="grid" x1="${LEFT_PX}" x2="${right}" y1="${y(share)}" y2="${y(share)}"/>` +
      `<text class="faint" x="${LEFT_PX - 6}" y="${y(share)}" dy="4" text-anchor="end">${tickText(100 * share)} %</text>`,
  );
  let keyPx = LEFT_PX;
  const marks = curves.map(({ name, kind, points }) => {
    // The share is 0 at the longest time, which a logarithmic axis cannot show, so the curve ends before it.
    const shown = points.filter(([, share]) => share > 0);
    const path = shown.map(([ms, share], index) => `${index === 0 ? "M" : "L"}${x(ms)} ${y(share)}`).join("");
    const key = `<path class="key ${kind}" d="M${keyPx} 36h21"/><text x="${keyPx + 27}" y="40">${escaped(name)}</text>`;
    keyPx += Math.round(45 + CHARACTER_PX * name.length);
    return `<path class="curve ${kind}" d="${path}"/>${key}`;
  });
  return `<text class="panel" x="0" y="20">${escaped(title)}</text>${[...grid, ...levels, ...marks].join("")}`;
}

/** The range that contains 1 and all values above 0. */
export function decadesOf(values: readonly number[]): Decades {
  const logarithms = values.filter((value) => value > 0).map((value) => Math.log10(value));
  const first = Math.floor(Math.min(0, ...logarithms));
  return { first, last: Math.max(first + 1, Math.ceil(Math.max(0, ...logarithms))) };
}

export function powersOf({ first, last }: Decades): number[] {
  return Array.from({ length: last - first + 1 }, (_, index) => 10 ** (first + index));
}

/** From 0 at the first power of ten to 1 at the last. */
export function place(value: number, { first, last }: Decades): number {
  return (Math.log10(value) - first) / (last - first);
}

export function tickText(tick: number): string {
  return tick.toLocaleString("en-US", { maximumSignificantDigits: 6 });
}

const ENTITIES: Readonly<Record<string, string>> = { "&": "&amp;", "<": "&lt;", ">": "&gt;", '"': "&quot;" };

/** Text for SVG and HTML. XML has no way to write a control character, so it is replaced. */
export function escaped(text: string): string {
  return text.replace(/[&<>"\p{Cc}]/gu, (character) => ENTITIES[character] ?? "\ufffd");
}
