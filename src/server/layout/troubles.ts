/**
 * What is wrong with the nodes that a change of the layout needs. A plan tells it before the commit, and the status
 * when a change does not advance. Each trouble is a sentence with a remedy.
 */
import { UNKNOWN } from "../../core/membership/shared-settings.js";
import type { NodeId } from "../../core/ports.js";
import { FLAPPING_REMEDY, flappingText, worstLinked } from "../survey/bad-links.js";
import { whyNoWrites } from "../survey/takes-writes.js";
import { type ClusterView, factsOf } from "./cluster-view.js";

/** A setting in which the cluster file of `node` differs from that of `other`. */
interface Difference {
  readonly node: NodeId;
  readonly other: NodeId;
  readonly field: string;
  readonly value: string;
  readonly otherValue: string;
}

/**
 * Where `nodes` differ from `others`, once for each node and setting. What one node reports counts for both sides.
 */
function differencesBetween(view: ClusterView, nodes: readonly NodeId[], others: readonly NodeId[]): Difference[] {
  const all = [...view.reports.keys()].flatMap((reporter) =>
    (factsOf(view, reporter).differences ?? []).flatMap(({ node: peer, field, ours, theirs }) => [
      { node: peer, other: reporter, field, value: theirs, otherValue: ours },
      { node: reporter, other: peer, field, value: ours, otherValue: theirs },
    ]),
  );
  const found = new Map<string, Difference>();
  for (const difference of all) {
    const { node, other, field, value } = difference;
    const key = JSON.stringify([node, field, value]);
    const areUp = view.reports.has(node) && view.reports.has(other);
    if (areUp && nodes.includes(node) && others.includes(other) && !found.has(key)) found.set(key, difference);
  }
  return [...found.values()];
}

/** The `nodes` whose files lack buckets of `others`. All nodes refuse such a bucket while a member lacks it. */
export function lackingBuckets(view: ClusterView, nodes: readonly NodeId[], others: readonly NodeId[]): string[] {
  const lacking = differencesBetween(view, nodes, others).filter(({ value }) => value === UNKNOWN);
  return nodes.flatMap((id) => {
    const own = lacking.filter(({ node }) => node === id);
    const [first] = own;
    if (first === undefined) return [];
    const names = own.map(({ field }) => field.slice("buckets.".length)).join(", ");
    const effect = "no node serves or copies a bucket that a member lacks";
    const remedy = `give ${id} the same cluster.yaml as ${first.other}, and restart it`;
    return `the cluster file of ${id} lacks the bucket${own.length === 1 ? "" : "s"} ${names}, and ${effect}: ${remedy}`;
  });
}

/** All other settings in which `nodes` differ from `others`. */
export function otherSettings(view: ClusterView, nodes: readonly NodeId[], others: readonly NodeId[]): string[] {
  return differencesBetween(view, nodes, others).flatMap(({ node, other, field, value, otherValue }) => {
    if (value === UNKNOWN) return [];
    const remedy = "give all nodes the same cluster.yaml, and restart those that had another";
    return `${node} has another setting: ${field} is ${value} there and ${otherValue} at ${other}; ${remedy}`;
  });
}

/**
 * Reports the nodes whose clocks are off. A node finds that out by itself, but only among enough peers. So its time is
 * compared here too.
 */
export function wrongClocks(view: ClusterView, nodes: readonly NodeId[]): string[] {
  const { self, askedMs, nowMs, config } = view;
  const isOwnClockOff = factsOf(view, self).refusing !== undefined;
  return nodes.flatMap((id) => {
    const { refusing, clockMs = nowMs } = factsOf(view, id);
    if (refusing !== undefined) return refusing;
    // The node has read its clock at some moment between the question and the response.
    const offMs = Math.round(Math.max(askedMs - clockMs, clockMs - nowMs));
    if (isOwnClockOff || offMs <= config.limits.clockSkewMsMax) return [];
    const side = clockMs > nowMs ? "ahead of" : "behind";
    return `the clock of ${id} is ${offMs} ms ${side} that of ${self}: set both right with NTP`;
  });
}

/** Reports the nodes whose disks are full, since these take no copied record. */
export function fullDisks(view: ClusterView, nodes: readonly NodeId[]): string[] {
  const full = nodes.filter((id) => factsOf(view, id).disk === "full");
  return full.map((id) => `the disk of ${id} is full, so it takes no records: make room there`);
}

/** Why a node can store no state of the cluster log, such as "the disk of n1 hangs"; undefined if it can. */
export function stuckDiskOf(view: ClusterView, node: NodeId): string | undefined {
  const { slowDisk, failingDisk } = factsOf(view, node);
  if (slowDisk?.state !== "hung" && failingDisk === undefined) return undefined;
  return `the disk of ${node} ${whyNoWrites({ slowDisk, failingDisk })}`;
}

/**
 * Reports the nodes that cannot store a phase of a change, which waits for each node that runs. `afterStop` says how
 * the change can go on once the node is stopped.
 */
export function stuckDisks(view: ClusterView, nodes: readonly NodeId[], afterStop: (node: NodeId) => string): string[] {
  return nodes.flatMap((id) => {
    const trouble = stuckDiskOf(view, id);
    if (trouble === undefined) return [];
    const remedy = `correct that as \`murmur status\` says; or stop ${id} if \`murmur ok-to-stop ${id}\` agrees, and then ${afterStop(id)}`;
    return `${trouble}, so it cannot follow the change: ${remedy}`;
  });
}

/**
 * Reports nodes that reply to this node, but not to each other. Both sides must say so: one alone may only be late to
 * notice that a node is up.
 */
export function cutLinks(view: ClusterView, nodes: readonly NodeId[]): string[] {
  const down = new Map(nodes.map((id) => [id, factsOf(view, id).down ?? []]));
  return [...down].flatMap(([id, missed]) => {
    const others = missed.filter((other) => other > id && down.get(other)?.includes(id));
    if (others.length === 0) return [];
    return `${id} is cut off from ${others.join(", ")}: check the network between their peer ports`;
  });
}

/** Reports links that keep breaking. Records may never get across them, although both sides are mostly up. */
export function flappingLinks(view: ClusterView, nodes: readonly NodeId[]): string[] {
  const worst = worstLinked(nodes, (id) => factsOf(view, id).flapping ?? []);
  return worst === undefined ? [] : [`${flappingText(worst)}: ${FLAPPING_REMEDY}`];
}
