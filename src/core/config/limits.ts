/**
 * All limits of MurmurDB, and the consistency levels.
 *
 * Every queue, cache and message has a limit with a name, a unit and a reason. `cluster.yaml` can set each of them by
 * its name under `limits:`. A full queue refuses early and never grows. The reasons appear in `murmur config limits`,
 * in docs/reference/limits.md, and in the messages about wrong values.
 */

import { CORE_LIMITS } from "./core-limits.js";
import { HOUR_MS, KIB, type Limit, limit, MIB, MINUTE_MS, SECOND_MS, YEAR_MS } from "./limit.js";

export { HOUR_MS, KIB, type Limit, MIB, MINUTE_MS, SECOND_MS, YEAR_MS };

/** Limits of clients' requests, and of the HTTP server. */
const EDGE_LIMITS = {
  // Requests.
  keyBytesMax: limit(KIB, 1, KIB, "the length of the longest key, in bytes"),
  valueBytesMax: limit(
    MIB,
    1,
    16 * MIB,
    "the largest value; while a value is written, each replica has all of it in memory",
  ),
  // The length of a content type is stored in one byte.
  contentTypeBytesMax: limit(255, 1, 255, "the longest `Content-Type` that can be stored with a value"),
  contextBytesMax: limit(
    4 * KIB,
    64,
    8 * KIB,
    "the largest context; it travels in a header, and servers limit headers",
  ),
  siblingsMax: limit(
    100,
    1,
    1000,
    "the maximum number of siblings of one key; at this number a write must replace at least one, but merges between replicas are never rejected",
  ),
  siblingsWarn: limit(
    25,
    2,
    10_000,
    "the number of siblings of one key at which a node warns in its log and in a metric",
  ),
  elementBytesMax: limit(
    4 * KIB,
    1,
    64 * KIB,
    "the largest element of a set, and the longest name of a field in a map",
  ),
  stateBytesMax: limit(
    4 * MIB,
    64 * KIB,
    16 * MIB,
    "the total size of one key, with all siblings or elements; concurrent writes may exceed it",
  ),
  keptIdsMax: limit(
    10_000,
    5,
    50_000,
    "how many idempotency keys one key remembers, at about 30 to 44 bytes each; it may briefly hold more",
  ),
  pageIdsMin: limit(
    16,
    1,
    10_000,
    "how many idempotency keys a busy agreed key keeps beside its value; older ones move into pages of about as many",
  ),
  clearedRangesMax: limit(
    64,
    1,
    256,
    "the maximum number of separate cleared ranges of one key of a row bucket, until they are collected like tombstones",
  ),
  updateRetryAfterMs: limit(
    200,
    1,
    MINUTE_MS,
    "how long a coordinator waits for a replica before it also sends a write with an idempotency key to the next one",
  ),
  firstUpdateReadMs: limit(
    200,
    1,
    MINUTE_MS,
    "how long a replica waits to read all other replicas before its first update of a key; after that it needs only as many as the consistency level requires",
  ),
  idKeptMs: limit(
    24 * HOUR_MS,
    10,
    30 * 24 * HOUR_MS,
    "how long an idempotency key is remembered; a write that is retried later is applied again",
  ),
  requestDeadlineMs: limit(2 * SECOND_MS, 1, 5 * MINUTE_MS, "the timeout of a request that does not set one"),
  requestDeadlineMsMax: limit(30 * SECOND_MS, 1, 10 * MINUTE_MS, "the longest timeout that a client may choose"),
  slowRequestMs: limit(
    100,
    1,
    10 * MINUTE_MS,
    "the duration from which a request counts as slow, and is kept for `murmur slow`",
  ),
  backupHoldMsMax: limit(
    10 * SECOND_MS,
    1,
    10 * MINUTE_MS,
    "the longest time for which transactions wait for a backup to open its snapshots",
  ),
  requestsPendingMax: limit(
    4096,
    1,
    1_000_000,
    "the maximum number of requests that a node coordinates at once; further ones get 503 overloaded",
  ),

  // Batches and listings.
  batchItemsMax: limit(
    1000,
    1,
    10_000,
    "the maximum number of items of one batch; each counts as a request in requestsPendingMax",
  ),
  // A batch is parsed in one go, which blocks the event loop. A value of valueBytesMax fits in base64.
  batchBytesMax: limit(4 * MIB, 64 * KIB, 64 * MIB, "the largest request body of one batch"),
  batchAnswerBytesMax: limit(
    16 * MIB,
    MIB,
    256 * MIB,
    "the total size of values in the response to one batch; each further item gets 413 and can be read alone",
  ),
  batchTurnItemsMax: limit(
    128,
    1,
    10_000,
    "the maximum number of items of a batch that start at once; other requests are served before the next items start",
  ),
  peerBatchItemsMax: limit(128, 1, 10_000, "the maximum number of items of a batch in one message to a peer"),
  peerBatchBytesMax: limit(
    MIB,
    64 * KIB,
    16 * MIB,
    "the maximum number of bytes of a batch's items in one message to a peer; a larger value is sent alone",
  ),
  sumsPendingMax: limit(
    2,
    1,
    1000,
    "the maximum number of sums of coalesced increments of one counter that are written concurrently; meanwhile the next sum grows, for at most 20 times the bucket's `coalesce`",
  ),
  // The default keeps a response to about a megabyte at most.
  listKeysMax: limit(1000, 1, 10_000, "the maximum number of keys on one page of a list"),
  listRowsMax: limit(
    65_536,
    1024,
    10_000_000,
    "the maximum number of records that the replicas read for one page of a list; a bucket with few keys gets a short page, and the listing continues from there",
  ),
  listRangesMax: limit(
    64,
    1,
    1024,
    "the maximum number of partitions that one list reads at once; a slow list reads 16 times as many if they are nearly empty",
  ),

  rangeItemsMax: limit(1000, 1, 10_000, "the maximum number of cells on one page of a range read"),
  rangeBytesMax: limit(
    MIB,
    64 * KIB,
    16 * MIB,
    "the maximum number of bytes of values on one page of a range read; a larger cell is sent alone",
  ),

  // The HTTP server.
  admissionWaitMs: limit(
    100,
    1,
    MINUTE_MS,
    "when requests take longer than this and the node is never idle, it rejects some of them",
  ),
  refusalHoldMsMax: limit(
    SECOND_MS,
    0,
    10 * SECOND_MS,
    "the longest time for which a node delays a rejection, so that clients do not try again at once",
  ),
  // The node accepts one connection in each turn of the event loop. A client further back in the queue would give up.
  connectionsPendingMax: limit(
    128,
    1,
    65_535,
    "the maximum number of client connections that wait in the kernel to be accepted",
  ),
  connectionsMax: limit(
    10_000,
    1,
    1_000_000,
    "the maximum number of client connections of one node; fewer if the process may not open so many files (`ulimit -n`) and 256 more",
  ),
  bodyBytesPendingMax: limit(
    128 * MIB,
    MIB,
    4096 * MIB,
    "the total size of request bodies and Redis commands that are being received, queued or stored; further ones get 503 overloaded, or TRYAGAIN",
  ),
  readBytesPendingMax: limit(
    128 * MIB,
    MIB,
    4096 * MIB,
    "the total size of values that reads have fetched and clients have yet to receive; beyond it reads of more than 32 KiB wait, and are then rejected; keep it at half of answerBytesPendingMax or less",
  ),
  answerBytesPendingMax: limit(
    256 * MIB,
    MIB,
    4096 * MIB,
    "the total size of responses that clients have not read yet; beyond it the slowest client is disconnected",
  ),
  headersDeadlineMs: limit(
    10 * SECOND_MS,
    100,
    10 * MINUTE_MS,
    "the time in which a client must send the headers of a request",
  ),
  bodyDeadlineMs: limit(
    60 * SECOND_MS,
    100,
    60 * MINUTE_MS,
    "the time in which a client must send a whole request; the default is enough for 1 MiB over a slow link",
  ),
  // The default is longer than that of usual clients and proxies.
  keepAliveMs: limit(
    75 * SECOND_MS,
    0,
    60 * MINUTE_MS,
    "how long an idle connection stays open; a proxy in front should close it first, so that no request is lost",
  ),
  lingerMsMax: limit(
    2 * SECOND_MS,
    10,
    MINUTE_MS,
    "how long the rest of a rejected body is read and dropped, so that its sender sees the response",
  ),
  targetBytesMax: limit(
    8 * KIB,
    KIB,
    64 * KIB,
    "the longest path of a request; the default is enough for the longest key, percent-encoded",
  ),
  // The time of expiry must stay a safe integer.
  ttlMsMax: limit(1000 * YEAR_MS, SECOND_MS, 10_000 * YEAR_MS, "the longest time to live of a value"),
  headerBytesMax: limit(16 * KIB, KIB, MIB, "the total size of all headers of one request"),
  eventListenersMax: limit(64, 0, 10_000, "the maximum number of open streams of /v1/events at one node"),
  eventBytesPendingMax: limit(
    256 * KIB,
    KIB,
    16 * MIB,
    "the total size of events that wait for one listener of /v1/events; a slower listener is disconnected",
  ),
  // The default is shorter than the time after which usual proxies close idle connections.
  eventHeartbeatMs: limit(
    15 * SECOND_MS,
    10,
    10 * MINUTE_MS,
    "how often a stream without events sends a heartbeat, so that proxies keep it open",
  ),
  statsIntervalMs: limit(SECOND_MS, 10, MINUTE_MS, "the time covered by one `stats` event"),
  startSettleMs: limit(
    1500,
    0,
    MINUTE_MS,
    "how long a starting node waits for its peers: for their clocks, and with --new-cluster in case one of them objects",
  ),
  drainNoticeMs: limit(
    250,
    0,
    MINUTE_MS,
    "how long a stopping node still accepts connections, for clients that do not know yet that it stops",
  ),
  drainMsMax: limit(5 * SECOND_MS, 10, 10 * MINUTE_MS, "how long a stopping node keeps running to finish its requests"),
} as const satisfies Record<string, Limit>;

/** Limits of users' merge functions; see server/merge-function/runner.ts. */
const MERGE_LIMITS = {
  mergeMsMax: limit(
    100,
    1,
    MINUTE_MS,
    "how long a merge function may run for one key, and how long a read waits for it to be free; after that the client gets the siblings",
  ),
  mergesPendingMax: limit(
    256,
    1,
    100_000,
    "the maximum number of reads that wait for one merge function; further ones get the siblings at once",
  ),
  mergeHeapBytesMax: limit(
    64 * MIB,
    8 * MIB,
    4096 * MIB,
    "the heap of one merge function; its whole process may take twice as much, plus 256 MiB",
  ),
} as const;

/** Limits of the Lua scripts of Redis' clients; see server/redis/scripts/scripts.ts. */
const SCRIPT_LIMITS = {
  scriptMsMax: limit(
    SECOND_MS,
    10,
    MINUTE_MS,
    "how long a Lua script may run; after that it is stopped, and changes nothing",
  ),
  scriptCacheBytesMax: limit(
    16 * MIB,
    64 * KIB,
    1024 * MIB,
    "the memory for the sources of Lua scripts; beyond it the least recently used are forgotten, and clients send them again",
  ),
} as const;

/** Limits of writes to other datacenters; see core/coordinator/datacenter-relay.ts. */
const RELAY_LIMITS = {
  relayPeersMin: limit(
    2,
    2,
    1000,
    "the number of replicas of a key in another datacenter from which a write is sent to only one of them, the relay, which forwards it to the others; 1000 disables relays",
  ),
  // One slow write to a relay's disk must not make it count as late.
  relayPatienceMsMin: limit(
    20,
    1,
    MINUTE_MS,
    "the minimum time that a coordinator waits for a relay in another datacenter before it sends a write to the replicas there directly",
  ),
  relayBackoffMs: limit(
    2 * SECOND_MS,
    1,
    10 * MINUTE_MS,
    "how long a replica that failed to relay a write within its datacenter is not used as a relay",
  ),
};

/** Limits of publish and subscribe. A channel's name is limited like a key, and a message like a value. */
const PUBSUB_LIMITS = {
  publishWaitMs: limit(
    500,
    1,
    MINUTE_MS,
    "how long a publisher waits for other nodes to confirm a message; a slower node still gets the message",
  ),
  subscribedItemsMax: limit(
    100_000,
    0,
    10_000_000,
    "the maximum number of subscriptions to channels and patterns at one node, including their streams",
  ),
  patternBytesMax: limit(
    32 * KIB,
    0,
    MIB,
    "the total length of the different patterns that are subscribed to at one node; every message is compared with each of them",
  ),
  subscriberBytesPendingMax: limit(
    4 * MIB,
    64 * KIB,
    256 * MIB,
    "the total size of messages that wait for one subscriber; further ones are dropped, and a Redis client that has stalled is disconnected",
  ),
  subscriberHeartbeatMs: limit(
    SECOND_MS,
    10,
    MINUTE_MS,
    "how often subscribers get a heartbeat; after three missing ones a client moves to another node",
  ),
};

export const LIMITS = {
  ...EDGE_LIMITS,
  ...CORE_LIMITS,
  ...RELAY_LIMITS,
  ...PUBSUB_LIMITS,
  ...MERGE_LIMITS,
  ...SCRIPT_LIMITS,
} as const;

/** The limits a node runs with, by name. */
export type Limits = { readonly [Name in keyof typeof LIMITS]: number };

export const DEFAULT_LIMITS: Limits = Object.fromEntries(
  Object.entries(LIMITS).map(([name, { value }]) => [name, value]),
) as Limits;

export const LEVEL_NAMES = [
  "ANY",
  "ONE",
  "TWO",
  "THREE",
  "QUORUM",
  "ALL",
  "LOCAL_ONE",
  "LOCAL_QUORUM",
  "EACH_QUORUM",
] as const;

/**
 * A consistency level: how many replicas must respond to a request. A number is a count of replicas. For
 * `QUORUM_IN`, see core/ring/majorities.ts.
 */
export type Level = (typeof LEVEL_NAMES)[number] | `QUORUM_IN:${string}` | number;

/** The levels that a read may have: all but ANY, because a hint cannot serve a read. */
export const READ_LEVEL_NAMES: readonly (typeof LEVEL_NAMES)[number][] = LEVEL_NAMES.filter((name) => name !== "ANY");

/** The refusal of a name that is no limit. It guesses no name, because a similar one is often another limit. */
export function unknownLimitText(name: string): string {
  const renamed = 'if it was renamed, the table "Renamed limits" in CHANGELOG.md has its new name';
  return `expected the name of a limit, found "${name}"; ${renamed}, and \`murmur config limits\` lists the limits`;
}
