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

/**
 * Watches for "most replicas of a partition may have lost writes at once" (docs/feed.md). A store rebuilds whenever it
 * may have, also if its disk is sound, as after its clock was set back.
 */
export class Rebuilds {
  private readonly rebuilding = new Set<NodeId>();
  private endedMs = 0;

  constructor(private readonly cluster: SimCluster) {}

  /** The last true time at which most replicas of some partition were rebuilding. */
  get lastOfMostMs(): number {
    const { cluster, rebuilding } = this;
    const areMost = (replicas: readonly NodeId[]) =>
      2 * replicas.filter((node) => rebuilding.has(node)).length > replicas.length;
    const isSo = rebuilding.size > 0 && cluster.topology.old.owners.some((partitions) => partitions.some(areMost));
    return isSo ? cluster.clock.wallMs() : this.endedMs;
  }

  onLogLine(node: NodeId, sentence: string): void {
    if (sentence.includes("partitions are not complete yet")) this.rebuilding.add(node);
    if (sentence !== "all partitions of this node are complete") return;
    this.endedMs = this.lastOfMostMs;
    this.rebuilding.delete(node);
  }
}

/**
 * Whether a cursor had a reason to expire with this message. `doubtMs` is when a node last did not know the feed, or
 * most replicas of a partition were rebuilding.
 */
export function mayExpire(host: ExpiryHost, cursor: Cursor, detail: string, doubtMs: number): boolean {
  const { cluster, clocks, losses } = host;
  const { limits } = cluster.config;
  // Nodes cannot tell what happened shortly before the watermark from what happened after it.
  const doubtedMs = cursor.mark.timeUs / 1000 - skewMsMax(limits);
  const offMs = clocks.offMs(Math.min(doubtedMs, clocks.nowMs()));
  // A clock that was far ahead may have given the watermark, and have been set right long before that time comes.
  const sinceMs = Math.min(doubtedMs - offMs, clocks.firstShownMs(cursor.mark.timeUs / 1000) - skewMsMax(limits));
  const harms = losses.since(sinceMs).filter(({ kind }) => kind !== "empty");
  const lacking = cluster.ids.find((node) => detail.includes(` ${node} no longer has all entries`));
  if (lacking !== undefined) {
    return harms.some(({ node }) => node === lacking) || mayBeTrimmed(cluster, lacking, cursor, doubtedMs, offMs);
  }
  if (doubtMs >= sinceMs || harms.length > 0) return true;
  // "The reader was more than about three hours behind, and meanwhile a disk was replaced or the members changed."
  return sinceMs < clocks.nowMs() - limits.writeAgeMsMax && hasOtherStores(cluster, cursor);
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
