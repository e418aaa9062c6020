/**
 * What the watches of a client share: one reader of the feed for each bucket, and a limit on their concurrent reads.
 */

import type { ChangeResponse } from "../../api/responses.js";
import { listenForAbort } from "../checks/arguments.js";
import type { InContext } from "../time/callers-context.js";
import { abortable } from "../time/waiting.js";
import type { Abort, Consistency } from "../types/options.js";
import type { WatchOptions } from "./types.js";

/** Thousands of watches may begin, or see an expiry, at the same moment. Only so many of them ask at once. */
const SLOTS_MAX = 64;

/** One call of `watch`, as the shared reader sees it. */
export interface Watch {
  readonly key: string;
  readonly options: WatchOptions;
  readonly inContext: InContext;
  /** The key may have another state now: after this change of it, or for any reason if there is none. */
  onChange(change?: ChangeResponse): void;
  fail(reason: unknown): void;
}

/** What a watch gets from its reader. */
export interface Following {
  /** The time of the nodes, by which values expire, in milliseconds since 1970. The client's own clock may be wrong. */
  nodesNowMs(): number;
  /** The level at which the feed reads its keys, and so must the watch. */
  level(): Consistency;
  leave(): void;
}

/** Follows the feed of a bucket while it has watches: see shared-reader.ts. */
export interface FeedReader extends Pick<Following, "nodesNowMs"> {
  readonly isOver: boolean;
  readonly level: Consistency;
  add(watch: Watch): void;
  remove(watch: Watch): void;
  run(): Promise<void>;
}

/** The shared readers of a client. */
export class Watches {
  readonly slots = new ReadSlots();
  private readonly readers = new Map<string, FeedReader>();

  /** Watches with the same `group` share a reader. */
  add(group: string, watch: Watch, newReader: () => FeedReader): Following {
    const { signal } = watch.options;
    if (signal?.aborted) throw signal.reason;
    const known = this.readers.get(group);
    const reader = known === undefined || known.isOver ? newReader() : known;
    this.readers.set(group, reader);
    const leave = () => {
      signal?.removeEventListener("abort", onAbort);
      reader.remove(watch);
      if (reader.isOver && this.readers.get(group) === reader) this.readers.delete(group);
    };
    const onAbort = () => {
      watch.fail(signal?.reason);
      leave();
    };
    listenForAbort(signal, onAbort);
    reader.add(watch);
    if (reader !== known) void reader.run();
    return { leave, nodesNowMs: () => reader.nodesNowMs(), level: () => reader.level };
  }
}

/** Lets a limited number of requests run at once, and the others in the order of their arrival. */
class ReadSlots {
  private running = 0;
  private readonly waiting = new Set<() => void>();

  async run<Result>(request: () => Promise<Result>, signal: Abort | undefined): Promise<Result> {
    if (signal?.aborted) throw signal.reason;
    if (this.running < SLOTS_MAX) this.running++;
    else await this.handedOver(signal);
    try {
      return await request();
    } finally {
      const [next] = this.waiting;
      if (next === undefined) this.running--;
      else next();
    }
  }

  private handedOver(signal: Abort | undefined): Promise<void> {
    return abortable(signal, (end) => {
      const onSlot = () => {
        this.waiting.delete(onSlot);
        end();
      };
      this.waiting.add(onSlot);
      return () => this.waiting.delete(onSlot);
    });
  }
}
