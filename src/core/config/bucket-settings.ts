/**
 * The settings of a bucket, as users write them: in cluster.yaml, and in the options of `startCluster`. The schema of the
 * cluster file has exactly these names, or it does not compile.
 */
import type { Replication } from "./cluster.js";
import type { Level } from "./limits.js";

export interface LevelSettings {
  readonly read?: Level | undefined;
  readonly write?: Level | undefined;
}

export interface HedgeSettings {
  /** When a slow read goes to one more replica, such as `max(p95,2ms)` or `never`. */
  readonly after?: string | undefined;
  /** The most additional reads, in percent of all reads. */
  readonly budgetPercent?: number | undefined;
}

/**
 * A text for which editors propose these names. Any text compiles, because a name in a variable has the type `string`.
 */
type OneOf<Name extends string> = Name | (string & {});

type CellType = "register" | "siblings" | "counter" | "set" | "map";

export interface BucketSettings {
  /** The data type of the bucket's values. Default: `register`. */
  readonly type?: OneOf<CellType | "row" | "redis"> | undefined;
  /** The type of the cells, in a bucket of type `row`. */
  readonly cells?: OneOf<CellType> | undefined;
  readonly replication?: Replication | undefined;
  readonly consistency?: LevelSettings | undefined;
  readonly hedge?: HedgeSettings | undefined;
  /** How long values live, such as `60s`. */
  readonly ttl?: string | undefined;
  /** Whether clients may set the timestamps of their writes, in a bucket of type `register`. */
  readonly clientStamps?: boolean | undefined;
  /** The path of a merge function, in a bucket of type `siblings`. For `startCluster` it is absolute. */
  readonly merge?: string | undefined;
  /** How long nodes collect increments to apply them together, such as `5ms`, in a bucket of type `counter`. */
  readonly coalesce?: string | undefined;
  /**
   * With `agreed`, a majority of the replicas decides each write of a register by consensus, as compare-and-set and
   * locks need it.
   */
  readonly writes?: OneOf<"agreed"> | undefined;
  /** Whether the bucket has a feed of its changes, which `changes` and `watch` read. */
  readonly feed?: boolean | undefined;
  /** The bucket's indexes by name, each with its fields, such as `{ byCustomer: ["customer.id", "-createdAt"] }`. */
  readonly indexes?: Readonly<Record<string, readonly string[]>> | undefined;
}

/** How nodes serve DynamoDB's clients. */
export interface DynamoDbSettings {
  /** Whether a table may declare a stream, encryption at rest and point-in-time recovery, which have no effect. */
  readonly standIn?: boolean | undefined;
}

/** Where the keys of Redis' clients lie. */
export interface RedisSettings {
  /** With `exact`, all keys that no rule places are agreed, and behave as on a single Redis server. */
  readonly keys?: OneOf<"exact"> | undefined;
  /**
   * The rules that give keys their buckets, such as `{ keys: "lock:*", bucket: "locks" }` or `{ db: 1, bucket: "cache"
   * }`. The first rule that matches counts.
   */
  readonly rules?:
    | readonly { readonly keys?: string | undefined; readonly db?: number | undefined; readonly bucket: string }[]
    | undefined;
  /** The buckets whose keys a change of the rules may hide. */
  readonly mayHide?: readonly string[] | undefined;
  /** With `ordered`, a MULTI over several keys runs as a pipeline, and is not refused. */
  readonly multi?: OneOf<"ordered"> | undefined;
}
