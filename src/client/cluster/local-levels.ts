/**
 * Refuses a local consistency level in a client that has no option `datacenter`. "Local" means the datacenter of the
 * coordinator, and such a client takes its coordinators from all datacenters. So it would miss its own writes.
 *
 * A client that has seen the cluster with a single datacenter keeps to that one instead, so that adding a datacenter
 * stops no application. In a bucket that lies in one datacenter, a local level means that one at every coordinator.
 */

import { isObject } from "../../util/json-value.js";
import { type Levels, levelOf } from "../checks/arguments.js";
import { badRequest } from "../errors.js";
import type { Consistency, LevelOptions } from "../types/options.js";
import type { BucketLevels, ClusterFacts } from "./ring-view.js";

type Use = "read" | "write";

const LOCAL = /^LOCAL_/i;

export class LocalLevels {
  /** Whether a local level would have no fixed meaning. In most clients it has one. */
  isWatching = false;
  /** The datacenter that takes the place of the option, from the first request that has needed it. */
  keptDatacenter: string | undefined;
  /** The datacenter that has been the cluster's only one, for as long as it has nodes. */
  private firstDatacenter: string | undefined;
  private datacenters: readonly string[] = [];
  private levels = new Map<string, BucketLevels | undefined>();
  private defaultLevels: BucketLevels | undefined;
  /** The buckets whose replication names a single datacenter. */
  private regional = new Set<string>();

  constructor(
    private readonly hasDatacenter: boolean,
    private readonly onKept: () => void,
  ) {}

  /** The facts of a check have not been validated. */
  onLearned({ nodes, buckets, defaults }: Partial<ClusterFacts>): void {
    if (this.hasDatacenter || !Array.isArray(nodes) || !Array.isArray(buckets)) return;
    const datacenters: string[] = [...new Set(nodes.flatMap((node) => node?.datacenter ?? []))];
    if (!datacenters.some((name) => name === this.firstDatacenter)) {
      this.firstDatacenter = datacenters.length === 1 ? datacenters[0] : undefined;
      this.keptDatacenter = undefined;
    }
    this.datacenters = datacenters;
    this.isWatching = datacenters.length > 1 && this.keptDatacenter === undefined;
    this.levels = new Map(this.isWatching ? buckets.map((facts) => [facts?.bucket, facts?.consistency]) : []);
    this.defaultLevels = defaults?.consistency;
    const isRegional = (replication: unknown) => isObject(replication) && Object.keys(replication).length === 1;
    this.regional = new Set(buckets.flatMap((facts) => (isRegional(facts?.replication) ? facts.bucket : [])));
  }

  /** `named` is undefined if the request leaves its level to the bucket. */
  check(bucket: string, use: Use, named: Consistency | undefined): void {
    const level = named ?? (this.levels.get(bucket) ?? this.defaultLevels)?.[use];
    if (!LOCAL.test(String(level)) || this.regional.has(bucket)) return;
    if (this.firstDatacenter === undefined) {
      throw badRequest(
        `this call ${use}s the bucket ${bucket} at ${level}, and the cluster has the datacenters ${this.datacenters.join(", ")}; give the client the option \`datacenter\` with the one where the application runs, or name a level that is not local`,
      );
    }
    this.keptDatacenter = this.firstDatacenter;
    this.isWatching = false;
    this.onKept();
  }
}

interface LevelDeps {
  readonly knownNodes: { readonly localLevels: LocalLevels };
  readonly isForCli?: boolean;
  readonly session?: unknown;
  readonly writesAtQuorum?: boolean;
}

/** The level that a request to this bucket names, as `levelOf` finds it. Throws as `checkLocalLevel` does. */
export function levelOfRequest(
  deps: LevelDeps & { readonly levels: Levels },
  bucket: string,
  name: "r" | "w",
  options: LevelOptions,
): Consistency | undefined {
  const level = levelOf(name, options, deps.levels);
  checkLocalLevel(deps, bucket, name === "r" ? "read" : "write", level);
  return level;
}

/** Throws a BadRequestError for a local level without a datacenter. Call it before the request's nodes are chosen. */
export function checkLocalLevel(deps: LevelDeps, bucket: string, use: Use, level: Consistency | undefined): void {
  const { localLevels } = deps.knownNodes;
  // The users of the CLI cannot set the client's options.
  if (!localLevels.isWatching || deps.isForCli) return;
  const doesSessionChoose = use === "read" ? deps.session !== undefined : deps.writesAtQuorum === true;
  if (level !== undefined || !doesSessionChoose) localLevels.check(bucket, use, level);
}
