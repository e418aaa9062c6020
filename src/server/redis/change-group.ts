/**
 * Atomic changes of several keys that have waited for the same keys (key-queue.ts), and share a transaction.
 */

import type { Limits } from "../../core/config/limits.js";
import { type Account, Claim } from "../http/server/read-budget.js";
import { type AtomicChange, type AtomicChanges, keysOfAll } from "./atomic-changes.js";
import { FailureRefusal } from "./node-requests.js";
import { Refusal, type Reply } from "./reply.js";
import { memoryOf, release } from "./reply-room.js";

export const WAITED_TOO_LONG: Refusal = new Refusal(
  "TRYAGAIN the command has waited too long for earlier ones on its keys (requestDeadlineMs); nothing was changed",
);

export interface QueuedChange extends AtomicChange {
  /** The id of the connection that has sent the change. */
  readonly session: number;
  readonly account: Account;
  readonly bytes: number;
}

interface Member extends QueuedChange {
  readonly untilMs: number;
  readonly resolve: (replies: Reply[] | undefined) => void;
  readonly reject: (thrown: unknown) => void;
}

interface GroupParts {
  readonly maker: Pick<AtomicChanges, "make">;
  readonly limits: Pick<Limits, "requestDeadlineMs">;
  /** The commands that wait for a key. */
  readonly queueOf: (id: string) => readonly { readonly account: Account }[];
}

export class ChangeGroup {
  /** The ids of the keys in whose queues the group has a place. */
  readonly ids: Set<string> = new Set();
  readonly sessions: Set<number> = new Set();
  bytes = 0;
  private readonly members: Member[] = [];
  private freeKeys = 0;
  private onEnded = (): void => {};
  readonly ended: Promise<void> = new Promise((resolve) => {
    this.onEnded = resolve;
  });

  constructor(
    private readonly parts: GroupParts,
    /** Groups stand in all queues in the order of their numbers, so no two wait for each other. */
    readonly number: number,
    readonly account: Account,
    /** Whether the group only reads, so that it may run beside others that do. */
    readonly isShared: boolean,
  ) {}

  get hasBegun(): boolean {
    return this.freeKeys === this.ids.size;
  }

  add(change: QueuedChange): Promise<Reply[] | undefined> {
    // Reads may rightly wait for longer, until their client has taken its earlier replies.
    const untilMs = this.isShared ? Number.POSITIVE_INFINITY : performance.now() + this.parts.limits.requestDeadlineMs;
    this.sessions.add(change.session);
    this.bytes += change.bytes;
    return new Promise((resolve, reject) => this.members.push({ ...change, untilMs, resolve, reject }));
  }

  /** Tells the group that one more of its keys is free. Resolves when all its changes have ended. */
  take(): Promise<void> {
    this.freeKeys++;
    if (this.hasBegun) void this.run().then(this.onEnded);
    return this.ended;
  }

  /** No change is refused for the size, the keys or the script of another: after a refusal, half as many try. */
  private async run(): Promise<void> {
    const { members } = this;
    let countMax = members.length;
    for (this.refuseLate(); members.length > 0; this.refuseLate()) {
      const count = Math.min(countMax, members.length);
      try {
        await this.runFirst(count);
        countMax = 2 * count;
      } catch (thrown) {
        if (count > 1 && hasChangedNothing(thrown)) countMax = Math.ceil(count / 2);
        else for (const { reject } of members.splice(0, count)) reject(thrown);
      }
    }
  }

  private refuseLate(): void {
    const nowMs = performance.now();
    while ((this.members[0]?.untilMs ?? nowMs) < nowMs) this.members.shift()?.reject(WAITED_TOO_LONG);
  }

  /** Each member leaves the group when it has ended, so that its replies are not kept. */
  private async runFirst(count: number): Promise<void> {
    const { members, parts } = this;
    const changes = members.slice(0, count);
    const { account } = changes[0] as Member;
    const blocked = [members, ...Array.from(this.ids, parts.queueOf)];
    const claims = keysOfAll(changes).map(
      ({ id }) => new Claim(account, this.isShared ? [parts.queueOf(id)] : blocked),
    );
    try {
      const replies = await parts.maker.make(changes, claims);
      const readBytes = Math.ceil(release(claims) / replies.length);
      for (const [index, member] of members.splice(0, replies.length).entries()) {
        new Claim(member.account).hold(memoryOf(replies[index], readBytes));
        member.resolve(replies[index]);
      }
    } finally {
      release(claims);
    }
  }
}

function hasChangedNothing(thrown: unknown): boolean {
  return thrown instanceof FailureRefusal ? !thrown.failure.mayHaveApplied : thrown instanceof Refusal;
}
