/**
 * Detects the delimiter and the header row of a CSV file. Above the header there may be titles, blank lines and
 * `sep=;`.
 *
 * The header is the row with the names that the command needs, such as that of the key. If a file is unclear, it is
 * refused, and the message names the option that makes it clear.
 */
import { tryParseJson } from "../../util/exact-json.js";
import { nearestName } from "../../util/text.js";
import { usage } from "../exit.js";
import { isExportHeader } from "../export/exported.js";
import { shown } from "../output/terminal.js";
import { quotedCell } from "./column-types.js";
import { type CsvFormat, firstRows, type Row } from "./csv.js";
import { type Dialect, ESCAPED_NULL, isDump } from "./dialects.js";
import type { Source } from "./source.js";

export interface TableOptions {
  /** Columns that must be there: those of the key, the sort key and the value. */
  readonly needed: readonly string[];
  /** `--columns`: names in place of those of the header row. */
  readonly columns?: readonly string[] | undefined;
  /** The line of the header row as `--header-line` gives it, or 0 if there is none. */
  readonly headerLine?: number | undefined;
  readonly dialect?: Dialect | undefined;
}

export interface Table extends CsvFormat {
  /** The line of the header row, or 0 if there is none. */
  readonly headerLine: number;
  /** The name of each column; undefined if it has none. */
  readonly columns: readonly (string | undefined)[];
  readonly isExport: boolean;
  /** What was guessed, and may be wrong. */
  readonly notices: readonly string[];
}

const DELIMITERS: Readonly<Record<string, string>> = { ",": "commas", ";": "semicolons", "\t": "tabs", "|": "bars" };
const ROWS_MAX = 50;
/** MySQL cuts the name of a column at 256 characters. */
const EXPRESSION_LINES_MAX = 256;

export function delimiterName(delimiter: string): string {
  return DELIMITERS[delimiter] ?? JSON.stringify(delimiter);
}

export function tableOf(source: Source, options: TableOptions): Table {
  const { dialect } = options;
  return dialect !== undefined && isDump(dialect) ? dumpTable(source, dialect, options) : editedTable(source, options);
}

/** The beginning of an object or a list of objects, in the quotes and with the escapes of any dialect. */
const JSON_START = /^"?(\s|\\n|\[)*\{(\s|\\n)*\\?["}]/;

/** The table of a dump whose only column has a JSON object in each row, or undefined if the file is no such dump. */
export function jsonColumnOf({ head }: Source, options: TableOptions): Table | undefined {
  const { dialect, needed, columns, headerLine } = options;
  if (dialect === undefined || !isDump(dialect) || columns !== undefined) return undefined;
  const format = { delimiter: dialect.delimiter, dialect };
  const table = { ...format, columns: ["json"], isExport: false, notices: [] };
  const rows = firstRows(head, format, EXPRESSION_LINES_MAX).filter(({ cells }) => cells.some((cell) => cell !== null));
  const isKeyColumn = needed.includes(rows[0]?.fields[0]?.trim() ?? "");
  if (isKeyColumn) return undefined;
  const expressionEnd = lastLineOfExpression(rows);
  if (expressionEnd !== undefined) return { ...table, headerLine: Math.max(headerLine ?? 0, expressionEnd) };

  const [first, second] = rows;
  if (first?.fields.length !== 1) return undefined;
  const name = (first.fields[0] as string).trim();
  const hasOtherDelimiter = /^[^({["]*[,;\t|]/.test(name);
  if (hasOtherDelimiter) return undefined;

  // A header names the column or repeats its expression, such as row_to_json.
  const isName = first.trouble === undefined && /^[^[{]/.test(name) && tryParseJson(name) === undefined;
  if (!JSON_START.test(String((isName ? second : first)?.raw ?? ""))) return undefined;
  return { ...table, headerLine: headerLine ?? (isName ? first.line : 0) };
}

/**
 * MySQL's client repeats an expression such as `JSON_OBJECT(…)` as the header, with the line breaks and tabs that were
 * typed. It cuts a long one, so its brackets may stay open until the first row of JSON.
 */
function lastLineOfExpression(rows: readonly Row[]): number | undefined {
  const firstJson = rows.findIndex(({ raw, fields }) => fields.length === 1 && JSON_START.test(raw.toString()));
  const lines = rows.slice(0, Math.max(0, firstJson)).map(({ raw }) => raw.toString());
  if (!/^json_\w+\s*\(/i.test(lines.join("\n"))) return undefined;

  const closing = lines.findIndex((_, at) => isClosedCall(lines.slice(0, at + 1).join("\n")));
  return rows[closing < 0 ? firstJson - 1 : closing]?.line;
}

function isClosedCall(expression: string): boolean {
  const code = expression.replace(/'[^']*'|"[^"]*"|`[^`]*`/g, "");
  return code.includes("(") && code.split("(").length === code.split(")").length;
}

/** A dump has no titles, and its first row has all columns. */
function dumpTable({ name, head }: Source, given: Dialect, options: TableOptions): Table {
  const { columns, headerLine, needed } = options;
  const text = head.toString("latin1");
  const endsWithReturns = given.hasBareReturns && text.includes("\r\n") && !/(?<![\r\\])\n/.test(text);
  const dialect = endsWithReturns ? { ...given, hasBareReturns: false } : given;

  // CSV must not pass for a text format with commas, because its quotes would be stored.
  const mayDiffer = dialect.hasQuotes || (text.includes(ESCAPED_NULL) && !/(^|[,;|])"/m.test(text));
  const views = [dialect.delimiter, ...(mayDiffer ? Object.keys(DELIMITERS) : [])].flatMap((delimiter) => {
    const first = firstRows(head, { delimiter, dialect }, headerLine || 1).find(
      ({ line }) => line >= (headerLine ?? 0),
    );
    return first === undefined ? [] : { delimiter, first };
  });
  if (views[0] === undefined) throw usage(`${name} is empty${headerLine ? ` from line ${headerLine} on` : ""}`);
  const fits = (row: Row): boolean =>
    columns === undefined ? headerIn([row], { needed }) !== undefined : row.fields.length === columns.length;
  const { delimiter, first } = views.find((view) => fits(view.first)) ?? views[0];
  // A first row that is longer than the head shows only some of its cells.
  const mayBeCut = first.trouble !== undefined || first.raw.length === head.length;
  if (!fits(first) && (columns === undefined || !mayBeCut)) throw unfitDump(name, first, dialect, options);

  const hasHeader =
    headerLine === undefined
      ? columns === undefined || dialect.hasHeader === true || namesIn(first, columns) === columns.length
      : headerLine > 0;
  const notices = headerNotices(name, first, hasHeader, options);
  if (endsWithReturns) notices.push(`${name}: the carriage return at the end of each line is not stored`);
  if (!hasHeader) return { ...withoutHeader(name, { delimiter, rows: [first] }, options), dialect, notices };
  return { delimiter, dialect, headerLine: first.line, columns: named(name, first, columns), isExport: false, notices };
}

function unfitDump(name: string, first: Row, { hasQuotes }: Dialect, options: TableOptions): Error {
  if (/^(--|\/\*)/.test(first.raw.toString()))
    return usage(`${name} looks like a dump in SQL; --from reads one table, as COPY … TO or INTO OUTFILE writes it`);
  if (options.columns !== undefined && first.fields.length === 1 && JSON_START.test(first.raw.toString()))
    return usage(`--columns: each row of ${name} is JSON, which names its own fields; leave out --columns`);
  if (!hasQuotes && first.fields.length === 1)
    return usage(`${name}:${first.line}: expected tabs; for CSV there are --from postgres-csv and --from mysql-csv`);
  if (!hasQuotes && options.needed.some((each) => first.fields.includes(`"${each}"`))) {
    return usage(
      `${name}:${first.line}: the names of the columns are in quotes, which this --from takes for part of a text; ` +
        "--from postgres-csv and --from mysql-csv take them off",
    );
  }
  const error = missing(name, first, options);
  return options.columns
    ? error
    : usage(`${error.message} (if the file has no header, name all columns with --columns)`);
}

/** How many of the names stand in a row. */
function namesIn({ fields }: Row, names: readonly string[]): number {
  const found = new Set(fields.map((field) => field.trim().toLowerCase()));
  return names.filter((name) => found.has(name.toLowerCase())).length;
}

/** With `--columns`, only the names in the first row show whether it is a header. */
function headerNotices(name: string, row: Row, isHeader: boolean, { columns, headerLine }: TableOptions): string[] {
  if (columns === undefined || headerLine !== undefined) return [];
  const found = namesIn(row, columns);
  const start = `${name}:${row.line}: ${quotedCell(row.raw.toString())} is taken for`;
  if (!isHeader) return found === 0 ? [] : [`${start} a record; if it is the header, add --header-line ${row.line}`];
  return 2 * found > columns.length ? [] : [`${start} the header; if it is a record, add --header-line 0`];
}

function editedTable({ name, head }: Source, options: TableOptions): Table {
  const { headerLine, dialect } = options;
  const declared = /^\s*sep=(.)\s*?[\r\n]/i.exec(head.toString("latin1", 0, 16))?.[1];
  const delimiters = declared === undefined ? Object.keys(DELIMITERS) : [declared];
  const views = delimiters.map((delimiter) => {
    const rows = firstRows(head, { delimiter, dialect }, ROWS_MAX);
    return {
      delimiter,
      rows: declared === undefined ? rows : rows.filter(({ line, raw }) => !isDeclaration(line, raw)),
    };
  });
  const widest = (candidates: typeof views) =>
    candidates.reduce((a, b) => (columnsIn(b.rows) > columnsIn(a.rows) ? b : a));
  if (headerLine === 0) {
    const fitting = views.find(({ rows }) => columnsIn(rows) > 1 && columnsIn(rows) === options.columns?.length);
    return withoutHeader(name, fitting ?? widest(views), options);
  }
  const found = views.filter(({ rows }) => headerIn(rows, options) !== undefined);
  const view = widest(found.length > 0 ? found : views);
  const header = headerIn(view.rows, options);
  const first = view.rows[0];
  if (first === undefined) throw usage(`${name}: expected a header row, found an empty file`);
  if (header === undefined)
    throw missing(name, headerLine === undefined ? first : rowAt(name, view.rows, headerLine), options);
  if (headerLine === undefined) checkTitles(name, view.rows, header);
  const columns = named(name, header, options.columns);
  const isExport = isExportHeader(header.fields) && options.needed.every((each) => each === "key");
  const format = { delimiter: view.delimiter, dialect, isSpaced: isSpaced(header) };
  return { ...format, headerLine: header.line, columns, isExport, notices: headerNotices(name, header, true, options) };
}

function isDeclaration(line: number, raw: Buffer): boolean {
  return line === 1 && /^\s*sep=.\s*$/i.test(raw.toString());
}

function columnsIn([first]: readonly Row[]): number {
  return first?.fields.length ?? 0;
}

function headerIn(rows: readonly Row[], { needed, columns, headerLine }: TableOptions): Row | undefined {
  if (headerLine !== undefined) rows = rows.filter(({ line }) => line === headerLine);
  if (columns !== undefined) return rows.find(({ fields }) => fields.length >= columns.length);
  return rows.find(({ fields }) => {
    const names = fields.map((field) => field.trim());
    return needed.length === 0
      ? headerLine !== undefined || isExportHeader(names)
      : needed.every((name) => names.includes(name));
  });
}

function isSpaced({ fields }: Row): boolean {
  return fields.length > 1 && fields.slice(1).every((field) => field.startsWith(" "));
}

function rowAt(name: string, rows: readonly Row[], line: number): Row {
  const row = rows.find((each) => each.line === line);
  if (row !== undefined) return row;
  throw usage(`--header-line: no row of ${name} begins in line ${line}`);
}

/** Rows above the header are titles if they fill fewer cells. Others may be records, and must not be skipped. */
function checkTitles(name: string, rows: readonly Row[], header: Row): void {
  const filled = ({ fields }: Row) => fields.filter((field) => field.trim() !== "").length;
  const record = rows.find((row) => row.line < header.line && filled(row) >= filled(header));
  if (record === undefined) return;
  throw usage(
    `${name}:${record.line}: this row does not name the columns; if line ${header.line} does, add --header-line ${header.line}`,
  );
}

function missing(name: string, row: Row, { needed, columns }: TableOptions): Error {
  const names = row.fields.map((field) => field.trim()).filter((field) => field !== "");
  if (columns !== undefined)
    return usage(`--columns: ${columns.length} names, but ${name} has ${row.fields.length} columns`);
  if (needed.length === 0)
    return usage(`--key: name the column that is the key; ${name} has ${names.map(shown).join(", ")}`);
  const absent = needed.find((each) => !names.includes(each)) as string;
  const nearest = nearestName(absent, names);
  const hint = nearest === undefined ? `it has ${names.map(shown).join(", ")}` : `did you mean ${shown(nearest)}?`;
  return usage(`${name}:${row.line}: there is no column ${JSON.stringify(absent)}; ${hint}`);
}

function named(name: string, { line, fields }: Row, given: readonly string[] | undefined): (string | undefined)[] {
  const columns = (given ?? fields).map((field) => field.trim() || undefined);
  const twice = columns.find((column, index) => column !== undefined && columns.indexOf(column) !== index);
  if (twice === undefined) return columns;
  const own = columns.map((column, index) => (columns.indexOf(column) === index ? column : `${column}${index + 1}`));
  const remedy = `rename one, or name them all: --columns ${JSON.stringify(own.join(","))}`;
  throw usage(`${name}:${line}: there are two columns with the name ${JSON.stringify(twice)}; ${remedy}`);
}

function withoutHeader(
  name: string,
  { delimiter, rows }: { delimiter: string; rows: readonly Row[] },
  { columns, needed, dialect }: TableOptions,
): Table {
  if (columns === undefined) throw usage("--header-line 0: name the columns with --columns");
  const absent = needed.find((each) => !columns.includes(each));
  if (absent !== undefined) throw usage(`--columns: ${name} then has no column ${JSON.stringify(absent)}`);
  if (rows[0] === undefined) throw usage(`${name} is empty`);
  return {
    delimiter,
    dialect,
    headerLine: 0,
    columns: dialect ? named(name, rows[0], columns) : columns,
    isExport: false,
    notices: [],
  };
}
