/**
 * The plan: the layout that the staged edits give, who gains and loses what by it, and why it cannot be committed.
 */

import type { PlanReport } from "../../api/reports/layout-reports.js";
import { absentBystanders } from "../../core/cluster-log/next-command.js";
import { quorumOf } from "../../core/coordinator/quorum.js";
import type { NodeId } from "../../core/ports.js";
import { isRefusal, type Layout, type LayoutSpec } from "../../core/ring/layout.js";
import { hasFewerCopies, missingCopiesText } from "../../core/ring/missing-copies.js";
import { refusalOfReplication } from "../../core/ring/placement.js";
import { rackWarningsOf } from "../../core/ring/racks.js";
import { replicationText } from "../../core/ring/ring.js";
import { type DataAmount, differencesOf, movesOf, stagedLayout } from "../../core/ring/staging.js";
import { utf8 } from "../../util/bytes.js";
import { tokenOf } from "../../util/hash.js";
import { bytesText } from "../../util/words.js";
import {
  bucketName,
  bucketsOf,
  type ClusterView,
  factsOf,
  partitionBytesOf,
  settingsOf,
  unusedPlacementsIn,
} from "./cluster-view.js";
import { flappingLinks, lackingBuckets, otherSettings, stuckDisks, wrongClocks } from "./troubles.js";

export interface Plan {
  readonly report: PlanReport;
  /** The layout that a commit would begin. It is undefined if nothing is staged, or if no layout is possible. */
  readonly layout: Layout | undefined;
}

/** A store takes more room than its records: for their tree, and for pages that are not full. */
const ROOM_PER_BYTE = 1.5;

export function planOf(view: ClusterView): Plan {
  const { self, state } = view;
  const unused = unusedPlacementsIn(view);
  const staged = state.staged && withPossibleReplications(view, state.staged, unused);
  const from = state.topology.old;
  const next = staged === undefined ? from : stagedLayout(from, staged);
  const layout =
    isRefusal(next) || next === from ? undefined : { ...next, unused: unused.length > 0 ? unused : undefined };
  const nodes = [...movesOf(from, layout ?? from, partitionBytesOf(view))].map(([node, { has, gains, loses }]) => {
    return {
      node,
      has: sumOf([has]),
      gains: sumOf([gains]),
      loses: sumOf([loses]),
      freeBytes: factsOf(view, node).freeBytes,
    };
  });
  const members = from.members.map(({ id }) => id).filter((id) => view.reports.has(id));
  const added = (layout?.members ?? [])
    .map(({ id }) => id)
    .filter((id) => view.reports.has(id) && !members.includes(id));
  const obstacles = [
    ...(isRefusal(next) ? [`${next.refusal}: add nodes, or lower it with \`murmur layout set --replication\``] : []),
    ...(layout === undefined ? [] : [...missingNodes(view, layout), ...unmetLevels(view, layout)]),
    ...(layout === undefined ? [] : stuckDisks(view, [...members, ...added], (id) => afterStop(layout, id))),
    ...nodes.flatMap(overflowOf),
    ...lackingBuckets(view, added, members),
    ...wrongClocks(view, added),
  ];
  const report = {
    node: self,
    number: layout && numberOf(from, layout, deadOf(view, layout)),
    changes: staged === undefined ? [] : differencesOf(from, staged, (number) => bucketsOf(state, number)),
    nodes,
    moved: sumOf(nodes.map(({ gains }) => gains)),
    obstacles,
    warnings:
      layout === undefined
        ? []
        : [
            ...fewerCopies(view, layout),
            ...otherSettings(view, added, members),
            ...lackingBuckets(view, members, members),
            ...wrongClocks(view, members),
            ...flappingLinks(view, [...members, ...added]),
            ...rackWarningsOf(withoutPlacements(layout, unused)),
            ...unnamedDatacenters(from, withoutPlacements(layout, unused)),
            ...idleNodes(nodes, layout),
            ...deadOf(view, layout).map(deadWarning),
          ],
  };
  return { report, layout };
}

/**
 * A placement that only dropped buckets have used may need more nodes than the next layout has. This resets such a
 * placement to the default replication. An operator could not lower it, since `murmur layout set` finds a placement by
 * one of its buckets.
 */
function withPossibleReplications({ state }: ClusterView, spec: LayoutSpec, unused: readonly number[]): LayoutSpec {
  const ofDefaults = spec.placements[state.buckets.get("")?.placement ?? 0];
  const placements = spec.placements.map((placement, number) => {
    const mustChange =
      unused.includes(number) && refusalOfReplication(spec.members, placement.replication) !== undefined;
    return mustChange ? (ofDefaults ?? placement) : placement;
  });
  return { ...spec, placements };
}

function withoutPlacements(spec: LayoutSpec, numbers: readonly number[]): LayoutSpec {
  return { ...spec, placements: spec.placements.filter((_, number) => !numbers.includes(number)) };
}

/** The members that leave, and do not reply. Nobody waits for them to hand over what they have. */
export function deadOf({ state, reports }: ClusterView, { members }: Layout): NodeId[] {
  const isDead = (id: NodeId) => !reports.has(id) && !members.some((member) => member.id === id);
  return state.topology.old.members.map(({ id }) => id).filter(isDead);
}

function afterStop({ members }: Layout, node: NodeId): string {
  const stays = members.some(({ id }) => id === node);
  return stays
    ? `start it with a working disk, or stage \`murmur layout remove ${node}\` too`
    : "commit the plan, which removes it as dead";
}

function deadWarning(id: NodeId): string {
  return `${id} is down, so it is removed as dead: writes that only it has are lost, and its folder can never come back`;
}

/** Six digits that are the same at each node, and change with either layout and with who counts as dead. */
function numberOf(from: Layout, to: Layout, dead: readonly NodeId[]): number {
  const hash = tokenOf(utf8([from.digest, to.digest, ...dead].join()));
  return 100_000 + Number(BigInt.asUintN(64, hash) % 900_000n);
}

function sumOf(shares: readonly DataAmount[]): DataAmount {
  const sum = (field: keyof DataAmount) => Math.round(shares.reduce((all, share) => all + share[field], 0));
  return { partitions: sum("partitions"), bytes: sum("bytes") };
}

/**
 * Reports nodes that are down and needed. The change would wait for them for ever, while writes need more replicas than
 * before.
 */
function missingNodes(view: ClusterView, layout: Layout): string[] {
  const { state, reports: up } = view;
  const { old } = state.topology;
  const spared = absentBystanders(old, layout, up);
  const down = layout.members.flatMap(({ id }) =>
    up.has(id) || spared.includes(id) ? [] : `${id} is down: start it, or stage \`murmur layout remove ${id}\` too`,
  );
  const isShort = (replicas: readonly NodeId[]) =>
    replicas.filter((id) => up.has(id)).length < replicas.length - quorumOf(replicas.length) + 1;
  const short = old.owners.flatMap((partitions, placement) =>
    layout.unused?.includes(placement) ? [] : partitions.filter(isShort),
  );
  if (short.length === 0 || down.length > 0) return down;

  const ids = [...new Set(short.flat().filter((id) => !up.has(id)))].sort().join(", ");
  const remedy = "start them; one whose data are gone starts with an empty folder, on any host";
  const subject = short.length === 1 ? "1 partition has" : `${short.length} partitions have`;
  return [`${subject} too few replicas left to copy from, without ${ids}: ${remedy}`];
}

const REPLICAS_FOR: Readonly<Record<string, number>> = { TWO: 2, THREE: 3 };

/** Buckets whose default level would need more replicas than they have. */
function unmetLevels(view: ClusterView, layout: Layout): string[] {
  return [...view.state.buckets].flatMap(([name, { placement }]) => {
    const replicas = layout.owners[placement]?.[0]?.length ?? 0;
    const level = Object.values(settingsOf(view, name).consistency).find(
      (each) => (REPLICAS_FOR[each] ?? Number(each)) > replicas,
    );
    if (level === undefined) return [];
    const replication = replicationText(layout.placements[placement]?.replication ?? replicas);
    return `bucket ${bucketName(name)} has the consistency level ${level}, which replication ${replication} cannot meet: lower its consistency first`;
  });
}

/**
 * Reports a disk that the plan would overfill. A node drops what it loses only at the end, so that makes no room for
 * what it gains.
 */
function overflowOf({ node, gains, freeBytes }: PlanReport["nodes"][number]): string[] {
  const neededBytes = gains.bytes * ROOM_PER_BYTE;
  if (freeBytes === undefined || neededBytes === 0 || neededBytes <= freeBytes) return [];
  const remedy = `make room, add nodes, or lower its weight with \`murmur layout set ${node} --weight\``;
  return [
    `the disk of ${node} would overflow: it needs ${bytesText(neededBytes)} and has ${bytesText(freeBytes)}; ${remedy}`,
  ];
}

/** Where the files of the coming members ask for more copies than the plan gives, once for each placement. */
function fewerCopies(view: ClusterView, { members, placements }: Layout): string[] {
  const warnings = new Map<number, string>();
  for (const { id } of members) {
    for (const { bucket, inFile } of factsOf(view, id).missingCopies ?? []) {
      const placement = view.state.buckets.get(bucket === "*" ? "" : bucket)?.placement ?? -1;
      const replication = placements[placement]?.replication;
      if (replication === undefined || warnings.has(placement) || !hasFewerCopies(replication, inFile)) continue;
      const text = missingCopiesText({ bucket, replication, inFile }, "would have");
      warnings.set(placement, `the cluster file of ${id} ${text}`);
    }
  }
  return [...warnings.values()];
}

/**
 * Warns of a new datacenter that the replication does not name. A plain number spreads the replicas over all members,
 * so the new datacenter takes some from the others.
 */
function unnamedDatacenters(from: Layout, { members, placements }: LayoutSpec): string[] {
  const added = members.find(({ datacenter }) => !from.members.some((each) => each.datacenter === datacenter));
  if (added === undefined || placements.every(({ replication }) => typeof replication !== "number")) return [];
  const remedy = "give each its own with `murmur layout set --replication`, as in dc1:3,dc2:2";
  return [`replicas move to ${added.datacenter}, because the replication names no datacenters: ${remedy}`];
}

function idleNodes(nodes: PlanReport["nodes"], { members }: Layout): string[] {
  return nodes.flatMap(({ node, has, gains, loses }) => {
    const member = members.find(({ id }) => id === node);
    if (member === undefined || has.partitions + gains.partitions > loses.partitions) return [];
    return `${node} would own nothing: does \`murmur layout set --replication\` name its datacenter ${member.datacenter}?`;
  });
}
