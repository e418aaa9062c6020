/**
 * The field in which a user types a bucket and a key.
 */
import { html, useEffect, useState, type VNode } from "../lib/preact.js";
import { linkTo } from "../parts/shell.js";
import { keyOfWords, keyText, keyWords } from "./texts.js";

interface LookupProps {
  /** The screen that shows the key. */
  readonly screen: "keys" | "ring";
  /** What the screen shows now: a bucket, a key and a sort key, as far as it has them. */
  readonly address: readonly string[];
  /** The user has asked for what the screen shows already. */
  onAgain(): void;
  /** The key, or the row and the sort key, that a typed name means. */
  resolve?(bucket: string, name: string): Promise<readonly string[]>;
}

export function Lookup({ screen, address, onAgain, resolve }: LookupProps): VNode {
  const [bucket = "", ...names] = address.filter((part) => part !== "");
  const given = bucket === "" ? "" : `${bucket}/${names.map(keyWords).join("/")}`;
  const [text, setText] = useState(given);
  useEffect(() => setText(given), [given]);
  const submit = async (event: SubmitEvent) => {
    event.preventDefault();
    if (text === given) return onAgain();
    // The name of a bucket has no slash. A key may have many.
    const [first = "", ...rest] = text.split("/");
    const words = rest.join("/");
    // No key is empty, so two quotes are a key themselves.
    const name = keyOfWords(words) || words;
    const parts = name === "" ? [] : ((await resolve?.(first.trim(), name)) ?? [name]);
    const link = linkTo(screen, first.trim(), ...parts);
    if (link === linkTo(screen, bucket, ...names)) onAgain();
    else location.hash = link;
  };
  const type = (event: InputEvent) => setText((event.target as HTMLInputElement).value);
  return html`<form class="lookup" role="search" onSubmit=${submit}>
    <input aria-label="Bucket and key" placeholder="bucket/key" value=${text} onInput=${type} spellcheck=${false}
      autocomplete="off" autocapitalize="off" />
    <button type="submit" class="main">Look up</button>
  </form>
  ${names.filter((name) => keyWords(name) !== name).map(quotesNote)}`;
}

function quotesNote(name: string): VNode {
  return html`<p class="quiet small key">
    The name <span class="mono">${keyText(name)}</span> is shown as a JSON string. Its outer quotes are not a part of it.
  </p>`;
}
