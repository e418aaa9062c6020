/**
 * The public types of sessions.
 */

import type { Bucket } from "../types/bucket-types.js";
import type { SpeltLevels } from "../types/level-spelling.js";
import type { LevelOptions, SchemaOptions } from "../types/options.js";
import type { Duration } from "../types/temporal.js";

/** The calls of a bucket that a session covers: those about one key or cell. */
export const SESSION_CALLS = [
  "get",
  "exists",
  "put",
  "delete",
  "add",
  "addTo",
  "removeFrom",
  "editSet",
  "editMap",
  "touch",
  "count",
  "elements",
  "fields",
  "has",
  "size",
  "field",
] as const;

/** The calls about many keys or cells, which a session with `remember: 'writes'` makes at a quorum. */
export const LIST_CALLS = [
  "getMany",
  "keys",
  "eachKey",
  "entries",
  "range",
  "eachCell",
  "countCells",
  "index",
] as const;

/** One token, none, or a list of tokens to join. */
export type SessionTokens = string | null | undefined | readonly (string | null | undefined)[];

/** A bucket within a session. It has no listings, queries, batches, feeds or conditional writes. */
export type SessionBucket<Value = unknown, Input = Value> = Pick<
  Bucket<Value, Input>,
  "name" | (typeof SESSION_CALLS)[number]
>;

/** A bucket within a session that has `remember: 'writes'`. */
export type WritesSessionBucket<Value = unknown, Input = Value> = Pick<
  Bucket<Value, Input>,
  keyof SessionBucket | (typeof LIST_CALLS)[number]
>;

/**
 * Options of `db.session()`. The levels are the defaults of its calls. Default: those of the client, or else `ONE` for
 * reads, and the bucket's level for writes.
 */
export interface SessionOptions extends LevelOptions {
  /**
   * What the token holds. With `writes`, lists use a quorum, writes use at least that, and no read needs more.
   * Default: `all`, which has the reads too.
   */
  readonly remember?: "all" | "writes" | undefined;
  /** How long the session remembers a key after its last call on it: `10m`, or milliseconds. Default: `1h`. */
  readonly ttl?: string | number | Duration | undefined;
  /** Called when no replica has what the session had seen of a key any more. See `reset` of the results. */
  readonly onReset?: ((address: { bucket: string; key: string; sort: string | undefined }) => void) | undefined;
}

/** A series of calls that read their own writes, and never see an older state of a key than before. */
export interface Session {
  /** Returns a bucket whose calls belong to this session. It takes a type or a schema, as `db.bucket` does. */
  bucket<Value, Input = Value, Level extends string = string>(
    name: string,
    options: Omit<SchemaOptions<Value, Input>, "coalesceMs"> & SpeltLevels<Level>,
  ): SessionBucket<Value, Input>;
  bucket<Value = unknown, Input = Value, Level extends string = string>(
    name: string,
    options?: LevelOptions & SpeltLevels<Level>,
  ): SessionBucket<Value, Input>;
  /**
   * Returns what the finished calls have seen, for `db.session(token)` in any process. It has at most 2,800
   * characters of base64url, or 1,024 with `remember: 'writes'`, and is empty while there is nothing to remember.
   */
  token(): string;
}

/** A session with `remember: 'writes'`, whose reads and lists include all that it has written. */
export interface WritesSession extends Session {
  /** As `session.bucket`, but the bucket also has lists and queries. */
  bucket<Value, Input = Value, Level extends string = string>(
    name: string,
    options: Omit<SchemaOptions<Value, Input>, "coalesceMs"> & SpeltLevels<Level>,
  ): WritesSessionBucket<Value, Input>;
  bucket<Value = unknown, Input = Value, Level extends string = string>(
    name: string,
    options?: LevelOptions & SpeltLevels<Level>,
  ): WritesSessionBucket<Value, Input>;
  /**
   * Returns the cookie for the writes since `db.session`, or undefined if there were none. It adds to the cookies that
   * the browser has, so give `db.session` the values of all whose names begin with `murmur-`.
   */
  cookie(): SessionCookie | undefined;
}

/** A cookie for the response to a request that has written. */
export interface SessionCookie {
  /** One of 33 fixed names, which begin with `murmur-`. */
  readonly name: string;
  /** A token of about 20 characters. */
  readonly value: string;
  /** How long the browser should keep the cookie, in milliseconds. */
  readonly maxAgeMs: number;
}
