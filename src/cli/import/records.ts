/**
 * Turns the rows of a CSV file or the objects of a JSON file into writes: the key of each record, and the content to
 * store, which depends on the type of the bucket. A record that is not valid is returned with the reason, so that one
 * bad line does not end an import.
 */

import { isUtf8 } from "node:buffer";
import { compact, jsonAt, membersOf, tryParseJson } from "../../util/exact-json.js";
import { isObject, JSON_TYPE, TEXT_TYPE } from "../../util/json-value.js";
import { parseSentJson, sentInteger } from "../../util/sent-json.js";
import { nearestName } from "../../util/text.js";
import { keyTrouble } from "../arguments.js";
import { usage } from "../exit.js";
import {
  bytesOfText,
  InvalidRecord,
  type OpBody,
  type Put,
  type Write,
  writeOfRow,
  writesOfLine,
} from "../export/exported.js";
import { shellWord, shown } from "../output/terminal.js";
import type { Backslashes } from "./backslashes.js";
import { csvRows, type Row } from "./csv.js";
import { dialectOf, isDump } from "./dialects.js";
import { jsonFormOf, jsonTexts } from "./json.js";
import type { RowJson } from "./row-json.js";
import type { Source } from "./source.js";
import type { Suspicions } from "./suspicions.js";
import { delimiterName, jsonColumnOf, type Table, type TableOptions, tableOf } from "./table.js";
import { DYNAMODB_HINT } from "./unreadable/formats.js";

export interface RecordOptions extends Pick<TableOptions, "columns" | "headerLine"> {
  /** The fields that make up the key, joined by `separator`. There are none if the file is an export. */
  readonly key: readonly string[];
  readonly separator: string;
  /** The field that is the sort key, in a row bucket. */
  readonly sort: string | undefined;
  /** The field that is the value; undefined: the whole record. */
  readonly value: string | undefined;
  /** The type of the bucket, in a row bucket that of its cells. */
  readonly type: string;
  readonly hasCells: boolean;
  /** A longer record is rejected unparsed. */
  readonly bytesMax?: number | undefined;
  /** What a row of a CSV file becomes, unless it stays as it is. */
  readonly rowJson?: RowJson | undefined;
  /** The texts that stand for null in a CSV file. */
  readonly nulls?: readonly string[] | undefined;
  /** The name of the dialect of a CSV file. */
  readonly from?: string | undefined;
  /** Sees each row of a CSV file. */
  readonly suspicions?: Suspicions | undefined;
  readonly backslashes?: Backslashes | undefined;
}

export type ImportRecord = {
  /**
   * The line in which the record begins, or its number in a JSON array. Several records of one place belong together.
   */
  readonly place: number;
  readonly raw: Buffer;
} & ({ readonly write: Write } | { readonly trouble: string });

export interface Records {
  /** The detected format of the file, in a few words. */
  readonly form: string;
  /** What the `place` of a record counts: `line`, or `item` in an array. */
  readonly unit: string;
  readonly records: AsyncIterable<ImportRecord>;
}

export function recordsOf(source: Source, options: RecordOptions): Records {
  const found =
    dumpedJsonRecords(source, options) ??
    (isJson(source, options.from) ? jsonRecords(source, options) : csvRecords(source, options));
  return /^utf/i.test(source.encoding) ? found : { ...found, records: fullyDecoded(found.records, source) };
}

/** Rejects the records that have U+FFFD, which the decoder writes for bytes that mean nothing in its encoding. */
async function* fullyDecoded(records: Records["records"], { encoding }: Source): AsyncGenerator<ImportRecord> {
  const trouble = `has a character that is not valid in ${encoding}; --encoding names the encoding of the file`;
  for await (const record of records) {
    yield record.raw.includes("\ufffd") ? { place: record.place, raw: record.raw, trouble } : record;
  }
}

export function isJson({ name, head }: Source, from?: string): boolean {
  const file = name.toLowerCase().replace(/\.gz$/, "");
  if (/\.(csv|tsv|tab)$/.test(file)) return false;
  return /\.(nd|geo)?jsonl?$/.test(file) || (from === undefined && /^\s*[{[]/.test(head.toString("latin1")));
}

function tableOptions({ key, sort, value, columns, headerLine, from, nulls }: RecordOptions): TableOptions {
  const needed = [...key, ...[sort, value].filter((name) => name !== undefined)];
  return { needed, columns, headerLine, dialect: dialectOf(from, nulls) };
}

export function jsonColumnIn(source: Source, options: RecordOptions): Table | undefined {
  return jsonColumnOf(source, tableOptions(options));
}

export function csvTable(source: Source, options: RecordOptions): Table {
  const table = tableOf(source, tableOptions(options));
  if (table.isExport && (options.sort ?? options.value) !== undefined) throw usage(NOT_FOR_EXPORTS);
  return table;
}

function csvRecords(source: Source, options: RecordOptions): Records {
  const table = csvTable(source, options);
  const header = table.headerLine === 0 ? "no header row" : `header in line ${table.headerLine}`;
  const form = table.isExport
    ? "an export of murmur"
    : `${options.from ?? "CSV"} with ${delimiterName(table.delimiter)}, ${header}`;
  return { form: `${form}, ${source.encoding}`, unit: "line", records: csvWrites(source, table, options) };
}

const NOT_FOR_EXPORTS = "--sort and --value go with --key; an export needs none of them";

export function columnNames({ columns }: Table): string[] {
  return columns.map((column, index) => column ?? `column_${index + 1}`);
}

/** The rows below the header. */
export async function* dataRows(
  chunks: Source["chunks"],
  table: Table,
  bytesMax: number | undefined,
): AsyncGenerator<Row> {
  const { columns, headerLine } = table;
  for await (const row of csvRows(chunks, table, columns.length, bytesMax)) {
    if (row.line <= headerLine || isNoRow(row.raw.toString("latin1", 0, 8), table)) continue;
    const trouble = row.trouble ?? widthTrouble(row, table);
    yield trouble === undefined ? row : { ...row, trouble };
  }
}

async function* csvWrites(source: Source, table: Table, options: RecordOptions): AsyncGenerator<ImportRecord> {
  const { columns } = table;
  const namesOf = columnNames(table);
  const missingCell = table.dialect?.nulls.includes("") ? null : "";
  const withoutEscapes = `without --from${table.headerLine === 0 ? ", and with --header-line 0" : ""}`;
  for await (const row of dataRows(source.chunks, table, options.bytesMax)) {
    options.backslashes?.seeRow(row, table, withoutEscapes);
    options.suspicions?.see(row);
    options.suspicions?.refuseEscapes();

    const { line: place, raw, fields, cells, trouble } = row;
    if (trouble !== undefined) yield { place, raw, trouble };
    else if (table.isExport) yield* recordsFrom(place, raw, options, () => [asExported(writeOfRow(fields, columns))]);
    else {
      const isThere = (index: number) => columns[index] !== undefined || (fields[index] ?? "") !== "";
      const entries = namesOf.map(
        (name, index) => [name, cells[index] === undefined ? missingCell : cells[index]] as const,
      );
      const record = Object.fromEntries(entries.filter((_, index) => isThere(index)));
      yield* recordsFrom(place, raw, options, () => [writeOfCells(record, options)]);
    }
  }
}

/** The key is made of the cells as they are written, so that the types of the columns do not change it. */
function writeOfCells(cells: Record<string, string | null>, options: RecordOptions): Write {
  const { rowJson, nulls, from, key, sort = [] } = options;
  const written = { record: cells, text: JSON.stringify(cells) };
  if (rowJson === undefined) return writeOf(written, options);
  const isNull = (cell: string | null = "") => cell === null || (from === undefined && nulls?.includes(cell.trim()));
  const absent = key.concat(sort).find((name) => isNull(cells[name]));
  if (absent !== undefined) throw new InvalidRecord(`column ${shown(absent)}: a key cannot be null`);
  const text = rowJson(cells);
  return writeOf(written, options, { record: JSON.parse(text), text });
}

/** Lines that are no records: `sep=;`, which Excel writes first, and the fence around a table copied from a chat. */
function isNoRow(start: string, { dialect }: Table): boolean {
  // PostgreSQL may end its rows with this line.
  if (isDump(dialect)) return start === "\\." && dialect?.hasQuotes === false;
  return /^(sep=.|```)\s*$/i.test(start);
}

/**
 * Refuses a row with more filled cells than columns. Spreadsheets leave out empty cells at the end of a row, or add
 * some. A database does neither.
 */
function widthTrouble({ fields }: Row, { columns: { length: width }, dialect }: Table): string | undefined {
  if (isDump(dialect) ? fields.length === width : fields.slice(width).every((field) => field === "")) return undefined;
  return `expected ${width} fields, found ${fields.length}`;
}

/** The records of a dump whose rows are JSON objects, or undefined if the file is no such dump. */
function dumpedJsonRecords(source: Source, options: RecordOptions): Records | undefined {
  const table = jsonColumnIn(source, options);
  if (table === undefined) return undefined;
  const header = table.headerLine === 0 ? "" : `, header in line ${table.headerLine}`;
  const form = `${options.from} with a JSON object in each row${header}, ${source.encoding}`;
  return { form, unit: "line", records: dumpedJsonWrites(source, table, options) };
}

async function* dumpedJsonWrites(source: Source, table: Table, options: RecordOptions): AsyncGenerator<ImportRecord> {
  for await (const row of dataRows(source.chunks, table, options.bytesMax)) {
    options.backslashes?.seeRow(row, table, "without --from");
    const { line: place, raw } = row;
    const text = (row.cells[0] ?? "null").trim();
    if (text === "" && row.trouble === undefined) continue;

    const record = row.trouble ?? parseRecord(text);
    if (Array.isArray(record)) {
      yield { place, raw, trouble: "expected a JSON object, found a list; dump one object in each row" };
    } else if (typeof record !== "string") {
      yield* recordsFrom(place, raw, options, () => writesOf({ record, text }, options));
    } else {
      const isPlain = isUtf8(raw) && isObject(tryParseJson(raw.toString()));
      const plain = `this line is JSON without the escapes of ${options.from}; import the file without --from`;
      yield { place, raw, trouble: isPlain ? plain : record };
    }
  }
}

function jsonRecords(source: Source, options: RecordOptions): Records {
  if (options.columns !== undefined || options.headerLine !== undefined) {
    throw usage(`--columns and --header-line are for CSV, and ${source.name} is JSON`);
  }
  const form = jsonFormOf(source.head);
  const name = { lines: "NDJSON", array: "a JSON array", objects: "JSON objects" }[form];
  const texts = jsonTexts(source.chunks, form, options.bytesMax);
  async function* records(): AsyncGenerator<ImportRecord> {
    let columns: readonly string[] | undefined;
    for await (const { place, raw, trouble } of texts) {
      const text = raw.toString();
      // No database has written an export, which needs no key, or an object that has several lines.
      if (form === "lines" && options.key.length > 0) options.backslashes?.seeJson(text, place);
      const value = trouble ?? (raw.equals(Buffer.from(text)) ? parseRecord(text) : NOT_UTF8);
      if (typeof value === "string") yield { place, raw, trouble: value };
      else if (!Array.isArray(value))
        yield* recordsFrom(place, raw, options, () => writesOf({ record: value, text }, options));
      else if (columns === undefined && place === 1 && value.every((item) => typeof item === "string"))
        columns = namesIn(source, value);
      else if (columns?.length !== value.length) yield { place, raw, trouble: "expected a JSON object" };
      else {
        const row = rowAsObject(columns, text);
        yield* recordsFrom(place, raw, options, () => [writeOf({ record: JSON.parse(row), text: row }, options)]);
      }
    }
  }
  return { form: `${name}, ${source.encoding}`, unit: form === "lines" ? "line" : "item", records: records() };
}

/** The header of a table whose rows are JSON arrays. */
function namesIn({ name }: Source, names: readonly string[]): readonly string[] {
  if (new Set(names).size === names.length) return names;
  throw usage(`${name}: its first row names a column twice; give each column a name of its own`);
}

function rowAsObject(columns: readonly string[], row: string): string {
  const cells = [...membersOf(compact(row)).values()];
  return `{${columns.map((column, index) => `${JSON.stringify(column)}:${cells[index]}`).join(",")}}`;
}

const NOT_UTF8 = "not UTF-8; --encoding names the encoding of the file";

/** A JSON object, or an array, which is one row of a table. A string says why the text is neither. */
function parseRecord(text: string): Record<string, unknown> | unknown[] | string {
  try {
    const value: unknown = JSON.parse(text);
    return typeof value === "object" && value !== null ? (value as Record<string, unknown>) : "expected a JSON object";
  } catch (error) {
    return `not JSON: ${(error as Error).message}`;
  }
}

/** A record, and its JSON. Whatever is stored comes from `text`, where numbers have all their digits. */
interface ParsedRecord {
  readonly record: Record<string, unknown>;
  readonly text: string;
}

/** The writes of one place in the file, or why it has none. */
function recordsFrom(
  place: number,
  raw: Buffer,
  options: RecordOptions,
  writes: () => readonly Write[],
): ImportRecord[] {
  try {
    return writes().map((write) => checked(place, raw, write, options));
  } catch (error) {
    if (error instanceof InvalidRecord) return [{ place, raw, trouble: error.message }];
    throw error;
  }
}

/** A JSON object is a line of an export, unless the options name other fields than those of an export. */
function writesOf({ record, text }: ParsedRecord, options: RecordOptions): readonly Write[] {
  const { key, sort, value } = options;
  const namesFields = key.join() !== "key" && key.length > 0;
  const exported = namesFields || (sort ?? value) !== undefined ? undefined : writesOfLine(record, text);
  if (exported !== undefined && options.from !== undefined) throw usage("an export of murmur needs no --from");
  if (exported !== undefined) return exported.map(asExported);
  if (key.length > 0) return [writeOf({ record, text: /[\r\n]/.test(text) ? compact(text) : text }, options)];
  if (isDynamoItem(record)) throw usage(DYNAMODB_HINT);
  const fields = Object.keys(record).map(shown).join(", ");
  const hint = wrapperHint("--key", "_id", record._id) || listHint(record);
  throw usage(`--key: name the field that is the key; this record has ${fields}${hint}`);
}

/** Marks a change of an export, whose counts are totals and not increments (double-counts.ts). */
function asExported(write: Write): Write & { readonly isExported?: true } {
  return "op" in write.content ? { ...write, isExported: true } : write;
}

function writeOf(parsed: ParsedRecord, options: RecordOptions, stored: ParsedRecord = parsed): Write {
  const key = options.key.map((name) => keyPart(parsed, name, "--key")).join(options.separator);
  const sort = options.sort === undefined ? undefined : keyPart(parsed, options.sort, "--sort");
  return { key, sort, content: contentOf(stored, options) };
}

function checked(place: number, raw: Buffer, write: Write, { hasCells, type }: RecordOptions): ImportRecord {
  const { key, key64, sort } = write;
  const trouble =
    (key64 === undefined ? keyTrouble(key) : undefined) ?? (sort === undefined ? undefined : keyTrouble(sort));
  if (trouble !== undefined) return { place, raw, trouble };
  if (hasCells !== (write.sort !== undefined)) {
    const reason = hasCells
      ? "this bucket has rows: name the field with the sort key with --sort"
      : "only rows have a sort key";
    return { place, raw, trouble: reason };
  }
  if (key64 !== undefined && type !== "redis" && type !== "register") {
    return { place, raw, trouble: `a key that is not text is for Redis' clients, but the bucket is of type ${type}` };
  }
  const isChange = "op" in write.content;
  if (isChange === CHANGED.has(type)) return { place, raw, write };
  return { place, raw, trouble: `this is ${isChange ? "a change" : "a value"}, but the bucket is of type ${type}` };
}

/** The types that take changes, not values. */
export const CHANGED: ReadonlySet<string> = new Set(["counter", "set", "map"]);

/** One part of a key, which is a text or a number. */
function keyPart(parsed: ParsedRecord, name: string, option: string): string {
  const { value, json } = fieldOf(parsed, name);
  if (typeof value === "string") return value;
  if (typeof value !== "number") {
    if (isDynamoItem(parsed.record)) throw new InvalidRecord(`no text or number at ${name}; ${DYNAMODB_HINT}`);
    const nearest = value === undefined ? nearestName(name, Object.keys(parsed.record)) : undefined;
    const inside = value === undefined ? listHint(parsed.record, name) : wrapperHint(option, name, value);
    const hint = inside === "" && nearest !== undefined ? `; did you mean ${shown(nearest)}?` : inside;
    throw new InvalidRecord(`no text or number at ${name}${hint}`);
  }
  if (Number.isInteger(value) && !Number.isSafeInteger(value)) {
    throw new InvalidRecord(`${name} is a number too large to be exact; write it as text in quotes`);
  }
  const digits = String(value);
  if (json() === digits) return digits;
  throw new InvalidRecord(
    `${name} is a number that would become ${digits}; write it as text in quotes to keep its digits`,
  );
}

/** Whether this is a line of DynamoDB's export, in which each attribute is wrapped in its type. */
function isDynamoItem({ Item, Keys }: Record<string, unknown>): boolean {
  const attributes = Item ?? Keys;
  return (
    isObject(attributes) &&
    Object.values(attributes).some((each) => isObject(each) && (each.S ?? each.N ?? each.B) !== undefined)
  );
}

const WRAPPERS_MAX = 8;

/** Gives advice if a value is wrapped in its type, as mongoexport writes `{"$oid":…}` or `{"$date":{"$numberLong":…}}`. */
function wrapperHint(option: string, name: string, value: unknown): string {
  let [path, inner] = [name, value];
  for (let level = 0; level < WRAPPERS_MAX; level++) {
    const [member, another] = isObject(inner) ? Object.entries(inner) : [];
    if (member === undefined || another !== undefined) break;
    [path, inner] = [`${path}.${member[0]}`, member[1]];
    if (typeof inner === "string" || typeof inner === "number") {
      return `; ${option} ${shellWord(path)} reads the value inside its wrapper`;
    }
  }
  return "";
}

/**
 * Gives advice if the records seem to be in a list inside this object, since many APIs return `{"items":[…]}`. `field`
 * is a field that the records have.
 */
function listHint(record: Record<string, unknown>, field?: string): string {
  const isRecord = (first: unknown) =>
    typeof first === "object" &&
    first !== null &&
    (field === undefined || valueAt(first, pathIn(first, field)) !== undefined);
  const name = Object.keys(record).find((each) => Array.isArray(record[each]) && isRecord(record[each][0]));
  if (name === undefined) return "";
  const filter = /^[a-z_]\w*$/i.test(name) ? `.${name}[]` : `.[${JSON.stringify(name)}][]`;
  return `; if the records are in the list ${shown(name)}, import that list: jq -c ${shellWord(filter)} FILE | murmur import - … (use jq 1.7 or later; earlier ones round long numbers)`;
}

interface Field {
  /** The value of the field, or undefined if there is no such field. */
  readonly value: unknown;
  /** The JSON of the field as it is in the file. */
  json(): string;
}

function fieldOf({ record, text }: ParsedRecord, name: string): Field {
  const path = pathIn(record, name);
  return { value: valueAt(record, path), json: () => compact(jsonAt(text, path)) };
}

/** `name` is the name of a field, or else a path such as `a.b`. */
function pathIn(record: object, name: string): readonly string[] {
  return Object.hasOwn(record, name) ? [name] : name.split(".");
}

function valueAt(record: object, path: readonly string[]): unknown {
  return path.reduce<unknown>(childOf, record);
}

/** A member of an object or list. The `length` of a list is not a member of its JSON. */
function childOf(value: unknown, name: string): unknown {
  if (typeof value !== "object" || value === null) return undefined;
  return Object.prototype.propertyIsEnumerable.call(value, name) ? (value as Record<string, unknown>)[name] : undefined;
}

function contentOf(parsed: ParsedRecord, options: RecordOptions): Put | OpBody {
  const { type } = options;
  if (type === "map") return { op: mapEdit(parsed, options) };
  if (type === "counter") return { op: JSON.stringify({ add: amountOf(valueFieldOf(parsed, options)) }) };
  if (type === "set") return { op: JSON.stringify({ add: elementsOf(valueFieldOf(parsed, options)) }) };
  if (options.value === undefined) return { value: Buffer.from(parsed.text), contentType: JSON_TYPE };
  const { value, json } = valueFieldOf(parsed, options);
  if (typeof value === "string") return { value: bytesOfText(value), contentType: TEXT_TYPE };
  return { value: Buffer.from(json()), contentType: JSON_TYPE };
}

/** The field of `--value`; without it, the only field beside those of the key. */
function valueFieldOf(parsed: ParsedRecord, { value, key, sort, type }: RecordOptions): Field {
  const others = Object.keys(parsed.record).filter((name) => !key.includes(name) && name !== sort);
  const name = value ?? (others.length === 1 ? others[0] : undefined);
  if (name === undefined)
    throw new InvalidRecord(`the bucket is of type ${type}: name the field with its value with --value`);
  const found = fieldOf(parsed, name);
  if (found.value === undefined) throw new InvalidRecord(`there is no ${name}`);
  return found;
}

function amountOf({ value, json }: Field): number {
  const isDigits = typeof value === "string" && /^[+-]?\d+$/.test(value.trim());
  const amount = isDigits ? Number(value) : sentInteger(parseSentJson(`[${json()}]`) as object, "0");
  if (Number.isSafeInteger(amount)) return amount as number;
  throw new InvalidRecord(`expected a whole number such as 1234, found ${json()}`);
}

function elementsOf({ value, json }: Field): readonly string[] {
  const elements = Array.isArray(value) ? value : [value];
  if (elements.every((element) => typeof element === "string")) return elements;
  throw new InvalidRecord(`expected a text or a list of texts, found ${json()}`);
}

/** The update of a map in which each field of the record becomes a register. */
function mapEdit(parsed: ParsedRecord, options: RecordOptions): string {
  const json = options.value === undefined ? parsed.text : valueFieldOf(parsed, options).json();
  if (json.trimStart().startsWith("{")) return `{"set":${json}}`;
  throw new InvalidRecord(`expected an object, found ${json}`);
}
