/**
 * `--trace`: draws one request as a timeline of the replicas that were called. It
 * shows which replica the request waited for, and which was behind.
 */

import { callsOf } from "../../util/trace.js";
import { invocation } from "../invocation.js";
import { bar, paint, say, shown } from "./terminal.js";

/** The call to one replica. `endMs` is undefined when the request was over before this replica replied. */
export interface TraceLine {
  readonly node: string;
  readonly startMs: number;
  readonly endMs: number | undefined;
  /** The call was a hedge: it was made because another replica was late. */
  readonly isHedge: boolean;
  /** Why the replica was called, and whether it was up to date, in words. */
  readonly note: string;
}

const CELLS = 40;

/** Draws the timeline on stderr. `elapsedMs` is the time of the whole request, as this command has measured it. */
export function drawTrace(title: string, elapsedMs: number, lines: readonly TraceLine[]): void {
  const total = Math.max(0.001, ...lines.map((line) => line.endMs ?? line.startMs));
  const nodeWidth = Math.max(4, ...lines.map((line) => line.node.length));
  say(`${title}: ${milliseconds(elapsedMs)} in total, ${milliseconds(total)} at the replicas`);
  for (const line of lines) {
    const end = line.endMs === undefined ? "-" : milliseconds(line.endMs);
    const times = `${milliseconds(line.startMs).padStart(8)} -> ${end.padStart(8)}`;
    say(`  ${shown(line.node).padEnd(nodeWidth)} ${times}  |${picture(line, total)}|  ${line.note}`);
  }
  for (const line of lines) if (line.isHedge) say(`  ${hedgeSentence(line, lines)}`);
}

/** A sentence that says whether a hedge has saved time. */
function hedgeSentence(
  { node, startMs, endMs = Number.POSITIVE_INFINITY }: TraceLine,
  lines: readonly TraceLine[],
): string {
  const called = `${shown(node)} was called as a hedge after ${milliseconds(startMs)}`;
  const isLater = (line: TraceLine) => line.startMs < startMs && (line.endMs ?? Number.POSITIVE_INFINITY) > endMs;
  const overtaken = lines.filter((line) => !line.isHedge && isLater(line)).map((line) => shown(line.node));
  if (overtaken.length > 0) return `${called} and answered before ${overtaken.join(" and ")}`;
  return endMs < Number.POSITIVE_INFINITY
    ? `${called}, but the late replica answered first`
    : `${called}: no answer yet`;
}

/** The bar of one replica: spaces before its call, dots when it has not replied. */
function picture(line: TraceLine, total: number): string {
  const before = Math.min(CELLS - 1, Math.floor((line.startMs / total) * CELLS));
  if (line.endMs === undefined)
    return " ".repeat(before) + paint("dim", "·".repeat(CELLS - before), invocation().stderr);
  const share = (line.endMs - line.startMs) / total;
  const drawn = bar(share, CELLS).slice(0, CELLS - before) || "▏";
  return (
    " ".repeat(before) +
    paint(line.isHedge ? "magenta" : "cyan", drawn, invocation().stderr) +
    " ".repeat(CELLS - before - drawn.length)
  );
}

function milliseconds(durationMs: number): string {
  return `${durationMs.toFixed(durationMs < 10 ? 2 : 1)} ms`;
}

/** The replicas in the Server-Timing header of a response. */
export function serverTimingLines(header: string): TraceLine[] {
  return callsOf(header).map(({ node, askedMs, tookMs, role, state, hintFor: replica }) => {
    const endMs = tookMs === undefined ? undefined : askedMs + tookMs;
    const note = replica === undefined ? roleAndStateText(role, state) : hintText(state, shown(replica));
    return { node, startMs: askedMs, endMs, isHedge: role === "hedge", note };
  });
}

/** Describes the call to a node that keeps a hint. */
function hintText(state: string, whom: string): string {
  if (state === "pending") return `asked to keep it for ${whom}, no answer yet`;
  return state === "failed" ? `could not keep it for ${whom}` : `keeps it for ${whom}`;
}

/**
 * Describes the call to a replica. The role `late` is left out: a write calls all replicas and waits for only some, so
 * the others are not slow.
 */
export function roleAndStateText(role: string, state: string): string {
  const stateText = state === "pending" ? "no answer yet" : state;
  return role === "late" ? stateText : `${role}, ${stateText}`;
}
