/**
 * Requests whose level depends on the settings of their bucket: those of a client with a local level of its own, which
 * does not apply to every bucket (cluster/local-levels.ts), and those of a session in several datacenters.
 */

import { isLocalLevel } from "../../core/ring/overlap.js";
import { BadRequestError } from "../errors.js";
import { awaitNews, countdown, learnNow } from "./cluster-call.js";
import type { RequestDeps } from "./deps.js";
import { type CallBounds, isPatient } from "./operation.js";

/** The bounds of a request that is sent later than its call began. */
type Rest = Omit<CallBounds, "first">;

/** Whether the client may be about to learn something that changes the level of a request. */
export function expectsSettings({ needsSettings, learner }: RequestDeps): boolean {
  return needsSettings === true && (learner.expectsRing || learner.expectsNews);
}

/** Whether a request needs `atKnownLevel`. In a cluster of one datacenter, a local level suits every bucket. */
export function mayChangeLevel(shared: RequestDeps): boolean {
  if (shared.needsSettings !== true) return false;
  return expectsSettings(shared) || shared.knownNodes.localLevels.replication?.hasSeveralDatacenters !== false;
}

/** Whether a node has refused a local level, and has done nothing. */
export function isLevelRefused(error: unknown): error is BadRequestError {
  return error instanceof BadRequestError && isLocalLevel(error.level) && !error.mayHaveApplied;
}

/**
 * Calls `ask`, which must derive its level each time, once the settings of the bucket are known. It is called again if
 * a refusal shows that the bucket has become agreed since the client has learned them.
 */
export function atKnownLevel<Result, Bounds extends CallBounds>(
  shared: RequestDeps,
  bucket: string,
  bounds: Bounds,
  ask: (bounds: Bounds | Rest) => Promise<Result>,
): Promise<Result> {
  return mayChangeLevel(shared) ? askWithSettings(shared, bucket, bounds, ask) : ask(bounds);
}

async function askWithSettings<Result, Bounds extends CallBounds>(
  shared: RequestDeps,
  bucket: string,
  bounds: Bounds,
  ask: (bounds: Bounds | Rest) => Promise<Result>,
): Promise<Result> {
  const { signal, queuedCall, onEarlyRefusal, inDoubtSinceMs, first } = bounds;
  const leftMs = countdown(shared, bounds.timeoutMs);
  const kept = { signal, queuedCall, onEarlyRefusal, inDoubtSinceMs, isPatient: isPatient(bounds) };
  const rest = (): Rest => ({ ...kept, timeoutMs: leftMs() });
  const isExempt = () => shared.knownNodes.localLevels.replication?.agreesAcrossDatacenters(bucket) === true;

  const waits = first === undefined && expectsSettings(shared);
  if (waits) await awaitNews(shared, bounds);
  const wasExempt = first === undefined && isExempt();
  try {
    return await ask(waits ? rest() : bounds);
  } catch (error) {
    if (!isLevelRefused(error) || wasExempt) throw error;
    await learnNow(shared, { timeoutMs: leftMs(), signal, isPatient: kept.isPatient });
    if (!isExempt()) throw error;
    return await ask(rest());
  }
}
