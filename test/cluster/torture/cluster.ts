/**
 * The cluster of a torture run: real processes, SQLite on disk, and a proxy between each pair of nodes. Each node has
 * its own configuration, in which the addresses of its peers are those of its proxies.
 */
import { appendFileSync, existsSync, mkdtempSync, renameSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { ClusterConfig, Durability } from "../../../src/core/config/cluster.js";
import { DEFAULT_LIMITS } from "../../../src/core/config/limits.js";
import { computeLayout, isRefusal, type Layout, partitionOf } from "../../../src/core/ring/layout.js";
import { layoutSpecOf } from "../../../src/core/ring/ring.js";
import { loadClusterFile } from "../../../src/server/cluster-file/cluster-file.js";
import { UPDATED_TYPES } from "../../../src/sim/script/script.js";
import { lackingViews, type TestCluster } from "../../../src/testing/test-cluster.js";
import type { TestNode } from "../../../src/testing/test-node.js";
import { tokenOf } from "../../../src/util/hash.js";
import { createCluster } from "../../unstarted-cluster.js";
import { Member } from "./member.js";
import { Network } from "./network.js";

export interface ClusterShape {
  readonly nodes: number;
  readonly replication: number;
  readonly durability: Durability;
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

export class TorturedCluster {
  readonly ids: readonly string[];
  readonly members: ReadonlyMap<string, Member>;
  readonly violations: string[] = [];
  readonly layout: Layout;

  private constructor(
    /** For the log and other evidence. */
    readonly folder: string,
    readonly shape: ClusterShape,
    private readonly cluster: TestCluster,
    private readonly nodes: readonly TestNode[],
    readonly network: Network,
  ) {
    const config = loadClusterFile(cluster.file) as ClusterConfig;
    const layout = computeLayout(undefined, layoutSpecOf(config));
    if (isRefusal(layout)) throw new Error(layout.refusal);
    this.layout = layout;
    this.ids = network.ids;
    const configOf = (self: string): ClusterConfig => ({
      ...config,
      nodes: config.nodes.map((node) => (node.id === self ? node : { ...node, peer: network.dialPort(self, node.id) })),
    });
    const onCrash = (how: string) => this.violations.push(how);
    this.members = new Map(nodes.map((node) => [node.id, new Member(node, configOf(node.id), onCrash)]));
  }

  static async create(shape: ClusterShape): Promise<TorturedCluster> {
    const folder = mkdtempSync(join(tmpdir(), "murmur-torture-"));
    const { cluster, nodes } = await createCluster({
      ...shape,
      partitions: PARTITIONS,
      limits: { ...DEFAULT_LIMITS, ...LIMITS },
      buckets: BUCKETS,
      deadlineMs: DEADLINE_MS,
      log: (line) => appendFileSync(join(folder, "nodes.log"), `${line}\n`),
    });
    const network = await Network.create(new Map(nodes.map(({ id, peerPort }) => [id, peerPort])));
    return new TorturedCluster(folder, shape, cluster, nodes, network);
  }

  member(id: string): Member {
    return this.members.get(id) as Member;
  }

  /** The owners of a key. */
  ownersOf(key: string): readonly string[] {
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
   * missing after `deadlineMs`.
   */
  async whole(deadlineMs: number): Promise<string | undefined> {
    const untilMs = performance.now() + deadlineMs;
    for (;;) {
      const views = await Promise.all(this.nodes.map(async (node) => [node.id, await node.look()] as const));
      const [reason] = lackingViews(new Map(views), () => true, true);
      if (reason === undefined || this.violations.length > 0) return undefined;
      if (performance.now() > untilMs) return `${reason} after ${deadlineMs} ms`;
      await sleep(LOOK_AGAIN_MS);
    }
  }

  /** `keepsFolder`: the log stays, and the data of the nodes are put beside it. */
  async close(keepsFolder: boolean): Promise<void> {
    await Promise.all([...this.members.values()].map((member) => member.kill()));
    await this.network.close();
    for (const { id, folder } of this.nodes) if (existsSync(folder)) renameSync(folder, join(this.folder, id));
    await this.cluster.stop();
    if (!keepsFolder) rmSync(this.folder, { recursive: true, force: true });
  }
}
