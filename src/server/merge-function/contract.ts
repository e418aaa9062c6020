/**
 * The contract of merge functions, which users write to make one value of siblings: their arguments, what they may
 * return, and how the returned value is stored.
 *
 *     export default (siblings) => [...new Set(siblings.flatMap(({ value }) => value))]
 */

import type { Content } from "../../core/crdt/lattice.js";
import { asBuffer, utf8 } from "../../util/bytes.js";
import { BYTES_TYPE, decodeValue, essenceOf, JSON_TYPE, jsonOfValue, TEXT_TYPE } from "../../util/json-value.js";
import { LongFractions, UncertainFraction } from "../../util/long-fractions.js";
import { spreadRefusal } from "../../util/spread.js";

/** One of several values of a key that were written concurrently. */
export interface Sibling {
  readonly contentType: string;
  /** The value: parsed for application/json, with a BigInt for an unsafe integer; a string for text/*; otherwise a Uint8Array. */
  readonly value: unknown;
}

export interface MergedKey {
  readonly bucket: string;
  readonly key: string;
}

/**
 * The default export of a bucket's `merge` file. It gets two or more siblings, in the same order at every node, and
 * returns the one value for all of them.
 *
 * It may return the value alone, which keeps the content type of the siblings if possible, or `{ contentType, value }`.
 * It must return the same for the same siblings, because it runs again at each read.
 */
export type MergeFunction = (siblings: readonly Sibling[], key: MergedKey) => unknown;

/** Stored values as arguments for the merge function. */
export function siblingsOf(contents: readonly Content[]): Sibling[] {
  return contents.map(({ contentType, value }) => ({ contentType, value: decodeValue(value, contentType) }));
}

/** Calls a merge function. Its numbers keep the digits that they have in the siblings. A text says why it has failed. */
export async function mergeWith(
  merge: MergeFunction,
  contents: readonly Content[],
  key: MergedKey,
): Promise<Content | string> {
  const siblings = siblingsOf(contents);
  const fractions = new LongFractions(true);
  for (const [index, { contentType, value }] of siblings.entries()) {
    const isParsed = essenceOf(contentType) === JSON_TYPE && !(value instanceof Uint8Array);
    if (isParsed) fractions.onRead(asBuffer((contents[index] as Content).value).toString("utf8"), value);
  }

  // The function may take siblings out of its list.
  const returned = await merge([...siblings], key);
  const refusal = spreadRefusal(isTyped(returned) ? returned.value : returned, siblings);
  return refusal ?? contentOf(returned, contents, (value, json) => fractions.restore(value, json));
}

/** Corrects the JSON of a value. */
type Restore = (value: unknown, json: string) => string;

/** The returned value as bytes with a content type, or a sentence that says why it is not valid. */
export function contentOf(
  returned: unknown,
  siblings: readonly Pick<Sibling, "contentType">[],
  restore: Restore = (_value, json) => json,
): Content | string {
  if (isTyped(returned)) return encoded(returned.value, returned.contentType, restore);
  const types = new Set(siblings.map(({ contentType }) => contentType));
  const [shared] = types.size === 1 ? types : [];
  return encoded(returned, shared !== undefined && canExpress(shared, returned) ? shared : typeFor(returned), restore);
}

function isTyped(returned: unknown): returned is Sibling {
  if (typeof returned !== "object" || returned === null) return false;
  const names = Object.keys(returned).sort();
  const isPair = names.length === 2 && names[0] === "contentType" && names[1] === "value";
  return isPair && typeof (returned as Sibling).contentType === "string";
}

function typeFor(value: unknown): string {
  if (value instanceof Uint8Array) return BYTES_TYPE;
  return typeof value === "string" ? TEXT_TYPE : JSON_TYPE;
}

/** Whether the value can be stored with this content type. */
function canExpress(contentType: string, value: unknown): boolean {
  if (value instanceof Uint8Array) return true;
  const essence = essenceOf(contentType);
  return essence === JSON_TYPE || (typeof value === "string" && essence.startsWith("text/"));
}

function encoded(value: unknown, contentType: string, restore: Restore): Content | string {
  if (!/^[\x20-\x7e]*$/.test(contentType)) {
    return `it returned the contentType ${JSON.stringify(contentType)}, which is not printable ASCII`;
  }
  if (value instanceof Uint8Array) return { contentType, value: new Uint8Array(value) };
  if (typeof value === "string" && essenceOf(contentType) !== JSON_TYPE) return { contentType, value: utf8(value) };
  try {
    const json = jsonOfValue(value);
    if (json === undefined) return `it returned ${typeof value}, which is no value`;
    return { contentType, value: utf8(restore(value, json)) };
  } catch (error) {
    if (error instanceof UncertainFraction) return error.message;
    return `it returned what JSON cannot say: ${(error as Error).message}`;
  }
}
