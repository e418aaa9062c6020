/**
 * When each value of a read was written, for gets with `written=true`.
 *
 * The header is not Last-Modified, from which caches would guess how long a response stays fresh.
 */

import type { StampReport } from "../../api/reports/reports.js";
import type { ValueResponse } from "../../api/responses.js";
import { valueJson } from "../../api/value-json.js";
import { lastStampOf } from "../../core/crdt/causal-context.js";
import type { Content, View } from "../../core/crdt/lattice.js";
import type { ReportSource } from "../edge/report-source.js";

/** This header has the same JSON as the field `written`. */
export const WRITTEN_HEADER = "Murmur-Written";

export interface WrittenContent extends Content {
  readonly written?: StampReport | undefined;
}

/** The values of a register or of siblings, each with its stamp. A register's context is the stamp of its value. */
export function withWritten({ contents, context, dots }: View, reports: ReportSource): WrittenContent[] {
  const stamps = dots ?? [lastStampOf(context)];
  return contents.map((content, index) => {
    const stamp = stamps[index];
    return { ...content, written: stamp && reports.stamp(stamp) };
  });
}

export function writtenValueJson(content: WrittenContent): ValueResponse {
  const { written } = content;
  return written === undefined ? valueJson(content) : { ...valueJson(content), written };
}
