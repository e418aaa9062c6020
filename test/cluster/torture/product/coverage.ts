/**
 * Every name that the product declares, and what the torture does with it. coverage.test.ts fails when a name is missing
 * here, or is no longer declared.
 *
 * A door takes only the names under `drawn`, and a long run fails if one of them never succeeds. A name that changes
 * nothing stands under `readOnly`; routes with GET or HEAD need not. All others stand under `excused`, by their reason.
 */
import type { Command } from "../../../../src/core/cluster-log/state.js";
import type { Action } from "./script.js";

export interface Coverage {
  readonly drawn: readonly string[];
  /** Names with commas between them, as are those of an excuse. */
  readonly readOnly: string;
  readonly excused: Readonly<Record<string, string>>;
}

const MESSAGES = "messages are not stored, so there is nothing for a model; client/pubsub.long.ts tests them";
const LOSS =
  "it needs the loss of most disks, which no model survives; cluster/disks.long.ts and cli/log.long.ts test it";
const LAYOUTS = "the simulator draws other racks, weights and replications, and changes that are taken back";
const SHELF = "no episode may shelve a key; cluster/definitions.long.ts tests it";
const LOCKS = "a lock is a series of conditional writes, which are drawn; client/locks.long.ts tests its timing";

export const COVERAGE = {
  http: {
    drawn: [
      "GET /v1/buckets/{bucket}/keys/{key}",
      "PUT /v1/buckets/{bucket}/keys/{key}",
      "POST /v1/buckets/{bucket}/keys/{key}",
      "DELETE /v1/buckets/{bucket}/keys/{key}",
      "DELETE /v1/buckets/{bucket}/partitions/{key}",
      "POST /v1/batch",
      "POST /v1/transaction",
      "GET /v1/buckets",
      "POST /v1/buckets",
      "PUT /v1/settings/{bucket}",
      "GET /v1/generations/{bucket}",
      "DELETE /v1/buckets/{bucket}",
      "PUT /v1/feeds/{bucket}",
      "DELETE /v1/feeds/{bucket}",
      "PUT /v1/indexes/{bucket}/{index}",
      "DELETE /v1/indexes/{bucket}/{index}",
      "GET /v1/cluster",
      "GET /v1/layout",
      "POST /v1/layout/add",
      "POST /v1/layout/remove",
      "POST /v1/layout/replace",
      "POST /v1/layout/commit",
      "GET /v1/log",
      "POST /v1/tokens",
      "DELETE /v1/tokens/{id}",
    ],
    readOnly: "",
    excused: {
      "only the spelling of the key differs from a route that is drawn": `
        PUT /v1/buckets/{bucket}/keys64/{key}, POST /v1/buckets/{bucket}/keys64/{key},
        DELETE /v1/buckets/{bucket}/keys64/{key}, DELETE /v1/buckets/{bucket}/partitions64/{key}`,
      "the commands backup, hints and repair send it, and they are drawn":
        "PUT /v1/backup-hold, DELETE /v1/backup-hold, POST /v1/hints/flush, POST /v1/repair",
      "restarts stop a node by the same function; a test node refuses the route": "POST /v1/drain",
      "it changes only what a node logs": "POST /v1/log-level",
      [LAYOUTS]: "POST /v1/layout/set, POST /v1/layout/cancel, DELETE /v1/layout/plan",
      [LOSS]: "POST /v1/data-loss/accept, POST /v1/log/recover",
      [SHELF]: "DELETE /v1/shelf/{bucket}",
      [MESSAGES]: "POST /v1/publish, PUT /v1/subscribe/{stream}, DELETE /v1/subscribe/{stream}",
    },
  },
  command: {
    drawn: [
      ...[
        "get",
        "put",
        "delete",
        "clear",
        "add",
        "set add",
        "set remove",
        "map set",
        "map remove",
        "transact",
        "touch",
      ],
      ...["bucket create", "bucket set", "bucket clear", "bucket drop", "index create", "index drop", "config check"],
      ...["layout add", "layout remove", "layout replace", "layout commit", "token create", "token revoke"],
      ...["hints", "repair", "backup", "restore", "export", "import", "bucket rewind"],
    ],
    readOnly: `
      config limits, keys, range, set has, set size, map field, map size, bucket list, find, index list, changes, health,
      info, status, jobs, watch, latency, slow, top, conflicts, ok-to-stop, ring, owners, layout status, log show,
      token list, shelf list, shelf export, buckets, version`,
    excused: {
      "it sends the same request as a command that is drawn": "map add, map edit, resolve",
      "it runs other commands, or works on nodes and keys of its own": "shell, bench, lesson, simulate",
      "it writes the files of a cluster that does not run yet": "init, certs, archive init",
      "the torture starts and stops the nodes itself, to give them proxies and wrong clocks":
        "up, node, drain, start, stop",
      "it changes only stores of releases before 0.2.0; cluster/upgrade/ tests it": "upgrade-store",
      "it changes only what a node logs": "log-level",
      [LAYOUTS]: "layout set, layout plan, layout cancel",
      [LOSS]: "accept-data-loss, log recover",
      [SHELF]: "shelf discard",
      [LOCKS]: "lock",
    },
  },
  client: {
    drawn: [
      ...["get", "put", "delete", "create", "compareAndSet", "update", "add", "editSet", "editMap", "batch"],
      ...["transact", "transaction", "eachCell", "clearCells", "deleteAllCells", "eachKey", "index", "changes"],
      ...["getMany", "session", "has", "field", "entries", "ready", "touch", "deleteAll", "watch"],
      ...["createBucket", "alterBucket", "dropBucket", "createIndex", "dropIndex"],
    ],
    readOnly: `
      bucket, describeBucket, listBuckets, listIndexes, stats, close, name, exists, count, elements, fields,
      size, keys, range, countCells`,
    excused: {
      "it sends the same request as a method that is drawn": "addMany, addTo, removeFrom, deleteCells",
      [LOCKS]: "lock, lead",
      [MESSAGES]: "publish, subscribe",
    },
  },
  redis: {
    drawn: [
      "GET",
      "SET",
      "DEL",
      "INCRBY",
      "HSET",
      "HDEL",
      "HGET",
      "HGETALL",
      "SISMEMBER",
      "SADD",
      "SREM",
      "SMEMBERS",
      "MULTI",
      "EXEC",
      "EVAL",
      "MURMUR.LEVEL",
    ],
    readOnly: `
      GETRANGE, MGET, STRLEN, SUBSTR, EXISTS, EXPIRETIME, PEXPIRETIME, PTTL, TOUCH, TTL, TYPE, DBSIZE, KEYS, SCAN, HEXISTS,
      HKEYS, HLEN, HMGET, HRANDFIELD, HSCAN, HSTRLEN, HVALS, SCARD, SMISMEMBER, SRANDMEMBER, SSCAN, ZCARD,
      ZCOUNT, ZLEXCOUNT, ZMSCORE, ZRANDMEMBER, ZRANGE, ZRANGEBYLEX, ZRANGEBYSCORE, ZRANK, ZREVRANGE, ZREVRANGEBYLEX,
      ZREVRANGEBYSCORE, ZREVRANK, ZSCAN, ZSCORE, SDIFF, SINTER, SINTERCARD, SUNION, ZDIFF, ZINTER, ZINTERCARD, ZUNION,
      EVAL_RO, EVALSHA_RO, PUBSUB, COMMAND, CONFIG, ECHO, INFO, PING, ROLE, SENTINEL, TIME, WAIT`,
    excused: {
      "it edits the draft of one key, as the drawn commands do; server/redis/compare.long.ts compares its result": `
        APPEND, DECR, DECRBY, DELEX, DELIFEQ, GETDEL, GETEX, GETSET, INCR, INCRBYFLOAT, PSETEX, SETEX, SETNX, SETRANGE,
        EXPIRE, EXPIREAT, PERSIST, PEXPIRE, PEXPIREAT, UNLINK, HINCRBY, HINCRBYFLOAT, HMSET, HSETNX, SPOP, ZADD, ZINCRBY,
        ZPOPMAX, ZPOPMIN, ZREM, ZREMRANGEBYLEX, ZREMRANGEBYRANK, ZREMRANGEBYSCORE, EVALSHA`,
      "it edits the drafts of several keys, as the drawn script of two keys does": `
        MSET, MSETNX, RENAME, RENAMENX, COPY, SMOVE, SDIFFSTORE, SINTERSTORE, SUNIONSTORE, ZDIFFSTORE, ZINTERSTORE,
        ZUNIONSTORE`,
      "it lists the keys and deletes each, and is promised no end after a failure": "FLUSHDB, FLUSHALL",
      "it changes only its connection, or a node's cache of scripts": `
        AUTH, CLIENT, HELLO, QUIT, READONLY, READWRITE, RESET, SELECT, DISCARD, WATCH, UNWATCH, SCRIPT`,
      [MESSAGES]: "PUBLISH, SUBSCRIBE, UNSUBSCRIBE, PSUBSCRIBE, PUNSUBSCRIBE",
    },
  },
  dynamodb: {
    drawn: [
      ...["GetItem", "PutItem", "UpdateItem", "DeleteItem", "BatchWriteItem", "TransactWriteItems", "Query", "Scan"],
      ...["CreateTable", "UpdateTable", "DeleteTable", "UpdateTimeToLive", "TagResource", "UntagResource"],
      ...["DescribeTable", "DescribeTimeToLive", "ListTagsOfResource"],
    ],
    readOnly:
      "BatchGetItem, TransactGetItems, ListTables, ListBackups, DescribeContinuousBackups, DescribeLimits, DescribeEndpoints",
    excused: { "only a stand-in stores it, as it stores a tag, and it has no effect": "UpdateContinuousBackups" },
  },
} as const satisfies Record<string, Coverage>;

export type Drawn<Door extends keyof typeof COVERAGE> = (typeof COVERAGE)[Door]["drawn"][number];

/** The compiler asks for each kind of entry in the cluster log: `true` if episodes make one, or else the excuse. */
const LOG_ENTRIES: Readonly<Record<Command["kind"], true | string>> = {
  found: true,
  stage: true,
  plan: true,
  next: true,
  left: true,
  disk: true,
  address: true,
  alter: true,
  override: true,
  bucket: true,
  "drop-bucket": true,
  "fence-buckets": true,
  "forget-buckets": true,
  convert: true,
  "add-placement": true,
  cancel: LAYOUTS,
  recover: LOSS,
};

/** What only an episode in several datacenters does. */
const IN_REGIONS = [
  "cuts with services",
  "disks searched beside a node that is down",
  "clients that have fallen back and returned",
  "all writes have arrived",
  "backups into several folders",
] as const;

/** The actions that need meet no workload. */
export const EXCUSED_PAIRS: Readonly<Partial<Record<Action, string>>> = {
  restore: "all nodes and programs are stopped for it",
};

/** All that a long run must have done, each name behind that of its door. */
export function drawnNames(): string[] {
  const ofDoors = Object.entries(COVERAGE).flatMap(([door, { drawn }]) => drawn.map((name) => `${door} ${name}`));
  return [
    ...ofDoors,
    ...IN_REGIONS.map((name) => `regions: ${name}`),
    ...Object.entries(LOG_ENTRIES).flatMap(([kind, isDrawn]) => (isDrawn === true ? `log ${kind}` : [])),
  ];
}
