/**
 * Puts with an expiry at a node whose clock has just been stepped. They come before that node's next pings, which the
 * puts that are drawn at random seldom do.
 */
import type { ScriptStep } from "./script.js";

const TTL_MS = 5000;

/** Repeats the script's first put after each jump of a clock, with an expiry and at the node of that clock. */
export function withPutsAfterJumps(steps: ScriptStep[]): ScriptStep[] {
  const put = steps
    .flatMap(({ deed }) => ("operation" in deed ? deed.operation : []))
    .find(({ kind }) => kind === "put");
  if (put === undefined) return steps;
  return steps.flatMap((step) => {
    const { atMs, deed } = step;
    if (!("fault" in deed) || deed.fault.kind !== "jump") return step;
    return [step, { atMs, deed: { operation: { ...put, node: deed.fault.node, ttlMs: TTL_MS } } }];
  });
}
