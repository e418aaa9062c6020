/**
 * A look at the cells of a CSV file before anything is stored. It settles the types of the columns, and finds those that
 * an index would not find as the user expects.
 */
import { parseFields } from "../../core/config/index-definition.js";
import { usage } from "../exit.js";
import { shellWord, shown } from "../output/terminal.js";
import { Backslashes } from "./backslashes.js";
import { Column, checkNamed, quotedCell, type TypeOptions, USUAL_NULLS } from "./column-types.js";
import { isDump } from "./dialects.js";
import { columnNames, csvTable, dataRows, isJson, jsonColumnIn, type RecordOptions } from "./records.js";
import { nestedPath, type RowJson, rowJsonOf } from "./row-json.js";
import { headLines, type Source } from "./source.js";
import { planSurvey, type SurveyFacts, type SurveyRefusal, TABLE_OPTIONS } from "./survey-plan.js";
import { Suspicions } from "./suspicions.js";
import type { Table } from "./table.js";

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
  /** The notices about rows that the survey has not seen, as in a pipe. It is called after the last row. */
  readonly lateNotices?: () => readonly string[];
  /** Has seen the rows of the survey, and should see the others. */
  readonly suspicions?: Suspicions;
  /** Should see all records. */
  readonly backslashes: Backslashes;
}

const ALL_TEXT: TypeOptions = { isAuto: false, named: new Map(), decimal: undefined };

export async function surveyColumns(source: Source, options: RecordOptions, asked: SurveyOptions): Promise<Survey> {
  const { reopen, nest = false } = asked;
  const backslashes = new Backslashes(source.name, asked.from);
  const { content, table } = contentOf(source, options);
  const facts: SurveyFacts = {
    content,
    given: TABLE_OPTIONS.filter((name) => asked[name] !== undefined),
    nulls: asked.null ?? [],
    hasValue: options.value !== undefined,
    bucketType: options.type,
    canBeReadTwice: reopen !== undefined,
  };
  const plan = planSurvey(facts);
  if (plan.kind !== "keep-values" && plan.kind !== "read-cells") throw usage(refusalText(plan, facts, source));
  if (plan.kind === "keep-values" || table === undefined) return { rowJson: undefined, notices: [], backslashes };

  const columns = columnsOf(source.name, table, asked);
  const stored = storedColumns(source.name, columns, options, asked);
  const suspicions = new Suspicions(source.name, table, options);
  const wholeFile = plan.rows === "all" ? await reopen?.() : undefined;
  for await (const row of dataRows(wholeFile?.chunks ?? headLines(source), table, options.bytesMax)) {
    if (plan.seeksEscapes) suspicions.see(row);
    if (row.trouble !== undefined) continue;
    for (const [at, column] of columns.entries()) column.see(row.fields[at] ?? "", row.line);
  }

  suspicions.refuseEscapes();
  const ambiguity = stored.find((column) => column.ambiguity !== undefined)?.ambiguity;
  if (ambiguity !== undefined) throw usage(`${source.name}:${ambiguity}`);

  const notices = [
    ...table.notices,
    ...(asked.types?.isAuto ? autoNotices(stored) : []),
    ...commaNotices(stored, table),
    ...nullNotices(stored, table),
    ...(facts.hasValue ? [] : fieldNotices(stored, nest, asked.indexes)),
  ];
  const lateNotices = () => commaNotices(stored, table).filter((notice) => !notices.includes(notice));
  const rowJson = facts.given.length === 0 ? undefined : rowJsonOf(stored, nest);
  return { rowJson, notices, lateNotices, suspicions, backslashes };
}

function contentOf(source: Source, options: RecordOptions): { content: SurveyFacts["content"]; table?: Table } {
  if (jsonColumnIn(source, options) !== undefined) return { content: "dumped-json" };
  if (isJson(source, options.from)) return { content: "json" };
  const table = csvTable(source, options);
  return { content: table.isExport ? "export" : "cells", table };
}

function columnsOf(file: string, table: Table, asked: SurveyOptions): Column[] {
  const { types = ALL_TEXT } = asked;
  const names = columnNames(table);
  checkNamed("--types", [...types.named.keys()], file, names);

  // A dialect finds its nulls while it reads, because quotes and escapes decide.
  const nulls = asked.from === undefined ? (asked.null ?? []) : [];
  const decimal = types.decimal ?? (isDump(table.dialect) ? "." : undefined);
  return names.map((name) => new Column(name, { ...types, decimal, booleans: table.dialect?.booleans }, nulls));
}

function storedColumns(
  file: string,
  columns: readonly Column[],
  options: RecordOptions,
  asked: SurveyOptions,
): Column[] {
  if (options.value !== undefined) return columns.filter(({ name }) => name === options.value);

  const names = columns.map(({ name }) => name);
  const skip = (asked.skip ?? []).flatMap((word) =>
    names.includes(word) ? word : word.split(",").map((name) => name.trim()),
  );
  checkNamed("--skip", skip, file, names);

  // An export has added these columns, and they were no fields of the value.
  if (asked.from !== undefined && options.key.includes("_key")) skip.push("_key");
  if (asked.from !== undefined && options.sort === "_sort") skip.push("_sort");
  return columns.filter(({ name }) => !skip.includes(name));
}

function refusalText(refusal: SurveyRefusal, { content }: SurveyFacts, source: Source): string {
  switch (refusal.kind) {
    case "option-needs-cells": {
      const what = content === "export" ? "an export" : "JSON";
      return `--${refusal.option} is for CSV, and ${source.name} is ${what}, whose values stay as they are`;
    }
    case "json-is-no-dump":
      return notDumpedJson(source);
    case "types-for-set":
      return "--types: the elements of a set are always texts";
    case "skip-beside-value":
      return "--skip: with --value only one column is stored anyway";
  }
}

function notDumpedJson({ name, head }: Source): string {
  if (head.length === 0) return `${name} is empty`;
  return (
    `${name} is named as JSON, and --from reads its escapes only if each row is one object, without --columns; ` +
    "mysql -N leaves out a header; if no database has escaped the file, leave out --from"
  );
}

function namesOf(columns: readonly Column[]): string {
  const names = columns.map(({ name }) => shown(name)).join(", ");
  return columns.length === 1 ? `the column ${names} has` : `the columns ${names} have`;
}

/** Programs that write decimal commas mostly put semicolons between the cells. Among commas, "3,10" may be a list. */
function commaNotices(columns: readonly Column[], { delimiter }: Table): string[] {
  if (delimiter !== ",") return [];
  return columns.flatMap(({ name, type, guessedComma: cell }) => {
    if (cell === undefined || (type !== "number" && type !== "int")) return [];
    const remedy = `--types ${shellWord(`${name}:text`)} keeps the column as text, and --decimal , confirms the mark`;
    return `the commas of the column ${shown(name)} are read as decimal marks, so ${quotedCell(cell.text)} becomes ${cell.json}; ${remedy}`;
  });
}

function nullNotices(columns: readonly Column[], { dialect }: Table): string[] {
  return USUAL_NULLS.filter((text) => !dialect?.nulls.includes(text)).flatMap((text) => {
    const having = columns.filter(({ unreadNulls }) => unreadNulls.has(text));
    return having.length === 0 ? [] : `${namesOf(having)} the text ${text}; --null ${shellWord(text)} reads it as null`;
  });
}

function isTextByDefault({ type, isNamed }: Column): boolean {
  return type === "text" && !isNamed;
}

/** The notices about fields that an index would not find. */
function fieldNotices(columns: readonly Column[], isNested: boolean, indexes: SurveyOptions["indexes"]): string[] {
  const ofTexts = columns.filter(isTextByDefault).flatMap((column) => indexNotice(column, isNested, indexes) ?? []);
  const dotted = columns.filter(({ name }) => nestedPath(name).length > 1);
  if (isNested || dotted.length === 0) return ofTexts;
  return [
    `${namesOf(dotted)} a dot in the name, and no index finds such a field; --nest stores a.b as the field b of the object a`,
    ...ofTexts,
  ];
}

function autoNotices(columns: readonly Column[]): string[] {
  const typed = columns.filter(({ type }) => type !== "text");
  const texts = columns.filter(isTextByDefault);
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
