/**
 * Probes: rare code paths that some runs should take.
 *
 * A checker that finds nothing says little if the dangerous paths were never taken. Probes are read from the metrics
 * that operators see, so the store has no code for the simulator.
 */
import type { Failure } from "../core/coordinator/coordinator.js";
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
import { MINTER_SILENT, READ_FIRST } from "./workload.js";

/** The sum of a metric over all nodes. */
type Metered = (name: string, labels?: Record<string, string>) => number;

const FINISHED_BY_OTHERS = "murmur_transactions_finished_by_others_total";

const METERED: readonly (readonly [probe: string, isHit: (metered: Metered) => boolean])[] = [
  ["a read mended a replica", (metered) => metered("murmur_read_repairs_total") > 0],
  ["a write was beaten", (metered) => metered("murmur_superseded_writes_total") > 0],
  ["an unseen value was replaced", (metered) => metered("murmur_lost_updates_total", { kind: "stale" }) > 0],
  ["an acknowledged write was beaten", (metered) => metered("murmur_lost_updates_total", { kind: "beaten" }) > 0],
  ["a hedge won", (metered) => metered("murmur_hedges_total", { outcome: "won" }) > 0],
  ["a hedge was wasted", (metered) => metered("murmur_hedges_total", { outcome: "wasted" }) > 0],
  ["the budget refused a hedge", (metered) => metered("murmur_hedges_total", { outcome: "refused" }) > 0],
  ["a read was coalesced", (metered) => metered("murmur_reads_coalesced_total") > 0],
  ["requests were gathered", (metered) => metered("murmur_requests_gathered_total") > 0],
  ["increments were written together", (metered) => metered("murmur_increments_coalesced_total") > 0],
  ["a breaker opened", (metered) => metered("murmur_breaker_openings_total") > 0],
  ["expired work was dropped", (metered) => metered("murmur_expired_total") > 0],
  ["a member was suspected", (metered) => metered("murmur_suspicions_total") > 0],
  ["a suspicion was refuted", (metered) => metered("murmur_refutations_total") > 0],
  ["only helpers reached a member", (metered) => metered("murmur_indirect_probes_helped_total") > 0],
  ["a peer fell silent", (metered) => metered("murmur_peers_lost_total") > 0],
  ["a suspect counted as dead", (metered) => metered("murmur_members_dead_total") > 0],
  ["a store began a new life", (metered) => metered("murmur_incarnations_total") > 0],
  ["a damaged row was met", (metered) => metered("murmur_damaged_rows_total") > 0],
  ["a damaged row was healed", (metered) => metered("murmur_repaired_rows_total") > 0],
  ["a stray row was found", (metered) => metered("murmur_scrub_found_total", { kind: "stray" }) > 0],
  ["a lost row was found", (metered) => metered("murmur_scrub_found_total", { kind: "leaf" }) > 0],
  ["a stamp was insane", (metered) => metered("murmur_insane_stamps_total") > 0],
  ["a page of ids was stored", (metered) => metered("murmur_id_pages_total", { event: "stored" }) > 0],
  ["a page of ids was read", (metered) => metered("murmur_id_pages_total", { event: "read" }) > 0],
  ["a row was forgotten", (metered) => metered("murmur_tombstones_collected_total") > 0],
  ["a cleared cell was purged", (metered) => metered("murmur_purged_cells_total") > 0],
  ["an id was forgotten", (metered) => metered("murmur_idempotency_keys_collected_total") > 0],
  ["an old copy's row was dropped", (metered) => metered("murmur_dropped_rows_total") > 0],
  ["a stale carrier was refused", (metered) => metered("murmur_stale_entries_total") > 0],
  ["a vote to forget was broken off", (metered) => metered("murmur_tombstone_votes_broken_total") > 0],
  ["a clock was found off", (metered) => metered("murmur_clock_verdicts_total", { verdict: "off" }) > 0],
  ["a clock was right again", (metered) => metered("murmur_clock_verdicts_total", { verdict: "right" }) > 0],
  ["an owner that rebuilds was not counted", (metered) => metered("murmur_uncounted_answers_total") > 0],
  ["ANY was acknowledged by hints alone", (metered) => metered("murmur_any_by_hints_total") > 0],
  ["a sync was broken off", (metered) => metered("murmur_syncs_total", { end: "broken" }) > 0],
  ["a sync found its peer busy", (metered) => metered("murmur_syncs_total", { end: "busy" }) > 0],
  ["a sync moved rows", (metered) => metered("murmur_sync_rows_total") > 0],
  ["a wide row was compared by segments", (metered) => metered("murmur_sync_spans_total", { step: "list" }) > 0],
  ["a part of a wide row was fetched", (metered) => metered("murmur_sync_spans_total", { step: "fetch" }) > 0],
  ["a write went through a relay", (metered) => metered("murmur_relayed_writes_total") > 0],
  ["a relay was late", (metered) => metered("murmur_relay_fallbacks_total", { reason: "late" }) > 0],
  ["a relay refused", (metered) => metered("murmur_relay_fallbacks_total", { reason: "refused" }) > 0],
  ["a hint was kept", (metered) => metered("murmur_hints_kept_total") > 0],
  ["a hint was delivered", (metered) => metered("murmur_hints_delivered_total") > 0],
  ["a hint was dropped", (metered) => metered("murmur_hints_dropped_total") > 0],
  ["a hint was refused at a bound", (metered) => metered("murmur_hints_refused_total") > 0],
  ["less important work was shed", (metered) => metered("murmur_shed_total") > 0],
  [
    "an owner that does not vote was to mint",
    (metered) => metered("murmur_updates_total", { status: "rebuilding" }) > 0,
  ],
  ["a write was repeated", (metered) => metered("murmur_writes_repeated_total") > 0],
  ["a silent minter was stood in for", (metered) => metered("murmur_updates_repeated_total") > 0],
  ["a feed read a key again", (metered) => metered("murmur_feed_keys_read_total", { from: "replicas" }) > 0],
  ["a hint expired", (metered) => metered("murmur_hints_expired_total") > 0],
  ["a read had an agreed change decided", (metered) => metered("murmur_agreement_reads_settled_total") > 0],
  ["a transaction began anew", (metered) => metered("murmur_transaction_conflicts_total", { outcome: "retried" }) > 0],
  ["others completed a transaction", (metered) => metered(FINISHED_BY_OTHERS, { outcome: "committed" }) > 0],
  ["others undid a transaction", (metered) => metered(FINISHED_BY_OTHERS, { outcome: "aborted" }) > 0],
  ["a request began again in a new layout", (metered) => metered("murmur_requests_restarted_total") > 0],
];

/** Probes that compare the layout at the end of a run with the first one. */
const MOVED: readonly (readonly [probe: string, isHit: (first: Layout, last: Layout) => boolean])[] = [
  ["partitions moved to a new member", (first, last) => hasOwnerBeyond(last, first)],
  ["partitions moved away from a former member", hasOwnerBeyond],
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
  const metered: Metered = (name, labels) =>
    cluster.ids.reduce((sum, node) => sum + cluster.meter(node).sum(name, labels), 0);
  const hit = METERED.filter(([, isHit]) => isHit(metered)).map(([probe]) => probe);
  const failed = FAILURES.filter((kind) => failures.has(kind)).map(failureProbe);
  return [
    ...hit,
    ...MOVED.filter(([, isHit]) => isHit(cluster.layout, cluster.topology.old)).map(([probe]) => probe),
    ...failed,
    ...NOTED.filter((probe) => noted.has(probe)),
    ...FAULT_KINDS.filter((kind) => faults.has(kind)).map(faultProbe),
  ];
}

/** Whether a layout has an owner that is no member of the other one. */
function hasOwnerBeyond({ owners }: Layout, other: Layout): boolean {
  return owners.flat(2).some((owner) => !other.members.some(({ id }) => id === owner));
}

function faultProbe(kind: string): string {
  return `a fault struck: ${kind}`;
}

function failureProbe(kind: Failure["kind"]): string {
  return `an operation failed: ${kind}`;
}
