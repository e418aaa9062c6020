/**
 * The rules about several keys of cluster.yaml together: names and ports must be distinct, there must be a node for
 * each replica, and consistency levels must be reachable.
 *
 * The parts that fail the schema are removed first, and the rules check the rest. So one run reports all mistakes.
 */

import { isIP } from "node:net";
import { EXACT_BUCKET, EXACT_LINE, REDIS_BUCKET, type Replication } from "../core/config/cluster.js";
import { indexesFault } from "../core/config/index-definition.js";
import { LIMITS } from "../core/config/limits.js";
import { ROW } from "../core/crdt/registry.js";
import { PLACEMENTS_MAX } from "../core/ring/layout.js";
import { replicationText } from "../core/ring/ring.js";
import { foreignSetting, SEE_COMPARISON } from "../util/foreign-settings.js";
import { isLoopback } from "../util/network.js";
import { parseDurationMs } from "../util/text.js";
import type { Path } from "./cluster-file.js";
import { type BucketShape, type ClusterShape, didYouMean, type LevelWritten, NAME, NAME_EXPECTED } from "./schema.js";
import { MERGE_KEY, MERGE_KEY_REFUSAL } from "./unknown-keys.js";

/** A value of which any part may be missing. */
export type Draft<Type> = Type extends readonly (infer Item)[]
  ? readonly (Draft<Item> | undefined)[]
  : Type extends object
    ? { readonly [Key in keyof Type]?: Draft<Type[Key]> | undefined }
    : Type;

type ClusterDraft = Draft<ClusterShape>;
type NodeDraft = Draft<ClusterShape["nodes"][number]>;
type BucketDraft = Draft<BucketShape>;
type LimitsDraft = Draft<NonNullable<ClusterShape["limits"]>>;
type Refuse = (path: Path, sentence: string) => void;

/** Collects mistakes: about a value, or about the key itself. */
interface Refusals {
  refuse(path: Path, sentence: string): void;
  refuseKey(path: Path, sentence: string): void;
}

export const DEFAULT_DATACENTER = "dc1";
export const DEFAULT_LEVEL = "QUORUM";
const DEFAULT_REPLICATION = 3;

/** The default replication: three replicas, or one for each node of a smaller cluster. */
export function defaultReplication(nodes: number): number {
  return Math.min(DEFAULT_REPLICATION, nodes);
}

export function checkRules(cluster: ClusterDraft, refusals: Refusals): void {
  const refuse: Refuse = (path, sentence) => refusals.refuse(path, sentence);
  const nodes = cluster.nodes ?? [];
  checkIds(nodes, refuse);
  checkPorts(nodes, refuse);
  checkSecurity(cluster, refuse);
  checkReplication(cluster.replication, nodes, ["replication"], refuse);
  checkLevels(cluster, undefined, ["consistency"], refuse);
  for (const name of Object.keys(cluster.buckets ?? {})) {
    if (NAME.test(name)) continue;
    const sentence = `expected a bucket name of ${NAME_EXPECTED}, found "${name}"`;
    refusals.refuseKey(["buckets", name], name === MERGE_KEY ? MERGE_KEY_REFUSAL : sentence);
  }
  checkFeatures(cluster, refusals);
  const buckets: [Path, BucketDraft | null | undefined][] = [
    ...Object.entries(cluster.buckets ?? {}).map(([name, bucket]): [Path, typeof bucket] => [
      ["buckets", name],
      bucket,
    ]),
    [["defaults"], cluster.defaults],
  ];
  for (const [path, bucket] of buckets) {
    if (!bucket) continue;
    checkReplication(bucket.replication, nodes, [...path, "replication"], refuse);
    checkLevels(cluster, bucket, path, refuse);
    if (bucket.writes !== undefined) checkAgreed(cluster, bucket, path, refuse);
    checkUse(bucket, path, refuse);
    checkTtl(bucket, cluster.limits ?? {}, path, refuse);
    checkCoalesce(bucket, cluster.limits ?? {}, path, refuse);
  }
  checkPlacements(cluster, buckets, refuse);
  checkArchive(cluster, refuse);
  checkRedis(cluster, refuse);
  checkLimits(cluster.limits ?? {}, refuse);
}

function checkIds(nodes: readonly (NodeDraft | undefined)[], refuse: Refuse): void {
  const firstWith = new Map<string, number>();
  for (const [index, node] of nodes.entries()) {
    if (node?.id === undefined) continue;
    const first = firstWith.get(node.id);
    if (first === undefined) firstWith.set(node.id, index);
    else refuse(["nodes", index, "id"], `expected an id of its own, found "${node.id}", which nodes[${first}] has`);
  }
}

/** Each port must be used once on a machine: two servers cannot listen on the same address. */
function checkPorts(nodes: readonly (NodeDraft | undefined)[], refuse: Refuse): void {
  const replicas = new Map<string, string>();
  for (const [index, node] of nodes.entries()) {
    if (node?.host === undefined) continue;
    for (const use of ["http", "peer", "admin"] as const) {
      const port = node[use];
      if (port === undefined) continue;
      // Nodes on several machines may all listen on the same address, such as 0.0.0.0.
      const bind = isLoopback(node.host) ? (node.bind ?? node.host) : node.host;
      const addresses = [...new Set([node.host, bind].flatMap(addressesOf))].map((host) => `${host} ${port}`);
      const taken = addresses.find((address) => replicas.has(address));
      const path = ["nodes", index, use];
      if (taken !== undefined) {
        refuse(path, `expected a port of its own on ${node.host}, found ${port}, which ${replicas.get(taken)} has`);
      }
      for (const address of addresses) if (!replicas.has(address)) replicas.set(address, `nodes[${index}].${use}`);
    }
  }
}

function addressesOf(host: string): string[] {
  return host === "localhost" ? ["127.0.0.1", "::1"] : [host];
}

/**
 * The address that a node listens on. A name may mean another address on its own machine than elsewhere (in Debian's
 * /etc/hosts it is 127.0.1.1), so a node with a name listens on all addresses.
 */
export function defaultBind(host: string): string {
  return isIP(host) !== 0 || isLoopback(host) ? host : "::";
}

/** Beyond loopback a node needs TLS and tokens: otherwise everybody in the network could read and change the data. */
function checkSecurity({ nodes, security }: ClusterDraft, refuse: Refuse): void {
  const index = (nodes ?? []).findIndex((node) => node?.host !== undefined && !isLoopback(node.bind ?? node.host));
  if (index < 0) return;
  const { tls, secretFile, tokensFile, plainHttp, plainPeers, anonymous } = security ?? {};
  const missing = [
    ...(tls || plainHttp ? [] : ["TLS for clients (security.tls; or plainHttp: true behind a proxy that has TLS)"]),
    ...(tls || secretFile ? [] : ["TLS between nodes (security.tls or secretFile)"]),
    ...(plainPeers ? ["security.plainPeers without true"] : []),
    ...(tokensFile ? [] : ["tokens (security.tokensFile)"]),
    ...(anonymous ? ["security.anonymous without true"] : []),
  ];
  if (missing.length === 0) return;
  const { host, bind } = nodes?.[index] ?? {};
  const remedy = "`murmur init --hosts` makes a cluster with all of it, `murmur certs` the files for this one";
  refuse(
    ["nodes", index, bind === undefined ? "host" : "bind"],
    `expected ${missing.join(", and ")}, because others can reach ${bind ?? host}; ${remedy}`,
  );
}

function checkReplication(
  replication: Draft<Replication> | undefined,
  nodes: readonly (NodeDraft | undefined)[],
  path: Path,
  refuse: Refuse,
): void {
  if (replication === undefined || nodes.length === 0) return;
  if (typeof replication === "number") {
    if (replication > nodes.length) {
      refuse(
        path,
        `expected at most ${nodes.length}, the number of nodes, found ${replication}; lower it or add nodes`,
      );
    }
    return;
  }
  const sizes = new Map<string, number>();
  for (const node of nodes) {
    const datacenter = node?.datacenter ?? DEFAULT_DATACENTER;
    sizes.set(datacenter, (sizes.get(datacenter) ?? 0) + 1);
  }
  if (Object.keys(replication).length === 0) refuse(path, "expected at least one datacenter, found none");
  for (const [datacenter, replicas = 0] of Object.entries(replication)) {
    const size = sizes.get(datacenter);
    if (size === undefined) {
      const names = [...sizes.keys()];
      const nearest = quorumKeyRemedy(datacenter) ?? didYouMean(datacenter, names);
      const remedy = nearest === undefined ? "" : `; ${nearest}`;
      refuse(
        [...path, datacenter],
        `expected a datacenter of the nodes (${names.join(", ")}), found "${datacenter}"${remedy}`,
      );
    } else if (replicas > size) {
      refuse(
        [...path, datacenter],
        `expected at most ${size}, the nodes of ${datacenter}, found ${replicas}; lower it or add nodes`,
      );
    }
  }
}

/** Each different replication needs a placement of its own, and the number of placements has a limit. */
function checkPlacements(
  cluster: ClusterDraft,
  buckets: readonly (readonly [Path, BucketDraft | null | undefined])[],
  refuse: Refuse,
): void {
  const replications = [cluster.defaults, ...buckets.map(([, bucket]) => bucket)].map(
    (bucket) => bucket?.replication ?? cluster.replication ?? defaultReplication(cluster.nodes?.length ?? 0),
  );
  const texts = new Set<string>();
  for (const [index, replication] of replications.entries()) {
    texts.add(replicationText(replication as Replication));
    if (texts.size <= PLACEMENTS_MAX) continue;
    const [path] = buckets[index - 1] as (typeof buckets)[number];
    refuse(
      [...path, "replication"],
      `expected at most ${PLACEMENTS_MAX} different replications in all, found one more; give the bucket one of the others`,
    );
    return;
  }
}

/** No datacenter falls back on the folder of another, which would take its data there. */
function checkArchive({ archive, nodes = [] }: ClusterDraft, refuse: Refuse): void {
  const { folder } = archive ?? {};
  if (typeof folder !== "object") return;
  const datacenters = new Set(nodes.map((node) => node?.datacenter ?? DEFAULT_DATACENTER));
  const lacking = [...datacenters].filter((datacenter) => !Object.hasOwn(folder, datacenter));
  if (lacking.length > 0)
    refuse(["archive", "folder"], `expected a folder for each datacenter, found none for ${lacking.join(", ")}`);
}

/** A level must not need more replicas than there are. `bucket` is undefined for the levels of the whole file. */
function checkLevels(cluster: ClusterDraft, bucket: BucketDraft | undefined, path: Path, refuse: Refuse): void {
  const replication = bucket?.replication ?? cluster.replication ?? defaultReplication(cluster.nodes?.length ?? 0);
  const replicas = replicasOf(replication);
  for (const use of ["read", "write"] as const) {
    const own = bucket === undefined ? cluster.consistency?.[use] : bucket.consistency?.[use];
    const inherited = bucket?.replication === undefined ? undefined : cluster.consistency?.[use];
    const level = own ?? inherited;
    if (level === undefined || replicas === 0 || replicasFor(level) <= replicas) continue;
    const sentence = `expected at most ${replicas}, the replication, found ${level}`;
    if (own === undefined) {
      const remedy = `give the bucket a consistency of its own`;
      refuse(
        [...path, "replication"],
        `consistency.${use} asks for ${level} and here are ${replicas} replicas; ${remedy}`,
      );
    } else {
      refuse(
        bucket === undefined ? [...path, use] : [...path, "consistency", use],
        `${sentence}; use ALL or a smaller one`,
      );
    }
  }
}

/** The cluster log keeps feeds and indexes by the name of their bucket, so the defaults cannot have any. */
function checkFeatures({ defaults, buckets }: ClusterDraft, refusals: Refusals): void {
  for (const key of ["feed", "indexes"] as const) {
    if (!defaults?.[key]) continue;
    refusals.refuseKey(["defaults", key], "expected under the name of a bucket, found in the defaults; move it there");
  }
  for (const [bucket, settings] of Object.entries(buckets ?? {})) {
    const { type = "register", cells = "register", indexes = {} } = settings ?? {};
    // A list with an item that is no text has been refused by the schema.
    const whole = Object.entries(indexes).filter(
      (each): each is [string, string[]] => each[1]?.every(Boolean) === true,
    );
    const fault = indexesFault({ type, cells: type === ROW ? cells : undefined }, whole);
    if (fault !== undefined) refusals.refuseKey(["buckets", bucket, "indexes"], fault);
  }
}

/** Some settings are only for certain types: `clientStamps` for registers, and `merge` for siblings. */
function checkUse(bucket: BucketDraft, path: Path, refuse: Refuse): void {
  const { type = "register", cells, clientStamps, merge, ttl } = bucket;
  const expect = (key: string, needed: string) =>
    refuse([...path, key], `expected a bucket of type ${needed}, found ${type}; remove the line`);
  if (cells !== undefined && type !== ROW) expect("cells", ROW);
  if (clientStamps === true && type !== "register") expect("clientStamps", "register");
  if (merge !== undefined && type !== "siblings") expect("merge", "siblings");
  if (ttl !== undefined && type === "redis") {
    const others = "buckets of all other types take a ttl";
    refuse([...path, "ttl"], `keys of the type redis expire one by one, with EXPIRE, and ${others}; remove the line`);
  }
}

/** A bucket that the file does not name may be made later, by `murmur bucket create`. */
function checkRedis({ redis, buckets }: ClusterDraft, refuse: Refuse): void {
  const rules = redis?.rules ?? [];
  const isExact = redis?.keys === "exact";
  const exact = isExact ? buckets?.[EXACT_BUCKET] : undefined;
  if (exact && (exact.writes !== "agreed" || exact.type === ROW)) {
    refuse(["buckets", EXACT_BUCKET], `expected a register with writes: agreed, which ${EXACT_LINE} needs`);
  }
  const dbOf = new Map([[isExact ? EXACT_BUCKET : REDIS_BUCKET, 0]]);
  for (const [index, rule] of rules.entries()) {
    const { db = 0, keys = "*", bucket } = rule ?? {};
    if (bucket === undefined) continue;
    const path = ["redis", "rules", index];
    const { type = "register" } = buckets?.[bucket] ?? {};
    if (type !== "redis" && type !== "register") {
      refuse([...path, "bucket"], `expected a bucket of type redis or register, found ${type}`);
    }
    if (isExact && bucket === REDIS_BUCKET) {
      refuse([...path, "bucket"], `expected another bucket, since ${EXACT_LINE} needs ${REDIS_BUCKET} to be empty`);
    }
    if ((dbOf.get(bucket) ?? db) !== db) {
      const found = `found one of database ${dbOf.get(bucket)}; the two would share their keys`;
      refuse([...path, "bucket"], `expected a bucket of its own for database ${db}, ${found}`);
    } else dbOf.set(bucket, db);
    const covers = (other: typeof rule) =>
      (other?.db ?? 0) === db && keys.startsWith((other?.keys ?? "*").slice(0, -1));
    const earlier = rules.slice(0, index).findIndex(covers);
    if (earlier >= 0)
      refuse(path, `expected keys that are left, and rules[${earlier}] takes them all; put this one first`);
  }
}

/** Agreed registers have no timestamps from clients. A majority of all replicas decides on their writes. */
function checkAgreed(cluster: ClusterDraft, bucket: BucketDraft, path: Path, refuse: Refuse): void {
  const { type = "register", cells = "register", clientStamps, consistency } = bucket;
  const content = type === ROW ? cells : type;
  if (content !== "register") {
    refuse([...path, "writes"], `expected a bucket of registers for writes: agreed, found ${content}; remove the line`);
  }
  if (clientStamps === true) {
    refuse([...path, "clientStamps"], "expected no clientStamps in a bucket with writes: agreed; remove the line");
  }
  if (path[0] === "defaults") refuse([...path, "writes"], "expected this line in buckets only; name them one by one");
  const majorities = isInOneDatacenter(cluster, bucket)
    ? [DEFAULT_LEVEL, "LOCAL_QUORUM", "EACH_QUORUM"]
    : [DEFAULT_LEVEL];
  for (const use of ["read", "write"] as const) {
    const level = consistency?.[use];
    if (level === undefined || majorities.includes(String(level).toUpperCase())) continue;
    const why = "which is the default of a bucket with writes: agreed; a request may ask for another consistency level";
    refuse([...path, "consistency", use], `expected QUORUM, ${why}, found ${level}; remove the line`);
  }
}

function isInOneDatacenter(cluster: ClusterDraft, { replication = cluster.replication }: BucketDraft): boolean {
  if (typeof replication === "object") return Object.values(replication).filter(Boolean).length === 1;
  return new Set(cluster.nodes?.map((node) => node?.datacenter ?? DEFAULT_DATACENTER)).size === 1;
}

/** The limit for clients also applies to the time to live of a bucket. */
function checkTtl(
  { ttl }: BucketDraft,
  { ttlMsMax: mostMs = LIMITS.ttlMsMax.value }: LimitsDraft,
  path: Path,
  refuse: Refuse,
): void {
  if (ttl === undefined || (parseDurationMs(ttl) ?? 0) <= mostMs) return;
  refuse([...path, "ttl"], `expected at most ${mostMs}ms, found ${ttl}; lower it or raise limits.ttlMsMax`);
}

/** Only increments can be coalesced, and each of them waits for `coalesce`. So it has a limit. */
function checkCoalesce(
  { type = "register", coalesce }: BucketDraft,
  { coalesceMsMax: mostMs = LIMITS.coalesceMsMax.value }: LimitsDraft,
  path: Path,
  refuse: Refuse,
): void {
  if (coalesce === undefined) return;
  const at = [...path, "coalesce"];
  if (type !== "counter") refuse(at, `expected a bucket of type counter, found ${type}; remove the line`);
  else if ((parseDurationMs(coalesce) ?? 0) > mostMs) {
    refuse(at, `expected at most ${mostMs}ms, found ${coalesce}; every increment waits for it (limits.coalesceMsMax)`);
  }
}

/** The number of replicas in all datacenters together. */
function replicasOf(replication: Draft<Replication>): number {
  if (typeof replication === "number") return replication;
  return Object.values(replication).reduce<number>((sum, replicas) => sum + (replicas ?? 0), 0);
}

const REPLICAS_FOR: Readonly<Record<string, number>> = { TWO: 2, THREE: 3 };

function replicasFor(level: LevelWritten): number {
  return typeof level === "number" ? level : (REPLICAS_FOR[level.toUpperCase()] ?? 1);
}

/** Pairs of limits: the larger one must be at least `times` the smaller one. [smaller, larger, times, reason] */
export const LIMIT_PAIRS: readonly (readonly [keyof typeof LIMITS, keyof typeof LIMITS, number, string])[] = [
  ["requestDeadlineMs", "requestDeadlineMsMax", 1, "no deadline may be longer"],
  ["dialRetryMsMin", "dialRetryMsMax", 1, "waits grow from the first to the second"],
  ["pingIntervalMs", "peerSilenceMsMax", 2, "a peer must not count as down after one lost ping"],
  ["clockSkewMsMax", "writeAgeMsMax", 3, "a fresh write must not look old to a node whose clock is ahead"],
  ["hintAgeMsMax", "writeAgeMsMax", 1, "replicas refuse hints that are older"],
  ["valueBytesMax", "frameBytesMax", 2, "a frame must have room for a value and more"],
  ["stateBytesMax", "frameBytesMax", 2, "a frame must have room for the whole state of a key and more"],
  ["valueBytesMax", "peerQueueBytesMax", 2, "a message that does not fit into the queue never reaches the peer"],
  ["stateBytesMax", "peerQueueBytesMax", 2, "a message that does not fit into the queue never reaches the peer"],
  ["valueBytesMax", "batchAnswerBytesMax", 1, "a listing reads keys on which the replicas differ in batches"],
];

function checkLimits(limits: LimitsDraft, refuse: Refuse): void {
  for (const [smaller, larger, times, why] of LIMIT_PAIRS) {
    const least = (limits[smaller] ?? LIMITS[smaller].value) * times;
    const value = limits[larger] ?? LIMITS[larger].value;
    if (value >= least) continue;
    const factor = times === 1 ? "" : `${times} times `;
    const sentence = `expected at least ${least}, ${factor}${smaller}, found ${value}; ${why}`;
    if (limits[larger] !== undefined) refuse(["limits", larger], sentence);
    else
      refuse(
        ["limits", smaller],
        `expected at most ${Math.floor(value / times)}, as ${larger} is ${value}, found ${limits[smaller]}; ${why}`,
      );
  }
}

/** The remedy for N, R or W in the map of a replication, whose keys are datacenters. */
function quorumKeyRemedy(key: string): string | undefined {
  const ours = foreignSetting(key)?.ours;
  if (ours === "replication") return `write the number directly after replication; ${SEE_COMPARISON}`;
  const isLevel = ours === "read" || ours === "write";
  return isLevel ? `did you mean ${ours} under consistency, beside replication? ${SEE_COMPARISON}` : undefined;
}
