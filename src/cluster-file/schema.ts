/**
 * The schema of cluster.yaml: its keys, and the valid values of each. Rules about several keys together are in
 * rules.ts. Every mistake is a sentence with the expected and the found value.
 *
 * The descriptions, with what follows "Default:", make the tables of docs/reference/configuration.md.
 */
import { isIP } from "node:net";
import { z } from "zod";
import type { ArchiveConfig } from "../core/config/archive.js";
import type { BucketSettings, DynamoDbSettings, RedisSettings } from "../core/config/bucket-settings.js";
import type { Durability, Replication } from "../core/config/cluster.js";
import { HEDGE_EXPECTED, hedgeRemedy, meantHedgePolicy, parseHedgePolicy } from "../core/config/hedge-policy.js";
import { LEVEL_NAMES, LIMITS, READ_LEVEL_NAMES } from "../core/config/limits.js";
import { BUILT_TYPES, CELL_TYPES } from "../core/crdt/registry.js";
import { PARTITIONS_MAX } from "../core/ring/layout.js";
import { foreignLevelRemedy, SEE_COMPARISON } from "../util/foreign-settings.js";
import { isObject } from "../util/json-value.js";
import { nearestName, parseDurationMs } from "../util/text.js";
import { ourNameOfType } from "./type-names.js";

/**
 * The names of nodes, racks, datacenters and buckets. Dots alone are not allowed: a node's id is the name of its
 * directory, and a bucket is part of URLs, where `..` means the parent directory.
 */
export const NAME = /^(?!\.+$)[A-Za-z0-9_.-]{1,64}$/;
export const NAME_EXPECTED = "1 to 64 characters out of A-Z a-z 0-9 _ . -, not dots alone";

/** The keys of a section, for the message about an unknown one. */
export interface KnownKeys {
  readonly names: readonly string[];
}

/** A value as it is quoted in messages: short, and never a whole section. */
function found(value: unknown): string {
  if (value === null) return "nothing";
  if (typeof value === "object") return Array.isArray(value) ? "a list" : "a map";
  const text = JSON.stringify(value) ?? String(value);
  return text.length > 40 ? `${text.slice(0, 37)}...` : text;
}

function expectation(expected: string, value: unknown, remedy?: string): string {
  const sentence =
    value === undefined ? `missing; expected ${expected}` : `expected ${expected}, found ${found(value)}`;
  return remedy === undefined ? sentence : `${sentence}; ${remedy}`;
}

/** A single value and its check. `sentence` may give a better message than `expected` alone. */
function leaf<Type>(
  expected: string,
  valid: (value: unknown) => boolean,
  sentence?: (value: unknown) => string | undefined,
): z.ZodType<Type> {
  const remedyOf = (value: unknown) =>
    typeof value === "string" && value !== "" && valid(Number(value)) ? "write it without quotes" : undefined;
  return z.custom<Type>(valid, {
    error: ({ input }) => sentence?.(input) ?? expectation(expected, input, remedyOf(input)),
  });
}

/** The text of a value for a remedy, or "" for a map or a list. The maps of a file have no `toString`. */
function scalarText(value: unknown): string {
  return typeof value === "object" ? "" : String(value);
}

/** The schema of a map with these keys and no others. `remedyOf` may give advice about a value that is no map. */
function section<Shape extends z.ZodRawShape>(
  expected: string,
  shape: Shape,
  remedyOf?: (value: unknown) => string | undefined,
) {
  const known: KnownKeys = { names: Object.keys(shape) };
  const others = z.custom<unknown>(() => false, { params: { known } });
  const whole = z
    .object(shape, { error: ({ input }) => expectation(expected, input, remedyOf?.(input)) })
    .catchall(others);
  return whole as unknown as z.ZodObject<Shape>;
}

function list<Item extends z.ZodType>(expected: string, item: Item) {
  return z.array(item, { error: ({ input }) => expectation(expected, input) });
}

function integer(least: number, most: number) {
  return (value: unknown) => Number.isInteger(value) && (value as number) >= least && (value as number) <= most;
}

const name = (what: string) =>
  leaf<string>(`${what} of ${NAME_EXPECTED}`, (value) => typeof value === "string" && NAME.test(value));

/** The schema of a value that is one of a few words. The message about a misspelt one suggests the nearest. */
function word<Word extends string>(expected: string, words: readonly Word[]) {
  return leaf<Word>(
    expected,
    (value) => words.includes(value as Word),
    (value) => expectation(expected, value, didYouMean(value, words)),
  );
}

export function didYouMean(value: unknown, names: readonly string[]): string | undefined {
  const nearest = typeof value === "string" ? nearestName(value, names) : undefined;
  return nearest === undefined ? undefined : `did you mean ${nearest}?`;
}

const flag = leaf<boolean>("true or false", (value) => typeof value === "boolean");

const text = (expected: string) => leaf<string>(expected, (value) => typeof value === "string" && value !== "");

const port = leaf<number>("a port from 1 to 65535", integer(1, 65_535));

/** Whether a text can be the address or the name of a machine. */
function isHost(text: string): boolean {
  return isIP(text) !== 0 || (text.length <= HOST_CHARACTERS_MAX && HOST_NAME.test(text));
}

const HOST_CHARACTERS_MAX = 253;
/** The last part of a name has a letter, so that a mistyped address such as 10.0.0 is no name. */
const HOST_NAME =
  /^(?!.*\.[0-9]+$)(?![0-9]+$)[a-z0-9_]([a-z0-9_-]{0,61}[a-z0-9_])?(\.[a-z0-9_]([a-z0-9_-]{0,61}[a-z0-9_])?)*$/i;

const HOST = "a host name or an IP address";
const host = leaf<string>(HOST, (value) => typeof value === "string" && isHost(value));

const REPLICATION = "a number of replicas, or a map such as { dc1: 3 }";
const replicationError = ({ input }: { input: unknown }) => expectation(REPLICATION, input, strategyRemedy(input));
// A union reports the error of an option if no other has the type of the value, and its own error otherwise.
const replication = z.union(
  [
    z.custom<number>(integer(1, 1000), { error: replicationError }),
    z.record(z.string(), leaf<number>("", integer(1, 1000))),
  ],
  { error: replicationError },
) as z.ZodType<Replication>;

/** The remedy for the replication of a Cassandra keyspace, which names a strategy beside its numbers. */
function strategyRemedy(value: unknown): string | undefined {
  return Object(value).class === undefined ? undefined : `it needs no class; ${SEE_COMPARISON}`;
}

/** A consistency level as in the file: a name in upper or lower case, or a number. */
export type LevelWritten = string | number;

function level(use: "read" | "write") {
  const names: readonly string[] = use === "read" ? READ_LEVEL_NAMES : LEVEL_NAMES;
  const expected = `one of ${names.join(", ")} or a number of replicas`;
  const isName = (value: unknown) => typeof value === "string" && names.includes(value.toUpperCase());
  return leaf<LevelWritten>(
    expected,
    (value) => isName(value) || integer(1, 1000)(value),
    (value) => {
      if (typeof value !== "string") return undefined;
      if (value.toUpperCase() === "ANY") return "ANY is for writes only; use ONE";
      return expectation(expected, value, foreignLevelRemedy(value) ?? didYouMean(value, names));
    },
  );
}

const consistency = section("a map such as { read: QUORUM, write: QUORUM }", {
  read: level("read").optional().describe("The consistency level of reads that do not choose one. Default: `QUORUM`."),
  write: level("write")
    .optional()
    .describe("The consistency level of writes that do not choose one. Default: `QUORUM`."),
}).nullish();

const typeAmong = (types: readonly string[]) => {
  const expected = `one of ${types.join(", ")}`;
  return leaf<string>(
    expected,
    (value) => types.includes(value as string),
    (value) => expectation(expected, value, ourNameOfType(value, types) ?? didYouMean(value, types)),
  );
};

function duration(expected: string, sentence?: (value: unknown) => string | undefined) {
  return leaf<string>(expected, (value) => typeof value === "string" && (parseDurationMs(value) ?? 0) > 0, sentence);
}

const TTL = "a duration such as 500ms, 60s, 5m or 2h";
const ttl = duration(TTL, (value) =>
  /^[1-9]\d*$/.test(scalarText(value)) ? expectation(TTL, value, `if these are seconds, write ${value}s`) : undefined,
);

const HEDGE = 'a map such as { after: "max(p95,2ms)", budgetPercent: 10 }';
const hedge = section(
  HEDGE,
  {
    after: leaf<string>(
      HEDGE_EXPECTED,
      (value) => typeof value === "string" && parseHedgePolicy(value) !== undefined,
      (value) => expectation(HEDGE_EXPECTED, value, hedgeRemedy(scalarText(value))),
    )
      .optional()
      .describe(
        "When a slow read is sent to another replica (a hedged read). `p999` means `p99.9`. Default: " +
          "`max(p95,2ms)`.",
      ),
    budgetPercent: leaf<number>(
      "percent from 0 to 100",
      (value) => typeof value === "number" && value >= 0 && value <= 100,
    )
      .optional()
      .describe("How many additional requests hedging may send, as a percentage of the reads. Default: 10."),
  },
  barePolicyRemedy,
).nullish();

/** The remedy for a policy that stands in the place of the map. */
function barePolicyRemedy(value: unknown): string | undefined {
  const policy = meantHedgePolicy(scalarText(value));
  return policy && `write hedge: { after: ${policy.includes(",") ? `"${policy}"` : policy} }`;
}

const indexes = z.record(z.string(), list("a list of fields such as [customer.id, -createdAt]", text("a field")), {
  error: ({ input }) => expectation("a map of indexes by name, such as { byEmail: [email] }", input),
});

const bucket = section("a map such as { type: register }", {
  type: typeAmong(BUILT_TYPES)
    .optional()
    .describe(
      "The data type, which decides what happens to concurrent writes. See docs/types.md. Default: `register`.",
    ),
  cells: typeAmong(CELL_TYPES)
    .optional()
    .describe("The type of the cells, in a bucket of type `row`. Default: `register`."),
  replication: replication
    .optional()
    .describe("The bucket's replication factor. A file can have at most 255 different replications."),
  consistency,
  hedge,
  ttl: ttl
    .optional()
    .describe(
      "The time to live of values that are written without one, up to `ttlMsMax`. For a counter, a set or a map " +
        "it slides with each change. Not for the type `redis`. Default: none: values do not expire.",
    ),
  merge: text("the path of a JavaScript module")
    .optional()
    .describe(
      "A merge function, which merges a key's siblings into one value on each read. Only for `siblings`. See docs/types.md. " +
        "Default: none: clients get the siblings.",
    ),
  clientStamps: flag
    .optional()
    .describe(
      "Whether clients may choose the timestamps of their writes. Only for `register`. See docs/types.md. " +
        "Default: `false`.",
    ),
  coalesce: duration("a duration such as 5ms")
    .optional()
    .describe(
      "How long increments wait to be written together, up to `coalesceMsMax`. Only for `counter`. Default: none:" +
        " each increment is written alone.",
    ),
  writes: word("agreed (or no such line)", ["agreed"])
    .optional()
    .describe(
      "A majority of the replicas decides each write by consensus. Only for `register` and rows of registers, and" +
        " not allowed in `defaults`. See docs/agreement.md.",
    ),
  feed: flag
    .optional()
    .describe(
      "Whether the bucket's change feed is enabled. Not allowed in `defaults`. See docs/feed.md. Default: none: as " +
        "set by `murmur bucket set`, and initially disabled.",
    ),
  indexes: indexes
    .optional()
    .describe("The secondary indexes, each with its fields. Not allowed in `defaults`. See docs/indexes.md."),
} satisfies Record<keyof BucketSettings, unknown>).nullish();

const partitions = leaf<number>(
  `a power of two from 1 to ${PARTITIONS_MAX}`,
  (value) => integer(1, PARTITIONS_MAX)(value) && Number.isInteger(Math.log2(value as number)),
  (value) => {
    if (!integer(1, PARTITIONS_MAX)(value)) return undefined;
    const nearest = 2 ** Math.round(Math.log2(value as number));
    return expectation("a power of two", value, `the nearest is ${nearest}`);
  },
);

const limits = Object.fromEntries(
  Object.entries(LIMITS).map(([key, { least, most, reason }]) => {
    const expected = `a whole number from ${least} to ${most}`;
    return [
      key,
      leaf<number>(expected, integer(least, most), (value) => expectation(expected, value, reason)).optional(),
    ];
  }),
) as { [Name in keyof typeof LIMITS]: z.ZodOptional<z.ZodType<number>> };

/** An allowed origin is compared literally with the header that a browser sends, so it must have the same form. */
const origin = leaf<string>(
  "an origin such as https://example.org",
  (value) => typeof value === "string" && URL.canParse(value) && new URL(value).origin === value,
);

const FILE = "the path of a file";

const security = section("a map such as { tokensFile: ./tokens }", {
  secretFile: text(FILE)
    .optional()
    .describe("A secret of at least 16 bytes, by which the nodes prove that they belong to the cluster."),
  tokensFile: text(FILE)
    .optional()
    .describe(
      "The initial access tokens. Other users must not be able to read this file. Default: none: requests need no token.",
    ),
  tls: section("a map of files: { ca: ./tls/ca.crt, cert: ./tls/node.crt, key: ./tls/node.key }", {
    ca: text(FILE).describe(
      "The certificate authorities that sign the nodes' certificates, as PEM. Commands and clients use this file too. " +
        "Default: required for TLS.",
    ),
    cert: text(FILE).describe("The node's certificate, as PEM. Default: required for TLS."),
    key: text(FILE).describe(
      "The private key of that certificate, as PEM. Other users must not be able to read it. Default: required " +
        "for TLS.",
    ),
  }).optional(),
  plainHttp: flag
    .optional()
    .describe(
      "Whether clients may use HTTP without TLS too. Also set it if a proxy in front of the nodes provides TLS. " +
        "Default: `false`.",
    ),
  plainPeers: flag
    .optional()
    .describe(
      "Whether nodes may connect to each other without TLS and without the secret. `true` is allowed only on " +
        "loopback. Default: `true` if the cluster uses only loopback addresses.",
    ),
  anonymous: flag
    .optional()
    .describe(
      "Whether requests without a token are served, with all rights. `true` is allowed only on loopback. Default:" +
        " `false`.",
    ),
  allowedHosts: list("a list of host names", text("a host name"))
    .nullish()
    .describe(
      "Names that the header `Host` may have, besides the node's own names and the loopback names. A request with " +
        "another name gets 421, unless it has a valid token.",
    ),
  allowedOrigins: list("a list of origins", origin)
    .nullish()
    .describe("Other sites whose web pages may change data. A page of any other site gets 403."),
}).nullish();

const node = section("a map such as { id: n1, host: 127.0.0.1, http: 8101, peer: 9101 }", {
  id: name("a node id").describe(
    "The unique id that you give to `murmur node ID`. It also names the node's directory below `data`.",
  ),
  host: host.describe(
    "The address at which clients and other nodes reach the node. `localhost` means both 127.0.0.1 and ::1.",
  ),
  bind: host
    .optional()
    .describe(
      "The address on which the node listens. `::` means all addresses, including IPv4 addresses. Default: the " +
        "value of `host`, or `::` if `host` is a name.",
    ),
  http: port.describe("The port for clients."),
  peer: port.describe("The port for other nodes."),
  admin: port
    .optional()
    .describe(
      "A separate port for administration. See docs/security.md. Default: none: administration uses the port " +
        "`http`.",
    ),
  rack: name("a rack name")
    .optional()
    .describe(
      "A group of nodes that may fail together. The replicas of a key are in different racks where possible. " +
        "Default: the node's `id`.",
    ),
  datacenter: name("a datacenter name")
    .optional()
    .describe(
      "The node's datacenter, for the `LOCAL_*` consistency levels and for a `replication` by datacenter. " +
        "Default: `dc1`.",
    ),
});

const redisRule = section('a map such as { keys: "lock:*", bucket: locks }', {
  keys: leaf<string>(
    'the beginning of keys and then a star, such as "lock:*"',
    (value) => typeof value === "string" && /^[^*?[\\]*\*$/.test(value),
  )
    .optional()
    .describe("The keys that the rule matches. Default: all keys."),
  db: leaf<number>("a database from 0 to 255", integer(0, 255))
    .optional()
    .describe("The database that the rule applies to, as a client chooses it with `SELECT`. Default: 0."),
  bucket: name("a bucket name").describe(
    "The bucket that stores the matching keys. Its type is `redis` or `register`.",
  ),
});

const redis = section("a map such as { keys: exact }, or with rules or multi", {
  keys: word("exact (or no such line)", ["exact"])
    .optional()
    .describe(
      "Makes the cluster behave as one Redis server. Keys are stored in the agreed bucket `redis-exact`, and commands on" +
        " several keys are atomic. Default: none: keys are merged.",
    ),
  rules: list("a list of rules", redisRule).nullish(),
  mayHide: list("a list of bucket names", name("a bucket name"))
    .nullish()
    .describe(
      "The buckets whose keys a change of the rules may hide. Default: none: a node refuses to start with such a change.",
    ),
  multi: word("ordered (or no such line)", ["ordered"])
    .optional()
    .describe(
      "Runs a MULTI over several keys that are not all exact as a pipeline, which is not atomic. Default: none: " +
        "such a MULTI fails with `CROSSSLOT`.",
    ),
} satisfies Record<keyof RedisSettings, unknown>).nullish();

const dynamodb = section("a map such as { standIn: true }", {
  standIn: flag
    .optional()
    .describe(
      "For tests and development: a DynamoDB table may declare a stream, encryption at rest and " +
        "point-in-time recovery, which have no effect. See docs/dynamodb.md. Default: `false`.",
    ),
} satisfies Record<keyof DynamoDbSettings, unknown>).nullish();

const FOLDER = "the path of a folder";
const folders = leaf<ArchiveConfig["folder"]>(`${FOLDER}, or a map with one for each datacenter`, (value) =>
  (isObject(value) ? Object.values(value) : [value]).every((path) => typeof path === "string" && path !== ""),
);

const archive = section("a map such as { folder: /backup/archive, keep: 7d }", {
  folder: folders.describe(
    "The directory to which each node writes its changes every ten seconds, for point-in-time recovery, or a map with one for each datacenter. `murmur archive init` creates it. See docs/point-in-time.md. Default: none: no archive.",
  ),
  keep: duration("a duration such as 36h or 7d")
    .optional()
    .describe("The retention period: how far back the archive reaches. Default: `7d`."),
  backups: flag
    .optional()
    .describe(
      "Whether each node backs itself up into that directory. Otherwise the archive needs base backups from `murmur backup`. " +
        "Default: `true`.",
    ),
}).nullish();

const NODES = "a list of at least one node";

export const clusterShape = section("a map with at least cluster and nodes", {
  cluster: name("a cluster name").describe(
    "The name of the cluster. Nodes reject a node that has another cluster name.",
  ),
  replication: replication
    .optional()
    .describe(
      "The replication factor N: how many nodes store each key, in total or per datacenter. Default: 3, or the " +
        "number of nodes if that is less.",
    ),
  partitions: partitions
    .optional()
    .describe(
      "The number of partitions of the ring. It is fixed at the first start. See docs/concepts.md. Default: 1024.",
    ),
  data: text("the path of a folder")
    .optional()
    .describe(
      "The directory in which each node has its data directory. The option `--data` overrides it. Default: `./data`, " +
        "but beside `node_modules` if the cluster file is below that.",
    ),
  durability: word<Durability>("group or os", ["group", "os"])
    .optional()
    .describe(
      "With `group`, a replica acknowledges a write after fsync. With `os` it acknowledges before fsync, so a power " +
        "loss can lose the write. Default: `group`.",
    ),
  consistency,
  hedge,
  nodes: list(NODES, node).min(1, { error: `expected ${NODES}, found an empty one` }),
  buckets: z
    .record(z.string(), bucket, { error: ({ input }) => expectation("a map of buckets by name", input) })
    .nullish(),
  defaults: bucket,
  limits: section("a map of limits by name", limits)
    .nullish()
    .describe(
      "Limits on sizes and times, such as `{ valueBytesMax: 4194304 }`. Default: see docs/reference/limits.md.",
    ),
  security,
  redis,
  dynamodb,
  archive,
});

/** The sections of the file, each with the words that say where it is. */
export const SECTIONS: readonly (readonly [place: string, keys: object])[] = [
  ["at the top of the file", clusterShape.shape],
  ["in each entry of nodes", node.shape],
  ["in a bucket under buckets", bucket.unwrap().unwrap().shape],
  ["under hedge", hedge.unwrap().unwrap().shape],
  ["under limits", limits],
  ["under security", security.unwrap().unwrap().shape],
  ["under security.tls", security.unwrap().unwrap().shape.tls.unwrap().shape],
  ["under redis", redis.unwrap().unwrap().shape],
  ["under dynamodb", dynamodb.unwrap().unwrap().shape],
  ["under archive", archive.unwrap().unwrap().shape],
];

/** The paths of values that are always texts, even if they look like numbers. */
export const TEXTS =
  /^(cluster|data|archive\nfolder(\n[^\n]+)?|nodes\n\d+\n(id|rack|datacenter)|(buckets\n[^\n]+|defaults)\nmerge|redis\nrules\n\d+\nbucket|security\n(secretFile|tokensFile|tls\n(ca|cert|key)|allowedHosts\n\d+))$/;

/** The content of a valid file. */
export type ClusterShape = z.infer<typeof clusterShape>;
export type BucketShape = NonNullable<ClusterShape["defaults"]>;
