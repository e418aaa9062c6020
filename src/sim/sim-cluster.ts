/**
 * A whole cluster in one process and in virtual time: the `Node` of production, with simulated ports. A run depends
 * on nothing but its seed.
 */

import type { ClusterState } from "../core/cluster-log/state.js";
import {
  type BucketConfig,
  type ClusterConfig,
  DEFAULT_HEDGE,
  type NodeConfig,
  type Replication,
} from "../core/config/cluster.js";
import { DEFAULT_LIMITS, type Limits } from "../core/config/limits.js";
import type { BatchOutcome, BatchRequest } from "../core/coordinator/batching/batch.js";
import type { ListOutcome, ListRequest } from "../core/coordinator/listing/list.js";
import type { ReadOutcome, ReadRequest, WriteOutcome, WriteRequest } from "../core/coordinator/requests.js";
import type { ClearRequest } from "../core/coordinator/rows/clear.js";
import type { RangeOutcome, RangeRequest } from "../core/coordinator/rows/range.js";
import { ROW } from "../core/crdt/registry.js";
import type { FindOutcome, FindRequest } from "../core/indexes/find.js";
import type { PeerSettings } from "../core/membership/peer-settings.js";
import { Node } from "../core/node/node.js";
import type { Log, NodeId } from "../core/ports.js";
import type { CacheBounds } from "../core/replica/packed/collection-cache.js";
import { startDelayMs } from "../core/replica/start-delay.js";
import { computeLayout, isRefusal, type Layout, partitionOf } from "../core/ring/layout.js";
import { layoutSpecOf } from "../core/ring/ring.js";
import { firstTopology, type Topology } from "../core/ring/topology.js";
import { assert } from "../util/assert.js";
import { type Distances, distanceMsBetween } from "../util/distances.js";
import { tokenOf } from "../util/hash.js";
import { AGREED_BUCKET, keyOf } from "./cells.js";
import { type ClockError, type NodeClock, SimClock } from "./clock.js";
import { SimDisk, type Tail } from "./disk.js";
import { SimMeter } from "./meter.js";
import { SimRandom } from "./random.js";
import { SimStorage } from "./storage.js";
import { SimNetwork } from "./transport.js";

export interface SimClusterOptions {
  readonly seed: number | string;
  readonly nodes?: number;
  /** How many of the nodes, the last ones, are not in the first layout: they run, and own nothing. */
  readonly spares?: number;
  /** Whether the nodes run the cluster log. */
  readonly hasLog?: boolean;
  readonly partitions?: number;
  readonly replication?: Replication;
  /** Datacenter and rack of the nodes by index; all in dc1, each in its own rack, by default. */
  readonly place?: (index: number) => { datacenter: string; rack: string };
  /** How long a packet takes from one datacenter to another, in milliseconds. 0 by default. */
  readonly distanceMs?: Distances;
  readonly bucket?: Partial<BucketConfig>;
  /** More buckets, each named after its type; `row of counter`: rows with counters as cells. */
  readonly types?: readonly string[];
  /** More buckets by name, each with the settings in which it differs from the others. */
  readonly buckets?: Readonly<Record<string, Partial<BucketConfig>>>;
  /** How long increments are coalesced in the bucket `counter`. */
  readonly coalesceMs?: number | undefined;
  readonly limits?: Partial<Limits>;
  readonly cacheBounds?: CacheBounds;
  readonly largeBytesMin?: number;
  readonly durability?: ClusterConfig["durability"];
  /** Makes transactions wait at the cuts. Simulated nodes write no files. */
  readonly archive?: ClusterConfig["archive"];
  /** How long a group commit takes. */
  readonly commitMs?: number;
  /** Whether each start is a bootstrap (`--new-cluster`). */
  readonly newCluster?: boolean;
  /** How a node's clock is wrong, by index. */
  readonly clock?: (index: number) => ClockError;
  /** What a node knows of the settings of its peers. By default all have the same. */
  readonly peerSettings?: (node: NodeId) => PeerSettings | undefined;
  /** Whether a node has told its peers that it runs this release. By default all have. */
  readonly isUpgraded?: (node: NodeId) => boolean;
  /** Called with each log line of a node. */
  readonly onLog?: (node: NodeId, sentence: string) => void;
  /** Called when a node has stored a committed state of the cluster log. */
  readonly onState?: (node: NodeId, state: ClusterState) => void;
  /** Called when a real node would exit with this message. The simulated one runs on, unless the caller ends it. */
  readonly onFatal?: (node: NodeId, message: string) => void;
}

interface Running {
  readonly member: Node;
  readonly clock: NodeClock;
  readonly storage: SimStorage;
}

interface SimNode {
  readonly disk: SimDisk;
  readonly meter: SimMeter;
  bootId: number;
  starts: number;
  /** The topology that `follow` has handed to the node. */
  topology?: Topology;
  running: Running | undefined;
}

const COMMIT_MS = 1;

export class SimCluster {
  readonly clock = new SimClock();
  readonly network: SimNetwork;
  readonly config: ClusterConfig;
  readonly layout: Layout;
  readonly ids: readonly NodeId[];
  /** All log lines, in order. */
  readonly logLines: string[] = [];
  private readonly random: SimRandom;
  private readonly nodes = new Map<NodeId, SimNode>();

  constructor(private readonly options: SimClusterOptions) {
    this.random = new SimRandom(options.seed);
    this.network = new SimNetwork(this.clock, this.random.fork("network"));
    this.config = configOf(options);
    const founders = this.config.nodes.slice(0, this.config.nodes.length - (options.spares ?? 0));
    const layout = computeLayout(undefined, layoutSpecOf({ ...this.config, nodes: founders }));
    assert(!isRefusal(layout), "a simulated cluster has a possible layout");
    this.layout = layout;
    this.ids = this.config.nodes.map(({ id }) => id);
    const datacenters = new Map(this.config.nodes.map(({ id, datacenter }) => [id, datacenter]));
    this.network.distanceMs = (from, to) =>
      distanceMsBetween(options.distanceMs ?? 0, datacenters.get(from) ?? "", datacenters.get(to) ?? "") ?? 0;
    for (const id of this.ids) {
      const disk = new SimDisk(this.config.durability === "os");
      this.nodes.set(id, { disk, meter: new SimMeter(), bootId: 1, starts: 0, running: undefined });
    }
  }

  /** Starts every node that is not running, and lets the nodes find each other. */
  startAll(settleMs = 1000): void {
    for (const id of this.ids) if (this.nodeOf(id).running === undefined) this.start(id);
    this.run(settleMs);
  }

  /** How long a real node would wait before this start; see start-delay.ts. `start` leaves that wait to its caller. */
  startDelayMs(id: NodeId): number | undefined {
    const clock = this.clock.nodeClock(this.options.clock?.(this.ids.indexOf(id)));
    return startDelayMs({ durable: (key) => this.disk(id).peek(key) }, this.config, clock.wallMs());
  }

  start(id: NodeId, wallOffsetMs?: number): void {
    const node = this.nodeOf(id);
    assert(node.running === undefined, `${id} runs already`);
    node.starts++;
    const wrong = this.options.clock?.(this.ids.indexOf(id)) ?? {};
    const clock = this.clock.nodeClock(wallOffsetMs === undefined ? wrong : { ...wrong, offsetMs: wallOffsetMs });
    const storage = new SimStorage({ clock, disk: node.disk, commitMs: this.options.commitMs ?? COMMIT_MS });
    const world = {
      clock,
      storage,
      meter: node.meter,
      log: this.logOf(id),
      bootId: `boot-${node.bootId}`,
      random: this.random.fork(`${id}/${node.starts}`),
      transport: this.network.port(id),
    };
    const { newCluster = false, hasLog, cacheBounds, largeBytesMin } = this.options;
    const peerSettings = this.options.peerSettings?.(id);
    const { config, layout } = this;
    const onFatal = (message: string) => {
      world.log.warn(message);
      this.options.onFatal?.(id, message);
    };
    const member = new Node(world, {
      config,
      layout,
      topology: node.topology,
      self: id,
      newCluster,
      peerSettings,
      peerVersions: { isUpgraded: this.options.isUpgraded ?? (() => true), refusePreviousRelease() {} },
      hasLog,
      cacheBounds,
      largeBytesMin,
      onState: ({ state }) => this.options.onState?.(id, state),
      onFatal,
      storeFacts: () => "",
      respondToSurvey: () => "",
      onRedefined() {},
    });
    node.running = { member, clock, storage };
    member.start(() => {});
  }

  /** Hands a topology to nodes in place of the cluster log. They keep it over a restart. */
  follow(topology: Topology, ids = this.ids): void {
    for (const id of ids) {
      const node = this.nodeOf(id);
      node.topology = topology;
      node.running?.member.follow(topology);
    }
  }

  /** The latest topology that a running node knows. */
  get topology(): Topology {
    const known = [...this.nodes.values()].flatMap(({ running }) => running?.member.ring.topology ?? []);
    return known.reduce((latest, each) => (each.step > latest.step ? each : latest), firstTopology(this.layout));
  }

  /** The nodes in the present layout of `topology`. */
  get members(): readonly NodeId[] {
    const { members } = this.topology.old;
    return this.ids.filter((node) => members.some(({ id }) => id === node));
  }

  /** Spreads numbers, such as those of keys, over the members. */
  memberFor(number: number): NodeId {
    const { members } = this;
    return members[number % members.length] as NodeId;
  }

  /** kill -9: writes that were not durable are lost. The group that is being written is lost, kept, or torn. */
  crash(id: NodeId, tail: Tail = "lost"): void {
    const running = this.runningOf(id);
    running.clock.stop();
    running.storage.crash(tail);
    this.network.detach(id, tail === "kept");
    this.nodeOf(id).running = undefined;
  }

  /** Stops a node as an operator does: it writes a note to its disk, and `onStopped` is called when it has ended. */
  stop(id: NodeId, onStopped: () => void): void {
    const running = this.runningOf(id);
    const { member } = running;
    member.drain(this.config.limits.drainMsMax, () =>
      member.stop(() => {
        if (this.nodeOf(id).running !== running) return;
        this.crash(id, "kept");
        this.disk(id).sync();
        onStopped();
      }),
    );
  }

  /** How often a node was started; each start is a new process. */
  startsOf(id: NodeId): number {
    return this.nodeOf(id).starts;
  }

  runs(id: NodeId): boolean {
    return this.nodeOf(id).running !== undefined;
  }

  /** Replaces the disk of a stopped node by an empty one. */
  wipe(id: NodeId): void {
    assert(this.nodeOf(id).running === undefined, `${id} still runs`);
    this.nodeOf(id).disk.wipe();
  }

  /**
   * Cuts the power of a stopped node's machine, which loses at most `groupsMax` of the groups that were not synced.
   * The next start sees another boot id. Returns how many groups were lost.
   */
  losePower(id: NodeId, groupsMax: number): number {
    const node = this.nodeOf(id);
    assert(node.running === undefined, `${id} still runs`);
    node.bootId++;
    return node.disk.losePower(groupsMax);
  }

  member(id: NodeId): Node {
    return this.runningOf(id).member;
  }

  storage(id: NodeId): SimStorage {
    return this.runningOf(id).storage;
  }

  /** A node's disk; the node need not run. */
  disk(id: NodeId): SimDisk {
    return this.nodeOf(id).disk;
  }

  nodeClock(id: NodeId): NodeClock {
    return this.runningOf(id).clock;
  }

  meter(id: NodeId): SimMeter {
    return this.nodeOf(id).meter;
  }

  /** Lets virtual time pass. */
  run(forMs: number): void {
    this.clock.runUntil(this.clock.nowMs() + forMs);
  }

  /** Runs until `isDone`; throws after `withinMs` of virtual time. */
  runUntil(isDone: () => boolean, withinMs = 60_000): void {
    const untilMs = this.clock.nowMs() + withinMs;
    while (!isDone()) {
      assert(this.clock.nowMs() <= untilMs && this.clock.step(), `not reached within ${withinMs} ms of virtual time`);
    }
  }

  read(at: NodeId, request: ReadRequest): ReadOutcome {
    return this.outcomeOf((done) => this.member(at).read(request, done));
  }

  write(at: NodeId, request: WriteRequest): WriteOutcome {
    return this.outcomeOf((done) => this.member(at).write(request, done));
  }

  batch(at: NodeId, request: BatchRequest): BatchOutcome {
    return this.outcomeOf((done) => this.member(at).batch(request, done));
  }

  list(at: NodeId, request: ListRequest): ListOutcome {
    return this.outcomeOf((done) => this.member(at).list(request, done));
  }

  range(at: NodeId, request: RangeRequest): RangeOutcome {
    return this.outcomeOf((done) => this.member(at).range(request, done));
  }

  find(at: NodeId, request: FindRequest): FindOutcome {
    return this.outcomeOf((done) => this.member(at).find(request, done));
  }

  clear(at: NodeId, request: ClearRequest): WriteOutcome {
    return this.outcomeOf((done) => this.member(at).clear(request, done));
  }

  /** Runs until a request has its response. */
  outcomeOf<Outcome>(ask: (done: (outcome: Outcome) => void) => void): Outcome {
    let outcome: Outcome | undefined;
    ask((result) => {
      assert(outcome === undefined, "a request is answered exactly once");
      outcome = result;
    });
    this.runUntil(() => outcome !== undefined);
    return outcome as Outcome;
  }

  private nodeOf(id: NodeId): SimNode {
    const node = this.nodes.get(id);
    assert(node !== undefined, `there is no node ${id}`);
    return node;
  }

  private runningOf(id: NodeId): Running {
    const { running } = this.nodeOf(id);
    assert(running !== undefined, `${id} does not run`);
    return running;
  }

  private logOf(id: NodeId): Log {
    const say = (sentence: string) => {
      this.logLines.push(`${this.clock.nowMs().toFixed(3)} ${id} ${sentence}`);
      this.options.onLog?.(id, sentence);
    };
    return { info: say, warn: say };
  }
}

function configOf(options: SimClusterOptions): ClusterConfig {
  const place = options.place ?? ((index: number) => ({ datacenter: "dc1", rack: `r${index + 1}` }));
  const count = options.nodes ?? 3;
  const nodes: NodeConfig[] = Array.from({ length: count }, (_, index) => ({
    id: `n${index + 1}`,
    host: "127.0.0.1",
    bind: "127.0.0.1",
    http: 8101 + index,
    peer: 9101 + index,
    ...place(index),
  }));
  const defaults: BucketConfig = {
    type: "register",
    replication: options.replication ?? Math.min(3, count - (options.spares ?? 0)),
    consistency: { read: "QUORUM", write: "QUORUM" },
    hedge: DEFAULT_HEDGE,
    ttlMs: undefined,
    cells: undefined,
    clientStamps: false,
    coalesceMs: undefined,
    mergeFile: undefined,
    ...options.bucket,
  };
  const typed = (options.types ?? []).map((name) => [name, typeNamed(name, options)] as const);
  const named = [...typed, ...Object.entries(options.buckets ?? {})];
  return {
    cluster: "simulated",
    partitions: options.partitions ?? 16,
    data: "",
    durability: options.durability ?? "group",
    ...(options.archive && { archive: options.archive }),
    nodes,
    buckets: new Map(named.map(([name, settings]) => [name, { ...defaults, ...settings }])),
    defaults,
    limits: { ...DEFAULT_LIMITS, ...options.limits },
    security: { secret: undefined, allowedHosts: [], allowedOrigins: [] },
  };
}

function typeNamed(name: string, { coalesceMs }: SimClusterOptions): Partial<BucketConfig> {
  if (name === AGREED_BUCKET) return { isAgreed: true };
  const [type = "", cells = "register"] = name.split(" of ");
  return { type, cells: type === ROW ? cells : undefined, coalesceMs: type === "counter" ? coalesceMs : undefined };
}

/** How many replicas a key has in each datacenter. */
export function datacentersOf({ layout }: SimCluster, key: number): ReadonlyMap<string, number> {
  const counts = new Map<string, number>();
  const replicas = layout.owners[0]?.[partitionOf(layout.partitions, tokenOf(keyOf(key)))] ?? [];
  for (const replica of replicas) {
    const datacenter = layout.members.find(({ id }) => id === replica)?.datacenter ?? "";
    counts.set(datacenter, (counts.get(datacenter) ?? 0) + 1);
  }
  return counts;
}
