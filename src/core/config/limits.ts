/**
 * All limits of MurmurDB, and the consistency levels.
 *
 * Every queue, cache and message has a limit with a name, a unit and a reason. `cluster.yaml` can set each of them by
 * its name under `limits:`. A full queue refuses early and never grows. The reasons appear on the page docs/limits.md,
 * which is made from `LIMITS`, and in the messages about wrong values.
 *
 * The names are released and stay. Some have words that the code no longer uses:
 *
 * | in a name | means |
 * |---|---|
 * | carrier | a state on its way between nodes |
 * | heal | row repair, of one damaged row |
 * | mend | read repair |
 * | mint | an update of a counter, a set, a map or siblings |
 * | overwrite | a lost update |
 * | reap | tombstone collection |
 * | salvage | store rebuild |
 * | upkeep | background repair |
 */

import { CORE_LIMITS } from "./core-limits.js";
import { HOUR_MS, KIB, type Limit, limit, MIB, MINUTE_MS, SECOND_MS, YEAR_MS } from "./limit.js";

export { HOUR_MS, KIB, type Limit, MIB, MINUTE_MS, SECOND_MS, YEAR_MS };

/** Limits of clients' requests, and of the HTTP server. */
const EDGE_LIMITS = {
  // Requests.
  keyBytesMax: limit(KIB, 1, KIB, "the length of one key in bytes"),
  valueBytesMax: limit(MIB, 1, 16 * MIB, "while a value is written, it is in the memory of each owner as a whole"),
  // The length of a content type is stored in one byte.
  contentTypeBytesMax: limit(255, 1, 255, "the `Content-Type` that is stored with a value"),
  contextBytesMax: limit(4 * KIB, 64, 8 * KIB, "the context travels in a header, and servers limit headers"),
  siblingsMax: limit(
    100,
    1,
    1000,
    "unresolved values of one key; at this number a write must replace at least one; merges are never refused",
  ),
  siblingsWarn: limit(25, 2, 10_000, "with so many values of one key there is a warning in the log and in a metric"),
  elementBytesMax: limit(4 * KIB, 1, 64 * KIB, "an element of a set, or the name of a field in a map"),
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
    "changes that a key remembers by their Idempotency-Key, at 30 to 41 bytes each; up to twice as many for a while",
  ),
  mintRepeatAfterMs: limit(
    200,
    1,
    MINUTE_MS,
    "a change with an Idempotency-Key is sent to the next owner too, when one has not replied for so long",
  ),
  mintReadMs: limit(
    200,
    1,
    MINUTE_MS,
    "how long the first change of a key at an owner waits to read all other owners; after that, as many as its level needs are enough",
  ),
  idKeptMs: limit(
    24 * HOUR_MS,
    10,
    30 * 24 * HOUR_MS,
    "how long an Idempotency-Key is remembered; a change that is repeated later counts again",
  ),
  requestDeadlineMs: limit(2 * SECOND_MS, 1, 5 * MINUTE_MS, "the deadline of a request without a timeout"),
  requestDeadlineMsMax: limit(30 * SECOND_MS, 1, 10 * MINUTE_MS, "the longest timeout that a client may choose"),
  requestsPendingMax: limit(4096, 1, 1_000_000, "requests coordinated at once; further ones get 503 overloaded"),

  // Batches and listings.
  batchItemsMax: limit(1000, 1, 10_000, "items of one batch; each counts as a request in requestsPendingMax"),
  // A batch is parsed in one go, which blocks the event loop. A value of valueBytesMax fits in base64.
  batchBytesMax: limit(4 * MIB, 64 * KIB, 64 * MIB, "the body of one batch"),
  batchAnswerBytesMax: limit(
    16 * MIB,
    MIB,
    256 * MIB,
    "values in one response; each further item gets 413 and can be read alone",
  ),
  batchTurnItemsMax: limit(
    128,
    1,
    10_000,
    "items of a batch that begin in one turn; other requests are served between two turns",
  ),
  gatherItemsMax: limit(128, 1, 10_000, "items in one message to a peer"),
  gatherBytesMax: limit(MIB, 64 * KIB, 16 * MIB, "the same in bytes; a larger value is sent alone"),
  sumsPendingMax: limit(
    2,
    1,
    1000,
    "sums of coalesced increments of one counter that are being written at once; meanwhile the next sum grows, for 20 windows at most",
  ),
  // The default keeps a response to about a megabyte at most.
  listKeysMax: limit(1000, 1, 10_000, "keys on one page of a list"),
  listRowsMax: limit(
    65_536,
    1024,
    10_000_000,
    "rows that the owners read for one page; a bucket with few keys gets a short page, and the list goes on from there",
  ),
  listRangesMax: limit(64, 1, 1024, "partitions that one list reads at once"),

  rangeItemsMax: limit(1000, 1, 10_000, "cells on one page of a range read"),
  rangeBytesMax: limit(MIB, 64 * KIB, 16 * MIB, "the same in bytes; a larger cell is sent alone"),

  // The HTTP server.
  admissionWaitMs: limit(
    100,
    1,
    MINUTE_MS,
    "when requests take longer than this and the node is never idle, it refuses some of them",
  ),
  refusalHoldMsMax: limit(
    SECOND_MS,
    0,
    10 * SECOND_MS,
    "the longest delay of a refusal, so that clients do not try again at once",
  ),
  // The node accepts one connection in each turn of the event loop. A client further back in the queue would give up.
  connectionsPendingMax: limit(128, 1, 65_535, "connections that wait in the kernel to be accepted"),
  connectionsMax: limit(
    10_000,
    1,
    1_000_000,
    "client connections of one node; fewer where the process may not open so many files (`ulimit -n`) and 256 more",
  ),
  bodyBytesPendingMax: limit(
    128 * MIB,
    MIB,
    4096 * MIB,
    "the total of request bodies that are being received or stored; further ones get 503 overloaded",
  ),
  answerBytesPendingMax: limit(
    256 * MIB,
    MIB,
    4096 * MIB,
    "the total of responses that clients have not read yet; beyond it the slowest client is disconnected",
  ),
  headersDeadlineMs: limit(10 * SECOND_MS, 100, 10 * MINUTE_MS, "the time for the headers of a request"),
  bodyDeadlineMs: limit(
    60 * SECOND_MS,
    100,
    60 * MINUTE_MS,
    "the time for a whole request: enough for 1 MiB over a slow line",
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
    "how long the rest of a refused body is read and dropped, so that its sender sees the response",
  ),
  targetBytesMax: limit(8 * KIB, KIB, 64 * KIB, "a request's path: enough for the longest key, percent-encoded"),
  // The time of expiry must stay a safe integer.
  ttlMsMax: limit(1000 * YEAR_MS, SECOND_MS, 10_000 * YEAR_MS, "the longest time to live of a value"),
  headerBytesMax: limit(16 * KIB, KIB, MIB, "all headers of one request"),
  eventListenersMax: limit(64, 0, 10_000, "open streams of /v1/events"),
  eventBytesPendingMax: limit(
    256 * KIB,
    KIB,
    16 * MIB,
    "events that wait for one listener; a slower one is disconnected",
  ),
  // The default is shorter than the time after which usual proxies close idle connections.
  eventHeartbeatMs: limit(
    15 * SECOND_MS,
    10,
    10 * MINUTE_MS,
    "how often a stream without events sends a sign of life, so that proxies keep it open",
  ),
  statsIntervalMs: limit(SECOND_MS, 10, MINUTE_MS, "the time covered by one `stats` event"),
  startSettleMs: limit(
    1500,
    0,
    MINUTE_MS,
    "how long a starting node waits for its peers: for their clocks, and with --new-cluster for their objection",
  ),
  drainNoticeMs: limit(
    250,
    0,
    MINUTE_MS,
    "how long a stopping node still accepts connections, for clients that do not know yet that it stops",
  ),
  drainMsMax: limit(5 * SECOND_MS, 10, 10 * MINUTE_MS, "how long a stopping node goes on to finish requests"),
} as const satisfies Record<string, Limit>;

/** Limits of users' merge functions; see server/merge-function/runner.ts. */
const MERGE_LIMITS = {
  mergeMsMax: limit(
    100,
    1,
    MINUTE_MS,
    "the time of a merge function for one key, and as long to wait for its turn; after that the client gets the siblings",
  ),
  mergesPendingMax: limit(256, 1, 100_000, "reads that wait for one merge function; others get the siblings at once"),
  mergeHeapBytesMax: limit(64 * MIB, 8 * MIB, 4096 * MIB, "the memory of one merge function"),
} as const;

/** Limits of writes to other datacenters; see core/coordinator/datacenter-relay.ts. */
const RELAY_LIMITS = {
  relayPeersMin: limit(
    2,
    2,
    1000,
    "with so many owners of a key in another datacenter, a write is sent to one of them, which forwards it to the others; 1000: never",
  ),
  // One slow write to a relay's disk must not make it count as late.
  relayPatienceMsMin: limit(20, 1, MINUTE_MS, "the least time before a relay counts as late"),
  relayRestMs: limit(2 * SECOND_MS, 1, 10 * MINUTE_MS, "how long an owner that failed as a relay is not used as one"),
};

/** Limits of publish and subscribe. A channel's name is limited like a key, and a message like a value. */
const PUBSUB_LIMITS = {
  publishWaitMs: limit(
    500,
    1,
    MINUTE_MS,
    "how long a publisher waits for other nodes; a later one still gets the message",
  ),
  subscribedItemsMax: limit(
    100_000,
    0,
    10_000_000,
    "subscriptions to channels and patterns at one node, and their streams",
  ),
  patternBytesMax: limit(
    32 * KIB,
    0,
    MIB,
    "all different patterns that are subscribed to at one node; each message is compared with each",
  ),
  subscriberBytesPendingMax: limit(
    4 * MIB,
    64 * KIB,
    256 * MIB,
    "messages that wait for one subscriber; further ones are dropped",
  ),
  subscriberHeartbeatMs: limit(
    SECOND_MS,
    10,
    MINUTE_MS,
    "how often subscribers get a sign of life; after three missing ones a client moves to another node",
  ),
};

export const LIMITS = { ...EDGE_LIMITS, ...CORE_LIMITS, ...RELAY_LIMITS, ...PUBSUB_LIMITS, ...MERGE_LIMITS } as const;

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

/** A consistency level: how many replicas must answer a request. A number is a count of replicas. */
export type Level = (typeof LEVEL_NAMES)[number] | number;

/** The levels that a read may have: all but ANY, because a hint cannot answer a read. */
export const READ_LEVEL_NAMES: readonly (typeof LEVEL_NAMES)[number][] = LEVEL_NAMES.filter((name) => name !== "ANY");
