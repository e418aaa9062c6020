/**
 * A small drawing for each lesson. As in all pictures: filled is there, hollow is not, and yellow is enough.
 */
import { html, type VNode } from "../lib/preact.js";

type Stroke = readonly [kind: string, path: string];

const dot = (kind: string, x: number, y: number, radius = 7): Stroke => [
  kind,
  `M${x} ${y - radius}a${radius} ${radius} 0 1 0 .01 0z`,
];
const note = (x: number): Stroke => ["blue", `M${x} 19h7l4 4v9h-11z`];
const cross = (x: number, y: number): Stroke => ["red", `M${x - 6} ${y - 6}l12 12m0-12l-12 12`];

const SIGNS: Readonly<Record<string, readonly Stroke[]>> = {
  quorums: [dot("lit", 14, 26, 10), dot("lit", 46, 26, 10), dot("hollow", 78, 26, 10)],
  sessions: [dot("written", 14, 34, 10), ["blue", "M22 18c12-14 36-14 48 0m-9-1l9 1-1-9"], dot("lit", 78, 34, 10)],
  hints: [cross(14, 26), note(38), note(55), note(72)],
  cart: [["blue", "M6 26h20c20 0 14-16 38-16M26 26c20 0 14 16 38 16"], dot("written", 76, 10), dot("written", 76, 42)],
  hedging: [["dashed", "M6 14h80"], ["blue", "M26 36h28"], dot("lit", 66, 36)],
  repair: [dot("full", 12, 26), ["blue", "M28 26h34m-7-6l7 6-7 6"], dot("hollow", 78, 26)],
  ring: [dot("", 46, 26, 23), dot("hollow", 46, 26, 14), ["blue", "M46 26l16-16"], dot("lit", 62, 10, 6)],
  clocks: [dot("hollow", 24, 26, 16), dot("hollow", 68, 26, 16), ["", "M24 16v10l7 4M68 16v10h-8"]],
  once: [dot("full", 12, 26), ["", "M27 16h38"], ["red dashed", "M44 35h21"], cross(33, 35), dot("full", 80, 26)],
  doubt: [
    ["", "M6 26h12l5-14 8 28 6-14h8"],
    ["dashed", "M53 26h33"],
  ],
  locks: [["", "M34 23v-6a12 12 0 0 1 24 0v6M28 23h36v24h-36z"], dot("lit", 46, 35, 4.5)],
  agreement: [["", "M20 42l26-31 26 31z"], dot("lit", 46, 11), dot("lit", 20, 42), dot("lit", 72, 42)],
  transactions: [["", "M28 8h36a18 18 0 0 1 0 36h-36a18 18 0 0 1 0-36z"], dot("lit", 30, 26, 9), dot("lit", 62, 26, 9)],
  election: [
    ["", "M46 13L12 42M46 13L35 42M46 13l11 29"],
    dot("lit", 46, 13, 9),
    ...[12, 35, 57].map((x) => dot("full", x, 42, 5.5)),
    cross(80, 42),
  ],
};

export function Sign({ of }: { readonly of: string }): VNode {
  return html`<svg class="sign" viewBox="0 0 92 52" aria-hidden="true">
    ${SIGNS[of]?.map(([kind, path]) => html`<path class=${kind} d=${path} />`)}
  </svg>`;
}
