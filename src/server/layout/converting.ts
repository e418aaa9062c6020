/**
 * Begins the conversion of a plain bucket to agreed writes, and waits for its end. The leader of the cluster log takes
 * it through its phases (core/cluster-log/conversion.ts), so it ends whether or not its caller still waits.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { HOW_TO_MOVE } from "../../api/not-agreed.js";
import { Problem } from "../../api/problem.js";
import { type ConvertCommand, PHASE_MS_MAX } from "../../core/cluster-log/conversion.js";
import { type ClusterState, commandRefusal, positionOf } from "../../core/cluster-log/state.js";
import { REDIS_BUCKET } from "../../core/config/cluster.js";
import { whyNotConvertible } from "../../core/config/converted-buckets.js";
import { publicNameOf } from "../../core/ring/generations.js";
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
  return obstacleTo(view, command) ?? command;
}

function obstacleTo({ state, reports }: ClusterView, command: ConvertCommand): Problem | undefined {
  const silent = state.topology.old.members.flatMap(({ id }) => (reports.has(id) ? [] : id));
  if (silent.length > 0) {
    const cause = `a conversion needs all members, because each may have the only copy of a write`;
    return new Problem("unavailable", `${cause}: start ${silent.join(", ")}`);
  }
  const refusal = commandRefusal(state, command);
  return refusal === undefined ? undefined : conflict(refusal);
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
