/**
 * The public types of the calls that create, list, change and drop buckets and indexes.
 */

import type { BucketType, CellType, WritesMode } from "../types/closed-sets.js";
import type { Abort, Consistency } from "../types/options.js";
import type { Duration } from "../types/temporal.js";

/** Options of the calls that manage buckets and indexes. An option that such a call does not know is refused. */
export interface AdminOptions {
  /** The time for the whole call. Default: a minute, since changes of the cluster are made one after the other. */
  readonly timeoutMs?: number | Duration | undefined;
  /** Ends the call early. The change may be made all the same. */
  readonly signal?: Abort | undefined;
}

/** The settings of a bucket that can change while the cluster runs, as cluster.yaml has them. */
export interface ChangeableSettings extends AdminOptions {
  /** The default level of reads and writes, or one for each. */
  readonly consistency?: Consistency | BucketLevels | undefined;
  /** When a slow read is sent to another replica, such as `p95` or `never`. */
  readonly hedge?: string | Duration | BucketHedge | undefined;
  /** The time to live of later writes: milliseconds, a duration such as `30m`, or `none`. */
  readonly ttl?: string | number | Duration | undefined;
  /** Whether the bucket's change feed is enabled. */
  readonly feed?: boolean | undefined;
}

/** The default consistency levels of a bucket. */
export interface BucketLevels {
  /** The level of reads. */
  readonly read?: Consistency | undefined;
  /** The level of writes. */
  readonly write?: Consistency | undefined;
}

/** The hedging of a bucket's reads. */
export interface BucketHedge {
  /** When a slow read is sent to another replica, such as `p95` or `never`. */
  readonly after?: string | Duration | undefined;
  /** The maximum of hedged reads, as a percentage of all reads. */
  readonly budgetPercent?: number | undefined;
}

/** Options of `createBucket`: the settings of a bucket in cluster.yaml, except `merge`. */
export interface CreateBucketOptions extends ChangeableSettings {
  /** `register`, which is the default, `siblings`, `counter`, `set`, `map`, `row` or `redis`. */
  readonly type?: BucketType | (string & {}) | undefined;
  /** The type of the cells, in a bucket of type `row`. */
  readonly cells?: CellType | (string & {}) | undefined;
  /** With `agreed`, each write is decided by consensus, which conditions, locks and transactions require. */
  readonly writes?: WritesMode | (string & {}) | undefined;
  /** The number of replicas, or one for each datacenter. `{ eu: 3 }` keeps the bucket in that datacenter. */
  readonly replication?: number | Readonly<Record<string, number>> | undefined;
  /** How long increments wait to be written together: milliseconds, or a duration such as `5ms`. */
  readonly coalesce?: string | number | Duration | undefined;
  /** Whether clients may set the timestamps of their writes. */
  readonly clientStamps?: boolean | undefined;
  /** Indexes by name, each with its fields. The call waits until they are built. */
  readonly indexes?: Readonly<Record<string, readonly string[]>> | undefined;
}

/** Options of `alterBucket`. Settings that are left out stay as they are. */
export interface AlterBucketOptions extends ChangeableSettings {
  /**
   * With `agreed`, a bucket of plain registers is converted with its data, for good. Its writes pause for some seconds.
   * No other setting may be given, and the call takes up to three minutes by default.
   */
  readonly writes?: WritesMode | (string & {}) | undefined;
  /** The settings to reset to their values from cluster.yaml, or from the bucket's creation. */
  readonly reset?: "all" | readonly ("read" | "write" | "hedge" | "hedgeBudget" | "ttl")[] | undefined;
}

/** Options of `createIndex`. */
export interface CreateIndexOptions extends AdminOptions {
  /** With false, the call does not wait until the index is built. */
  readonly wait?: boolean | undefined;
}

/** The result of a call that creates, changes or drops something. */
export interface AdminResult {
  /** False if there was nothing to change. */
  readonly changed: boolean;
}

/** A bucket with its settings. */
export interface ListedBucket {
  /** The name of the bucket. */
  readonly name: string;
  /** Where the bucket is declared. With `default` it is not declared, and a write has created it. */
  readonly origin: "default" | "file" | "created";
  /** The settings by name: `type`, `replication`, `read`, `write`, `hedge`, `hedgeBudget`, `ttl`, and others that are in use. */
  readonly settings: Readonly<Record<string, BucketSetting>>;
}

/** One setting of a bucket. */
export interface BucketSetting {
  /** The value in effect, such as `QUORUM` or `30m`. */
  readonly value: string;
  /** The cluster's defaults, the bucket's entry in cluster.yaml, its creation, or a later change. */
  readonly origin: "default" | "file" | "created" | "set";
  /** The value that a reset brings back, if the setting is overridden. */
  readonly insteadOf?: string;
}

/** A secondary index with its state. */
export interface ListedIndex {
  /** The name of the bucket. */
  readonly bucket: string;
  /** The name of the index. */
  readonly name: string;
  /** The fields of the index. A minus orders a field downwards. */
  readonly fields: readonly string[];
  /** An index is `waiting` while cluster.yaml declares it, but it is not in effect yet. */
  readonly state: "waiting" | "building" | "built";
  /** How far the slowest node has built the index, from 0 to 1. */
  readonly progress: number;
  /** The values with an entry, at all nodes that respond. Each replica of a value counts. */
  readonly entries: number;
  /** The values without an entry, counted in the same way. */
  readonly unindexed: number;
}
