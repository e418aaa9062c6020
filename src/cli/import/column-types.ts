/**
 * The types of the columns of a CSV file: `--types price:number,zip:text` or `--types auto`.
 *
 * A type is for a whole column. If each cell had its own, the postal code 10115 would be a number beside the text 01234,
 * and no range of an index would find both.
 */
import { compact, tryParseJson } from "../../util/exact-json.js";
import { nearestName } from "../../util/text.js";
import { usage } from "../exit.js";
import { InvalidRecord } from "../export/exported.js";
import { shellWord, shown } from "../output/terminal.js";
import type { Dialect } from "./dialects.js";
import { type DecimalMark, integerIn, isBeyondDouble, looksLikeId, type Reading, readingsOf } from "./numbers.js";

const TYPES = ["number", "int", "boolean", "json", "text"] as const;
export type ColumnType = (typeof TYPES)[number];

/** What `--types` and `--decimal` ask for. */
export interface TypeOptions {
  /** Whether the columns that are not named get the type that all their cells have. */
  readonly isAuto: boolean;
  readonly named: ReadonlyMap<string, ColumnType>;
  readonly decimal: DecimalMark | undefined;
  /** How the writer of the file spells booleans, if not as words. */
  readonly booleans?: Dialect["booleans"];
}

export function parseTypes(types: string | undefined, decimal: string | undefined): TypeOptions | undefined {
  if (decimal !== undefined && decimal !== "." && decimal !== ",") {
    throw usage(`--decimal: expected . or , found ${JSON.stringify(decimal)}`);
  }
  if (types === undefined && decimal !== undefined) throw usage("--decimal goes with --types, such as --types auto");
  if (types === undefined) return undefined;
  const items = types.split(",").map((item) => item.trim());
  const named = new Map<string, ColumnType>();
  for (const item of items.filter((each) => each !== "auto")) {
    const [, name, word = ""] = /^(.+?)\s*:\s*([^:]*)$/.exec(item) ?? [];
    if (name === undefined) {
      throw usage(`--types: expected auto, or COLUMN:TYPE such as price:number, found ${JSON.stringify(item)}`);
    }
    const type = word === "string" ? "text" : TYPES.find((each) => each === word.toLowerCase());
    if (type === undefined) {
      throw usage(`--types: ${shown(name)}: expected one of ${TYPES.join(", ")}, found ${JSON.stringify(word)}`);
    }
    if (named.has(name)) throw usage(`--types: the column ${shown(name)} is named twice`);
    named.set(name, type);
  }
  return { isAuto: items.includes("auto"), named, decimal };
}

/** Refuses an option that names a column which the file lacks. */
export function checkNamed(option: string, named: readonly string[], file: string, names: readonly string[]): void {
  const absent = named.find((name) => !names.includes(name));
  if (absent === undefined) return;
  const nearest = nearestName(absent, names);
  const hint = nearest === undefined ? `it has ${names.map(shown).join(", ")}` : `did you mean ${shown(nearest)}?`;
  throw usage(`${option}: ${file} has no column ${JSON.stringify(absent)}; ${hint}`);
}

interface Cell {
  readonly line: number;
  readonly text: string;
}

const BOOLEAN = /^(true|false)$/i;
const FLAGS = { letters: /^[tf]$/, digits: /^[01]$/ };
const AMOUNT = /^-?(\p{Sc}\s?-?\d[\d.,]*|\d[\d.,\s]*[\p{Sc}%])$/u;
/** What databases write for a missing value. */
export const USUAL_NULLS: readonly string[] = ["NULL", "\\N"];
const SHOWN_CHARACTERS_MAX = 40;

export function quotedCell(text: string): string {
  return JSON.stringify(text.length > SHOWN_CHARACTERS_MAX ? `${text.slice(0, SHOWN_CHARACTERS_MAX)}…` : text);
}

/** One column. It first sees cells, to learn its type and how it writes numbers, and then turns cells into JSON. */
export class Column {
  firstNonNumber: Cell | undefined;
  /** Those of the usual texts for null that cells have, although `--null` does not name them. */
  readonly unreadNulls = new Set<string>();
  /** The first cell in which a comma was taken for the decimal mark, although `--decimal` does not say so. */
  guessedComma: { readonly text: string; readonly json: string } | undefined;
  private filled = 0;
  private numbers = 0;
  /** The cells such as $4.50 or 20%, which are no numbers although the user may take them for such. */
  private amounts = 0;
  private booleans = 0;
  /** The cells that are the writer's own spelling of a boolean. */
  private flags = 0;
  private hasIds = false;
  /** The marks of the numbers that have only one reading. */
  private readonly marks = new Set<string>();
  /** The first cell with two readings, for each mark. */
  private readonly doubtful = new Map<string, Cell>();

  constructor(
    readonly name: string,
    private readonly options: TypeOptions,
    /** The texts that stand for null. */
    private readonly nulls: readonly string[],
  ) {}

  see(cell: string, line: number): void {
    const text = cell.trim();
    if (text === "" || this.nulls.includes(text)) return;
    if (USUAL_NULLS.includes(text)) this.unreadNulls.add(text);
    this.filled++;
    if (BOOLEAN.test(text)) this.booleans++;
    if (this.options.booleans !== undefined && FLAGS[this.options.booleans].test(cell)) this.flags++;
    if (AMOUNT.test(text)) this.amounts++;
    const [reading, other] = readingsOf(text, this.options.decimal);
    const isId = looksLikeId(text);
    this.hasIds ||= isId;
    if (reading === undefined || isId || isBeyondDouble(reading.json)) {
      this.firstNonNumber ??= { line, text };
      return;
    }
    this.numbers++;
    if (other === undefined) this.noteComma(text, reading);
    for (const mark of reading.marks) {
      if (other === undefined) this.marks.add(mark);
      else if (!this.doubtful.has(mark)) this.doubtful.set(mark, { line, text });
    }
  }

  get isNamed(): boolean {
    return this.options.named.has(this.name);
  }

  get type(): ColumnType {
    const named = this.options.named.get(this.name);
    if (named !== undefined || !this.options.isAuto || this.filled === 0) return named ?? "text";
    if (this.numbers === this.filled) return "number";
    return this.booleans === this.filled || this.flags === this.filled ? "boolean" : "text";
  }

  /** Whether the column was taken for numbers, although its writer would spell booleans just so. */
  get mayBeBoolean(): boolean {
    return !this.isNamed && this.type === "number" && this.flags === this.filled;
  }

  /** Whether at least half of the cells are numbers or amounts, and none is an id. */
  get looksNumeric(): boolean {
    return !this.hasIds && this.filled > 0 && 2 * (this.numbers + this.amounts) >= this.filled;
  }

  /** The first number that was seen and may mean two things, as its line and the reason. */
  get ambiguity(): string | undefined {
    if (this.type !== "number" && this.type !== "int") return undefined;
    const cell = this.doubtful.values().find(({ text }) => this.readings(text).length > 1);
    return cell && `${cell.line}: ${this.ambiguityOf(cell.text)}`;
  }

  /** The JSON of a cell. Throws InvalidRecord if the cell is not of the column's type. */
  jsonOf(cell: string | null): string {
    if (cell === null) return "null";
    const { type } = this;
    const text = cell.trim();
    if (this.nulls.includes(text)) return "null";
    if (type === "text") return JSON.stringify(cell);
    if (text === "") return "null";
    if (type === "number") return this.numberOf(text);
    if (type === "int") return this.integerOf(text);
    if (type === "json") {
      if (tryParseJson(text) === undefined) throw this.misfit(text, 'JSON such as ["a","b"]');
      return compact(text);
    }
    if (/^(true|yes|t|y|1)$/i.test(text)) return "true";
    if (/^(false|no|f|n|0)$/i.test(text)) return "false";
    throw this.misfit(text, "true or false");
  }

  /** Programs write 4.0 for 4 in a column that also has empty cells. */
  private integerOf(text: string): string {
    const whole = integerIn(this.numberOf(text));
    if (whole !== undefined) return whole;
    throw this.misfit(text, "a whole number such as 1234");
  }

  private numberOf(text: string): string {
    const [reading, other] = this.readings(text);
    if (reading === undefined || (!this.isNamed && looksLikeId(text))) {
      throw this.misfit(text, `a number such as 1234${this.options.decimal ?? "."}5`);
    }
    if (other !== undefined) throw new InvalidRecord(this.ambiguityOf(text));
    if (isBeyondDouble(reading.json)) throw this.misfit(text, "a number that every program reads exactly");
    this.noteComma(text, reading);
    return reading.json;
  }

  private noteComma(text: string, { json, marks }: Reading): void {
    if (this.options.decimal === undefined && marks.includes("decimal ,")) this.guessedComma ??= { text, json };
  }

  /** Of two readings only one is left if other cells use its mark in the same way, as 4.50 does for 1.234. */
  private readings(text: string): readonly Reading[] {
    const readings = readingsOf(text, this.options.decimal);
    const usual = readings.filter(({ marks }) => marks.every((mark) => this.marks.has(mark)));
    return usual.length === 1 ? usual : readings;
  }

  private ambiguityOf(text: string): string {
    const [point, comma] = readingsOf(text, undefined).map(({ json }) => json);
    return `column ${shown(this.name)}: ${text} is ambiguous; add --decimal . to read it as ${point}, or --decimal , to read it as ${comma}`;
  }

  private misfit(text: string, expected: string): InvalidRecord {
    const remedy = USUAL_NULLS.includes(text)
      ? `--null ${shellWord(text)} reads it as null`
      : `--types ${shellWord(`${this.name}:text`)} keeps the column as text`;
    return new InvalidRecord(`column ${shown(this.name)}: expected ${expected}, found ${quotedCell(text)}; ${remedy}`);
  }
}
