/**
 * The names that Cassandra, Riak and the Dynamo paper have for our settings. Each setting has one name here, so the
 * others are not accepted. But the cluster file, the CLI and the client say which of ours is meant.
 */

export interface ForeignSetting {
  /** Our key in the cluster file. Undefined if there is nothing to set, and then `note` says why. */
  readonly ours?: string;
  /** The value that our key needs to have the same effect. */
  readonly value?: string;
  /** What the name of our key does not tell. */
  readonly note?: string;
}

/** The names that are options of single calls too. The client refuses a call with them, so they must not grow. */
export const OPTION_SPELLINGS = {
  consistency: "consistency consistencylevel",
  read: "r pr consistentread consistent readconsistency readconcern readlevel readquorum",
  write: "w pw dw writeconsistency writeconcern writelevel writequorum",
  datacenter: "datacenter localdatacenter localdc",
} as const;

/** The names are in lower case, without the marks between their words. */
const SETTINGS: readonly (readonly [names: string, setting: ForeignSetting])[] = [
  ["n nval rf replicas replicationfactor defaultkeyspacerf", { ours: "replication" }],
  [`${OPTION_SPELLINGS.consistency} level quorum cl defaultconsistency`, { ours: "consistency" }],
  [`${OPTION_SPELLINGS.read} read readconsistencylevel`, { ours: "read" }],
  [`${OPTION_SPELLINGS.write} write rw writeconsistencylevel`, { ours: "write" }],
  ["speculativeretry speculativeexecution speculativeexecutionpolicy", { ours: "hedge" }],
  ["defaulttimetolive timetolive defaultttl expiry bitcaskexpiry expirysecs ex expire expires", { ours: "ttl" }],
  ["allowmult siblings dvvenabled", { ours: "type", value: "siblings" }],
  ["lastwritewins lww", { ours: "type", value: "register" }],
  ["datatype buckettype", { ours: "type" }],
  ["clusteringkey clusteringcolumns clusteringorder", { ours: "type", value: "row" }],
  ["consistent serialconsistency strongconsistency", { ours: "writes", value: "agreed" }],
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
  [`${OPTION_SPELLINGS.datacenter} dc`, { ours: "datacenter" }],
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
  ["readrepairchance dclocalreadrepairchance antientropy", { note: "read repair and anti-entropy are on already" }],
  ["sloppyquorum", { note: "only a key's own replicas count for a level, except for writes at ANY" }],
  ["storagebackend backend compaction partitioner", { note: "there is one storage engine, and one partitioner" }],
];

/** The settings that mean something else when their value disables them. */
const DISABLED_SETTINGS: typeof SETTINGS = [
  ["allowmult siblings", { ours: "type", value: "register" }],
  [
    "lastwritewins lww dvvenabled",
    { note: "a bucket's type alone decides: siblings keeps all concurrent writes, and register only the last" },
  ],
  ["consistent strongconsistency", { note: "a bucket needs no consensus by default" }],
  ["defaulttimetolive timetolive defaultttl expiry bitcaskexpiry expirysecs", { note: "no value expires by default" }],
  ["pr pw dw", { note: "one consistency level of reads and one of writes say how many replicas are needed" }],
  [
    "readrepair readrepairchance dclocalreadrepairchance antientropy",
    { note: "no setting disables read repair or anti-entropy" },
  ],
];
const DISABLING = /^(false|off|no|none|passive|0)$/i;

/** Riak's `consistent` is a bucket's setting, and other stores have it as an option of a read. The later row wins. */
const BY_NAME = byName(SETTINGS);
const DISABLED_BY_NAME = byName(DISABLED_SETTINGS);

function byName(settings: typeof SETTINGS): ReadonlyMap<string, ForeignSetting> {
  return new Map(settings.flatMap(([names, setting]) => names.split(" ").map((name) => [name, setting] as const)));
}

/** What a name such as `n_val`, `--replication-factor` or `buckets.default.allow_mult` means here, with that value. */
export function foreignSetting(name: string, value?: unknown): ForeignSetting | undefined {
  const plain = name
    .toLowerCase()
    .replace(/^buckets\.default\./, "")
    .replace(/[-_.]/g, "");
  const isDisabled = typeof value !== "object" && DISABLING.test(String(value));
  return (isDisabled ? DISABLED_BY_NAME.get(plain) : undefined) ?? BY_NAME.get(plain);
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
