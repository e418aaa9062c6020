/**
 * The parameters with which a drop says what it means. It may wait at a stalled node long after its call has ended, and
 * must then leave what has been made since.
 */
import type { Generations } from "../../api/reports/layout-reports.js";
import type { AdminCall, Query } from "./requests.js";

/** What a drop removes: a whole bucket, its feed, or one of its indexes. */
export type DropTarget = "bucket" | "feed" | { readonly index: string };

/**
 * The query of a drop that must take place within `withinMs` of the read of `generations`. The deadline is by the
 * node's clock, so the clock of this machine does not matter.
 */
export function dropParameters(generations: Generations, target: DropTarget, withinMs: number): Record<string, string> {
  const deadline = Math.floor(generations.clockMs + withinMs);
  return { generation: String(generationOf(generations, target) ?? 0), deadline: String(deadline) };
}

function generationOf({ generation, feed, indexes }: Generations, target: DropTarget): number | undefined {
  if (target === "bucket") return generation;
  return target === "feed" ? feed : indexes.find(({ name }) => name === target.index)?.generation;
}

/** Reads the generations of a bucket, and returns the query of a drop. */
export async function dropQuery(call: AdminCall, bucket: string, target: DropTarget): Promise<Query> {
  const generations = await call.ask<Generations>("GET", `/v1/generations/${bucket}`, "generation");
  return dropParameters(generations, target, call.leftMs());
}
