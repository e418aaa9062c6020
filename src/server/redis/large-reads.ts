/**
 * Commands that read more exact keys than a usual transaction has, such as the MGET of a cache. They show no transaction
 * in part, but are no snapshot: see core/agreement/transactions/untorn-read.ts.
 *
 * They stand in no queue of a key, where they would hold up the writers at this node. Their lane keeps them in order with
 * the other commands of their connection. Among each other they run side by side, so each reads those keys again of which
 * an earlier one has found a later version.
 *
 * Only the replies of the steps are kept, so an EXISTS may read more than the budget holds.
 */

import type { UntornRead } from "../../core/agreement/transactions/untorn-read.js";
import { bytesOfView, type View } from "../../core/crdt/lattice.js";
import type { Edge } from "../edge/edge.js";
import { type Account, Claim } from "../edge/read-budget.js";
import { type CommandStep, STEPS_MAX } from "./command.js";
import { type KeyChanges, runStep } from "./key-changes.js";
import type { Target } from "./keyspace.js";
import { ATOMIC_KEYS_MAX, atomicTimeoutMs, lastingRefusal, type NodeRequests } from "./node-requests.js";
import { checkReplyBytes, Refusal, type Reply, sizeOf } from "./reply.js";
import { memoryOf } from "./reply-room.js";
import type { Statistics } from "./statistics.js";

const TORN = new Refusal(
  `TRYAGAIN transactions changed these keys all the time, and a read of more than ${ATOMIC_KEYS_MAX} keys locks none: read fewer at once`,
);

export interface LargeReadDeps {
  readonly edge: Pick<Edge, "node" | "limits">;
  readonly requests: NodeRequests;
  readonly changes: KeyChanges;
  readonly counts: Pick<Statistics, "countReads">;
}

interface ReadKey {
  readonly target: Target;
  /** The places of the key's steps in the command, which may name it several times. */
  readonly places: number[];
  /** Pays for the key's value while it is read, and then for the replies of its steps. */
  readonly claim: Claim;
  wasRead: boolean;
}

/** The time of the version that a read has shown of each key, by the key's id. */
type Shown = ReadonlyMap<string, number>;

/** What the large reads of a connection that are under way will show. One that fails shows nothing. */
export type LargeReadsUnderWay = Set<Promise<Shown>>;

export class LargeRead {
  private readonly keys: readonly ReadKey[];
  private readonly replies: Reply[];
  private replyBytes = 0;

  /** `targets` has the key of each step. */
  constructor(
    private readonly deps: LargeReadDeps,
    private readonly steps: readonly CommandStep[],
    targets: readonly Target[],
    private readonly account: Account,
  ) {
    const byId = new Map<string, ReadKey>();
    for (const [place, target] of targets.entries()) {
      const newKey = (): ReadKey => ({ target, places: [], claim: new Claim(account), wasRead: false });
      byId.getOrInsertComputed(target.id, newKey).places.push(place);
    }
    this.keys = [...byId.values()];
    this.replies = steps.map(() => null);
  }

  /** Resolves to the reply of each step. */
  async run(underWay: LargeReadsUnderWay): Promise<Reply[]> {
    const reading = this.readAfter([...underWay]);
    const shown = reading.catch((): Shown => new Map());
    underWay.add(shown);
    try {
      await reading;
      return this.replies;
    } catch (thrown) {
      throw lastingRefusal(thrown, this.account) ?? thrown;
    } finally {
      underWay.delete(shown);
    }
  }

  private async readAfter(earlierReads: readonly Promise<Shown>[]): Promise<Shown> {
    const targets = this.keys.map(({ target }) => target);
    const mayLock = targets.length <= ATOMIC_KEYS_MAX;
    const read = await new Promise<UntornRead>((done) => this.deps.edge.node.beginUntornRead(targets, mayLock, done));
    await this.readUntilWhole(read);

    const earlier = await Promise.all(earlierReads);
    const isBehind = ({ id }: Target, index: number) =>
      earlier.some((shown) => (shown.get(id) ?? 0) > read.versionUsOf(index));
    const behind = targets.flatMap((target, index) => (isBehind(target, index) ? index : []));
    if (behind.length > 0) {
      read.readAgain(behind);
      await this.readUntilWhole(read);
    }
    return new Map(targets.map(({ id }, index) => [id, read.versionUsOf(index)]));
  }

  private async readUntilWhole(read: UntornRead): Promise<void> {
    for (let round = read.nextRound(); round.kind !== "whole"; round = read.nextRound()) {
      if (round.kind === "torn") throw TORN;
      if (round.kind === "each") await this.readEach(read, round.indexes);
      else await this.readTogether(read, round.indexes);
    }
  }

  private async readEach(read: UntornRead, indexes: readonly number[]): Promise<void> {
    const { requests, edge } = this.deps;
    const timeoutMs = atomicTimeoutMs(edge.limits, this.keys.length);
    const readOne = async (index: number) => {
      const { target, claim } = this.keys[index] as ReadKey;
      await this.take(read, index, await requests.read(target, "QUORUM", claim, timeoutMs));
    };
    for (let from = 0; from < indexes.length; from += STEPS_MAX) {
      // No read may go on after the command has its reply, because nothing would count it.
      const ends = await Promise.allSettled(indexes.slice(from, from + STEPS_MAX).map(readOne));
      const failed = ends.find((end) => end.status === "rejected");
      if (failed !== undefined) throw failed.reason;
    }
  }

  private async readTogether(read: UntornRead, indexes: readonly number[]): Promise<void> {
    const keys = indexes.map((index) => this.keys[index] as ReadKey);
    for (const key of keys) this.forget(key);

    const claim = new Claim(this.account);
    const targets = keys.map(({ target }) => target);
    const views = await this.deps.requests.readTogether(targets, claim);
    for (const [at, index] of indexes.entries()) await this.take(read, index, views[at] as View);
    claim.hold(0);
  }

  /** Runs the steps of a key on what a round has found. */
  private take(read: UntornRead, index: number, view: View): Promise<void> {
    const { changes, counts } = this.deps;
    const key = this.keys[index] as ReadKey;
    read.onView(index, view);
    return changes.slices.run(() => {
      this.forget(key);
      const draft = changes.draftOf(key.target, view);
      const steps = key.places.map((place) => this.steps[place] as CommandStep);
      if (!key.wasRead) counts.countReads(steps, draft);
      key.wasRead = true;

      const own = steps.map((step) => {
        checkReplyBytes(this.replyBytes);
        // Only the reply of a write is deferred.
        const reply = runStep(step, draft) as Reply;
        this.replyBytes += sizeOf(reply);
        return reply;
      });
      for (const [at, place] of key.places.entries()) this.replies[place] = own[at] as Reply;
      key.claim.holdFinally(memoryOf(own, bytesOfView(view)));
    });
  }

  /** Drops the replies that an earlier round has made for a key. */
  private forget({ places, claim, wasRead }: ReadKey): void {
    for (const place of wasRead ? places : []) {
      this.replyBytes -= sizeOf(this.replies[place] as Reply);
      this.replies[place] = null;
    }
    claim.hold(0);
  }
}
