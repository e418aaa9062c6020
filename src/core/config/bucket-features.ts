/**
 * The features of a bucket: its feed of changes and its indexes. Every replica has to keep them up with each write, so
 * the cluster log decides which there are (cluster-log/alter.ts). A cluster file only declares which it wants.
 */
import type { BucketConfig } from "./cluster.js";

interface Feature {
  /** The number under which nodes store the feature's entries. No other feed or index of the cluster ever gets it. */
  readonly number: number;
  /** Set if the cluster files have asked for the feature, so that it ends when they no longer do. */
  readonly isDeclared?: true | undefined;
}

export interface Feed extends Feature {
  /** When the feed was switched on, by the clock of the node that proposed it, in milliseconds since 1970. */
  readonly sinceMs: number;
}

export interface Index extends Feature {
  readonly name: string;
  /** The fields as users write them, such as `customer.id` or `-createdAt`. */
  readonly fields: readonly string[];
}

export interface BucketFeatures {
  readonly feed?: Feed | undefined;
  readonly indexes: readonly Index[];
}

/** The features that are in effect, by bucket. A bucket without any has no entry. */
export type Features = ReadonlyMap<string, BucketFeatures>;

export const NO_FEATURES: Features = new Map();

/** What one cluster file says about feeds and indexes, by bucket. A bucket of which it says nothing has no entry. */
export type Declarations = ReadonlyMap<string, Pick<BucketConfig, "feed" | "indexes">>;

export function declarationsOf(buckets: Iterable<readonly [name: string, settings: BucketConfig]>): Declarations {
  // The name "" stands for the defaults, which are no bucket.
  const declaring = [...buckets].filter(([name, { feed, indexes }]) => name !== "" && (feed ?? indexes) !== undefined);
  return new Map(declaring.map(([name, { feed, indexes }]) => [name, { feed, indexes }]));
}

/** The fields that a cluster file gives an index, or undefined if it does not declare that index. */
export function declaredFields(file: Declarations, bucket: string, name: string): readonly string[] | undefined {
  const indexes = file.get(bucket)?.indexes ?? {};
  return Object.hasOwn(indexes, name) ? indexes[name] : undefined;
}

export function areSameFields(a: readonly string[], b: readonly string[] | undefined): boolean {
  return a.length === b?.length && a.every((field, index) => field === b[index]);
}
