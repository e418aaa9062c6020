/**
 * Changes that have waited for the same keys (key-queues.ts). They run together when the group is the first in the queues
 * of all its keys.
 */

export interface GroupMember {
  /** When the change is refused if it has not begun, by `performance.now()`. */
  readonly untilMs: number;
  readonly reject: (thrown: unknown) => void;
}

export abstract class WaitingGroup<Member extends GroupMember> {
  /** The ids of the keys in whose queues the group has a place. */
  readonly ids: Set<string> = new Set();
  bytes = 0;
  protected readonly members: Member[] = [];
  private freeKeys = 0;
  private ended: PromiseWithResolvers<void> | undefined;

  /** Groups stand in all queues in the order of their numbers, so no two wait for each other. */
  constructor(readonly number: number) {}

  get hasBegun(): boolean {
    return this.freeKeys === this.ids.size;
  }

  /** Tells the group that one more of its keys is free. Resolves when all its changes have ended. */
  take(): Promise<void> {
    this.freeKeys++;
    if (this.hasBegun) return this.run();
    this.ended ??= Promise.withResolvers();
    return this.ended.promise;
  }

  /** Makes up to `count` changes from the first on, and takes them out of `members`. */
  protected abstract runFirst(count: number): Promise<void>;
  protected abstract hasChangedNothing(thrown: unknown): boolean;
  protected abstract lateRefusal(): unknown;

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
        if (count > 1 && this.hasChangedNothing(thrown)) countMax = Math.ceil(count / 2);
        else for (const { reject } of members.splice(0, count)) reject(thrown);
      }
    }
    this.ended?.resolve();
  }

  private refuseLate(): void {
    const nowMs = performance.now();
    while ((this.members[0]?.untilMs ?? nowMs) < nowMs) this.members.shift()?.reject(this.lateRefusal());
  }
}
