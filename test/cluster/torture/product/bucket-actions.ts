/** What an operator does to one bucket while the cluster runs, through the client, HTTP or the command. */
import { happens, pick } from "../../../../src/util/seeded-random.js";
import {
  type Declaration,
  drawDeclaration,
  drawKind,
  entryOf,
  hasValues,
  INDEX,
  indexedFieldOf,
  kindOf,
  newSettings,
  type Settings,
  TTLS,
  traitsOf,
} from "./buckets.js";
import type { Doors } from "./doors.js";
import { WHOLE_BUCKET } from "./model.js";
import type { Operator, Order } from "./operator.js";
import { optionsOf } from "./requests.js";
import { Violation } from "./site.js";

interface Generations {
  readonly generation: number;
  readonly feed: number;
  readonly indexes: readonly { readonly generation: number }[];
  readonly clockMs: number;
}

const INDEX_PATH = "/v1/indexes/{bucket}/{index}";
const DEADLINE_MS = 30_000;

/** Creates a bucket that was dropped. For one that is there, it asks for another type, which must change nothing. */
export async function create(operator: Operator): Promise<void> {
  const { bucket, random } = operator;
  if (bucket.settings.isDropped) return createAs(operator, drawDeclaration(random, bucket));
  const declaration = drawDeclaration(random, bucket, drawKind(random, kindOf(bucket.settings)));
  await operator.workloads.keepKeyIn(bucket, random);
  await operator.change(bucket.settings, async () => {
    const answer = await operator.order(creations(bucket.name, declaration), { endsWith: /conflict/ });
    if (answer !== undefined) throw new Violation(`creation: ${bucket.name} was created again as ${declaration.kind}`);
  });
}

export function createAs(operator: Operator, declaration: Declaration): Promise<void> {
  const ways = creations(operator.bucket.name, declaration);
  return operator.change(newSettings("created", declaration), () => operator.order(ways));
}

function creations(name: string, declaration: Declaration): Order[] {
  const { kind, replication, ttl, hasFeed, hasIndex } = declaration;
  const settings = { ...traitsOf(kind).settings, replication: replication?.toString(), ttl };
  const [indexOverHttp, , indexByCommand] = indexCreations(name) as [Order, Order, Order];
  return [
    (doors) => doors.client("createBucket", (db) => db.createBucket(name, entryOf(name, declaration))),
    async (doors) => {
      const answer = await doors.http("POST /v1/buckets", { query: { name, ...settings, feed: hasFeed || undefined } });
      return hasIndex ? indexOverHttp(doors) : answer;
    },
    async (doors) => {
      const ran = await doors.command("bucket create", [name, ...optionsOf(settings), ...(hasFeed ? ["--feed"] : [])]);
      return hasIndex ? indexByCommand(doors) : ran;
    },
  ];
}

export function drop(operator: Operator): Promise<void> {
  return operator.change(afterDrop(operator.bucket.settings), () => orderDrop(operator));
}

/** The creation follows at once, so it may meet nodes that have not heard of the drop. */
export async function recreate(operator: Operator): Promise<void> {
  if (operator.bucket.settings.declared !== undefined) return drop(operator);
  await orderDrop(operator);
  await createAs(operator, drawDeclaration(operator.random, operator.bucket));
}

export function afterDrop({ declared }: Settings): Settings {
  return declared === undefined ? { isDropped: true } : newSettings("declared", declared);
}

/** The drop lasts from its first attempt to the answered one, so it may take no write that begins after that. */
export function orderDrop(operator: Operator): Promise<void> {
  const { name, model } = operator.bucket;
  const route = "DELETE /v1/buckets/{bucket}";
  const ways: Order[] = [
    (doors) => doors.client("dropBucket", (db) => db.dropBucket(name)),
    (doors) => doors.command("bucket drop", [name, "--yes"]),
    (doors) => doors.http(route, { path: [name] }),
    async (doors) => doors.http(route, { path: [name], query: await dropQuery(doors, name, (all) => all.generation) }),
  ];
  operator.say(`${name} is dropped`);
  return model.write([{ scope: WHOLE_BUCKET }], () => operator.order(ways, { mayComeLate: true }), { isDrop: true });
}

async function dropQuery(doors: Doors, name: string, generationOf: (all: Generations) => number | undefined) {
  const all = await doors.http<Generations>("GET /v1/generations/{bucket}", { path: [name] });
  return { generation: generationOf(all) ?? 0, deadline: all.clockMs + DEADLINE_MS };
}

export async function set(operator: Operator): Promise<void> {
  const { random, bucket } = operator;
  const { name, settings } = bucket;
  const isReset = settings.overrides !== undefined && happens(random, 0.3);
  const kind = kindOf(settings);
  // Counters, sets and maps get a ttl only here, because the earlier release could not read a file that gives them one.
  const takesTtl = hasValues(kind) || (kind !== "redis" && !operator.site.script.isMixed);
  const isTtl = takesTtl && happens(random, 0.8);
  const changes = isTtl ? { ttl: pick(random, [...TTLS, "none"]) } : { hedge: pick(random, ["never", "tied", "p99"]) };
  const ways: Order[] = [
    (doors) => doors.client("alterBucket", (db) => db.alterBucket(name, isReset ? { reset: "all" } : changes)),
    (doors) => doors.http("PUT /v1/settings/{bucket}", { path: [name], query: isReset ? { reset: "all" } : changes }),
    (doors) => doors.command("bucket set", [name, ...(isReset ? ["--reset"] : optionsOf(changes))]),
  ];
  const { overrides, ...others } = settings;
  const next = isReset ? others : { ...others, overrides: { ...overrides, ...changes } };
  await operator.change(next, () => operator.order(ways, { mayComeLate: true }));
}

/** Switches the feed on or off, unless the cluster file has it. */
export async function feed(operator: Operator): Promise<void> {
  const { name, settings } = operator.bucket;
  if (settings.declared?.hasFeed) return;
  const hasFeed = !settings.hasFeed;
  const ways: Order[] = [
    (doors) => doors.client("alterBucket", (db) => db.alterBucket(name, { feed: hasFeed })),
    (doors) => doors.command("bucket set", [name, "--feed", hasFeed ? "on" : "off"]),
    (doors) => doors.http(hasFeed ? "PUT /v1/feeds/{bucket}" : "DELETE /v1/feeds/{bucket}", { path: [name] }),
  ];
  await operator.change({ ...settings, hasFeed }, () => operator.order(ways, { mayComeLate: !hasFeed }));
}

/** Creates or drops the index, unless the cluster file has it. */
export async function index(operator: Operator): Promise<void> {
  const { name, settings } = operator.bucket;
  if (settings.declared?.hasIndex || !hasValues(kindOf(settings))) return;
  if (!settings.hasIndex)
    return operator.change({ ...settings, hasIndex: true }, () => operator.order(indexCreations(name)));
  const ways: Order[] = [
    (doors) => doors.client("dropIndex", (db) => db.dropIndex(name, INDEX)),
    (doors) => doors.command("index drop", [name, INDEX]),
    (doors) => doors.http(`DELETE ${INDEX_PATH}`, { path: [name, INDEX] }),
  ];
  const options = { mayComeLate: true, endsWith: /no-such-index|has no index/ };
  await operator.change({ ...settings, hasIndex: false }, () => operator.order(ways, options));
}

function indexCreations(name: string): Order[] {
  const field = indexedFieldOf(name);
  return [
    (doors) => doors.http(`PUT ${INDEX_PATH}`, { path: [name, INDEX], query: { fields: field } }),
    (doors) => doors.client("createIndex", (db) => db.createIndex(name, INDEX, [field], { wait: false })),
    (doors) => doors.command("index create", [name, INDEX, field, "--no-wait"]),
  ];
}

/**
 * Deletes all keys, or those with a prefix. That fails while a key is written again and again, so the bucket's programs
 * are stopped.
 */
export function clear(operator: Operator): Promise<void> {
  const { random, bucket } = operator;
  const { name, model } = bucket;
  const key = model.keys().length > 0 && happens(random, 0.7) ? pick(random, model.keys()) : undefined;
  const prefix = key?.slice(0, 1) ?? WHOLE_BUCKET;
  const byCommand: Order = (doors) =>
    doors.command("bucket clear", [name, "--yes", ...optionsOf({ prefix: prefix || undefined })]);
  const byClient: Order = (doors) => doors.client("deleteAll", (db) => db.bucket(name).deleteAll({ prefix }));
  const order = () => operator.order(prefix === WHOLE_BUCKET ? [byCommand] : [byCommand, byClient, byClient]);
  // The name of each slot begins with its key, so the prefix is the scope of the delete.
  return operator.workloads.without([name], () => model.write([{ scope: prefix }], order));
}
