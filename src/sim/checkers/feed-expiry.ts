/**
 * The reasons for which the cursor of a feed may expire. Each must have happened since the cursor's watermark. Kills, new
 * disks and changes of the layout alone are none.
 */
import { type Cursor, placeOf } from "../../core/feed/feed-cursor.js";
import { ALL_JOURNALS, entryIn, feedOfKey, sizeOf } from "../../core/feed/journal.js";
import type { NodeId } from "../../core/ports.js";
import { skewMsMax } from "../../core/replica/entry-age.js";
import { isSoundRecord } from "../../core/replica/storage-keys.js";
import type { ClockHistory } from "../clock-history.js";
import { SIM_ENTRIES_MAX } from "../invariants.js";
import type { LossHistory } from "../loss-history.js";
import type { SimCluster } from "../sim-cluster.js";

interface ExpiryHost {
  readonly cluster: SimCluster;
  readonly clocks: ClockHistory;
  readonly losses: LossHistory;
}

/** Whether a cursor had a reason to expire with this message. `unawareMs` is when a node last did not know the feed. */
export function mayExpire(host: ExpiryHost, cursor: Cursor, detail: string, unawareMs: number): boolean {
  const { cluster, clocks, losses } = host;
  const { limits } = cluster.config;
  // Nodes cannot tell what happened shortly before the watermark from what happened after it.
  const doubtedMs = cursor.mark.timeUs / 1000 - skewMsMax(limits);
  const offMs = clocks.offMs(Math.min(doubtedMs, clocks.nowMs()));
  const sinceMs = doubtedMs - offMs;
  const harms = losses.since(sinceMs).filter(({ kind }) => kind !== "empty");
  const lacking = cluster.ids.find((node) => detail.includes(` ${node} no longer has all entries`));
  if (lacking !== undefined) {
    return harms.some(({ node }) => node === lacking) || mayBeTrimmed(cluster, lacking, cursor, doubtedMs, offMs);
  }
  if (unawareMs >= sinceMs || harms.length > 0) return true;
  const hasCollected = cluster.ids.some((node) => cluster.meter(node).sum("murmur_tombstones_collected_total") > 0);
  return hasCollected && sinceMs < clocks.nowMs() - limits.writeAgeMsMax && hasOtherStores(cluster, cursor);
}

/** Whether a drop of its bucket has ended the feed of a cursor. */
export function isOfDroppedBucket({ topology }: SimCluster, bucket: string, cursor: Cursor): boolean {
  const isPresent = [...(topology.features?.values() ?? [])].some(({ feed }) => feed?.number === cursor.feed);
  return !isPresent && topology.drops?.generations.has(bucket) === true;
}

/** Whether the entries behind a reader's place in a node's journal were too old or too many. */
function mayBeTrimmed(cluster: SimCluster, node: NodeId, cursor: Cursor, doubtedMs: number, offMs: number): boolean {
  const { feedKeptMs, feedBytesMax } = cluster.config.limits;
  const placeMs = (placeOf(cursor, node)?.position ?? Number.POSITIVE_INFINITY) / 1000;
  const fromMs = knowsStore(cluster, cursor, node) ? placeMs : Math.min(placeMs, doubtedMs);
  if (fromMs < cluster.clock.wallMs() + offMs - feedKeptMs) return true;
  const disk = cluster.disk(node);
  const keys = disk.keys(ALL_JOURNALS.from, ALL_JOURNALS.to, SIM_ENTRIES_MAX);
  // The first record of a journal is no entry.
  const key = keys
    .filter((each) => feedOfKey(each) === cursor.feed)
    .slice(1)
    .at(-1);
  const value = key && disk.peek(key);
  if (key === undefined || value === undefined || !isSoundRecord(key, value)) return false;
  const last = entryIn({ key, value });
  return last.offset + sizeOf(last.key, last.sort) > feedBytesMax;
}

/** Whether a disk or the layout has changed since the watermark. */
function hasOtherStores(cluster: SimCluster, cursor: Cursor): boolean {
  const { old, phase } = cluster.topology;
  if (cursor.isChanged || cursor.layout !== old.version || phase !== "stable") return true;
  // Nodes learn one by one that a member has left. Until the last one has, the change of the members goes on.
  const leaving = cluster.ids.flatMap((node) => (cluster.runs(node) ? cluster.member(node).ring.topology.leaving : []));
  if (leaving.some((node) => placeOf(cursor, node) === undefined)) return true;
  const { members } = cluster;
  return cursor.places.length !== members.length || members.some((node) => !knowsStore(cluster, cursor, node));
}

function knowsStore(cluster: SimCluster, cursor: Cursor, node: NodeId): boolean {
  if (!cluster.runs(node)) return false;
  return placeOf(cursor, node)?.incarnation === BigInt(`0x${cluster.member(node).describe().incarnation}`);
}
