/**
 * Refuses a local consistency level in a client that has no option `datacenter`. "Local" means the datacenter of the
 * coordinator, and such a client takes its coordinators from all datacenters. So it would miss its own writes.
 *
 * A client that has seen the cluster with a single datacenter keeps to that one instead, so that adding a datacenter
 * stops no application. In a bucket that lies in one datacenter, a local level means that one at every coordinator.
 *
 * A local level that a client has for all its calls does not apply to an agreed bucket that spans datacenters.
 */

import { isLocalLevel } from "../../core/ring/overlap.js";
import { isObject } from "../../util/json-value.js";
import { type Levels, levelOf } from "../checks/arguments.js";
import { badRequest } from "../errors.js";
import type { Consistency, LevelOptions } from "../types/options.js";
import { KnownReplication } from "./known-replication.js";
import type { BucketLevels, ClusterFacts } from "./ring-view.js";

type Use = "read" | "write";

export class LocalLevels {
  /** Whether a local level would have no fixed meaning. In most clients it has one. */
  isWatching = false;
  /** The datacenter that takes the place of the option, from the first request that has needed it. */
  keptDatacenter: string | undefined;
  /** Undefined until a node has described the cluster. */
  replication: KnownReplication | undefined;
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

  /** Whether the client keeps to the nodes of one datacenter at a time. */
  get isTied(): boolean {
    return this.hasDatacenter || this.keptDatacenter !== undefined;
  }

  /** The facts of a check have not been validated. */
  onLearned(facts: Partial<ClusterFacts>): void {
    const { nodes, buckets, defaults } = facts;
    if (!Array.isArray(nodes) || !Array.isArray(buckets)) return;
    this.replication = new KnownReplication(facts);
    if (this.hasDatacenter) return;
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
    if (!isLocalLevel(level) || this.regional.has(bucket)) return;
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

interface DefaultsDeps extends LevelDeps {
  readonly levels: Levels;
  readonly localClientLevels?: Levels | undefined;
}

/** Those of a client's levels that are local; undefined if it has none. */
export function localLevelsAmong({ read, write }: Levels): Levels | undefined {
  const local = { read: isLocalLevel(read) ? read : undefined, write: isLocalLevel(write) ? write : undefined };
  return (local.read ?? local.write) === undefined ? undefined : local;
}

/** The levels of the calls to this bucket that name none. */
function defaultLevelsIn({ levels, localClientLevels: own, knownNodes }: DefaultsDeps, bucket: string): Levels {
  if (own === undefined || knownNodes.localLevels.replication?.agreesAcrossDatacenters(bucket) !== true) return levels;
  const unlessOwn = (use: Use) => (levels[use] === own[use] ? undefined : levels[use]);
  return { read: unlessOwn("read"), write: unlessOwn("write") };
}

type Items = readonly { readonly bucket: string }[];

/** The level of a batch's reads or writes if it names none. */
export function defaultLevelOfBatch(deps: DefaultsDeps, use: Use, items: Items): Consistency | undefined {
  const [first] = items;
  if (first === undefined || haveTwoDefaultLevels(deps, use, items)) return deps.levels[use];
  return defaultLevelsIn(deps, first.bucket)[use];
}

/** Whether the client's own level applies to some of these items, and not to others. */
export function haveTwoDefaultLevels(deps: DefaultsDeps, use: Use, items: Items): boolean {
  if (deps.localClientLevels === undefined) return false;
  return new Set(items.map(({ bucket }) => defaultLevelsIn(deps, bucket)[use])).size > 1;
}

/** The level that a request to this bucket names, as `levelOf` finds it. Throws as `checkLocalLevel` does. */
export function levelOfRequest(
  deps: DefaultsDeps,
  bucket: string,
  name: "r" | "w",
  options: LevelOptions,
): Consistency | undefined {
  const level = levelOf(name, options, defaultLevelsIn(deps, bucket));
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
