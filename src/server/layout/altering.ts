/**
 * How a request changes the feed or the indexes of a bucket. A change against a cluster file is refused, because the
 * cluster would take it back at once.
 */

import { Problem } from "../../api/problem.js";
import type { FeatureChange } from "../../core/cluster-log/alter.js";
import { nodesOf } from "../../core/cluster-log/next-command.js";
import type { Command } from "../../core/cluster-log/state.js";
import {
  areSameFields,
  type BucketFeatures,
  type Declarations,
  declaredFields,
} from "../../core/config/bucket-features.js";
import { tableCommandRefusal } from "../edge/table-buckets.js";
import type { ClusterView } from "./cluster-view.js";
import { conflict, type Decider, decideForAll } from "./deciding.js";
import { unchangedView } from "./unchanged.js";

type Choice = (view: ClusterView) => readonly FeatureChange[] | Problem;

/**
 * Makes the changes that `choose` returns, but for those that are in effect already. Resolves to the view after them.
 * `choose` is called again if the cluster has changed meanwhile.
 */
export function alterBucket(call: Decider, choose: Choice): Promise<ClusterView | Problem> {
  return decideForAll(call, (view) => commandFor(call, view, choose));
}

/** `alterBucket` for what an application asks for at each start: see unchanged.ts. */
export async function ensureFeatures(call: Decider, choose: Choice): Promise<ClusterView | Problem> {
  return (await unchangedView(call.edge, (view) => commandFor(call, view, choose))) ?? alterBucket(call, choose);
}

function commandFor({ edge }: Decider, view: ClusterView, choose: Choice): Command | Problem | undefined {
  const chosen = choose(view);
  if (chosen instanceof Problem) return chosen;
  const dropped = chosen.find(({ bucket }) => edge.node.isDropped(bucket));
  if (dropped !== undefined) return edge.unknownBucket(dropped.bucket);
  const refusal = chosen.map((change) => featureRefusal(view, change)).find((each) => each !== undefined);
  if (refusal !== undefined) return conflict(refusal);
  const changes = chosen.filter((change) => !isInEffect(featuresIn(view, change.bucket), change));
  return changes.length === 0 ? undefined : { kind: "alter", changes };
}

/**
 * Why `alterBucket` would refuse these changes now. A call with several steps asks before its first one, so that it is
 * refused as a whole. The bucket need not exist yet.
 */
export function laterRefusal(view: ClusterView, chosen: readonly FeatureChange[]): Problem | undefined {
  const changes = chosen.filter((change) => !isInEffect(featuresIn(view, change.bucket), change));
  const command = { kind: "alter", changes } as const;
  const refusal =
    chosen.map((change) => featureRefusal(view, change)).find((each) => each !== undefined) ??
    tableCommandRefusal(view.state, command);
  return refusal === undefined ? undefined : conflict(refusal);
}

export function featuresIn({ state }: Pick<ClusterView, "state">, bucket: string): BucketFeatures {
  return state.topology.features?.get(bucket) ?? { indexes: [] };
}

function isInEffect({ feed, indexes }: BucketFeatures, change: FeatureChange): boolean {
  if (change.kind === "feed-on") return feed !== undefined;
  if (change.kind === "feed-off") return feed === undefined;
  return indexes.some(({ name }) => name === change.name) === (change.kind === "create-index");
}

function featureRefusal(view: ClusterView, change: FeatureChange): string | undefined {
  const { bucket } = change;
  const objections = nodesOf(view.state.topology).flatMap((node) => {
    const file = view.reports.get(node)?.declarations;
    const setting = file && settingAgainst(change, file);
    return setting === undefined ? [] : { node, setting };
  });
  if (objections[0] !== undefined) {
    const nodes = objections.map(({ node }) => node).join(", ");
    const remedy = "change that in the files of all members, and restart one node after the other";
    return `the cluster file of ${nodes} has ${objections[0].setting} for the bucket ${bucket}: ${remedy}`;
  }
  if (change.kind !== "create-index") return undefined;
  const other = featuresIn(view, bucket).indexes.find(({ name }) => name === change.name);
  if (other === undefined || areSameFields(change.fields, other.fields)) return undefined;
  const remedy = "choose another name, or drop that index first";
  return `the bucket ${bucket} has an index ${other.name} already, on ${other.fields.join(", ")}: ${remedy}`;
}

/** The setting of a cluster file that a change would contradict, or undefined if there is none. */
function settingAgainst(change: FeatureChange, file: Declarations): string | undefined {
  if (change.kind === "feed-on" || change.kind === "feed-off") {
    const feed = file.get(change.bucket)?.feed;
    return feed === (change.kind === "feed-off") ? `\`feed: ${feed}\`` : undefined;
  }
  const fields = declaredFields(file, change.bucket, change.name);
  if (fields === undefined || (change.kind === "create-index" && areSameFields(change.fields, fields)))
    return undefined;
  return `the index ${change.name} on ${fields.join(", ")}`;
}
