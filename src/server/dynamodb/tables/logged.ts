/**
 * What the cluster log holds of a table: its bucket and the bucket's indexes.
 */

import { Problem } from "../../../api/problem.js";
import { newBucket } from "../../../cluster-file/new-bucket.js";
import type { FeatureChange } from "../../../core/cluster-log/alter.js";
import type { ClusterState, Command } from "../../../core/cluster-log/state.js";
import type { TableMark } from "../../../core/config/cluster.js";
import type { Edge } from "../../edge/edge.js";
import { type ClusterView, settingsOf } from "../../layout/cluster-view.js";
import { clusterLogOf } from "../../layout/deciding.js";
import { invalid } from "../errors.js";
import { errorOfProblem } from "../failures.js";
import { indexFieldsOf } from "../items/index-fields.js";
import type { Definition } from "./definition.js";

const NO_MAJORITY = new Problem("unavailable", "too few voters of the cluster log answer; `murmur status` names them");

export function unlessRefused<Value>(result: Value | Problem): Value {
  if (result instanceof Problem) throw errorOfProblem(result);
  return result;
}

/** The state as this node knows it. */
export function localState(edge: Edge): ClusterState {
  return unlessRefused(clusterLogOf({ edge })).state as ClusterState;
}

/** The state with all earlier changes through any node. In a new cluster this waits for the founding of the log. */
export async function freshState(edge: Edge): Promise<ClusterState> {
  const log = edge.reports.clusterLog();
  const fresh = log && (await new Promise<ClusterState | undefined>((done) => log.read(done)));
  const state = localState(edge);
  return unlessRefused(fresh === undefined ? NO_MAJORITY : state);
}

export function bucketCreation(view: ClusterView, name: string, dynamodb: TableMark): Command {
  const written = { type: "row", writes: "agreed", consistency: { read: undefined, write: undefined } };
  const rules = { defaults: settingsOf(view, ""), limits: view.config.limits };
  const settings = newBucket(written, rules, view.state.topology.old.members);
  if (typeof settings === "string") throw invalid(`This cluster cannot have tables: ${settings}`);
  return { kind: "bucket", name, settings: { ...settings, dynamodb }, isDisposable: true };
}

export function phaseOf(state: ClusterState, { bucket }: Definition): "new" | "live" | "dropped" {
  if (state.buckets.get(bucket)?.settings.dynamodb !== undefined) return "live";
  return state.topology.drops?.generations.has(bucket) ? "dropped" : "new";
}

/** The changes after which the bucket has exactly the indexes of the definition. */
export function indexChanges({ topology }: ClusterState, { bucket, indexes, timeToLive }: Definition): FeatureChange[] {
  const wanted = new Map(indexes.map((index) => [index.storedName, [...index.partitionKey, ...index.sortKey]]));
  if (timeToLive !== undefined) wanted.set(timeToLive.storedName, [{ name: timeToLive.attribute, type: "N" }]);
  const changes: FeatureChange[] = [];
  for (const { name, isDeclared } of topology.features?.get(bucket)?.indexes ?? []) {
    // The leader would create an index of the cluster files again at once.
    if (!wanted.delete(name) && !isDeclared) changes.push({ kind: "drop-index", bucket, name });
  }
  for (const [name, key] of wanted) changes.push({ kind: "create-index", bucket, name, fields: indexFieldsOf(key) });
  return changes;
}

export function isSettled(state: ClusterState, table: Definition): boolean {
  return phaseOf(state, table) === "live" && indexChanges(state, table).length === 0;
}
