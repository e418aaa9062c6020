/**
 * All limits of MurmurDB, and the consistency levels.
 *
 * Every queue, cache and message has a limit with a name, a unit and a reason. `cluster.yaml` can set each of them by
 * its name under `limits:`. A full queue refuses early and never grows. The reasons appear on the page docs/limits.md,
 * which is made from this file, and in the messages about wrong values.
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

export interface Limit {
  /** The default. */
  readonly value: number;
  /** The smallest value that a cluster file may set. */
  readonly least: number;
  /** The largest value that a cluster file may set. */
  readonly most: number;
  /** What the limit is for. */
  readonly reason: string;
}

function limit(value: number, least: number, most: number, reason: string): Limit {
  return { value, least, most, reason };
}

export const KIB = 1024;
export const MIB = 1024 * KIB;
export const SECOND_MS = 1000;
export const MINUTE_MS = 60 * SECOND_MS;
export const HOUR_MS = 60 * MINUTE_MS;
export const YEAR_MS = 366 * 24 * HOUR_MS;

/** Limits between nodes, and between a node and its disk. */
const CORE_LIMITS = {
  // Between nodes.
  frameBytesMax: limit(
    32 * MIB,
    MIB,
    256 * MIB,
    "the largest frame between nodes; a peer that announces a larger one is disconnected",
  ),
  peerQueueBytesMax: limit(
    64 * MIB,
    MIB,
    1024 * MIB,
    "data that waits for one peer, in each of the lanes for small and for bulk messages; more is dropped",
  ),
  // This queue is small, because the next ping repeats what a dropped one would have said.
  controlQueueBytesMax: limit(MIB, 64 * KIB, 64 * MIB, "the same for failure detection"),
  breakerPatienceMs: limit(250, 1, MINUTE_MS, "a request with a shorter timeout does not count as a failure of a peer"),
  breakerOpenMs: limit(
    500,
    1,
    MINUTE_MS,
    "how long a peer gets no requests after ten failures in a row; each further time is twice as long",
  ),
  breakerOpenMsMax: limit(4 * SECOND_MS, 1, 10 * MINUTE_MS, "the longest of these times"),
  // This wait is short, because a slow owner must not hold up the others' reads.
  coalesceWaitMs: limit(
    5,
    0,
    SECOND_MS,
    "how long reads of one key wait for a running read of it, to share the next one",
  ),
  coalesceMsMax: limit(
    100,
    1,
    SECOND_MS,
    "the longest `coalesce` of a bucket: how long increments may wait for one another",
  ),
  incrementBytesMax: limit(
    16 * MIB,
    64 * KIB,
    1024 * MIB,
    "memory for increments that wait or are being written: 256 bytes and the key for each",
  ),
  hotKeyCacheMs: limit(
    0,
    0,
    10 * SECOND_MS,
    "the largest age of a cached answer to a read of a hot key at ONE; 0: no cache",
  ),
  shedLagMs: limit(
    200,
    10,
    MINUTE_MS,
    "a node whose event loop lags by this refuses its peers' scans; by twice as much repair, by three times reads, by four times writes",
  ),
  dialRetryMsMin: limit(50, 1, MINUTE_MS, "the first wait after a failed connection to a peer"),
  // This wait is short, so that a returning peer is found soon.
  dialRetryMsMax: limit(SECOND_MS, 1, MINUTE_MS, "the longest of these waits"),
  handshakeDeadlineMs: limit(2 * SECOND_MS, 10, MINUTE_MS, "a connection whose handshake takes longer is closed"),
  handshakeVerdictMs: limit(
    3 * SECOND_MS,
    10,
    MINUTE_MS,
    "a starting node that a peer refuses, and that no peer accepts, stops after this time",
  ),
  handshakesPendingMax: limit(64, 1, 4096, "connections that may be in their handshake at once"),
  // Strangers can use this much memory for each connection in its handshake.
  handshakeBytesMax: limit(8 * KIB, 4 * KIB, 64 * KIB, "one message of a handshake"),

  // Failure detection.
  pingIntervalMs: limit(500, 10, MINUTE_MS, "how often peers are pinged: the period of SWIM"),
  peerSilenceMsMax: limit(
    1600,
    30,
    10 * MINUTE_MS,
    "a peer that has not answered for so long, not even a ping, counts as down",
  ),
  // The default covers all other nodes of a cluster of five. In a larger one the load of a node does not grow.
  probedPeersMax: limit(4, 1, 64, "peers pinged in one interval"),
  helpingPeersMax: limit(3, 0, 16, "peers that are asked to ping one that did not answer"),
  // Gossip takes about log(n) intervals to reach the suspect, and as many to bring its refutation back.
  suspicionFactor: limit(5, 1, 100, "a suspected member may refute for so many intervals times log10(n)"),
  // The node that raises a suspicion may itself be the slow one.
  suspicionSpreadFactor: limit(6, 1, 100, "a suspicion that no other node confirms waits so many times longer"),
  awarenessFactorMax: limit(
    8,
    0,
    64,
    "a node that misses answers waits for others up to so many times longer, in addition to the usual time",
  ),
  // After so many transmissions, all nodes very probably know an update.
  gossipFactor: limit(3, 1, 20, "each news item is sent this times ln(n) times"),
  // With the default, a message still fits into one packet.
  gossipBytesMax: limit(512, 512, 64 * KIB, "news of members in one message: about twenty"),
  pushPullIntervalMs: limit(
    30 * SECOND_MS,
    10,
    60 * MINUTE_MS,
    "the longest time between two comparisons of whole member tables",
  ),
  clockSkewMsMax: limit(
    10 * SECOND_MS,
    10,
    60 * MINUTE_MS,
    "timestamps further ahead do not advance a node's clock; a node whose clock is this far off the median of its peers stops coordinating",
  ),

  carrierAgeMaxMs: limit(
    180 * MINUTE_MS,
    30,
    60_000 * MINUTE_MS,
    "a state that has been on its way for longer is refused; a tombstone is kept for longer than this",
  ),

  // Tombstone collection.
  reapIntervalMs: limit(
    SECOND_MS,
    10,
    60 * MINUTE_MS,
    "how often a slice of the rows is searched for tombstones and expired values; up to eight times as often where there are many",
  ),
  reapRowsMax: limit(
    1_600_000,
    16,
    100_000_000,
    "tombstones that wait for their second vote, at about 50 bytes each: so many can be collected in three hours",
  ),

  // Timestamps.
  stampBoundStepMs: limit(2 * SECOND_MS, 10, 10 * MINUTE_MS, "how far ahead the upper bound of timestamps is saved"),

  // Storage.
  commitRowsMax: limit(1024, 1, 1_000_000, "rows in one group commit"),
  pendingCommitBytesMax: limit(64 * MIB, MIB, 1024 * MIB, "values that wait for the disk; further writes are refused"),
  walBytesMax: limit(
    32 * MIB,
    MIB,
    1024 * MIB,
    "a longer write-ahead log is copied into the database file; at most a fortieth of the disk",
  ),
  diskReserveBytes: limit(
    64 * MIB,
    0,
    1024 * 1024 * MIB,
    "free room that is kept for deletes, at most a twentieth of the disk",
  ),
  readThreadsMax: limit(
    8,
    0,
    64,
    "threads that wait for a slow disk in place of the event loop, at about 15 MB each while they are needed; 0: none",
  ),
  diskReadsPendingMax: limit(
    2048,
    1,
    1_000_000,
    "rows that requests wait for from a slow disk; further ones are refused",
  ),
  scanRowsMax: limit(1024, 16, 100_000, "rows read in one turn, so that a scan does not hold up requests"),
  scanBytesMax: limit(4 * MIB, 64 * KIB, 256 * MIB, "the same in bytes of values"),

  // Reads and writes.
  hedgeUnmeasuredMs: limit(20, 1, MINUTE_MS, "the delay of a hedged read while a replica's latency is not known"),
  hedgeMsMin: limit(1, 1, MINUTE_MS, "the shortest delay of a hedged read"),
  // The default is about the number of reads during one stall, before the stall is noticed.
  hedgeTokensMax: limit(256, 1, 1_000_000, "additional requests of hedged reads that quiet times save up for a stall"),
  // The default is long enough for a p99, and short enough to follow the load of the day.
  latencyHalfLifeMs: limit(10 * SECOND_MS, 100, 60 * MINUTE_MS, "a measured latency counts half after this time"),
  peerProbeIntervalMs: limit(
    100,
    1,
    MINUTE_MS,
    "how often a replica that reads avoid gets a read all the same, to see whether it is fast again",
  ),
  overwriteItemsMax: limit(1000, 0, 100_000, "lost updates listed by `murmur conflicts`, and as many blind writes"),
  mendSpareAfterMs: limit(50, 1, MINUTE_MS, "a read repair that a read waits for goes to one more replica after this"),

  // Hints.
  hintAgeMsMax: limit(
    3 * HOUR_MS,
    SECOND_MS,
    7 * 24 * HOUR_MS,
    "how long hints are kept for an owner that is down; older writes reach it by sync",
  ),
  hintRowsMax: limit(100_000, 0, 10_000_000, "rows kept for one owner, at about 200 bytes of memory each; 0: no hints"),
  hintBytesMax: limit(256 * MIB, 0, 64 * 1024 * MIB, "hints on disk for one owner"),
  hintsOwedBytesMax: limit(
    64 * MIB,
    0,
    1024 * MIB,
    "writes kept in memory until all owners have replied, in case hints are necessary; further ones are left to sync",
  ),
  hintBytesPendingMax: limit(16 * MIB, 64 * KIB, 1024 * MIB, "hints that wait for the disk; further ones are refused"),
  hintAnyAfterMs: limit(100, 1, MINUTE_MS, "a write at ANY without any acknowledgement is kept as hints after this"),
  hintBatchRows: limit(128, 1, 10_000, "rows delivered in one message"),
  hintBatchBytes: limit(MIB / 4, KIB, 16 * MIB, "the same in bytes; a larger row is sent alone"),
  // The rate is limited because an owner that is back has clients to serve.
  hintSecondBytes: limit(8 * MIB, KIB, 1024 * MIB, "the rate of delivery, in bytes per second"),
  hintRetryMs: limit(SECOND_MS, 10, 10 * MINUTE_MS, "the wait before an owner that took no hints gets them again"),
  hintFlushesPendingMax: limit(64, 1, 10_000, "requests that may wait until hints are delivered"),

  // Anti-entropy.
  syncIntervalMs: limit(2 * SECOND_MS, 10, 60 * MINUTE_MS, "how often a node syncs with each peer"),
  syncBlockRowsMax: limit(32, 8, 65_536, "a block with no more rows is listed row by row instead of being split"),
  syncBlocksMax: limit(64, 4, 4096, "blocks compared in one message"),
  syncBatchRowsMax: limit(256, 8, 65_536, "rows in one message of a sync"),
  syncBatchBytesMax: limit(MIB, 64 * KIB, 16 * MIB, "bytes of rows in one message of a sync"),
  syncFetchRowsMin: limit(
    64,
    1,
    1_000_000_000,
    "a node that lacks most rows of a block with at least so many fetches it whole, without a comparison row by row",
  ),
  syncDeadlineMs: limit(5 * SECOND_MS, 10, 10 * MINUTE_MS, "the timeout of one request of a sync"),
  healRowsPendingMax: limit(
    1024,
    1,
    100_000,
    "damaged rows that wait to be repaired; further ones are repaired when they are read again",
  ),
  // A row that the disk cannot store fails the whole group commit, so it is not tried again at once.
  healRetryMs: limit(
    SECOND_MS,
    1,
    HOUR_MS,
    "the wait after the disk has failed to store a repaired row, and twice as long each further time",
  ),
  healRetryMsMax: limit(10 * MINUTE_MS, 1, 24 * HOUR_MS, "the longest of these waits"),
  scrubIntervalMs: limit(
    7 * 24 * HOUR_MS,
    SECOND_MS,
    24 * 24 * HOUR_MS,
    "how often all rows are checked against their checksums",
  ),
  scrubBytesMax: limit(MIB, KIB, 64 * MIB, "bytes of values checked in one turn: about two milliseconds"),
  salvageIntervalMs: limit(
    HOUR_MS,
    SECOND_MS,
    7 * 24 * HOUR_MS,
    "a store that is damaged again within this time is not rebuilt again: its disk is broken",
  ),
  repairPatienceMs: limit(
    MINUTE_MS,
    SECOND_MS,
    24 * HOUR_MS,
    "how long `murmur repair` waits for a busy peer, and for damaged rows to be repaired",
  ),
  syncLeaseMs: limit(500, 10, MINUTE_MS, "an exchange of rows ends when the peer sends no request for so long"),
  // The default takes 1.3 MB, and gives each leaf 150 rows at 10 million rows.
  treeLeavesMax: limit(65_536, 1, 4_194_304, "leaves of the hash trees, at 20 bytes of memory each"),
  treeNoteIntervalMs: limit(
    10 * MINUTE_MS,
    SECOND_MS,
    24 * 60 * MINUTE_MS,
    "how often hash trees without new writes are saved, so that they need not be built again after a crash",
  ),
  upkeepIdlePercent: limit(50, 1, 100, "the share of the event loop's time for background work while no client waits"),
  upkeepBusyPercent: limit(20, 1, 100, "the same while clients' requests are running"),
  upkeepLagMs: limit(10, 1, MINUTE_MS, "when timers are later than this, background work gets less time"),
  upkeepRestMsMax: limit(250, 1, MINUTE_MS, "the longest pause of background work"),
  syncRetryMs: limit(100, 10, MINUTE_MS, "the wait before a rebuilding node syncs again, or a busy peer is retried"),
  settleMs: limit(
    2 * SECOND_MS,
    0,
    10 * MINUTE_MS,
    "a younger difference between replicas is ignored: it is most likely a write on its way",
  ),
} as const satisfies Record<string, Limit>;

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
