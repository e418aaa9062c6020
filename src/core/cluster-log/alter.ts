/**
 * The command `alter`, which switches feeds on and off, and creates and drops indexes; and what cluster files ask of it.
 *
 * A feature that the files of all members declare is made. One that was made for the files ends when no file declares it
 * any more. So nothing changes while the files differ, as in a rolling restart, or because of one outdated file.
 */
import {
  areSameFields,
  type BucketFeatures,
  type Declarations,
  declarationsOf,
  declaredFields,
  type Features,
  NO_FEATURES,
} from "../config/bucket-features.js";
import type { ClusterConfig } from "../config/cluster.js";
import type { Topology } from "../ring/topology.js";

/** With `isDeclared` the cluster files ask for the feature. One that is there already then becomes theirs. */
export type FeatureChange = { readonly bucket: string } & (
  | { readonly kind: "feed-on"; readonly isDeclared?: true }
  | { readonly kind: "feed-off" }
  | {
      readonly kind: "create-index";
      readonly name: string;
      readonly fields: readonly string[];
      readonly isDeclared?: true;
    }
  | { readonly kind: "drop-index"; readonly name: string }
);

const NONE: BucketFeatures = { indexes: [] };

/**
 * The topology after these changes. Its version rises, because a node that sees a later version in a frame fetches the
 * state: so no node goes on for long without a feature that its peers have.
 */
export function altered(topology: Topology, changes: readonly FeatureChange[], atMs: number): Topology {
  const features = new Map(topology.features);
  let lastFeatureNumber = topology.lastFeatureNumber ?? 0;
  for (const change of changes) {
    const next = changed(features.get(change.bucket) ?? NONE, change, atMs, () => ++lastFeatureNumber);
    if (next.feed === undefined && next.indexes.length === 0) features.delete(change.bucket);
    else features.set(change.bucket, next);
  }
  return { ...topology, step: topology.step + 1, features, lastFeatureNumber };
}

function changed(before: BucketFeatures, change: FeatureChange, atMs: number, newNumber: () => number): BucketFeatures {
  if (change.kind === "feed-off") return { indexes: before.indexes };
  if (change.kind === "feed-on") {
    const feed = before.feed ?? { number: newNumber(), sinceMs: atMs };
    return { ...before, feed: change.isDeclared ? { ...feed, isDeclared: true } : feed };
  }
  const others = before.indexes.filter(({ name }) => name !== change.name);
  if (change.kind === "drop-index") return { ...before, indexes: others };
  const { name, fields } = change;
  const same = before.indexes.find((each) => each.name === name && areSameFields(fields, each.fields));
  const index = same ?? { name, fields, number: newNumber() };
  return { ...before, indexes: [...others, change.isDeclared ? { ...index, isDeclared: true } : index] };
}

/** The topology of a node that has no cluster log: what its configuration declares is in effect from the start. */
export function withDeclaredFeatures(topology: Topology, { buckets }: Pick<ClusterConfig, "buckets">): Topology {
  const changes = topology.features === undefined ? declaredChanges(NO_FEATURES, [declarationsOf(buckets)]) : [];
  return changes.length === 0 ? topology : { ...altered(topology, changes, 0), step: topology.step };
}

/** The changes that the cluster files ask for. `files` has the declarations of every member. */
export function declaredChanges(features: Features, files: readonly Declarations[]): FeatureChange[] {
  const buckets = new Set([...features.keys(), ...(files[0]?.keys() ?? [])]);
  return [...buckets].sort().flatMap((bucket) => {
    const present = features.get(bucket) ?? NONE;
    return [...feedChanges(bucket, present, files), ...indexChanges(bucket, present, files)];
  });
}

function feedChanges(bucket: string, { feed }: BucketFeatures, files: readonly Declarations[]): FeatureChange[] {
  const wishes = files.map((file) => file.get(bucket)?.feed);
  if (wishes.every((wish) => wish === true)) {
    return feed?.isDeclared ? [] : [{ kind: "feed-on", bucket, isDeclared: true }];
  }
  if (feed === undefined) return [];
  const isUnwanted = feed.isDeclared ? !wishes.includes(true) : wishes.every((wish) => wish === false);
  return isUnwanted ? [{ kind: "feed-off", bucket }] : [];
}

function indexChanges(bucket: string, { indexes }: BucketFeatures, files: readonly Declarations[]): FeatureChange[] {
  const changes: FeatureChange[] = [];
  for (const { name, isDeclared } of indexes) {
    const isUnwanted = isDeclared && files.every((file) => declaredFields(file, bucket, name) === undefined);
    if (isUnwanted) changes.push({ kind: "drop-index", bucket, name });
  }
  for (const [name, fields] of Object.entries(files[0]?.get(bucket)?.indexes ?? {})) {
    const isInAll = files.every((file) => areSameFields(fields, declaredFields(file, bucket, name)));
    const isMade = indexes.some((each) => each.name === name && each.isDeclared && areSameFields(fields, each.fields));
    if (isInAll && !isMade) changes.push({ kind: "create-index", bucket, name, fields, isDeclared: true });
  }
  return changes;
}
