/**
 * The tail of times: the share of requests that took longer than a time. Further left is better.
 *
 * Both axes are logarithmic. On a linear axis all beyond the 99th percentile would be the last hundredth of the height,
 * and that is the interesting part. `murmur bench` draws the same curves as a file of their own (cli/bench/svg.ts).
 */

import { grouped } from "../../util/words.js";
import { html, type VNode } from "../lib/preact.js";

/** A point of a curve: this share of the requests took longer than this time. */
export type CurvePoint = readonly [ms: number, shareAbove: number];

export interface Curve {
  readonly name: string;
  /**
   * The subject is compared with the reference: where it is quicker, the area between is yellow.
   * The floor is what the machine allows.
   */
  readonly kind: "subject" | "reference" | "floor";
  readonly points: readonly CurvePoint[];
}

interface TailProps {
  readonly curves: readonly Curve[];
  /** The size in which the chart is shown (`useWidth`), so that its letters have their usual size. */
  readonly widthPx: number;
  readonly heightPx: number;
}

const LEFT_PX = 84;
const RIGHT_PX = 28;
const TOP_PX = 10;
const BOTTOM_PX = 28;

/** The curve of single times, in any order. */
export function pointsOf(timesMs: readonly number[]): CurvePoint[] {
  return timesMs.toSorted((one, other) => one - other).map((time, index) => [time, 1 - index / timesMs.length]);
}

export function Tail({ curves, widthPx, heightPx }: TailProps): VNode {
  // A logarithmic axis cannot show 0, which is the share at the longest time.
  const shown = (curve?: Curve) => curve?.points.filter(([time, share]) => time > 0 && share > 0) ?? [];
  const points = curves.flatMap((curve) => shown(curve));
  const times = powersAround([1, 10, ...points.map(([time]) => time)]);
  const shares = powersAround([1, 0.01, ...points.map(([, share]) => share)]);
  const right = widthPx - RIGHT_PX;
  const bottom = heightPx - BOTTOM_PX;
  const x = (time: number) => (LEFT_PX + placeOf(time, times) * (right - LEFT_PX)).toFixed(1);
  const y = (share: number) => (bottom - placeOf(share, shares) * (bottom - TOP_PX)).toFixed(1);
  const line = (of: readonly CurvePoint[]) => `M${of.map(([time, share]) => `${x(time)} ${y(share)}`).join("L")}`;
  const [subject = [], reference = []] = ["subject", "reference"].map((kind) =>
    shown(curves.find((curve) => curve.kind === kind)),
  );
  // All to the left of the reference is yellow, and all to the left of the subject is painted over.
  const gain =
    subject.length > 0 &&
    reference.length > 0 &&
    html`<path class="gain" d="${line(reference)}H${LEFT_PX}V${TOP_PX}Z" />
      <path class="no-gain" d="${line(subject)}V${bottom}H${LEFT_PX - 1}V${TOP_PX - 1}Z" />`;
  const label = "The share of requests that took longer than a time";
  return html`<figure class="tail">
    <svg viewBox="0 0 ${widthPx} ${heightPx}" role="img" aria-label=${label}>
      ${gain}
      ${shares.map(
        (share) => html`<path class="grid" d="M${LEFT_PX} ${y(share)}H${right}" />
          <text x="0" y=${y(share)} dy="4">${share === 1 ? "all" : `1 in ${grouped(1 / share)}`}</text>`,
      )}
      ${times.map(
        (time) => html`<path class="grid" d="M${x(time)} ${TOP_PX}V${bottom}" />
          <text x=${x(time)} y=${bottom + 20} text-anchor="middle">${timeLabel(time)}</text>`,
      )}
      ${curves.map((curve) => shown(curve).length > 0 && html`<path class="curve ${curve.kind}" d=${line(shown(curve))} />`)}
    </svg>
    <figcaption class="legend">
      ${curves.map(
        ({ name, kind }) => html`<span>
          <svg viewBox="0 0 22 14" aria-hidden="true"><path class="curve ${kind}" d="M0 7h22" /></svg>${name}
        </span>`,
      )}
    </figcaption>
  </figure>`;
}

/** The label of a power of ten on an axis. Long times are in seconds, because "100,000 ms" does not fit. */
export function timeLabel(timeMs: number): string {
  const rounded = Number(timeMs.toPrecision(1));
  return rounded < 1000 ? `${rounded} ms` : `${grouped(rounded / 1000)} s`;
}

/** The powers of ten from below all values to above them. */
function powersAround(values: readonly number[]): number[] {
  const logarithms = values.map((value) => Number(Math.log10(value).toFixed(6)));
  const first = Math.floor(logarithms.reduce((least, each) => Math.min(least, each)));
  const last = Math.ceil(logarithms.reduce((most, each) => Math.max(most, each)));
  return Array.from({ length: last - first + 1 }, (_, index) => Number(`1e${first + index}`));
}

/** From 0 at the first power to 1 at the last. */
function placeOf(value: number, powers: readonly number[]): number {
  return Math.log10(value / (powers[0] as number)) / (powers.length - 1);
}
