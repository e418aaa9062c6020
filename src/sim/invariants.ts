/**
 * What must be true of a simulated cluster: always, that no node exceeds its memory limits (`overBound`); in the end,
 * that all replicas are equal (`whyDiverged`) within the time that the script allows (`convergeMsMax`).
 */

import { DEFAULT_LIMITS } from "../core/config/limits.js";
import { latticesOf } from "../core/node/buckets.js";
import { type NodeId, StorageDamage, type StoreEntry } from "../core/ports.js";
import { PEERS_PER_INTERVAL } from "../core/repair/rotation.js";
import { ALL_RECORDS, bucketIn, encodeRecord, partitionIn, placementIn } from "../core/replica/storage-keys.js";
import { publicNameOf } from "../core/ring/generations.js";
import { type Layout, replicasIn } from "../core/ring/layout.js";
import { bytesToMapKey, equalBytes, NO_BYTES } from "../util/bytes.js";
import { AGREED_BUCKET, CONVERTED_BUCKET, DROP_BUCKETS, REGIONAL_BUCKETS } from "./cells.js";
import type { Shape } from "./script/script.js";
import { deadRecord } from "./script/short-limits.js";
import type { SimCluster } from "./sim-cluster.js";

/**
 * The first record, in hexadecimal, that its replicas do not all store byte for byte; undefined if there is none. Used
 * for simulated disks and for the files of real processes.
 */
export function differingRecord(
  stored: ReadonlyMap<NodeId, readonly StoreEntry[]>,
  { owners: replicas, partitions }: Layout,
): string | undefined {
  const records = new Map<string, Map<NodeId, Uint8Array>>();
  for (const [node, nodeRecords] of stored) {
    for (const { key, value } of nodeRecords) {
      const name = bytesToMapKey(key);
      records.getOrInsertComputed(name, () => new Map()).set(node, value);
    }
  }
  for (const [name, values] of records) {
    const storageKey = Buffer.from(name, "latin1");
    const ids = replicas[placementIn(storageKey)]?.[partitionIn(storageKey, partitions)] ?? [];
    const [first, ...others] = ids.map((id) => values.get(id));
    const isEqual = first !== undefined && others.every((other) => other !== undefined && equalBytes(first, other));
    if (!isEqual) return `row ${storageKey.toString("hex")} differs among ${ids.join(", ")}`;
  }
  return undefined;
}

/** A number of records that no script reaches. */
export const SIM_ENTRIES_MAX = 1_000_000;

/** The records on a node's disk, whether the node runs or not; undefined if one cannot be read. */
function storedAt(cluster: SimCluster, node: NodeId): StoreEntry[] | undefined {
  try {
    return cluster.disk(node).scan(ALL_RECORDS.from, ALL_RECORDS.to, SIM_ENTRIES_MAX, Number.POSITIVE_INFINITY);
  } catch (error) {
    if (!(error instanceof StorageDamage)) throw error;
    return undefined;
  }
}

/**
 * Whether there is a damaged record that no other node has. No peer can name such a record, so only a read of the key
 * finds the damage.
 */
export function hasLoneDamage(cluster: SimCluster): boolean {
  const disks = cluster.ids.map((node) => cluster.disk(node));
  return disks.some((disk) =>
    [...disk.unreadable].some((mapKey) => disks.every((other) => other === disk || !other.holds(mapKey))),
  );
}

/** Whether all replicas of every record store the same bytes. */
export function areEqual(cluster: SimCluster): boolean {
  const records = new Map<NodeId, StoreEntry[]>();
  for (const node of cluster.ids) {
    const stored = storedAt(cluster, node);
    if (stored === undefined) return false;
    records.set(node, stored);
  }
  return differingRecord(records, cluster.topology.old) === undefined;
}

/** Which node has more in memory than its limits allow; undefined if none. */
export function overBound(cluster: SimCluster): string | undefined {
  for (const node of cluster.ids) {
    if (!cluster.runs(node)) continue;
    const over = cluster
      .member(node)
      .usage()
      .find(({ amount, most }) => amount > most);
    if (over !== undefined) return `${node} has ${over.amount} ${over.name}, and the limit is ${over.most}`;
  }
  return undefined;
}

/** Which node would serve a state from its cache that its disk does not have; undefined if none. */
export function staleCache(cluster: SimCluster): string | undefined {
  for (const node of cluster.ids.filter((each) => cluster.runs(each))) {
    for (const [storageKey, state] of cluster.member(node).cachedStates()) {
      if (!equalBytes(cluster.disk(node).peek(storageKey) ?? NO_BYTES, encodeRecord(storageKey, state)))
        return `${node} caches another state of row ${Buffer.from(storageKey).toString("hex")} than it stores`;
    }
  }
  return undefined;
}

/** Which member that runs knows no leader of the cluster log, or one that does not lead; undefined if none. */
export function whyNoLeader(cluster: SimCluster): string | undefined {
  const leaderAt = (node: NodeId) => (cluster.runs(node) ? cluster.member(node).clusterLog?.leader : undefined);
  const isLed = (node: NodeId) => {
    const leader = leaderAt(node);
    return leader !== undefined && leaderAt(leader) === leader;
  };
  const node = cluster.members.find((each) => cluster.runs(each) && !isLed(each));
  return node === undefined ? undefined : `the cluster log has no leader for ${node}`;
}

/** Whether a line of a node's log says that its running store has found a reason to doubt its disk. */
export function isDoubt(sentence: string): boolean {
  return sentence.startsWith("the store begins a new incarnation: ") && !sentence.includes("clock");
}

/** Whether the message with which a node exits says that its disk is from before the node's removal. */
export function isRemoval(message: string): boolean {
  return message.includes(" was removed from the cluster as dead");
}

/** Why the cluster has not converged yet; undefined if it has. `damaged` are the nodes that had a damaged record. */
export function whyDiverged(cluster: SimCluster, damaged: readonly NodeId[] = []): string | undefined {
  const records = new Map<NodeId, StoreEntry[]>();
  const { members, topology } = cluster;
  for (const node of members) {
    const missed = members.find((other) => !cluster.member(node).opinionOf(other).alive);
    if (missed !== undefined) return `${node} considers ${missed} down`;
    const kept = cluster
      .member(node)
      .hints()
      .find(({ hints }) => hints > 0);
    if (kept !== undefined) return `${node} still keeps ${kept.hints} hints for ${kept.node}`;
    const { rebuilding, refusing, rows: counted } = cluster.member(node).describe();
    if (refusing !== undefined) return `${node} refuses: ${refusing}`;
    if (rebuilding > 0) return `${node} still rebuilds ${rebuilding} partitions`;
    if (isFalseLoss(cluster, node, damaged))
      return `${node} reports lost data, although at most one disk was empty at a time`;
    const stored = storedAt(cluster, node);
    if (stored === undefined) return `${node} still has a row that cannot be read`;
    if (stored.length !== counted) return `${node} holds ${stored.length} rows and counts ${counted}`;
    records.set(node, stored);
  }
  return differingRecord(records, topology.old) ?? wrongTree(cluster) ?? leftBehind(cluster);
}

/** Which node still stores a record that has moved away; undefined if none does. */
function leftBehind(cluster: SimCluster): string | undefined {
  const { old, step: topologyVersion } = cluster.topology;
  if (topologyVersion === 1) return undefined;
  const isStrayAt = (node: NodeId, key: Uint8Array) =>
    !replicasIn(old, placementIn(key), partitionIn(key, old.partitions)).includes(node);
  const node = cluster.ids.find((id) => storedAt(cluster, id)?.some(({ key }) => isStrayAt(id, key)));
  return node === undefined ? undefined : `${node} still stores a row that it does not own`;
}

/**
 * Whether a node reports lost data. A disk is wiped only while all other nodes are ready (faults.ts), so with a
 * second replica no data is lost with it. But docs/disks.md says that a node reports a loss "if it has to replace a
 * corrupt record while too few other replicas are ready".
 */
function isFalseLoss(cluster: SimCluster, node: NodeId, damaged: readonly NodeId[]): boolean {
  const replicas = cluster.layout.owners[0]?.[0]?.length ?? 0;
  const { nodes, empty } = cluster.member(node).lostData();
  return replicas > 1 && (empty > 0 || nodes.some((named) => !damaged.includes(named)));
}

/** Which node still stores a dead record; undefined if none does. Agreed ones take longer (agreed/leftovers.ts). */
export function deadRecordOf(cluster: SimCluster): string | undefined {
  const wallMs = cluster.clock.wallMs();
  const latticeOf = latticesOf(cluster.config);
  // The clients of dropped and regional buckets delete nothing, and their types are not those of the file.
  const skipped: readonly string[] = [AGREED_BUCKET, CONVERTED_BUCKET, ...DROP_BUCKETS, ...REGIONAL_BUCKETS];
  for (const node of cluster.ids) {
    const records = storedAt(cluster, node)?.filter(({ key }) => !skipped.includes(publicNameOf(bucketIn(key))));
    const dead = deadRecord(node, records ?? [], latticeOf, wallMs);
    if (dead !== undefined) return dead;
  }
  return undefined;
}

/** Which node has a hash tree that does not match its records; undefined if none has. */
function wrongTree(cluster: SimCluster): string | undefined {
  for (const node of cluster.members) {
    const fault = cluster.member(node).treeFault();
    if (fault !== undefined) return `${node}: ${fault}`;
  }
  return undefined;
}

/** Whether a node may have a reason to drop a hint: a small limit, the hint's age, or a clock that was this far off. */
export function mayDropHints({ config: { limits }, clock }: SimCluster, clocksOffMs: number): boolean {
  const isBounded =
    limits.hintRowsMax < DEFAULT_LIMITS.hintRowsMax || limits.hintBytesMax < DEFAULT_LIMITS.hintBytesMax;
  const isOld = clock.nowMs() + 2 * clocksOffMs > Math.min(limits.hintAgeMsMax, limits.writeAgeMsMax);
  return isBounded || isOld || clocksOffMs >= limits.clockSkewMsMax;
}

/**
 * The time for a sync that is under way to reach its deadline (`syncDeadlineMs`), or for the last write to be old
 * enough for a sync (`settleMs`, 5 s at most), and then for two rounds of syncs (each 1.2 times `syncIntervalMs`):
 * one from the node that has a record, one further on.
 */
const CONVERGE_MS = 10_000;
const ROUNDS = 2;
/** The longest time between two ticks of anti-entropy. Among many peers, a round takes several. */
const SYNC_TICK_MS = 1.2 * DEFAULT_LIMITS.syncIntervalMs;
/**
 * How many commits of a slow disk to wait for: damaged records are repaired one after the other, and hints for them are
 * delivered after that.
 */
const COMMITS = 30;
/** The round trips with one peer: one to compare, and one to exchange the records that differ. */
const EXCHANGES_WITH_A_PEER = 2;
/**
 * How many passes the collection of a tombstone may need between distant datacenters. Anti-entropy may bring back a
 * dead record, sometimes more than once, before all replicas have deleted it.
 */
const FORGET_TIMES_AFAR = 4;
const FORGET_TIMES_SLOWLY = 2;

/**
 * How long a cluster may take after the last fault until all replicas are equal and ready.
 *
 * In one datacenter the intervals of background work decide (CONVERGE_MS). Far apart, round trips do: a node compares
 * itself with its peers one after the other, and exchanges records with one at a time.
 */
export function convergeMsMax({
  nodes,
  distanceMs,
  commitMs,
}: Pick<Shape, "nodes" | "distanceMs" | "commitMs">): number {
  const furtherTicks = Math.max(0, Math.ceil((nodes - 1) / PEERS_PER_INTERVAL) - 1);
  const roundMs = furtherTicks * SYNC_TICK_MS + (nodes - 1) * EXCHANGES_WITH_A_PEER * 2 * distanceMs;
  return CONVERGE_MS + COMMITS * commitMs + ROUNDS * roundMs;
}

/**
 * How many passes the collection of a tombstone may need.
 *
 * A replica that starts a new incarnation between the two votes makes them start again. And the replicas delete a
 * record one after the other: a sync between two of them brings the dead record back. In one datacenter, with entries
 * that are too old after seconds, the time to converge is enough for both.
 */
export function forgetTimesMax({ distanceMs, limits }: Pick<Shape, "distanceMs" | "limits">): number {
  if (distanceMs > 0) return FORGET_TIMES_AFAR;
  return (limits.writeAgeMsMax ?? 0) > CONVERGE_MS ? FORGET_TIMES_SLOWLY : 1;
}
