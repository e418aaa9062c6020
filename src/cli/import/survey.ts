/**
 * A look at the cells of a CSV file before anything is stored. It settles the types of the columns, and finds those that
 * an index would not find as the user expects.
 */
import { parseFields } from "../../core/config/index-definition.js";
import { usage } from "../exit.js";
import { shellWord, shown } from "../output/terminal.js";
import { Backslashes } from "./backslashes.js";
import { Column, checkNamed, quotedCell, type TypeOptions, USUAL_NULLS } from "./column-types.js";
import { ESCAPED_NULL, isDump } from "./dialects.js";
import { columnNames, csvTable, dataRows, isJson, jsonColumnIn, type RecordOptions } from "./records.js";
import { nestedPath, type RowJson, rowJsonOf } from "./row-json.js";
import { headLines, type Source } from "./source.js";
import { Suspicions } from "./suspicions.js";

export interface SurveyOptions {
  readonly types: TypeOptions | undefined;
  /** The values of `--from`, `--null`, `--skip` and `--nest`. */
  readonly from?: string | undefined;
  readonly null?: readonly string[] | undefined;
  readonly skip?: readonly string[] | undefined;
  readonly nest?: boolean | undefined;
  /** The indexes of the bucket. */
  readonly indexes: readonly { readonly name: string; readonly fields: readonly string[] }[];
  /** Opens the file once more. A pipe cannot do that, so only its beginning is looked at. */
  readonly reopen: (() => Promise<Source>) | undefined;
}

export interface Survey {
  /** Undefined if each row is stored as it is, with all its cells as texts. */
  readonly rowJson: RowJson | undefined;
  readonly notices: readonly string[];
  /** Has seen the rows of the survey, and should see the others. */
  readonly suspicions?: Suspicions;
  /** Should see all records. */
  readonly backslashes: Backslashes;
}

const TABLE_OPTIONS = ["from", "types", "null", "skip", "nest"] as const;
const ALL_TEXT: TypeOptions = { isAuto: false, named: new Map(), decimal: undefined };

export async function surveyColumns(source: Source, options: RecordOptions, asked: SurveyOptions): Promise<Survey> {
  const { types, from, nest = false, indexes, reopen } = asked;
  const given = TABLE_OPTIONS.find((name) => asked[name] !== undefined);
  const jsonColumn = jsonColumnIn(source, options);
  const backslashes = new Backslashes(source.name, from);
  const table = jsonColumn !== undefined || isJson(source, from) ? undefined : csvTable(source, options);
  if (table === undefined || table.isExport) {
    const unfit = TABLE_OPTIONS.find((name) => asked[name] !== undefined && !(jsonColumn && name === "from"));
    if (unfit === undefined) return { rowJson: undefined, notices: [], backslashes };
    if (unfit === "from" && table === undefined) throw usage(notDumpedJson(source));
    throw usage(
      `--${unfit} is for CSV, and ${source.name} is ${table ? "an export" : "JSON"}, whose values stay as they are`,
    );
  }
  if (types !== undefined && options.type === "set") throw usage("--types: the elements of a set are always texts");

  const names = columnNames(table);
  const skip = (asked.skip ?? []).flatMap((word) =>
    names.includes(word) ? word : word.split(",").map((name) => name.trim()),
  );
  checkNamed("--types", [...(types?.named.keys() ?? [])], source.name, names);
  checkNamed("--skip", skip, source.name, names);
  if (skip.length > 0 && options.value !== undefined)
    throw usage("--skip: with --value only one column is stored anyway");

  // A dialect finds its nulls while it reads, because quotes and escapes decide.
  const nulls = from === undefined ? (asked.null ?? []) : [];
  const decimal = types?.decimal ?? (isDump(table.dialect) ? "." : undefined);
  const booleans = table.dialect?.booleans;
  const columns = names.map((name) => new Column(name, { ...(types ?? ALL_TEXT), decimal, booleans }, nulls));
  const suspicions = new Suspicions(source.name, table, options);
  const needsAllRows = types !== undefined || nulls.includes(ESCAPED_NULL);
  const chunks = needsAllRows && reopen !== undefined ? (await reopen()).chunks : headLines(source);
  for await (const row of dataRows(chunks, table)) {
    const { line, fields, trouble } = row;
    if (nulls.includes(ESCAPED_NULL)) suspicions.see(row);
    if (trouble === undefined) for (const [at, column] of columns.entries()) column.see(fields[at] ?? "", line);
  }
  suspicions.refuseEscapes();

  // An export has added these columns, and they were no fields of the value.
  if (from !== undefined && options.value === undefined) {
    if (options.key.includes("_key")) skip.push("_key");
    if (options.sort === "_sort") skip.push("_sort");
  }
  const stored = columns.filter(({ name }) => !skip.includes(name) && name === (options.value ?? name));
  const ambiguity = stored.find((column) => column.ambiguity !== undefined)?.ambiguity;
  if (ambiguity !== undefined) throw usage(`${source.name}:${ambiguity}`);
  const typed = stored.filter(({ type }) => type !== "text");
  const texts = stored.filter(({ type, isNamed }) => type === "text" && !isNamed);
  const notices = [
    ...table.notices,
    ...(types?.isAuto ? autoNotices(typed, texts) : []),
    ...USUAL_NULLS.filter((text) => !table.dialect?.nulls.includes(text)).flatMap(
      (text) => nullNotice(text, stored) ?? [],
    ),
  ];
  if (options.value === undefined) {
    const dotted = stored.filter(({ name }) => !nest && nestedPath(name).length > 1);
    if (dotted.length > 0)
      notices.push(
        `${namesOf(dotted)} a dot in the name, and no index finds such a field; --nest stores a.b as the field b of the object a`,
      );
    notices.push(...texts.flatMap((column) => indexNotice(column, nest, indexes) ?? []));
  }
  return { rowJson: given === undefined ? undefined : rowJsonOf(stored, nest), notices, suspicions, backslashes };
}

function notDumpedJson({ name, head }: Source): string {
  if (head.length === 0) return `${name} is empty`;
  return (
    `${name} is named as JSON, and --from reads its escapes only if each row is one object, without --columns; ` +
    "if no database has escaped the file, leave out --from"
  );
}

function namesOf(columns: readonly Column[]): string {
  const names = columns.map(({ name }) => shown(name)).join(", ");
  return columns.length === 1 ? `the column ${names} has` : `the columns ${names} have`;
}

function nullNotice(text: string, columns: readonly Column[]): string | undefined {
  const having = columns.filter(({ unreadNulls }) => unreadNulls.has(text));
  return having.length === 0
    ? undefined
    : `${namesOf(having)} the text ${text}; --null ${shellWord(text)} reads it as null`;
}

function autoNotices(typed: readonly Column[], texts: readonly Column[]): string[] {
  const chosen = typed.map(({ name, type }) => `${shown(name)}:${type}`).join(", ");
  const nearMisses = texts.flatMap(({ name, looksNumeric, firstNonNumber: cell }) =>
    looksNumeric && cell
      ? `the column ${shown(name)} stays text, because line ${cell.line} has ${quotedCell(cell.text)}`
      : [],
  );
  const flags = typed.filter(({ mayBeBoolean }) => mayBeBoolean);
  const asBooleans = shellWord(flags.map(({ name }) => `${name}:boolean`).join());
  return [
    `types: ${chosen || "all columns are text"}`,
    ...nearMisses,
    ...(flags.length > 0 ? [`${namesOf(flags)} only 0 and 1; --types ${asBooleans} stores false and true`] : []),
  ];
}

/** What the user should know about a column of texts that an index has, if anything. */
function indexNotice(
  { name, looksNumeric }: Column,
  isNested: boolean,
  indexes: SurveyOptions["indexes"],
): string | undefined {
  const option = (type: string): string => `--types ${shellWord(`${name}:${type}`)}`;
  const own = isNested ? nestedPath(name) : [name];
  for (const index of indexes) {
    const field = parseFields(index.fields).find(({ path }) => own.every((step, at) => path[at] === step));
    if (field === undefined) continue;
    if (field.inElement !== undefined || field.path.length > own.length) {
      return `the column ${shown(name)} is stored as text, in which the index ${index.name} finds nothing; ${option("json")} reads it as JSON`;
    }
    if (looksNumeric) {
      return `the column ${shown(name)} looks numeric but is stored as text, so the index ${index.name} finds it by no number; ${option("number")} stores numbers`;
    }
  }
  return undefined;
}
