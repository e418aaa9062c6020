/**
 * The public types of feeds: the options of `changes` and `watch`, and what they yield.
 */

import type { MurmurError } from "../errors.js";
import type { Abort, GetResult, Plain } from "../types/options.js";
import type { Duration, Instant } from "../types/temporal.js";

/** The options that `changes` and `watch` share. */
export interface FollowOptions {
  /** An AbortSignal that ends the loop, which then throws the reason of the signal. */
  readonly signal?: Abort | undefined;
  /** Milliseconds for each request, beside the time that it waits for changes. Default: the `timeoutMs` of the client. */
  readonly timeoutMs?: number | Duration | undefined;
  /** With `never`, changes have the siblings, even if the bucket has a merge function. */
  readonly merge?: "never" | undefined;
  /**
   * Called with each error of an outage, after which the client tries again. If it throws, the loop ends with that error.
   * Without this option, an outage of more than ten seconds emits a warning of the process.
   */
  readonly onError?: ((error: MurmurError) => void) | undefined;
}

/** Options of `changes`. */
export interface ChangesOptions extends FollowOptions {
  /**
   * Where to begin: after the `cursor` of an earlier change; with `start`, at a `reset` and all keys that there are; with
   * `now`, at the changes from the call of `changes` on. Default: `start`.
   */
  readonly after?: "start" | "now" | (string & {}) | undefined;
  /** Yield only the changes of keys with this prefix. A cursor expires if it is used with a wider selection. */
  readonly prefix?: string | undefined;
  /** Yield only the changes of this key, or of its cells. */
  readonly key?: string | undefined;
  /**
   * The maximum number of changes that one request fetches. The first requests of a loop fetch fewer. Default: 1000.
   */
  readonly limit?: number | undefined;
  /** With `false`, an expired cursor rejects with the code `cursor-expired`. Default: begin again, as with `start`. */
  readonly reset?: boolean | undefined;
  /** With `false`, the loop ends when the reader has caught up, and an outage ends it with an error. Default: true. */
  readonly follow?: boolean | undefined;
}

/** Options of `watch`. */
export interface WatchOptions extends FollowOptions {
  /** The sort key of a cell, in a bucket of type `row`. Default: all cells of the key. */
  readonly sort?: string | Instant | undefined;
}

/** The key of a change. */
export interface ChangedKey {
  /** The key. It is empty if the key is not text. */
  readonly key: string;
  /** The key in base64url, if it is not text. Only Redis' clients write such keys. */
  readonly key64?: string;
}

/** A key or a cell has a value, or siblings. The fields are those of a read. */
export interface PutChange<Value = unknown>
  extends ChangedKey,
    Omit<GetResult<Value>, "found" | "replicas" | "written">,
    Plain {
  readonly kind: "put";
  /** The sort key of the cell, in a bucket of type `row`. */
  readonly sort?: string;
  /** When the value expires, or the last of its siblings. A `delete` follows in a watch, and in the feed of an agreed bucket. */
  readonly expiresAt?: Date;
}

/** A key or a cell has no value. It may never have had one that the reader has seen. */
export interface DeleteChange extends ChangedKey {
  readonly kind: "delete";
  /** The sort key of the cell, in a bucket of type `row`. */
  readonly sort?: string;
  /** There is no value. */
  readonly value?: undefined;
  /** An opaque string, as from a read. */
  readonly context: string;
  /** The version of a key without a value. Only buckets with `writes: agreed` have this field. */
  readonly version?: undefined;
}

/** A range of a key's cells was cleared. Drop them all: those that are there nevertheless follow as `put`. */
export interface ClearChange extends ChangedKey {
  readonly kind: "clear";
  /** The first sort key of the range, in the order of UTF-8 bytes. Undefined if it begins with the first cell. */
  readonly from: string | undefined;
  /** The sort key before which the range ends. Undefined if it ends with the last cell. */
  readonly to: string | undefined;
  /** There is no value. */
  readonly value?: undefined;
}

/** The reader begins again. Drop all that earlier changes have told: all keys follow as `put`. */
export interface ResetChange {
  readonly kind: "reset";
  /** There is no value. */
  readonly value?: undefined;
}

/** Nothing has changed but the cursor. Keep that too, or it expires while the bucket is quiet. */
export interface IdleChange {
  readonly kind: "idle";
  /** There is no value. */
  readonly value?: undefined;
}

/** Where a reader stands in a feed. */
export interface FeedPosition {
  /** Opaque text. Keep it when this change is applied, and give it as `after` to go on later. It is valid at any node. */
  readonly cursor: string;
  /**
   * How far the reader is behind: all writes more than this many milliseconds older than the fetch were delivered. The
   * figure also grows while a node is down, because that node may have writes that no other has.
   */
  readonly lagMs: number;
}

/** What `watch` yields. `clear` and `reset` come only when all cells of a row are watched. */
export type WatchedChange<Value = unknown> = PutChange<Value> | DeleteChange | ClearChange | ResetChange;

/** What `changes` yields. */
export type Change<Value = unknown> = (WatchedChange<Value> | IdleChange) & FeedPosition;
