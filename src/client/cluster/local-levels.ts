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

/**
 * The level of a batch's reads or writes if it names none. It has only one for all its buckets. If the client's own
 * applies to some of them, it is left to each bucket, unless that would change the level of these. Reads then take a
 * level that suits all. No write level does, so the node refuses the writes of the agreed buckets.
 */
export function defaultLevelOfBatch(
  deps: DefaultsDeps & { readonly knownNodes: { consistencyOf(bucket: string): BucketLevels | undefined } },
  use: Use,
  items: readonly { readonly bucket: string }[],
): Consistency | undefined {
  const level = deps.levels[use];
  if (deps.localClientLevels === undefined) return level;
  const others = items.filter(({ bucket }) => defaultLevelsIn(deps, bucket)[use] === level);
  if (others.length === items.length) return level;
  const isDefault = (bucket: string) => deps.knownNodes.consistencyOf(bucket)?.[use] === String(level).toUpperCase();
  if (others.every(({ bucket }) => isDefault(bucket))) return undefined;
  return use === "read" ? "EACH_QUORUM" : level;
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
