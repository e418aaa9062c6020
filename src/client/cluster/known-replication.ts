/**
 * What a client knows of where the writes of each bucket are acknowledged: the facts for core/ring/overlap.ts.
 */

import { type BucketWrites, spansDatacenters, writesLocally } from "../../core/ring/overlap.js";
import { utf8, wordAt } from "../../util/bytes.js";
import { hash128 } from "../../util/hash.js";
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
  private knownDivision: number | undefined;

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

  /**
   * A hash of which plain buckets in several datacenters write locally, and never 0. A new bucket changes it only if it
   * is such a bucket, and differs from the defaults in that.
   */
  get division(): number {
    if (this.knownDivision !== undefined) return this.knownDivision;
    const isLocal = (writes: BucketWrites) => writesLocally(writes, this.members);
    const areDefaultsLocal = isLocal(this.defaults);
    const exceptions = [...this.buckets].flatMap(([bucket, writes]) =>
      !writes.isAgreed && this.spansDatacenters(bucket) && isLocal(writes) !== areDefaultsLocal ? bucket : [],
    );
    this.knownDivision = wordAt(hash128(0, utf8([areDefaultsLocal, ...exceptions.sort()].join())), 0) || 1;
    return this.knownDivision;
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
