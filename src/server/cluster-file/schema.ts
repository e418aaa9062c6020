/**
 * The schema of cluster.yaml: its keys, and the valid values of each. Rules about several keys together are in
 * rules.ts. Every mistake is a sentence with the expected and the found value.
 */
import { isIP } from "node:net";
import { z } from "zod";
import type { BucketSettings, RedisSettings } from "../../core/config/bucket-settings.js";
import type { Durability, Replication } from "../../core/config/cluster.js";
import { HEDGE_EXPECTED, parseHedgePolicy } from "../../core/config/hedge-policy.js";
import { LEVEL_NAMES, LIMITS, READ_LEVEL_NAMES } from "../../core/config/limits.js";
import { BUILT_TYPES, CELL_TYPES } from "../../core/crdt/registry.js";
import { PARTITIONS_MAX } from "../../core/ring/layout.js";
import { nearestName, parseDurationMs } from "../../util/text.js";

/**
 * The names of nodes, racks, datacenters and buckets. Dots alone are not allowed: a node's id is the name of its
 * directory, and a bucket is part of URLs, where `..` means the parent directory.
 */
export const NAME = /^(?!\.+$)[A-Za-z0-9_.-]{1,64}$/;
export const NAME_EXPECTED = "1 to 64 characters out of A-Z a-z 0-9 _ . -, not dots alone";

/** The keys of a section, for the message about an unknown one. */
export interface KnownKeys {
  readonly names: readonly string[];
  readonly planned: readonly string[];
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

/** The schema of a map with these keys and no others. */
function section<Shape extends z.ZodRawShape>(expected: string, shape: Shape, planned: readonly string[] = []) {
  const known: KnownKeys = { names: Object.keys(shape), planned };
  const others = z.custom<unknown>(() => false, { params: { known } });
  const whole = z.object(shape, { error: ({ input }) => expectation(expected, input) }).catchall(others);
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
const replication = z.union(
  [leaf<number>("", integer(1, 1000)), z.record(z.string(), leaf<number>("", integer(1, 1000)))],
  { error: ({ input }) => expectation(REPLICATION, input) },
) as z.ZodType<Replication>;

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
      return expectation(expected, value, didYouMean(value, names));
    },
  );
}

const consistency = section("a map such as { read: QUORUM, write: QUORUM }", {
  read: level("read").optional(),
  write: level("write").optional(),
}).nullish();

const typeAmong = (types: readonly string[]) => {
  const expected = `one of ${types.join(", ")}`;
  return leaf<string>(
    expected,
    (value) => types.includes(value as string),
    (value) => expectation(expected, value, didYouMean(value, types)),
  );
};

function duration(expected: string) {
  return leaf<string>(expected, (value) => typeof value === "string" && (parseDurationMs(value) ?? 0) > 0);
}

const ttl = duration("a duration such as 500ms, 60s, 5m or 2h");

const HEDGE = 'a map such as { after: "max(p95,2ms)", budgetPercent: 10 }';
const hedge = section(HEDGE, {
  after: leaf<string>(
    HEDGE_EXPECTED,
    (value) => typeof value === "string" && parseHedgePolicy(value) !== undefined,
  ).optional(),
  budgetPercent: leaf<number>(
    "percent from 0 to 100",
    (value) => typeof value === "number" && value >= 0 && value <= 100,
  ).optional(),
}).nullish();

const indexes = z.record(z.string(), list("a list of fields such as [customer.id, -createdAt]", text("a field")), {
  error: ({ input }) => expectation("a map of indexes by name, such as { byEmail: [email] }", input),
});

const bucket = section("a map such as { type: register }", {
  type: typeAmong(BUILT_TYPES).optional(),
  cells: typeAmong(CELL_TYPES).optional(),
  replication: replication.optional(),
  consistency,
  hedge,
  ttl: ttl.optional(),
  merge: text("the path of a JavaScript module").optional(),
  clientStamps: flag.optional(),
  coalesce: duration("a duration such as 5ms").optional(),
  writes: word("agreed (or no such line)", ["agreed"]).optional(),
  feed: flag.optional(),
  indexes: indexes.optional(),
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
  secretFile: text(FILE).optional(),
  tokensFile: text(FILE).optional(),
  tls: section("a map of files: { ca: ./tls/ca.crt, cert: ./tls/node.crt, key: ./tls/node.key }", {
    ca: text(FILE),
    cert: text(FILE),
    key: text(FILE),
  }).optional(),
  plainHttp: flag.optional(),
  plainPeers: flag.optional(),
  anonymous: flag.optional(),
  allowedHosts: list("a list of host names", text("a host name")).nullish(),
  allowedOrigins: list("a list of origins", origin).nullish(),
}).nullish();

const node = section("a map such as { id: n1, host: 127.0.0.1, http: 8101, peer: 9101 }", {
  id: name("a node id"),
  host,
  bind: host.optional(),
  http: port,
  peer: port,
  admin: port.optional(),
  rack: name("a rack name").optional(),
  datacenter: name("a datacenter name").optional(),
});

const redisRule = section('a map such as { keys: "lock:*", bucket: locks }', {
  keys: leaf<string>(
    'the beginning of keys and then a star, such as "lock:*"',
    (value) => typeof value === "string" && /^[^*?[\\]*\*$/.test(value),
  ).optional(),
  db: leaf<number>("a database from 0 to 255", integer(0, 255)).optional(),
  bucket: name("a bucket name"),
});

const redis = section("a map such as { keys: exact }, or with rules or multi", {
  keys: word("exact (or no such line)", ["exact"]).optional(),
  rules: list("a list of rules", redisRule).nullish(),
  multi: word("ordered (or no such line)", ["ordered"]).optional(),
} satisfies Record<keyof RedisSettings, unknown>).nullish();

const NODES = "a list of at least one node";

export const clusterShape = section("a map with at least cluster and nodes", {
  cluster: name("a cluster name"),
  replication: replication.optional(),
  partitions: partitions.optional(),
  data: text("the path of a folder").optional(),
  durability: word<Durability>("group or os", ["group", "os"]).optional(),
  consistency,
  hedge,
  nodes: list(NODES, node).min(1, { error: `expected ${NODES}, found an empty one` }),
  buckets: z
    .record(z.string(), bucket, { error: ({ input }) => expectation("a map of buckets by name", input) })
    .nullish(),
  defaults: bucket,
  limits: section("a map of limits by name", limits).nullish(),
  security,
  redis,
});

/** The paths of values that are always texts, even if they look like numbers. */
export const TEXTS =
  /^(cluster|data|nodes\n\d+\n(id|rack|datacenter)|(buckets\n[^\n]+|defaults)\nmerge|redis\nrules\n\d+\nbucket|security\n(secretFile|tokensFile|tls\n(ca|cert|key)|allowedHosts\n\d+))$/;

/** The content of a valid file. */
export type ClusterShape = z.infer<typeof clusterShape>;
export type BucketShape = NonNullable<ClusterShape["defaults"]>;
