/**
 * The configuration of a cluster: the checked content of `cluster.yaml`, with all defaults filled in.
 */
import { authority, isLoopback } from "../../util/network.js";
import type { ArchiveConfig } from "./archive.js";
import type { Level, Limits } from "./limits.js";

/** When a hedged read is also sent to another replica. */
export type HedgePolicy =
  /** `always`: at once. `never`: only when the first replica refuses or fails. */
  | { readonly kind: "always" | "never" }
  /** Hedges after twice the time of a quick response: a replica that has not responded by then has a queue. */
  | { readonly kind: "tied" }
  | { readonly kind: "after"; readonly ms: number }
  /**
   * Hedges after the time in which this share of a replica's responses usually arrives: 0.95 hedges the slowest 5 %.
   */
  | { readonly kind: "quantile"; readonly share: number }
  /** The shortest or the longest of several delays. */
  | { readonly kind: "min" | "max"; readonly of: readonly HedgePolicy[] };

export interface Hedge {
  readonly after: HedgePolicy;
  /** The most additional requests that hedging may send in the long run, in percent of all reads. */
  readonly budgetPercent: number;
}

/** The default policy. A hedge waits for at least 2 ms, because most pauses of the garbage collector are shorter. */
export const DEFAULT_HEDGE: Hedge = {
  after: {
    kind: "max",
    of: [
      { kind: "quantile", share: 0.95 },
      { kind: "after", ms: 2 },
    ],
  },
  budgetPercent: 10,
};

/** The number of replicas: in all, or in each datacenter. */
export type Replication = number | Readonly<Record<string, number>>;

/**
 * `group`: writes are acknowledged after an fsync, which many writes share. `os`: without fsync; an acknowledged write
 * survives a crash of the process, but not a power cut.
 */
export type Durability = "group" | "os";

export interface Consistency {
  readonly read: Level;
  readonly write: Level;
}

/** The number of replicas that a level names, or undefined if that depends on the replication or the datacenter. */
export function fixedCountOf(level: Level): number | undefined {
  return typeof level === "number" ? level : FIXED_COUNTS[level];
}

const FIXED_COUNTS: Readonly<Partial<Record<Level, number>>> = { ONE: 1, TWO: 2, THREE: 3 };

export interface NodeConfig {
  readonly id: string;
  /** The address that others connect to. */
  readonly host: string;
  /** The address that this node listens on. */
  readonly bind: string;
  readonly http: number;
  readonly peer: number;
  /** A separate port for administration. If it is undefined, the port for clients serves these routes too. */
  readonly admin?: number | undefined;
  readonly rack: string;
  readonly datacenter: string;
}

/** The mark of a bucket that belongs to DynamoDB's API. It holds the items of `table`, or else the tables' definitions. */
export interface TableMark {
  readonly table?: string;
}

export interface BucketConfig {
  /** The bucket's type as the file has it: the name of its lattice, or `row`. */
  readonly type: string;
  /** The lattice of the cells in a bucket of type `row`, each of which has a sort key. Other types have none. */
  readonly cells: string | undefined;
  readonly replication: Replication;
  readonly consistency: Consistency;
  readonly hedge: Hedge;
  /** The lifetime of a value whose write gives none. If it is undefined, such values never expire. */
  readonly ttlMs: number | undefined;
  /** Whether clients may set the timestamps of their writes. Only registers allow this. */
  readonly clientStamps: boolean;
  /** The absolute path of the user's merge function for siblings. Without one, clients resolve conflicts. */
  readonly mergeFile: string | undefined;
  /** How long an increment of a counter waits for others, to be written together. If it is undefined, none waits. */
  readonly coalesceMs: number | undefined;
  /** Whether a majority of the replicas agrees on each write, one after the other. Only registers allow this. */
  readonly isAgreed?: boolean;
  /** Set if an agreed bucket was converted, so that it may have plain records. Only the cluster log gives this mark. */
  readonly wasPlain?: true | undefined;
  /** Only the cluster log gives a bucket this mark. */
  readonly dynamodb?: TableMark | undefined;
  /** What the cluster file says about a feed. `Ring.features` tells whether there is one. */
  readonly feed?: boolean | undefined;
  /** The indexes that the cluster file declares, with their fields. `Ring.features` has those that there are. */
  readonly indexes?: Readonly<Record<string, readonly string[]>> | undefined;
  /**
   * The settings in which a created bucket follows the cluster's defaults. Its entry in the cluster log still has their
   * values at its creation, because releases up to 0.3.0 use those. Buckets that such a release has created lack this.
   */
  readonly inherits?: readonly (keyof Consistency | "hedge" | `hedge.${keyof Hedge}`)[] | undefined;
  /** The settings that the bucket would have if operators had overridden none. It is undefined if they have not. */
  readonly withoutOverrides?: BucketConfig;
}

/** The lattice of the stored records: of a key, or of a cell. */
export function latticeNameOf({ type, cells, isAgreed }: Pick<BucketConfig, "type" | "cells" | "isAgreed">): string {
  return isAgreed ? AGREED_NAME : (cells ?? type);
}

/**
 * The name of the lattice of agreed registers. Stored records are noted under it, so no other setting can open them.
 */
const AGREED_NAME = "agreed";

export interface ClusterConfig {
  readonly cluster: string;
  readonly partitions: number;
  readonly data: string;
  readonly durability: Durability;
  readonly nodes: readonly NodeConfig[];
  /** The declared buckets by name. All others have the settings in `defaults`. */
  readonly buckets: ReadonlyMap<string, BucketConfig>;
  readonly defaults: BucketConfig;
  readonly limits: Limits;
  readonly security: SecurityConfig;
  readonly redis?: RedisConfig;
  readonly archive?: ArchiveConfig;
  /** Set if the file has `STAND_IN_LINE`. */
  readonly isStandIn?: true;
  /** What is wrong with the path of `data`. The folder is used all the same, because it has the data. */
  readonly dataWarning?: string;
  /** Renamed buckets, with their former names: for the bucket `007`, releases up to 0.1.0 read the number `7`. */
  readonly formerBuckets?: ReadonlyMap<string, string>;
  /** The keys that the file has under the name of each bucket, such as `ttl` or `consistency.read`. */
  readonly writtenKeys?: ReadonlyMap<string, readonly string[]>;
}

/** With this line, DynamoDB's API accepts the features of a table for production that have no effect here. */
export const STAND_IN_LINE = "dynamodb: { standIn: true }";

/** The bucket for keys of Redis' clients that no rule places. */
export const REDIS_BUCKET = "redis";
/** The agreed bucket that takes the place of `REDIS_BUCKET` if the cluster file has `EXACT_LINE`. */
export const EXACT_BUCKET = "redis-exact";
export const EXACT_LINE = "redis: { keys: exact }";
/** Advice that names `EXACT_LINE` adds this, because no node starts with that line while it would hide keys. */
export const BEFORE_EXACT = "stored keys must move first, and murmur config check then says how";

/** A rule that puts the keys of database `db` that begin with `prefix` into `bucket`. */
export interface RedisRule {
  readonly db: number;
  readonly prefix: string;
  readonly bucket: string;
}

export interface RedisConfig {
  /** The rules that give keys their buckets. The first one that matches counts. */
  readonly rules: readonly RedisRule[];
  /** Whether a MULTI over several keys runs as a pipeline, instead of being refused. */
  readonly isMultiOrdered: boolean;
  /** Set if the keys that no rule places lie in `EXACT_BUCKET`. */
  readonly isExact?: true;
  /** The buckets whose keys a change of the rules may hide. */
  readonly mayHide?: readonly string[];
}

/** Absolute paths of PEM files. `{id}` in a path stands for the node's id. */
export interface TlsFiles {
  /** The file with the trusted certificate authorities. It has more than one while the CA is being replaced. */
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
}

/** Whether all nodes of a cluster are on one machine, and nobody else can reach them. */
export function isLocal({ nodes }: Pick<ClusterConfig, "nodes">): boolean {
  return nodes.every(({ host, bind }) => isLoopback(host) && isLoopback(bind));
}

/** The URI in a node's certificate, by which the nodes of a cluster let each other in. */
export function nodeUri(cluster: string, id: string): string {
  return `murmur://${cluster}/${id}`;
}

/** The files of one node. */
export function tlsFilesOf(files: TlsFiles, id: string): TlsFiles {
  const own = (path: string) => path.replaceAll("{id}", id);
  return { ca: own(files.ca), cert: own(files.cert), key: own(files.key) };
}

/** The address of a node for clients. */
export function clientUrl(
  { tls }: Pick<SecurityConfig, "tls">,
  { host, http }: Pick<NodeConfig, "host" | "http">,
): string {
  return `${tls === undefined ? "http" : "https"}://${authority(host, http)}`;
}

export interface SecurityConfig {
  /** The shared secret of the nodes, if there is one. */
  readonly secret: Uint8Array | undefined;
  /** The file of the secret, to read it again when it changes. */
  readonly secretFile?: string | undefined;
  /** The file with the first tokens. If it is undefined, requests need no token. */
  readonly tokensFile?: string | undefined;
  readonly tls?: TlsFiles | undefined;
  /** Whether clients may use plain HTTP: although there is TLS, or because a proxy has it. */
  readonly plainHttp?: boolean;
  /** Whether nodes may also connect without TLS and without the secret, while a running cluster is being secured. */
  readonly plainPeers?: boolean | undefined;
  /** Whether requests without a token are served although there are tokens. */
  readonly anonymous?: boolean;
  /** Host names that clients may use besides the node's own. */
  readonly allowedHosts: readonly string[];
  /** Origins of web pages that may change data. */
  readonly allowedOrigins: readonly string[];
}

/** How many replicas a key has: N, or the sum over all datacenters. */
export function replicationFactor(replication: Replication): number {
  if (typeof replication === "number") return replication;
  return Object.values(replication).reduce((sum, count) => sum + count, 0);
}
