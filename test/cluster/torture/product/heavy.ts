/**
 * The heavy caller of an episode. It sends several large requests at once, so that they wait at their coordinator or are
 * refused. Its keys include those of the other workloads, and the model judges each item like any other request.
 */
import { MurmurError } from "../../../../src/client/client.js";
import { DEFAULT_LIMITS } from "../../../../src/core/config/limits.js";
import { below, between, pick, type Random, shuffled } from "../../../../src/util/seeded-random.js";
import { type Bucket, type BucketKind, hasValues, kindOf, spanOf, traitsOf } from "./buckets.js";
import { type Doors, errorOf } from "./doors.js";
import { documentOf, LETTERS, lifeOf, PRESENT, type Shape, slotOf } from "./entries.js";
import { reachOf } from "./levels.js";
import { type Effect, WHOLE_BUCKET } from "./model.js";
import { find, type Place, readMany, walk } from "./requests.js";
import type { Site } from "./site.js";

interface Burst {
  readonly site: Site;
  readonly bucket: Bucket;
  readonly doors: Doors;
  readonly random: Random;
  /** Whether Redis' clients may use the bucket at present. */
  readonly hasRedis: boolean;
}

/** Sends a large request, and resolves when the model has judged all of its parts. */
type Request = (burst: Burst) => Promise<unknown>;

const REQUESTS = { least: 3, most: 8 };
/** The time of the model's checks grows with the product of its slots and its writes, so these two stay small. */
const BATCH_ITEMS = 48;
const SET_ELEMENTS = 120;
const ADDED_ELEMENTS = 40;
/** Large values go to the first keys and cells, which the other workloads use most. */
const LARGE_PLACES = 3;
const VALUE_BYTES = { least: 70_000, most: 300_000 };
/** An index on so many elements writes their entries after the record, through its backlog. */
const FURTHER_TAGS = 4000;
const PAGE_ENTRIES = 1000;
const ROWS = 2;
const SHARED_CELLS = ["a", "b", "c", "d"];

export function bearsHeavyCaller(kind: BucketKind): boolean {
  return hasValues(kind) || kind === "set" || kind === "redis";
}

export async function sendHeavyBurst(burst: Burst): Promise<void> {
  const { site, bucket, doors, random } = burst;
  const ofClient = requestsOfClient(bucket);
  const count = ofClient.length === 0 ? 0 : between(random, REQUESTS.least, REQUESTS.most);
  const requests = Array.from({ length: count }, () => pick(random, ofClient));
  // A connection of Redis' protocol takes one caller at a time.
  if (burst.hasRedis) requests.push(pick(random, requestsOfRedis(bucket)));

  site.note(`${doors.who} sends to ${bucket.name} at once: ${requests.map(({ name }) => name).join(", ")}`);
  await untilAllEnd(requests.map((request) => request(burst)));
}

function requestsOfClient({ settings }: Bucket): Request[] {
  const kind = kindOf(settings);
  if (kind === "set") return [addElements, addElements, listEntries];
  if (!hasValues(kind)) return [];
  return [writeBatch, putLargeValue, putLargeValue, readBatch, settings.hasIndex ? queryIndex : listEntries];
}

function requestsOfRedis({ settings }: Bucket): Request[] {
  return traitsOf(kindOf(settings)).redisShapes?.includes("set") ? [setInPipeline, addMembers] : [setInPipeline];
}

/** A failed request is no fault, but it must not end a burst whose other requests are still under way. */
async function untilAllEnd(requests: readonly Promise<unknown>[]): Promise<void> {
  for (const result of await Promise.allSettled(requests)) {
    if (result.status === "rejected" && !(result.reason instanceof MurmurError)) throw result.reason;
  }
}

async function write({ site, bucket, doors }: Burst, effects: Effect[], sent: Promise<unknown>): Promise<void> {
  const shown = `${bucket.name} ${effects.map(({ scope, value }) => `${scope}${value}`).join(" ")}`;
  const reach = reachOf(undefined, spanOf(bucket), doors.datacenter);
  try {
    await bucket.model.write(effects, () => sent, reach);
  } catch (error) {
    const isRefused = error instanceof MurmurError && !error.mayHaveApplied;
    site.note(`${doors.who} ${isRefused ? "was refused" : "may have written"} ${shown}`);
    throw error;
  }
  site.note(`${doors.who} has written ${shown}`);
  site.tally.count(`heavy writes at ${reach.strength}`);
}

async function read({ site, bucket, doors }: Burst, scope: string | undefined, fetch: Parameters<Site["read"]>[3]) {
  const reach = reachOf(undefined, spanOf(bucket), doors.datacenter);
  await site.read("large read", bucket, scope, fetch, reach);
  site.tally.count(`heavy reads at ${reach.strength}`);
}

function placesIn({ site, bucket }: Burst): Place[] {
  const { name, settings } = bucket;
  const mark = site.markOf(bucket);
  const shape = traitsOf(kindOf(settings)).shape as Shape;
  return Array.from({ length: BATCH_ITEMS }, (_, index) => {
    if (shape !== "row") return { bucket: name, key: LETTERS[shape] + mark + index };
    const cell = Math.floor(index / ROWS);
    return { bucket: name, key: LETTERS.row + mark + (index % ROWS), sort: SHARED_CELLS[cell] ?? `h${cell}` };
  });
}

function writeBatch(burst: Burst): Promise<unknown> {
  const { site, doors } = burst;
  const writes = placesIn(burst).map((place) => ({ ...place, value: documentOf(site.nextId()) }));
  const sent = doors.client("batch", (db) => db.batch({ writes }));
  const outcomeOf = async (index: number) => {
    const outcome = (await sent).writes[index];
    if (!outcome?.ok) throw outcome?.error;
  };
  return untilAllEnd(
    writes.map(({ key, sort, value }, index) =>
      write(burst, [{ scope: slotOf(key, sort), value: value.id }], outcomeOf(index)),
    ),
  );
}

function putLargeValue(burst: Burst): Promise<unknown> {
  const { site, bucket, doors, random } = burst;
  const { key, sort } = placesIn(burst)[below(random, LARGE_PLACES)] as Place;
  const filling = "x".repeat(between(random, VALUE_BYTES.least, VALUE_BYTES.most));
  const value = { ...documentOf(site.nextId()), filling };
  for (let index = 0; index < FURTHER_TAGS; index++) value.tags.push(`${value.id}-${index}`);
  const sent = doors.client("put", (db) => db.bucket(bucket.name).put(key, value, { sort }));
  return write(burst, [{ scope: slotOf(key, sort), value: value.id }], sent);
}

function readBatch(burst: Burst): Promise<unknown> {
  const places = placesIn(burst);
  const sent = readMany(burst.doors, places);
  const itemsAt = async ({ key, sort }: Place) => (await sent).filter((item) => item.key === key && item.sort === sort);
  return untilAllEnd(places.map((place) => read(burst, slotOf(place.key, place.sort), () => itemsAt(place))));
}

function listEntries(burst: Burst): Promise<unknown> {
  return read(burst, WHOLE_BUCKET, () => walk(burst.doors, burst.bucket.name, PAGE_ENTRIES));
}

function queryIndex(burst: Burst): Promise<unknown> {
  const { tag } = documentOf(below(burst.random, 2));
  return read(burst, undefined, () => find(burst.doors, burst.bucket.name, tag));
}

/** The elements have names of the greatest length, so that few of them make a large set. */
function drawElements(random: Random, key: string): { names: string[]; effects: Effect[] } {
  const all = Array.from({ length: SET_ELEMENTS }, (_, index) => `h${index}`);
  const parts = shuffled(random, all).slice(0, ADDED_ELEMENTS);
  return {
    names: parts.map((part) => part.padEnd(DEFAULT_LIMITS.elementBytesMax, ".")),
    effects: parts.map((part) => ({ scope: slotOf(key, part), value: PRESENT, ...lifeOf(key) })),
  };
}

function addElements(burst: Burst): Promise<unknown> {
  const key = `${LETTERS.set}${burst.site.markOf(burst.bucket)}0`;
  const { names, effects } = drawElements(burst.random, key);
  const sent = burst.doors.client("editSet", (db) => db.bucket(burst.bucket.name).editSet(key, { add: names }));
  return write(burst, effects, sent);
}

function addMembers(burst: Burst): Promise<unknown> {
  const key = `${burst.bucket.name}:${LETTERS.set}${burst.site.markOf(burst.bucket)}0`;
  const { names, effects } = drawElements(burst.random, key);
  return write(burst, effects, burst.doors.redis(["SADD", key, ...names]));
}

function setInPipeline(burst: Burst): Promise<unknown> {
  const { site, bucket, doors } = burst;
  const puts = Array.from({ length: BATCH_ITEMS }, (_, index) => ({
    key: `${bucket.name}:${LETTERS.register}${site.markOf(bucket)}${index}`,
    id: site.nextId(),
  }));
  // The door has one error for the whole pipeline, whose other commands may have succeeded.
  const sent = doors.redis(...puts.map(({ key, id }) => ["SET", key, id] as const)).catch((error: unknown) => {
    throw error instanceof MurmurError
      ? errorOf({ code: "redis", detail: error.message, mayHaveApplied: true })
      : error;
  });
  const effects = puts.map(({ key, id }) => ({ scope: slotOf(key), value: id }));
  return write(burst, effects, sent);
}
