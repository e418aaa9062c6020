/**
 * Values that did not know of each other: one line that forks, with a branch for each.
 */
import { type ComponentChildren, html, type VNode } from "../lib/preact.js";

export function Fork({ children }: { readonly children?: ComponentChildren }): VNode {
  return html`<ul class="fork">${[children].flat().map((branch) => html`<li>${branch}</li>`)}</ul>`;
}
