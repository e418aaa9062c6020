/**
 * All that is known of each node, put together from the overview.
 */
import type { NodeStatus } from "#built/api/reports/reports.js";
import type { Missing, Second, Vitals } from "#built/api/reports/survey-reports.js";
import type { NodeState } from "../parts/marks.js";
import type { Beat } from "../parts/wave.js";
import { type Live, SECONDS_SHOWN } from "./live.js";

export interface NodeView {
  readonly id: string;
  readonly state: NodeState;
  /** The node as the asked node sees it. */
  readonly member: NodeStatus;
  /** What the node tells of itself, or why it does not. */
  readonly vitals: Vitals | undefined;
  readonly missing: Missing | undefined;
  /** The node's figures for each second that is shown, the newest last. */
  readonly seconds: readonly (Second | undefined)[];
  readonly beats: readonly Beat[];
  readonly now: Second | undefined;
  /** The number of hints that other nodes keep for this one. */
  readonly hints: number;
  /** The node is not simply up, or an error is about it. */
  readonly needsLook: boolean;
}

/** A second that has only just ended may not be recorded by all nodes yet. */
const SETTLED_MS = 200;

export function nodeViews({ overview, seconds: all }: Live): NodeView[] {
  const { at, cluster, findings } = overview;
  // A cluster that has just started gets fewer minutes, so that its waves fill the width.
  const minutes = Math.ceil(Math.max(1, cluster.uptimeMs, ...overview.vitals.map(({ uptimeMs }) => uptimeMs)) / 60_000);
  const length = Math.min(SECONDS_SHOWN, 60 * minutes);
  const first = Math.floor((at - SETTLED_MS) / 1000) - length + 1;
  const secondsOf = (id: string) => Array.from({ length }, (_, index) => all.get(id)?.get(first + index));
  const own = secondsOf(cluster.self);
  const hints = overview.vitals.flatMap((vitals) => vitals.hints ?? []);
  const cutOff = findings.flatMap(({ kind, nodes }) => (kind === "cut-off" ? nodes : []));
  return cluster.nodes.map((member) => {
    const id = member.node;
    const seconds = secondsOf(id);
    const vitals = overview.vitals.find(({ self }) => self === id);
    // A node that is down now has been so since the last second that says so, also in seconds that were not recorded.
    let wasDown = false;
    const beats = seconds.map((second, index): Beat => {
      wasDown = own[index] === undefined ? wasDown : own[index].down?.includes(id) === true;
      return second ?? (wasDown ? "away" : undefined);
    });
    const state = cutOff.includes(id) ? "cut" : stateOf(member, vitals?.slowDisk !== undefined);
    return {
      id,
      state,
      needsLook: state !== "up" || findings.some(({ level, nodes }) => level === "error" && nodes.includes(id)),
      member,
      vitals,
      missing: overview.missing.find(({ node }) => node === id),
      seconds,
      beats,
      now: member.state === "down" ? undefined : seconds.slice(-3).findLast((second) => second !== undefined),
      hints: hints.reduce((sum, kept) => sum + (kept.node === id ? kept.hints : 0), 0),
    };
  });
}

function stateOf({ state, flapping, membership, rebuilding = 0 }: NodeStatus, hasSlowDisk: boolean): NodeState {
  if (flapping) return "suspect";
  if (state === "down") return "down";
  if (rebuilding > 0) return "rebuilding";
  if (hasSlowDisk) return "slow";
  return membership === "suspect" ? "suspect" : "up";
}

/** The sum of a figure over these seconds. */
export function sumOf(seconds: readonly (Second | undefined)[], figure: (second: Second) => number): number {
  return seconds.reduce((sum, second) => sum + (second === undefined ? 0 : figure(second)), 0);
}

/** A time for each second that is shown; null for a second without requests. */
type Line = (number | null)[];

/** The lines of the chart. `typical` is the median at the middle node: medians cannot be put together exactly. */
export function latencyLines(nodes: readonly NodeView[]): { typical: Line; slowest: Line } {
  const seconds = (nodes[0]?.seconds ?? []).map((_, index) => nodes.map((node) => node.seconds[index]));
  return {
    typical: seconds.map((all) => medianOf(all.map((second) => second?.p50Ms ?? null))),
    slowest: seconds.map((all) => Math.max(0, ...all.map((second) => second?.p99Ms ?? 0)) || null),
  };
}

export function medianOf(times: Readonly<Line>): number | null {
  const sorted = times.filter((time) => time !== null).sort((one, other) => one - other);
  return sorted[sorted.length >> 1] ?? null;
}
