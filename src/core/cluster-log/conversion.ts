/**
 * The commands that make the writes of a plain bucket agreed, and when the leader proposes them. Each phase ends when all
 * nodes have reported its work as done (core/node/conversion-work.ts).
 *
 *   prepare   Writes go on. The acceptors are admitted, and the replicas sync once, so that the pause is short.
 *   drain     Coordinators refuse the bucket's writes, and finish the running ones. Its hints are delivered.
 *   settle    Replicas refuse plain writes too, and each pulls from all others. Then they have the same values.
 *   switch    The bucket is agreed. Its records stay as they are (core/crdt/agreement/converted.ts).
 *
 * The leader abandons a conversion that cannot finish, and plain writes go on.
 *
 * A conversion may name *absent* members, if the others are a majority of each partition's replicas in each datacenter.
 * Those are not awaited, and are kept apart until they have given up what only they have (core/node/quarantine.ts).
 */
import { asConverted } from "../config/converted-buckets.js";
import type { NodeId } from "../ports.js";
import { isDropped, publicNameOf, storedNameOf } from "../ring/generations.js";
import type { Layout } from "../ring/layout.js";
import type { Conversion, Topology } from "../ring/topology.js";
import type { Awaited, ProgressReports } from "./next-command.js";
import type { ClusterState, LoggedBucket } from "./state.js";

export type ConvertCommand = { readonly kind: "convert"; readonly name: string } & (
  | {
      readonly to: "prepare" | "switch";
      /** The plain bucket as a node serves it. This counts unless a command has created the bucket. */
      readonly bucket: Pick<LoggedBucket, "settings" | "placement">;
      /** For `prepare`: see `Conversion.absent`. */
      readonly absent?: readonly NodeId[];
    }
  | { readonly to: "drain" | "settle" }
  | { readonly to: "abandon"; readonly reason: string }
);

/** The longest time of each phase. A restored store needs about 35 s until its acceptor is admitted. */
export const PHASE_MS_MAX = { prepare: 120_000, drain: 15_000, settle: 15_000 } as const;
/** A phase that has lasted so long no longer waits for a member that does not answer. */
const SILENCE_MS_MAX = 3000;
const SILENT = "does not answer";

export function effectOfConvert(state: ClusterState, command: ConvertCommand): Partial<ClusterState> {
  const { conversion, ...topology } = state.topology;
  const step = topology.step + 1;
  switch (command.to) {
    case "prepare": {
      const { stores, drops } = topology;
      const bucket = storedNameOf(drops, command.name);
      const { absent } = command;
      const begun = { ...command.bucket, bucket, phase: "prepare", step, stores, ...(absent && { absent }) } as const;
      return { topology: { ...topology, step, conversion: begun } };
    }
    case "drain":
    case "settle":
      return {
        topology: { ...topology, step, conversion: { ...(conversion as Conversion), phase: command.to, step } },
      };
    case "abandon":
      return { topology: { ...topology, step } };
    case "switch":
      return switched(state, command.name, command.bucket);
  }
}

function switched(
  { buckets, topology: { conversion, ...topology } }: ClusterState,
  name: string,
  served: Pick<LoggedBucket, "settings" | "placement">,
): Partial<ClusterState> {
  const logged = buckets.get(name);
  const { settings, placement } = logged !== undefined && !logged.isFromFile ? logged : served;
  const agreed = { settings: asConverted(settings), placement, overrides: logged?.overrides };
  const isOfOtherBucket = conversion !== undefined && publicNameOf(conversion.bucket) !== name;
  // Nodes take requests from the topology versions beside their own. One that takes the bucket for plain must be refused.
  const next: Topology = { ...topology, step: topology.step + 2, hasHadConversions: true };
  return {
    buckets: new Map(buckets).set(name, agreed),
    topology: isOfOtherBucket ? { ...next, conversion } : withAbsentOf(conversion, next, placement),
  };
}

function withAbsentOf(conversion: Conversion | undefined, topology: Topology, placement: number): Topology {
  if (conversion?.absent === undefined) return topology;
  const { bucket, absent } = conversion;
  const kept = [...(topology.partialSwitches ?? [])].filter(([stored]) => !isDropped(topology, stored));
  return { ...topology, partialSwitches: new Map(kept).set(bucket, { step: topology.step, placement, absent }) };
}

/** The datacenters in which some partition of a placement has no majority of its replicas without these members. */
export function datacentersNeeding(
  absent: readonly NodeId[],
  layout: Pick<Layout, "members" | "owners">,
  placement: number,
): string[] {
  const datacenterOf = new Map(layout.members.map(({ id, datacenter }) => [id, datacenter]));
  const needing = new Set<string>();
  for (const replicas of layout.owners[placement] ?? []) {
    for (const [datacenter, local] of Map.groupBy(replicas, (node) => datacenterOf.get(node) as string)) {
      if (2 * local.filter((node) => absent.includes(node)).length >= local.length) needing.add(datacenter);
    }
  }
  return [...needing].sort();
}

/** Why a command does not fit the state, as a sentence for the operator; undefined if it fits. */
export function convertRefusal({ topology }: ClusterState, { name, to }: ConvertCommand): string | undefined {
  const running = topology.conversion && publicNameOf(topology.conversion.bucket);
  // A switch that a recovered log has lost is made again without the phases: see bucket-definitions.ts.
  if (to === "switch") return undefined;
  if (to !== "prepare") return running === name ? undefined : `the bucket ${name} is not being converted`;
  if (running !== undefined) return `the bucket ${running} is being converted: wait until that has ended`;
  return isMoving(topology) ? "a change of the layout is running: wait until it has ended" : undefined;
}

function isMoving({ phase, leaving }: Topology): boolean {
  return phase !== "stable" || leaving.length > 0;
}

/** The command that takes the running conversion further or ends it; undefined if it has to wait, or none runs. */
export function nextConvertCommand(
  { topology }: ClusterState,
  reports: ProgressReports,
  phaseMs: number,
): ConvertCommand | undefined {
  const { conversion } = topology;
  if (conversion === undefined) return undefined;
  const { phase, settings, placement } = conversion;
  const command = { kind: "convert", name: publicNameOf(conversion.bucket) } as const;
  const obstacle = obstacleTo(conversion, topology, reports);
  if (obstacle !== undefined) return { ...command, to: "abandon", reason: obstacle };

  const awaited = awaitedByConversion(topology, reports);
  if (awaited.length === 0) {
    if (phase === "settle") return { ...command, to: "switch", bucket: { settings, placement } };
    return { ...command, to: phase === "prepare" ? "drain" : "settle" };
  }

  const isLate = (why: string) => phaseMs > (why === SILENT ? SILENCE_MS_MAX : PHASE_MS_MAX[phase]);
  const late = awaited.filter(({ why }) => isLate(why)).map(({ node, why }) => `${node} ${why}`);
  return late.length === 0 ? undefined : { ...command, to: "abandon", reason: late.join(", ") };
}

/** What makes the nodes' reports worthless, so that no wait helps. */
function obstacleTo(conversion: Conversion, topology: Topology, reports: ProgressReports): string | undefined {
  const { bucket, stores, absent = [] } = conversion;
  if (bucket !== storedNameOf(topology.drops, publicNameOf(bucket))) return "the bucket was dropped";
  if (isMoving(topology)) return "a change of the layout has begun";
  // The former store may have had a write that only some of the other replicas have pulled.
  const isRenewed = (node: NodeId) => (reports.get(node)?.voterId ?? topology.stores[node]) !== stores[node];
  const renewed = topology.old.members.find(({ id }) => !absent.includes(id) && isRenewed(id));
  return renewed && `${renewed.id} has a new store`;
}

/** The nodes that keep the present phase from ending. Nodes that wait to be added may coordinate writes, so they count. */
export function awaitedByConversion({ conversion, old }: Topology, reports: ProgressReports): Awaited[] {
  if (conversion === undefined) return [];
  const nodes = new Set([...old.members.map(({ id }) => id), ...reports.keys()]);
  for (const node of conversion.absent ?? []) nodes.delete(node);
  return [...nodes].sort().flatMap((node) => {
    const report = reports.get(node);
    if (report === undefined) return { node, why: SILENT };
    if (report.conversion?.step !== conversion.step) return { node, why: "has not learnt of this phase yet" };
    return report.conversion.waitsFor === undefined ? [] : { node, why: report.conversion.waitsFor };
  });
}
