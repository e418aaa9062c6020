/**
 * The readers that `murmur export --to` names, and how a cell is written for each. An import has the same names.
 */
import { csvField } from "./exported.js";
import { withGuards, withLeadingGuard } from "./formula-guard.js";

export interface Target {
  readonly delimiter: string;
  readonly hasHeader: boolean;
  /** Without the mark, Excel on Windows does not read the file as UTF-8. */
  readonly byteOrderMark?: string;
  readonly nullCell: string;
  /** Whether booleans are written as 1 and 0. */
  readonly hasDigitBooleans?: boolean;
  guarded?(text: string): string;
  cellOf(text: string): string;
}

/** The form without `--to`. */
export const PLAIN: Target = {
  delimiter: ",",
  hasHeader: true,
  nullCell: "",
  guarded: withLeadingGuard,
  cellOf: csvField,
};

/** Without quotes, readers take these texts for null, for the end of the data, for several cells, or for no row. */
const MISTAKABLE = /^(|NULL|\\[N.])$|[;\t|]|^(sep=|```)/i;

const DATABASE: Target = {
  delimiter: ",",
  hasHeader: true,
  nullCell: "",
  cellOf: (text) => (MISTAKABLE.test(text) ? `"${text.replaceAll('"', '""')}"` : csvField(text)),
};

const LETTERS: Readonly<Record<string, string>> = { "\0": "0", "\t": "t", "\n": "n", "\r": "r" };

/** What LOAD DATA reads by default. In CSV it would take an empty cell for an empty text or for 0. */
const MYSQL: Target = {
  delimiter: "\t",
  hasHeader: false,
  nullCell: "\\N",
  // BOOLEAN is a TINYINT there, in which LOAD DATA LOCAL would store the word true as 0.
  hasDigitBooleans: true,
  cellOf: (text) => text.replace(/[\\\0\t\n\r]/g, (sign) => `\\${LETTERS[sign] ?? sign}`),
};

export const TARGETS: Readonly<Record<string, Target>> = {
  spreadsheet: { ...DATABASE, byteOrderMark: "\ufeff", guarded: withGuards },
  database: DATABASE,
  mysql: MYSQL,
  mariadb: MYSQL,
};
