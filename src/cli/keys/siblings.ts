/**
 * The table of a key's siblings (its concurrent values), for the person who has to
 * choose one. The numbers are those of `murmur resolve --pick`.
 *
 * A terminal shows a long value up to the end of the line, with `…`; a pipe gets all of it.
 * `--json` has the exact bytes.
 */

import { isUtf8 } from "node:buffer";
import type { ValueResponse } from "../../api/responses.js";
import { bytesLine, valueLine } from "../output/one-line.js";
import { paint, print, table } from "../output/terminal.js";
import { withLastCut } from "../output/width.js";

export function printSiblings(siblings: readonly ValueResponse[]): void {
  const rows = siblings.map(({ contentType, value }, index) => {
    const bytes = Buffer.from(value, "base64");
    return [String(index + 1), contentType, String(bytes.length), contentLine(bytes)];
  });
  const [, ...cutRows] = withLastCut([HEAD, ...rows]);
  print(table([HEAD.map((name) => paint("dim", name)), ...cutRows], [0, 2]));
}

const HEAD = ["#", "type", "bytes", "value"];

/** A value in one line: text, or base64 if it is no UTF-8. */
export function contentLine(bytes: Buffer): string {
  return isUtf8(bytes) ? valueLine(bytes.toString("utf8")) : bytesLine(bytes);
}
