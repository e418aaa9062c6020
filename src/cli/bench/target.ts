/**
 * The cluster that is measured: the running one, or one of the command's own. Everything that can refuse a run is asked
 * here, before the first write.
 */

import type { ClusterStatus } from "../../api/reports/reports.js";
import type { Consistency } from "../../core/config/cluster.js";
import { hedgePolicyText } from "../../core/config/hedge-policy.js";
import { keyName, type LoadPlan } from "../../testing/load/plan.js";
import type { TestCluster } from "../../testing/start-cluster.js";
import { keyPath } from "../../util/network.js";
import {
  askJson,
  Cluster,
  type ClusterOptions,
  configPath,
  openCluster,
  problemFailure,
  RESPONSE_TIMEOUT_MS,
  sourceOf,
  urlOf,
} from "../connection/cluster.js";
import { trustedCa } from "../connection/tls.js";
import { presentedToken, tokenHeaders } from "../connection/token.js";
import { usage } from "../exit.js";
import { shown } from "../output/terminal.js";
import { loadBenchConfig, optionsLike, startOwn } from "./own-cluster.js";
import type { Settings } from "./settings.js";

/** What a result says about the cluster. */
export interface Setup {
  readonly urls: readonly string[];
  readonly via: LoadPlan["via"];
  readonly replication: unknown;
  /** The settings of the bucket. */
  readonly consistency: Consistency;
  readonly hedge: string;
  /** For a cluster of the command's own: where its settings are from, and how many nodes that has. */
  readonly source?: { readonly name: string; readonly nodes: number };
}

export interface BenchTarget {
  readonly setup: Setup;
  readonly access: Pick<LoadPlan, "token" | "ca">;
  /** The addresses of the nodes that get the load. */
  readonly coordinators: readonly string[];
  readonly cluster: Cluster;
  /** Only a cluster that the command has started can be disturbed. */
  readonly own?: TestCluster;
}

export async function runningTarget(settings: Settings, options: ClusterOptions): Promise<BenchTarget> {
  const { bucket, datacenter } = settings;
  const cluster = await openCluster(options);
  const status = await askJson<ClusterStatus>(cluster, "/v1/cluster");
  const isAlone = options.node !== undefined;
  const up = isAlone ? [] : status.nodes.filter(({ state }) => state === "up");
  const urls = isAlone ? cluster.urls : up.map(urlOf);
  const coordinators = isAlone ? urls : nodesIn(datacenter, up).map(urlOf);
  // Refuses an address to which the token must not be sent.
  for (const url of urls) tokenHeaders(url);
  const told = status.buckets.find((each) => each.bucket === bucket) ?? status.defaults;
  const { type, replication, consistency, hedge } = told;
  checkType(bucket, type);
  checkLocalLevels(settings, consistency, isAlone ? [] : status.nodes);
  const ca = urls[0]?.startsWith("https:") ? trustedCa()?.toString() : undefined;
  const setup: Setup = { urls, via: isAlone ? "http" : "client", replication, consistency, hedge };
  const near = datacenter === undefined ? cluster : new Cluster(coordinators, RESPONSE_TIMEOUT_MS, cluster.expected);
  return { setup, access: { token: presentedToken(), ca }, coordinators, cluster: near };
}

/** Starts a cluster with the settings of the user's cluster file. The caller stops it through `own`. */
export async function ownTarget(settings: Settings, options: ClusterOptions): Promise<BenchTarget> {
  const { bucket, datacenter } = settings;
  const path = configPath(options.config);
  const config = loadBenchConfig(path);
  checkType(bucket, config.buckets.get(bucket)?.type);
  const like = optionsLike(config, bucket);
  const near = nodesIn(datacenter, like.nodes);
  const { consistency, hedge: policy } = config.buckets.get(bucket) ?? config.defaults;
  const hedge = hedgePolicyText(policy.after);
  checkLocalLevels(settings, consistency, like.nodes);
  const own = await startOwn(like);
  const coordinators = near.map(({ id }) => own.node(id).url);
  const source = { name: sourceOf(path), nodes: config.nodes.length };
  const setup: Setup = { urls: own.urls, via: "client", replication: like.replication, consistency, hedge, source };
  return { setup, access: {}, coordinators, cluster: new Cluster(coordinators, RESPONSE_TIMEOUT_MS), own };
}

function nodesIn<Node extends { readonly datacenter: string }>(
  name: string | undefined,
  nodes: readonly Node[],
): readonly Node[] {
  if (name === undefined) return nodes;
  const near = nodes.filter(({ datacenter }) => datacenter === name);
  if (near.length > 0) return near;
  const names = [...new Set(nodes.map(({ datacenter }) => datacenter))].join(", ");
  throw usage(`--datacenter: the bench has no node to measure in ${shown(name)}; name one of ${names}`);
}

/** The client would refuse each request. */
function checkLocalLevels(
  { datacenter, readLevel, writeLevel }: Settings,
  ofBucket: Consistency,
  nodes: readonly { readonly datacenter: string }[],
): void {
  const local = [readLevel ?? ofBucket.read, writeLevel ?? ofBucket.write].find((level) => /^LOCAL_/i.test(`${level}`));
  const names = [...new Set(nodes.map((node) => node.datacenter))];
  if (local !== undefined && datacenter === undefined && names.length > 1)
    throw usage(`${local} needs --datacenter in this cluster; name one of ${names.join(", ")}`);
}

/** In a bucket of siblings each write would add a value, and the other types take no bytes. */
function checkType(bucket: string, type: string | undefined): void {
  if (type === undefined || type === "register") return;
  throw usage(
    `--bucket: the bench needs a bucket of the type register, and ${bucket} has the type ${type}; name another`,
  );
}

/** Sends a read, and then a write: a mistake in the options is one clear error, not ten thousand, and writes nothing. */
export async function tryRequests({ cluster }: BenchTarget, settings: Settings): Promise<void> {
  const { bucket, readLevel, writeLevel, policies } = settings;
  const path = keyPath(bucket, keyName(0));
  const seen = settings.inSessions ? "" : undefined;
  const read = await cluster.ask({ method: "GET", path, query: { r: readLevel, hedge: policies.at(-1), seen } });
  if (read.status !== 200 && read.status !== 404) throw problemFailure(read);
  const body = Buffer.from("murmur");
  const written = await cluster.ask({ method: "PUT", path, query: { w: writeLevel, seen }, body });
  if (written.status >= 300) throw problemFailure(written);
}
