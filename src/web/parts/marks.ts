/**
 * Small marks: the state of a node, and icons. A state has a shape and a word, so nobody needs to tell colours apart.
 */
import { type ComponentChildren, html, type VNode } from "../lib/preact.js";

export type NodeState = "up" | "rebuilding" | "suspect" | "slow" | "paused" | "cut" | "down";

const RING = "M6 1.4a4.6 4.6 0 1 0 .01 0";
const STATES: Readonly<Record<NodeState, { readonly word: string; readonly line: string; readonly fill?: string }>> = {
  up: { word: "up", line: RING, fill: RING },
  rebuilding: { word: "fetching its data", line: RING, fill: "M6 1.4a4.6 4.6 0 0 1 0 9.2z" },
  suspect: { word: "suspect", line: RING },
  slow: { word: "slow", line: `${RING}M6 3.4v2.8h2.2` },
  paused: { word: "paused", line: "M3.5 1.5v9M8.5 1.5v9" },
  cut: { word: "cut off", line: RING },
  down: { word: "down", line: "M1.5 1.5l9 9M10.5 1.5l-9 9" },
};

/** `children` take the place of the word. */
export function State({ of, children }: { readonly of: NodeState; readonly children?: ComponentChildren }): VNode {
  const { word, line, fill } = STATES[of];
  return html`<span class="state ${of}">
    <svg viewBox="0 0 12 12" aria-hidden="true"><path d=${line} />${fill && html`<path class="fill" d=${fill} />`}</svg>
    <span>${children ?? word}</span>
  </span>`;
}

const ICONS = {
  copy: "M5 5V2h9v9h-3M2 5h9v9H2z",
  done: "M2.5 8.5l3.5 3.5 7.5-8",
  stop: "M3.5 3.5h9v9h-9z",
  start: "M4.5 2.5l9 5.5-9 5.5z",
  pause: "M5 3v10M11 3v10",
  slow: "M8 2a6 6 0 1 0 .01 0M8 4.8V8l2.4 1.6",
  cut: "M2 8h3.5M10.5 8H14M7 4.5l-1 7M10 4.5l-1 7",
  sun: "M8 5a3 3 0 1 0 .01 0M8 1v1.4M8 13.6V15M1 8h1.4M13.6 8H15M3 3l1 1M12 12l1 1M3 13l1-1M12 4l1-1",
};

export type IconName = keyof typeof ICONS;

export function Icon({ of }: { readonly of: IconName }): VNode {
  return html`<svg class="icon" viewBox="0 0 16 16" aria-hidden="true"><path d=${ICONS[of]} /></svg>`;
}

/** The mark of MurmurDB. */
export function Logo(): VNode {
  return html`<svg class="logo" viewBox="0 0 24 20" aria-hidden="true">
    <path d="M2 9v4M7 5v11M12 2v16M17 6v8M22 9v3" />
  </svg>`;
}
