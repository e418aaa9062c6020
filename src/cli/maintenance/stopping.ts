/**
 * Stopping nodes: `murmur ok-to-stop` checks whether nodes can be stopped now, or lose their disks, and `murmur drain`
 * stops one in order.
 *
 * The check asks each node itself whether it is ready, because what other nodes know of it may be seconds old. Then it
 * counts the ready replicas that each partition would have left, and looks for a bucket that only the stopped nodes serve.
 * write-quorums.ts judges the disks of those replicas, and the links between them.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { LayoutReport } from "../../api/reports/layout-reports.js";
import type { ClusterStatus, HintsReport, RingStatus } from "../../api/reports/reports.js";
import type { Level } from "../../core/config/limits.js";
import { planFor, quorumOf } from "../../core/coordinator/quorum.js";
import { whyNoWrites } from "../../server/survey/takes-writes.js";
import { isLocalUrl } from "../../util/network.js";
import { checkNodeIds } from "../arguments.js";
import {
  askJson,
  Cluster,
  type ClusterOptions,
  jsonOf,
  NoResponse,
  openCluster,
  problemFailure,
  RESPONSE_TIMEOUT_MS,
  urlOf,
} from "../connection/cluster.js";
import { targetNamed } from "../connection/each-node.js";
import { askReadiness, type NodeReadiness } from "../connection/readiness.js";
import { CommandFailure, EXIT, type ExitCode, failure, ignoreFailure } from "../exit.js";
import { commandLine, counted, paint, print, printJson, say } from "../output/terminal.js";
import { effectOfStop, isIsolated, type Replica, type StopEffect, troublesOf } from "./write-quorums.js";

export interface OkToStopOptions extends ClusterOptions {
  readonly disk?: boolean;
}

/** The partitions of one replication setting that would have fewer than `needed` of their `replicas`. */
interface Shortage {
  readonly replicas: number;
  readonly needed: number;
  readonly partitions: number;
}

/** What a member says of itself, as far as it responds. Only a ready one is asked for its status. */
interface Asked {
  readonly id: string;
  readonly readiness: NodeReadiness | undefined;
  readonly status: ClusterStatus | undefined;
}

export async function okToStop(stopped: readonly string[], options: OkToStopOptions): Promise<ExitCode> {
  const isDisk = options.disk === true;
  const cluster = await openCluster(options);
  const status = await askJson<ClusterStatus>(cluster, "/v1/cluster");
  const { nodes } = status;
  const ids = nodes.map(({ node }) => node);
  const outside = stopped.every((id) => ids.includes(id)) ? [] : await nonMembers(cluster);
  checkNodeIds(stopped, [...ids, ...outside.map(({ node }) => node)]);
  const { placements, alsoWritten = [] } = await askJson<RingStatus>(cluster, "/v1/ring");
  const members = await Promise.all(nodes.map(askMember));
  const written = [placements, alsoWritten].flatMap((ofLayout) => inUse(ofLayout, members));

  const ready = members.filter(({ readiness }) => readiness?.isReady);
  const left = new Set(ready.map(({ id }) => id).filter((id) => !stopped.includes(id)));
  const isLeft = (node: string) => left.has(node);
  const shortagesFor = (neededOf: (replicas: number) => number) =>
    written.flatMap(({ owners: replicas }) => shortageOf(replicas, isLeft, neededOf) ?? []);
  const names = stopped.join(", ");
  const notReady = members.filter(({ id }) => !stopped.includes(id) && !isLeft(id)).map(notReadyText);
  const forQuorum = shortagesFor(quorumOf);
  const reasons = reasonsFor(isDisk ? shortagesFor(survivorsOf) : forQuorum, isDisk, names, notReady);
  reasons.push(...unservedBuckets(ready, stopped), ...lastCopies(written, ready, stopped, isDisk));
  if (isDisk) reasons.push(...(await reasonsToKeepDisks(nodes, outside, stopped)));

  // Data survive on a disk that takes no writes, and behind a cut.
  const replicas = isDisk ? [] : replicasOf(members, stopped);
  const troubles = troublesOf(replicas);
  const effect = isDisk ? undefined : effectOfStop(written, replicas, stopped);
  if (effect?.outcome === "takes-quorum" && forQuorum.length === 0)
    reasons.push(`${effectText(effect, names)}: ${[...troubles, ...notReady].join("; ")}`);
  else for (const trouble of troubles) say(`warning: ${trouble}`);

  const ok = reasons.length === 0;
  const partitionsFailing = effect?.outcome === "fails-already" ? effect.partitions : undefined;
  if (options.json) printJson({ ok, stopped, disk: isDisk, reasons, partitionsFailing });
  else if (!ok) for (const reason of reasons) print(paint("red", `no: ${reason}`));
  else if (effect === undefined) print(paint("green", `all data survive without the disks of ${names}`));
  else print(paint(effect.outcome === "goes-on" ? "green" : "yellow", effectText(effect, names)));
  if (!ok) return EXIT.failure;

  if (isDisk && forQuorum.length > 0) say(`QUORUM does not go on while ${names} are down`);
  if (stopped.some((id) => ids.includes(id))) warnOfStrongerLevels(status, placements, usableOf(left, replicas));
  return EXIT.ok;
}

/** The placements that have buckets. The node that has told them may not have heard of a new bucket yet. */
function inUse(placements: RingStatus["placements"], members: readonly Asked[]): RingStatus["placements"] {
  const hasBucket = (index: number) =>
    members.some(({ status }) => status?.buckets?.some(({ placement }) => placement === index));
  return placements.filter(({ unused }, index) => !unused || hasBucket(index));
}

async function askMember(member: ClusterStatus["nodes"][number]): Promise<Asked> {
  const url = urlOf(member);
  const readiness = await askReadiness(new Cluster([url], RESPONSE_TIMEOUT_MS)).catch(ignoreFailure);
  return { id: member.node, readiness, status: readiness?.isReady ? await statusAt(url) : undefined };
}

/** The members that serve now. One that is to be stopped may do so although only its peers reach it. */
function replicasOf(members: readonly Asked[], stopped: readonly string[]): Replica[] {
  const isSeen = (id: string) =>
    members.some(({ status }) =>
      status?.nodes.some(({ node, state, flapping }) => node === id && (state === "up" || flapping)),
    );
  return members
    .filter(({ id, readiness }) => readiness?.isReady ?? (stopped.includes(id) && isSeen(id)))
    .map(({ id, readiness, status }) => ({
      id,
      diskTrouble: whyNoWrites({ disk: readiness?.disk, ...status }),
      misses: status?.nodes.filter(({ state }) => state === "down").map(({ node }) => node) ?? [],
      flapping: status?.nodes.filter(({ flapping }) => flapping).map(({ node }) => node) ?? [],
    }));
}

function effectText({ outcome, partitions }: StopEffect, names: string): string {
  if (outcome === "goes-on") return `QUORUM goes on without ${names}`;
  const where = `in ${counted(partitions, "partition")}`;
  return outcome === "takes-quorum"
    ? `writes at QUORUM would fail ${where} without ${names}`
    : `writes at QUORUM fail ${where} already, and in no more without ${names}`;
}

/** A node whose files were deleted loses its data when it stops, and so cannot keep those of another disk either. */
function lastCopies(
  placements: RingStatus["placements"],
  ready: readonly Asked[],
  stopped: readonly string[],
  isDisk: boolean,
): string[] {
  const deleted = ready.filter(({ status }) => status?.failingDisk?.state === "deleted").map(({ id }) => id);
  const losesData = isDisk ? deleted.length > 0 : deleted.some((id) => stopped.includes(id));
  if (!losesData) return [];

  const isLost = (id: string) => deleted.includes(id) || (isDisk && stopped.includes(id));
  const keeps = (node: string) => !isLost(node) && ready.some(({ id }) => id === node);
  const gone = `the files of ${deleted.join(", ")} were deleted, moved or replaced`;
  // An export at QUORUM fails if too few replicas are up.
  const remedy =
    "first save each bucket with murmur export; if that fails, export it from each node, with --node URL --consistency ONE";
  if (placements.some(({ owners }) => shortageOf(owners, keeps, survivorsOf) !== undefined))
    return [`${gone}, and too few other replicas have the data: ${remedy}`];
  const hasShelf = ready.some(
    ({ id, status }) => deleted.includes(id) && stopped.includes(id) && status?.shelvedRecords,
  );
  return hasShelf ? [`${gone}, and a stop loses the shelved records: first save them with murmur shelf`] : [];
}

/** What the disks of the stopped nodes have, and no replica has. */
async function reasonsToKeepDisks(
  nodes: ClusterStatus["nodes"],
  outside: LayoutReport["members"],
  stopped: readonly string[],
): Promise<string[]> {
  const reasons: string[] = [];
  const urls = nodes.filter(({ node }) => stopped.includes(node)).map(urlOf);
  const [hints, shelved] = await Promise.all([hintsAt(urls), shelvedAt(urls)]);
  if (shelved > 0)
    reasons.push(`these disks have ${counted(shelved, "shelved record")}: murmur shelf exports and discards them`);
  if (hints > 0)
    reasons.push(`these disks have ${counted(hints, "hint")} for other nodes: murmur hints --wait delivers them`);
  for (const { node, role } of outside) {
    if (role === "leaving" && stopped.includes(node))
      reasons.push(`${node} still hands over its records: murmur layout status --wait returns when it is done`);
  }
  return reasons;
}

/**
 * Says which buckets are served now, but by none of the nodes that remain. A node whose cluster file contradicts a
 * bucket is ready, and a replica of that bucket, but refuses its requests. restart.sh knows these reasons by their start.
 */
function unservedBuckets(reports: readonly Asked[], stopped: readonly string[]): string[] {
  // A node that does not say what it refuses cannot be counted on.
  const others = reports.filter(({ id }) => !stopped.includes(id));
  const remaining = others.filter(({ status }) => status !== undefined);
  if (others.length > 0 && remaining.length === 0)
    return [`none of ${others.map(({ id }) => id).join(", ")} has told which buckets it serves: try again`];
  const refuses = ({ status }: Asked, name: string) =>
    status?.misconfiguredBuckets?.some(({ bucket }) => bucket === name) === true;

  return (remaining[0]?.status?.misconfiguredBuckets ?? []).flatMap(({ bucket, detail }) => {
    const serving = reports.filter((report) => stopped.includes(report.id) && !refuses(report, bucket));
    if (serving.length === 0 || !remaining.every((report) => refuses(report, bucket))) return [];
    const [refusing, last] = [remaining, serving].map((each) => each.map(({ id }) => id).join(", "));
    const remedy = `Correct the cluster file, which \`murmur config check\` tests, and restart ${refusing} first`;
    return `no node would serve the bucket ${bucket} without ${last}: it is refused at ${refusing}, because ${detail}. ${remedy}`;
  });
}

function statusAt(url: string): Promise<ClusterStatus | undefined> {
  return askJson<ClusterStatus>(new Cluster([url], RESPONSE_TIMEOUT_MS), "/v1/cluster").catch(ignoreFailure);
}

type Usable = Readonly<Record<"read" | "write", ReadonlySet<string>>>;

/** Those of the nodes that are `left` which can take part in reads, and in writes. */
function usableOf(left: ReadonlySet<string>, replicas: readonly Replica[]): Usable {
  const usable = { read: new Set(left), write: new Set(left) };
  for (const replica of replicas) {
    const isAway = isIsolated(replica, replicas);
    if (isAway) usable.read.delete(replica.id);
    if (isAway || replica.diskTrouble !== undefined) usable.write.delete(replica.id);
  }
  return usable;
}

/**
 * Names the buckets whose own levels would fail although QUORUM goes on. That leaves the response a yes, or no node of
 * a cluster with a bucket at ALL could ever be restarted.
 */
function warnOfStrongerLevels(
  { buckets = [], defaults, nodes }: ClusterStatus,
  placements: RingStatus["placements"],
  usable: Usable,
): void {
  const datacenters = new Map(nodes.map(({ node, datacenter }) => [node, datacenter]));
  const fails = (use: string, level: Level, ids: readonly string[]): boolean => {
    const alive = use === "write" ? usable.write : usable.read;
    // A local level has to go on in each datacenter.
    const everywhere = level === "LOCAL_QUORUM" ? "EACH_QUORUM" : level;
    const plan = planFor(
      everywhere,
      ids.map((node) => ({ node, datacenter: datacenters.get(node) ?? "", alive: alive.has(node), avoided: false })),
      { self: "", datacenter: "" },
    );
    return !plan.ok && plan.kind === "unavailable";
  };
  for (const { bucket, consistency, placement = 0 } of [...buckets, { ...defaults, bucket: undefined }]) {
    const failing = Object.entries(consistency ?? {})
      .filter(
        ([use, level]) => level !== "QUORUM" && placements[placement]?.owners.some((ids) => fails(use, level, ids)),
      )
      .map(([use, level]) => `${use}s at ${level}`);
    const where = bucket === undefined ? "buckets that are not declared" : `the bucket ${bucket}`;
    if (failing.length > 0) say(`warning: in ${where}, ${failing.join(" and ")} fail meanwhile`);
  }
}

/** The nodes that have left or wait to be added. A cluster without a log has none. */
async function nonMembers(cluster: Cluster): Promise<LayoutReport["members"]> {
  const response = await cluster.ask({ method: "GET", path: "/v1/layout" });
  const members = response.status === 200 ? (jsonOf(response) as LayoutReport).members : [];
  return members.filter(({ role }) => role === "waiting" || role === "leaving");
}

function notReadyText({ id, readiness }: Asked): string {
  if (readiness === undefined) return `${id} does not answer`;
  return `${id} is not ready${readiness.reason === undefined ? "" : ` (${readiness.reason})`}`;
}

/** The number of hints on the disks of these nodes. */
async function hintsAt(urls: readonly string[]): Promise<number> {
  const counts = urls.map(async (url) => {
    const report = await askJson<HintsReport>(new Cluster([url], RESPONSE_TIMEOUT_MS), "/v1/hints").catch(
      ignoreFailure,
    );
    if (report === undefined) say(`${url} does not answer: hints for other nodes may be on its disk`);
    return report?.targets.reduce((sum, target) => sum + target.hints, 0) ?? 0;
  });
  return (await Promise.all(counts)).reduce((sum, count) => sum + count, 0);
}

/** The number of records on the shelves of these nodes. `hintsAt` warns of those that do not respond. */
async function shelvedAt(urls: readonly string[]): Promise<number> {
  const reports = await Promise.all(urls.map(statusAt));
  return reports.reduce((sum, report) => sum + (report?.shelvedRecords ?? 0), 0);
}

/**
 * How many replicas must survive: so many always include one of each majority, and with it each write acknowledged at
 * QUORUM.
 */
function survivorsOf(replicas: number): number {
  return replicas - quorumOf(replicas) + 1;
}

function shortageOf(
  replicaNodes: readonly (readonly string[])[],
  isLeft: (node: string) => boolean,
  neededOf: (replicas: number) => number,
): Shortage | undefined {
  const replicas = replicaNodes[0]?.length ?? 0;
  const needed = neededOf(replicas);
  const partitions = replicaNodes.filter((each) => each.filter(isLeft).length < needed).length;
  return partitions === 0 ? undefined : { replicas, needed, partitions };
}

/**
 * Says why data could be lost (with `isDisk`), or else why QUORUM would fail. `otherTroubles` describes other nodes
 * that are not ready.
 */
function reasonsFor(
  shortages: readonly Shortage[],
  isDisk: boolean,
  names: string,
  otherTroubles: readonly string[],
): string[] {
  const without = isDisk ? `without the disks of ${names}` : `without ${names}`;
  return shortages.map(({ replicas, needed, partitions }) => {
    const fewer = `${counted(partitions, "partition")} would have`;
    if (replicas === 1) return `${fewer} no replica ${without}, because their replication is 1`;
    const purpose = isDisk ? "hold all that was acknowledged at QUORUM" : "are a QUORUM";
    const cause = otherTroubles.length === 0 ? "" : `; ${otherTroubles.join(", ")}`;
    return `${needed} of ${replicas} replicas ${purpose}, and ${fewer} fewer ${without}${cause}`;
  });
}

const EVERY_MS = 100;

/** Stops a node as SIGTERM does, and waits until it has stopped. */
export async function drain(id: string, options: ClusterOptions): Promise<ExitCode> {
  const { url, expected } = await targetNamed(id, options);
  const node = new Cluster([url], RESPONSE_TIMEOUT_MS, expected);
  const response = await node.ask({ method: "POST", path: "/v1/drain" }).catch((error: unknown) => {
    if (!(error instanceof NoResponse)) throw error;
    throw new CommandFailure(EXIT.unreachable, `${id} does not answer at ${url}: it is not running`, error.data);
  });
  const { code, drainMsMax = 0, pid } = jsonOf(response) as { code?: string; drainMsMax?: number; pid?: number };
  // A node that is stopping already is waited for.
  if (response.status !== 200 && code !== "draining") throw problemFailure(response);
  const left = await leftOf(node, isLocalUrl(url) ? pid : undefined, drainMsMax + RESPONSE_TIMEOUT_MS);
  if (left !== undefined) throw failure(`${id} is stopping, but ${left}: see its log`);
  if (options.json) printJson({ node: id, stopped: true });
  else say(`${id} has stopped. To start it again: ${commandLine("node", [id], { config: options.config })}`);
  return EXIT.ok;
}

/**
 * Waits until the node has stopped. Returns what is still running after `timeoutMs`, or undefined.
 *
 * A stopping node refuses connections before it has finished its requests. Its folder is free only when its process has
 * ended. The process of another machine cannot be seen from here.
 */
async function leftOf(node: Cluster, pid: number | undefined, timeoutMs: number): Promise<string | undefined> {
  const untilMs = performance.now() + timeoutMs;
  let isResponding = true;
  while (isResponding || (pid !== undefined && isRunning(pid))) {
    if (performance.now() > untilMs) return isResponding ? "still answers" : `its process ${pid} goes on`;
    if (isResponding) isResponding = await responds(node);
    await sleep(EVERY_MS);
  }
  return undefined;
}

async function responds(node: Cluster): Promise<boolean> {
  try {
    await node.ask({ method: "GET", path: "/health/live" });
    return true;
  } catch (error) {
    if (error instanceof NoResponse) return false;
    throw error;
  }
}

/** Signal 0 only checks. A process of another user may not be signalled, but is there. */
function isRunning(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === "EPERM";
  }
}
