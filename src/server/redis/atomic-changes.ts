/**
 * Changes several agreed keys atomically. The keys are read, the steps work on one draft for each, and a transaction
 * stores the drafts if no key has changed since its read. Otherwise all begins again.
 */

import {
  TRANSACTION_BYTES_MAX,
  TRANSACTION_KEYS_MAX,
  type TransactionCheck,
  type TransactionWrite,
} from "../../core/agreement/transactions/transaction-api.js";
import { NO_VERSION } from "../../core/crdt/agreed.js";
import { lastStampOf } from "../../core/crdt/causal-context.js";
import type { View } from "../../core/crdt/lattice.js";
import { OnceAMinute } from "../../util/once-a-minute.js";
import type { Edge } from "../http/server/edge.js";
import type { Claim } from "../http/server/read-budget.js";
import { type Step, withReplyLimit } from "./command.js";
import { retryConflicts } from "./conflict-retries.js";
import type { DeferredReply, Draft } from "./draft.js";
import { type KeyChanges, runStep, UNREAD, versionIn } from "./key-changes.js";
import type { Target } from "./keyspace.js";
import type { NodeRequests } from "./node-requests.js";
import { type Refusal, type Reply, unsupported } from "./reply.js";
import { keepPart } from "./reply-room.js";
import type { Statistics } from "./statistics.js";

const LIMITS = `at most ${TRANSACTION_KEYS_MAX} keys, and writes at most ${TRANSACTION_BYTES_MAX} bytes`;
export const TOO_LARGE: Refusal = unsupported(`an atomic change has ${LIMITS}`);
/** The longest pause before the first retry. It grows with each try. */
const PAUSE_MS = 5;

/** A key that WATCH has named, with the version that it had then. */
export interface Watched {
  readonly target: Target;
  readonly version: string;
}

export interface AtomicChange {
  /** The steps, which run in this order. They run again after a conflict, so they must do nothing but edit drafts. */
  readonly steps: readonly Step[];
  /** The key of each step. */
  readonly targets: readonly Target[];
  readonly watched: readonly Watched[];
}

/** A change with a claim for each of its keys, in the order of `keysOf`. The first also pays for what is common to all. */
interface PaidChange extends AtomicChange {
  readonly claims: readonly Claim[];
}

/** All keys of a change, each once. */
export function keysOf({ targets, watched }: Omit<AtomicChange, "steps">): Target[] {
  const all = [...targets, ...watched.map(({ target }) => target)];
  return [...new Map(all.map((target) => [target.id, target])).values()];
}

export function mayWrite({ steps }: Pick<AtomicChange, "steps">): boolean {
  return steps.some(({ use }) => use.writes);
}

/** One key during one try. */
interface OpenKey {
  readonly target: Target;
  readonly view: View;
  readonly draft: Draft;
}

export class AtomicChanges {
  private readonly warnings = new OnceAMinute();

  constructor(
    private readonly changes: KeyChanges,
    private readonly requests: NodeRequests,
    private readonly edge: Pick<Edge, "limits" | "log">,
    private readonly counts: Pick<Statistics, "countReads">,
  ) {}

  /** Returns the reply of each step, or undefined if a watched key has changed. */
  make(change: PaidChange): Promise<Reply[] | undefined> {
    if (!mayWrite(change)) return this.tryOnce(change);
    const turn = this.changes.turns.begin(keysOf(change).map(({ id }) => id));
    const deadlineMs = this.edge.limits.requestDeadlineMs;
    return retryConflicts({ turn, deadlineMs, pauseMs: PAUSE_MS, what: "these keys" }, () => this.tryOnce(change));
  }

  /** Tells the operator of a command that was too large to be atomic. Its client is not told. */
  warnNotAtomic(command: string): void {
    const times = this.warnings.count(performance.now());
    if (times === 0) return;
    this.edge.log.warn(`a Redis client's ${command} was not atomic: an atomic change has ${LIMITS}`, { times });
  }

  private async tryOnce(change: PaidChange): Promise<Reply[] | undefined> {
    const keys = await this.open(change);
    const keyOf = (target: Target | undefined): OpenKey => keys.get((target as Target).id) as OpenKey;
    for (const { target, version } of change.watched) {
      const { view, draft } = keyOf(target);
      if (versionIn(view, draft) !== version) return undefined;
    }
    const replies: DeferredReply[] = [];
    for (const [index, step] of withReplyLimit(change.steps).entries()) {
      const { draft } = keyOf(change.targets[index]);
      await keepPart(change.claims[0] as Claim, replies.at(-1), this.edge.limits);
      await step.prepare?.(draft);
      replies.push(await this.changes.slices.run(() => runStep(step, draft)));
    }
    if (mayWrite(change)) await this.save([...keys.values()]);
    for (const [index, step] of change.steps.entries())
      this.counts.countReads([step], keyOf(change.targets[index]).draft);
    return replies.map((reply) => (typeof reply === "function" ? reply() : reply));
  }

  /** Reads the keys, and returns them by their ids. */
  private async open(change: PaidChange): Promise<Map<string, OpenKey>> {
    const { changes, requests } = this;
    const targets = keysOf(change);
    // A key that is only overwritten is not read, so it cannot cause a conflict.
    const looked = change.targets.filter((_, index) => !change.steps[index]?.use.isBlind);
    const needed = new Set(keysOf({ targets: looked, watched: change.watched }).map(({ id }) => id));
    // Before a write, single reads are enough: the transaction checks that they belong to one moment.
    const views = mayWrite(change)
      ? await Promise.all(
          targets.map((target, index) =>
            needed.has(target.id) ? requests.read(target, "QUORUM", change.claims[index]) : UNREAD,
          ),
        )
      : await requests.readTogether(targets, change.claims[0] as Claim);
    const keys = new Map<string, OpenKey>();
    for (const [index, target] of targets.entries()) {
      const view = views[index] as View;
      keys.set(target.id, { target, view, draft: await changes.slices.run(() => changes.draftOf(target, view)) });
    }
    return keys;
  }

  /** Stores the drafts. If they are too large together, it tries their tight form: see `KeyChanges.agreedOp`. */
  private async save(keys: readonly OpenKey[], isTight = false): Promise<void> {
    const writes: TransactionWrite[] = [];
    const checks: TransactionCheck[] = [];
    let bytes = 0;
    for (const { target, view, draft } of keys) {
      const { bucket, key } = target;
      const version = lastStampOf(view.context) ?? NO_VERSION;
      const condition = view === UNREAD ? undefined : ({ kind: "unchanged", version } as const);
      if (draft.changes.length > 0) {
        const op = this.changes.agreedOp(target, draft, isTight);
        bytes += op.kind === "put" ? op.value.length : 0;
        if (bytes > TRANSACTION_BYTES_MAX && !isTight) return this.save(keys, true);
        if (bytes > TRANSACTION_BYTES_MAX) throw TOO_LARGE;
        writes.push({ bucket, key, op, condition });
      } else if (condition !== undefined) checks.push({ bucket, key, condition });
    }
    if (writes.length + checks.length > 0) await this.requests.transact(writes, checks);
  }
}
