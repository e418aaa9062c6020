/**
 * Users' values on the page. Whatever their content type says, they are shown as text or as bytes, and never run.
 */
import type { ValueResponse } from "#built/api/responses.js";
import { bytesText } from "../../util/words.js";
import { html, useMemo, type VNode } from "../lib/preact.js";

const SHOWN_MAX = { full: 20_000, short: 160 };
const HEX_BYTES = { full: 256, short: 16 };
/** Deeper JSON is not indented further, so that its size on the page stays near its own. */
const INDENTS_MAX = 16;

export function base64Of(text: string): string {
  return btoa(Array.from(new TextEncoder().encode(text), (byte) => String.fromCharCode(byte)).join(""));
}

/** A key in base64url, for the paths that end in 64. A browser would rewrite keys such as `..` in the others. */
export function key64Of(key: string): string {
  return base64Of(key).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
}

/** Decodes a value as UTF-8; undefined if the bytes are no text. */
export function textOf(base64: string): string | undefined {
  const bytes = Uint8Array.from(atob(base64), (character) => character.charCodeAt(0));
  try {
    return bytes.includes(0) ? undefined : new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return undefined;
  }
}

export const sizeOf = ({ value }: ValueResponse): string =>
  bytesText(Math.floor((value.replaceAll("=", "").length * 3) / 4));

export function Value({ content, form }: { readonly content: ValueResponse; readonly form: "full" | "short" }): VNode {
  const { value, contentType } = content;
  return useMemo(() => {
    const text = textOf(value);
    const whole = text ?? hexOf(atob(value).slice(0, HEX_BYTES[form] + 1));
    const most = text === undefined ? 3 * HEX_BYTES[form] - 1 : SHOWN_MAX[form];
    const isCut = whole.length > most;
    const isJson = form === "full" && !isCut && text !== undefined && contentType.includes("json");
    const notes = [value === "" && "empty", text === undefined && "bytes", isCut && `the start of ${sizeOf(content)}`];
    const note = notes.filter(Boolean).join(", ");
    return html`<pre class="value ${form}"><bdi>${isJson ? indented(whole) : whole.slice(0, most)}</bdi>${
      note && html`<span class="quiet"> (${note})</span>`
    }</pre>`;
  }, [value, contentType, form]);
}

function hexOf(bytes: string): string {
  return Array.from(bytes, (byte) => byte.charCodeAt(0).toString(16).padStart(2, "0")).join(" ");
}

/** Indents JSON, and changes only its white space. `JSON.stringify` would round long numbers, and drop fields of the same name. */
function indented(json: string): string {
  try {
    JSON.parse(json);
  } catch {
    return json;
  }
  let depth = 0;
  const line = (change: number) => {
    depth += change;
    return `\n${"  ".repeat(Math.min(depth, INDENTS_MAX))}`;
  };
  return json.replace(/"(?:[^"\\]|\\.)*"|\{\s*\}|\[\s*\]|[{}[\],:]|\s+/g, (token) => {
    if (token === "{" || token === "[") return token + line(1);
    if (token === "}" || token === "]") return line(-1) + token;
    if (token === ",") return token + line(0);
    return token === ":" ? ": " : token.trim();
  });
}
