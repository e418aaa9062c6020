/**
 * The parameters with which a drop says what it means, so that it destroys nothing that is made after the command has ended.
 */
import type { Generations } from "../../api/reports/layout-reports.js";
import type { ClusterRequest } from "../connection/cluster.js";
import { type AskClusterLog, EarlierRelease } from "./requests.js";

/**
 * Reads a generation of a bucket or of one of its features. The returned function makes the query of a drop that is sent
 * at once. That query is empty if a node of an earlier release has answered, which knows no such parameters.
 */
export async function dropQueryFor(
  ask: AskClusterLog,
  bucket: string,
  generationIn: (generations: Generations) => number | undefined,
): Promise<() => ClusterRequest["query"]> {
  try {
    const generations = await ask<Generations>("GET", `/v1/generations/${bucket}`);
    const readMs = performance.now();
    return () => ({
      generation: String(generationIn(generations) ?? 0),
      deadline: String(Math.floor(generations.clockMs + (performance.now() - readMs) + ask.timeoutMs)),
    });
  } catch (error) {
    if (error instanceof EarlierRelease) return () => ({});
    throw error;
  }
}
