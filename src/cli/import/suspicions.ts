/**
 * Signs that the rows of a CSV file mean something else than the import reads in them. Each gets a notice with any
 * option that settles it. Only escapes beside `--null '\N'` are certain enough for a refusal.
 */
import { usage } from "../exit.js";
import { withoutGuards } from "../export/formula-guard.js";
import { counted } from "../output/terminal.js";
import type { Row } from "./csv.js";
import { ESCAPED_NULL, isDump } from "./dialects.js";
import type { RecordOptions } from "./records.js";
import type { Table } from "./table.js";

type SignInDump = "return" | "allQuoted" | "spaced";
type Sign =
  SignInDump | "short" | "guard" | "escape" | "plainBackslash" | "quotedNull" | "bareNull" | "escapedNull" | "quote";

/** What databases write behind a backslash. */
const ESCAPES = /\\([\\"bfnrtv0\t\r\n,;|]|x[\da-f]{2}|$)/g;
const CQLSH_ESCAPES = /\\([\\nrt]|x[\da-f]{2})/g;
const TOTAL = /^\s*(grand total|totals?|sum):?\s*$/i;

export class Suspicions {
  /** The first line with each sign. */
  private readonly lines: Partial<Record<Sign, number>> = {};
  private shortRows = 0;
  private lastLine = 0;
  private lastFields: readonly string[] = [];

  constructor(
    private readonly file: string,
    private readonly table: Table,
    private readonly options: Pick<RecordOptions, "from" | "nulls">,
  ) {}

  /** Rows that the survey has shown come again, and count once. A row that is too long has no fields. */
  see({ line, fields, raw, trouble }: Row): void {
    if (line <= this.lastLine || fields.length === 0) return;
    this.lastLine = line;
    this.lastFields = fields;

    const { from } = this.options;
    const width = this.table.columns.findLastIndex((name) => name !== undefined) + 1;
    if (trouble === undefined && fields.length < width) {
      this.note("short");
      this.shortRows++;
    }
    if (from === "cqlsh") this.seeBackslashes(fields.join(), CQLSH_ESCAPES);
    if (isDump(this.table.dialect)) this.seeDumped(fields);
    if (from !== undefined) return;

    if (fields.some((field) => withoutGuards(field) !== field)) this.note("guard");
    this.seeWritten(raw.toString().split(this.table.delimiter));
  }

  /** Throws if the rows so far are those of a dump whose escapes would be stored. */
  refuseEscapes(): void {
    if (this.options.from !== undefined || !this.options.nulls?.includes(ESCAPED_NULL)) return;
    if (this.escapeLine === undefined) return;
    throw usage(
      `${this.file}:${this.escapeLine}: a file with \\N has other escapes too, which --null does not read; in its place give ${this.dumps}. ` +
        "If the backslashes are plain text, add --from database",
    );
  }

  notices(): string[] {
    const { short, guard, quotedNull, bareNull, escapedNull, quote } = this.lines;
    const escapes =
      this.options.from === "cqlsh"
        ? "a text still has escapes, because cqlsh on Python 3.10 or later may write them twice; --from cqlsh-doubled reads such a file"
        : `backslashes are stored as they are written; if they are the escapes of a dump, add ${this.dumps}`;
    const found: [line: number | undefined, text: string][] = [
      [short, `too few cells in ${counted(this.shortRows, "row")} from here on; the missing cells count as empty`],
      [guard, "a ' that guards against a formula is stored with its text; --from spreadsheet takes it off"],
      [this.escapeLine, escapes],
      [this.totalLine, "the last row looks like the total of a spreadsheet, but is read as a record like the others"],
      [this.lines.return, "the carriage return at the end of this row is stored with its last cell"],
      [this.lines.allQuoted, `the quotes around the cells are stored; --from ${this.options.from}-csv takes them off`],
      [this.lines.spaced, "the spaces behind the delimiters are stored with the cells"],
      [
        bareNull && quotedNull,
        "a cell is read alike with and without quotes, by which PostgreSQL tells a text from null; --from postgres-csv does so too",
      ],
      [escapedNull && quote, `the quotes around a cell are taken off; if they are part of its text, add ${this.dumps}`],
    ];
    return found.flatMap(([line, text]) => (line === undefined ? [] : `${this.file}:${line}: ${text}`));
  }

  /** One backslash that no database would write, as in C:\Users, shows that the others are no escapes either. */
  private get escapeLine(): number | undefined {
    return this.lines.plainBackslash === undefined ? this.lines.escape : undefined;
  }

  private get totalLine(): number | undefined {
    return !isDump(this.table.dialect) && TOTAL.test(this.lastFields[0] ?? "") ? this.lastLine : undefined;
  }

  private get dumps(): string {
    return this.table.delimiter === "\t" ? "--from postgres or --from mysql" : "--from mysql-csv or --from cqlsh";
  }

  /** The database would read these cells as we do, but an editor or another option may have made them so. */
  private seeDumped(fields: readonly string[]): void {
    const { dialect } = this.table;
    if (dialect?.hasBareReturns && fields.at(-1)?.endsWith("\r")) this.note("return");
    if (!dialect?.hasQuotes && fields.every((field) => /^".*"$/s.test(field))) this.note("allQuoted");
    if (fields.length > 1 && fields.slice(1).every((field) => field.startsWith(" "))) this.note("spaced");
  }

  /** Looks at cells with their quotes. A delimiter within quotes splits a cell here, which is enough for a hint. */
  private seeWritten(cells: readonly string[]): void {
    const { nulls = [""] } = this.options;
    for (const cell of cells) {
      if (cell.includes("\\") && /^[\s"]*\\N[\s"]*$/.test(cell)) this.note("escapedNull");
      else this.seeBackslashes(cell, ESCAPES);
      if (nulls.includes(cell)) this.note("bareNull");
      if (cell.length < 2 || !cell.startsWith('"') || !cell.endsWith('"')) continue;
      if (nulls.includes(cell.slice(1, -1))) this.note("quotedNull");
      if (this.table.delimiter === "\t") this.note("quote");
    }
  }

  private seeBackslashes(text: string, escapes: RegExp): void {
    if (text.includes("\\")) this.note(text.replace(escapes, "").includes("\\") ? "plainBackslash" : "escape");
  }

  private note(sign: Sign): void {
    this.lines[sign] ??= this.lastLine;
  }
}
