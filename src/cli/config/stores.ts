/**
 * What `murmur config check` learns from the stores on this machine. It sends no requests.
 */
import { resolve } from "node:path";
import { readStateRecord } from "../../core/cluster-log/records.js";
import { type ClusterState, isLater, kindOfRows, positionOf } from "../../core/cluster-log/state.js";
import type { ClusterConfig } from "../../core/config/cluster.js";
import { missingCopiesOf, missingCopiesText } from "../../core/ring/missing-copies.js";
import { misconfiguredBuckets, type StartRefusal, startRefusals } from "../../server/data-directory.js";
import { presentBuckets } from "../../server/present-buckets.js";
import { inspectStore } from "../../server/storage/inspect.js";
import { list } from "../../util/words.js";
import type { ConfigWarning } from "./warnings.js";

interface CheckedStores {
  /** The nodes whose stores were read. */
  readonly checked: readonly string[];
  readonly refusals: readonly StartRefusal[];
  readonly warnings: readonly ConfigWarning[];
}

/** Runs the checks of a node's start on each store below the folder `data`. */
export function checkStores(config: ClusterConfig, data: string): CheckedStores {
  const checked: string[] = [];
  const warnings: ConfigWarning[] = [];
  const withRows = new Set<string>();
  let newest: ClusterState | undefined;
  // Most refusals come from all stores alike, and are told once.
  const bySentence = new Map<string, StartRefusal & { readonly ids: readonly string[] }>();
  for (const [index, { id }] of config.nodes.entries()) {
    const refuse = (refusal: StartRefusal): void => {
      const known = bySentence.get(refusal.sentence) ?? { ...refusal, ids: [] };
      bySentence.set(refusal.sentence, { ...known, ids: [...known.ids, id] });
    };
    const found = inspectStore(resolve(data, id), (storage) => ({
      refusals: [...startRefusals(storage, config, id), ...misconfiguredBuckets(storage, config)],
      buckets: presentBuckets(storage),
      state: readStateRecord(storage)?.state,
    }));
    if (found.kind === "refused") refuse({ at: ["nodes", index], sentence: found.sentence });
    if (found.kind === "unreadable") {
      const sentence = `the store of ${id} was not checked (${found.sentence}): run this command as the user of the node`;
      warnings.push({ keys: ["data"], sentence });
    }
    if (found.kind !== "read") continue;
    const { refusals, buckets, state } = found.result;
    checked.push(id);
    for (const refusal of refusals) refuse(refusal);
    for (const { bucket } of buckets) withRows.add(bucket);
    if (isLater(positionOf(state), positionOf(newest))) newest = state;
  }
  if (newest !== undefined) warnings.push(...copiesWarnings(config, newest), ...typeWarnings(config, newest, withRows));
  const refusals = [...bySentence.values()].map(({ at, sentence, ids }) => ({
    at,
    sentence: `${list(ids)} would not ${at[0] === "buckets" ? "serve a bucket" : "start"}: ${sentence}`,
  }));
  return { checked, refusals, warnings };
}

/** Warns where a bucket without rows has got another type. Only the other nodes know whether they still have the first. */
function typeWarnings(config: ClusterConfig, state: ClusterState, withRows: ReadonlySet<string>): ConfigWarning[] {
  if (state.topology.old.members.length === 1) return [];
  return [...config.buckets].flatMap(([name, { type, cells }]) => {
    if (state.topology.drops?.generations.has(name)) return [];
    const first = state.buckets.get(name)?.settings;
    if (first === undefined || withRows.has(name) || (first.type === type && first.cells === cells)) return [];
    const remedy = "requests for it fail while nodes still run with that type, or if any node has keys of that type";
    return { keys: [`buckets.${name}`], sentence: `it was first declared as ${kindOfRows(first)}: ${remedy}` };
  });
}

/** Warns where the file asks for more replicas than the stored layout has. */
function copiesWarnings(config: ClusterConfig, state: ClusterState): ConfigWarning[] {
  const { placements } = state.topology.new ?? state.topology.old;
  const missing = missingCopiesOf(config, (name) => placements[state.buckets.get(name)?.placement ?? -1]?.replication);
  // Buckets that share their replication change it together, so one of them is enough.
  const placementOf = (bucket: string) => state.buckets.get(bucket === "*" ? "" : bucket)?.placement;
  return missing
    .filter((each) => missing.find(({ bucket }) => placementOf(bucket) === placementOf(each.bucket)) === each)
    .map((each) => ({
      keys: [each.bucket === "*" ? "replication" : `buckets.${each.bucket}`],
      sentence: `the file ${missingCopiesText(each)}`,
    }));
}
