/**
 * What the parts of a node ask about buckets: their type, and whether they can be used now.
 */

import { assert } from "../../util/assert.js";
import { type ClusterConfig, latticeNameOf } from "../config/cluster.js";
import { type AnyLattice, CLEARABLE_CELLS, latticeNamed } from "../crdt/registry.js";
import type { PeerSettings } from "../membership/peer-settings.js";
import type { RedisPeers } from "../membership/redis-peers.js";
import type { NodeId } from "../ports.js";

export interface Buckets {
  readonly latticeOf: (bucket: string) => AnyLattice;
  /** Returns why a bucket cannot be used now, or undefined if it can. */
  readonly bucketRefusal: (bucket: string) => string | undefined;
  /** Whether any bucket has `writes: agreed`. */
  readonly hasAgreedBuckets: () => boolean;
  readonly hasClientStamps: (bucket: string) => boolean;
  /** For how many milliseconds a coordinator collects the increments of a bucket's counters; undefined if it does not. */
  readonly coalesceMsOf: (bucket: string) => number | undefined;
}

interface BucketsParts {
  /** The buckets in it change with the cluster log: see live-config.ts. */
  readonly config: ClusterConfig;
  readonly peerSettings: PeerSettings | undefined;
  readonly redisPeers: Pick<RedisPeers, "refusal">;
  readonly isAlive: (node: NodeId) => boolean;
}

export function bucketsOf({ config, peerSettings, redisPeers, isAlive }: BucketsParts): Buckets {
  const latticeOf = latticesOf(config);
  return {
    latticeOf,
    bucketRefusal: (bucket) =>
      peerSettings?.refusalOf(bucket, isAlive) ??
      (latticeOf(bucket).name === "redis" ? redisPeers.refusal(bucket) : undefined),
    hasAgreedBuckets: () => [config.defaults, ...config.buckets.values()].some(({ isAgreed }) => isAgreed),
    hasClientStamps: (bucket) => (config.buckets.get(bucket) ?? config.defaults).clientStamps,
    coalesceMsOf: (bucket) => (config.buckets.get(bucket) ?? config.defaults).coalesceMs,
  };
}

export function latticesOf(config: ClusterConfig): (bucket: string) => AnyLattice {
  return (bucket) => {
    const settings = config.buckets.get(bucket) ?? config.defaults;
    if (settings.cells === "register" && !settings.isAgreed) return CLEARABLE_CELLS;
    const lattice = latticeNamed(latticeNameOf(settings));
    assert(lattice !== undefined, "the cluster file was checked for unknown types");
    return lattice;
  };
}
