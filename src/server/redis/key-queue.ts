/**
 * The queue of each key at this node. Commands that come while one is under way wait, and then share one read and one
 * write. So a connection's commands on a key keep their order, and a hot key costs few round trips.
 */

import { TRANSACTION_KEYS_MAX } from "../../core/agreement/transactions/transaction-api.js";
import type { Limits } from "../../core/config/limits.js";
import { KeyQueues } from "../edge/queues/key-queues.js";
import type { Account } from "../edge/read-budget.js";
import { keepBehind, latestArrivalMs } from "./arrivals.js";
import { type AtomicChanges, keysOf, mayWrite } from "./atomic-changes.js";
import { ChangeGroup, type QueuedChange, WAITED_TOO_LONG } from "./change-group.js";
import { hasScript, type Job, type KeyChanges } from "./key-changes.js";
import type { Target } from "./keyspace.js";
import { FailureRefusal, lastingRefusal } from "./node-requests.js";
import { JobRefusal, type Reply } from "./reply.js";
import { memoryOf, release } from "./reply-room.js";

interface Waiting {
  /** The key as the job has found it. A queue may last longer than the settings or the generation of its bucket. */
  readonly target: Target;
  readonly job: Job;
  readonly account: Account;
  /** When the job has joined the queue, or 0 if its key is not agreed. */
  readonly queuedMs: number;
  /** When the job is refused if it has not begun. Only scripts and MULTIs that write an agreed key have such a time. */
  readonly untilMs: number | undefined;
  readonly resolve: (replies: Reply[] | undefined) => void;
  readonly reject: (thrown: unknown) => void;
}

type Entry = Waiting | ChangeGroup;

/**
 * Each key of a command takes some kilobytes while it is under way, however small its value is. From the first number on,
 * pipelines send their commands on many keys one at a time. From the second, no such command begins.
 */
const CROWDED_ENTRIES = 2048;
const ENTRIES_MAX = 16_384;

export class KeyQueue {
  private readonly queues = new KeyQueues<Target, ChangeGroup, Waiting>((_target, queue) => this.runNext(queue));
  /** The keys under way that have no entries of their own: of changes that have joined a group, and of large reads. */
  private unqueuedKeys = 0;
  private groups = 0;

  constructor(
    private readonly changes: KeyChanges,
    private readonly limits: Pick<Limits, "valueBytesMax" | "requestDeadlineMs">,
  ) {}

  get isCrowded(): boolean {
    return this.queues.entries + this.unqueuedKeys >= CROWDED_ENTRIES;
  }

  get isFull(): boolean {
    return this.queues.entries + this.unqueuedKeys >= ENTRIES_MAX;
  }

  /**
   * Queues a job, and resolves to one reply for each of its steps, or to undefined if its watched key has changed.
   * Rejects if the key could not be read or written.
   */
  add(target: Target, job: Job): Promise<Reply[] | undefined> {
    const hasDeadline = target.kind === "agreed" && job.write !== undefined && (job.steps.length > 1 || hasScript(job));
    const queuedMs = target.kind === "agreed" ? performance.now() : 0;
    const untilMs = hasDeadline ? queuedMs + this.limits.requestDeadlineMs : undefined;
    return new Promise((resolve, reject) =>
      this.queues.enqueue(target, { target, job, queuedMs, untilMs, account: job.claim.account, resolve, reject }),
    );
  }

  /** Queues a change of several keys. It runs when its group is the first in the queues of all keys of the group. */
  addToAll(change: QueuedChange, maker: Pick<AtomicChanges, "make">): Promise<Reply[] | undefined> {
    const targets = keysOf(change);
    const group = this.groupToJoin(change, targets) ?? this.newGroup(change, maker);
    const joined = targets.filter(({ id }) => group.ids.has(id)).length;
    this.queues.place(group, targets);
    return this.countKeys(joined, group.add(change));
  }

  /** Counts so many keys as under way until `work` has ended. */
  async countKeys<Result>(keys: number, work: Promise<Result>): Promise<Result> {
    this.unqueuedKeys += keys;
    try {
      return await work;
    } finally {
      this.unqueuedKeys -= keys;
    }
  }

  private groupToJoin(change: QueuedChange, targets: readonly Target[]): ChangeGroup | undefined {
    // Small changes do not add up to a large one, which would keep the readers of its keys waiting for longer.
    const group = this.queues.groupToJoin(targets, Math.max(TRANSACTION_KEYS_MAX, targets.length));
    if (group === undefined || group.isShared || !mayWrite(change)) return undefined;
    if (group.bytes + change.bytes > this.limits.valueBytesMax) return undefined;
    const common = targets.filter(({ id }) => group.ids.has(id));
    const overtakesOwnJob = ({ id }: Target) => {
      const queue = this.queues.waitingFor(id);
      return queue
        .slice(queue.lastIndexOf(group) + 1)
        .some((entry) => "job" in entry && entry.job.session === change.session);
    };
    return common.some(overtakesOwnJob) ? undefined : group;
  }

  private newGroup(change: QueuedChange, maker: Pick<AtomicChanges, "make">): ChangeGroup {
    const deps = {
      maker,
      limits: this.limits,
      queueOf: (id: string) => this.queues.waitingFor(id),
      onWritten: (id: string, arrivedByMs: number) => this.onWritten(id, arrivedByMs),
    };
    return new ChangeGroup(deps, this.groups++, change.account, !mayWrite(change));
  }

  versionOf(target: Target): Promise<string> {
    return this.changes.versionOf(target);
  }

  /** Called when some commands have written an agreed key, before the next ones in its queue begin. */
  private onWritten(id: string, arrivedByMs: number): void {
    const waiting = this.queues.waitingFor(id).flatMap((entry) => ("job" in entry ? entry.job : []));
    keepBehind(arrivedByMs, waiting);
  }

  private runNext(queue: Entry[]): Promise<unknown> {
    if ("job" in (queue[0] as Entry)) return this.run(this.takeAlike(queue));
    return Promise.all(takeGroups(queue).map((group) => group.take()));
  }

  /**
   * Takes the first job, and all jobs with the same consistency levels and settings. No job overtakes another of its own connection.
   */
  private takeAlike(queue: Entry[]): Waiting[] {
    if (queue.length === 1) return queue.splice(0) as Waiting[];
    const { job: first, target } = queue[0] as Waiting;
    const taken: Waiting[] = [];
    const passed = new Set<number>();
    let bytes = 0;
    for (const waiting of queue.splice(0)) {
      if (!("job" in waiting)) {
        queue.push(waiting);
        for (const session of waiting.sessions) passed.add(session);
        continue;
      }
      const { job } = waiting;
      const hasSameLevels = job.read === first.read && job.write === first.write;
      const isAlike =
        hasSameLevels && waiting.target.checkedAtVersion === target.checkedAtVersion && !passed.has(job.session);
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
  private async run(together: Waiting[]): Promise<void> {
    const { target } = together[0] as Waiting;
    while (together.length > 0) {
      if (await this.runFirst(target, together)) continue;
      while (together.length > 0) await this.runFirst(target, together.splice(0, 1));
    }
  }

  /** Runs all jobs, or the first ones if their replies are large. Returns false if each has to run by itself. */
  private async runFirst(target: Target, together: Waiting[]): Promise<boolean> {
    refuseLate(together);
    if (together.length === 0) return true;
    const jobs = together.map(({ job }) => job);
    const writesAgreed = target.kind === "agreed" && jobs[0]?.write !== undefined;
    const arrivedByMs = writesAgreed ? latestArrivalMs(jobs, (together.at(-1) as Waiting).queuedMs) : undefined;
    const claims = jobs.map(({ claim }) => claim);
    const blocked = [together, this.queues.waitingFor(target.id)];
    for (const claim of claims) claim.blocked = blocked;
    try {
      const replies = await this.changes.make(target, jobs);
      const readBytes = Math.ceil(release(claims) / replies.length);
      for (let index = 0; index < replies.length; index++) {
        const own = replies[index];
        claims[index]?.holdFinally(memoryOf(own, readBytes));
        together[index]?.resolve(own);
      }
      together.splice(0, replies.length);
      if (arrivedByMs !== undefined) this.onWritten(target.id, arrivedByMs);
    } catch (error) {
      release(claims);
      const thrown = lastingRefusal(error, (together[0] as Waiting).account) ?? error;
      const isTooLarge = thrown instanceof FailureRefusal && thrown.failure.kind === "too-large";
      // No command is refused for the size of the others, or for a script of theirs.
      if ((isTooLarge || thrown instanceof JobRefusal) && together.length > 1) return false;
      for (const { reject } of together.splice(0)) reject(thrown);
    }
    return true;
  }
}

/** Takes the group at the head of a queue, or all shared groups that follow each other there. */
function takeGroups(queue: Entry[]): ChangeGroup[] {
  const end = queue.findIndex((entry) => "job" in entry || !entry.isShared);
  return queue.splice(0, end < 0 ? queue.length : Math.max(1, end)) as ChangeGroup[];
}

function refuseLate(together: Waiting[]): void {
  const isLate = ({ untilMs }: Waiting) => untilMs !== undefined && untilMs < performance.now();
  if (!together.some(isLate)) return;
  for (const waiting of together.splice(0)) {
    if (isLate(waiting)) waiting.reject(WAITED_TOO_LONG);
    else together.push(waiting);
  }
}
