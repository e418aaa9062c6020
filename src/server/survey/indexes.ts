/**
 * The state of the indexes in the whole cluster, from what each node says of its own.
 */

import { addressJson } from "../../api/address.js";
import type { IndexReport, OwnIndexes } from "../../api/reports/index-reports.js";
import { areSameFields, type Index } from "../../core/config/bucket-features.js";
import type { Edge } from "../edge/edge.js";

const NOT_BEGUN = { built: false, progress: 0, entries: 0, unindexed: 0 };

/** The indexes of this node: those of one bucket, or all. */
export function ownIndexes({ node }: Edge, bucket: string | undefined): OwnIndexes {
  const statuses = node.indexStatus().filter((status) => bucket === undefined || status.bucket === bucket);
  const indexes = statuses.map(({ number, isBuilt, progress, entries, unindexed, unindexedExample }) => ({
    number,
    built: isBuilt,
    progress,
    entries,
    unindexed,
    unindexedExample: unindexedExample && addressJson(unindexedExample),
  }));
  return { node: node.self, indexes };
}

/** The indexes that are in effect, and those that this node's cluster file declares in vain so far. */
export function joinIndexes({ node, config }: Edge, reports: readonly OwnIndexes[]): IndexReport[] {
  const features = node.features();
  const inEffect = [...features].flatMap(([bucket, { indexes }]) =>
    indexes.map((index) => reportOf(bucket, index, reports)),
  );
  const waiting = [...config.buckets].flatMap(([bucket, { indexes = {} }]) =>
    Object.entries(indexes).flatMap(([name, fields]): IndexReport[] => {
      const present = features.get(bucket)?.indexes.find((index) => index.name === name);
      if (areSameFields(fields, present?.fields)) return [];
      return [{ bucket, name, fields, state: "waiting", waitsFor: node.whyNotInEffect(), progress: 0, nodes: [] }];
    }),
  );
  return [...inEffect, ...waiting];
}

function reportOf(bucket: string, { name, fields, number }: Index, reports: readonly OwnIndexes[]): IndexReport {
  const nodes = reports.map(({ node, indexes }) => {
    const { number: _, ...status } = indexes.find((each) => each.number === number) ?? { number, ...NOT_BEGUN };
    return { node, ...status };
  });
  const state = nodes.every(({ built }) => built) ? "built" : "building";
  const progress = Math.min(...nodes.map((each) => each.progress));
  return { bucket, name, fields, state, progress, nodes: nodes.sort((a, b) => (a.node < b.node ? -1 : 1)) };
}
