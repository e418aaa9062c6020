/**
 * The part of `murmur config check` that compares the cluster file with the data of the nodes on this machine. A valid
 * file may still contradict that data, such as by changing the type of a bucket. The check reads each node's store from
 * disk and sends no requests, so the operator learns of such a mistake before a restart.
 */
import { resolve } from "node:path";
import { readStateRecord } from "../../core/cluster-log/records.js";
import { type ClusterState, isLater, kindOfRecords, positionOf } from "../../core/cluster-log/state.js";
import type { ClusterConfig } from "../../core/config/cluster.js";
import { missingCopiesOf, missingCopiesText } from "../../core/ring/missing-copies.js";
import { inspectStore } from "../../machine/storage/inspect.js";
import { misconfiguredBuckets, type StartRefusal, startRefusals } from "../../server/data-directory.js";
import { presentBuckets } from "../../server/present-buckets.js";
import { list } from "../../util/words.js";
import type { ConfigWarning } from "./warnings.js";

interface CheckedStores {
  /** The ids of the nodes whose stores were read. */
  readonly checked: readonly string[];
  /** Why nodes would not start with this file, or would not serve a bucket. */
  readonly refusals: readonly StartRefusal[];
  readonly warnings: readonly ConfigWarning[];
}

type RefusalOfNode = StartRefusal & { readonly id: string };

/** Makes the checks that a node makes when it starts, for each node that has a store below the folder `data`. */
export function checkStores(config: ClusterConfig, data: string): CheckedStores {
  const checked: string[] = [];
  const refusals: RefusalOfNode[] = [];
  const warnings: ConfigWarning[] = [];
  const bucketsWithRecords = new Set<string>();
  // Each store has a copy of the cluster's state. The copy of a node that was down may be out of date.
  let newestState: ClusterState | undefined;

  for (const [index, { id }] of config.nodes.entries()) {
    const store = inspectStore(resolve(data, id), (storage) => ({
      refusals: [...startRefusals(storage, config, id), ...misconfiguredBuckets(storage, config)],
      buckets: presentBuckets(storage),
      state: readStateRecord(storage)?.state,
    }));
    if (store.kind === "refused") {
      refusals.push({ id, at: ["nodes", index], sentence: store.sentence });
    } else if (store.kind === "unreadable") {
      const remedy = "run this command as the user of the node";
      warnings.push({ keys: ["data"], sentence: `the store of ${id} was not checked (${store.sentence}): ${remedy}` });
    } else if (store.kind === "read") {
      const { result } = store;
      checked.push(id);
      for (const refusal of result.refusals) refusals.push({ id, ...refusal });
      for (const { bucket } of result.buckets) bucketsWithRecords.add(bucket);
      if (isLater(positionOf(result.state), positionOf(newestState))) newestState = result.state;
    }
  }

  if (newestState !== undefined) {
    warnings.push(...replicationWarnings(config, newestState));
    warnings.push(...changedTypeWarnings(config, newestState, bucketsWithRecords));
  }
  return { checked, refusals: mergedRefusals(refusals), warnings };
}

/** Most mistakes affect all nodes alike, so equal refusals become one that names all its nodes. */
function mergedRefusals(refusals: readonly RefusalOfNode[]): StartRefusal[] {
  return distinctBy(refusals, ({ sentence }) => sentence).map(({ at, sentence }) => {
    const ids = refusals.filter((each) => each.sentence === sentence).map(({ id }) => id);
    const action = at[0] === "buckets" ? "serve a bucket" : "start";
    return { at, sentence: `${list(ids)} would not ${action}: ${sentence}` };
  });
}

/**
 * Warns of each bucket whose type the file changes, and which is empty on this machine. The change works only if the
 * bucket is empty on the other nodes too, which this check cannot see. A bucket with records gets a refusal instead.
 */
function changedTypeWarnings(
  config: ClusterConfig,
  state: ClusterState,
  bucketsWithRecords: ReadonlySet<string>,
): ConfigWarning[] {
  const isSingleNode = state.topology.old.members.length === 1;
  if (isSingleNode) return [];

  return [...config.buckets].flatMap(([name, { type, cells }]) => {
    const original = state.buckets.get(name)?.settings;
    const isChanged = original !== undefined && (original.type !== type || original.cells !== cells);
    const wasDropped = state.topology.drops?.generations.has(name);
    if (!isChanged || wasDropped || bucketsWithRecords.has(name)) return [];
    const risk = "requests for it fail while nodes still run with that type, or if any node has keys of that type";
    return { keys: [`buckets.${name}`], sentence: `it was first declared as ${kindOfRecords(original)}: ${risk}` };
  });
}

/** Warns where the file asks for more replicas than the cluster keeps, because editing the file does not add any. */
function replicationWarnings(config: ClusterConfig, state: ClusterState): ConfigWarning[] {
  const { placements } = state.topology.new ?? state.topology.old;
  // The defaults of undeclared buckets are called "*" in a warning, and "" in the cluster's state.
  const placementOf = (bucket: string) => state.buckets.get(bucket === "*" ? "" : bucket)?.placement;
  const missing = missingCopiesOf(config, (bucket) => placements[placementOf(bucket) ?? -1]?.replication);

  // Buckets with the same placement have the same replicas, and get further ones together. One warning covers them all.
  return distinctBy(missing, ({ bucket }) => placementOf(bucket)).map((each) => ({
    keys: [each.bucket === "*" ? "replication" : `buckets.${each.bucket}`],
    sentence: `the file ${missingCopiesText(each)}`,
  }));
}

/** Keeps the first of all items that have the same key. */
function distinctBy<Item>(items: readonly Item[], keyOf: (item: Item) => unknown): Item[] {
  const keys = items.map(keyOf);
  return items.filter((_, index) => keys.indexOf(keys[index]) === index);
}
