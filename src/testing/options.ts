/**
 * The options of `startCluster`, and their checks.
 *
 * Options that are also keys of a cluster file are written into one and checked when it is loaded, so both have the
 * same rules and error messages. `checkOptions` checks the others.
 */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { inspect } from "node:util";
import { loadClusterFile } from "../cluster-file/cluster-file.js";
import type {
  BucketSettings,
  DynamoDbSettings,
  HedgeSettings,
  LevelSettings,
  RedisSettings,
} from "../core/config/bucket-settings.js";
import {
  type ClusterConfig,
  type Durability,
  type NodeConfig,
  REDIS_BUCKET,
  type Replication,
} from "../core/config/cluster.js";
import type { Limits } from "../core/config/limits.js";
import { type Distances, distanceMsBetween } from "../util/distances.js";
import { foreignSetting } from "../util/foreign-settings.js";
import { isObject } from "../util/json-value.js";
import { nearestName, TIMER_MS_MAX } from "../util/text.js";
import type { TokenRoles } from "./tokens.js";

export interface ClusterOptions extends ClusterSettings {
  /**
   * The path or file URL of a cluster file, such as `cluster.yaml`. The cluster gets its `buckets`, `defaults`,
   * `consistency`, `hedge`, `redis` and `dynamodb`, and its replication as far as there are nodes. Other options take
   * precedence.
   */
  readonly config?: string | { readonly href: string } | undefined;
  /** The number of nodes, named n1, n2, …; or a list such as `[{ id: 'a', datacenter: 'dc1' }]`. Default: 3. */
  readonly nodes?: number | readonly TestNodeOptions[] | undefined;
  /** Access tokens with their roles, such as `{ shop: ['read', 'write:carts'] }`. Default: none are needed. */
  readonly tokens?: TokenRoles | undefined;
  /** Called with each line of the nodes' logs. Default: only errors show the last lines. */
  readonly log?: ((line: string) => void) | undefined;
  /**
   * The additional delay of a message to another datacenter, one way, in milliseconds. It is one number, or one for each
   * pair, such as `{ us: { eu: 35, ap: 70 }, eu: { ap: 110 } }`. Default: 0.
   */
  readonly distanceMs?: Distances | undefined;
  /** The time for each command, such as `start` or `heal`, in milliseconds. Default: 30,000. */
  readonly deadlineMs?: number | undefined;
}

/** A sentence that says what is expected, and the check. */
type Rule = readonly [expected: string, isMet: (value: unknown) => boolean];

const DELAY: Rule = [`milliseconds from 0 to ${TIMER_MS_MAX}`, (value) => isNumber(value, 0, TIMER_MS_MAX)];
const PERCENT: Rule = ["0 to 100", (value) => isNumber(value, 0, 100)];
const NODE: Rule = ["a node such as { id: 'a', rack: 'r1' }", isObject];
/** The rule for options that are checked as part of the cluster file. */
const ANYTHING: Rule = ["anything", () => true];

const NODES_MAX = 256;

const OPTIONS: Readonly<Record<keyof ClusterOptions, Rule>> = {
  nodes: [
    "1 or more, or a list such as [{ id: 'a' }, { id: 'b' }]",
    (value) => Array.isArray(value) || (Number.isInteger(value) && (value as number) >= 1),
  ],
  config: [
    "the path of a cluster file, such as 'cluster.yaml'",
    (value) => (typeof value === "string" ? value !== "" : /^file:/.test((value as URL | null)?.href ?? "")),
  ],
  tokens: ["roles by name, such as { shop: ['read', 'write:carts'] }", isObject],
  log: ["a function that takes a line", (value) => typeof value === "function"],
  distanceMs: [
    `${DELAY[0]}, or those of each pair of datacenters, such as { us: { eu: 35 } }`,
    (value) => isObject(value) || DELAY[1](value),
  ],
  deadlineMs: [
    `milliseconds, more than 0 and at most ${TIMER_MS_MAX}`,
    (value) => isNumber(value, 0, TIMER_MS_MAX) && value !== 0,
  ],
  limits: ["limits by name, such as { valueBytesMax: 1000 }", isObject],
  replication: ANYTHING,
  partitions: ANYTHING,
  consistency: ANYTHING,
  hedge: ANYTHING,
  buckets: ANYTHING,
  defaults: ANYTHING,
  durability: ANYTHING,
  redis: ANYTHING,
  dynamodb: ANYTHING,
  archive: ANYTHING,
};

/** Throws a TypeError that names the option and what was expected. */
export function checkOptions(options: ClusterOptions): void {
  expect("options", options, ["options such as { nodes: 3 }", isObject]);
  for (const [name, value] of Object.entries(options)) {
    const rule = Object.hasOwn(OPTIONS, name) ? OPTIONS[name as keyof ClusterOptions] : undefined;
    if (rule === undefined) throw new TypeError(unknown(name));
    if (value !== undefined) expect(name, value, rule);
  }
  if (options.config !== undefined) expect("buckets", options.buckets ?? {}, ["buckets by name", isObject]);
  for (const [from, delays] of Object.entries(options.distanceMs ?? 0)) {
    expect(`distanceMs.${from}`, delays, ["milliseconds by datacenter, such as { eu: 35 }", isObject]);
    for (const [to, delayMs] of Object.entries(delays as object)) expect(`distanceMs.${from}.${to}`, delayMs, DELAY);
  }
  const count = typeof options.nodes === "object" ? options.nodes.length : (options.nodes ?? 0);
  expect("nodes", count, [`at most ${NODES_MAX}, because each is a process`, () => count <= NODES_MAX]);
  if (typeof options.nodes !== "object") return;
  for (const [index, node] of options.nodes.entries()) expect(`nodes[${index}]`, node, NODE);
}

/** A pair without a distance is refused, because a misspelt name would make a far datacenter a near one. */
export function checkDistances(distances: Distances, nodes: readonly NodeConfig[]): void {
  const datacenters = new Set(nodes.map(({ datacenter }) => datacenter));
  for (const from of datacenters) {
    const to = datacenters.values().find((other) => distanceMsBetween(distances, from, other) === undefined);
    if (to === undefined) continue;
    throw new TypeError(`distanceMs: expected a delay for each pair of datacenters, found none for ${from} and ${to}`);
  }
}

/** Checks the argument of `add`. Its fields are checked as part of the cluster file. */
export function checkNode(node: Partial<TestNodeOptions>): void {
  expect("node", node, NODE);
}

/** Checks the argument of `slow`. Throws a TypeError as `checkOptions` does. */
export function checkSlowness(slowness: { readonly percent: number; readonly delayMs: number }): void {
  expect("slowness", slowness, ["how slow, such as { percent: 2, delayMs: 100 }", isObject]);
  expect("percent", slowness.percent, PERCENT);
  expect("delayMs", slowness.delayMs, DELAY);
}

function expect(name: string, value: unknown, [expected, isMet]: Rule): void {
  if (!isMet(value)) throw new TypeError(`${name}: expected ${expected}, found ${found(value)}`);
}

function unknown(name: string): string {
  const names = Object.keys(OPTIONS);
  const ours = foreignSetting(name)?.ours;
  const meant = ours === "read" || ours === "write" ? "consistency" : ours;
  const nearest = names.find((each) => each === meant) ?? nearestName(name, names);
  const remedy = nearest === undefined ? `one of ${names.join(", ")}` : "a known option";
  const hint = nearest === undefined ? "remove it" : `did you mean ${nearest}?`;
  return `${name}: expected ${remedy}, found "${name}"; ${hint}`;
}

/** The value on one line, shortened if it is large. */
function found(value: unknown): string {
  return inspect(value, { depth: 0, breakLength: Number.POSITIVE_INFINITY, maxArrayLength: 3, maxStringLength: 40 });
}

function isNumber(value: unknown, least: number, most: number): boolean {
  return typeof value === "number" && value >= least && value <= most;
}

/** One node of a cluster with several racks or datacenters. */
export interface TestNodeOptions {
  readonly id: string;
  readonly rack?: string | undefined;
  readonly datacenter?: string | undefined;
}

/** Options with the names and rules of `cluster.yaml`. */
export interface ClusterSettings {
  /** The number of replicas, or the number for each datacenter, such as `{ dc1: 3, dc2: 2 }`. */
  readonly replication?: Replication | undefined;
  /** The number of partitions of the ring, a power of two. Default: 64. */
  readonly partitions?: number | undefined;
  /** The default consistency levels, such as `{ read: 'ONE', write: 'QUORUM' }`. */
  readonly consistency?: LevelSettings | undefined;
  /** When a slow read goes to one more replica. */
  readonly hedge?: HedgeSettings | undefined;
  /** The options of buckets by name, such as `{ visits: { type: 'counter' } }`. */
  readonly buckets?: Readonly<Record<string, BucketSettings>> | undefined;
  /** The options of all other buckets. */
  readonly defaults?: BucketSettings | undefined;
  /**
   * Prepares the cluster for Redis clients. With `'exact'` it behaves as one Redis server. `true`, or settings such as
   * `{ multi: 'ordered' }`, add the bucket `redis`, whose keys are merged.
   */
  readonly redis?: boolean | "exact" | RedisSettings | undefined;
  /** With `{ standIn: true }`, DynamoDB's clients can create tables that are declared for production. */
  readonly dynamodb?: DynamoDbSettings | undefined;
  /** The archive for restores to a point in time, such as `{ folder: "./archive" }`. Default: none. */
  readonly archive?:
    | { readonly folder: string | Readonly<Record<string, string>>; readonly keep?: string; readonly backups?: boolean }
    | undefined;
  /** When a write counts as durable. Default: `os`, which is faster; killing a node loses nothing with either value. */
  readonly durability?: Durability | undefined;
  /**
   * Limits of the nodes, such as `{ valueBytesMax: 1000 }`. Default: up to nine nodes notice failures faster than in production.
   */
  readonly limits?: { readonly [Name in keyof Limits]?: number | undefined } | undefined;
}

/** Failures are noticed faster than in production, where a false alarm costs more than waiting a second. */
export const TEST_LIMITS: Partial<Limits> = {
  pingIntervalMs: 100,
  peerSilenceMsMax: 1000,
  dialRetryMsMax: 200,
  syncIntervalMs: 500,
  settleMs: 500,
};
/** A larger cluster keeps the intervals of production, or its pings alone would fill the one machine that it runs on. */
const QUICK_NODES_MAX = 9;
const TEST_PARTITIONS = 64;

/** The nodes as a list. */
export function nodeOptions(nodes: number | readonly TestNodeOptions[]): readonly TestNodeOptions[] {
  if (typeof nodes !== "number") return nodes;
  return Array.from({ length: nodes }, (_, index) => ({ id: `n${index + 1}` }));
}

/** Writes the cluster file into `folder` and loads it. `ports`: two for each node, for clients and for other nodes. */
export function writeClusterFile(
  folder: string,
  nodes: readonly TestNodeOptions[],
  ports: readonly number[],
  settings: ClusterSettings,
  tokensFile?: string,
): { readonly file: string; readonly config: ClusterConfig } {
  const file = join(folder, "cluster.yaml");
  const cluster = {
    cluster: "test",
    partitions: TEST_PARTITIONS,
    durability: "os",
    data: join(folder, "data"),
    ...defined(withRedis(settings)),
    ...(tokensFile === undefined ? {} : { security: { tokensFile } }),
    limits: { ...(nodes.length > QUICK_NODES_MAX ? {} : TEST_LIMITS), ...defined(settings.limits ?? {}) },
    nodes: nodes.map((node, index) => {
      const http = ports[2 * index];
      const peer = ports[2 * index + 1];
      return { ...node, host: "127.0.0.1", http, peer };
    }),
  };
  // JSON is valid YAML. It would leave out functions, so they are written as text, and loading the file reports them.
  const written = (_: string, value: unknown) => (typeof value === "function" ? String(value) : value);
  writeFileSync(file, `${JSON.stringify(cluster, written, 2)}\n`);
  const config = loadClusterFile(file);
  if (!Array.isArray(config)) return { file, config };
  const mistakes = config.map(({ key, sentence }) => `${key}: ${sentence}`);
  throw new TypeError(`the options of startCluster are not valid:\n${mistakes.join("\n")}`);
}

function withRedis({ redis, ...others }: ClusterSettings): object {
  if (redis === undefined || redis === false) return others;
  if (redis === "exact") return { ...others, redis: { keys: "exact" } };
  const buckets = { [REDIS_BUCKET]: { type: "redis" }, ...others.buckets };
  return { ...others, buckets, redis: redis === true ? undefined : redis };
}

/** The settings without those that are undefined, which would replace the defaults for tests. */
function defined(settings: object): object {
  return Object.fromEntries(Object.entries(settings).filter(([, value]) => value !== undefined));
}
