/**
 * Probes: rare code paths that some runs should take.
 *
 * A checker that finds nothing says little if the dangerous paths were never taken. Probes are read from the metrics
 * that operators see, so the store has no code for the simulator.
 */

import type { Failure } from "../core/coordinator/requests.js";
import type { Labels } from "../core/ports.js";
import type { Layout } from "../core/ring/layout.js";
import { AGREED_PROBES } from "./agreed-clients.js";
import { LOG_PROBES } from "./checkers/cluster-log.js";
import { BESIDE_DELETE } from "./checkers/counter-model.js";
import { ADD_WON, FIELD_HIDDEN } from "./checkers/map-model.js";
import { RANGE_CUT, RANGE_GAP } from "./checkers/row-checker.js";
import { SIBLING_EXPIRED } from "./checkers/siblings-model.js";
import { CLEAR_DELIVERED, CURSOR_EXPIRED } from "./feed-reader.js";
import { FAULT_KINDS } from "./script/draw-faults.js";
import type { SimCluster } from "./sim-cluster.js";
import { BATCH_SENT, LARGE_VALUE, MINTER_SILENT, READ_FIRST, STRANDED } from "./workload.js";

const FINISHED_BY_OTHERS = "murmur_transactions_finished_by_others_total";

/** Probes that are hit if any node has counted a metric with these labels. */
const METERED: readonly (readonly [probe: string, metric: string, labels?: Labels])[] = [
  ["a read mended a replica", "murmur_read_repairs_total"],
  ["a write was beaten", "murmur_superseded_writes_total"],
  ["an unseen value was replaced", "murmur_lost_updates_total", { kind: "stale" }],
  ["an acknowledged write was beaten", "murmur_lost_updates_total", { kind: "beaten" }],
  ["a hedge won", "murmur_hedges_total", { outcome: "won" }],
  ["a hedge was wasted", "murmur_hedges_total", { outcome: "wasted" }],
  ["the budget refused a hedge", "murmur_hedges_total", { outcome: "refused" }],
  ["a read was coalesced", "murmur_reads_coalesced_total"],
  ["a replica had the cached collection", "murmur_conditional_reads_total", { outcome: "same" }],
  ["requests were gathered", "murmur_requests_gathered_total"],
  ["increments were written together", "murmur_increments_coalesced_total"],
  ["edits shared a write", "murmur_edits_coalesced_total"],
  ["a large request waited", "murmur_queue_wait_seconds_total"],
  ["a large request was refused", "murmur_shed_total", { work: "large" }],
  ["a breaker opened", "murmur_breaker_openings_total"],
  ["expired work was dropped", "murmur_expired_total"],
  ["a member was suspected", "murmur_suspicions_total"],
  ["a suspicion was refuted", "murmur_refutations_total"],
  ["only helpers reached a member", "murmur_indirect_probes_helped_total"],
  ["a peer fell silent", "murmur_peers_lost_total"],
  ["a suspect counted as dead", "murmur_members_dead_total"],
  ["a store began a new life", "murmur_incarnations_total"],
  ["a damaged row was met", "murmur_damaged_rows_total"],
  ["a damaged row was healed", "murmur_repaired_rows_total"],
  ["a stray row was found", "murmur_scrub_found_total", { kind: "stray" }],
  ["a lost row was found", "murmur_scrub_found_total", { kind: "leaf" }],
  ["a stamp was insane", "murmur_insane_stamps_total"],
  ["a page of ids was stored", "murmur_id_pages_total", { event: "stored" }],
  ["a page of ids was read", "murmur_id_pages_total", { event: "read" }],
  ["a row was forgotten", "murmur_tombstones_collected_total"],
  ["a cleared cell was purged", "murmur_purged_cells_total"],
  ["an id was forgotten", "murmur_idempotency_keys_collected_total"],
  ["an old copy's row was dropped", "murmur_dropped_rows_total"],
  ["a stale carrier was refused", "murmur_stale_entries_total"],
  ["a vote to forget was broken off", "murmur_tombstone_votes_broken_total"],
  ["a clock was found off", "murmur_clock_verdicts_total", { verdict: "off" }],
  ["a clock was right again", "murmur_clock_verdicts_total", { verdict: "right" }],
  ["an owner that rebuilds was not counted", "murmur_uncounted_answers_total"],
  ["ANY was acknowledged by hints alone", "murmur_any_by_hints_total"],
  ["a sync was broken off", "murmur_syncs_total", { end: "broken" }],
  ["a sync found its peer busy", "murmur_syncs_total", { end: "busy" }],
  ["a sync moved rows", "murmur_sync_rows_total"],
  ["a wide row was compared by segments", "murmur_sync_spans_total", { step: "list" }],
  ["a part of a wide row was fetched", "murmur_sync_spans_total", { step: "fetch" }],
  ["a write went through a relay", "murmur_relayed_writes_total"],
  ["a relay was late", "murmur_relay_fallbacks_total", { reason: "late" }],
  ["a relay refused", "murmur_relay_fallbacks_total", { reason: "refused" }],
  ["a hint was kept", "murmur_hints_kept_total"],
  ["a hint was delivered", "murmur_hints_delivered_total"],
  ["a hint was dropped", "murmur_hints_dropped_total"],
  ["a hint was refused at a bound", "murmur_hints_refused_total"],
  ["less important work was shed", "murmur_shed_total"],
  ["an owner that does not vote was to mint", "murmur_updates_total", { status: "rebuilding" }],
  ["a write was repeated", "murmur_writes_repeated_total"],
  ["a silent minter was stood in for", "murmur_updates_repeated_total"],
  ["a change ended on a merged state", "murmur_updates_merged_total"],
  ["a field was raised", "murmur_fields_raised_total"],
  ["a feed read a key again", "murmur_feed_keys_read_total", { from: "replicas" }],
  ["a hint expired", "murmur_hints_expired_total"],
  ["a read had an agreed change decided", "murmur_agreement_reads_settled_total"],
  ["a transaction began anew", "murmur_transaction_conflicts_total", { outcome: "retried" }],
  ["others completed a transaction", FINISHED_BY_OTHERS, { outcome: "committed" }],
  ["others undid a transaction", FINISHED_BY_OTHERS, { outcome: "aborted" }],
  ["a request began again in a new layout", "murmur_requests_restarted_total"],
];

/** Probes that compare the layout at the end of a run with the first one. */
const MOVED: readonly (readonly [probe: string, isHit: (first: Layout, last: Layout) => boolean])[] = [
  ["partitions moved to a new member", (first, last) => hasReplicaBeyond(last, first)],
  ["partitions moved away from a former member", hasReplicaBeyond],
];

const FAILURES: readonly Failure["kind"][] = [
  "unavailable",
  "timeout",
  "failed",
  "disk-full",
  "clock-skew",
  "too-many-siblings",
];

/** Probes that the clients and their models report. */
const NOTED: readonly string[] = [
  MINTER_SILENT,
  BESIDE_DELETE,
  READ_FIRST,
  STRANDED,
  BATCH_SENT,
  LARGE_VALUE,
  FIELD_HIDDEN,
  ADD_WON,
  RANGE_CUT,
  RANGE_GAP,
  SIBLING_EXPIRED,
  CURSOR_EXPIRED,
  CLEAR_DELIVERED,
  ...AGREED_PROBES,
  ...Object.values(LOG_PROBES),
];

/** All probes. */
export const PROBES: readonly string[] = [
  ...METERED.map(([probe]) => probe),
  ...MOVED.map(([probe]) => probe),
  ...FAILURES.map(failureProbe),
  ...NOTED,
  ...FAULT_KINDS.map(faultProbe),
];

/** The probes that a run hit. */
export function probesOf(
  cluster: SimCluster,
  failures: ReadonlyMap<Failure["kind"], number>,
  faults: ReadonlyMap<string, number>,
  noted: ReadonlySet<string>,
): string[] {
  const isCounted = (metric: string, labels?: Labels) =>
    cluster.ids.some((node) => cluster.meter(node).sum(metric, labels) > 0);
  const hit = METERED.filter(([, metric, labels]) => isCounted(metric, labels)).map(([probe]) => probe);
  const failed = FAILURES.filter((kind) => failures.has(kind)).map(failureProbe);
  return [
    ...hit,
    ...MOVED.filter(([, isHit]) => isHit(cluster.layout, cluster.topology.old)).map(([probe]) => probe),
    ...failed,
    ...NOTED.filter((probe) => noted.has(probe)),
    ...FAULT_KINDS.filter((kind) => faults.has(kind)).map(faultProbe),
  ];
}

/** Whether a layout has a replica that is no member of the other one. */
function hasReplicaBeyond({ owners: replicas }: Layout, other: Layout): boolean {
  return replicas.flat(2).some((replica) => !other.members.some(({ id }) => id === replica));
}

function faultProbe(kind: string): string {
  return `a fault struck: ${kind}`;
}

function failureProbe(kind: Failure["kind"]): string {
  return `an operation failed: ${kind}`;
}
