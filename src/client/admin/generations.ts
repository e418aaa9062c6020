/**
 * The parameters with which a drop says what it means. It may wait at a stalled node long after its call has ended, and
 * must then leave what has been made since.
 */
import type { Generations } from "../../api/reports/layout-reports.js";
import { MurmurError } from "../errors.js";
import type { AdminCall, Query } from "./requests.js";

/**
 * Reads a generation of a bucket or of one of its features, and returns the query of its drop. That is empty if a node of
 * an earlier release has answered, which knows no such parameters.
 */
export async function dropQuery(
  call: AdminCall,
  bucket: string,
  generationIn: (generations: Generations) => number | undefined,
): Promise<Query> {
  try {
    const generations = await call.ask<Generations>("GET", `/v1/generations/${bucket}`, "generation", {}, true);
    // The deadline is by the node's clock, so that of this machine does not matter.
    return { generation: generationIn(generations) ?? 0, deadline: Math.floor(generations.clockMs + call.leftMs()) };
  } catch (error) {
    if (error instanceof MurmurError && error.code === "not-found") return {};
    throw error;
  }
}
