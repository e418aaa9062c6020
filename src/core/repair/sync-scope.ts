/**
 * The scope of a sync: which partitions two nodes compare.
 *
 * In a stable layout these are all that both own, and both know them. Otherwise the node that leads the sync names
 * them. Two nodes sync only at the same topology version: what a peer has and whether it is ready means something
 * else in each.
 */

import { hasBit, NO_BYTES, setBit } from "../../util/bytes.js";
import type { NodeId } from "../ports.js";
import { placementsOf } from "../replica/merkle/leaves.js";
import { mustBeReady } from "../replica/readiness.js";
import type { PartitionSet, Ring } from "../ring/ring.js";
import { FIRST_TOPOLOGY_VERSION } from "../ring/topology.js";
import type { SyncScope } from "../rpc/messages.js";

export function partitionsWhere(ring: Ring, isWanted: (placement: number, partition: number) => boolean): PartitionSet {
  const numbers = Array.from({ length: ring.partitions }, (_, partition) => partition);
  const wanted = placementsOf(ring).map((placement) => numbers.filter((partition) => isWanted(placement, partition)));
  return {
    byPlacement: wanted.map((partitions) => new Set(partitions)),
    all: wanted.flatMap((partitions, placement) => partitions.map((partition) => [placement, partition] as const)),
  };
}

/** What anti-entropy compares with a peer. Newcomers are left out: each fetches its records once, in copying.ts. */
export function usualPartitions(ring: Ring, peer: NodeId): PartitionSet {
  if (ring.topology.phase === "stable") return ring.sharedWith(peer);
  return partitionsWhere(
    ring,
    (placement, partition) =>
      ring.readReplicasOf(placement, partition).includes(peer) && mustBeReady(ring, placement, partition),
  );
}

/** The scope to send to a peer. No scope stands for all that both own, in a layout that has never changed. */
export function scopeOf(ring: Ring, peer: NodeId, compared: PartitionSet): SyncScope | undefined {
  const { topologyVersion } = ring;
  if (compared === ring.sharedWith(peer))
    return topologyVersion === FIRST_TOPOLOGY_VERSION ? undefined : { step: topologyVersion, partitions: [] };
  const partitions = compared.byPlacement.map((numbers) => {
    const bits = new Uint8Array(Math.ceil(ring.partitions / 8));
    for (const partition of numbers) setBit(bits, partition);
    return bits;
  });
  return { step: topologyVersion, partitions };
}

export function isAtSameVersion(ring: Ring, scope: SyncScope | undefined): boolean {
  return (scope?.step ?? FIRST_TOPOLOGY_VERSION) === ring.topologyVersion;
}

/** The partitions that a peer compares. */
export function partitionsIn(ring: Ring, peer: NodeId, scope: SyncScope | undefined): PartitionSet {
  if (scope === undefined || scope.partitions.length === 0) return ring.sharedWith(peer);
  return partitionsWhere(ring, (placement, partition) => hasBit(scope.partitions[placement] ?? NO_BYTES, partition));
}
