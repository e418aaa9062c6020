/**
 * The checker of sessions. It knows only the values that a session was told, and no causal contexts.
 *
 * Registers and counters have a rank that never falls: the stamp, or the sum of increments that are all 1. Sets and
 * siblings have items, each of which is written once. A session must keep seeing an item until somebody has tried to
 * remove it, and must not see it again once it has seen it go.
 */
import { lastStampOf } from "../../core/crdt/causal-context.js";
import type { View } from "../../core/crdt/lattice.js";
import { textOf } from "../../util/bytes.js";
import { jsonValueOf } from "./model.js";

export type SessionType = "register" | "counter" | "set" | "siblings";

/** What a session knows of one key. */
export interface Knowledge {
  readonly rank: bigint;
  readonly items: readonly string[];
  readonly gone: readonly string[];
}

export const NO_KNOWLEDGE: Knowledge = { rank: 0n, items: [], gone: [] };

/** What a view shows. */
export function shownBy(type: SessionType, view: View): Knowledge {
  if (type === "set") return { ...NO_KNOWLEDGE, items: (jsonValueOf(view) ?? []) as string[] };
  if (type === "siblings") return { ...NO_KNOWLEDGE, items: view.contents.map(({ value }) => textOf(value) ?? "") };
  if (type === "counter") return { ...NO_KNOWLEDGE, rank: BigInt((jsonValueOf(view) ?? 0) as number) };
  const stamp = lastStampOf(view.context);
  return { ...NO_KNOWLEDGE, rank: stamp === undefined ? 0n : (BigInt(stamp.timeUs) << 64n) + stamp.actor };
}

/**
 * What is wrong with a response to a call that began with `before`. `removed` has the items that may have been removed.
 */
export function whyStale(before: Knowledge, shown: Knowledge, removed: ReadonlySet<string>): string | undefined {
  if (shown.rank < before.rank) return `went back from ${before.rank} to ${shown.rank}`;
  const lost = before.items.find((item) => !shown.items.includes(item) && !removed.has(item));
  if (lost !== undefined) return `lacks ${lost}`;
  const back = before.gone.find((item) => shown.items.includes(item));
  return back && `has ${back} again`;
}

export function joinKnowledge(a: Knowledge, b: Knowledge): Knowledge {
  const gone = [...new Set([...a.gone, ...b.gone])];
  const items = [...new Set([...a.items, ...b.items])].filter((item) => !gone.includes(item));
  return { rank: a.rank > b.rank ? a.rank : b.rank, items, gone };
}
