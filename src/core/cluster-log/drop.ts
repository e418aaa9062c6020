/**
 * The commands that drop a bucket, and when the leader proposes the later ones. ring/generations.ts has the state.
 *
 *   drop-bucket      The name gets a new generation. The old one is forgotten at once, or closed if it was agreed.
 *   fence-buckets    A majority has told its highest version. The new generation takes agreed writes above that.
 *   forget-buckets   All members have finished the commits in the closed generation, so its records may go.
 */
import { type Closed, type Drops, type Generation, publicNameOf, storedNameOf } from "../ring/generations.js";
import { layoutForReads, PHASES, type Topology } from "../ring/topology.js";
import { altered, type FeatureChange } from "./alter.js";
import type { ProgressReport } from "./next-command.js";
import type { ClusterState } from "./state.js";

export type DropCommand =
  | {
      readonly kind: "drop-bucket";
      readonly name: string;
      readonly isAgreed: boolean;
      readonly placement: number;
      /** Whether the cluster file has the bucket, so that it keeps its placement, and the features that the file asks for. */
      readonly isDeclared: boolean;
      /**
       * The bucket keeps its settings and all its features. Only the reset of a test cluster sets it.
       */
      readonly onlyEmpties?: true;
    }
  | { readonly kind: "fence-buckets"; readonly aboveUs: ReadonlyMap<string, number> }
  | { readonly kind: "forget-buckets"; readonly stored: readonly string[] };

export type DropBucket = Extract<DropCommand, { kind: "drop-bucket" }>;

/** So many disposable names are remembered as dropped. */
export const DISPOSED_MAX = 1000;
const NO_DROPS: Drops = { generations: new Map(), closed: new Map() };

export function effectOfDrop(state: ClusterState, command: DropCommand, atMs: number): Partial<ClusterState> {
  if (command.kind === "drop-bucket") return withoutBucket(state, command, atMs);
  const drops = copyOf(state.topology.drops);
  const { generations, closed } = drops;
  if (command.kind === "forget-buckets") for (const stored of command.stored) closed.delete(stored);
  else {
    for (const [stored, timeUs] of command.aboveUs) {
      const present = generations.get(publicNameOf(stored));
      closed.set(stored, { ...(closed.get(stored) as Closed), isFenced: true });
      if (present === undefined) continue;
      generations.set(publicNameOf(stored), { ...present, aboveUs: Math.max(present.aboveUs ?? 0, timeUs) });
    }
  }
  return { topology: { ...state.topology, drops } };
}

/** The topology in which a new name has a numbered generation from the start. */
export function withDisposable(topology: Topology, name: string): Topology {
  const drops = copyOf(topology.drops);
  if (!drops.generations.has(name)) drops.generations.set(name, { step: topology.step, isDisposable: true });
  return { ...topology, drops };
}

function copyOf({ generations, closed }: Drops = NO_DROPS) {
  return { generations: new Map(generations), closed: new Map(closed) };
}

function withoutBucket(state: ClusterState, command: DropBucket, atMs: number): Partial<ClusterState> {
  const { name, isAgreed, placement, onlyEmpties } = command;
  // Nodes take requests from the topology versions beside their own. One that has not heard of the drop must be
  // refused.
  const topologyVersion = state.topology.step + 2;
  const buckets = onlyEmpties ? state.buckets : withoutDefinition(state, command);
  const drops = copyOf(state.topology.drops);
  const { generations } = drops;
  if (isAgreed) drops.closed.set(storedNameOf(drops, name), { placement, isFenced: false });
  const { isEmptied: _, ...former }: Partial<Generation> = generations.get(name) ?? {};
  const next: Generation = { ...former, step: topologyVersion, ...(onlyEmpties && { isEmptied: true }) };
  generations.delete(name);
  generations.set(name, next);
  const disposed = [...generations].filter(([each, { isDisposable }]) => isDisposable && !buckets.has(each));
  for (const [each] of disposed.slice(0, -DISPOSED_MAX)) generations.delete(each);
  const changes = featureChanges(state.topology, command);
  const topology = changes.length === 0 ? state.topology : altered(state.topology, changes, atMs);
  return { buckets, topology: { ...topology, step: topologyVersion, drops } };
}

function withoutDefinition(state: ClusterState, { name, placement, isDeclared }: DropBucket): ClusterState["buckets"] {
  const buckets = new Map(state.buckets);
  const logged = buckets.get(name)?.settings;
  // The next generation has no plain records, and its line decides whether it is agreed.
  const settings = logged?.wasPlain ? { ...logged, wasPlain: undefined } : logged;
  if (isDeclared && settings !== undefined) buckets.set(name, { settings, placement, isFromFile: true });
  else buckets.delete(name);
  return buckets;
}

/**
 * Ends the feed and the indexes. Those of the files begin again at once, since the leader would wait for all members.
 * So do all of a bucket that is only emptied.
 */
function featureChanges(
  { features }: Topology,
  { name: bucket, isDeclared, onlyEmpties }: DropBucket,
): FeatureChange[] {
  const { feed, indexes = [] } = features?.get(bucket) ?? {};
  const changes: FeatureChange[] = feed === undefined ? [] : [{ kind: "feed-off", bucket }];
  if (isDeclared && feed?.isDeclared) changes.push({ kind: "feed-on", bucket, isDeclared });
  else if (onlyEmpties && feed !== undefined) changes.push({ kind: "feed-on", bucket });
  for (const index of indexes) {
    const { name, fields } = index;
    changes.push({ kind: "drop-index", bucket, name });
    if (isDeclared && index.isDeclared) changes.push({ kind: "create-index", bucket, name, fields, isDeclared });
    else if (onlyEmpties) changes.push({ kind: "create-index", bucket, name, fields });
  }
  return changes;
}

/** Returns a node's report if it is of the present topology version and store. */
type ReportOf = (node: string) => ProgressReport | undefined;

/** The command that takes closed generations further; undefined if they have to wait. */
export function nextDropCommand(topology: Topology, reportOf: ReportOf): DropCommand | undefined {
  const closed = [...(topology.drops?.closed ?? [])];
  const aboveUs = closed
    .filter(([, { isFenced }]) => !isFenced)
    .map(([stored, { placement }]) => [stored, highestVersionUs(topology, placement, reportOf)] as const)
    .filter(([, timeUs]) => Number.isFinite(timeUs));
  if (aboveUs.length > 0) return { kind: "fence-buckets", aboveUs: new Map(aboveUs) };
  // The record of a commit may be on its way from a former replica.
  if (topology.phase !== "stable" || topology.leaving.length > 0) return undefined;
  const reports = topology.old.members.map(({ id }) => reportOf(id));
  const isFinished = (stored: string) => {
    const finishers = reports.filter((report) => report?.unreadyOld === 0 && report.finished?.includes(stored));
    // A commit that one member alone has accepted may still be decided.
    return finishers.length === reports.length;
  };
  const stored = closed.flatMap(([name, { isFenced }]) => (isFenced && isFinished(name) ? name : []));
  return stored.length === 0 ? undefined : { kind: "forget-buckets", stored };
}

/**
 * The lowest time of which it is sure that no decided version of a placement exceeds it, or infinity if too few
 * replicas have reported. Each majority of a partition's replicas has one of any half of them.
 */
function highestVersionUs(topology: Topology, placement: number, reportOf: ReportOf): number {
  const unready = PHASES[topology.phase].reads === "old" ? "unreadyOld" : "unreadyNew";
  let highestUs = topology.aboveUs;
  for (const replicas of layoutForReads(topology).owners[placement] ?? []) {
    const timesUs = replicas.map(reportOf).flatMap((report) => (report?.[unready] === 0 ? report.highestBallotUs : []));
    const ofHalf = timesUs.sort((a, b) => a - b)[Math.ceil(replicas.length / 2) - 1];
    highestUs = Math.max(highestUs, ofHalf ?? Number.POSITIVE_INFINITY);
  }
  return highestUs;
}

/** Whether clients wait for the leader's next command. */
export function hasUnfenced({ drops }: Topology): boolean {
  return [...(drops?.closed.values() ?? [])].some(({ isFenced }) => !isFenced);
}
