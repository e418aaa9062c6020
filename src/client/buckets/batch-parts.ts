/**
 * A batch that goes in two requests. A request has one level for its reads and one for its writes, but a client's own
 * local level does not apply to an agreed bucket that spans datacenters (cluster/local-levels.ts).
 */

import { levelsOf, NO_LEVELS } from "../checks/arguments.js";
import { haveTwoDefaultLevels } from "../cluster/local-levels.js";
import { MurmurError } from "../errors.js";
import { asMaybeApplied } from "../requests/operation.js";
import type { ClientDeps } from "../shared.js";
import type { BatchOptions, BatchRead, BatchReadResult, BatchResult, BatchWriteResult } from "../types/batch-types.js";

type Outcome = PromiseSettledResult<BatchResult>;

export function needsTwoParts(shared: ClientDeps, options: BatchOptions): boolean {
  if (shared.localClientLevels === undefined) return false;
  const named = levelsOf(options, NO_LEVELS);
  return (
    (named.read === undefined && haveTwoDefaultLevels(shared, "read", options.reads ?? [])) ||
    (named.write === undefined && haveTwoDefaultLevels(shared, "write", options.writes ?? []))
  );
}

/** Sends both parts at once. If only one of the requests fails, its error is that of its items. */
export async function inTwoParts(
  { knownNodes }: ClientDeps,
  options: BatchOptions,
  send: (part: BatchOptions) => Promise<BatchResult>,
): Promise<BatchResult> {
  const { reads = [], writes = [] } = options;
  const partOf = ({ bucket }: BatchRead) => Number(knownNodes.localLevels.replication?.agreesAcrossDatacenters(bucket));
  const [ofReads, ofWrites] = [reads.map(partOf), writes.map(partOf)];
  const parts = [0, 1].map((part) => ({
    ...options,
    reads: reads.filter((_, index) => ofReads[index] === part),
    writes: writes.filter((_, index) => ofWrites[index] === part),
  }));
  const outcomes = await Promise.allSettled(parts.map(send));
  throwIfFailed(outcomes, options);

  const results = parts.map((part, index) => resultOf(outcomes[index] as Outcome, part));
  const readsLeft = results.map((result) => result.reads.values());
  const writesLeft = results.map((result) => result.writes.values());
  return {
    reads: ofReads.map((part) => readsLeft[part]?.next().value as BatchReadResult),
    writes: ofWrites.map((part) => writesLeft[part]?.next().value as BatchWriteResult),
  };
}

function throwIfFailed(outcomes: readonly Outcome[], { partial, signal }: BatchOptions): void {
  const errors: unknown[] = outcomes.flatMap((outcome) => (outcome.status === "rejected" ? [outcome.reason] : []));
  for (const error of errors) if (!(error instanceof MurmurError) || error === signal?.reason) throw error;
  const [first] = errors as MurmurError[];
  if (first === undefined || (partial !== false && errors.length < outcomes.length)) return;
  throw outcomes.some(mayHaveApplied) ? asMaybeApplied(first) : first;
}

function mayHaveApplied(outcome: Outcome): boolean {
  return outcome.status === "rejected" ? outcome.reason.mayHaveApplied : outcome.value.writes.length > 0;
}

function resultOf(outcome: Outcome, { reads = [], writes = [] }: BatchOptions): BatchResult {
  if (outcome.status === "fulfilled") return outcome.value;
  const failure = { ok: false, error: outcome.reason as MurmurError } as const;
  return { reads: reads.map(() => failure), writes: writes.map(() => failure) };
}
