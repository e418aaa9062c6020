/** Draws measures over the time of a run as SVG: panels below one another, with the middle third shaded. */
import { chartFile, decadesOf, escaped, MARGIN_PX, place, powersOf, tickText } from "../../src/cli/bench/svg.js";
import { niceStep } from "./bar-chart.js";

export interface TimeCurve {
  readonly name: string;
  readonly points: readonly (readonly [minute: number, value: number])[];
}

export interface TimePanel {
  readonly title: string;
  /** Up to three curves, the most important one first. */
  readonly curves: readonly TimeCurve[];
  readonly isLogarithmic?: boolean;
}

export interface TimeEvent {
  readonly minute: number;
  readonly name: string;
}

export interface Timeline {
  readonly minutes: number;
  readonly panels: readonly TimePanel[];
  readonly events: readonly TimeEvent[];
}

const WIDTH_PX = 860;
const HEAD_PX = 40;
const PANEL_PX = 180;
const KEY_PX = 120;
/** The edges of the plot within a panel. */
const PLOT = { left: 76, right: 828, top: 40, bottom: 152 } as const;
/** The names of more events would overlap. */
const NAMED_EVENTS_MAX = 14;

const STYLE = `
  .event { stroke: #9aa5b1; stroke-dasharray: 2 3 }
  .curve, .key { fill: none; stroke-width: 1.4; stroke-linejoin: round }
  .c0 { stroke: #1f6fb2; stroke-width: 2.2 }
  .c1 { stroke: #d9822b }
  .c2 { stroke: #52606d; stroke-dasharray: 5 3 }`;

export function timeChart(title: string, timeline: Timeline, footer: string): string {
  const heightPx = HEAD_PX + timeline.panels.length * PANEL_PX + 30;
  const marks = timeline.panels.map(
    (panel, index) => `<g transform="translate(0 ${HEAD_PX + index * PANEL_PX})">${panelMarks(panel, timeline)}</g>`,
  );
  const file = { title, footer: `The middle third is shaded. ${footer}`, widthPx: WIDTH_PX, heightPx, style: STYLE };
  return chartFile(file, marks);
}

function panelMarks(panel: TimePanel, { minutes, events, panels }: Timeline): string {
  const { left, right, top, bottom } = PLOT;
  const { ticks, shareOf } = axisOf(panel);
  const x = (minute: number) => (left + Math.min(1, minute / minutes) * (right - left)).toFixed(1);
  const y = (value: number) => (bottom - shareOf(value) * (bottom - top)).toFixed(1);
  const label = (minute: number, yPx: number, text: string) =>
    `<text class="faint" x="${x(minute)}" y="${yPx}" text-anchor="middle">${escaped(text)}</text>`;
  const levels = ticks.map(
    (tick) =>
      `<path class="grid" d="M${left} ${y(tick)}H${right}"/>` +
      `<text class="faint" x="${left - 6}" y="${y(tick)}" dy="4" text-anchor="end">${tickText(tick)}</text>`,
  );
  const times = ticksUpTo(minutes, 10).filter((minute) => minute <= minutes);
  const named = panel === panels[0] && events.length <= NAMED_EVENTS_MAX ? events : [];
  const curves = panel.curves.map(({ name, points }, index) => {
    const path = points.map(([minute, value], at) => `${at === 0 ? "M" : "L"}${x(minute)} ${y(value)}`).join("");
    const keyPx = right - (3 - index) * KEY_PX;
    const key = `<path class="key c${index}" d="M${keyPx} 12h21"/><text x="${keyPx + 27}" y="16">${escaped(name)}</text>`;
    return `<path class="curve c${index}" d="${path}"/>${key}`;
  });
  return [
    `<text class="panel" x="${MARGIN_PX}" y="16">${escaped(panel.title)}</text>`,
    `<path fill="#f3f5f8" d="M${x(minutes / 3)} ${top}H${x((2 * minutes) / 3)}V${bottom}H${x(minutes / 3)}z"/>`,
    ...levels,
    ...times.map((minute) => label(minute, bottom + 16, `${tickText(minute)} min`)),
    ...events.map(({ minute }) => `<path class="event" d="M${x(minute)} ${top}V${bottom}"/>`),
    ...named.map(({ minute, name }) => label(minute, top - 5, name)),
    ...curves,
  ].join("");
}

function axisOf({ curves, isLogarithmic }: TimePanel): { ticks: number[]; shareOf: (value: number) => number } {
  const values = curves.flatMap(({ points }) => points.map(([, value]) => value));
  if (isLogarithmic) {
    const decades = decadesOf(values);
    return { ticks: powersOf(decades), shareOf: (value) => Math.max(0, place(value, decades)) };
  }
  const ticks = ticksUpTo(Math.max(1, ...values), 5);
  return { ticks, shareOf: (value) => value / (ticks.at(-1) as number) };
}

/** Round numbers from zero to `most` or just beyond it. */
function ticksUpTo(most: number, stepsMax: number): number[] {
  const step = niceStep(most / stepsMax);
  return Array.from({ length: Math.ceil(most / step) + 1 }, (_, index) => index * step);
}
