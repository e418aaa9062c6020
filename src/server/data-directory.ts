/**
 * The checks of a data directory at the start of a node: the layout and the cluster must be those with
 * which the data was stored.
 */

import { putFirstLayout, storedLayout } from "../core/cluster-log/first-layout.js";
import { readStateRecord } from "../core/cluster-log/records.js";
import type { ClusterConfig } from "../core/config/cluster.js";
import { definitionsOf } from "../core/node/bucket-definitions.js";
import type { Storage, Write } from "../core/ports.js";
import { WHOLE_SHELF } from "../core/replica/buckets/shelf-records.js";
import { storedBuckets } from "../core/replica/buckets/stored-buckets.js";
import { ownKey, ownRecord, readOwnRecord, SPACE } from "../core/replica/storage-keys.js";
import { computeLayout, describeDifference, isRefusal, type Layout, type LayoutSpec } from "../core/ring/layout.js";
import { layoutSpecOf } from "../core/ring/ring.js";
import { equalBytes, utf8 } from "../util/bytes.js";
import { keyHiddenByRules } from "./changed-redis-rules.js";
import { hiddenRedisKeys } from "./hidden-redis-keys.js";
import { knownRemoval } from "./removal.js";

/** A reason why a node does not start with a cluster file, or does not serve a bucket. */
export interface StartRefusal {
  /** The keys that lead to the setting in the file, such as `["buckets", "carts"]`. */
  readonly at: readonly (string | number)[];
  readonly sentence: string;
}

type Readable = Pick<Storage, "durable" | "scan">;

/**
 * The reasons why the node `id` must not start with this store and this cluster file. Nothing is written, so
 * `murmur config check` asks the same, also of a store that is in use.
 */
export function startRefusals(storage: Readable, file: ClusterConfig, id: string): StartRefusal[] {
  const otherCluster = clusterMismatch(storage, file.cluster);
  if (otherCluster !== undefined) return [{ at: ["cluster"], sentence: otherCluster }];
  const ofNode = ["nodes", file.nodes.findIndex((node) => node.id === id)];
  const removal = knownRemoval(storage, id);
  if (removal !== undefined) return [{ at: ofNode, sentence: removal }];
  const config = asStored(storage, file);
  const opened = checkedLayout(storage, layoutSpecOf(config));
  if (opened === undefined) return [];
  return opened.ok ? settingMismatches(storage, config, opened.layout) : [{ at: ofNode, sentence: opened.message }];
}

export type OpenedLayout =
  { readonly ok: true; readonly layout: Layout } | { readonly ok: false; readonly message: string };

/**
 * Opens the layout, which says which nodes own which partitions.
 *
 * The replicas must not change because the cluster file of one machine was edited. So the first start computes the
 * layout and stores it. Later starts use the stored one, and refuse a cluster file that would give another one. Once
 * the cluster log exists, it decides the layout, and the file may differ from it.
 */
export function openLayout(storage: Storage, spec: LayoutSpec, onOpened: (opened: OpenedLayout) => void): void {
  const stored = checkedLayout(storage, spec);
  if (stored !== undefined) {
    onOpened(stored);
    return;
  }
  const first = computeLayout(undefined, spec);
  if (isRefusal(first)) {
    onOpened({ ok: false, message: first.refusal });
    return;
  }
  storage.commit([putFirstLayout(first)], (error) => {
    if (error === undefined) onOpened({ ok: true, layout: first });
    else onOpened({ ok: false, message: `the layout cannot be stored: ${error.detail}` });
  });
  storage.release();
}

/** The stored layout, or why it cannot be used. Returns undefined if the store has none yet. */
function checkedLayout(storage: Readable, spec: LayoutSpec): OpenedLayout | undefined {
  const layout = storedLayout(storage);
  if (layout === undefined) return undefined;
  if (layout === "damaged") {
    const remedy = "move the data directory away and start again: the node gets its data from the other nodes";
    return { ok: false, message: `the stored layout is damaged; ${remedy}` };
  }
  const difference = readStateRecord(storage) === undefined ? describeDifference(layout, spec) : undefined;
  if (difference === undefined) return { ok: true, layout };
  const remedy = "set it back, or begin a new cluster with another data directory";
  return { ok: false, message: `the cluster file disagrees with the stored layout: ${difference}; ${remedy}` };
}

/** Deletes all that a store without records has noted under another layout, such as its ready partitions. */
export function forgetLayout(storage: Storage): Write[] {
  const between = (from: Uint8Array, to: Uint8Array) => storage.scan(from, to, Number.MAX_SAFE_INTEGER);
  const all = [
    ...between(Uint8Array.of(SPACE.self), WHOLE_SHELF.from),
    ...between(WHOLE_SHELF.to, Uint8Array.of(SPACE.log)),
    ...between(Uint8Array.of(SPACE.journals), Uint8Array.of(Math.max(...Object.values(SPACE)) + 1)),
  ];
  const isKept = (key: Uint8Array) => equalBytes(key, NAME_KEY) || equalBytes(key, SPELLED_KEY);
  return all.flatMap(({ key }) => (isKept(key) ? [] : { key, value: undefined }));
}

const SPELLED_KEY = ownKey("names-as-spelled");

/**
 * The cluster file with the bucket names that this store uses.
 *
 * Releases up to 0.1.0 read the bucket `007` as `7`, and stored its records under that name.
 * So an old store continues with `7` until the file has the name in quotes.
 */
export function asStored(storage: Pick<Storage, "durable">, config: ClusterConfig): ClusterConfig {
  const { formerBuckets, buckets } = config;
  if (formerBuckets === undefined || readOwnRecord(storage, SPELLED_KEY) !== undefined) return config;
  if (storedLayout(storage) === undefined) return config;
  const storedName = (name: string) => {
    const former = formerBuckets.get(name) ?? name;
    return buckets.has(former) ? name : former;
  };
  return { ...config, buckets: new Map([...buckets].map(([name, bucket]) => [storedName(name), bucket])) };
}

/** Records that this store uses the names of buckets exactly as the cluster file has them. */
export function noteSpelling(storage: Storage): void {
  if (readOwnRecord(storage, SPELLED_KEY) !== undefined) return;
  storage.commit([ownRecord(SPELLED_KEY, Uint8Array.of(1))], () => {});
  storage.release();
}

/** All reasons why a node with this cluster file would refuse a restored store, or one of its buckets. */
export function storeMismatches(storage: Readable, file: ClusterConfig): string[] {
  const config = asStored(storage, file);
  const layout = storedLayout(storage);
  if (layout === "damaged") return ["its layout is damaged"];
  if (layout === undefined) return [];
  const hasLog = readStateRecord(storage) !== undefined;
  const ofLayout = hasLog ? undefined : describeDifference(layout, layoutSpecOf(config));
  const ofSettings = settingMismatches(storage, config, layout).map(({ sentence }) => sentence);
  // The remedy behind the last colon is for a running node, and would have the operator drop what is to be restored.
  const ofBuckets = misconfiguredBuckets(storage, file).map(({ sentence }) => sentence.replace(/: [^:]*$/, ""));
  return [ofLayout ?? [], ofSettings, ofBuckets].flat();
}

/** Says where the settings of the whole cluster do not fit the stored records. */
function settingMismatches(storage: Readable, file: ClusterConfig, first: Layout): StartRefusal[] {
  const refusals: StartRefusal[] = [];
  if (file.partitions !== first.partitions) {
    const sentence = `the cluster has ${first.partitions} partitions, and the cluster file says ${file.partitions}: set it back`;
    refusals.push({ at: ["partitions"], sentence });
  }
  const hidden = hiddenRedisKeys(storage, file);
  if (hidden !== undefined) refusals.push({ at: ["redis", "keys"], sentence: hidden });
  const ofRules = hidden === undefined ? keyHiddenByRules(storage, file) : undefined;
  if (ofRules !== undefined) refusals.push({ at: ["redis", "rules"], sentence: ofRules });
  return refusals;
}

/**
 * The buckets for which a node with this store and this cluster file would start, but coordinate no requests. One that
 * only waits for its replicas is no mistake.
 */
export function misconfiguredBuckets(storage: Readable, file: ClusterConfig): StartRefusal[] {
  const first = storedLayout(storage);
  if (first === undefined || first === "damaged") return [];
  const state = readStateRecord(storage)?.state;
  const { misconfigured, unplaced } = definitionsOf(asStored(storage, file), first, state, storedBuckets(storage));
  return [...misconfigured].flatMap(([name, sentence]) =>
    unplaced.has(name) ? [] : { at: ["buckets", name], sentence },
  );
}

const NAME_KEY = ownKey("cluster");

/** Says that a store belongs to another cluster. A copied cluster file often still has the first one's data directory. */
function clusterMismatch(storage: Readable, name: string): string | undefined {
  const known = clusterOf(storage);
  if (known === undefined || known === name) return undefined;
  const remedy = `write the name ${known} into cluster.yaml again (murmur init creates such a file), or choose another data directory`;
  return `the store belongs to the cluster ${known}, not to ${name}: ${remedy}`;
}

/** Gives a new store the name of its cluster. */
export function noteCluster(storage: Storage, name: string): void {
  if (clusterOf(storage) !== undefined) return;
  storage.commit([ownRecord(NAME_KEY, utf8(name))], () => {});
  storage.release();
}

/** The name of the cluster that a store belongs to, or undefined if no node has used the store yet. */
export function clusterOf(storage: Pick<Storage, "durable">): string | undefined {
  const stored = readOwnRecord(storage, NAME_KEY);
  return stored === undefined ? undefined : Buffer.from(stored).toString();
}
