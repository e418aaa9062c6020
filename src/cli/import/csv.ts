/**
 * Reads CSV as spreadsheets write it. The library csv-parse splits the text into fields. This file adds two things: it
 * continues after a broken quote, and it knows the line of each row, for messages.
 *
 * The text is parsed in windows of some hundred kilobytes. The last row of a window may continue in the next one, so it
 * is parsed again there. A row that fills a window is measured first. Then it gets a window that is large enough, or
 * is rejected as too long.
 */
import { isUtf8 } from "node:buffer";
import { type CsvError, type Options, parse } from "csv-parse/sync";
import { parserInput } from "./dialect-cells.js";
import { type Dialect, isDump } from "./dialects.js";
import { LongRow } from "./long-row.js";
import { RECORD_BYTES_MAX } from "./record-size.js";
import type { Chunks } from "./source.js";

export interface CsvFormat {
  readonly delimiter: string;
  /** The file is written as `id, name, city`: the spaces are no part of the values. */
  readonly isSpaced?: boolean;
  readonly dialect?: Dialect | undefined;
}

export interface Row {
  /** The line in which the row begins, counted from 1. */
  readonly line: number;
  readonly fields: readonly string[];
  /** The fields, but null where the dialect has written null. Such a field is empty. */
  readonly cells: readonly (string | null)[];
  /** The bytes of the row in the file, without the line end. */
  readonly raw: Buffer;
  /** Why the fields of the row cannot be used. */
  readonly trouble?: string | undefined;
}

interface ParsedRow {
  readonly fields: Row["cells"];
  /** Where the next row begins. */
  readonly end: number;
}

const WINDOW_BYTES = 131_072;
const NEWLINE = 10;
const RETURN = 13;

/** Yields the rows that are not empty. */
export async function* csvRows(
  chunks: Chunks,
  format: CsvFormat,
  width: number,
  bytesMax?: number,
): AsyncGenerator<Row> {
  const reader = new CsvReader(format, width, bytesMax);
  for await (const chunk of chunks) yield* reader.take(chunk, false);
  yield* reader.take(Buffer.alloc(0), true);
}

/** The first rows of a text. The last one may be cut. */
export function firstRows(text: Buffer, format: CsvFormat, count: number): Row[] {
  const rows: Row[] = [];
  for (const row of new CsvReader(format).take(text, true)) {
    rows.push(row);
    if (rows.length === count) break;
  }
  return rows;
}

class CsvReader {
  private rest: Buffer = Buffer.alloc(0);
  private line = 1;
  private windowBytes = WINDOW_BYTES;
  /** Up to this line, text of a broken row may look like rows: only rows with all columns count. */
  private doubtfulUntil = 0;
  private longRow: LongRow | undefined;

  constructor(
    private readonly format: CsvFormat,
    /** The number of columns, once it is known. */
    private readonly width?: number,
    private readonly bytesMax = RECORD_BYTES_MAX,
  ) {}

  *take(chunk: Buffer, isEnd: boolean): Generator<Row> {
    this.rest = this.rest.length === 0 ? chunk : Buffer.concat([this.rest, chunk]);
    while (this.longRow !== undefined || this.rest.length >= (isEnd ? 1 : this.windowBytes)) {
      if (this.longRow === undefined) yield* this.readWindow(isEnd);
      else {
        this.rest = this.longRow.read(this.rest);
        if (!this.longRow.hasEnded && !isEnd) return;
        yield* this.endLongRow(this.longRow);
      }
    }
  }

  private *readWindow(isEnd: boolean): Generator<Row> {
    const window = this.rest.subarray(0, this.windowBytes);
    const isLast = isEnd && window.length === this.rest.length;
    const windowLine = this.line;
    const { rows, error } = this.parse(window, {});
    if (error === undefined && !isLast) rows.pop();
    let start = 0;
    for (const row of rows) {
      yield* this.rowOf(window.subarray(start, row.end), row.fields);
      start = row.end;
    }
    if (error !== undefined) {
      const errorLine = windowLine + Number(error.lines) - 1;
      const next = this.pastBroken(window.subarray(start), error, errorLine, isLast);
      if (next !== undefined) {
        yield* next.rows;
        start += next.bytes;
      }
    }

    this.rest = this.rest.subarray(start);
    if (start > 0) this.windowBytes = WINDOW_BYTES;
    else if (isLast) this.rest = Buffer.alloc(0);
    else this.longRow = new LongRow(this.format.delimiter, this.format.dialect);
  }

  private *endLongRow(row: LongRow): Generator<Row> {
    this.longRow = undefined;
    const line = this.line + row.breaksBefore;
    const found = row.textOrTrouble(this.bytesMax, line);
    if (typeof found === "string") {
      this.line += row.breaks;
      yield { line, fields: [], cells: [], raw: Buffer.alloc(0), trouble: found };
    } else {
      this.rest = Buffer.concat([found, this.rest]);
      this.windowBytes = Math.max(2 * this.windowBytes, found.length + WINDOW_BYTES);
    }
  }

  /**
   * Reads a row with wrong quotes by looser rules, or returns an error in its place. Returns undefined if more text is
   * needed.
   */
  private pastBroken(
    window: Buffer,
    error: CsvError,
    errorLine: number,
    isLast: boolean,
  ): { readonly rows: Iterable<Row>; readonly bytes: number } | undefined {
    const isOpen = error.code === "CSV_QUOTE_NOT_CLOSED";
    if (isOpen && !isLast && window.length < RECORD_BYTES_MAX) return undefined;
    // Two common mistakes: a space beside a quote, as in `1, "Doe, Jane"`, and a quote inside a text, as in `5" pipe`.
    const attempts: Options[] = [{ ltrim: true, rtrim: true }];
    if (error.code === OPENING_QUOTE) attempts.push({ relax_quotes: true });
    for (const options of isOpen || isDump(this.format.dialect) ? [] : attempts) {
      const [row] = this.parse(window, { ...options, to: 1 }).rows;
      if (row === undefined || (this.width !== undefined && row.fields.length !== this.width)) continue;
      if (row.end === window.length && !isLast) return undefined;
      return { rows: this.rowOf(window.subarray(0, row.end), row.fields), bytes: row.end };
    }
    const bytes = endOfLine(window);
    if (bytes === window.length && !isLast && window.length < RECORD_BYTES_MAX) return undefined;
    this.doubtfulUntil = Math.max(this.doubtfulUntil, errorLine);
    const trouble = isOpen ? "a quote is left open" : "a quote is left open, or stands inside a field";
    return { rows: [...this.rowOf(window.subarray(0, bytes), [trouble], trouble)], bytes };
  }

  private *rowOf(bytes: Buffer, cells: Row["cells"], trouble?: string): Generator<Row> {
    const [start, end] = trimmedLines(bytes);
    const line = this.line + breaksIn(bytes.subarray(0, start));
    const { dialect } = this.format;
    this.line += breaksIn(bytes, dialect?.hasBareReturns);

    const fields = cells.map((cell) => cell ?? "");
    const raw = bytes.subarray(start, end);
    const isBlank = fields.every((field) => field.trim() === "");
    // A row of nulls in a dump is a record, and so are spaces that an export has put in quotes.
    if (isBlank && (isDump(dialect) ? raw.length === 0 : dialect === undefined || !/"\s/.test(raw.toString()))) return;
    yield { line, fields, cells, raw, trouble: trouble ?? this.troubleOf(raw, fields, line) };
  }

  private troubleOf(raw: Buffer, fields: readonly string[], line: number): string | undefined {
    if (!isUtf8(raw)) return "not UTF-8; --encoding names the encoding of the file";
    if (line > this.doubtfulUntil || this.width === undefined || fields.length === this.width) return undefined;
    return `expected ${this.width} fields, found ${fields.length}, after a quote that is left open`;
  }

  private parse(text: Buffer, options: Options): { readonly rows: ParsedRow[]; readonly error?: CsvError } {
    const rows: ParsedRow[] = [];
    const { delimiter, isSpaced = false, dialect } = this.format;
    const [input, ofDialect] = dialect === undefined ? [text, {}] : parserInput(text, delimiter, dialect);
    try {
      parse(input, {
        delimiter,
        record_delimiter: ["\r\n", "\n", "\r"],
        relax_column_count: true,
        skip_empty_lines: true,
        ltrim: isSpaced,
        ...ofDialect,
        ...options,
        on_record: (fields: string[], { bytes }) => {
          rows.push({ fields, end: bytes });
          return null;
        },
      });
      return { rows };
    } catch (error) {
      return { rows, error: error as CsvError };
    }
  }
}

const OPENING_QUOTE = "INVALID_OPENING_QUOTE";

function endOfLine(bytes: Buffer): number {
  const end = bytes.findIndex((byte) => byte === NEWLINE || byte === RETURN);
  if (end < 0) return bytes.length;
  return bytes[end] === RETURN && bytes[end + 1] === NEWLINE ? end + 2 : end + 1;
}

/** How many lines end in these bytes. */
function breaksIn(bytes: Buffer, hasBareReturns = false): number {
  let count = 0;
  for (let at = 0; at < bytes.length; at++) {
    if (bytes[at] === NEWLINE || (bytes[at] === RETURN && bytes[at + 1] !== NEWLINE && !hasBareReturns)) count++;
  }
  return count;
}

/** The start and the end of the text, without the line breaks around it. */
function trimmedLines(bytes: Buffer): readonly [start: number, end: number] {
  const isBreak = (byte: number | undefined) => byte === NEWLINE || byte === RETURN;
  let start = 0;
  let end = bytes.length;
  while (start < end && isBreak(bytes[start])) start++;
  while (end > start && isBreak(bytes[end - 1])) end--;
  return [start, end];
}
