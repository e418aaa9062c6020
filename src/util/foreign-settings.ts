/**
 * The names that Cassandra, Riak and the Dynamo paper have for our settings. Each setting has one name here, so the
 * others are not accepted. But the cluster file, the CLI and the client say which of ours is meant. They never
 * translate a value: the same value can mean something weaker here, and the comparison explains the differences.
 */

export interface ForeignSetting {
  /** Our key in the cluster file. Undefined if there is nothing to set, and then `note` says why. */
  readonly ours?: string;
  /** What the name of our key does not tell. */
  readonly note?: string;
}

/** The names are in lower case, without the marks between their words. */
const SETTINGS: readonly (readonly [names: string, setting: ForeignSetting])[] = [
  ["n nval rf replicas replicationfactor defaultkeyspacerf", { ours: "replication" }],
  ["consistency consistencylevel level quorum cl defaultconsistency", { ours: "consistency" }],
  ["r pr consistentread readconsistency readconcern readlevel readquorum read readconsistencylevel", { ours: "read" }],
  ["w pw dw writeconsistency writeconcern writelevel writequorum write rw writeconsistencylevel", { ours: "write" }],
  ["speculativeretry speculativeexecution speculativeexecutionpolicy", { ours: "hedge" }],
  ["defaulttimetolive timetolive defaultttl expiry bitcaskexpiry expirysecs ex expire expires", { ours: "ttl" }],
  ["allowmult siblings dvvenabled lastwritewins lww datatype buckettype", { ours: "type" }],
  ["clusteringkey clusteringcolumns clusteringorder", { ours: "type" }],
  ["consistent serialconsistency strongconsistency", { ours: "writes" }],
  ["cdc cdcenabled", { ours: "feed" }],
  ["keyspace keyspaces table tables buckettypes", { ours: "buckets" }],
  ["clustername", { ours: "cluster" }],
  [
    "vnodes numtokens ringsize ringcreationsize",
    { ours: "partitions", note: "It counts those of the whole ring, not of one node" },
  ],
  ["nodes seeds seedprovider contactpoints", { ours: "nodes" }],
  ["nodename", { ours: "id" }],
  ["listenaddress broadcastaddress broadcastrpcaddress", { ours: "host" }],
  ["rpcaddress", { ours: "bind" }],
  ["nativetransportport rpcport listenerhttpinternal listenerprotobufinternal", { ours: "http" }],
  ["storageport handoffport", { ours: "peer" }],
  ["datacenter localdatacenter localdc dc", { ours: "datacenter" }],
  ["datafiledirectories commitlogdirectory datadir platformdatadir", { ours: "data" }],
  ["commitlogsync", { ours: "durability" }],
  ["authenticator authorizer", { ours: "tokensFile" }],
  ["clientencryptionoptions serverencryptionoptions ssl", { ours: "tls" }],
  ["maxhintwindow maxhintwindowinms", { ours: "hintAgeMsMax" }],
  ["hintedhandoff hintedhandoffenabled", { ours: "hintRowsMax", note: "Hinted handoff is on unless that is 0" }],
  [
    "requesttimeout requesttimeoutinms readrequesttimeout readrequesttimeoutinms writerequesttimeout writerequesttimeoutinms",
    { ours: "requestDeadlineMs" },
  ],
  ["objectsizemaximum maxobjectsize maxvaluesize", { ours: "valueBytesMax" }],
  ["objectsiblingsmaximum maxsiblings", { ours: "siblingsMax" }],
  ["endpointsnitch snitch", { note: "each entry of nodes in the cluster file names its own rack and datacenter" }],
  ["gcgraceseconds deletemode", { note: "a tombstone is removed when all replicas have it" }],
  ["readrepairchance dclocalreadrepairchance antientropy", { note: "read repair and anti-entropy are always on" }],
  ["sloppyquorum", { note: "only a key's own replicas count for a level, except for writes at ANY" }],
  ["storagebackend backend compaction partitioner", { note: "there is one storage engine, and one partitioner" }],
];

const BY_NAME: ReadonlyMap<string, ForeignSetting> = new Map(
  SETTINGS.flatMap(([names, setting]) => names.split(" ").map((name) => [name, setting] as const)),
);

/** Ends the advice for another store's setting. */
export const SEE_COMPARISON = "docs/comparison.md compares the settings";

/** What a name such as `n_val`, `--replication-factor` or `buckets.default.allow_mult` means here. */
export function foreignSetting(name: string): ForeignSetting | undefined {
  const plain = name
    .toLowerCase()
    .replace(/^buckets\.default\./, "")
    .replace(/[-_.]/g, "");
  return BY_NAME.get(plain);
}

/** The remedy for a setting that has no counterpart here. */
export function needlessText({ note }: ForeignSetting): string {
  return `there is no such setting, because ${note}`;
}

/** The remedy for a consistency level that Cassandra or Riak has, and we have not. */
export function foreignLevelRemedy(level: string): string | undefined {
  if (/^(local_)?serial$/i.test(level)) return "a bucket with `writes: agreed` is linearizable at QUORUM";
  return /^default$/i.test(level) ? "leave it out to get the default" : undefined;
}
