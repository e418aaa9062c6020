/**
 * The pictures that playground and lessons share.
 */
import type {
  ForkPicture,
  Freshness,
  NodeShown,
  Picture,
  TailPicture,
  TracePicture,
} from "#built/cli/lessons/shown.js";
import { callsOf } from "../../util/trace.js";
import { counted, grouped, ms } from "../../util/words.js";
import { type ComponentChildren, h, html, type VNode } from "../lib/preact.js";
import { asTyped } from "../parts/command-name.js";
import { useWidth } from "../parts/hooks.js";
import { State } from "../parts/marks.js";
import { Ring } from "../parts/ring.js";
import { pointsOf, Tail } from "../parts/tail.js";
import { TraceTimeline } from "../parts/way.js";

export const LEVELS = ["ONE", "QUORUM", "ALL"] as const;
const DOTS = 100;
const TAIL_HEIGHT_PX = 280;

/** A sentence in which backticks mark code. */
export function prose(text: string): ComponentChildren {
  return text.split("`").map((part, index) => (index % 2 === 0 ? part : html`<code>${asTyped(part)}</code>`));
}

export function Failure({ text }: { readonly text: string | undefined }): VNode {
  return html`<p class="failure wrong" role="alert">${text !== undefined && prose(text)}</p>`;
}

export function Name({ node: { id, state } }: { readonly node: NodeShown }): VNode {
  const shown = state === "starting" ? h(State, { of: "suspect" }, "starting") : h(State, { of: state });
  return html`<div class="name"><b class="mono">${id}</b><span class="small">${shown}</span></div>`;
}

/** A pile of hints: a note for each, up to `most`. */
export function Notes({ hints, most, words }: { hints: number; most: number; words: string }): VNode {
  return html`<div class="notes">
    <span class="pile" aria-hidden="true">${Array.from({ length: Math.min(hints, most) }, () => html`<i />`)}</span>
    <span class="num">${words}</span>
  </div>`;
}

export function Drawn({ picture }: { readonly picture: Picture }): ComponentChildren {
  if (picture.kind === "way") return h(RequestTrace, { picture });
  if (picture.kind === "ring") return h(Ring, { table: picture.table, before: picture.before, located: picture.key });
  if (picture.kind === "fresh") return h(Fresh, { levels: picture.levels });
  return picture.kind === "tail" ? h(Race, { picture }) : h(Fork, { picture });
}

export function RequestTrace({ picture }: { readonly picture: TracePicture }): ComponentChildren {
  const { asked, verb, need, owners, timing, down } = picture;
  const calls = callsOf(timing);
  if (calls.length === 0) return html`<p class="empty">${asked} has called no replica.</p>`;
  return h(TraceTimeline, { trace: { asked, verb, need, copies: owners.length, calls, down } });
}

/** A dot for each read right after a write. The places of reads that were not made stay faint. */
export function Fresh({ levels }: { readonly levels?: readonly Freshness[] | undefined }): VNode {
  const longestMs = Math.max(...(levels ?? []).map(({ medianMs = 0 }) => medianMs));
  const column = (level: string, { fresh = 0, stale = 0, failed = 0, medianMs }: Partial<Freshness> = {}) => {
    const kinds = Object.entries({ fresh, stale, failed }).flatMap(([kind, dots]) => Array<string>(dots).fill(kind));
    const wrong = [stale > 0 && `${stale} stale`, failed > 0 && `${failed} failed`].filter(Boolean).join(", ");
    return html`<li>
      <b class="mono">${level}</b>
      <div class="dots" aria-hidden="true">${Array.from({ length: DOTS }, (_, n) => html`<i class=${kinds[n]} />`)}</div>
      ${kinds.length > 0 && html`<span class=${wrong && "wrong"}>${wrong ? `${wrong} of ${kinds.length}` : `all ${fresh} fresh`}</span>`}
      ${
        medianMs !== undefined &&
        html`<div class="length" style=${{ width: `${(medianMs / longestMs) * 100}%` }} />
          <span><b>${ms(medianMs)}</b> to write and read</span>`
      }
    </li>`;
  };
  const isCutShort = levels?.some(({ fresh, stale, failed }) => fresh + stale + failed < DOTS);
  return html`<div>
    <ul class="fresh-dots small quiet num">${LEVELS.map((level, index) => column(level, levels?.[index]))}</ul>
    ${isCutShort && html`<p class="small quiet cut-short">The time ran out before all ${DOTS} reads at each level were made. The faint dots are the missing ones.</p>`}
  </div>`;
}

export function Race({ picture }: { readonly picture?: TailPicture | undefined }): VNode {
  const [ref, widthPx] = useWidth();
  const { off = [], on = [], failed = 0, unmade = 0, withoutSpare } = picture ?? {};
  const named = (name: string, times: readonly number[]) =>
    times.length === 0 ? name : `${name}: 1 in 100 took ${ms(times[Math.floor(times.length * 0.99)])}`;
  const curves = [
    { name: named("hedging off", off), kind: "reference", points: pointsOf(off) },
    { name: named("hedging on", on), kind: "subject", points: pointsOf(on) },
  ] as const;
  return html`<div ref=${ref}>
    ${widthPx > 0 && h(Tail, { curves, widthPx, heightPx: TAIL_HEIGHT_PX })}
    ${withoutSpare && html`<p class="small wrong cut-short">${withoutSpare}</p>`}
    ${
      unmade > 0 &&
      html`<p class="small wrong cut-short">The time ran out after ${counted(off.length + on.length + failed, "read")}, and ${grouped(unmade)} were
        not made. The machine is too busy, or the cluster too slow, for this run to tell what hedging gains.</p>`
    }
    ${failed > 0 && html`<p class="small wrong">${counted(failed, "read")} failed, and are not drawn.</p>`}
  </div>`;
}

function Fork({ picture: { from, values, joined } }: { readonly picture: ForkPicture }): VNode {
  const ends = values.map((_, index) => ((index + 0.5) / values.length) * 100);
  const lines = (path: (y: number) => string) =>
    html`<svg viewBox="0 0 100 100" preserveAspectRatio="none" aria-hidden="true"><path d=${ends.map(path).join("")} /></svg>`;
  const words = `${from} became ${values.join(" and also ")}${joined === undefined ? "" : `, and then ${joined}`}`;
  return html`<figure class="cart-fork" role="img" aria-label=${words}>
    <span>${from}</span>
    ${lines((y) => `M0 50C50 50 50 ${y} 100 ${y}`)}
    <div>${values.map((value) => html`<span class=${joined === undefined ? "present" : ""}>${value}</span>`)}</div>
    ${joined !== undefined && html`${lines((y) => `M0 ${y}C50 ${y} 50 50 100 50`)}<span class="present">${joined}</span>`}
  </figure>`;
}
