/**
 * Atomic changes of several keys that have waited for the same keys (key-queue.ts), and share a transaction.
 */

import type { Limits } from "../../core/config/limits.js";
import { type GroupMember, WaitingGroup } from "../edge/queues/waiting-group.js";
import { type Account, Claim } from "../edge/read-budget.js";
import { type AtomicChange, type AtomicChanges, keysOfAll } from "./atomic-changes.js";
import { atomicTimeoutMs, FailureRefusal, lastingRefusal } from "./node-requests.js";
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

interface Member extends QueuedChange, GroupMember {
  readonly queuedMs: number;
  readonly resolve: (replies: Reply[] | undefined) => void;
}

interface GroupDeps {
  readonly maker: Pick<AtomicChanges, "make">;
  readonly limits: Pick<Limits, "requestDeadlineMs">;
  /** The commands that wait for a key. */
  readonly queueOf: (id: string) => readonly { readonly account: Account }[];
  /** Called once for each key that a transaction has written, with the time when the first of its writers was queued. */
  readonly onWritten: (id: string, queuedMs: number) => void;
}

export class ChangeGroup extends WaitingGroup<Member> {
  readonly sessions: Set<number> = new Set();

  constructor(
    private readonly deps: GroupDeps,
    number: number,
    readonly account: Account,
    /** Whether the group only reads, so that it may run beside others that do. */
    readonly isShared: boolean,
  ) {
    super(number);
  }

  add(change: QueuedChange): Promise<Reply[] | undefined> {
    // Reads may rightly wait for longer, until their client has taken its earlier replies.
    const waitMs = this.isShared ? Number.POSITIVE_INFINITY : atomicTimeoutMs(this.deps.limits, this.ids.size);
    const queuedMs = performance.now();
    const untilMs = queuedMs + waitMs;
    this.sessions.add(change.session);
    this.bytes += change.bytes;
    return new Promise((resolve, reject) => this.members.push({ ...change, queuedMs, untilMs, resolve, reject }));
  }

  protected hasChangedNothing(thrown: unknown): boolean {
    return thrown instanceof FailureRefusal ? !thrown.failure.mayHaveApplied : thrown instanceof Refusal;
  }

  protected lateRefusal(): Refusal {
    return WAITED_TOO_LONG;
  }

  /** Each member leaves the group when it has ended, so that its replies are not kept. */
  protected async runFirst(count: number): Promise<void> {
    const { members, deps } = this;
    const changes = members.slice(0, count);
    const { account } = changes[0] as Member;
    const blocked = [members, ...Array.from(this.ids, deps.queueOf)];
    const claims = keysOfAll(changes).map(({ id }) => new Claim(account, this.isShared ? [deps.queueOf(id)] : blocked));
    try {
      const replies = await deps.maker.make(changes, claims);
      this.noteWrites(changes.filter((_, index) => replies[index] !== undefined));
      const readBytes = Math.ceil(release(claims) / replies.length);
      for (const [index, member] of members.splice(0, replies.length).entries()) {
        new Claim(member.account).hold(memoryOf(replies[index], readBytes));
        member.resolve(replies[index]);
      }
    } catch (thrown) {
      throw lastingRefusal(thrown, account) ?? thrown;
    } finally {
      release(claims);
    }
  }

  private noteWrites(made: readonly Member[]): void {
    const noted = new Set<string>();
    for (const { steps, targets, queuedMs } of made) {
      for (const [index, { id }] of targets.entries()) {
        if (noted.has(id) || !steps[index]?.use.writes) continue;
        noted.add(id);
        this.deps.onWritten(id, queuedMs);
      }
    }
  }
}
