/**
 * What `create`, `compareAndSet`, `update` and locks share: the options of their requests, and the meaning of a refusal.
 */

import type { EveryField } from "../../util/every-field.js";
import { type Levels, levelOf } from "../checks/arguments.js";
import { MurmurError } from "../errors.js";
import type { CreateOptions, GetOptions, PutOptions, UpdateOptions } from "../types/options.js";

/** The options of a write that needs this version, in whatever bucket. */
export function conditionOf(version: string | undefined): PutOptions {
  return { version, ifAbsent: version === undefined };
}

/** The options of a conditional write, with an idempotency key: so it can be repeated. */
export function withIdempotencyKey<Options extends CreateOptions>(options: Options): Options {
  return { ...options, idempotencyKey: options?.idempotencyKey ?? true };
}

/** The levels that may be less than a majority of all replicas. */
const MAY_BE_STALE = /^(ONE|TWO|THREE|LOCAL_ONE|LOCAL_QUORUM|[1-9]\d*)$/i;

/**
 * The options of the read that belongs to such a write. It is linearizable, because no condition tests it if the caller
 * decides not to write.
 */
export function readingOf(options: UpdateOptions, defaults: Levels): GetOptions {
  const { timeoutMs, signal, sort, hedge, readRepair } = options as GetOptions;
  const level = levelOf("r", options, defaults) ?? "QUORUM";
  const r = MAY_BE_STALE.test(String(level)) ? "QUORUM" : level;
  const reading = { r, timeoutMs, signal, sort, hedge, readRepair };
  return reading satisfies EveryField<GetOptions, "consistency" | "w" | "merge" | "single" | "written">;
}

/**
 * The result of a conditional write; undefined if the condition did not hold, so that nothing was written.
 *
 * An earlier attempt may still be on its way. No version comes back, so it cannot be made any more if it needs one. But a
 * key may be deleted, and then created by that attempt.
 */
export async function ifMet<Result>(written: Promise<Result>, needsVersion: boolean): Promise<Result | undefined> {
  try {
    return await written;
  } catch (error) {
    if (isUnmet(error) && (needsVersion || !error.mayHaveApplied)) return undefined;
    throw error;
  }
}

export function isUnmet(error: unknown): error is MurmurError {
  return error instanceof MurmurError && error.code === "precondition-failed";
}
