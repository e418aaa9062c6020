/**
 * Changes several agreed keys atomically. The keys are read, the steps work on one draft for each, and a transaction
 * stores the drafts if no key has changed since its read. Otherwise all begins again. Changes that have waited together
 * work on the same drafts, one after the other.
 */

import { TRANSACTION_BYTES_MAX } from "../../core/agreement/transactions/transaction-api.js";
import type { View } from "../../core/crdt/lattice.js";
import type { Epoch } from "../../core/node/late-writes.js";
import type { Edge } from "../edge/edge.js";
import { DraftCommit, retryConflicts } from "../edge/queues/conflict-retries.js";
import type { Claim } from "../edge/read-budget.js";
import { type CommandStep, withReplyLimit } from "./command.js";
import type { DeferredReply, Draft } from "./draft.js";
import {
  hasScript,
  type KeyChanges,
  REPLIES_BYTES_MAX,
  runStep,
  SCRIPTS_MS_MAX,
  UNREAD,
  versionIn,
} from "./key-changes.js";
import type { Target } from "./keyspace.js";
import { ATOMIC_KEYS_MAX, atomicTimeoutMs, conflictErrors, type NodeRequests } from "./node-requests.js";
import { asRefusal, type Refusal, type Reply, sizeOf, unsupported } from "./reply.js";
import { keepPart } from "./reply-room.js";
import type { Statistics } from "./statistics.js";

const LIMITS = `at most ${ATOMIC_KEYS_MAX} keys, and writes at most ${TRANSACTION_BYTES_MAX} bytes`;
export const TOO_LARGE: Refusal = unsupported(
  `an atomic change has ${LIMITS}; nothing was changed: split it, or send a pipeline without MULTI`,
);
/**
 * The most memory of the values that a change has made at one time. It is far more than a change can write, because it
 * may delete them again before its end.
 */
const MADE_BYTES_MAX = 128 * 1024 * 1024;
/** The longest pause before the first retry. It grows with each try. */
const PAUSE_MS = 5;
const CONFLICTS = conflictErrors("these keys");

/** A key that WATCH has named, with the version that it had then. */
export interface Watched {
  readonly target: Target;
  readonly version: string;
}

export interface AtomicChange {
  /** The steps, which run in this order. They run again after a conflict, so they must do nothing but edit drafts. */
  readonly steps: readonly CommandStep[];
  /** The key of each step. */
  readonly targets: readonly Target[];
  readonly watched: readonly Watched[];
  /** The epoch in which the change has joined its queues. */
  readonly epoch?: Epoch;
}

/** All keys of a change, each once. */
export function keysOf({ targets, watched }: Omit<AtomicChange, "steps">): Target[] {
  const all = [...targets, ...watched.map(({ target }) => target)];
  return [...new Map(all.map((target) => [target.id, target])).values()];
}

export function keysOfAll(changes: readonly AtomicChange[]): Target[] {
  return keysOf({ targets: changes.flatMap(keysOf), watched: [] });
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

type KeyOf = (target: Target | undefined) => OpenKey;

export class AtomicChanges {
  constructor(
    private readonly changes: KeyChanges,
    private readonly requests: NodeRequests,
    private readonly edge: Pick<Edge, "limits">,
    private readonly counts: Pick<Statistics, "countReads">,
  ) {}

  /**
   * Returns for each change the replies of its steps, or undefined if a watched key has changed. If the replies are large
   * or the scripts slow, only the first changes are made, and the result is shorter. There is a claim for each key, in the
   * order of `keysOfAll`. The first also pays for what is common to all.
   */
  make(changes: readonly AtomicChange[], claims: readonly Claim[]): Promise<(Reply[] | undefined)[]> {
    if (!changes.some(mayWrite)) return this.tryOnce(changes, claims);
    const place = this.changes.claims.begin(keysOfAll(changes).map(({ id }) => id));
    const timeoutMs = atomicTimeoutMs(this.edge.limits, claims.length);
    return retryConflicts({ place, timeoutMs, pauseMs: PAUSE_MS, errors: CONFLICTS }, () =>
      this.tryOnce(changes, claims),
    );
  }

  private async tryOnce(changes: readonly AtomicChange[], claims: readonly Claim[]): Promise<(Reply[] | undefined)[]> {
    this.changes.refuseIfLate(changes.find(mayWrite)?.epoch);
    const keys = await this.open(changes, claims);
    const keyOf: KeyOf = (target) => keys.get((target as Target).id) as OpenKey;
    const replies: (DeferredReply[] | undefined)[] = [];
    const untilMs = performance.now() + SCRIPTS_MS_MAX;
    let bytes = 0;
    for (const change of changes) {
      const isLate = replies.length > 0 && hasScript(change) && performance.now() > untilMs;
      if (bytes > REPLIES_BYTES_MAX || isLate) break;
      const own = await this.work(change, keyOf, claims[0] as Claim);
      for (const reply of own ?? []) if (typeof reply !== "function") bytes += sizeOf(reply);
      replies.push(own);
    }
    const made = changes.filter((_, index) => replies[index] !== undefined);
    if (made.some(mayWrite)) await this.save(keysOfAll(made).map(keyOf));
    for (const { steps, targets } of made) {
      for (const [index, step] of steps.entries()) this.counts.countReads([step], keyOf(targets[index]).draft);
    }
    return replies.map((own) => own?.map(settled));
  }

  /** Runs the steps of a change, unless a watched key has changed, be it by an earlier change on the same draft. */
  private async work(change: AtomicChange, keyOf: KeyOf, claim: Claim): Promise<DeferredReply[] | undefined> {
    for (const { target, version } of change.watched) {
      const { view, draft } = keyOf(target);
      if (draft.changes.length > 0 || versionIn(view, draft) !== version) return undefined;
    }
    const replies: DeferredReply[] = [];
    let madeBytes = 0;
    for (const [index, step] of withReplyLimit(change.steps).entries()) {
      const { draft } = keyOf(change.targets[index]);
      await keepPart(claim, replies.at(-1), this.edge.limits);
      await step.prepare?.(draft);
      madeBytes -= draft.madeBytes;
      replies.push(await this.changes.slices.run(() => runStep(step, draft)));
      madeBytes += draft.madeBytes;
      if (madeBytes > MADE_BYTES_MAX) throw TOO_LARGE;
    }
    return replies;
  }

  /** Reads the keys, and returns them by their ids. */
  private async open(all: readonly AtomicChange[], claims: readonly Claim[]): Promise<Map<string, OpenKey>> {
    const { changes, requests } = this;
    const targets = keysOfAll(all);
    // A key that is only overwritten is not read, so it cannot cause a conflict.
    const looked = all.map((change) => ({
      ...change,
      targets: change.targets.filter((_, index) => !change.steps[index]?.use.isBlind),
    }));
    const needed = new Set(keysOfAll(looked).map(({ id }) => id));
    // Before a write, single reads are enough: the transaction checks that they belong to one moment.
    const views = all.some(mayWrite)
      ? await Promise.all(
          targets.map((target, index) => (needed.has(target.id) ? this.read(target, claims[index] as Claim) : UNREAD)),
        )
      : await requests.readTogether(targets, claims[0] as Claim);
    const keys = new Map<string, OpenKey>();
    for (const [index, target] of targets.entries()) {
      const view = views[index] as View;
      keys.set(target.id, { target, view, draft: await changes.slices.run(() => changes.draftOf(target, view)) });
    }
    return keys;
  }

  /** The value is kept while the other keys are read. If the budget cannot hold all, the rest is refused at once. */
  private async read(target: Target, claim: Claim): Promise<View> {
    const view = await this.requests.read(target, "QUORUM", claim);
    claim.holdFinally(claim.bytes);
    return view;
  }

  /** Stores the drafts. If they are too large together, it tries their tight form: see `KeyChanges.agreedOp`. */
  private async save(keys: readonly OpenKey[], isTight = false): Promise<void> {
    const commit = new DraftCommit();
    for (const { target, view, draft } of keys) {
      const op = draft.changes.length > 0 ? this.changes.agreedOp(target, draft, isTight) : undefined;
      commit.add(target, view === UNREAD ? undefined : view, op);
      if (commit.writtenBytes <= TRANSACTION_BYTES_MAX) continue;
      if (isTight) throw TOO_LARGE;
      return this.save(keys, true);
    }

    const { writes, checks } = commit;
    const targets = keys.map(({ target }) => target);
    if (writes.length + checks.length > 0) await this.requests.transact(targets, writes, checks);
  }
}

/** Nothing may be thrown once the drafts are stored, because the changes would then be tried again. */
function settled(reply: DeferredReply): Reply {
  try {
    return typeof reply === "function" ? reply() : reply;
  } catch (thrown) {
    return asRefusal(thrown);
  }
}
