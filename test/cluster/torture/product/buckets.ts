/** What an operator may expect of the settings of a bucket, from what the cluster file and the commands have said. */
import { happens, pick, type Random, type SeededRandom } from "../../../../src/util/seeded-random.js";
import { parseDurationMs } from "../../../../src/util/text.js";
import type { Shape } from "./entries.js";
import type { Span } from "./levels.js";
import { type Model, NEVER } from "./model.js";
import { AT_HOME, countsOf, drawReplication, FEWER_AT_HOME, type Regions, spreadOf } from "./regions.js";

interface Traits {
  readonly settings: { readonly type: string; readonly writes?: "agreed" };
  /** What its keys hold when they are written over HTTP, and by Redis' clients. */
  readonly shape?: Shape;
  readonly redisShapes?: readonly Shape[];
}

const COLLECTIONS = ["register", "register", "counter", "set", "map"] as const;
const KINDS = {
  register: { settings: { type: "register" }, shape: "register", redisShapes: ["register"] },
  agreed: { settings: { type: "register", writes: "agreed" }, shape: "register", redisShapes: COLLECTIONS },
  row: { settings: { type: "row" }, shape: "row" },
  "agreed row": { settings: { type: "row", writes: "agreed" }, shape: "row" },
  siblings: { settings: { type: "siblings" }, shape: "register" },
  counter: { settings: { type: "counter" }, shape: "counter" },
  set: { settings: { type: "set" }, shape: "set" },
  map: { settings: { type: "map" }, shape: "map" },
  redis: { settings: { type: "redis" }, redisShapes: COLLECTIONS },
} as const satisfies Record<string, Traits>;
export type BucketKind = keyof typeof KINDS;

/** The table of DynamoDB's API. Steps name it as they name a bucket. */
export const TABLE = "Orders";
/** The bucket of the accounts in an episode with an archive. No step touches it. */
export const BANK = "bank";
export const INDEX = "byTag";
/** They differ by more than any clock is off, so an expiry tells which of them a value has got. */
export const TTLS = ["1h", "5h", "30h"];
/** The replication of the cluster, and that of some buckets. */
export const REPLICAS = 3;
const FEWER_REPLICAS = 2;

/** An entry of the cluster file, or the settings of a creation. */
export interface Declaration {
  readonly kind: BucketKind;
  /** A string has a number for each datacenter, in the words of the CLI. */
  readonly replication?: number | string | undefined;
  readonly ttl?: string | undefined;
  readonly hasFeed: boolean;
  readonly hasIndex: boolean;
}

/** The settings by their origin. A bucket that is neither declared, nor created, nor dropped has the defaults. */
export interface Settings {
  readonly declared?: Declaration | undefined;
  readonly created?: Declaration | undefined;
  readonly isDropped?: boolean;
  readonly overrides?: { readonly ttl?: string; readonly hedge?: string };
  readonly hasFeed?: boolean;
  readonly hasIndex?: boolean;
  /** Only a table has these two. */
  readonly hasTimeToLive?: boolean;
  readonly hasTag?: boolean;
}

export interface Bucket {
  readonly name: string;
  /** The datacenters of the episode, if it has several. */
  readonly regions?: Regions | undefined;
  readonly model: Model;
  settings: Settings;
}

export function kindOf({ declared, created }: Settings): BucketKind {
  return (declared ?? created)?.kind ?? "register";
}

export function replicationOf({ declared, created }: Settings): Declaration["replication"] {
  return (declared ?? created)?.replication;
}

export function fewerReplicasIn(regions: Regions | undefined): number | string {
  return regions === undefined ? FEWER_REPLICAS : FEWER_AT_HOME;
}

export function isRegional({ name, regions }: Bucket): boolean {
  return regions?.regional.includes(name) === true;
}

export function isAgreed({ name, settings }: Bucket): boolean {
  return name === TABLE || traitsOf(kindOf(settings)).settings.writes !== undefined;
}

/** Undefined for a bucket whose replicas are all in one datacenter. */
export function spanOf(bucket: Bucket): Span | undefined {
  if (bucket.regions === undefined || isRegional(bucket)) return undefined;
  const replication = replicationOf(bucket.settings);
  const replicas = typeof replication === "string" ? countsOf(replication) : bucket.regions.nodes;
  return { replicas, isAgreed: isAgreed(bucket) };
}

/** Whether the bucket's own level waits for only one of its datacenters. */
export function writesLocally(bucket: Bucket): boolean {
  return spanOf(bucket)?.isAgreed === false;
}

export function traitsOf(kind: BucketKind): Traits {
  return KINDS[kind];
}

/** Whether a bucket of this kind can have a ttl and an index. */
export function hasValues(kind: BucketKind): boolean {
  const { shape } = traitsOf(kind);
  return shape === "register" || shape === "row";
}

/** Two replicas of an agreed bucket have no majority after the loss of one disk. */
export function bearsFewerReplicas(kind: BucketKind): boolean {
  return traitsOf(kind).settings.writes === undefined;
}

export function ttlOf({ overrides, declared, created }: Settings): string {
  return overrides?.ttl ?? (declared ?? created)?.ttl ?? "none";
}

export function msOf(ttl: string): number {
  return ttl === "none" ? NEVER : (parseDurationMs(ttl) as number);
}

/** The settings of a bucket that has just been declared or created, or has been dropped while it is declared. */
export function newSettings(origin: "declared" | "created", declaration: Declaration): Settings {
  return { [origin]: declaration, hasFeed: declaration.hasFeed, hasIndex: declaration.hasIndex };
}

export function drawKind(random: Random, but?: BucketKind): BucketKind {
  const kinds = Object.keys(KINDS) as BucketKind[];
  return pick(
    random,
    kinds.filter((kind) => kind !== but),
  );
}

export function drawDeclaration(
  random: SeededRandom,
  { name, regions }: Pick<Bucket, "name" | "regions">,
  kind = drawKind(random),
): Declaration {
  const ttl = hasValues(kind) && happens(random, 0.4) ? pick(random, TTLS) : undefined;
  const fewer = bearsFewerReplicas(kind) && happens(random, 0.3) ? FEWER_REPLICAS : undefined;
  const replication =
    regions === undefined ? fewer : drawReplication(random.fork(name), regions, name, fewer !== undefined);
  return { kind, replication, ttl, hasFeed: happens(random, 0.5), hasIndex: hasValues(kind) && happens(random, 0.5) };
}

/** These buckets have their indexes on an array. */
const ON_ARRAYS = ["notes", "ledger", "items"];

export function indexedFieldOf(name: string): string {
  return ON_ARRAYS.includes(name) ? "tags[]" : "tag";
}

/** A declaration in the words of the cluster file, which the client's `createBucket` takes too. */
export function entryOf(name: string, { kind, replication, ttl, hasFeed, hasIndex }: Declaration) {
  const features = {
    ...(hasFeed && { feed: true }),
    ...(hasIndex && { indexes: { [INDEX]: [indexedFieldOf(name)] } }),
  };
  return {
    ...traitsOf(kind).settings,
    ...(replication && { replication: settingOf(replication) }),
    ...(ttl !== undefined && { ttl }),
    ...features,
  };
}

function settingOf(replication: number | string) {
  return typeof replication === "string" ? countsOf(replication) : replication;
}

/** The part of the cluster file that is about buckets. A rule of Redis must not name a declared bucket of another type. */
export function fileSettingsOf(buckets: readonly Bucket[], regions: Regions | undefined, isMixed: boolean): object {
  const entries = buckets.flatMap(({ name, settings: { declared } }) =>
    declared ? [[name, entryOf(name, declared)]] : [],
  );
  const fitting = buckets.filter(({ settings: { declared } }) => !declared || traitsOf(declared.kind).redisShapes);
  const rules = fitting.map(({ name }) => ({ keys: `${name}:*`, bucket: name }));
  // Beside the last release, a new bucket can only have a replication that the cluster uses already.
  const unused = {
    unused: { replication: settingOf(fewerReplicasIn(regions)) },
    ...(regions &&
      isMixed && { home: { replication: countsOf(AT_HOME) }, spread: { replication: countsOf(spreadOf(regions)) } }),
  };
  return {
    buckets: { ...unused, [BANK]: { writes: "agreed" }, ...Object.fromEntries(entries) },
    redis: { rules },
  };
}
