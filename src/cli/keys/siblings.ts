/**
 * The table of a key's siblings (its concurrent values), for the person who has to
 * choose one. The numbers are those of `murmur resolve --pick`.
 *
 * A terminal shows a long value up to the end of the line, with `…`; a pipe gets all of it.
 * `--json` has the exact bytes.
 */

import { isUtf8 } from "node:buffer";
import type { StampReport } from "../../api/reports/reports.js";
import type { ValueResponse } from "../../api/responses.js";
import { bytesLine, valueLine } from "../output/one-line.js";
import { paint, print, shown, table } from "../output/terminal.js";
import { withLastCut } from "../output/width.js";

export function printSiblings(siblings: readonly ValueResponse[]): void {
  const hasTimes = siblings.some(({ written }) => written !== undefined);
  const head = ["#", "type", "bytes", ...(hasTimes ? ["written", "by"] : []), "value"];
  const rows = siblings.map(({ contentType, value, written }, index) => {
    const bytes = Buffer.from(value, "base64");
    const stamp = written === undefined ? [] : [shown(written.time), writerOf(written)];
    return [String(index + 1), contentType, String(bytes.length), ...stamp, contentLine(bytes)];
  });
  const [, ...cutRows] = withLastCut([head, ...rows]);
  print(table([head.map((name) => paint("dim", name)), ...cutRows], [0, 2]));
}

/**
 * The node that made a write. A timestamp names only a store, whose node is not known if it has a new store since, or
 * has not been seen by the node asked.
 */
export function writerOf(written: StampReport | undefined): string {
  if (written === undefined) return "-";
  return /^0+$/.test(written.actor) ? "a client" : shown(written.node ?? written.actor);
}

/** A value in one line: text, or base64 if it is no UTF-8. */
export function contentLine(bytes: Buffer): string {
  return isUtf8(bytes) ? valueLine(bytes.toString("utf8")) : bytesLine(bytes);
}
