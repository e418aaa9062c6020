/**
 * All metrics of a node: their kinds, labels and help texts.
 *
 * The rest of the code counts by name only. The texts here appear in the scrapes (`# HELP`) and on the page
 * docs/reference/metrics.md, which is made from this file.
 */
import { JOB_NAMES } from "../../core/jobs/job.js";
import { GROWTH_CAUSES } from "../../core/repair/collection/dead-records.js";

export type Kind = "counter" | "gauge" | "histogram";

export interface Metric {
  readonly kind: Kind;
  /** What the metric measures, in one sentence. */
  readonly help: string;
  /**
   * The possible values of each label, such as "late, refused". A single word between commas, colons or semicolons is a
   * value, and its series exists with 0 from the start. Several words are an explanation.
   */
  readonly labels: Readonly<Record<string, string>>;
}

type Metrics = Readonly<Record<string, Metric>>;
type Labels = Metric["labels"];

const counter = (help: string, labels: Labels = {}): Metric => ({ kind: "counter", help, labels });
const gauge = (help: string, labels: Labels = {}): Metric => ({ kind: "gauge", help, labels });
const histogram = (help: string, labels: Labels): Metric => ({ kind: "histogram", help, labels });

const LEVEL = "the consistency level of the request";
const PEER = "the other node";
const BUCKET = "the first 50 buckets of the cluster file; other for the rest";

const NODE: Metrics = {
  murmur_ready: gauge("1 if /health/ready answers 200, else 0."),
  murmur_rebuilding_partitions: gauge("Partitions of this node that do not have all of their data yet."),
  murmur_certificate_expires_seconds: gauge(
    "When the certificate of this node expires, or its certificate authority (CA) if that is earlier, in seconds since 1970; 0 without a certificate.",
  ),
  murmur_authority_expires_seconds: gauge(
    "When the certificate authority (CA) that signed the certificate of this node expires, in seconds since 1970; 0 without a certificate.",
  ),
  murmur_build_info: gauge("Always 1. Its label tells which version runs.", { version: "the version of MurmurDB" }),
};

const REQUESTS: Metrics = {
  murmur_reads_total: counter("Reads that this node coordinated. Each key of a batch counts.", {
    level: LEVEL,
    result: "ok, not-found, or the failure's code",
  }),
  murmur_writes_total: counter("Writes that this node coordinated. Each write of a batch counts.", {
    level: LEVEL,
    result: "ok, or the failure's code",
  }),
  murmur_request_seconds: histogram("The time from the last byte of a request to its response.", {
    operation: "read, write, batch, list",
  }),
  murmur_bucket_requests_total: counter("Reads and writes by bucket. Each key of a batch counts.", {
    bucket: BUCKET,
    operation: "read, write",
    result: "ok; failed: by no fault of the client",
  }),
  murmur_bucket_request_seconds: histogram(
    "As murmur_request_seconds, by bucket. A batch counts for each of its buckets.",
    {
      bucket: BUCKET,
      operation: "read, write, batch, list",
    },
  ),
  murmur_redis_commands_total: counter("Commands of Redis clients.", { command: "its name" }),
  murmur_redis_errors_total: counter("Error replies to Redis clients, also those among the replies of an EXEC.", {
    code: "the first word other than PIPELINED, such as TRYAGAIN; timeout: a write that may have been applied; other: a script's own code",
  }),
  murmur_pages_total: counter("Pages of listings and of queries of indexes that this node coordinated.", {
    operation: "list, find",
    result: "ok, or the problem's code",
  }),
  murmur_slow_requests_total: counter("Requests that took `slowRequestMs` or longer, without long polls."),
  murmur_dynamodb_requests_total: counter("Requests of DynamoDB's clients.", {
    operation: "its name, or unsupported",
    result: "ok, or the type of the error",
  }),
  murmur_dynamodb_expired_total: counter("Items that this node has deleted because their time to live was over."),
  murmur_requests_refused_total: counter("Requests that were refused before any replica was asked.", {
    code: "the problem's code",
  }),
  murmur_internal_errors_total: counter("Requests that failed because of a bug in this node. Its log has the cause.", {
    protocol: "http, redis, dynamodb",
  }),
  murmur_access_refused_total: counter("Requests refused because of their token, or because they had none.", {
    reason: "missing, unknown, expired, role, not-known-yet",
  }),
  murmur_access_anonymous_total: counter("Requests that were served without a token, because of security.anonymous."),
  murmur_requests_admitted: gauge("Requests in progress, from their first line to the end of their response."),
  murmur_requests_queued: gauge("Large requests that wait in the request queue."),
  murmur_queue_wait_seconds_total: counter("The time that large requests have waited in the request queue."),
  murmur_requests_pending: gauge("Requests that wait for replicas. Each item of a batch counts."),
  murmur_body_bytes_pending: gauge("Bytes of request bodies that are being received or stored."),
  murmur_read_bytes_pending: gauge("Bytes of reads that count toward readBytesPendingMax."),
  murmur_read_waits_total: counter("Large reads that found no room within readBytesPendingMax.", {
    outcome: "resumed, refused",
  }),
  murmur_connections: gauge("Open connections of clients."),
  murmur_connections_refused_total: counter("Connections refused because connectionsMax were open."),
  murmur_answers_cut_total: counter("Responses cut off because the client did not read them."),
  murmur_event_listeners: gauge("Clients that listen to /v1/events."),
  murmur_event_listeners_dropped_total: counter("Listeners of /v1/events that read too slowly and were disconnected."),
  murmur_published_total: counter("Messages that clients have published through this node."),
  murmur_subscriptions: gauge(
    "Subscriptions to channels and patterns at this node, and one for each of their streams.",
  ),
  murmur_subscription_gaps_total: counter("How often subscribers may have missed messages.", {
    cause: "peer: one went down, or its messages were lost; slow: a subscriber did not read them",
  }),
};

const OVERLOAD: Metrics = {
  murmur_shed_total: counter("Requests of clients and peers refused by load shedding.", {
    work: "from clients: read, write, many, or large if the request queue has refused it; from peers: read, write, repair, scan",
    from: "client, peer",
  }),
  murmur_expired_total: counter("Requests of peers that were not executed, because their deadline had passed.", {
    work: "read, write, repair, scan",
  }),
  murmur_frames_dropped_total: counter("Frames to peers that were dropped, because the queue of their lane was full.", {
    lane: "control, small, bulk",
  }),
  murmur_retries_total: counter("Requests to another replica, because the first one was overloaded.", {
    outcome: "sent, refused",
  }),
  murmur_breaker_openings_total: counter("How often the circuit breaker of a peer opened.", { peer: PEER }),
  murmur_breaker_open: gauge("1 while the circuit breaker of a peer is open, else 0.", { peer: PEER }),
  murmur_reads_coalesced_total: counter("Reads that shared the quorum request of another read of the same key."),
  murmur_requests_gathered_total: counter(
    "Reads and writes that arrived together, and shared their messages to peers.",
  ),
  murmur_requests_direct_total: counter("Gets, puts and deletes that were answered on the direct path."),
  murmur_session_catch_ups_total: counter("Reads and writes of sessions that had to ask all replicas.", {
    outcome: "found, reset, failed",
  }),
  murmur_conditional_reads_total: counter(
    "Responses of replicas to reads of a large state whose digest they were sent.",
    { outcome: "same, changed" },
  ),
  murmur_reads_cached_total: counter("Reads of hot keys that were answered from the cache."),
};

const READS_AND_WRITES: Metrics = {
  murmur_peer_seconds: histogram("The time that another node takes to answer a read.", { peer: PEER }),
  murmur_hedges_total: counter("Additional requests of hedged reads.", {
    outcome: "sent, won, wasted, cancelled, refused, postponed",
  }),
  murmur_read_repairs_total: counter(
    "Replicas that a read found behind, and to which it sent the merged state (read repair).",
  ),
  murmur_uncounted_answers_total: counter(
    "Answers of replicas that are rebuilding: merged, but not counted towards the consistency level.",
  ),
  murmur_superseded_writes_total: counter(
    "Writes that met a higher timestamp at a replica. If that was there before their call, they are sent again once.",
  ),
  murmur_lost_updates_total: counter(
    "Writes to registers that replaced a write, or lost to one, that their client had not read.",
    {
      kind: "stale, blind, beaten, apart; type: in a bucket of type redis",
    },
  ),
  murmur_updates_total: counter(
    "Changes of counters, sets, maps and siblings that were requested from this node as a replica.",
    {
      status:
        "updated, refused, or why not: rebuilding, clock-skew, unconfirmed, absent, overloaded, disk-full, damaged, stale, malformed",
    },
  ),
  murmur_id_pages_total: counter("Pages with the older idempotency keys of busy agreed keys, at their proposer.", {
    event:
      "stored: a majority has a new page; read: a page was not in memory; missed: no replica had a page, so writes failed",
  }),
  murmur_agreement_reads_settled_total: counter(
    "Reads of agreed buckets that found a write under way, or left half done, and had it decided by consensus first.",
  ),
  murmur_transaction_commits_total: counter("Transactions that this node has coordinated and committed."),
  murmur_transaction_conflicts_total: counter("Attempts of transactions that did not commit because of other writes.", {
    outcome: "refused: a condition did not hold; retried: the node began another attempt",
  }),
  murmur_transactions_finished_by_others_total: counter(
    "Keys at which this node finished another request's transaction, which was abandoned, slow, or in the way of an older one.",
    { outcome: "committed, aborted" },
  ),
  murmur_updates_repeated_total: counter(
    "Changes with an Idempotency-Key that were sent to another replica, because the first did not answer.",
  ),
  murmur_updates_merged_total: counter(
    "Changes of a counter, set or map whose result needed a merge, because a replica held changes that they had not seen.",
  ),
  murmur_fields_raised_total: counter(
    "Writes of a map whose plain fields got a higher timestamp, because an earlier value had one from a clock that is ahead.",
  ),
  murmur_writes_repeated_total: counter(
    "Puts and deletes of registers that their client has repeated or hedged, or must follow with a second round.",
  ),
  murmur_requests_restarted_total: counter(
    "Reads and writes that began again within their deadline, because the layout changed while they ran.",
  ),
  murmur_increments_coalesced_total: counter(
    "Increments that were added to an earlier one and written together with it.",
  ),
  murmur_edits_coalesced_total: counter("Changes of a set or map that shared the write of an earlier one."),
  murmur_any_by_hints_total: counter("Writes with the consistency level ANY that were acknowledged by hints alone."),
  murmur_relayed_writes_total: counter("Writes sent to another datacenter through one of the replicas there."),
  murmur_relay_fallbacks_total: counter("Relayed writes that also had to be sent to the replicas directly.", {
    reason: "late, refused",
  }),
  murmur_siblings_warned_total: counter("Reads and writes that met a key with siblingsWarn siblings or more.", {
    bucket: "as in the cluster file; * for all others",
  }),
  murmur_large_keys_warned_total: counter("Changes of a collection that has half of its largest size or more."),
  murmur_dead_cells_passed_total: counter("Deleted or expired cells, keys and index entries that reads had to pass.", {
    read: "range, at the coordinator; list, find, at each replica",
  }),
  murmur_user_merges_total: counter("Reads that called the merge function of a bucket.", {
    result: "merged, failed, timeout, busy",
  }),
};

const HINTS: Metrics = {
  murmur_hints_pending: gauge("Hints that wait: records kept for a replica that missed writes.", {
    target: "the replica",
  }),
  murmur_hints_kept_total: counter("Hints stored."),
  murmur_hints_delivered_total: counter("Hints that were delivered to their replica."),
  murmur_hints_expired_total: counter("Hints dropped because they were too old."),
  murmur_hints_refused_total: counter("Hints that were not stored. Anti-entropy brings these records instead.", {
    reason: "age, bytes, count, busy, disk, owed, malformed, foreign",
  }),
  murmur_hints_dropped_total: counter("Hints dropped for another reason than age.", {
    reason: "damaged, refused, stale, bound",
  }),
};

const REPAIR: Metrics = {
  murmur_syncs_total: counter("Anti-entropy exchanges with a peer that this node began.", {
    end: "complete, broken, busy",
  }),
  murmur_sync_rows_total: counter("Records that were transferred by anti-entropy.", { direction: "pulled, pushed" }),
  murmur_sync_spans_total: counter("Parts of wide rows in which anti-entropy looked for differences.", {
    step: "split, list, fetch",
  }),
  murmur_scrubbed_rows_total: counter("Records that the scrubber checked against their checksums."),
  murmur_scrub_found_total: counter("Damage found by the scrubber.", { kind: "row, stray, leaf, gap, order, entry" }),
  murmur_indexes_building: gauge("Indexes that this node has not built yet."),
  murmur_unindexed_values_total: counter(
    "Values that this replica stored without an entry in an index of their bucket.",
    {
      bucket: "the bucket of the index",
      index: "the name of the index",
      reason: "one of not-json or missing-field or not-scalar or not-array",
    },
  ),
  murmur_index_reads_total: counter(
    "Keys that queries read after finding them, because the replicas had not sent equal values with their entries.",
  ),
  murmur_index_stale_entries_total: counter("Entries that queries left out, because the key no longer matched."),
  murmur_reads_ahead_total: counter("Reads that a background thread prefetched, because the disk was slow."),
  murmur_damaged_rows_total: counter("Damaged records met while reading the store."),
  murmur_repaired_rows_total: counter("Damaged records that were replaced with those of other replicas."),
  murmur_store_rebuilds_total: counter("Rebuilds of the whole store, because its keys were out of order.", {
    end: "complete, failed",
  }),
  murmur_partitions_lost: gauge(
    "Partitions in which writes may be lost, because too many disks were replaced or corrupt at once.",
    {
      owners: "majority, all: how many of the replicas had an empty disk",
    },
  ),
  murmur_incarnations_total: counter("How often the store began a new incarnation, because it may have lost writes."),
};

const DISK: Metrics = {
  murmur_rows: gauge("Records that this node stores, including tombstones."),
  murmur_store_bytes: gauge("The size of the store's files. The log is SQLite's write-ahead log and the redo log.", {
    file: "database, log",
  }),
  murmur_store_free_bytes: gauge("Free bytes within the database file, which later writes use."),
  murmur_disk_free_bytes: gauge("Free bytes of the file system with the data directory."),
  murmur_disk_slow_sync_seconds: gauge(
    "While the disk is slow or hangs, how long its latest slow sync has taken so far; otherwise 0.",
  ),
  murmur_disk_refusals_total: counter(
    "Writes to this node's store that were refused: only the reserve for deletes is free on its disk, its commits keep failing, or its files are gone. In the last two cases the node's own trial writes count too.",
  ),
};

const TOMBSTONES: Metrics = {
  murmur_tombstones_collected_total: counter("Tombstones and expired values that were removed."),
  murmur_idempotency_keys_collected_total: counter("Records from which old Idempotency-Keys were removed."),
  murmur_tombstones_waiting: gauge(
    "Tombstones and expired values whose first replica this node is, and that wait for the votes of all replicas.",
  ),
  murmur_tombstone_lag_seconds: gauge("How long the tombstones of the last round of votes had been due."),
  murmur_backup_age_seconds: gauge(
    "The time since `murmur backup` last succeeded for this node; without that, since its own backup or its start.",
  ),
  murmur_archive_lag_seconds: gauge("The age of the last file of this node's archive. Up to 10 is normal."),
  murmur_archive_backup_failing: gauge(
    "1 if the backup that this node should make of itself has failed or cannot begin, else 0.",
  ),
  murmur_archive_needs_backup: gauge("1 if this node has no backup since its archive began or had a gap, else 0."),
  murmur_shelved_records: gauge("Records on this node's shelf, which nobody has deleted and no request can read."),
  murmur_misconfigured_buckets: gauge("Buckets that this node refuses, because its cluster file contradicts the data."),
  murmur_dead_records_growing: gauge("1 if `murmur_tombstones_waiting` has grown for a day, and otherwise 0.", {
    cause: Object.keys(GROWTH_CAUSES).join(", "),
  }),
  murmur_stripped_values_total: counter(
    "Expired values whose bytes this node has had removed at all replicas, before their records go.",
  ),
  murmur_tombstone_votes_broken_total: counter(
    "Tombstones that were kept, because a replica had changed or was missing at the second vote.",
  ),
  murmur_clears_total: counter("Ranges of cells that this node has cleared for clients."),
  murmur_purged_cells_total: counter("Cells of cleared ranges that this node has removed from its store."),
  murmur_dropped_rows_total: counter(
    "Old records of a restored disk that were deleted or shelved, because no other replica has them.",
  ),
  murmur_stale_entries_total: counter(
    "Records from other nodes that were refused, because they had been on their way for too long.",
  ),
};

const FEEDS: Metrics = {
  murmur_feed_journal_bytes: gauge("The size of the journal of a feed on this node, about.", {
    bucket: "each bucket that has a feed",
  }),
  murmur_feed_readers: gauge("Requests for changes that this node serves or lets wait."),
  murmur_feed_pages_total: counter("Requests for changes that this node coordinated.", {
    result: "ok, failed, cursor-expired, bad-cursor, no-feed, too-many-readers",
  }),
  murmur_feed_changes_total: counter("Changes that this node delivered to readers."),
  murmur_feed_round_seconds: histogram(
    "The time to ask all nodes for their next entries and to read those keys, without the waiting for changes.",
    {},
  ),
  murmur_feed_entries_read_total: counter("Entries of this node's journals that were read for readers, wanted or not."),
  murmur_feed_keys_read_total: counter(
    "Changed keys that this node read for readers: from the states that came with the journals, or by asking the replicas again.",
    { from: "journals, replicas" },
  ),
};

/** The label is not called `job`, because Prometheus sets that one itself. */
const JOB = { name: "the job, as in `murmur jobs`" };

const JOBS: Metrics = {
  murmur_job_passes_total: counter("Complete passes of a background job.", { name: JOB_NAMES.join(", ") }),
  murmur_job_records_total: counter("Records that a job has read or deleted.", JOB),
  murmur_background_wait_seconds_total: counter(
    "The time that clients' background requests have waited, to yield to normal ones. The durations of requests leave it out.",
  ),
  murmur_job_seconds_total: counter("The event loop's time that the steps of a job have taken.", JOB),
  murmur_job_progress_ratio: gauge(
    "The share of a job's pass that is done: 1 between passes, 0 if its end is unknown.",
    JOB,
  ),
  murmur_job_blocked: gauge("1 if a job cannot go on, else 0.", JOB),
  murmur_job_last_pass_age_seconds: gauge(
    "The time since a job's last complete pass, or else since the node's start.",
    JOB,
  ),
  murmur_job_last_pass_duration_seconds: gauge(
    "How long a job's last complete pass took; 0 before the first one.",
    JOB,
  ),
};

const MEMBERS: Metrics = {
  murmur_member_unreachable: gauge(
    "1 while this node does not reach a member, which is down or cut off from it, or while their link keeps breaking.",
    {
      peer: PEER,
    },
  ),
  murmur_datacenter_lag_seconds: gauge(
    "How far another datacenter is behind this node at most: it has all writes that this node had so long ago. It is 0 if it lacks none.",
    { datacenter: "the datacenter that is behind" },
  ),
  murmur_replica_lagging: gauge(
    "1 while this node, as a coordinator, asks a replica last because its writes or pings have lagged for 400 ms, or its writes time out. It is 0 for a node that is down or was removed.",
    { peer: "the replica, which may be this node" },
  ),
  murmur_peers_lost_total: counter("How often a peer stopped answering this node."),
  murmur_link_breaks_total: counter(
    "How often this node lost a member or its connection to it, without an announced stop.",
    { peer: PEER },
  ),
  murmur_suspicions_total: counter("Suspicions of other members that this node began or confirmed."),
  murmur_members_dead_total: counter("Suspected members that this node was the first to declare dead."),
  murmur_refutations_total: counter("Suspicions of this node that it refuted."),
  murmur_indirect_probes_helped_total: counter("Probes that succeeded only through another node."),
  murmur_clock_verdicts_total: counter("How often this node found that its own clock is off, or right again.", {
    verdict: "off, right",
  }),
  murmur_insane_stamps_total: counter("Timestamps that are too far in the future to advance this node's clock."),
  murmur_sent_bytes_total: counter("Bytes sent to other nodes.", { datacenter: "the receiver's" }),
  murmur_malformed_frames_total: counter("Frames from peers that could not be decoded."),
};

/** The metrics, grouped by the headings of docs/reference/metrics.md. */
export const METRIC_GROUPS: Readonly<Record<string, Metrics>> = {
  "The node": NODE,
  Requests: REQUESTS,
  Overload: OVERLOAD,
  "Reads and writes": READS_AND_WRITES,
  Hints: HINTS,
  Repair: REPAIR,
  Disk: DISK,
  Tombstones: TOMBSTONES,
  Feeds: FEEDS,
  "Background jobs": JOBS,
  "Members, clocks and the network": MEMBERS,
};

export const METRICS: Metrics = Object.assign({}, ...Object.values(METRIC_GROUPS));
