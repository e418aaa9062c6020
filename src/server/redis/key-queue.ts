/**
 * The queue of each key at this node. Commands that come while one is under way wait, and then share one read and one
 * write. So a connection's commands on a key keep their order, and a hot key costs few round trips.
 */
import type { Limits } from "../../core/config/limits.js";
import { TransientMap } from "../../util/transient-map.js";
import type { Job, KeyChanges } from "./key-changes.js";
import type { Target } from "./keyspace.js";
import { FailureRefusal } from "./node-requests.js";
import { asRefusal, JobRefusal, type Refusal, type Reply } from "./reply.js";

interface Waiting {
  readonly job: Job;
  readonly resolve: (replies: Reply[] | undefined) => void;
  readonly reject: (refusal: Refusal) => void;
}

/** The place of a change of several keys in the queue of one of them. */
interface Turn {
  readonly session: number;
  /** Whether the change only reads, so that it may run beside others that do. */
  readonly isShared: boolean;
  /** Tells the change that this key is free. Resolves when the change has ended. */
  readonly take: () => Promise<unknown>;
}

type Entry = Waiting | Turn;

export class KeyQueue {
  private readonly queues = new TransientMap<string, Entry[]>();

  constructor(
    private readonly changes: KeyChanges,
    private readonly limits: Pick<Limits, "valueBytesMax">,
  ) {}

  /**
   * Queues a job, and resolves to one reply for each of its steps, or to undefined if its watched key has changed.
   * Rejects if the key could not be read or written.
   */
  add(target: Target, job: Job): Promise<Reply[] | undefined> {
    return new Promise((resolve, reject) => this.enqueue(target, { job, resolve, reject }));
  }

  /**
   * Runs `change` when it is the first in the queues of all these keys, which must differ. It enters all queues at
   * once, so two changes have the same order in each, and cannot wait for each other.
   */
  addToAll<Result>(
    targets: readonly Target[],
    turn: Omit<Turn, "take">,
    change: () => Promise<Result>,
  ): Promise<Result> {
    const turnAt = (target: Target) =>
      new Promise<void>((resolve) => {
        const take = (): Promise<unknown> => {
          resolve();
          return result.catch(asRefusal);
        };
        this.enqueue(target, { ...turn, take });
      });
    const result: Promise<Result> = Promise.all(targets.map(turnAt)).then(change);
    return result;
  }

  private enqueue(target: Target, entry: Entry): void {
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
    for (let first = queue[0]; first !== undefined; first = queue[0]) {
      if ("job" in first) await this.run(target, this.takeAlike(queue));
      else await Promise.all(takeTurns(queue).map((turn) => turn.take()));
    }
    this.queues.delete(target.id);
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

  private async run(target: Target, together: readonly Waiting[]): Promise<void> {
    for (let left = together; left.length > 0; ) left = await this.runFirst(target, left);
  }

  /** Runs all jobs, or the first ones if their replies are large. Returns those that are left. */
  private async runFirst(target: Target, together: readonly Waiting[]): Promise<readonly Waiting[]> {
    try {
      const jobs = together.map(({ job }) => job);
      const replies = await this.changes.make(target, jobs);
      for (const [index, own] of replies.entries()) together[index]?.resolve(own);
      return together.slice(replies.length);
    } catch (thrown) {
      const refusal = asRefusal(thrown);
      const isTooLarge = refusal instanceof FailureRefusal && refusal.failure.kind === "too-large";
      // No command is refused for the size of the others, or for a script of theirs.
      if ((isTooLarge || refusal instanceof JobRefusal) && together.length > 1)
        for (const waiting of together) await this.run(target, [waiting]);
      else for (const { reject } of together) reject(refusal);
      return [];
    }
  }
}

/** Takes the turn at the head of a queue, or all shared turns that follow each other there. */
function takeTurns(queue: Entry[]): Turn[] {
  const end = queue.findIndex((entry) => "job" in entry || !entry.isShared);
  return queue.splice(0, end < 0 ? queue.length : Math.max(1, end)) as Turn[];
}
