/**
 * The limits between nodes, and between a node and its disk. limits.ts joins them with all others, and explains the
 * words in their names.
 */
import { HOUR_MS, KIB, type Limit, limit, MIB, MINUTE_MS, SECOND_MS } from "./limit.js";

export const CORE_LIMITS = {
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
