/** The simulated cluster of one history, with its bucket and its faults. */
import { DEFAULT_HEDGE } from "../../../src/core/config/cluster.js";
import { EMPTY_CONTEXT } from "../../../src/core/crdt/causal-context.js";
import { PIECE_MS_MAX } from "../../../src/core/queue/request-queue.js";
import { partitionOf } from "../../../src/core/ring/layout.js";
import { SimCluster, type SimClusterOptions } from "../../../src/sim/sim-cluster.js";
import { utf8 } from "../../../src/util/bytes.js";
import { tokenOf } from "../../../src/util/hash.js";
import type { Fault, Script } from "./script.js";
import { ServedNode } from "./served-node.js";
import { VirtualTime } from "./virtual-time.js";

export const BUCKET = "calls";
/** The bucket of the writes that fill a request queue. */
const BLOCKERS = "blockers";

/** A value of this size waits in the request queue. */
export const LARGE_BYTES = 70_000;

const DATACENTER_DISTANCE_MS = 10;
/** The usual delay of a message between two nodes, which a slow link multiplies. */
const MESSAGE_MS = 0.3;
/** So many large puts leave no room in the request queue. */
const BLOCKERS_AT_ONCE = 3;
const FULL_QUEUE_MS_MAX = 1500;

export class Site {
  readonly cluster: SimCluster;
  readonly time: VirtualTime;
  readonly trace: string[] = [];
  readonly internalErrors: unknown[] = [];
  /** The faults that have happened. */
  readonly faults: (Fault & { readonly atMs: number })[] = [];
  /** When the last fault, and the last request that lives on, will have ended. */
  calmAtMs = 0;
  private readonly processes = new Map<string, ServedNode>();
  private readonly partitions = new Set<string[][]>();
  private beganMs = 0;

  constructor(
    private readonly script: Script,
    options: SimClusterOptions = optionsOf(script),
  ) {
    this.cluster = new SimCluster(options);
    this.time = new VirtualTime(this.cluster.clock);
  }

  get nowMs(): number {
    return this.cluster.clock.nowMs() - this.beganMs;
  }

  say(line: string): void {
    this.trace.push(`${this.nowMs.toFixed(1).padStart(8)}  ${line}`);
  }

  urlsOf(datacenter: string): string[] {
    const near = this.cluster.config.nodes.filter((node) => node.datacenter === datacenter);
    return near.map(({ host, http }) => `http://${host}:${http}`);
  }

  nodeAt(url: string): string {
    return this.cluster.config.nodes.find(({ http }) => url.endsWith(`:${http}`))?.id as string;
  }

  processOf(node: string): ServedNode | undefined {
    return this.processes.get(node);
  }

  async start(): Promise<void> {
    const { cluster } = this;
    for (const node of cluster.ids) this.startNode(node);
    const isReady = (node: string) => {
      const member = cluster.member(node);
      return member.waitsFor() === undefined && (member.clusterLog === undefined || member.clusterLog.clusterId);
    };
    await this.time.until(() => cluster.ids.every(isReady));
  }

  /** Creates the bucket if the script says so, and sets off the faults. The times of the trace count from here. */
  async begin(): Promise<void> {
    const { cluster, script } = this;
    const log = cluster.member("n1").clusterLog;
    if (script.isCreated && log?.state !== undefined) {
      const settings = { ...cluster.config.defaults, ...settingsOf(script) };
      const command = {
        kind: "bucket",
        name: BUCKET,
        settings,
        ...(script.type === "row" && { isDisposable: true as const }),
      } as const;
      const { revision } = log.state;
      await new Promise((resolve) => log.propose(command, revision, "n1", this.time.ofCaller(resolve)));
    }
    this.beganMs = cluster.clock.nowMs();
    this.trace.length = 0;
    for (const fault of script.faults) {
      this.expect(fault.atMs + fault.forMs);
      cluster.clock.after(fault.atMs, () => this.harm(cluster.ids[fault.node] as string, fault));
    }
  }

  /** Notes that something is under way for this time. */
  expect(forMs: number): void {
    this.calmAtMs = Math.max(this.calmAtMs, this.nowMs + forMs);
  }

  harm(node: string, fault: Fault): void {
    const process = this.processes.get(node);
    if (process === undefined || process.isPaused) return;
    this.say(`${node}: ${fault.kind} for ${fault.forMs} ms`);
    this.faults.push({ ...fault, atMs: this.nowMs });
    this.expect(fault.kind === "slow-link" ? 3 * fault.forMs : fault.forMs);
    this.cluster.clock.after(fault.forMs, this.beginFault(node, process, fault));
  }

  /** Returns the function that ends the fault. */
  private beginFault(node: string, process: ServedNode, { kind, forMs }: Fault): () => void {
    const { cluster } = this;
    switch (kind) {
      case "partition":
      case "partial-partition": {
        const { ids } = cluster;
        const reached = kind === "partition" ? node : ids[(ids.indexOf(node) + 1) % ids.length];
        const sides = [[node], ids.filter((other) => other !== node && other !== reached)];
        this.partitions.add(sides);
        this.cutLinks();
        return () => {
          this.partitions.delete(sides);
          this.cutLinks();
        };
      }
      case "slow-link": {
        const usualMs = this.script.shape === "two-datacenters" ? DATACENTER_DISTANCE_MS : MESSAGE_MS;
        // Two slow links at a time would multiply their delays.
        for (const other of cluster.ids) cluster.network.slow(other, other === node ? forMs / usualMs : 1);
        return () => cluster.network.slow(node, 1);
      }
      case "pause":
        process.pause();
        return () => process.resume();
      case "restart":
        this.processes.delete(node);
        process.crash();
        return () => this.startNode(node);
      case "hung-disk": {
        const storage = cluster.storage(node);
        storage.delaySyncs(Number.POSITIVE_INFINITY);
        return () => storage.delaySyncs(0);
      }
      case "full-queue":
        return this.fillQueue(node, forMs);
    }
  }

  private cutLinks(): void {
    const { network } = this.cluster;
    network.heal();
    for (const sides of this.partitions) network.partition(sides);
  }

  /** Large puts wait for the node's disk, which has their only replica. Few are needed, because each holds its room for long. */
  private fillQueue(node: string, forMs: number): () => void {
    const member = this.cluster.member(node);
    const storage = this.cluster.storage(node);
    const { ring } = member;
    const isReplica = (key: Uint8Array) =>
      ring
        .replicasOf(ring.placementOf(BLOCKERS), partitionOf(this.cluster.layout.partitions, tokenOf(key)))
        .includes(node);
    const keys = Array.from({ length: 32 }, (_, index) => utf8(String(index)));
    const key = keys.find((each) => isReplica(each)) ?? utf8("elsewhere");
    const level = this.script.shape === "two-datacenters" ? "LOCAL_QUORUM" : "QUORUM";
    const request = { bucket: BLOCKERS, key, level, timeoutMs: forMs + PIECE_MS_MAX } as const;
    const op = { kind: "put", contentType: "", value: new Uint8Array(LARGE_BYTES), expiresAtMs: undefined } as const;
    // The queue is short only beside small requests.
    member.read({ ...request, hedge: DEFAULT_HEDGE, readRepair: false }, () => {});
    storage.delaySyncs(Number.POSITIVE_INFINITY);
    const blockers = BLOCKERS_AT_ONCE * Math.ceil(Math.min(forMs, FULL_QUEUE_MS_MAX) / PIECE_MS_MAX);
    for (let sent = 0; sent < blockers; sent++) member.write({ ...request, op, context: EMPTY_CONTEXT }, () => {});
    return () => storage.delaySyncs(0);
  }

  private startNode(node: string): void {
    this.cluster.start(node);
    this.processes.set(node, new ServedNode(this.cluster, node, (error) => this.internalErrors.push(error)));
  }
}

function settingsOf({ type, hasFeed, isAgreed }: Script) {
  return {
    type,
    cells: type === "row" ? "register" : undefined,
    ...(hasFeed && { feed: true }),
    ...(isAgreed && { isAgreed }),
  };
}

function optionsOf(script: Script): SimClusterOptions {
  const { seed, shape, commitMs, offsetsMs, isCreated, hasFeed } = script;
  const options = {
    ...{ seed, commitMs, nodes: offsetsMs.length, partitions: 4, hasLog: isCreated || hasFeed },
    buckets: {
      ...(!isCreated && { [BUCKET]: settingsOf(script) }),
      [BLOCKERS]: { replication: shape === "two-datacenters" ? { dc1: 1 } : 1 },
    },
    clock: (index: number) => ({ offsetMs: offsetsMs[index] ?? 0, isNeverIdle: true }),
  };
  if (shape !== "two-datacenters") return options;
  const place = (index: number) => ({ datacenter: index < 3 ? "dc1" : "dc2", rack: `r${index}` });
  return { ...options, place, replication: { dc1: 3, dc2: 1 }, distanceMs: DATACENTER_DISTANCE_MS };
}
