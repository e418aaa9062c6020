/**
 * `murmur status`: the cluster as one of its nodes sees it. For its verdict, the command also asks the other nodes what
 * only they know: their versions, disks, certificates, hints and settings.
 */

import type { ClusterStatus, NodeStatus, RingStatus } from "../../api/reports/reports.js";
import type { SettingsReport } from "../../api/reports/settings-reports.js";
import { NO_TTL } from "../../core/config/bucket-overrides.js";
import type { ClusterConfig, Replication } from "../../core/config/cluster.js";
import { type MissingCopies, missingCopiesOf } from "../../core/ring/missing-copies.js";
import { lagsOf } from "../../server/survey/datacenter-faults.js";
import { frozenFindings } from "../../server/survey/frozen-levels.js";
import { sizeFindings } from "../../server/survey/measured-sizes.js";
import { type Finding, type NodeReport, type Verdict, verdictOf } from "../../server/survey/verdict.js";
import { authority } from "../../util/network.js";
import { durationText, inDays } from "../../util/text.js";
import { duration, replicaCountsText } from "../../util/words.js";
import {
  askJson,
  Cluster,
  type ClusterOptions,
  configPath,
  loadConfig,
  openCluster,
  RESPONSE_TIMEOUT_MS,
  urlOf,
} from "../connection/cluster.js";
import { mergedIf } from "../connection/project.js";
import { EXIT, type ExitCode, ignoreFailure } from "../exit.js";
import { layoutText } from "../layout/layout-text.js";
import { visible } from "../output/one-line.js";
import { asTyped, counted, grouped, paint, print, printJson, shown, span, table } from "../output/terminal.js";
import { editFindings, editsOf, editText } from "./file-edits.js";

/**
 * A node that is seen as down may only be behind a network partition, so it is asked too. Mostly it is not there, so
 * the timeout is short.
 */
const DOWN_RESPONSE_TIMEOUT_MS = 1000;
/** The exit code tells whether all nodes are up and ready. Other findings leave it 0. */
const NOT_READY: readonly Finding["kind"][] = ["down", "clock", "not-ready"];
const COLOURS = { ok: "green", warning: "yellow", error: "red" } as const;
const HEAD = [
  "state",
  "node",
  "rack",
  "datacenter",
  "http",
  "peer",
  "partitions",
  "rebuilding",
  "clock",
  "disk",
  "version",
];

export async function status(options: ClusterOptions): Promise<ExitCode> {
  const asked = await openCluster(options);
  const cluster = await askJson<ClusterStatus>(asked, "/v1/cluster");
  // The file may have been edited since the nodes have read it.
  const path = options.node === undefined ? configPath(options.config) : undefined;
  const file = path === undefined ? undefined : loadConfig(path);
  const inFile = file === undefined ? [] : missingCopiesIn(file, cluster);
  const first = inFile.length === 0 ? cluster : { ...cluster, missingCopies: inFile };
  const reports = [first, ...(await reportsOfOthers(cluster))] as const;
  const isAnyDown = reports.some(({ nodes }) => nodes.some(({ state }) => state === "down"));
  const responding = new Cluster(cluster.nodes.filter(({ state }) => state === "up").map(urlOf), RESPONSE_TIMEOUT_MS);
  const ring = isAnyDown
    ? await askJson<RingStatus>(options.node === undefined ? responding : asked, "/v1/ring").catch(ignoreFailure)
    : undefined;
  const started = await settingsOfAll(options.node === undefined ? undefined : asked, reports);
  const areMerged = () => started.every((node) => node.file.general["redis.keys"] === undefined);
  const edits =
    file === undefined || path === undefined ? [] : editsOf(mergedIf(file, path, areMerged), path, cluster, started);
  const findings = [...editFindings(edits), ...frozenFindings(started), ...sizeFindings(reports)];
  const verdict = verdictOf(reports, ring?.placements && [...ring.placements, ...(ring.alsoWritten ?? [])], findings);
  const isReady = areAllReady(cluster) && !verdict.findings.some(({ kind }) => NOT_READY.includes(kind));
  const exitCode = isReady ? EXIT.ok : EXIT.failure;
  const nodes = cluster.nodes.map((node) => {
    const own: NodeReport | undefined = reports.find(({ self }) => self === node.node);
    return { ...node, version: own?.version, disk: own?.disk, slowDisk: own?.slowDisk, failingDisk: own?.failingDisk };
  });
  const datacenterLags = worstLagsIn(reports);
  if (options.json) {
    printJson({ verdict, ...cluster, nodes, datacenterLags, edits: edits.length === 0 ? undefined : edits });
    return exitCode;
  }
  printVerdict(verdict);
  const { layout, change } = cluster;
  const up = nodes.filter(({ state, flapping }) => state === "up" && !flapping).length;
  print(`${paint("bold", cluster.cluster)}: ${up} of ${nodes.length} nodes up, ${durabilityOf(cluster)}`);
  const layouts = change === undefined ? layoutText(layout) : `layout ${change.from}, changing to ${change.to}`;
  print(`${layouts}, ${counted(cluster.partitions, "partition")}`);
  print(
    `as ${cluster.self} sees it: version ${cluster.version}, up for ${span(cluster.uptimeMs)}, ${counted(cluster.rows, "record")}`,
  );
  if (datacenterLags !== undefined) print(`behind by at most: ${datacenterLags.map(lagText).join(", ")}`);
  if (cluster.refusing !== undefined)
    print(paint("red", `${cluster.self} refuses all client requests: ${cluster.refusing}`));
  for (const line of lossOf(cluster)) print(paint("red", line));
  print(`\n${table([HEAD, ...nodes.map((node) => nodeRow(node, cluster.self))], [6, 7, 8], 1)}`);
  for (const line of membersAdviceOf(cluster, verdict)) print(line);
  for (const warning of nodes.flatMap((node) => warningsOf(node, cluster.self))) print(paint("yellow", warning));
  for (const line of differencesOf(cluster)) print(paint("yellow", line));
  for (const edit of edits) print(paint("yellow", visible(editText(edit))));
  printBuckets(cluster, started);
  return exitCode;
}

function printBuckets({ self, buckets }: ClusterStatus, started: readonly SettingsReport[]): void {
  if (buckets.length === 0) return;
  const hasTtl = buckets.some(({ ttlMs }) => ttlMs !== undefined);
  const rows = buckets.map(({ bucket, type, writes, replication, ttlMs }) => [
    bucket,
    writes === undefined ? type : `${type}, ${writes}`,
    replicaCountsText(replication),
    ...(hasTtl ? [ttlMs === undefined ? NO_TTL : inDays(durationText(ttlMs))] : []),
  ]);
  print(`\n${table([["bucket", "type", "replication", ...(hasTtl ? ["ttl"] : [])], ...rows])}`);
  const inFile = started.find(({ node }) => node === self)?.file.buckets ?? {};
  for (const { bucket, overrides } of buckets) {
    if (overrides === undefined) continue;
    const hidden = Object.hasOwn(inFile, bucket) ? "the cluster file" : "its first settings";
    const texts = overrides.map(
      ({ setting, value, insteadOf }) => `${setting} ${inDays(value)} instead of ${inDays(insteadOf)}`,
    );
    print(
      visible(
        asTyped(
          `${bucket} overrides ${hidden}: ${texts.join(", ")}; \`murmur bucket set ${bucket} --reset\` ends that`,
        ),
      ),
    );
  }
}

/**
 * Finds where the file asks for more replicas than the cluster has. During a change nothing is reported, because the
 * change may be about to add them.
 */
function missingCopiesIn(file: ClusterConfig, { phase, buckets, defaults }: ClusterStatus): MissingCopies[] {
  if (phase !== undefined) return [];
  return missingCopiesOf(file, (name) => {
    const served = name === "" ? defaults : buckets.find(({ bucket }) => bucket === name);
    return served?.replication as Replication | undefined;
  });
}

/** The nodes that wait to be added, and what to do about a member that will not come back. */
function membersAdviceOf({ nodes, waiting = [], change }: ClusterStatus, { findings }: Verdict): string[] {
  const lines = waiting.map((id) => `${shown(id)} runs, but is no member: murmur layout add ${shown(id)} stages it`);
  const down = nodes.find(({ state, flapping }) => state === "down" && !flapping)?.node;
  const isDatacenterCut = findings.some(({ effects }) => effects !== undefined);
  if (down === undefined || isDatacenterCut || change !== undefined || waiting.length > 0) return lines;
  return [
    `if ${down} is lost for good, start it on any host with a new data directory, or stage murmur layout remove ${down}`,
  ];
}

/** The reports of the other nodes that respond. */
async function reportsOfOthers({ cluster, self, nodes }: ClusterStatus): Promise<ClusterStatus[]> {
  const pending = nodes.map(async (node) => {
    if (node.node === self) return [];
    const other = new Cluster([urlOf(node)], node.state === "up" ? RESPONSE_TIMEOUT_MS : DOWN_RESPONSE_TIMEOUT_MS);
    const report = await askJson<ClusterStatus>(other, "/v1/cluster").catch(ignoreFailure);
    // Behind a tunnel or in containers, a node's address may be another node's from here.
    return report?.cluster === cluster && report.self === node.node ? [report] : [];
  });
  return (await Promise.all(pending)).flat();
}

/** The settings of the nodes that have responded. `named` is the node of `--node`. */
async function settingsOfAll(
  named: Cluster | undefined,
  reports: readonly [ClusterStatus, ...ClusterStatus[]],
): Promise<SettingsReport[]> {
  const [first] = reports;
  const responding = first.nodes.filter(({ node }) => reports.some(({ self }) => self === node));
  const pending = responding.map(async (node) => {
    const cluster =
      named !== undefined && node.node === first.self ? named : new Cluster([urlOf(node)], RESPONSE_TIMEOUT_MS);
    const report = await askJson<SettingsReport>(cluster, "/v1/settings").catch(ignoreFailure);
    return report?.node === node.node ? [report] : [];
  });
  return (await Promise.all(pending)).flat();
}

function printVerdict({ level, sentence, findings }: Verdict): void {
  print(paint(["bold", COLOURS[level]], visible(asTyped(sentence))));
  for (const [index, each] of findings.entries()) {
    if (index > 0) print(paint(COLOURS[each.level], visible(asTyped(each.sentence))));
    for (const effect of each.effects ?? []) print(`  ${visible(asTyped(effect))}`);
  }
  print("");
}

function worstLagsIn(reports: readonly NodeReport[]): ClusterStatus["datacenterLags"] {
  const lags = [...lagsOf(reports)].sort(([one], [other]) => one.localeCompare(other));
  return lags.length === 0 ? undefined : lags.map(([datacenter, lagMs]) => ({ datacenter, lagMs }));
}

/** Only a datacenter that lacks nothing shows 0 s. */
function lagText({ datacenter, lagMs }: { readonly datacenter: string; readonly lagMs: number }): string {
  return `${shown(datacenter)} ${duration(Math.ceil(lagMs / 1000))}`;
}

/** All nodes are up, and none is known not to be ready. */
function areAllReady({ nodes, refusing }: ClusterStatus): boolean {
  const isReady = ({ state, flapping, rebuilding = 0 }: NodeStatus) => state === "up" && !flapping && rebuilding === 0;
  return refusing === undefined && nodes.every(isReady);
}

function lossOf({ dataLoss }: ClusterStatus): string[] {
  if (dataLoss === undefined) return [];
  const { nodes, partitions, empty } = dataLoss;
  const all =
    empty === 0 ? "" : `; of ${grouped(empty)} of them no replica kept anything, and reads of missing keys fail`;
  const cause =
    nodes.length === 1
      ? `the disk of ${nodes[0]} was replaced or had a corrupt record, and too few others hold what was on it`
      : `the disks of ${nodes.join(", ")} were replaced at the same time, or had corrupt records`;
  return [
    `writes may be lost in ${counted(partitions, "partition")}: ${cause}${all}`,
    "  bring the old disks back if they exist; otherwise write again what a backup still has; then: murmur accept-data-loss",
  ];
}

/** Lists the settings in which the cluster files of the nodes differ. */
function differencesOf({ self, differences = [] }: ClusterStatus): string[] {
  if (differences.length === 0) return [];
  const lines = differences.map(({ node, field, here, there }) => {
    const isRefused = [here, there].includes("unknown");
    const effect = isRefused ? "; requests for this bucket are refused until all nodes know it" : "";
    return `${node} has another setting: ${field} is ${here} at ${self} and ${there} at ${node}${effect}`;
  });
  return [...lines, "  give all nodes the same cluster.yaml, and restart those that have read another one"];
}

function durabilityOf({ durability }: ClusterStatus): string {
  return durability === "group" ? "on disk before acknowledged (group)" : `durability ${durability}`;
}

/** Where this node (`self`) and the cluster's membership disagree whether a node is up. */
function warningsOf({ node, state, flapping, membership }: NodeStatus, self: string): string[] {
  if (flapping) return [];
  if (state === "up" && membership === "suspect")
    return [`${node} may be down: some of its peers get no answer from it`];
  if (state === "down" && membership === "alive")
    return [`${node} answers its other peers, but not ${self}: check the network between the two`];
  return [];
}

type DiskReport = Pick<NodeReport, "disk" | "slowDisk" | "failingDisk">;

function nodeRow(node: NodeStatus & DiskReport & { readonly version: string | undefined }, self: string): string[] {
  const offset = node.clockOffsetMs;
  return [
    stateText(node),
    node.node,
    node.rack,
    node.datacenter,
    authority(node.host, node.http),
    authority(node.host, node.peer),
    grouped(node.partitions),
    node.rebuilding === undefined ? "?" : grouped(node.rebuilding),
    node.node === self ? "here" : offset == null ? "?" : clockText(offset),
    diskText(node),
    node.version === undefined ? "?" : shown(node.version),
  ];
}

function stateText({ state, flapping }: NodeStatus): string {
  if (flapping) return paint("red", "FLAPPING");
  return state === "up" ? paint("green", "UP") : paint("red", "DOWN");
}

/** The worst that is known of a disk. The verdict names the rest. */
function diskText({ disk, slowDisk, failingDisk }: DiskReport): string {
  if (failingDisk?.state === "deleted") return paint("red", "DELETED");
  if (slowDisk?.state === "hung") return paint("red", "HUNG");
  if (disk === "full") return paint("red", "FULL");
  if (failingDisk !== undefined) return paint("red", "FAILING");
  if (slowDisk !== undefined) return paint("yellow", "slow");
  return disk === "low" ? paint("yellow", "low") : (disk ?? "?");
}

function clockText(offsetMs: number): string {
  if (Math.abs(offsetMs) >= 10_000) return `${offsetMs < 0 ? "-" : "+"}${span(Math.abs(offsetMs))}`;
  return `${offsetMs < 0 ? "" : "+"}${offsetMs.toFixed(1)} ms`;
}
