/**
 * A look at the cells of a CSV file before anything is stored. It settles the types of the columns, and finds those that
 * an index would not find as the user expects.
 */
import { parseFields } from "../../core/config/index-definition.js";
import { usage } from "../exit.js";
import { shellWord, shown } from "../output/terminal.js";
import { Column, checkNamed, quotedCell, type TypeOptions } from "./column-types.js";
import { columnNames, csvTable, dataRows, isJson, type RecordOptions } from "./records.js";
import { headLines, type Source } from "./source.js";

export interface SurveyOptions {
  readonly types: TypeOptions | undefined;
  /** The indexes of the bucket. */
  readonly indexes: readonly { readonly name: string; readonly fields: readonly string[] }[];
  /** Opens the file once more. A pipe cannot do that, so only its beginning is looked at. */
  readonly reopen: (() => Promise<Source>) | undefined;
}

export interface Survey {
  /** The columns that are not text, by name. */
  readonly typed: ReadonlyMap<string, Column>;
  readonly notices: readonly string[];
}

const ALL_TEXT: TypeOptions = { isAuto: false, named: new Map(), decimal: undefined };

export async function surveyColumns(
  source: Source,
  options: RecordOptions,
  { types, indexes, reopen }: SurveyOptions,
): Promise<Survey> {
  const table = isJson(source) ? undefined : csvTable(source, options);
  if (table === undefined || table.isExport) {
    if (types === undefined) return { typed: new Map(), notices: [] };
    throw usage(`--types is for CSV, and ${source.name} is ${table ? "an export" : "JSON"}, whose values have types`);
  }
  if (types !== undefined && options.type === "set") throw usage("--types: the elements of a set are always texts");
  const names = columnNames(table);
  if (types !== undefined) checkNamed(types, source.name, names);
  const columns = names.map((name) => new Column(name, types ?? ALL_TEXT));
  const chunks = types !== undefined && reopen !== undefined ? (await reopen()).chunks : headLines(source);
  for await (const { line, fields, trouble } of dataRows(chunks, table)) {
    if (trouble === undefined) for (const [at, column] of columns.entries()) column.see(fields[at] ?? "", line);
  }
  const stored = columns.filter(({ name }) => options.value === undefined || name === options.value);
  const ambiguity = stored.find((column) => column.ambiguity !== undefined)?.ambiguity;
  if (ambiguity !== undefined) throw usage(`${source.name}:${ambiguity}`);
  const typed = stored.filter(({ type }) => type !== "text");
  const texts = stored.filter(({ type, isNamed }) => type === "text" && !isNamed);
  const notices = [
    ...(types?.isAuto ? autoNotices(typed, texts) : []),
    ...(options.value === undefined ? texts.flatMap((column) => indexNotice(column, indexes) ?? []) : []),
  ];
  return { typed: new Map(typed.map((column) => [column.name, column])), notices };
}

function autoNotices(typed: readonly Column[], texts: readonly Column[]): string[] {
  const chosen = typed.map(({ name, type }) => `${shown(name)}:${type}`).join(", ");
  const nearMisses = texts.flatMap(({ name, looksNumeric, firstNonNumber: cell }) =>
    looksNumeric && cell
      ? `the column ${shown(name)} stays text, because line ${cell.line} has ${quotedCell(cell.text)}`
      : [],
  );
  return [`types: ${chosen || "all columns are text"}`, ...nearMisses];
}

/** What the user should know about a column of texts that an index has, if anything. */
function indexNotice({ name, looksNumeric }: Column, indexes: SurveyOptions["indexes"]): string | undefined {
  const option = (type: string): string => `--types ${shellWord(`${name}:${type}`)}`;
  for (const index of indexes) {
    const field = parseFields(index.fields).find(({ path }) => path[0] === name);
    if (field === undefined) continue;
    if (field.inElement !== undefined || field.path.length > 1) {
      return `the column ${shown(name)} is stored as text, in which the index ${index.name} finds nothing; ${option("json")} reads it as JSON`;
    }
    if (looksNumeric) {
      return `the column ${shown(name)} looks numeric but is stored as text, so the index ${index.name} finds it by no number; ${option("number")} stores numbers`;
    }
  }
  return undefined;
}
