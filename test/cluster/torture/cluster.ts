/**
 * The cluster of a torture run: real processes, SQLite on disk, and a proxy between each pair of nodes. Each node has
 * its own configuration, in which the addresses of its peers are those of its proxies.
 */
import { appendFileSync, existsSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { loadClusterFile } from "../../../src/cluster-file/cluster-file.js";
import type { ClusterConfig, Durability } from "../../../src/core/config/cluster.js";
import { DEFAULT_LIMITS, type Limits } from "../../../src/core/config/limits.js";
import { computeLayout, isRefusal, type Layout, partitionOf } from "../../../src/core/ring/layout.js";
import { layoutSpecOf } from "../../../src/core/ring/ring.js";
import { UPDATED_TYPES } from "../../../src/sim/script/script.js";
import type { ClusterOptions } from "../../../src/testing/options.js";
import { lackingViews, type TestCluster } from "../../../src/testing/test-cluster.js";
import type { TestNode } from "../../../src/testing/test-node.js";
import { tokenOf } from "../../../src/util/hash.js";
import { createCluster } from "../../unstarted-cluster.js";
import { Member } from "./member.js";
import { Network } from "./network.js";

export interface ClusterShape {
  readonly nodes: number;
  readonly replication: number;
  /** For several datacenters: where the nodes and the spares are, how the replicas are divided, and the levels. */
  readonly datacenters?: Pick<ClusterOptions, "nodes" | "replication" | "consistency">;
  readonly durability: Durability;
  /** How many more nodes have ports and proxies, so that they can join later. */
  readonly spares?: number;
  /** Whether requests need a token. */
  readonly hasTokens?: boolean;
  /** Limits beside those of all torture runs. */
  readonly limits?: Partial<Limits>;
}

/** The bucket of registers. */
export const BUCKET = "torture";
/** The bucket of agreed registers. */
export const AGREED_BUCKET = "agreed";
/** One bucket for each other type, with the name of the type. */
const BUCKETS = {
  ...Object.fromEntries(UPDATED_TYPES.map((type) => [type, { type }])),
  [AGREED_BUCKET]: { type: "register", writes: "agreed" as const },
};
const PARTITIONS = 64;
const DEADLINE_MS = 120_000;
const LOOK_AGAIN_MS = 50;
/** A clock that is further off is wrong. */
export const CLOCK_SKEW_MS_MAX = 2000;
/**
 * Shorter than in production, so that a minute has more faults. A node with a new disk takes part in agreements after five
 * times `clockSkewMsMax`.
 */
const LIMITS = { dialRetryMsMax: 300, syncIntervalMs: 1000, settleMs: 500, clockSkewMsMax: CLOCK_SKEW_MS_MAX };
/** Failures are detected as in production, and not as in other test clusters. */
const { pingIntervalMs, peerSilenceMsMax } = DEFAULT_LIMITS;

export class TorturedCluster {
  /** The nodes of the cluster file. After a change, call `writeFile`. */
  ids: readonly string[];
  /** All nodes, with the spares. */
  readonly members: ReadonlyMap<string, Member>;
  readonly violations: string[] = [];
  /** The first layout. */
  readonly layout: Layout;
  /** The cluster file as it was first written, with the spares. */
  private readonly firstFile: { readonly nodes: readonly { readonly id: string }[] };

  private constructor(
    /** For the log and other evidence. */
    readonly folder: string,
    readonly shape: ClusterShape,
    private readonly cluster: TestCluster,
    private readonly nodes: readonly TestNode[],
    readonly network: Network,
  ) {
    this.ids = network.ids.slice(0, shape.nodes);
    this.firstFile = JSON.parse(readFileSync(cluster.file, "utf8"));
    this.writeFile({});
    const config = loadClusterFile(cluster.file) as ClusterConfig;
    const layout = computeLayout(undefined, layoutSpecOf(config));
    if (isRefusal(layout)) throw new Error(layout.refusal);
    this.layout = layout;
    const onCrash = (how: string) => this.violations.push(how);
    const memberOf = (node: TestNode) =>
      new Member(node, cluster.file, (peer) => network.dialPort(node.id, peer), onCrash);
    this.members = new Map(nodes.map((node) => [node.id, memberOf(node)]));
  }

  static async create(shape: ClusterShape): Promise<TorturedCluster> {
    const folder = mkdtempSync(join(tmpdir(), "murmur-torture-"));
    const { spares = 0, hasTokens = false, datacenters, ...settings } = shape;
    const { cluster, nodes } = await createCluster({
      ...settings,
      nodes: shape.nodes + spares,
      ...datacenters,
      tokens: hasTokens ? { torture: ["admin", "read", "write"] } : undefined,
      partitions: PARTITIONS,
      limits: { pingIntervalMs, peerSilenceMsMax, ...LIMITS, ...shape.limits },
      buckets: BUCKETS,
      deadlineMs: DEADLINE_MS,
      log: (line) => appendFileSync(join(folder, "nodes.log"), `${line}\n`),
    });
    const network = await Network.create(new Map(nodes.map(({ id, peerPort }) => [id, peerPort])));
    return new TorturedCluster(folder, shape, cluster, nodes, network);
  }

  get file(): string {
    return this.cluster.file;
  }

  /** A token with all roles, if the cluster has tokens. */
  get token(): string | undefined {
    return this.cluster.tokens.torture;
  }

  /** Writes the cluster file with the nodes of `ids`, and with these settings in place of the first ones. */
  writeFile(settings: object, file = this.file): void {
    const nodes = this.firstFile.nodes.filter(({ id }) => this.ids.includes(id));
    writeFileSync(file, `${JSON.stringify({ ...this.firstFile, ...settings, nodes }, undefined, 2)}\n`);
  }

  member(id: string): Member {
    return this.members.get(id) as Member;
  }

  /** The nodes of the cluster file that are in this datacenter. */
  idsIn(datacenter: string): string[] {
    return this.ids.filter((id) => this.member(id).datacenter === datacenter);
  }

  /**
   * Cuts these nodes off from all others, until the returned function is called. A node may have learned a peer's real
   * address, and so bypass its proxy. Therefore the nodes also drop each other's frames.
   */
  async cutOff(ids: readonly string[]): Promise<() => Promise<void>> {
    const others = this.ids.filter((id) => !ids.includes(id));
    this.network.cut(ids, others);
    await Promise.all(this.ids.map((id) => this.member(id).ignore(ids.includes(id) ? others : ids)));
    return async () => {
      await Promise.all(this.ids.map((id) => this.member(id).ignore([])));
      this.network.cut(ids, others, false, false);
    };
  }

  /** The owners of a key. */
  replicasOf(key: string): readonly string[] {
    const token = tokenOf(Buffer.from(key));
    return this.layout.owners[0]?.[partitionOf(PARTITIONS, token)] ?? [];
  }

  /** How many of these owners a coordinator at `from` can reach. */
  reachable(from: string, owners: readonly string[]): number {
    if (!this.member(from).isRunning) return 0;
    return owners.filter((owner) => this.member(owner).isRunning && this.network.isOpen(from, owner)).length;
  }

  /** Starts a node. That it cannot start is a violation. */
  async start(id: string): Promise<void> {
    const reason = await this.member(id).start();
    if (reason !== undefined) this.violations.push(reason);
  }

  /**
   * Waits until all nodes run, see each other, and are ready for all partitions that they own. Returns what is
   * missing after `timeoutMs`.
   */
  async whole(timeoutMs: number): Promise<string | undefined> {
    const untilMs = performance.now() + timeoutMs;
    for (;;) {
      const nodes = this.nodes.filter(({ id }) => this.ids.includes(id));
      const views = await Promise.all(nodes.map(async (node) => [node.id, await node.look()] as const));
      const [reason] = lackingViews(new Map(views), () => true, true);
      if (reason === undefined || this.violations.length > 0) return undefined;
      if (performance.now() > untilMs) return `${reason} after ${timeoutMs} ms`;
      await sleep(LOOK_AGAIN_MS);
    }
  }

  /** `keepsFolder`: the log stays, and the cluster file and the data of the nodes are put beside it. */
  async close(keepsFolder: boolean): Promise<void> {
    await Promise.all([...this.members.values()].map((member) => member.kill()));
    await this.network.close();
    for (const { id, folder } of this.nodes) if (existsSync(folder)) renameSync(folder, join(this.folder, id));
    renameSync(this.file, join(this.folder, "cluster.yaml"));
    await this.cluster.stop();
    if (!keepsFolder) rmSync(this.folder, { recursive: true, force: true });
  }
}
