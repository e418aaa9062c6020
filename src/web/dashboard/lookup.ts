/**
 * The field in which a user types a bucket and a key.
 */
import { html, useEffect, useState, type VNode } from "../lib/preact.js";
import { linkTo } from "../parts/shell.js";

interface LookupProps {
  /** The screen that shows the key. */
  readonly screen: "keys" | "ring";
  readonly bucket: string;
  readonly name: string;
}

export function Lookup({ screen, bucket, name }: LookupProps): VNode {
  const given = bucket === "" ? "" : `${bucket}/${name}`;
  const [text, setText] = useState(given);
  useEffect(() => setText(given), [given]);
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    // The name of a bucket has no slash. A key may have many.
    const [first = "", ...rest] = text.split("/");
    location.hash = linkTo(
      screen,
      ...[first.trim(), rest.join("/")].filter((part, index) => index === 0 || part !== ""),
    );
  };
  const type = (event: InputEvent) => setText((event.target as HTMLInputElement).value);
  return html`<form class="lookup" role="search" onSubmit=${submit}>
    <input aria-label="Bucket and key" placeholder="bucket/key" value=${text} onInput=${type} spellcheck=${false}
      autocomplete="off" autocapitalize="off" />
    <button type="submit" class="main">Look up</button>
  </form>`;
}
