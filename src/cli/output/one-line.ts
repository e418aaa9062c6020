/**
 * How keys, sort keys and values are written in one line, and read back.
 *
 *     ada         ada             most texts are written as they are
 *     two⏎lines   "two\nlines"    as a JSON string, if they would break their line or column
 *     "ada"       "\"ada\""       and if they would be read as such a string
 *     --json      "\u002d-json"   a key that a command would take for an option
 *
 * Each such JSON string has a backslash. So a text that begins with a quote, but has no backslash, is the text itself.
 */
import { tryParseJson } from "../../util/exact-json.js";

const LINE_BREAKING = /[\p{Cc}\u2028\u2029]/u;

/** Text as it is, or as a JSON string if it would break its line or column. For people: it is not read back. */
export function inOneLine(text: string): string {
  return LINE_BREAKING.test(text) ? jsonLine(text) : text;
}

/**
 * A value in one line. Bytes that are not text are written as `base64:AQ==`, and concurrent values as `(2 siblings)`,
 * so a text that looks like these becomes a JSON string too: two values are never written alike.
 */
export function valueLine(text: string): string {
  if (/^base64:|^\(\d+ siblings\)$/.test(text)) return firstQuoted(text);
  return isQuoted(text) ? jsonLine(text) : inOneLine(text);
}

/** A value that is not text, in one line. */
export function bytesLine(value: Buffer): string {
  return `base64:${value.toString("base64")}`;
}

/** JSON in one line. JSON.stringify leaves some control characters as they are, which terminals obey. */
export function jsonLine(value: unknown): string {
  return inJsonLine(JSON.stringify(value));
}

/** Escapes control characters as `jsonLine` does, in a JSON text that has no white space between its tokens. */
export function inJsonLine(json: string): string {
  return json.replace(new RegExp(LINE_BREAKING, "gu"), byNumber);
}

/** Escapes the control characters that a terminal would obey, and keeps tabs and line breaks. */
export function visible(text: string): string {
  return text.replace(/\r(?!\n)|(?![\t\n\r])\p{Cc}/gu, byNumber);
}

/** A sort key in one line, which `textOfLine` reads back. */
export function sortLine(sort: string): string {
  return sort.startsWith('"') ? jsonLine(sort) : inOneLine(sort);
}

/** A key in one line, which `textOfLine` reads back and no command takes for an option. */
export function keyLine(key: string): string {
  return OPTION.test(key) ? firstQuoted(key) : sortLine(key);
}

/** A key for `xargs -0`, which takes tabs and line breaks as they are. */
export function keyBeforeZero(key: string): string {
  if (OPTION.test(key)) return firstQuoted(key);
  return isQuoted(key) || key.includes("\0") ? jsonLine(key) : key;
}

/** The text of a line on stdin. A line that is no JSON string is the text itself: any program may have written it. */
export function textOfLine(line: string): string {
  if (!line.startsWith('"')) return line;
  return (tryParseJson(line) as string | undefined) ?? line;
}

/** The text of an argument. `"ada"` keeps its quotes: the shell has already removed those that the user typed. */
export function textOfWord(word: string): string {
  return isQuoted(word) ? textOfLine(word) : word;
}

/** An argument that `textOfWord` reads as this text. */
export function wordFor(text: string): string {
  return isQuoted(text) || text.includes("\0") ? jsonLine(text) : text;
}

function isQuoted(text: string): boolean {
  return text.startsWith('"') && text.includes("\\");
}

function byNumber(character: string): string {
  return `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`;
}

/** What a command reads as an option, or as stdin. */
const OPTION = /^-(h?|-([a-z][a-z-]*(=.*)?)?)$/is;

/** The text as a JSON string whose first character is escaped, so that it has a backslash. */
function firstQuoted(text: string): string {
  return `"${byNumber(text)}${jsonLine(text.slice(1)).slice(1)}`;
}

/**
 * A command takes `-x7` for an option. As a KEY it is written as a JSON string, so that a loop over the output of
 * `murmur keys` needs no `--`. `isOption`: it is a mistake before the real KEY, such as `-n` in `delete users -n ada`.
 */
export function dashedKey(word: string, isOption: boolean): string {
  if (!word.startsWith("-") || OPTION.test(word)) return word;
  return isOption && /^-[a-z-]+$/i.test(word) ? word : firstQuoted(word);
}
