/**
 * Whether JSON is too deep or too dense to be parsed. The time and memory of `JSON.parse` follow the number of values:
 * megabytes of brackets take seconds, and a text of that size takes milliseconds. So one scan counts them first.
 */
import { asBuffer } from "./bytes.js";
import { endOfString } from "./json-members.js";

export interface JsonBounds {
  /** The deepest nesting of objects and lists. */
  readonly levels: number;
  /** The most entries of one object or list. */
  readonly entries: number;
  /** The most values in all. An object or a list is one, beside those in it. Names do not count. */
  readonly values: number;
  /** The entries of objects and lists below this level count for neither `entries` nor `values`. By default all count. */
  readonly countedLevels?: number;
}

/** JSON of at most this size is parsed within milliseconds whatever it holds, so it needs no scan. */
export const SMALL_JSON_BYTES: number = 64 * 1024;

const SPACE = 0x20;
const QUOTE = 0x22;
const COMMA = 0x2c;
const OPEN_LIST = 0x5b;
const CLOSE_LIST = 0x5d;
const OPEN_OBJECT = 0x7b;
const CLOSE_OBJECT = 0x7d;

/**
 * The first bound that the JSON exceeds, or undefined. Bytes that are not JSON are counted rightly up to their first
 * mistake, which is as far as a parser gets.
 */
export function exceededBound(json: Uint8Array, bounds: JsonBounds): "levels" | "entries" | "values" | undefined {
  const bytes = asBuffer(json);
  const { countedLevels = bounds.levels } = bounds;
  const outerEntries: number[] = [];
  let entries = 0;
  let values = 1;
  let isEntryNext = false;
  for (let at = 0; at < bytes.length; at++) {
    const byte = bytes[at] as number;
    if (byte <= SPACE) continue;
    if (byte === CLOSE_LIST || byte === CLOSE_OBJECT) entries = outerEntries.pop() ?? 0;
    else if (isEntryNext && outerEntries.length <= countedLevels) {
      if (++entries > bounds.entries) return "entries";
      if (++values > bounds.values) return "values";
    }

    isEntryNext = byte === COMMA;
    if (byte === QUOTE) at = endOfString(bytes, at);
    else if (byte === OPEN_LIST || byte === OPEN_OBJECT) {
      if (outerEntries.push(entries) > bounds.levels) return "levels";
      entries = 0;
      isEntryNext = true;
    }
  }
  return undefined;
}
