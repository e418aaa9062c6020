/**
 * What a node did in the last minutes: a bar a second, reads upward and writes downward. A node that is away is silent.
 */

import { duration } from "../../util/words.js";
import { html, type VNode } from "../lib/preact.js";

export interface Rates {
  readonly reads: number;
  readonly writes: number;
}

/** One second of a node. Undefined: nothing is known of it. */
export type Beat = Rates | "away" | undefined;

interface WaveProps {
  /** The seconds of the node, the newest last. Those before the last `seconds` are left out. */
  readonly beats: readonly Beat[];
  readonly seconds: number;
  /** The rates that get the longest bars: `mostOf` all nodes, so that their waves can be compared. */
  readonly most: Rates;
  /** A small picture has no words in it. */
  readonly isSmall?: boolean;
}

const HEIGHT = 50;
const ZERO = 32;
const READS = 29;
const WRITES = 15;
/** Words fit into a silence that has this share of the width. */
const WORDS_SHARE = 0.3;

export function mostOf(beats: readonly Beat[]): Rates {
  const most = { reads: 1, writes: 1 };
  for (const beat of beats) {
    if (typeof beat !== "object") continue;
    most.reads = Math.max(most.reads, beat.reads);
    most.writes = Math.max(most.writes, beat.writes);
  }
  return most;
}

export function Wave({ beats, seconds, most, isSmall = false }: WaveProps): VNode {
  const shown = beats.slice(-seconds);
  const first = seconds - shown.length;
  // The square root keeps a quiet node visible beside a busy one.
  const bars = (kind: keyof Rates, length: number) =>
    shown.map((beat, index) => {
      if (typeof beat !== "object" || beat[kind] === 0) return "";
      const share = Math.max(0.05, Math.min(1, Math.sqrt(beat[kind] / most[kind])));
      return `M${first + index + 0.5} ${ZERO + Math.sign(length) * 1.2}v${(share * length).toFixed(1)}`;
    });
  const percent = (length: number) => `${(length / seconds) * 100}%`;
  return html`<div class="wave">
    <svg viewBox="0 0 ${seconds} ${HEIGHT}" preserveAspectRatio="none" aria-hidden="true">
      <path class="zero" d="M0 ${ZERO}H${seconds}" />
      <path class="reads" d=${bars("reads", -READS).join("")} />
      <path class="writes" d=${bars("writes", WRITES).join("")} />
    </svg>
    ${silencesOf(shown).map(({ from, length }) => {
      const isOver = from + length < shown.length;
      const words = isOver ? `away for ${duration(length)}` : "silent";
      const fits = !isSmall && length / seconds > (isOver ? WORDS_SHARE : WORDS_SHARE / 1.5);
      const style = { left: percent(first + from), width: percent(length) };
      return html`<div class="silence ${isOver ? "over" : ""}" style=${style}>${fits && html`<span>${words}</span>`}</div>`;
    })}
  </div>`;
}

function silencesOf(beats: readonly Beat[]): { from: number; length: number }[] {
  const silences: { from: number; length: number }[] = [];
  for (const [index, beat] of beats.entries()) {
    if (beat !== "away") continue;
    const last = silences.at(-1);
    if (last !== undefined && last.from + last.length === index) last.length++;
    else silences.push({ from: index, length: 1 });
  }
  return silences;
}
