/**
 * A list that may have a thousand items. It shows the first ones, so that what follows stays in sight, and a filter.
 */

import { grouped } from "../../util/words.js";
import { type ComponentChildren, html, useState, type VNode } from "../lib/preact.js";

const SHOWN_MAX = 16;

interface LongListProps<Item> {
  /** What the items are, in the plural. */
  readonly what: string;
  readonly items: readonly Item[];
  /** The text by which an item is sorted and found. */
  nameOf(item: Item): string;
  /** Whether an item comes before the others of a long list. */
  isFirst?(item: Item): boolean;
  draw(items: readonly Item[]): ComponentChildren;
}

const { compare } = new Intl.Collator("en", { numeric: true });

export function LongList<Item>({ what, items, nameOf, isFirst = () => false, draw }: LongListProps<Item>): VNode {
  const [text, setText] = useState("");
  const [isWhole, setWhole] = useState(false);
  const sorted = items.toSorted((one, other) => compare(nameOf(one), nameOf(other)));
  if (items.length <= SHOWN_MAX) return html`${draw(sorted)}`;
  const found = sorted.filter((item) => nameOf(item).toLowerCase().includes(text.trim().toLowerCase()));
  found.sort((one, other) => Number(isFirst(other)) - Number(isFirst(one)));
  const shown = isWhole ? found : found.slice(0, SHOWN_MAX);
  return html`<div class="stack">
    <div class="actions filter">
      <input type="search" aria-label=${`Filter ${what}`} placeholder=${`Filter ${what}`} value=${text} spellcheck=${false}
        autocapitalize="off" onInput=${(event: InputEvent) => setText((event.target as HTMLInputElement).value)} />
      <span class="quiet">${grouped(shown.length)} of ${grouped(items.length)} ${what}</span>
      ${
        found.length > SHOWN_MAX &&
        html`<button type="button" onClick=${() => setWhole(!isWhole)}>${isWhole ? "Show fewer" : `Show all ${grouped(found.length)}`}</button>`
      }
    </div>
    ${draw(shown)}
  </div>`;
}
