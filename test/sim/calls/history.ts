/** What the callers of one history have seen. The checker gets nothing else, apart from the faults that excuse. */
import type { CallLevel } from "./script.js";

export interface Span {
  readonly beganMs: number;
  readonly endedMs: number;
}

/** What one call has done with one key. A batch, or a call for a whole row, has an entry for each key. */
interface Entry extends Span {
  /** The name of the call. A put writes its name as the value. */
  readonly name: string;
  readonly key: number;
  readonly level: CallLevel;
  readonly datacenter: string;
  /** The name of the caller, and whether the call belongs to its session. */
  readonly caller: string;
  readonly isInSession: boolean;
}

/** A read that has succeeded. */
export interface Read extends Entry {
  readonly kind: "read";
  readonly value: string | undefined;
  /** The time in the context of the result, as a time of the history. */
  readonly stampMs: number | undefined;
}

/** A write that has succeeded, or may have been applied. */
export interface Write extends Entry {
  readonly kind: "write";
  /** Undefined for a delete. */
  readonly value: string | undefined;
  readonly isAcknowledged: boolean;
  readonly stampMs: number | undefined;
  /** The call whose context says what this delete removes. For `deleteAllCells` it is this call itself. */
  readonly seen?: Read | Write | "itself" | undefined;
  readonly timeoutMs: number;
  /** A plain write is stamped on its arrival. */
  readonly stamps: "by-client" | "plain";
  readonly isClear: boolean;
  readonly ttlMs: number | undefined;
  readonly attempts: number;
  /** When a node has read the last of the attempts, which may be after the end of the call. */
  readonly lastReadMs: () => number;
  /** Whether the network has held up one of the attempts. */
  readonly wasDelayed: boolean;
}

export interface FeedChange {
  readonly key: number;
  readonly value: string | undefined;
}

export interface History {
  readonly entries: (Read | Write)[];
  /** What a reader of the feed has got since it last started over, if the bucket has a feed. */
  feed: FeedChange[] | undefined;
}
