/**
 * A queue for each key on which this node works. Redis' commands and DynamoDB's writes read a key, change it and write it
 * back, so those that come meanwhile wait here, and then share one read and one write.
 *
 * Writes over HTTP do not wait here. If they change a key without a pause, a slow script on it may get TRYAGAIN.
 */
import { TransientMap } from "../../../util/transient-map.js";

interface Key {
  readonly id: string;
}

/** An entry that stands in the queues of several keys: see waiting-group.ts. */
interface Placed {
  readonly number: number;
  readonly ids: Set<string>;
  readonly hasBegun: boolean;
}

export class KeyQueues<Target extends Key, Group extends Placed, Single = never> {
  /** The entries of all queues, and those that are running. */
  entries = 0;
  private readonly queues = new TransientMap<string, (Group | Single)[]>();
  /** The last group in the queue of each key, until that queue is empty. */
  private readonly lastGroups = new TransientMap<string, Group>();

  /** `runNext` takes at least one entry out of the queue before it returns. Its promise never rejects. */
  constructor(private readonly runNext: (target: Target, queue: (Group | Single)[]) => Promise<unknown>) {}

  isBusy(id: string): boolean {
    return this.queues.has(id);
  }

  waitingFor(id: string): readonly (Group | Single)[] {
    return this.queues.get(id) ?? [];
  }

  enqueue(target: Target, entry: Group | Single): void {
    this.entries++;
    const queue = this.queues.get(target.id);
    if (queue !== undefined) return void queue.push(entry);
    const first = [entry];
    this.queues.set(target.id, first);
    // The rest of a pipeline may have more for this key.
    queueMicrotask(() => this.work(target, first));
  }

  /** Only the youngest group of these keys can be joined, since only it may stand last in all their queues. */
  groupToJoin(targets: readonly Target[], keysMax: number): Group | undefined {
    let youngest: Group | undefined;
    for (const { id } of targets) {
      const group = this.lastGroups.get(id);
      if (group !== undefined && (youngest === undefined || group.number > youngest.number)) youngest = group;
    }
    if (youngest === undefined || youngest.hasBegun) return undefined;
    const { ids } = youngest;
    return ids.size + targets.filter(({ id }) => !ids.has(id)).length > keysMax ? undefined : youngest;
  }

  /** Gives a group a place in those queues of these keys in which it has none yet. */
  place(group: Group, targets: readonly Target[]): void {
    for (const target of targets) {
      if (group.ids.has(target.id)) continue;
      group.ids.add(target.id);
      this.lastGroups.set(target.id, group);
      this.enqueue(target, group);
    }
  }

  private async work(target: Target, queue: (Group | Single)[]): Promise<void> {
    while (queue.length > 0) {
      const before = queue.length;
      const ended = this.runNext(target, queue);
      const taken = before - queue.length;
      await ended;
      this.entries -= taken;
    }
    this.queues.delete(target.id);
    this.lastGroups.delete(target.id);
  }
}
