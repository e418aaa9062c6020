/**
 * The order in which a call asks the replicas of its key. Those that need a majority may share a coordinator
 * (cluster/shared-coordinator.ts). All others begin at their key's first replica.
 */

import type { KnownNodes } from "../cluster/nodes.js";
import { isMajority } from "../cluster/safe-levels.js";
import type { Endpoint } from "../connection/endpoint.js";
import type { Consistency } from "../types/options.js";

/** A larger value goes alone between the nodes, so it has nothing to share. */
const SHARED_BYTES_MAX = 4096;

interface RoutedCall {
  readonly bucket: string;
  readonly key: string;
  readonly keyBytes?: Uint8Array;
  /** Undefined for the level of the bucket. */
  readonly level: Consistency | undefined;
}

export function replicasToWrite(knownNodes: KnownNodes, call: RoutedCall, valueBytes: number): readonly Endpoint[] {
  const { bucket, key } = call;
  const replicas = knownNodes.replicasOf(bucket, key, call.keyBytes);
  if (valueBytes > SHARED_BYTES_MAX || !mayShareCoordinator(knownNodes, bucket, "write", call.level)) return replicas;

  // The changes of a hot counter, set or map become one write where they meet, also those of many clients.
  const { sharedCoordinator } = knownNodes;
  const isHot = knownNodes.lastTypeOf(bucket) !== "register" && sharedCoordinator.countChange(bucket, key);
  return isHot ? replicas : sharedCoordinator.forWrite(replicas);
}

/** A write of a batch as it is sent. Its value is in base64. */
export interface SentWrite {
  readonly bucket: string;
  readonly value?: string;
}

/** Orders the replicas of the first key of a small batch of writes. Returns undefined if the batch may go to any node. */
export function replicasForBatch(
  knownNodes: KnownNodes,
  firstReplicas: readonly Endpoint[],
  writes: readonly SentWrite[],
  level: Consistency | undefined,
): readonly Endpoint[] | undefined {
  const mayShare = writes.every(
    ({ bucket, value = "" }) =>
      Buffer.byteLength(value, "base64") <= SHARED_BYTES_MAX && mayShareCoordinator(knownNodes, bucket, "write", level),
  );
  return mayShare ? knownNodes.sharedCoordinator.forBatch(firstReplicas) : undefined;
}

/** The replicas for a range. A shared coordinator would make ranges no faster, because it does most of their work. */
export function replicasAfterWrite(knownNodes: KnownNodes, bucket: string, key: string): readonly Endpoint[] {
  const replicas = knownNodes.replicasOf(bucket, key);
  return knownNodes.sharedCoordinator.afterWriteOf(bucket, key, replicas) ?? replicas;
}

export function replicasToRead(knownNodes: KnownNodes, call: RoutedCall): readonly Endpoint[] {
  const { bucket, key } = call;
  const replicas = knownNodes.replicasOf(bucket, key, call.keyBytes);
  const { sharedCoordinator } = knownNodes;
  const afterWrite = sharedCoordinator.afterWriteOf(bucket, key, replicas);
  if (afterWrite !== undefined) return afterWrite;
  return mayShareCoordinator(knownNodes, bucket, "read", call.level) ? sharedCoordinator.forRead(replicas) : replicas;
}

/** Notes the node that has acknowledged a write. The reads of an agreed key stay with its proposer. */
export function noteCoordinator(knownNodes: KnownNodes, { bucket, key }: RoutedCall, coordinator: Endpoint): void {
  if (knownNodes.lastTypeOf(bucket) !== "agreed") knownNodes.sharedCoordinator.onWritten(bucket, key, coordinator);
}

/**
 * A write below a majority may be only on its coordinator for a while, so reads at such a level have to meet it on the
 * first replica. An agreed key has its proposer there.
 */
function mayShareCoordinator(
  knownNodes: KnownNodes,
  bucket: string,
  use: "read" | "write",
  level: Consistency | undefined,
): boolean {
  const asked = level ?? knownNodes.consistencyOf(bucket)?.[use];
  if (asked === undefined || knownNodes.lastTypeOf(bucket) === "agreed") return false;
  return isMajority(asked, knownNodes.replicaCountOf(bucket) ?? 0);
}
