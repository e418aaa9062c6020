/**
 * Signs that `--from` was given for a file without escapes, or left out for JSON that has them. Either would change
 * texts in silence, so each gets a notice.
 */

import { quotedCell } from "./column-types.js";
import type { Row } from "./csv.js";
import type { Table } from "./table.js";

/** An escape of JSON whose backslashes a database has doubled. */
const DOUBLED_ESCAPE = /\\\\(\\\\|["/bfnrt]|u[\da-fA-F]{4})/g;

export class Backslashes {
  private foreignEscape: string | undefined;
  private doubledLine: number | undefined;
  private hasPlainJson = false;

  constructor(
    private readonly file: string,
    private readonly from: string | undefined,
  ) {}

  /** Looks in a row of a dump for an escape that its writer never makes. `remedy` says how to keep the backslashes. */
  seeRow({ line, raw }: Row, { dialect, delimiter }: Table, remedy: string): void {
    const written = dialect?.writtenEscapes;
    if (written === undefined || this.foreignEscape !== undefined || !raw.includes("\\")) return;
    const text = raw.toString();
    const endsCell = (sign: string | undefined): boolean => sign === undefined || sign === delimiter || sign === "\r";
    for (const { 1: code = "", index } of text.matchAll(/\\(x[\da-f]{2}|.)/gsu)) {
      const isNull = code === "N" && endsCell(text[index - 1]) && endsCell(text[index + 2]);
      if (isNull || written.test(code) || (code === delimiter && code !== "\t")) continue;
      this.foreignEscape =
        `${this.file}:${line}: ${this.from} never writes a backslash before ${quotedCell(code)}, but all backslashes ` +
        `were read as escapes; if they are plain text, import the file again ${remedy}`;
      return;
    }
  }

  /** Looks at a line of JSON that is read without `--from`. One single backslash shows that none was doubled. */
  seeJson(text: string, line: number): void {
    if (this.hasPlainJson || !text.includes("\\")) return;
    this.doubledLine ??= line;
    this.hasPlainJson = text.replace(DOUBLED_ESCAPE, "").includes("\\");
  }

  notices(): string[] {
    if (this.foreignEscape !== undefined) return [this.foreignEscape];
    if (this.doubledLine === undefined || this.hasPlainJson) return [];
    return [
      `${this.file}:${this.doubledLine}: all backslashes come in pairs; if they are the escapes of a dump, ` +
        "import the file again with --from postgres or --from mysql",
    ];
  }
}
