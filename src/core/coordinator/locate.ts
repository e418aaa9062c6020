/**
 * Locates a key on the ring: hashes it, and looks up its replicas, which are its preference list (Dynamo 4.3).
 */

import { NO_BYTES } from "../../util/bytes.js";
import { tokenOf } from "../../util/hash.js";
import type { NodeId } from "../ports.js";
import { encodeStorageKey, orderedToken, partitionIn, placementIn } from "../replica/storage-keys.js";
import type { CoordinatorDeps } from "./deps.js";
import { withDistances } from "./far/distances.js";
import type { Here, ReplicaNode } from "./quorum.js";
import type { ReadRequest } from "./requests.js";

/** A storage key or a position, and its replicas in preference order. */
export interface RecordLocation {
  readonly storageKey: Uint8Array;
  /** The replicas that reads ask. */
  readonly replicas: readonly ReplicaNode[];
  /** While the record moves, its replicas in the other layout, where a write must meet its level too. */
  readonly otherLayoutReplicas: readonly ReplicaNode[] | undefined;
}

type CellAddress = Pick<ReadRequest, "bucket" | "key" | "sort">;

/** The storage key of a key or cell, and its replicas in preference order. */
export function locate(deps: CoordinatorDeps, address: CellAddress, lateNode?: NodeId): RecordLocation {
  return locateRecord(deps, storageKeyOf(deps, address), lateNode);
}

/** A *storage key* is the address of a record: placement, token, bucket, key and sort key. The key is hashed here. */
export function storageKeyOf({ ring }: CoordinatorDeps, { bucket, key, sort = NO_BYTES }: CellAddress): Uint8Array {
  return encodeStorageKey({
    placement: ring.placementOf(bucket),
    token: orderedToken(tokenOf(key)),
    bucket,
    key,
    sort,
  });
}

/** The replicas of a record, or of a position. For `lateNode`, see `ReadRequest`. */
export function locateRecord(deps: CoordinatorDeps, storageKey: Uint8Array, lateNode?: NodeId): RecordLocation {
  const { ring, replicaLag } = deps;
  const nowMs = deps.clock.nowMs();
  const canHedge = deps.budget.canSpend;
  const replicaOf = (node: NodeId): ReplicaNode => {
    const alive = deps.isAlive(node);
    const isLate = node !== deps.self && (node === lateNode || deps.latencies.isAvoided(node, nowMs, canHedge));
    const limps = replicaLag.limps(node, nowMs);
    return {
      node,
      datacenter: ring.datacenterOf(node),
      alive,
      skipped: !alive && deps.isSkipped?.(node) === true,
      avoided: isLate || (limps && (replicaLag.isLate(node) || replicaLag.hangs(node))),
      limps,
    };
  };

  const [asked = [], other] = ring.writeReplicaSetsOf(
    placementIn(storageKey),
    partitionIn(storageKey, ring.partitions),
  );
  const replicas = withDistances(deps, asked.map(replicaOf), lateNode);
  return { storageKey, replicas, otherLayoutReplicas: other?.map(replicaOf) };
}

/** This node and its datacenter, for `planFor`. */
export function hereOf({ self, ring }: CoordinatorDeps): Here {
  return { self, datacenter: ring.datacenterOf(self) };
}
