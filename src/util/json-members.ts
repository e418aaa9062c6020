/**
 * Some members of a large JSON object, without the cost of decoding and parsing the others.
 */
import { asBuffer } from "./bytes.js";
import { tryParseJson } from "./exact-json.js";

/** Below this length, `JSON.parse` of the whole object is as fast as a search. */
const SEARCHED_BYTES_MIN = 1024;
/** The native search is far faster than a loop, but a call of it costs as much as a loop over so many bytes. */
const LOOPED_BYTES = 64;
const QUOTE = 0x22;
const COMMA = 0x2c;
const BACKSLASH = 0x5c;
const [OPEN_LIST, CLOSE_LIST, OPEN_OBJECT, CLOSE_OBJECT] = [0x5b, 0x5d, 0x7b, 0x7d];

/**
 * Parses at least the members with these names, of an object as `JSON.stringify` writes it. Other bytes give a wrong
 * result or undefined, but no exception.
 */
export function parseMembers(json: Uint8Array, names: readonly string[]): unknown {
  const bytes = asBuffer(json);
  if (bytes.length < SEARCHED_BYTES_MIN) return tryParseJson(bytes.toString());
  const wanted = new Set(names.map((name) => JSON.stringify(name)));
  const members: string[] = [];
  for (let start = 1; start < bytes.length && members.length < wanted.size;) {
    const colon = endOfString(bytes, start) + 1;
    const end = endOfValue(bytes, colon);
    if (wanted.has(bytes.toString("utf8", start, colon))) members.push(bytes.toString("utf8", start, end));
    start = end + 1;
  }
  return tryParseJson(`{${members.join(",")}}`);
}

/** The place of the comma or the bracket that follows a value. */
function endOfValue(bytes: Buffer, start: number): number {
  let at = start;
  for (let depth = 0; at < bytes.length; at++) {
    const byte = bytes[at];
    if (byte === QUOTE) at = endOfString(bytes, at);
    else if (byte === OPEN_OBJECT || byte === OPEN_LIST) depth++;
    else if (byte === CLOSE_OBJECT || byte === CLOSE_LIST ? depth-- === 0 : byte === COMMA && depth === 0) break;
  }
  return at;
}

/** The place of the quote that closes the string which begins at `start`. */
export function endOfString(bytes: Buffer, start: number): number {
  let at = start + 1;
  while (at < bytes.length) {
    for (const end = at + LOOPED_BYTES; at < end; at += bytes[at] === BACKSLASH ? 2 : 1) {
      if (bytes[at] === QUOTE) return at;
    }
    const from = at;
    at = bytes.indexOf(QUOTE, from);
    if (at < 0) break;
    // The loop decides whether the backslashes before this quote escape it.
    while (at > from && bytes[at - 1] === BACKSLASH) at--;
  }
  return bytes.length;
}
