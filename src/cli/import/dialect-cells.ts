/**
 * Lets csv-parse read the cells of a dialect.
 *
 * The library knows escapes only inside quotes, but databases write them everywhere. So each escaped quote, delimiter
 * and line break is hidden from it behind a byte that UTF-8 never has. All rows keep their lengths.
 */
import type { Options } from "csv-parse/sync";
import { type Dialect, replaceEach } from "./dialects.js";

const BACKSLASH = 0x5c;
const FIRST_MASK = 0xf8;
const MASKS = /[\xf8-\xfb]/g;

/** The text and the options with which csv-parse returns each cell as the text that it stands for, or as null. */
export function parserInput(text: Buffer, delimiter: string, dialect: Dialect): [Buffer, Options] {
  const signs = `"\r\n${delimiter}`;
  const options: Options = {
    quote: dialect.hasQuotes,
    encoding: dialect.hasEscapes ? "latin1" : "utf8",
    ...(dialect.hasBareReturns ? { record_delimiter: "\n" } : {}),
    cast(field, { quoting }) {
      const cell = dialect.hasEscapes ? unmasked(field, signs) : field;
      return !quoting && dialect.nulls.includes(cell) ? null : dialect.textOf(cell);
    },
  };
  return [dialect.hasEscapes ? masked(text, signs) : text, options];
}

function masked(text: Buffer, signs: string): Buffer {
  const copy = Buffer.from(text);
  for (let at = copy.indexOf(BACKSLASH); at >= 0; at = copy.indexOf(BACKSLASH, at + 2)) {
    const sign = signs.indexOf(String.fromCharCode(copy[at + 1] ?? 0));
    if (sign >= 0) copy[at + 1] = FIRST_MASK + sign;
  }
  return copy;
}

function unmasked(field: string, signs: string): string {
  if (!/[\x80-\xff]/.test(field)) return field;
  const bytes = replaceEach(field, MASKS, ([mask]) => signs.charAt(mask.charCodeAt(0) - FIRST_MASK));
  return Buffer.from(bytes, "latin1").toString();
}
