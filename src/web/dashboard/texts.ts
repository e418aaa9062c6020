/**
 * Texts that several screens show: sentences of nodes, names of keys, and what is not known.
 */
import type { Missing } from "#built/api/reports/survey-reports.js";
import { duration, list } from "../../util/words.js";
import { type ComponentChildren, html, type VNode } from "../lib/preact.js";
import { asTyped } from "../parts/command-name.js";
import { linkTo } from "../parts/shell.js";
import type { Loaded } from "./api.js";

/** A sentence of a node, where commands are in backticks. */
export function withCode(text: string): ComponentChildren {
  return text.split("`").map((part, index) => (index % 2 === 0 ? part : html`<code>${asTyped(part)}</code>`));
}

export function Failure({ what, error }: { readonly what: string; readonly error: Error }): VNode {
  return html`<p class="wrong" role="alert">${what}: ${withCode(error.message)}.</p>`;
}

/** Draws a value once it is there, or says why it is not. */
export function whenLoaded<Value>(
  { value, error }: Loaded<Value>,
  draw: (value: Value) => ComponentChildren,
): ComponentChildren {
  if (error !== undefined) return html`<p class="quiet">This cannot be shown: ${withCode(error.message)}.</p>`;
  return value === undefined ? html`<p class="quiet">Asking…</p>` : draw(value);
}

export interface KeyName {
  readonly bucket: string;
  readonly key: string;
  readonly sort?: string | undefined;
}

/** Spaces at the ends or in a row, other white space, invisible characters, and a quote that would pass for ours. */
const MISLEADING = /^$|^[ "]| $| {2}|[^\S ]|\p{C}/u;

/** The scripts whose words are spelt with joiners and non-joiners. */
const JOINING = "Arab Syrc Mong Deva Beng Guru Gujr Orya Taml Telu Knda Mlym Sinh Mymr Khmr"
  .split(" ")
  .map((script) => String.raw`\p{scx=${script}}`)
  .join("");
/** Invisible characters that are part of what the reader sees: of an emoji, of a flag, or of a word in such a script. */
const SPELLING = new RegExp(
  [
    String.raw`(?<=[\p{Extended_Pictographic}\p{Emoji_Modifier}\ufe0f])\u200d(?=\p{Extended_Pictographic})`,
    String.raw`(?<=\u{1f3f4})[\u{e0030}-\u{e007a}]{3,7}\u{e007f}`,
    String.raw`(?<=[${JOINING}])[\u200c\u200d]`,
  ].join("|"),
  "gu",
);
const UNSEEN = new RegExp(String.raw`(${SPELLING.source})|[^\S ]|\p{C}`, "gu");

/** A key or a sort key. One that the eye could take for another is in quotes, with escapes as in JSON. */
export function keyWords(key: string): string {
  if (!MISLEADING.test(key.replace(SPELLING, ""))) return key;
  const unit = (each: string) => `\\u${each.charCodeAt(0).toString(16).padStart(4, "0")}`;
  return JSON.stringify(key).replace(UNSEEN, (each, spelling) => spelling ?? each.split("").map(unit).join(""));
}

/**
 * The inverse of `keyWords`, so that a key can be pasted as a screen shows it. No screen puts quotes around a key that
 * needs none, so those are a part of the key.
 */
export function keyOfWords(words: string): string {
  try {
    const key: string = words.startsWith('"') && words.endsWith('"') ? JSON.parse(words) : words;
    return keyWords(key) !== key && !/\p{Surrogate}/u.test(key) ? key : words;
  } catch {
    return words;
  }
}

export function keyText(key: string): VNode {
  const words = keyWords(key);
  return html`<bdi class=${words === key ? undefined : "quoted"}>${words}</bdi>`;
}

export function KeyLink({ name: { bucket, key, sort } }: { readonly name: KeyName }): VNode {
  const href = linkTo("keys", bucket, key, ...(sort === undefined ? [] : [sort]));
  const cell = sort !== undefined && html` · ${keyText(sort)}`;
  return html`<a class="mono key" href=${href}>${bucket}/${keyText(key)}${cell}</a>`;
}

const WHY_MISSING: Readonly<Record<Missing["why"], string>> = {
  down: "down",
  silent: "no answer in time",
  unable: "no readable report",
};

/** Names the nodes that a report lacks. */
export function MissingNodes({ missing }: { readonly missing: readonly Missing[] }): VNode | null {
  const groups = Object.entries(WHY_MISSING).flatMap(([why, words]) => {
    const ids = missing.filter((each) => each.why === why).map(({ node }) => node);
    return ids.length === 0 ? [] : `${list(ids, 6)} (${words})`;
  });
  return groups.length === 0 ? null : html`<p class="quiet small lacking">Without ${list(groups)}.</p>`;
}

/** "3 min ago", by the clock of the cluster. */
export function ago(time: string, nowMs: number): VNode {
  return html`<time datetime=${time} title=${time}>${duration((nowMs - Date.parse(time)) / 1000)} ago</time>`;
}
