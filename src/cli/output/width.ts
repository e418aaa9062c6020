/**
 * How much room text takes on the screen, and how tables and sentences are made to fit the terminal. A pipe gets each
 * row and each sentence in one line.
 */
import { createRequire } from "node:module";
import { stripVTControlCharacters } from "node:util";
import type stringWidth from "string-width";
import { invocation, type OutputStream } from "../invocation.js";

/** The assumed width of a terminal that does not report one. */
const COLUMNS = 80;

/** The space between two columns of a table. */
export const GAP = "  ";

/** How many columns a line has. A pipe has no end of the line. */
export function columnsOf({ isTTY, columns }: OutputStream): number {
  return isTTY ? columns || COLUMNS : Number.POSITIVE_INFINITY;
}

/** A long sentence, in lines that fit the terminal. A pipe gets one line. */
export function wrapped(text: string, stream: OutputStream = invocation().stdout): string {
  const columns = columnsOf(stream);
  const lines = [""];
  for (const word of text.split(" ")) {
    const last = lines.at(-1) as string;
    if (last === "") lines[lines.length - 1] = word;
    else if (last.length + 1 + word.length <= columns) lines[lines.length - 1] = `${last} ${word}`;
    else lines.push(word);
  }
  return lines.join("\n");
}

type Rows = readonly (readonly string[])[];

const LAST_COLUMN_MIN = 20;

/** The rows of a table with the cells of the last column cut, with `…`, so that they fit the terminal. */
export function withLastCut(rows: Rows): Rows {
  const others = widthsOf(rows.map((row) => row.slice(0, -1)));
  const left = others.reduce((room, each) => room - each - GAP.length, columnsOf(invocation().stdout));
  return rows.map((row) => [...row.slice(0, -1), cut(row.at(-1) ?? "", Math.max(LAST_COLUMN_MIN, left))]);
}

/** The width of each column. */
export function widthsOf(rows: Rows): readonly number[] {
  const widths: number[] = [];
  for (const row of rows) {
    for (const [column, cell] of row.entries()) widths[column] = Math.max(widths[column] ?? 0, width(cell));
  }
  return widths;
}

/**
 * The columns that stand side by side. On a terminal that is too narrow for a table there are several such blocks, each
 * with the column `name`, which names the rows.
 */
export function blocksOf(
  widths: readonly number[],
  name: number,
  room: number = columnsOf(invocation().stdout),
): readonly (readonly number[])[] {
  const first: number[] = [];
  const blocks = [first];
  let block = first;
  let used = 0;
  for (const [column, columnWidth] of widths.entries()) {
    if (block.length > 0 && used + columnWidth > room) {
      const nameWidth = (widths[name] ?? 0) + GAP.length;
      const isNamed = column !== name && nameWidth + columnWidth <= room;
      block = isNamed ? [name] : [];
      used = isNamed ? nameWidth : 0;
      blocks.push(block);
    }
    block.push(column);
    used += columnWidth + GAP.length;
  }
  return blocks;
}

const ASCII = /^[ -~]*$/;

/** The library takes a long time to load, and most commands print only ASCII. */
let widthOfUnicode: typeof stringWidth | undefined;

/** The columns that a text takes on the screen, without its colour codes. */
export function width(text: string): number {
  const plain = stripVTControlCharacters(text);
  if (ASCII.test(plain)) return plain.length;
  widthOfUnicode ??= createRequire(import.meta.url)("string-width").default as typeof stringWidth;
  return widthOfUnicode(plain);
}

/** Cuts between two characters as a reader sees them, never inside an emoji, and ends the text with `…`. */
export function cut(value: string, columnsMax: number): string {
  if (2 * value.length <= columnsMax) return value;
  let kept = "";
  let columns = 0;
  for (const { segment } of new Intl.Segmenter().segment(value)) {
    const segmentWidth = width(segment);
    if (columns + segmentWidth > columnsMax) return `${shortened(kept, columns, columnsMax)}…`;
    kept += segment;
    columns += segmentWidth;
  }
  return value;
}

/** Drops the last character if that is needed to leave a column for the `…`. */
function shortened(kept: string, columns: number, columnsMax: number): string {
  if (columns < columnsMax) return kept;
  const last = [...new Intl.Segmenter().segment(kept)].at(-1)?.segment ?? "";
  return kept.slice(0, kept.length - last.length);
}
