/**
 * The programs that `murmur import --from` names, and how each writes a cell: its quotes, its escapes and its null.
 */
import { withoutGuards } from "../export/formula-guard.js";

export interface Dialect {
  /** The usual delimiter. Most programs can be told to write another. */
  readonly delimiter: string;
  readonly hasQuotes: boolean;
  /** Whether a backslash takes the meaning from the quote, delimiter or line break behind it. */
  readonly hasEscapes: boolean;
  /** Whether texts may have a carriage return without quotes or an escape, so that it ends no row. */
  readonly hasBareReturns?: boolean;
  /** Whether the program writes a header without being asked to. */
  readonly hasHeader?: boolean;
  /** Whether people work on the file, so that it may have titles, short rows and numbers in a local form. */
  readonly isEdited?: boolean;
  /** The cells that are null, unless they are in quotes. */
  readonly nulls: readonly string[];
  /** What the program writes behind a backslash, besides the null `\N` and a delimiter other than the tab. */
  readonly writtenEscapes?: RegExp;
  /** Whether the program writes booleans as `t` and `f`, or as `1` and `0`. */
  readonly booleans?: "letters" | "digits";
  /** The text that a cell stands for. The quotes around the cell are already gone. */
  textOf(cell: string): string;
}

export const ESCAPED_NULL = "\\N";

type Letters = Readonly<Record<string, string>>;
const LETTERS: Letters = { n: "\n", r: "\r", t: "\t" };
const POSTGRES_LETTERS: Letters = { ...LETTERS, b: "\b", f: "\f", v: "\v" };
const MYSQL_LETTERS: Letters = { ...LETTERS, b: "\b", 0: "\0", Z: "\x1a" };

const PIECES_MAX = 4096;

/** Replaces the matches of a global pattern. `String.replace` would hold all matches in memory at once. */
export function replaceEach(text: string, pattern: RegExp, replacementOf: (match: RegExpExecArray) => string): string {
  const pieces: string[] = [];
  let result = "";
  let end = 0;
  for (let match = pattern.exec(text); match !== null; match = pattern.exec(text)) {
    pieces.push(text.slice(end, match.index), replacementOf(match));
    end = pattern.lastIndex;
    if (pieces.length >= PIECES_MAX) result += pieces.splice(0).join("");
  }
  return result + pieces.join("") + text.slice(end);
}

/** Octal and hexadecimal escapes are bytes, of which several may make one character. */
function postgresText(cell: string): string {
  return replaceEach(cell, /(?:\\[0-7]{1,3}|\\x[\da-fA-F]{1,2})+|\\(.)/gs, ([escapes, letter]) => {
    if (letter !== undefined) return POSTGRES_LETTERS[letter] ?? letter;
    const codes = escapes.split("\\").slice(1);
    return Buffer.from(codes.map((code) => Number(code.startsWith("x") ? `0${code}` : `0o${code}`))).toString();
  });
}

function mysqlText(cell: string): string {
  return replaceEach(cell, /\\(.)/gs, ([, letter = ""]) => MYSQL_LETTERS[letter] ?? letter);
}

/** cqlsh writes control characters as Python shows them. */
function cqlshText(cell: string): string {
  return replaceEach(cell, /\\(x[\da-f]{2}|.)/gs, ([, code = ""]) =>
    code.length === 1 ? (LETTERS[code] ?? code) : String.fromCharCode(Number(`0${code}`)),
  );
}

const CSV: Dialect = { delimiter: ",", hasQuotes: true, hasEscapes: false, nulls: [""], textOf: (cell) => cell };
const TABS = { delimiter: "\t", hasQuotes: false, hasEscapes: true, nulls: [ESCAPED_NULL] };
const MYSQL_CELLS = { hasEscapes: true, nulls: [ESCAPED_NULL], booleans: "digits", textOf: mysqlText } as const;
/** INTO OUTFILE escapes a tab or a line break itself. The letters are those of the client's batches and of our export. */
const MYSQL: Dialect = { ...TABS, ...MYSQL_CELLS, hasBareReturns: true, writtenEscapes: /^[\\0\t\n\rnrt]/ };
const MYSQL_CSV: Dialect = { ...CSV, ...MYSQL_CELLS, writtenEscapes: /^[\\0\t\n\r"]/ };
const CQLSH: Dialect = { ...CSV, hasEscapes: true, writtenEscapes: /^([\\\n\r"nrt]|x..)/, textOf: cqlshText };

export const DIALECTS: Readonly<Record<string, Dialect>> = {
  postgres: { ...TABS, writtenEscapes: /^[\\bfnrtv]/, booleans: "letters", textOf: postgresText },
  "postgres-csv": { ...CSV, booleans: "letters" },
  mysql: MYSQL,
  "mysql-csv": MYSQL_CSV,
  mariadb: MYSQL,
  "mariadb-csv": MYSQL_CSV,
  cqlsh: CQLSH,
  // Since Python 3.10 the writer of CSV escapes once more what cqlsh has escaped (CASSANDRA-21131).
  "cqlsh-doubled": { ...CQLSH, textOf: (cell) => cqlshText(cqlshText(cell)) },
  database: { ...CSV, hasHeader: true },
  spreadsheet: { ...CSV, hasHeader: true, isEdited: true, textOf: withoutGuards },
};

/** The texts of `--null` take the place of the empty cell, as the option NULL of COPY does. */
export function dialectOf(from: string | undefined, nulls: readonly string[] | undefined): Dialect | undefined {
  const dialect = DIALECTS[from ?? ""];
  if (dialect === undefined || nulls === undefined) return dialect;
  return { ...dialect, nulls: [...dialect.nulls.filter((text) => text !== ""), ...nulls] };
}

/** Whether a program alone has written the file, so that each line is a row with all its cells. */
export function isDump(dialect: Dialect | undefined): boolean {
  return dialect !== undefined && !dialect.isEdited;
}
