/**
 * The refusals of writes over HTTP and in frames that must not begin any more: see core/node/late-writes.ts. A route
 * asks when the whole body has arrived, right before the write would begin.
 */

import { Problem } from "../../api/problem.js";
import type { TimedWrite } from "../../core/node/late-writes.js";
import { AFTER_STANDSTILL, mayBeLate } from "./caller-watch.js";
import type { Edge } from "./edge.js";
import type { Exchange } from "./exchange.js";

/** After this code, the clients of all releases retry for as long as their timeouts allow, however many are refused. */
export const WAITED: Problem = new Problem("overloaded", AFTER_STANDSTILL.detail);
const TOO_OLD = mayBeLate("by its own time, this write was sent so long ago that a repetition may have been forgotten");
/** All first writes of a client whose clock is behind seem old, so they need the same code as `WAITED`. */
const SEEMS_OLD = new Problem("overloaded", TOO_OLD.detail);

/** Refuses a write that may have waited through a standstill, unless its own time shows that it is fresh. */
export function standstillRefusal(exchange: Exchange): Problem | undefined {
  const { edge, epoch } = exchange;
  if (!edge.lateWrites.hasStoodStillSince(epoch) || !edge.lateWrites.isLate(epoch, exchange.sentUs)) return undefined;
  exchange.shakeOffBacklog();
  return WAITED;
}

/** Refuses a write that says it is old. The client's copy of the clock may be the cause, so the response corrects it. */
export function ageRefusal({ lateWrites, node }: Edge, write: TimedWrite): Problem | undefined {
  if (!lateWrites.isTooOld(write)) return undefined;
  const clockMs = node.clockForClient(
    write.attempt ?? { begunUs: write.sentUs as number, repeatedMs: undefined },
    true,
  );
  return clockMs === undefined ? TOO_OLD : SEEMS_OLD.withHeaders(["Murmur-Clock", String(Math.floor(clockMs))]);
}
