/**
 * The public types of sessions.
 */
import type { Bucket, LevelOptions, SchemaOptions } from "../options.js";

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
  "count",
  "elements",
  "fields",
  "has",
  "size",
  "field",
] as const;

/** A bucket within a session. It has no listings, queries, batches, feeds or conditional writes. */
export type SessionBucket<Value = unknown, Input = Value> = Pick<
  Bucket<Value, Input>,
  "name" | (typeof SESSION_CALLS)[number]
>;

/** Options of `db.session()`. The levels are the defaults of its calls. Default: those of the client, or else `ONE`. */
export interface SessionOptions extends LevelOptions {
  /** How long the session remembers a key after its last call on it: `10m`, or milliseconds. Default: `1h`. */
  readonly ttl?: string | number | undefined;
  /** Called when no replica has what the session had seen of a key any more. See `reset` of the results. */
  readonly onReset?: ((address: { bucket: string; key: string; sort: string | undefined }) => void) | undefined;
}

/** A series of calls in which each key is read and written after all that earlier calls have seen of it. */
export interface Session {
  /** Returns a bucket whose calls belong to this session. It takes a type or a schema, as `db.bucket` does. */
  bucket<Value, Input = Value>(
    name: string,
    options: Omit<SchemaOptions<Value, Input>, "coalesceMs">,
  ): SessionBucket<Value, Input>;
  bucket<Value = unknown, Input = Value>(name: string, options?: LevelOptions): SessionBucket<Value, Input>;
  /**
   * Returns what the finished calls have seen, for `db.session(token)` in any process. It fits a cookie: it has at most
   * 2,800 characters of base64url, and is empty while there is nothing to remember.
   */
  token(): string;
}
