/** The ways in which each door writes and reads data. A workload draws what it wants, and then one of its door's ways. */
import assert from "node:assert/strict";
import type {
  BatchResult,
  Bucket,
  SessionBucket,
  WritesSession,
  WritesSessionBucket,
} from "../../../../src/client/client.js";
import { INDEX } from "./buckets.js";
import { type Doors, errorOf, type Problem } from "./doors.js";
import {
  documentOf,
  type Item,
  itemsOfAnswer,
  itemsOfResult,
  LETTERS,
  letterOf,
  type Shape,
  type Told,
} from "./entries.js";
import { type Level, strengthOf } from "./levels.js";
import type { Workload } from "./script.js";
import { type Stamped, withStamps } from "./written.js";

/** The user of a session. The token lives through all that happens to the cluster, as a cookie does. */
export interface Visitor {
  readonly id: number;
  readonly remember: "all" | "writes";
  token?: string;
  /** The cookies by their names, if the visitor keeps these in place of the token. */
  readonly cookies?: Map<string, string> | undefined;
}

export interface Place {
  readonly bucket: string;
  readonly key: string;
  readonly sort?: string | undefined;
  readonly consistency?: Level | undefined;
  readonly visitor?: Visitor | undefined;
}

export interface Put extends Place {
  readonly id: number;
  readonly ttl?: string | undefined;
  readonly ttlMs?: number | undefined;
}

/** The increment of a counter, or the addition or removal of an element or a field. */
export interface Change extends Place {
  readonly shape: Shape;
  readonly part: string;
  /** The increment, or the value of the field. A removal has none. */
  readonly value: number | undefined;
  readonly ttl?: string | undefined;
}

export interface Touch extends Place {
  readonly ttl: string;
}

type Element = Omit<Change, "value">;

export type Way<Wish, Result = unknown> = (doors: Doors, wish: Wish) => Promise<Result>;

export interface Ways {
  readonly put: readonly Way<Put>[];
  /** These two need agreed buckets. */
  readonly putAgreed?: readonly Way<Put>[];
  readonly transact?: readonly Way<readonly Put[]>[];
  readonly change?: readonly Way<Change>[];
  /** A touch of an absent key counts as refused. A door with these ways also passes on the `ttl` of a change. */
  readonly touch?: readonly Way<Touch>[];
  readonly remove: readonly Way<Place>[];
  readonly read: readonly Way<Place, Item[]>[];
  /** A get of a register, a cell or siblings, with the option `written`. */
  readonly readWritten?: Way<Place, Item[]>;
  readonly readElement?: Way<Element, Item[]>;
  /** These two are about all cells of a row. */
  readonly clear?: readonly Way<Place>[];
  readonly range?: readonly Way<Place, Item[]>[];
}

const KEY = "/v1/buckets/{bucket}/keys/{key}";
const ROW = "/v1/buckets/{bucket}/partitions/{key}";
const NEVER_WRITTEN = "never written";

function opOf({ shape, part, value }: Change) {
  if (shape === "counter") return { add: value as number };
  if (value === undefined) return { remove: [part] };
  return shape === "set" ? { add: [part] } : { set: { [part]: value } };
}

function placeOf({ bucket, key, sort }: Place) {
  return { bucket, key, ...(sort !== undefined && { sort }) };
}

function writeOf(put: Put, field: "value" | "json" = "value") {
  return {
    ...placeOf(put),
    ...({ [field]: documentOf(put.id) } as { value: unknown }),
    ...(put.ttl && { ttl: put.ttl }),
  };
}

function levelsOf({ consistency }: Place) {
  return { r: consistency, w: consistency };
}

function changeIn(
  bucket: Pick<Bucket, "add" | "editSet" | "editMap"> | SessionBucket,
  change: Change,
): Promise<unknown> {
  const { key, shape, value, ttl } = change;
  if (shape === "counter") return bucket.add(key, value as number, { ttl });
  const edit: object = opOf(change);
  return shape === "set" ? bucket.editSet(key, edit, { ttl }) : bucket.editMap(key, edit, { ttl });
}

/** `found` says whether a set has the element, or is the value of the field. */
function itemsOfElement({ key, shape, part }: Element, found: unknown): Item[] {
  if (shape === "set") return found ? [{ key, value: [part] }] : [];
  return found === undefined || found === null ? [] : [{ key, value: { [part]: found } }];
}

async function elementIn(bucket: Pick<Bucket, "has" | "field">, element: Element): Promise<Item[]> {
  const { key, shape, part } = element;
  return itemsOfElement(element, await (shape === "set" ? bucket.has(key, part) : bucket.field(key, part)));
}

async function writtenIn(bucket: Pick<Bucket, "get">, { key, sort }: Place): Promise<Item[]> {
  const result = await bucket.get(key, { sort, written: true });
  return withStamps(itemsOfResult(key, sort, result), result);
}

function expectWritten({ writes }: BatchResult): void {
  for (const write of writes) if (!write.ok) throw write.error;
}

function expectMet(isMet: boolean): void {
  if (!isMet) throw errorOf({ status: 412, code: "precondition-failed" });
}

const CLIENT: Ways = {
  readWritten: (doors, place) =>
    doors.client("get", (db) => writtenIn(db.bucket(place.bucket, levelsOf(place)), place)),
  readElement: (doors, element) =>
    doors.client(element.shape === "set" ? "has" : "field", (db) =>
      elementIn(db.bucket(element.bucket, levelsOf(element)), element),
    ),
  put: [
    (doors, { bucket, key, sort, id, ttl, consistency }) =>
      doors.client("put", (db) => db.bucket(bucket).put(key, documentOf(id), { sort, ttl, consistency })),
    (doors, put) =>
      doors.client("batch", (db) => db.batch({ writes: [writeOf(put)] }, levelsOf(put)).then(expectWritten)),
  ],
  putAgreed: [
    (doors, { bucket, key, sort, id, ttl }) =>
      doors.client("update", async (db) => {
        // Without a ttl, the value must get that of its bucket, which an update gives only to a new key.
        const change = (former: unknown) => (ttl === undefined && former !== undefined ? undefined : documentOf(id));
        const written = await db.bucket(bucket).update(key, change, { sort, ttl });
        if (written === undefined) await db.bucket(bucket).put(key, documentOf(id), { sort });
      }),
    (doors, { bucket, key, sort, id, ttl }) =>
      doors.client("create", (db) => db.bucket(bucket).create(key, documentOf(id), { sort, ttl }).then(expectMet)),
    (doors, { bucket, key, sort, id, ttl }) =>
      doors.client("compareAndSet", async (db) => {
        const { version } = await db.bucket(bucket).get(key, { sort });
        expectMet((await db.bucket(bucket).compareAndSet(key, documentOf(id), { version, sort, ttl })).ok);
      }),
  ],
  transact: [
    (doors, puts) => doors.client("transact", (db) => db.transact({ writes: puts.map((put) => writeOf(put)) })),
    (doors, puts) =>
      doors.client("transaction", (db) =>
        db.transaction(async (tx) => {
          for (const { bucket, key, sort } of puts) await tx.get(bucket, key, { sort });
          for (const { bucket, key, sort, id, ttl } of puts) {
            // The put then makes a new key, which gets the ttl of its bucket.
            if (ttl === undefined) tx.delete(bucket, key, { sort });
            tx.put(bucket, key, documentOf(id), { sort, ttl });
          }
        }),
      ),
  ],
  change: [
    (doors, change) => {
      const method = change.shape === "counter" ? "add" : change.shape === "set" ? "editSet" : "editMap";
      return doors.client(method, (db) => changeIn(db.bucket(change.bucket, levelsOf(change)), change));
    },
    (doors, change) => {
      const write = { ...placeOf(change), op: opOf(change), ttl: change.ttl, idempotencyKey: true as const };
      return doors.client("batch", (db) => db.batch({ writes: [write] }, levelsOf(change)).then(expectWritten));
    },
  ],
  touch: [
    (doors, { bucket, key, sort, ttl, consistency }) =>
      doors.client("touch", (db) => db.bucket(bucket).touch(key, { sort, ttl, consistency }).then(expectMet)),
  ],
  remove: [
    (doors, { bucket, key, sort, consistency }) =>
      doors.client("delete", (db) => db.bucket(bucket).delete(key, { sort, consistency })),
  ],
  read: [
    (doors, { bucket, key, sort, consistency }) =>
      doors.client("get", async (db) =>
        itemsOfResult(key, sort, await db.bucket(bucket).get(key, { sort, consistency })),
      ),
    (doors, { bucket, key, sort, consistency }) =>
      doors.client("getMany", async (db) => {
        const [absent, result] = await db
          .bucket(bucket)
          .getMany([NEVER_WRITTEN, sort === undefined ? key : { key, sort }], { consistency });
        assert.ok(absent?.found === false && result !== undefined, "getMany answers each key in its place");
        return itemsOfResult(key, sort, result);
      }),
  ],
  clear: [
    (doors, { bucket, key, consistency }) =>
      doors.client("clearCells", (db) => db.bucket(bucket).clearCells(key, { consistency })),
    (doors, { bucket, key, consistency }) =>
      doors.client("deleteAllCells", (db) => db.bucket(bucket).deleteAllCells(key, { consistency })),
  ],
  range: [
    (doors, { bucket, key, consistency }) =>
      doors.client("eachCell", async (db) => {
        const cells = await all(db.bucket(bucket).eachCell(key, { consistency }));
        return cells.flatMap((cell) => itemsOfResult(key, cell.sort, cell));
      }),
  ],
};

/** Each call gets only the token of the one before, as a request to a web server does. */
function inSession<Result>(
  doors: Doors,
  place: Place,
  call: (bucket: SessionBucket) => Promise<Result>,
): Promise<Result> {
  const visitor = place.visitor as Visitor;
  return doors.client("session", async (db) => {
    const { cookies, remember } = visitor;
    const session = db.session(cookies ? [...cookies.values()] : visitor.token, { remember });
    const result = await call(session.bucket(place.bucket, levelsOf(place)));
    visitor.token = session.token();
    const cookie = cookies && (session as WritesSession).cookie();
    if (cookie) cookies.set(cookie.name, cookie.value);
    return result;
  });
}

const SESSION: Ways = {
  readWritten: (doors, place) => inSession(doors, place, (bucket) => writtenIn(bucket, place)),
  readElement: (doors, element) => inSession(doors, element, (bucket) => elementIn(bucket, element)),
  put: [
    (doors, put) =>
      inSession(doors, put, (bucket) => bucket.put(put.key, documentOf(put.id), { sort: put.sort, ttl: put.ttl })),
  ],
  change: [(doors, change) => inSession(doors, change, (bucket) => changeIn(bucket, change))],
  touch: [
    async (doors, touch) =>
      expectMet(await inSession(doors, touch, (bucket) => bucket.touch(touch.key, { ttl: touch.ttl }))),
  ],
  remove: [(doors, place) => inSession(doors, place, (bucket) => bucket.delete(place.key, { sort: place.sort }))],
  read: [
    async (doors, place) => {
      const { key, sort } = place;
      return itemsOfResult(key, sort, await inSession(doors, place, (bucket) => bucket.get(key, { sort })));
    },
  ],
  range: [
    async (doors, place) => {
      const cells = await inSession(doors, place, (bucket) => all((bucket as WritesSessionBucket).eachCell(place.key)));
      return cells.flatMap((cell) => itemsOfResult(place.key, cell.sort, cell));
    },
  ],
};

/** Resolves to the results of a batch, unless one of them is an error. */
async function batch(
  doors: Doors,
  body: { reads: object[] } | { writes: object[] },
  consistency: Level | undefined,
): Promise<(Told & Problem)[]> {
  const { results } = await doors.http<{ results: (Told & Problem)[] }>("POST /v1/batch", {
    body: { ...body, consistency, values: "json" },
  });
  const failed = results.find(({ status }) => (status as number) >= 400 && !("reads" in body && status === 404));
  if (failed !== undefined) throw errorOf(failed);
  return results;
}

export async function readMany(doors: Doors, places: readonly Place[]): Promise<Item[]> {
  const results = places.length === 0 ? [] : await batch(doors, { reads: places.map(placeOf) }, places[0]?.consistency);
  return places.flatMap(({ key, sort }, at) => {
    const result = results[at] as Told & Problem;
    return result.status === 404 ? [] : itemsOfAnswer(key, sort, result);
  });
}

function itemsOfEnvelope({ key, sort }: Place, envelope: Told & { readonly found?: boolean }): Item[] {
  return envelope.found ? itemsOfAnswer(key, sort, envelope) : [];
}

const HTTP: Ways = {
  put: [
    (doors, { bucket, key, sort, id, ttl, consistency }) =>
      doors.http(`PUT ${KEY}`, { path: [bucket, key], query: { sort, ttl, consistency }, body: documentOf(id) }),
    (doors, put) => batch(doors, { writes: [writeOf(put, "json")] }, put.consistency),
  ],
  transact: [
    (doors, puts) => doors.http("POST /v1/transaction", { body: { writes: puts.map((put) => writeOf(put, "json")) } }),
  ],
  change: [
    (doors, change) =>
      doors.http(`POST ${KEY}`, {
        path: [change.bucket, change.key],
        query: { w: change.consistency, ttl: change.ttl },
        body: opOf(change),
      }),
  ],
  touch: [
    async (doors, { bucket, key, sort, ttl, consistency }) => {
      const parts = { path: [bucket, key], query: { sort, ttl, consistency }, body: { touch: true } };
      expectMet((await doors.http<{ value: boolean }>(`POST ${KEY}`, parts)).value);
    },
  ],
  remove: [
    (doors, { bucket, key, sort, consistency }) =>
      doors.http(`DELETE ${KEY}`, { path: [bucket, key], query: { sort, consistency } }),
  ],
  read: [
    (doors, place) => readMany(doors, [place]),
    async (doors, place) => {
      const { bucket, key, sort } = place;
      const parts = {
        path: [bucket, key],
        query: { sort, r: place.consistency },
        accept: "application/vnd.murmur+json",
      };
      return itemsOfEnvelope(place, await doors.http(`GET ${KEY}`, parts));
    },
  ],
  clear: [
    (doors, { bucket, key, consistency }) =>
      doors.http(`DELETE ${ROW}`, { path: [bucket, key], query: { clear: true, consistency } }),
  ],
};

/** The options of a command, from those of these values that are defined. */
export function optionsOf(values: Readonly<Record<string, string | undefined>>): string[] {
  return Object.entries(values).flatMap(([name, value]) => (value === undefined ? [] : [`--${name}`, value]));
}

function wordsOf({ bucket, key, sort, consistency }: Place, ...values: string[]): string[] {
  return [bucket, key, ...values, ...optionsOf({ sort, consistency })];
}

const COMMAND: Ways = {
  async readWritten(doors, place) {
    const envelope: Told & Stamped = JSON.parse((await doors.command("get", wordsOf(place, "--written"))).stdout);
    return withStamps(itemsOfEnvelope(place, envelope), envelope);
  },
  put: [
    (doors, put) =>
      doors.command("put", wordsOf(put, JSON.stringify(documentOf(put.id)), ...optionsOf({ ttl: put.ttl }))),
  ],
  transact: [
    (doors, puts) => doors.command("transact", ["-"], JSON.stringify({ writes: puts.map((put) => writeOf(put)) })),
  ],
  change: [
    (doors, change) => {
      const { shape, part, value } = change;
      const ttl = optionsOf({ ttl: change.ttl });
      if (shape === "counter") return doors.command("add", wordsOf(change, `${value}`, ...ttl));
      if (value === undefined)
        return doors.command(shape === "set" ? "set remove" : "map remove", wordsOf(change, part, ...ttl));
      if (shape === "set") return doors.command("set add", wordsOf(change, part, ...ttl));
      return doors.command("map set", wordsOf(change, `${part}=${value}`, ...ttl));
    },
  ],
  touch: [
    async (doors, touch) =>
      expectMet(JSON.parse((await doors.command("touch", wordsOf(touch, "--ttl", touch.ttl))).stdout).found),
  ],
  remove: [(doors, place) => doors.command("delete", wordsOf(place))],
  read: [
    async (doors, place) => itemsOfEnvelope(place, JSON.parse((await doors.command("get", wordsOf(place))).stdout)),
  ],
  clear: [(doors, place) => doors.command("clear", wordsOf({ ...place, sort: undefined }))],
};

/** SET cannot say that a value never expires, so the workload draws no such wish for this door. */
function redisSet({ key, id, ttlMs }: Put) {
  return ["SET", key, id, ...(ttlMs === undefined ? [] : ["PX", ttlMs])] as const;
}

/** A level stays with its connection, so each way begins with this command. */
function redisLevel(level: Level | "default" = "default") {
  return ["MURMUR.LEVEL", `r=${level}`, `w=${level}`] as const;
}

const REDIS: Ways = {
  async readElement(doors, element) {
    const { key, shape, part, consistency } = element;
    const found = await doors.redis(redisLevel(consistency), [shape === "set" ? "SISMEMBER" : "HGET", key, part]);
    return itemsOfElement(element, found);
  },
  put: [
    (doors, put) => doors.redis(redisLevel(put.consistency), redisSet(put)),
    (doors, put) => doors.redis(redisLevel(put.consistency), ["MULTI"], redisSet(put), ["EXEC"]),
  ],
  putAgreed: [
    async (doors, put) =>
      expectMet((await doors.redis(redisLevel(put.consistency), [...redisSet(put), "NX"])) !== null),
  ],
  transact: [
    (doors, puts) => {
      const calls = puts.map(
        (put, at) => `redis.call('SET', KEYS[${at + 1}], '${redisSet(put).slice(2).join("', '")}')`,
      );
      return doors.redis(redisLevel(), ["EVAL", calls.join(" "), puts.length, ...puts.map(({ key }) => key)]);
    },
  ],
  change: [
    (doors, { key, shape, part, value, consistency }) => {
      if (shape === "counter") return doors.redis(redisLevel(consistency), ["INCRBY", key, value as number]);
      if (value === undefined)
        return doors.redis(redisLevel(consistency), [shape === "set" ? "SREM" : "HDEL", key, part]);
      return doors.redis(redisLevel(consistency), shape === "set" ? ["SADD", key, part] : ["HSET", key, part, value]);
    },
  ],
  remove: [(doors, { key, consistency }) => doors.redis(redisLevel(consistency), ["DEL", key])],
  read: [
    async (doors, { key, consistency }) => {
      if (letterOf(key) === LETTERS.set)
        return [{ key, value: await doors.redis(redisLevel(consistency), ["SMEMBERS", key]) }];
      if (letterOf(key) === LETTERS.map) {
        const words = (await doors.redis(redisLevel(consistency), ["HGETALL", key])) as string[];
        const fields = words.flatMap((word, at) => (at % 2 === 0 ? [[word, words[at + 1]]] : []));
        return [{ key, value: Object.fromEntries(fields) }];
      }
      const value = await doors.redis(redisLevel(consistency), ["GET", key]);
      return value === null ? [] : [{ key, value }];
    },
  ],
};

type TableItem = { readonly k: { readonly S: string } };

function keyOf({ key }: Place): TableItem {
  return { k: { S: key } };
}

function tableItemOf(put: Put) {
  return { ...keyOf(put), id: { N: `${put.id}` }, tag: { S: documentOf(put.id).tag } };
}

function itemsOfTable(items: readonly (TableItem | undefined)[]): Item[] {
  return items.flatMap((value) => (value === undefined ? [] : { key: value.k.S, value }));
}

export async function getItem(doors: Doors, place: Place): Promise<Item[]> {
  const input = { TableName: place.bucket, Key: keyOf(place), ConsistentRead: strengthOf(place.consistency) !== "ONE" };
  return itemsOfTable([(await doors.dynamodb<{ Item?: TableItem }>("GetItem", input)).Item]);
}

const DYNAMODB: Ways = {
  put: [
    (doors, put) => doors.dynamodb("PutItem", { TableName: put.bucket, Item: tableItemOf(put) }),
    (doors, put) => {
      const { k, id, tag } = tableItemOf(put);
      const update = {
        UpdateExpression: "SET id = :id, tag = :tag",
        ExpressionAttributeValues: { ":id": id, ":tag": tag },
      };
      return doors.dynamodb("UpdateItem", { TableName: put.bucket, Key: { k }, ...update });
    },
    (doors, put) =>
      doors.dynamodb("BatchWriteItem", {
        RequestItems: { [put.bucket]: [{ PutRequest: { Item: tableItemOf(put) } }] },
      }),
  ],
  transact: [
    (doors, puts) => {
      const TransactItems = puts.map((put) => ({ Put: { TableName: put.bucket, Item: tableItemOf(put) } }));
      return doors.dynamodb("TransactWriteItems", { TransactItems });
    },
  ],
  remove: [(doors, place) => doors.dynamodb("DeleteItem", { TableName: place.bucket, Key: keyOf(place) })],
  read: [getItem],
};

export const WAYS = {
  client: CLIENT,
  session: SESSION,
  http: HTTP,
  redis: REDIS,
  dynamodb: DYNAMODB,
  command: COMMAND,
} as const satisfies {
  readonly [Name in Workload]?: Ways;
};
export type DataWorkload = keyof typeof WAYS;

export const readRow = CLIENT.range?.[0] as Way<Place, Item[]>;

/** All that the index of a bucket has with this tag. */
export function find(doors: Doors, bucket: string, tag: string, consistency?: Level): Promise<Item[]> {
  return doors.client("index", async (db) => {
    const items = await all(
      db
        .bucket(bucket)
        .index(INDEX)
        .each({ equal: [tag], consistency }),
    );
    return items.flatMap((item) => itemsOfResult(item.key, item.sort, item));
  });
}

/** All values of a bucket, in pages of `limit` entries. */
export function walk(doors: Doors, bucket: string, limit: number, consistency?: Level): Promise<Item[]> {
  return doors.client("entries", async (db) => {
    const entries = await all(db.bucket(bucket).entries({ limit, consistency }));
    return entries.flatMap((entry) => itemsOfResult(entry.key, entry.sort, entry));
  });
}

/** All items of a table, or those that its index has with this tag. */
export async function scanOrQuery(doors: Doors, TableName: string, tag?: string): Promise<Item[]> {
  const query = {
    IndexName: INDEX,
    KeyConditionExpression: "tag = :tag",
    ExpressionAttributeValues: { ":tag": { S: tag } },
  };
  const items: TableItem[] = [];
  let ExclusiveStartKey: object | undefined;
  do {
    const input = { TableName, ExclusiveStartKey, ...(tag === undefined ? { ConsistentRead: true } : query) };
    type Page = { Items: TableItem[]; LastEvaluatedKey?: object };
    const page = await doors.dynamodb<Page>(tag === undefined ? "Scan" : "Query", input);
    items.push(...page.Items);
    ExclusiveStartKey = page.LastEvaluatedKey;
  } while (ExclusiveStartKey !== undefined);
  return itemsOfTable(items);
}

export async function all<Each>(iterable: AsyncIterable<Each>): Promise<Each[]> {
  const items: Each[] = [];
  for await (const item of iterable) items.push(item);
  return items;
}
