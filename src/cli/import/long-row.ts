/**
 * Finds the end of a long row of CSV without parsing it. It follows quotes and escapes, so that the lines inside an
 * oversized cell do not pass for rows.
 */
import { type Dialect, isDump } from "./dialects.js";
import { RECORD_BYTES_MAX, RecordBytes } from "./record-size.js";

type Position = "before-row" | "before-cell" | "in-cell" | "in-quotes" | "behind-quote" | "behind-return" | "ended";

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
  private position: Position = "before-row";
  private previous = 0;
  private isEscaped = false;
  private hasTextBehindQuote = false;

  constructor(
    delimiter: string,
    private readonly dialect: Dialect | undefined,
  ) {
    this.delimiter = delimiter.charCodeAt(0);
  }

  get hasEnded(): boolean {
    return this.position === "ended";
  }

  /** The number of line breaks inside the row. */
  get breaksInside(): number {
    const endsWithBreak = this.previous === NEWLINE || this.isBreakingReturn(this.previous);
    return this.breaks - this.breaksBefore - (endsWithBreak ? 1 : 0);
  }

  /** Takes the bytes of a chunk that belong to the row, and returns the others. */
  read(chunk: Buffer): Buffer {
    let at = 0;
    while (at < chunk.length && !this.hasEnded) {
      if (this.position === "behind-return" && chunk[at] !== NEWLINE) this.position = "ended";
      else this.see(chunk[at++] as number);
    }
    this.bytes.add(chunk.subarray(0, at));
    return chunk.subarray(at);
  }

  /** The text to parse, or undefined if it is too long. Lines that a stray quote has joined may still be good rows. */
  text(bytesMax: number): Buffer | undefined {
    const hasStrayQuote = this.hasTextBehindQuote || this.position === "in-quotes";
    const mayBeManyRows = hasStrayQuote && this.breaksInside > 0;
    return this.bytes.length <= bytesMax || mayBeManyRows ? this.bytes.take() : undefined;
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
