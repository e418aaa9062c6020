/**
 * Recognizes the spread of bytes or text. A function that takes them for a document returns `{ ...old, seen: true }`,
 * which has a field for each byte or character, and nothing of the document.
 */
import { asBuffer } from "./bytes.js";

/** A value as its function got it, and the content type that has decided its form. */
export interface ReadValue {
  readonly value: unknown;
  readonly contentType: string | undefined;
}

/** Whether `next` has each byte or character of `former` as a field, or as an element if `former` spells a list. */
export function isSpreadOf(next: unknown, former: unknown): boolean {
  if (typeof next !== "object" || next === null || !(0 in next) || ArrayBuffer.isView(next)) return false;
  if (typeof former !== "string" && !(former instanceof Uint8Array)) return false;
  if (!Array.isArray(next)) return former.length > 0 && hasAllFrom(0, next, former);

  // A character takes at most two places of a string.
  if (next.length <= former.length / 2) return false;
  // A list of just the bytes or characters may be meant, and so may a longer one that is not made from JSON.
  const text = typeof former === "string" ? former : asBuffer(former).toString("latin1");
  if (!text.trimStart().startsWith("[") || !text.trimEnd().endsWith("]")) return false;
  const elements = [...former];
  const added = next.length - elements.length;
  return added > 0 && (hasAllFrom(0, next, elements) || hasAllFrom(added, next, elements));
}

function hasAllFrom(start: number, next: object, elements: ArrayLike<unknown>): boolean {
  for (let index = 0; index < elements.length; index++) {
    if ((next as ArrayLike<unknown>)[start + index] !== elements[index]) return false;
  }
  return true;
}

/** Why `next` must not be stored, and the remedy. Undefined if it is the spread of none of the values. */
export function spreadRefusal(next: unknown, reads: Iterable<ReadValue>): string | undefined {
  for (const { value, contentType } of reads) {
    if (!isSpreadOf(next, value)) continue;
    const [form, part, text] =
      typeof value === "string" ? ["text", "character", "value"] : ["bytes", "byte", "new TextDecoder().decode(value)"];
    return (
      `a value with the content type ${contentType} was read as ${form}, and the function has spread it into one field for each ${part}; ` +
      `if it is JSON, use JSON.parse(${text}), or store it as valid application/json`
    );
  }
  return undefined;
}
