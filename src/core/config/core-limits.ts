/**
 * The limits between nodes, and between a node and its disk. limits.ts joins them with all others.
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
    "the maximum amount of data that waits to be sent to one peer, in each of the two lanes for small and for bulk messages; more is dropped",
  ),
  // This queue is small, because the next ping repeats what a dropped one would have said.
  controlQueueBytesMax: limit(
    MIB,
    64 * KIB,
    64 * MIB,
    "the maximum amount of failure detection data that waits to be sent to one peer; more is dropped",
  ),
  breakerPatienceMs: limit(
    250,
    1,
    MINUTE_MS,
    "the shortest timeout whose expiry counts as a failure of a peer for its circuit breaker",
  ),
  breakerOpenMs: limit(
    500,
    1,
    MINUTE_MS,
    "how long a circuit breaker keeps requests from a peer after ten failures in a row; the time doubles with each further failure",
  ),
  breakerOpenMsMax: limit(
    4 * SECOND_MS,
    1,
    10 * MINUTE_MS,
    "the longest time for which a circuit breaker keeps requests from a failing peer",
  ),
  // This wait is short, because a slow replica must not hold up the others' reads.
  coalesceWaitMs: limit(
    5,
    0,
    SECOND_MS,
    "how long reads of a key wait for a running read of that key, before they share one new request to its replicas",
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
    "the memory for coalesced increments that wait or are being written; each takes 256 bytes and its key",
  ),
  hotKeyCacheMs: limit(
    0,
    0,
    10 * SECOND_MS,
    "the maximum age of a cached response to a read of a hot key at the consistency level ONE; 0 disables the cache",
  ),
  shedLagMs: limit(
    200,
    10,
    MINUTE_MS,
    "the lag of its event loop at which a node rejects its peers' scans; it rejects repairs at twice this lag, reads at three times, and writes at four times",
  ),
  dialRetryMsMin: limit(50, 1, MINUTE_MS, "the first wait before a node tries again to connect to a peer"),
  // This wait is short, so that a returning peer is found soon.
  dialRetryMsMax: limit(SECOND_MS, 1, MINUTE_MS, "the longest wait between two attempts to connect to a peer"),
  handshakeDeadlineMs: limit(
    2 * SECOND_MS,
    10,
    MINUTE_MS,
    "the time for the handshake between two nodes; a connection whose handshake takes longer is closed",
  ),
  handshakeVerdictMs: limit(
    3 * SECOND_MS,
    10,
    MINUTE_MS,
    "a starting node that a peer rejects, and that no peer accepts, stops after this time",
  ),
  handshakesPendingMax: limit(
    64,
    1,
    4096,
    "the maximum number of connections between nodes that may be in their handshake at once",
  ),
  // Strangers can use this much memory for each connection in its handshake.
  handshakeBytesMax: limit(8 * KIB, 4 * KIB, 64 * KIB, "the largest message of the handshake between two nodes"),

  // Failure detection.
  pingIntervalMs: limit(
    500,
    10,
    MINUTE_MS,
    "how often a node pings its peers to detect failures (the protocol period of SWIM)",
  ),
  peerSilenceMsMax: limit(
    1600,
    30,
    10 * MINUTE_MS,
    "how long a peer may stay silent, even to pings, before it counts as down",
  ),
  // The default covers all other nodes of a cluster of five. In a larger one the load of a node does not grow.
  probedPeersMax: limit(4, 1, 64, "how many peers a node pings in each pingIntervalMs"),
  helpingPeersMax: limit(3, 0, 16, "how many peers are asked to ping a node that did not respond to a direct ping"),
  // Gossip takes about log(n) intervals to reach the suspect, and as many to bring its refutation back.
  suspicionFactor: limit(
    5,
    1,
    100,
    "how long a suspected member has to show that it is up: this many ping intervals, times log10 of the number of members",
  ),
  // The node that raises a suspicion may itself be the slow one.
  suspicionSpreadFactor: limit(
    6,
    1,
    100,
    "how many times longer a suspected member has to show that it is up, if no other node confirms the suspicion",
  ),
  awarenessFactorMax: limit(
    8,
    0,
    64,
    "how much more patient a node gets when it misses replies and may itself be the slow one: it waits up to this many times the usual time in addition",
  ),
  // After so many transmissions, all nodes very probably know an update.
  gossipFactor: limit(
    3,
    1,
    20,
    "how often a node passes on each update about a member: this number times the natural logarithm of the number of members",
  ),
  // With the default, a message still fits into one packet.
  gossipBytesMax: limit(
    512,
    512,
    64 * KIB,
    "the maximum amount of gossip about members in one message; 512 bytes hold about twenty updates",
  ),
  pushPullIntervalMs: limit(
    30 * SECOND_MS,
    10,
    60 * MINUTE_MS,
    "the longest time between two comparisons of a node's whole table of members with that of a peer",
  ),
  clockSkewMsMax: limit(
    10 * SECOND_MS,
    10,
    60 * MINUTE_MS,
    "how far clocks may differ: timestamps further ahead do not advance a node's clock, and a node whose clock is this far off the median of its peers stops coordinating requests",
  ),

  writeAgeMsMax: limit(
    180 * MINUTE_MS,
    30,
    60_000 * MINUTE_MS,
    "how long a write may be in flight to a replica before it is rejected; tombstones are kept for longer (compare Cassandra's gc_grace_seconds), so that no late write brings a deleted value back",
  ),

  // Tombstone collection.
  tombstoneCollectionIntervalMs: limit(
    SECOND_MS,
    10,
    60 * MINUTE_MS,
    "how often a node looks for tombstones and expired values that have become due; while any are left, it continues sooner",
  ),
  collectedTombstonesMax: limit(
    1_600_000,
    16,
    100_000_000,
    "the maximum number of tombstones that a node remembers for a moment after it has removed them, so that anti-entropy does not bring them back",
  ),

  // Feeds.
  feedKeptMs: limit(
    24 * HOUR_MS,
    100,
    366 * 24 * HOUR_MS,
    "how long the journal of a feed keeps its entries; a reader that is away for longer has to read all keys again",
  ),
  feedBytesMax: limit(
    8192 * MIB,
    KIB,
    1024 * 1024 * MIB,
    "the largest journal of one feed on one node, at about 50 bytes and the key for each write; beyond it the oldest entries are deleted before `feedKeptMs`",
  ),
  feedReadersPendingMax: limit(
    256,
    1,
    10_000,
    "the maximum number of requests for changes that a node lets wait at once, and the most without `wait` that it serves; further ones are rejected",
  ),

  // Timestamps.
  stampBoundStepMs: limit(
    2 * SECOND_MS,
    10,
    10 * MINUTE_MS,
    "how far ahead of its clock a node saves an upper bound of its timestamps, so that it repeats none after a crash",
  ),

  // Storage.
  commitRowsMax: limit(
    1024,
    1,
    1_000_000,
    "the maximum number of records that are written to the disk in one group commit",
  ),
  pendingCommitBytesMax: limit(
    64 * MIB,
    MIB,
    1024 * MIB,
    "the total size of values that wait for the disk; further writes are rejected",
  ),
  walBytesMax: limit(
    32 * MIB,
    MIB,
    1024 * MIB,
    "the size at which the write-ahead log is copied into the store; at most a fortieth of the disk",
  ),
  diskReserveBytes: limit(
    64 * MIB,
    0,
    1024 * 1024 * MIB,
    "the free disk space that is kept for deletes; at most a twentieth of the disk",
  ),
  readThreadsMax: limit(
    8,
    0,
    64,
    "the maximum number of threads that wait for a slow disk instead of the event loop, at about 15 MB each while they are needed; 0 disables them",
  ),
  diskReadsPendingMax: limit(
    2048,
    1,
    1_000_000,
    "the maximum number of records that requests wait for from a slow disk; further requests are rejected",
  ),
  scanRowsMax: limit(
    1024,
    16,
    100_000,
    "the maximum number of records that a scan reads in one step, so that it does not hold up requests",
  ),
  scanBytesMax: limit(
    4 * MIB,
    64 * KIB,
    256 * MIB,
    "the maximum number of bytes of values that a scan reads in one step, so that it does not hold up requests",
  ),

  // Reads and writes.
  hedgeUnmeasuredMs: limit(20, 1, MINUTE_MS, "the delay of a hedged read while a replica's latency is not known"),
  hedgeMsMin: limit(1, 1, MINUTE_MS, "the shortest delay of a hedged read"),
  // The default is about the number of reads during one stall, before the stall is noticed.
  hedgeTokensMax: limit(
    256,
    1,
    1_000_000,
    "how many hedged reads a node can save up in quiet times, to spend them when a replica stalls",
  ),
  // The default is long enough for a p99, and short enough to follow the load of the day.
  latencyHalfLifeMs: limit(
    10 * SECOND_MS,
    100,
    60 * MINUTE_MS,
    "the age at which a measured latency counts half in the estimate of a replica's latency",
  ),
  peerProbeIntervalMs: limit(
    100,
    1,
    MINUTE_MS,
    "how often a slow replica that reads avoid still gets a read, to see whether it is fast again",
  ),
  lostUpdatesMax: limit(
    1000,
    0,
    100_000,
    "how many lost updates a node keeps for `murmur conflicts`; it also keeps this many overwrites that had no context",
  ),
  readRepairSpareAfterMs: limit(
    50,
    1,
    MINUTE_MS,
    "how long a read waits for a read repair before it sends the repair to one more replica",
  ),

  // Hints.
  hintAgeMsMax: limit(
    3 * HOUR_MS,
    SECOND_MS,
    7 * 24 * HOUR_MS,
    "how long hints are kept for a replica that is down; older writes reach it by anti-entropy",
  ),
  hintRowsMax: limit(
    100_000,
    0,
    10_000_000,
    "the maximum number of hints that are kept for one replica, each with its key and about 200 bytes in memory; 0 disables hinted handoff",
  ),
  hintBytesMax: limit(256 * MIB, 0, 64 * 1024 * MIB, "the maximum amount of disk space for the hints for one replica"),
  hintsOwedBytesMax: limit(
    64 * MIB,
    0,
    1024 * MIB,
    "the memory for writes that are kept until all replicas have replied, in case they must become hints; further ones are left to anti-entropy",
  ),
  hintBytesPendingMax: limit(
    16 * MIB,
    64 * KIB,
    1024 * MIB,
    "the total size of hints that wait for the disk; further ones are rejected",
  ),
  hintAnyAfterMs: limit(
    100,
    1,
    MINUTE_MS,
    "how long a write at the consistency level ANY waits for an acknowledgement before it is kept as hints",
  ),
  hintBatchRows: limit(128, 1, 10_000, "the maximum number of hints that are delivered in one message"),
  hintBatchBytes: limit(
    MIB / 4,
    KIB,
    16 * MIB,
    "the maximum number of bytes of hints that are delivered in one message; a larger hint is sent alone",
  ),
  // The rate is limited because a replica that is back has clients to serve.
  hintSecondBytes: limit(8 * MIB, KIB, 1024 * MIB, "the rate at which hints are delivered, in bytes per second"),
  hintRetryMs: limit(
    SECOND_MS,
    10,
    10 * MINUTE_MS,
    "the wait before hints are sent again to a replica that did not take them",
  ),
  hintFlushesPendingMax: limit(64, 1, 10_000, "the maximum number of requests that may wait until hints are delivered"),

  // Anti-entropy.
  syncIntervalMs: limit(
    2 * SECOND_MS,
    10,
    60 * MINUTE_MS,
    "how often a node runs anti-entropy with its next eight peers",
  ),
  syncBlockRowsMax: limit(
    32,
    8,
    65_536,
    "the maximum number of records of a block that anti-entropy compares one by one; a larger block is split",
  ),
  syncBlocksMax: limit(
    64,
    4,
    4096,
    "the maximum number of blocks of records that anti-entropy compares in one message",
  ),
  syncBatchRowsMax: limit(256, 8, 65_536, "the maximum number of records in one message of anti-entropy"),
  syncBatchBytesMax: limit(
    MIB,
    64 * KIB,
    16 * MIB,
    "the maximum number of bytes of records in one message of anti-entropy",
  ),
  syncFetchRowsMin: limit(
    64,
    1,
    1_000_000_000,
    "the minimum number of records of a block that anti-entropy fetches whole, without comparing them one by one, when the node lacks most of them",
  ),
  syncSegmentRows: limit(
    256,
    1,
    65_536,
    "how many cells of a wide row anti-entropy compares by one checksum; if a cell differs, this many cells are listed",
  ),
  // The default is enough for about 30 million cells.
  syncSegmentItemsMax: limit(
    131_072,
    8,
    16_777_216,
    "the maximum number of checksums of cells that a node keeps for wide rows that it is not comparing, at about 500 bytes of memory each",
  ),
  syncDeadlineMs: limit(5 * SECOND_MS, 10, 10 * MINUTE_MS, "the timeout of one request of anti-entropy"),
  storedBucketsMax: limit(
    10_000,
    1,
    1_000_000,
    "the maximum number of undeclared buckets whose names a node records; further ones work, but are not listed",
  ),
  listedBucketsMax: limit(1000, 1, 10_000, "the maximum number of stored buckets that a node lists in a report"),
  recordRepairsPendingMax: limit(
    1024,
    1,
    100_000,
    "the maximum number of corrupt records that wait to be repaired; further ones are repaired when they are read again",
  ),
  // A record that the disk cannot store fails the whole group commit, so it is not tried again at once.
  recordRepairRetryMs: limit(
    SECOND_MS,
    1,
    HOUR_MS,
    "the wait after the disk has failed to store a repaired record, which doubles with each further failure; " +
      "also the wait between reads of a corrupt record that may be the last copy of a write",
  ),
  recordRepairRetryMsMax: limit(
    10 * MINUTE_MS,
    1,
    24 * HOUR_MS,
    "the longest wait between two attempts to store a repaired record",
  ),
  scrubIntervalMs: limit(
    7 * 24 * HOUR_MS,
    SECOND_MS,
    24 * 24 * HOUR_MS,
    "how often the scrubber checks all records against their checksums",
  ),
  scrubBytesMax: limit(
    MIB,
    KIB,
    64 * MIB,
    "the maximum number of bytes of values that the scrubber checks in one step; 1 MiB takes about two milliseconds",
  ),
  storeRebuildIntervalMs: limit(
    HOUR_MS,
    SECOND_MS,
    7 * 24 * HOUR_MS,
    "the minimum time between two rebuilds of a corrupt store; if it becomes corrupt again sooner, its disk counts as broken",
  ),
  repairPatienceMs: limit(
    MINUTE_MS,
    SECOND_MS,
    24 * HOUR_MS,
    "how long `murmur repair` waits for a busy peer, and for corrupt records to be repaired",
  ),
  syncLeaseMs: limit(
    500,
    10,
    MINUTE_MS,
    "how long a node waits for a peer's next request of anti-entropy before it ends their exchange; during a long transfer it waits for syncDeadlineMs",
  ),
  // The default takes 1.3 MB, and gives each leaf 150 records at 10 million records.
  treeLeavesMax: limit(
    65_536,
    1,
    4_194_304,
    "the maximum number of leaves of a node's Merkle trees, at 20 bytes of memory each",
  ),
  treeSaveIntervalMs: limit(
    10 * MINUTE_MS,
    SECOND_MS,
    24 * 60 * MINUTE_MS,
    "the longest time between two saves of changed Merkle trees; after a crash, a node replays the changes since the last save",
  ),
  backgroundIdlePercent: limit(
    50,
    1,
    100,
    "the share of the event loop's time for background jobs while the cluster has no clients",
  ),
  backgroundBusyPercent: limit(
    25,
    1,
    100,
    "the share of the event loop's time for background jobs while this node or a peer has recently served normal requests",
  ),
  backgroundLagMs: limit(10, 1, MINUTE_MS, "the lag of the event loop above which background work gets less time"),
  backgroundPauseMsMax: limit(250, 1, MINUTE_MS, "the longest pause of background work"),
  syncRetryMs: limit(
    100,
    10,
    MINUTE_MS,
    "the wait before anti-entropy is tried again, by a rebuilding node or with a busy peer",
  ),
  settleMs: limit(
    2 * SECOND_MS,
    0,
    10 * MINUTE_MS,
    "how old a difference between replicas must be before anti-entropy repairs it; a younger one is most likely a write in flight",
  ),
} as const satisfies Record<string, Limit>;
