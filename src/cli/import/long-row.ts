/**
 * Finds the end of a long row of CSV without parsing it. It follows quotes and escapes, so that the lines inside an
 * oversized cell do not pass for rows.
 */
import { grouped } from "../output/terminal.js";
import { type Dialect, isDump } from "./dialects.js";
import { RECORD_BYTES_MAX, RecordBytes, tooLong } from "./record-size.js";

type Position = "before-row" | "before-cell" | "in-cell" | "in-quotes" | "behind-quote" | "behind-return" | "ended";

/** Each cell costs the parser microseconds, however short it is. A spreadsheet has at most 16,384 columns. */
const CELLS_MAX = 200_000;
const NEWLINE = 10;
const RETURN = 13;
const SPACE = 32;
const QUOTE = 34;
const BACKSLASH = 92;

export class LongRow {
  /** How many lines have ended, and how many of them were empty lines before the row. */
  breaks = 0;
  breaksBefore = 0;
  private readonly bytes = new RecordBytes(RECORD_BYTES_MAX);
  private readonly delimiter: number;
  /** Has a 1 for each byte that may mean more than text. */
  private readonly signs = new Uint8Array(256);
  private position: Position = "before-row";
  private previous = 0;
  private cells = 1;
  private isEscaped = false;
  private hasTextBehindQuote = false;

  constructor(
    delimiter: string,
    private readonly dialect: Dialect | undefined,
  ) {
    this.delimiter = delimiter.charCodeAt(0);
    for (const sign of [NEWLINE, RETURN, BACKSLASH, this.delimiter]) this.signs[sign] = 1;
    if (dialect?.hasQuotes !== false) this.signs[QUOTE] = 1;
  }

  get hasEnded(): boolean {
    return this.position === "ended";
  }

  /** The number of line breaks inside the row. */
  private get breaksInside(): number {
    const endsWithBreak = this.previous === NEWLINE || this.isBreakingReturn(this.previous);
    return this.breaks - this.breaksBefore - (endsWithBreak ? 1 : 0);
  }

  /** Takes the bytes of a chunk that belong to the row, and returns the others. */
  read(chunk: Buffer): Buffer {
    let at = 0;
    while (at < chunk.length && !this.hasEnded) {
      if (this.position === "behind-return" && chunk[at] !== NEWLINE) this.position = "ended";
      else {
        at = this.nextToSee(chunk, at);
        this.see(chunk[at++] as number);
      }
    }
    this.bytes.add(chunk.subarray(0, at));
    return chunk.subarray(at);
  }

  /** The text to parse, or why it is too much. Lines that a stray quote has joined may still be good rows. */
  textOrTrouble(bytesMax: number, line: number): Buffer | string {
    const { breaksInside } = this;
    const hasStrayQuote = this.hasTextBehindQuote || this.position === "in-quotes";
    const mayBeManyRows = hasStrayQuote && breaksInside > 0;
    const text = this.bytes.length <= bytesMax || mayBeManyRows ? this.bytes.take() : undefined;
    if (text !== undefined) return this.cells <= CELLS_MAX ? text : `more than ${grouped(CELLS_MAX)} fields in one row`;

    const extent = `quotes or escapes make one row of all lines up to ${line + breaksInside}`;
    return tooLong(bytesMax, breaksInside > 0 ? extent : undefined);
  }

  /** Within a cell, only the last of several ordinary bytes needs to be seen. */
  private nextToSee(chunk: Buffer, start: number): number {
    if (this.isEscaped || (this.position !== "in-cell" && this.position !== "in-quotes")) return start;
    const { signs } = this;
    let end = start;
    while (end < chunk.length && signs[chunk[end] as number] === 0) end++;
    return Math.max(start, end - 1);
  }

  private see(byte: number): void {
    const isBreak = byte === NEWLINE || this.isBreakingReturn(byte);
    if (isBreak && !(byte === NEWLINE && this.isBreakingReturn(this.previous))) this.breaks++;
    this.previous = byte;

    if (this.isEscaped) this.isEscaped = false;
    else if (isBreak && this.position === "before-row") this.breaksBefore = this.breaks;
    else {
      this.isEscaped = byte === BACKSLASH && this.dialect?.hasEscapes === true;
      const next = this.positionBehind(byte);
      if (this.position === "behind-quote" && next === "in-cell" && byte !== SPACE) this.hasTextBehindQuote = true;
      if (next === "before-cell" && byte === this.delimiter) this.cells++;
      this.position = next;
    }
  }

  private positionBehind(byte: number): Position {
    const { position, dialect } = this;
    if (position === "in-quotes") return byte === QUOTE ? "behind-quote" : "in-quotes";
    if (byte === NEWLINE) return "ended";
    if (this.isBreakingReturn(byte)) return "behind-return";
    if (byte === this.delimiter) return "before-cell";
    if (position === "in-cell") return "in-cell";
    if (byte === QUOTE && dialect?.hasQuotes !== false) return "in-quotes";
    return byte === SPACE && position !== "behind-quote" && !isDump(dialect) ? "before-cell" : "in-cell";
  }

  private isBreakingReturn(byte: number): boolean {
    return byte === RETURN && !this.dialect?.hasBareReturns;
  }
}
