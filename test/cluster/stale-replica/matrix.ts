/** The types and calls that stale-replica.long.ts combines. A new type or call is one more row here. */
import { join } from "node:path";
import type { Redis } from "ioredis";
import type { Bucket, MurmurClient } from "../../../src/client/client.js";
import type { BucketSettings } from "../../../src/core/config/bucket-settings.js";

/** A key, and the clients of one node. `options` has the sort key of a cell. */
export interface Place {
  readonly db: MurmurClient;
  readonly redis: Redis;
  readonly bucket: Bucket;
  readonly key: string;
  readonly options: { readonly sort?: string; readonly context?: string | undefined; readonly idempotencyKey?: true };
}

export type Call = (place: Place) => Promise<unknown>;
type Calls = Readonly<Record<string, Call>>;

export interface Row {
  readonly settings: BucketSettings;
  /** The node that must be the key's first replica, where that one makes all changes. */
  readonly firstReplica?: string;
  /** The write that all replicas have. */
  readonly shared: Call;
  /** The writes that one replica misses. */
  readonly missed: Calls;
  /** The calls whose effect and result must be those of a single node. */
  readonly current: Calls;
  /** Reads the effect. */
  readonly read: Call;
}

/** The cluster's `siblingsMax`, which the row `full-siblings` reaches. */
export const SIBLINGS_MAX = 2;

const get: Call = ({ bucket, key, options }) => bucket.get(key, options);
const remove: Call = ({ bucket, key, options }) => bucket.delete(key, options);

function put(text: string): Call {
  return ({ bucket, key, options }) => bucket.put(key, { key, text }, options);
}

function add(by: number): Call {
  return ({ bucket, key, options }) => bucket.add(key, by, options);
}

function editSet(edit: Parameters<Bucket["editSet"]>[1]): Call {
  return ({ bucket, key, options }) => bucket.editSet(key, edit, options);
}

function editMap(edit: Parameters<Bucket["editMap"]>[1]): Call {
  return ({ bucket, key, options }) => bucket.editMap(key, edit, options);
}

function editAllKinds(text: string, by: number): Call {
  const plain = { set: { text }, counters: { count: by } };
  return editMap({ ...plain, sets: { tags: { add: [text] } }, maps: { inner: plain } });
}

/** Sends a command of Redis, with the key as its first argument. */
function command(line: string): Call {
  const [name = "", ...words] = line.split(" ");
  return ({ redis, key }) => redis.call(name, key, ...words);
}

function commands(...lines: string[]): Calls {
  return Object.fromEntries(lines.map((line) => [line, command(line)]));
}

function idempotent(call: Call): Call {
  return (place) => call({ ...place, options: { ...place.options, idempotencyKey: true } });
}

function withContext(call: Call): Call {
  return async (place) => {
    const { context } = await place.bucket.get(place.key, place.options);
    return call({ ...place, options: { ...place.options, context } });
  };
}

const OF_ALL_TYPES: Calls = {
  get,
  "batch read": ({ db, bucket, key, options }) => db.batch({ reads: [{ bucket: bucket.name, key, ...options }] }),
  keys: ({ bucket, key }) => bucket.keys({ prefix: key }),
  delete: remove,
  "idempotent delete": idempotent(remove),
  "delete with a context": withContext(remove),
  "batch delete": ({ db, bucket, key, options }) =>
    db.batch({ writes: [{ bucket: bucket.name, key, ...options, delete: true }] }),
  "delete in a new session": ({ db, bucket, key, options }) =>
    db.session(undefined, { remember: "writes" }).bucket(bucket.name).delete(key, options),
};

function ofValues(settings: BucketSettings): Row {
  return {
    settings: { ...settings, indexes: { byKey: ["key"] } },
    shared: put("shared"),
    missed: { replace: withContext(put("missed")), delete: remove },
    current: {
      ...OF_ALL_TYPES,
      find: ({ bucket, key }) => bucket.index("byKey").find({ equal: [key] }),
      put: put("last"),
      "idempotent put": idempotent(put("last")),
      "put with a context": withContext(put("last")),
    },
    read: get,
  };
}

const REGISTER = ofValues({ type: "register" });
const SIBLINGS = ofValues({ type: "siblings" });

const COUNTER: Row = {
  settings: { type: "counter" },
  shared: add(100),
  missed: { add: add(10), "idempotent add": idempotent(add(10)), delete: remove },
  current: { ...OF_ALL_TYPES, add: add(1), "idempotent add": idempotent(add(1)) },
  read: get,
};

const SET: Row = {
  settings: { type: "set" },
  shared: editSet({ add: ["shared", "other"] }),
  missed: { add: editSet({ add: ["shared", "missed"] }), remove: editSet({ remove: ["shared"] }), delete: remove },
  current: {
    ...OF_ALL_TYPES,
    has: ({ bucket, key, options }) => bucket.has(key, ["shared", "missed"], options),
    add: editSet({ add: ["shared"] }),
    "idempotent add": idempotent(editSet({ add: ["shared"] })),
    "remove with a context": withContext(editSet({ remove: ["shared"] })),
    remove: editSet({ remove: ["shared", "missed"] }),
  },
  read: get,
};

const removeFields = editMap({ remove: ["text", "count", "tags", "inner"] });

const MAP: Row = {
  settings: { type: "map" },
  shared: editAllKinds("shared", 100),
  missed: { edit: editAllKinds("missed", 10), remove: removeFields, delete: remove },
  current: {
    ...OF_ALL_TYPES,
    field: ({ bucket, key, options }) => bucket.field(key, "inner", options),
    edit: editAllKinds("last", 1),
    "idempotent edit": idempotent(editAllKinds("last", 1)),
    remove: removeFields,
    "remove within": editMap({ sets: { tags: { remove: ["missed"] } }, maps: { inner: { remove: ["count"] } } }),
    "another kind for a field": editMap({ counters: { text: 1 } }),
  },
  read: get,
};

function inCells(row: Row): Row {
  const ofRows: Calls = {
    range: ({ bucket, key }) => bucket.range(key),
    deleteAllCells: ({ bucket, key }) => bucket.deleteAllCells(key),
    clearCells: ({ bucket, key }) => bucket.clearCells(key),
  };
  const settings = { ...row.settings, type: "row", cells: row.settings.type };
  return { ...row, settings, current: { ...row.current, ...ofRows } };
}

function ofRedis(shared: string, read: string, ...changes: string[]): Row {
  const missed = commands(...changes, "DEL");
  const current = { ...missed, ...commands(read, "EXISTS") };
  return {
    settings: { type: "redis" },
    firstReplica: "n3",
    shared: command(shared),
    missed,
    current,
    read: command(read),
  };
}

/** The rows, by the names of their buckets. */
export const MATRIX: Readonly<Record<string, Row>> = {
  register: REGISTER,
  agreed: { ...ofValues({ writes: "agreed" }), firstReplica: "n1" },
  siblings: SIBLINGS,
  "full-siblings": { ...SIBLINGS, shared: (place) => put("one")(place).then(() => put("two")(place)) },
  "merged-siblings": ofValues({ type: "siblings", merge: join(import.meta.dirname, "merge.js") }),
  counter: COUNTER,
  set: SET,
  map: MAP,
  "register-cells": inCells(REGISTER),
  "sibling-cells": inCells(SIBLINGS),
  "counter-cells": inCells(COUNTER),
  "set-cells": inCells(SET),
  "map-cells": inCells(MAP),
  "redis-string": ofRedis("SET 100", "GET", "SET 10", "INCR"),
  "redis-hash": ofRedis("HSET a 100 z 1", "HGETALL", "HSET a 10 b 10", "HINCRBY a 1", "HDEL a b"),
  "redis-set": ofRedis("SADD a z", "SMEMBERS", "SADD a b", "SREM a b"),
  "redis-sorted-set": ofRedis("ZADD 100 a 5 z", "ZRANGE 0 -1 WITHSCORES", "ZADD 10 a 1 b", "ZINCRBY 1 a", "ZREM a b"),
};
