/**
 * How far the other datacenters are behind this node: for how long they may have lacked records that it has.
 *
 * Hints cannot tell that, because not every missed write leaves one. So the lag rests on what anti-entropy has proved.
 * For each far peer there is a time up to which it has all of this node's records, and each sync that leaves nothing out
 * advances that time. A peer that had the same digest as this node stays up to date while that digest does not change.
 *
 * So the lag is an upper bound, which reaches about half a minute while writes go on. The times are stored, so that a restart does
 * not hide a lag. An older copy of them only makes it seem larger.
 *
 *     u32 peers, and for each: text id, u53 time in milliseconds since 1970, u8 length, digest
 */

import { equalBytes, NO_BYTES, Reader, Writer } from "../../util/bytes.js";
import type { NodeId } from "../ports.js";
import { ownKey, ownRecord, readOwnRecord } from "../replica/storage-keys.js";
import type { PartitionSet, Ring } from "../ring/ring.js";
import type { Topology } from "../ring/topology.js";
import type { SyncDeps } from "./blocks.js";
import { usualPartitions } from "./sync-scope.js";

const RECORD_KEY = ownKey("datacenter-lag");
/** After a crash, a lag seems larger by up to this time. */
const SAVE_MS = 10_000;

export interface LagOfDatacenter {
  readonly datacenter: string;
  readonly lagMs: number;
}

/** What a sync has shown about the records that this node had at its start. */
export type Proof =
  /** Both nodes had this digest. */
  | { readonly kind: "equal"; readonly digest: Uint8Array }
  /** The peer has all of them now, or all but the young ones. */
  | { readonly kind: "delivered" | "delivered-settled" }
  /** The nodes differed, and may still do so. */
  | { readonly kind: "differing" };

interface Standing {
  /** The peer has all that this node had at this time, in milliseconds since 1970. */
  upToMs: number;
  /** The digest that both nodes had at their last comparison. It is empty if they differed. */
  digest: Uint8Array;
  /** When the peer may last have been out of reach, by the monotonic clock; undefined if not since the last proof. */
  awayMs: number | undefined;
}

/** What this node shares with other datacenters in one topology. */
interface Sharing {
  readonly topology: Topology;
  readonly partitionsByPeer: ReadonlyMap<NodeId, PartitionSet>;
  /** Each distinct set of replicas that a partition of this node has in another datacenter. */
  readonly groups: readonly Group[];
}

interface Group {
  readonly placement: number;
  readonly replicas: readonly NodeId[];
}

type LagDeps = Pick<SyncDeps, "clock" | "storage" | "limits" | "ring" | "merkle" | "isAlive">;

export class DatacenterLag {
  private readonly standings: Map<NodeId, Standing>;
  private knownSharing: Sharing | undefined;
  private savedMs = Number.NEGATIVE_INFINITY;

  constructor(private readonly deps: LagDeps) {
    this.standings = decode(readOwnRecord(deps.storage, RECORD_KEY) ?? NO_BYTES, deps.clock.nowMs());
  }

  /** Called in each interval of anti-entropy. */
  tick(): void {
    const { clock, storage } = this.deps;
    const lags = this.look();
    if (lags.size === 0 || clock.nowMs() - this.savedMs < SAVE_MS) return;
    this.savedMs = clock.nowMs();
    for (const peer of this.standings.keys()) if (!lags.has(peer)) this.standings.delete(peer);
    storage.commit([ownRecord(RECORD_KEY, encode(this.standings))], () => {});
  }

  /**
   * Whether a sync with this peer has to move young records too. A counter that is written all the time is always young,
   * and may still lack what the other side has added during a cut. The writes of the cut itself have settled first.
   */
  needsYoungRecords(peer: NodeId): boolean {
    const { clock, limits } = this.deps;
    const awayMs = this.standings.get(peer)?.awayMs;
    return awayMs !== undefined && clock.nowMs() - awayMs >= limits.settleMs;
  }

  /** `proof` is undefined if the peer has not compared anything. */
  onSyncEnded(peer: NodeId, startedWallMs: number, proof: Proof | undefined, isBroken: boolean): void {
    if (!this.sharing.partitionsByPeer.has(peer)) return;
    const standing = this.standingOf(peer);
    if (isBroken) standing.awayMs = this.deps.clock.nowMs();
    if (proof === undefined) return;
    standing.digest = proof.kind === "equal" ? proof.digest : NO_BYTES;
    if (proof.kind === "differing" || (proof.kind === "delivered-settled" && standing.awayMs !== undefined)) return;

    const unsettledMs = proof.kind === "delivered-settled" ? this.deps.limits.settleMs : 0;
    standing.upToMs = Math.max(standing.upToMs, startedWallMs - unsettledMs);
    standing.awayMs = undefined;
  }

  /**
   * A datacenter has a write when all its replicas that are up have it, and at least a majority. So one dead node does not
   * make its datacenter lag, as it fails no read there. Only the given placements count.
   */
  lags(placements: ReadonlySet<number>): LagOfDatacenter[] {
    const { ring, isAlive } = this.deps;
    const lags = this.look();
    const lagOf = (peer: NodeId) => lags.get(peer) ?? 0;
    const worst = new Map<string, number>();
    for (const { placement, replicas } of this.sharing.groups) {
      if (!placements.has(placement)) continue;
      const datacenter = ring.datacenterOf(replicas[0] as NodeId);
      const ofMajority = replicas.map(lagOf).sort((a, b) => a - b)[Math.floor(replicas.length / 2)] as number;
      worst.set(datacenter, Math.max(worst.get(datacenter) ?? 0, ofMajority, ...replicas.filter(isAlive).map(lagOf)));
    }
    return [...worst].map(([datacenter, lagMs]) => ({ datacenter, lagMs: Math.ceil(lagMs) }));
  }

  /** Brings the standings up to date, and returns the lag of each far peer. */
  private look(): Map<NodeId, number> {
    const { clock, merkle, isAlive } = this.deps;
    const lags = new Map<NodeId, number>();
    for (const [peer, { byPlacement }] of this.sharing.partitionsByPeer) {
      const standing = this.standingOf(peer);
      const wallMs = clock.wallMs();
      const isUnchanged = merkle.isBuilt && equalBytes(merkle.digestOf(byPlacement), standing.digest);
      // A time in the future, as after a step of the clock, would hide all lag until then.
      if (isUnchanged || standing.upToMs > wallMs) standing.upToMs = wallMs;
      if (!isAlive(peer)) standing.awayMs = clock.nowMs();
      // Only a lag of 0 says that nothing is missing.
      lags.set(peer, isUnchanged ? 0 : Math.max(1, wallMs - standing.upToMs));
    }
    return lags;
  }

  private standingOf(peer: NodeId): Standing {
    const { clock } = this.deps;
    return this.standings.getOrInsertComputed(peer, () => ({
      upToMs: clock.wallMs(),
      digest: NO_BYTES,
      awayMs: clock.nowMs(),
    }));
  }

  private get sharing(): Sharing {
    const { ring } = this.deps;
    if (this.knownSharing?.topology !== ring.topology) this.knownSharing = sharingIn(ring);
    return this.knownSharing;
  }
}

function sharingIn(ring: Ring): Sharing {
  const own = ring.datacenterOf(ring.self);
  const partitionsByPeer = new Map<NodeId, PartitionSet>();
  const groups = new Map<string, Group>();
  for (const { id } of ring.members) {
    const datacenter = ring.datacenterOf(id);
    const shared = datacenter === own ? undefined : usualPartitions(ring, id);
    if (shared === undefined || shared.all.length === 0) continue;
    partitionsByPeer.set(id, shared);
    for (const [placement, partition] of shared.all) {
      const replicas = ring
        .readReplicasOf(placement, partition)
        .filter((node) => ring.datacenterOf(node) === datacenter);
      if (replicas[0] === id) groups.set(`${placement} ${replicas.toSorted()}`, { placement, replicas });
    }
  }
  return { topology: ring.topology, partitionsByPeer, groups: [...groups.values()] };
}

function encode(standings: ReadonlyMap<NodeId, Standing>): Uint8Array {
  const writer = new Writer(64).u32(standings.size);
  for (const [peer, { upToMs, digest }] of standings)
    writer
      .text(peer)
      .u53(Math.max(0, Math.floor(upToMs)))
      .u8(digest.length)
      .raw(digest);
  return writer.finish();
}

function decode(bytes: Uint8Array, awayMs: number): Map<NodeId, Standing> {
  const standings = new Map<NodeId, Standing>();
  const reader = new Reader(bytes);
  for (let left = bytes.length === 0 ? 0 : reader.u32(); left > 0; left--)
    standings.set(reader.text(), { upToMs: reader.u53(), digest: reader.raw(reader.u8()), awayMs });
  return standings;
}
