/**
 * Warns of a local consistency level in a client that has no option `datacenter`. "Local" means the datacenter of the
 * coordinator, and such a client takes its coordinators from all datacenters. So it may miss its own writes.
 */

import { type Levels, levelOf } from "../checks/arguments.js";
import { warnOnce } from "../checks/option-checks.js";
import type { Consistency, LevelOptions } from "../types/options.js";
import type { NodeFacts, RingView } from "./ring-view.js";

type Use = "read" | "write";
type Ring = Pick<RingView<unknown>, "consistencyOf">;

const LOCAL = /^LOCAL_/i;
/** Bucket names may come from users of the application, so only this many early requests are remembered. */
const EARLY_REQUESTS_MAX = 100;

export class LocalLevels {
  /** Whether a request can cause the warning. In most clients none can, once the cluster is learned. */
  isWatching: boolean;
  private datacenters: readonly string[] = [];
  private ring: Ring | undefined;
  /** The different requests from before the cluster was learned, which are judged afterwards. */
  private readonly early = new Map<string, Parameters<LocalLevels["onRequest"]>>();

  constructor(private readonly hasDatacenter: boolean) {
    this.isWatching = !hasDatacenter;
  }

  onLearned(nodes: readonly NodeFacts[], ring: Ring): void {
    this.ring = ring;
    this.datacenters = [...new Set(nodes.flatMap(({ datacenter }) => datacenter ?? []))];
    this.isWatching = !this.hasDatacenter && this.datacenters.length > 1;
    for (const request of this.early.values()) if (this.isWatching) this.onRequest(...request);
    this.early.clear();
  }

  /** `named` is undefined if the request leaves its level to the bucket. */
  onRequest(bucket: string, use: Use, named: Consistency | undefined): void {
    if (this.ring === undefined) {
      if (this.early.size < EARLY_REQUESTS_MAX) this.early.set(`${bucket} ${use} ${named}`, [bucket, use, named]);
      return;
    }
    const level = named ?? this.ring.consistencyOf(bucket)?.[use];
    if (typeof level === "string" && LOCAL.test(level)) this.warn(`${use}s the bucket ${bucket} at ${level}`);
  }

  private warn(deed: string): void {
    this.isWatching = false;
    warnOnce(
      `a client without the option \`datacenter\` uses a local level in a cluster with ${this.datacenters.join(", ")}`,
      () =>
        `: it ${deed}. Its requests may go to any of these datacenters, so a read can miss its own write. Set \`datacenter\` to the one where the application runs`,
    );
  }
}

interface LevelDeps {
  readonly knownNodes: { readonly localLevels: LocalLevels };
  readonly levels: Levels;
  readonly isForCli?: boolean;
  readonly session?: unknown;
}

/** The level that a request to this bucket names, as `levelOf` finds it. The request is noted for the warning. */
export function levelOfRequest(
  deps: LevelDeps,
  bucket: string,
  name: "r" | "w",
  options: LevelOptions,
): Consistency | undefined {
  const level = levelOf(name, options, deps.levels);
  noteLevel(deps, bucket, name === "r" ? "read" : "write", level);
  return level;
}

export function noteLevel(deps: LevelDeps, bucket: string, use: Use, level: Consistency | undefined): void {
  const { localLevels } = deps.knownNodes;
  // The users of the CLI cannot set the client's options.
  if (!localLevels.isWatching || deps.isForCli) return;
  const isChosenBySession = level === undefined && deps.session !== undefined;
  if (!isChosenBySession) localLevels.onRequest(bucket, use, level);
}
