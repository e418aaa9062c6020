/**
 * Begins the conversion of a plain bucket to agreed writes, and waits for its end. The leader of the cluster log takes
 * it through its phases (core/cluster-log/conversion.ts), so it ends whether or not its caller still waits.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { HOW_TO_MOVE } from "../../api/not-agreed.js";
import { Problem } from "../../api/problem.js";
import { type ConvertCommand, datacentersNeeding, PHASE_MS_MAX } from "../../core/cluster-log/conversion.js";
import { type ClusterState, commandRefusal, positionOf } from "../../core/cluster-log/state.js";
import { REDIS_BUCKET } from "../../core/config/cluster.js";
import { whyNotConvertible } from "../../core/config/converted-buckets.js";
import type { NodeId } from "../../core/ports.js";
import { PREVIOUS_RELEASE } from "../../core/previous-release.js";
import { publicNameOf } from "../../core/ring/generations.js";
import { ALL_WRITES, overlappingLevel } from "../../core/ring/overlap.js";
import type { Edge } from "../edge/edge.js";
import { mayExist } from "./bucket-keys.js";
import type { ClusterView } from "./cluster-view.js";
import { conflict, type Decider, decide, decideForAll } from "./deciding.js";

const LOOK_MS = 20;
/** A conversion has ended by then, unless the cluster log has lost its majority or its leader. */
const CONVERSION_MS_MAX = PHASE_MS_MAX.prepare + PHASE_MS_MAX.drain + PHASE_MS_MAX.settle + 10_000;

/** The command that begins the conversion, or why it cannot begin. Undefined if the bucket is agreed, or on its way. */
export function conversionOf(edge: Edge, view: ClusterView, name: string): ConvertCommand | Problem | undefined {
  const unknown = edge.unknownBucket(name);
  if (unknown !== undefined) return unknown;
  const served = edge.bucket(name);
  if (served.isAgreed || isConverting(view.state, name)) return undefined;
  if (!mayExist(view, name)) {
    const remedy = `\`murmur bucket create ${name} --writes agreed\` makes it`;
    return conflict(`there is no bucket ${name}: ${remedy}`).about({ missing: "bucket" });
  }

  const isOfRedis = name === REDIS_BUCKET || edge.config.redis?.rules.some(({ bucket }) => bucket === name);
  const misfit = whyNotConvertible(served) ?? (isOfRedis ? "holds keys of Redis' clients" : undefined);
  if (misfit !== undefined)
    return conflict(`the bucket ${name} cannot be converted, because it ${misfit}: move its data (${HOW_TO_MOVE})`);

  const { buckets, defaults } = edge.reports.cluster();
  const { placement = 0 } = buckets.find(({ bucket }) => bucket === name) ?? defaults;
  const base = served.withoutOverrides ?? served;
  // A bucket that only writes have made goes on following the cluster's hedging.
  const settings = base === edge.config.defaults ? { ...base, inherits: ["hedge"] as const } : base;
  const command = { kind: "convert", to: "prepare", name, bucket: { settings, placement } } as const;
  const absent = view.state.topology.old.members.flatMap(({ id }) => (view.reports.has(id) ? [] : id));
  const need = absent.length === 0 ? undefined : whyNeeded(absent, { edge, view, name, placement });
  if (need !== undefined) return new Problem("unavailable", need);
  const refusal = commandRefusal(view.state, command);
  if (refusal !== undefined) return conflict(refusal);
  return absent.length === 0 ? command : { ...command, absent };
}

interface PlainBucket {
  readonly edge: Edge;
  readonly view: ClusterView;
  readonly name: string;
  readonly placement: number;
}

/** Why a conversion cannot do without these members, with the remedy; undefined if it can. */
function whyNeeded(absent: readonly NodeId[], { edge, view, name, placement }: PlainBucket): string | undefined {
  const layout = view.state.topology.old;
  const served = edge.bucket(name);
  const { replication } = layout.placements[placement] ?? served;
  const writes = { replication, level: served.consistency.write, isAgreed: false };
  if (overlappingLevel(writes, layout.members, ALL_WRITES) !== "EACH_QUORUM")
    return `a conversion needs all members, because each may have the only copy of a write: start ${absent.join(", ")}`;

  const datacenters = datacentersNeeding(absent, layout, placement);
  if (datacenters.length > 0) {
    const there = layout.members.filter(
      ({ id, datacenter }) => absent.includes(id) && datacenters.includes(datacenter),
    );
    const cause = `the conversion of ${name} needs a majority of its replicas in each datacenter`;
    return `${cause}, and has none in ${datacenters.join(", ")}: start ${there.map(({ id }) => id).join(", ")}`;
  }
  if (edge.node.clusterVersion.has(13)) return undefined;
  return `a conversion needs all members while one runs ${PREVIOUS_RELEASE}: start ${absent.join(", ")}`;
}

function isConverting({ topology: { conversion } }: ClusterState, name: string): boolean {
  return conversion !== undefined && publicNameOf(conversion.bucket) === name;
}

/** Converts a bucket, or waits for its running conversion. Resolves to false if the bucket was agreed before. */
export async function convert(call: Decider, name: string, isAwaited: () => boolean): Promise<boolean | Problem> {
  const { edge } = call;
  let since: ClusterState | undefined;
  const begun = await decide({ ...call, bucket: name }, (view) => {
    since = edge.bucket(name).isAgreed ? undefined : view.state;
    return conversionOf(edge, view, name);
  });
  if (begun instanceof Problem) return begun;
  if (since === undefined) return false;

  const stateNow = () => edge.reports.clusterLog()?.state as ClusterState;
  const untilMs = performance.now() + CONVERSION_MS_MAX;
  let end = endSince(since, stateNow(), name);
  while (end === undefined && performance.now() < untilMs && isAwaited()) {
    await sleep(LOOK_MS, undefined, { ref: false });
    end = endSince(since, stateNow(), name);
  }

  if (end === undefined) {
    const detail = `the conversion of ${name} has not ended, and goes on by itself: \`murmur status\` shows what it lacks`;
    return new Problem("timeout", detail, [], { mayHaveApplied: true });
  }
  // The code is none that makes a client send the request again, which would pause the writes once more.
  if (end.to === "abandon")
    return conflict(`the conversion of ${name} was given up, because ${end.reason}; its plain writes go on: try again`);
  // The caller may send its first condition to any node. The switch holds even if this wait fails.
  await decideForAll({ edge, by: edge.node.self }, () => undefined);
  return true;
}

/** The first command after an earlier state that has ended a conversion of this bucket. */
function endSince(earlier: ClusterState, { history }: ClusterState, name: string): ConvertCommand | undefined {
  const { index } = positionOf(earlier);
  const commands = history.flatMap((entry) =>
    entry.index > index && "decision" in entry && entry.decision.kind === "convert" ? entry.decision : [],
  );
  return commands.find((command) => command.name === name && (command.to === "switch" || command.to === "abandon"));
}
