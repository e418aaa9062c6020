/**
 * Redis and DynamoDB change agreed keys optimistically: they read the keys, edit drafts, and commit the drafts if no
 * key has changed since its read. A change that has lost to another node's change is repeated.
 */

import { setTimeout as pause } from "node:timers/promises";
import type {
  TransactionCheck,
  TransactionKey,
  TransactionWrite,
} from "../../../core/agreement/transactions/transaction-api.js";
import { NO_VERSION } from "../../../core/crdt/agreement/agreed.js";
import { lastStampOf } from "../../../core/crdt/causal-context.js";
import type { View } from "../../../core/crdt/lattice.js";
import type { QueuePlace } from "./key-claims.js";

/** The writes and checks of a transaction that stores drafts. */
export class DraftCommit {
  readonly writes: TransactionWrite[] = [];
  readonly checks: TransactionCheck[] = [];
  writtenBytes = 0;

  /** `view` is undefined if the key was not read, and `op` if its draft was not edited. */
  add({ bucket, key, sort }: TransactionKey, view: View | undefined, op: TransactionWrite["op"] | undefined): void {
    const condition = view && ({ kind: "unchanged", version: lastStampOf(view.context) ?? NO_VERSION } as const);
    if (op !== undefined) this.writes.push({ bucket, key, sort, op, condition });
    else if (condition !== undefined) this.checks.push({ bucket, key, sort, condition });
    if (op?.kind === "put") this.writtenBytes += op.value.length;
  }
}

/** How a protocol's errors express conflicts. */
export interface ConflictErrors {
  isConflict(thrown: unknown): boolean;
  /** Makes what is thrown if the change has lost until its deadline. */
  lastingConflict(): unknown;
}

interface ConflictRetries {
  readonly place: QueuePlace;
  readonly timeoutMs: number;
  /** The longest pause before the first retry. It grows with each try, up to `GROWTH_MAX` times. */
  readonly pauseMs: number;
  readonly errors: ConflictErrors;
}

const GROWTH_MAX = 8;

export async function retryConflicts<Result>(
  { place, timeoutMs, pauseMs, errors }: ConflictRetries,
  tryOnce: () => Promise<Result>,
): Promise<Result> {
  const untilMs = performance.now() + timeoutMs;
  try {
    for (let tries = 1; ; tries++) {
      await place.wait(tries > 1);
      try {
        return await tryOnce();
      } catch (thrown) {
        if (!errors.isConflict(thrown)) throw thrown;
        if (performance.now() > untilMs) throw errors.lastingConflict();
        await pause(Math.random() * pauseMs * Math.min(tries, GROWTH_MAX));
      }
    }
  } finally {
    place.end();
  }
}
