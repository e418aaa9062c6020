/**
 * The clients of buckets that lie in some datacenters only. They call from all datacenters, mostly at local levels, and
 * write each key once. In a run with a cluster log an operator creates the buckets, with replications that are new.
 */

import { hasPlacementFor, placementCommand } from "../core/cluster-log/placements.js";
import type { ClusterState, Command } from "../core/cluster-log/state.js";
import type { BucketConfig } from "../core/config/cluster.js";
import type { Level } from "../core/config/limits.js";
import type { ReadOutcome, ReadRequest, WriteOutcome } from "../core/coordinator/requests.js";
import { EMPTY_CONTEXT } from "../core/crdt/causal-context.js";
import type { NodeId } from "../core/ports.js";
import { replicationText } from "../core/ring/ring.js";
import { between, happens, pick, shuffled } from "../util/seeded-random.js";
import { putOf, requestFor, textIn } from "./agreed/load.js";
import { REGIONAL_BUCKETS } from "./cells.js";
import { foreignCopy, markOf } from "./checkers/residency.js";
import type { ClientHost } from "./client-host.js";
import type { Shape } from "./script/script.js";
import { Writer } from "./stamped-call.js";

const [PLAIN, AGREED, SIBLINGS] = REGIONAL_BUCKETS;
const KINDS: Readonly<Record<string, Partial<BucketConfig>>> = {
  [PLAIN]: {},
  [AGREED]: { isAgreed: true },
  [SIBLINGS]: { type: "siblings" },
};
const MAJORITIES: readonly Level[] = ["LOCAL_QUORUM", "LOCAL_QUORUM", "QUORUM"];
const WRITE_LEVELS: readonly Level[] = [...MAJORITIES, "LOCAL_ONE", "ANY"];
/** A disk may be wiped at any time, so a bucket needs a second copy. */
const REPLICAS_MIN = 2;
const CREATION_CHANCE = 0.2;
const DISKS_CHANCE = 0.1;
const LAST_TIMEOUT_MS = 10_000;

/** The buckets of a run without changes of the layout. The last one lies in two datacenters, if there are three. */
export function regionalBuckets({ nodes, datacenters, spares }: Shape): Record<string, Partial<BucketConfig>> {
  if (spares !== undefined) return {};
  const inFirst = { dc1: Math.min(3, Math.ceil(nodes / datacenters)) };
  return {
    [PLAIN]: { ...KINDS[PLAIN], replication: inFirst },
    [AGREED]: { ...KINDS[AGREED], replication: inFirst },
    [SIBLINGS]: { ...KINDS[SIBLINGS], replication: datacenters > 2 ? { dc2: 1, dc3: 2 } : { dc2: REPLICAS_MIN } },
  };
}

/** A write that a majority of all replicas has acknowledged. */
interface Kept {
  readonly bucket: string;
  readonly text: string;
  readonly begunMs: number;
}

export class RegionalClients {
  /** The buckets that any node has served so far. */
  private readonly buckets = new Map<string, BucketConfig>();
  private readonly written: Pick<Kept, "bucket" | "text">[] = [];
  private readonly kept: Kept[] = [];
  private readonly writer: Writer;

  constructor(private readonly host: ClientHost) {
    this.writer = new Writer(host);
  }

  /** Begins a request, or a step of a creation. */
  act(node: NodeId): void {
    const { cluster, random } = this.host;
    if (happens(random, DISKS_CHANCE)) this.checkDisks();
    if (!this.host.serves(node)) return;
    const bucket = pick(random, REGIONAL_BUCKETS);
    const settings = cluster.member(node).config.buckets.get(bucket);
    if (settings === undefined) return this.mayCreate(node, bucket);

    this.buckets.set(bucket, settings);
    const kept = this.kept.filter((each) => each.bucket === bucket);
    if (kept.length > 0 && happens(random, 0.5)) this.read(node, pick(random, kept), settings);
    else this.write(node, bucket, settings);
  }

  /** Reads each key from all replicas, which also finds damaged copies. */
  readAll(): void {
    const { cluster } = this.host;
    for (const [number, { bucket, text }] of this.written.entries()) {
      const request = { ...requestOf(bucket, text), level: "ALL", timeoutMs: LAST_TIMEOUT_MS } as const;
      const outcome = cluster.read(cluster.memberFor(number), request);
      const kept = this.kept.find((each) => each.text === text);
      if (kept !== undefined) this.checkKept(kept, outcome);
    }
    this.checkDisks();
  }

  private checkDisks(): void {
    const { cluster, checks, violations } = this.host;
    for (const [bucket, { replication }] of this.buckets) {
      checks.count("regionalDisks");
      const found = foreignCopy(cluster, bucket, replication);
      if (found !== undefined) violations.push(found);
    }
  }

  private mayCreate(node: NodeId, bucket: string): void {
    const { cluster, random } = this.host;
    const { clusterLog } = cluster.member(node);
    if (clusterLog?.state === undefined || !happens(random, CREATION_CHANCE)) return;
    const command = this.nextCommand(clusterLog.state, bucket);
    if (command === undefined) return;
    this.host.say(`OPERATOR ${command.kind} for ${bucket} at ${node}`);
    clusterLog.propose(command, clusterLog.state.revision, "operator", () => {});
  }

  /** Creates the bucket in an added placement, or adds one. Undefined if that is not possible now. */
  private nextCommand(state: ClusterState, name: string): Command | undefined {
    const { cluster, random } = this.host;
    const { placements, members } = state.topology.new ?? state.topology.old;
    const [ofDefaults, ...added] = placements.map(({ replication }) => replication);
    // A bucket with the replication of the defaults would follow them to other datacenters.
    const [shared] = shuffled(random, added).filter(
      (each) => replicationText(each) !== replicationText(ofDefaults ?? 0),
    );
    if (shared !== undefined && happens(random, 0.6)) {
      const settings = { ...cluster.config.defaults, ...KINDS[name], replication: shared };
      return { kind: "bucket", name, settings, isDisposable: true };
    }
    const replication = { [pick(random, members).datacenter]: between(random, REPLICAS_MIN, 3) };
    const command = hasPlacementFor(state.topology, replication) ? undefined : placementCommand(state, replication);
    return typeof command === "string" ? undefined : command;
  }

  private write(node: NodeId, bucket: string, settings: BucketConfig): void {
    const { cluster, random } = this.host;
    const text = `${markOf(bucket)} ${this.written.length}`;
    const level = pick(random, settings.isAgreed ? MAJORITIES : WRITE_LEVELS);
    const begunMs = cluster.clock.wallMs();
    const isMajority = this.isMajority(node, level, settings);
    this.written.push({ bucket, text });
    const request = { ...requestOf(bucket, text), level, op: putOf(text), context: EMPTY_CONTEXT };
    this.writer.write(node, request, (outcome) => {
      this.checkLevel(node, request, outcome);
      if (outcome.ok && isMajority) this.kept.push({ bucket, text, begunMs });
    });
  }

  private read(node: NodeId, kept: Kept, settings: BucketConfig): void {
    const { cluster, random } = this.host;
    const request = { ...requestOf(kept.bucket, kept.text), level: pick(random, MAJORITIES) };
    const isMajority = this.isMajority(node, request.level, settings);
    cluster.member(node).read(request, (outcome) => {
      this.checkLevel(node, request, outcome);
      if (isMajority) this.checkKept(kept, outcome);
    });
  }

  /** `LOCAL_QUORUM` is a majority of all replicas, unless the node's datacenter has some of them, and not all. */
  private isMajority(node: NodeId, level: Level, { replication }: BucketConfig): boolean {
    const datacenters = Object.keys(replication);
    const here = this.host.cluster.member(node).ring.datacenterOf(node);
    return (
      level === "QUORUM" || (level === "LOCAL_QUORUM" && (datacenters.length === 1 || !datacenters.includes(here)))
    );
  }

  private checkLevel(node: NodeId, { bucket, level }: ReadRequest, outcome: ReadOutcome | WriteOutcome): void {
    this.host.checks.count("regionalLevels");
    if (!outcome.ok && outcome.failure.kind === "bad-level")
      this.host.violations.push(`${node} refuses ${level} in ${bucket} (${outcome.failure.detail})`);
  }

  private checkKept({ text, begunMs }: Kept, outcome: ReadOutcome): void {
    const { checks, losses, violations } = this.host;
    if (!outcome.ok) return;
    const isExcused = losses.since(begunMs).some(({ keys }) => keys.has(text));
    if (checks.count("regionalKept", isExcused) && textIn(outcome.view) !== text)
      violations.push(`the acknowledged key ${text} is not found`);
  }
}

function requestOf(bucket: string, key: string): ReadRequest {
  return { ...requestFor(key), bucket };
}
