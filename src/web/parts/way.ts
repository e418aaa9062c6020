/**
 * The trace of one request as a timeline. The asked node is the upper line. Each replica hangs from it, from the question
 * to its reply. The replies that were needed are yellow. Only times that the node has measured are drawn.
 */

import type { TimedCall, Trace } from "../../util/trace.js";
import { ms } from "../../util/words.js";
import { html, type VNode } from "../lib/preact.js";

const SWEEP_SECONDS = 1.6;
const endOf = ({ askedMs, tookMs }: TimedCall) => askedMs + (tookMs ?? Number.POSITIVE_INFINITY);
const isHint = ({ role, hintFor }: TimedCall) => role === "hint" || hintFor !== undefined;

/** The timeline is uncovered from left to right when it is first drawn: give it a new `key` for each request. */
export function TraceTimeline({ trace }: { readonly trace: Trace }): VNode {
  const { asked, need, copies } = trace;
  const calls = trace.calls.toSorted((one, other) => endOf(one) - endOf(other) || 0);
  const counted = calls.filter((call) => call.tookMs !== undefined && !isHint(call) && call.state !== "failed");
  const last = counted[need - 1];
  const endMs = Math.max(0.1, ...calls.map((call) => call.askedMs + (call.tookMs ?? 0)));
  const widthMs = endMs * 1.12;
  const x = (timeMs: number) => `${(timeMs / widthMs) * 100}%`;
  const share = last === undefined ? 1 : endOf(last) / widthMs;
  const verdict =
    last === undefined ? `${counted.length} of ${need} needed` : `${need} of ${copies} after ${ms(endOf(last))}`;
  const style = { "--rows": calls.length + 1, "--sweep": `${SWEEP_SECONDS}s`, "--enough": `${share * SWEEP_SECONDS}s` };
  const hang = (call: TimedCall, index: number) => {
    const isOpen = call.tookMs === undefined;
    const tone = call.state === "failed" ? "failed" : trace.verb;
    const place = { left: x(call.askedMs), width: x(call.tookMs ?? widthMs - call.askedMs), "--row": index + 1 };
    const counts = counted.slice(0, need).includes(call) ? "counts" : "";
    return html`<div class="hang ${tone} ${isOpen ? "open" : ""}" style=${place} />
      ${!isOpen && html`<div class="dot ${tone} ${counts}" style=${{ left: x(endOf(call)) }} />`}`;
  };
  return html`<figure class="way" style=${style}>
    <ul>
      <li><b>${asked}</b><span>asked by you<span class="hidden">: ${verdict}</span></span></li>
      ${calls.map((call) => html`<li><b>${call.node}</b><span>${wordsOf(call, trace)}</span></li>`)}
    </ul>
    <div class="field" aria-hidden="true">
      <div class="sweep">
        <div class="trunk" style=${{ width: x(last === undefined ? endMs : endOf(last)) }} />
        ${calls.map(hang)}
      </div>
      <div class="verdict ${last === undefined ? "short" : ""}" style=${{ "--at": share }}>${verdict}</div>
      <div class="scale num">
        ${ticksOf(widthMs).map((tick) => html`<span style=${{ left: x(tick) }}>${tick === 0 ? 0 : `${tick} ms`}</span>`)}
      </div>
    </div>
  </figure>`;
}

function wordsOf(call: TimedCall, { asked, down = [] }: Trace): string {
  const { node, role, state, tookMs, hintFor = "a replica that is away" } = call;
  if (isHint(call)) return `${state === "failed" ? "could not keep" : "keeps"} a hint for ${hintFor}`;
  if (down.includes(node) && (tookMs === undefined || state === "failed")) return "is down";
  if (state === "failed") return tookMs === undefined ? "failed" : `failed after ${ms(tookMs)}`;
  if (tookMs === undefined) return "had not answered yet";
  const notes = [
    node === asked && "its own replica",
    role === "hedge" && "a hedged read",
    state === "behind" && "older value",
  ];
  return [ms(tookMs), ...notes].filter(Boolean).join(", ");
}

/** At most four round times, from 0 on. */
function ticksOf(widthMs: number): number[] {
  const power = 10 ** Math.floor(Math.log10(widthMs / 4));
  const step = power * ([1, 2, 5].find((factor) => widthMs / (power * factor) <= 4) ?? 10);
  return [0, 1, 2, 3].map((index) => Number((index * step).toPrecision(3))).filter((tick) => tick < widthMs * 0.92);
}
