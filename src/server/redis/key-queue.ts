/**
 * The queue of each key at this node. Commands that come while one is under way wait, and then share one read and one
 * write. So a connection's commands on a key keep their order, and a hot key costs few round trips.
 */

import type { Limits } from "../../core/config/limits.js";
import { TransientMap } from "../../util/transient-map.js";
import { type Account, Claim } from "../http/server/read-budget.js";
import type { Job, KeyChanges } from "./key-changes.js";
import type { Target } from "./keyspace.js";
import { FailureRefusal } from "./node-requests.js";
import { asRefusal, JobRefusal, type Refusal, type Reply } from "./reply.js";
import { memoryOf } from "./reply-room.js";

interface Waiting {
  readonly job: Job;
  readonly account: Account;
  readonly resolve: (replies: Reply[] | undefined) => void;
  readonly reject: (refusal: Refusal) => void;
}

/** The place of a change of several keys in the queue of one of them. */
interface Turn {
  readonly session: number;
  readonly account: Account;
  /** Whether the change only reads, so that it may run beside others that do. */
  readonly isShared: boolean;
  /** Tells the change that this key is free. Resolves when the change has ended. */
  readonly take: () => Promise<unknown>;
}

type Entry = Waiting | Turn;

/**
 * Each key of a command takes some kilobytes while it is under way, however small its value is. From the first number on,
 * pipelines send their commands on many keys one at a time. From the second, no such command begins.
 */
const CROWDED_ENTRIES = 2048;
const ENTRIES_MAX = 16_384;

export class KeyQueue {
  /** The entries of all queues, and those that are running. */
  private entries = 0;
  private readonly queues = new TransientMap<string, Entry[]>();

  constructor(
    private readonly changes: KeyChanges,
    private readonly limits: Pick<Limits, "valueBytesMax">,
  ) {}

  get isCrowded(): boolean {
    return this.entries >= CROWDED_ENTRIES;
  }

  get isFull(): boolean {
    return this.entries >= ENTRIES_MAX;
  }

  /**
   * Queues a job, and resolves to one reply for each of its steps, or to undefined if its watched key has changed.
   * Rejects if the key could not be read or written.
   */
  add(target: Target, job: Job): Promise<Reply[] | undefined> {
    return new Promise((resolve, reject) => this.enqueue(target, { job, account: job.claim.account, resolve, reject }));
  }

  /**
   * Runs `change` when it is the first in the queues of all these keys, which must differ. It enters all queues at
   * once, so two changes have the same order in each, and cannot wait for each other. It gets a claim for each key.
   */
  addToAll(
    targets: readonly Target[],
    turn: Omit<Turn, "take">,
    change: (claims: readonly Claim[]) => Promise<Reply[] | undefined>,
  ): Promise<Reply[] | undefined> {
    const turnAt = (target: Target) =>
      new Promise<void>((resolve) => {
        const take = (): Promise<unknown> => {
          resolve();
          return ended;
        };
        this.enqueue(target, { ...turn, take });
      });
    const run = async (): Promise<Reply[] | undefined> => {
      const claims = targets.map(({ id }) => new Claim(turn.account, [this.queues.get(id) ?? []]));
      let replies: Reply[] | undefined;
      try {
        replies = await change(claims);
        return replies;
      } finally {
        new Claim(turn.account).hold(memoryOf(replies, release(claims)));
      }
    };
    const result: Promise<Reply[] | undefined> = Promise.all(targets.map(turnAt)).then(run);
    // The queues must not keep the replies while they wait for the other changes that run beside this one.
    const ended: Promise<unknown> = result.then(() => {}, asRefusal);
    return result;
  }

  private enqueue(target: Target, entry: Entry): void {
    this.entries++;
    const queue = this.queues.get(target.id);
    if (queue !== undefined) return void queue.push(entry);
    const first = [entry];
    this.queues.set(target.id, first);
    // The rest of a pipeline may have more for this key.
    queueMicrotask(() => this.work(target, first));
  }

  versionOf(target: Target): Promise<string> {
    return this.changes.versionOf(target);
  }

  private async work(target: Target, queue: Entry[]): Promise<void> {
    while (queue.length > 0) {
      const before = queue.length;
      const ended = this.runNext(target, queue);
      const taken = before - queue.length;
      await ended;
      this.entries -= taken;
    }
    this.queues.delete(target.id);
  }

  /** This is apart from `work`, whose variables would keep an entry and its replies alive after their end. */
  private runNext(target: Target, queue: Entry[]): Promise<unknown> {
    if ("job" in (queue[0] as Entry)) return this.run(target, this.takeAlike(queue));
    return Promise.all(takeTurns(queue).map((turn) => turn.take()));
  }

  /**
   * Takes the first job, and all jobs with the same consistency levels. No job overtakes another of its own connection.
   */
  private takeAlike(queue: Entry[]): Waiting[] {
    if (queue.length === 1) return queue.splice(0) as Waiting[];
    const { job: first } = queue[0] as Waiting;
    const taken: Waiting[] = [];
    const passed = new Set<number>();
    let bytes = 0;
    for (const waiting of queue.splice(0)) {
      if (!("job" in waiting)) {
        queue.push(waiting);
        passed.add(waiting.session);
        continue;
      }
      const { job } = waiting;
      const isAlike = job.read === first.read && job.write === first.write && !passed.has(job.session);
      if (job === first || (isAlike && bytes + job.bytes <= this.limits.valueBytesMax)) {
        taken.push(waiting);
        bytes += job.bytes;
      } else {
        queue.push(waiting);
        passed.add(job.session);
      }
    }
    return taken;
  }

  /** Each job leaves `together` when it has ended, so that its replies are not kept. */
  private async run(target: Target, together: Waiting[]): Promise<void> {
    while (together.length > 0) {
      if (await this.runFirst(target, together)) continue;
      while (together.length > 0) await this.runFirst(target, together.splice(0, 1));
    }
  }

  /** Runs all jobs, or the first ones if their replies are large. Returns false if each has to run by itself. */
  private async runFirst(target: Target, together: Waiting[]): Promise<boolean> {
    const jobs = together.map(({ job }) => job);
    const claims = jobs.map(({ claim }) => claim);
    const blocked = [together, this.queues.get(target.id) ?? []];
    for (const claim of claims) claim.blocked = blocked;
    try {
      const replies = await this.changes.make(target, jobs);
      const readBytes = Math.ceil(release(claims) / replies.length);
      for (let index = 0; index < replies.length; index++) {
        const own = replies[index];
        claims[index]?.hold(memoryOf(own, readBytes));
        together[index]?.resolve(own);
      }
      together.splice(0, replies.length);
    } catch (thrown) {
      release(claims);
      const refusal = asRefusal(thrown);
      const isTooLarge = refusal instanceof FailureRefusal && refusal.failure.kind === "too-large";
      // No command is refused for the size of the others, or for a script of theirs.
      if ((isTooLarge || refusal instanceof JobRefusal) && together.length > 1) return false;
      for (const { reject } of together.splice(0)) reject(refusal);
    }
    return true;
  }
}

/** Gives back the bytes of these claims, and returns their sum. */
function release(claims: readonly Claim[]): number {
  let bytes = 0;
  for (const claim of claims) {
    bytes += claim.bytes;
    claim.hold(0);
    claim.blocked = undefined;
  }
  return bytes;
}

/** Takes the turn at the head of a queue, or all shared turns that follow each other there. */
function takeTurns(queue: Entry[]): Turn[] {
  const end = queue.findIndex((entry) => "job" in entry || !entry.isShared);
  return queue.splice(0, end < 0 ? queue.length : Math.max(1, end)) as Turn[];
}
