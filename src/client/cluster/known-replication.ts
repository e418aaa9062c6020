/**
 * What a client knows of where the writes of each bucket are acknowledged: the facts for core/ring/overlap.ts.
 */

import { type BucketWrites, spansDatacenters, writesLocally } from "../../core/ring/overlap.js";
import type { ClusterFacts, NodeFacts } from "./ring-view.js";
import { writesOf } from "./safe-levels.js";

export class KnownReplication {
  readonly members: readonly NodeFacts[];
  readonly hasSeveralDatacenters: boolean;
  /** Whether some bucket has its writes acknowledged by one of several datacenters. */
  readonly hasLocalWrites: boolean;
  /** Whether all nodes take the levels of core/ring/majorities.ts. */
  readonly takesMajorities: boolean;
  private readonly buckets: ReadonlyMap<string, BucketWrites>;
  private readonly defaults: BucketWrites;

  /** The facts of a check have not been validated. */
  constructor({ nodes = [], buckets = [], defaults, clusterVersion = 0 }: Partial<ClusterFacts>) {
    this.members = nodes.filter(Boolean);
    this.hasSeveralDatacenters = new Set(this.members.map(({ datacenter }) => datacenter)).size > 1;
    this.takesMajorities = clusterVersion >= 13;
    this.buckets = new Map(buckets.filter(Boolean).map((facts) => [facts.bucket, writesOf(facts)]));
    this.defaults = writesOf(defaults ?? {});
    const all = this.hasSeveralDatacenters ? [this.defaults, ...this.buckets.values()] : [];
    this.hasLocalWrites = all.some((writes) => writesLocally(writes, this.members));
  }

  writesOf(bucket: string): BucketWrites {
    return this.buckets.get(bucket) ?? this.defaults;
  }

  spansDatacenters(bucket: string): boolean {
    return this.hasSeveralDatacenters && spansDatacenters(this.writesOf(bucket).replication, this.members);
  }

  /** Whether no local level suits a bucket, because replicas in several datacenters agree on its writes. */
  agreesAcrossDatacenters(bucket: string): boolean {
    return this.writesOf(bucket).isAgreed && this.spansDatacenters(bucket);
  }
}
