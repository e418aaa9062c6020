/**
 * The cluster of a torture run: real processes, SQLite on disk, and a proxy between each pair of nodes. Each node has
 * its own cluster file, in which the addresses of its peers are those of its proxies.
 */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { get } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { loadClusterFile } from "../../src/cluster-file/cluster-file.js";
import type { ClusterConfig, Durability } from "../../src/config/cluster.js";
import { computeLayout, isRefusal, type Layout, partitionOf } from "../../src/ring/layout.js";
import { layoutSpecOf } from "../../src/ring/ring.js";
import { UPDATED_TYPES } from "../../src/sim/script/script.js";
import { freePorts } from "../../src/testing/processes.js";
import { tokenOf } from "../../src/util/hash.js";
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
  [AGREED_BUCKET]: { type: "register", writes: "agreed" },
};
const PARTITIONS = 64;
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

  private constructor(
    readonly folder: string,
    readonly shape: ClusterShape,
    readonly config: ClusterConfig,
    readonly layout: Layout,
    readonly network: Network,
  ) {
    this.ids = config.nodes.map(({ id }) => id);
    const onCrash = (how: string) => this.violations.push(how);
    this.members = new Map(
      config.nodes.map(({ id, host, http }) => [id, new Member(id, `http://${host}:${http}`, folder, onCrash)]),
    );
  }

  static async create(shape: ClusterShape): Promise<TorturedCluster> {
    const folder = mkdtempSync(join(tmpdir(), "murmur-torture-"));
    const ids = Array.from({ length: shape.nodes }, (_, index) => `n${index + 1}`);
    const ports = await freePorts(2 * shape.nodes);
    const peerPorts = new Map(ids.map((id, index) => [id, ports[2 * index + 1] as number]));
    const network = await Network.create(ids, peerPorts);
    for (const self of ids) {
      const nodes = ids.map((id, index) => {
        const peer = id === self ? peerPorts.get(id) : network.dialPort(self, id);
        return { id, host: "127.0.0.1", http: ports[2 * index], peer };
      });
      const { replication, durability } = shape;
      const head = {
        cluster: "torture",
        replication,
        partitions: PARTITIONS,
        durability,
        limits: LIMITS,
        buckets: BUCKETS,
      };
      // JSON is YAML.
      writeFileSync(join(folder, `${self}.yaml`), JSON.stringify({ ...head, data: join(folder, "data"), nodes }));
    }
    const config = loadClusterFile(join(folder, "n1.yaml"));
    if (Array.isArray(config)) throw new Error(config.map(({ key, sentence }) => `${key}: ${sentence}`).join("\n"));
    const layout = computeLayout(undefined, layoutSpecOf(config));
    if (isRefusal(layout)) throw new Error(layout.refusal);
    return new TorturedCluster(folder, shape, config, layout, network);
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
    if (reason !== undefined) this.violations.push(`${id} cannot start: ${reason}`);
  }

  /**
   * Waits until all nodes run, see each other, and are ready for all partitions that they own. Returns what is
   * missing after `deadlineMs`.
   */
  async whole(deadlineMs: number): Promise<string | undefined> {
    const untilMs = performance.now() + deadlineMs;
    for (;;) {
      const reason = (await Promise.all(this.ids.map((id) => this.whyNotWhole(id)))).find((lack) => lack !== undefined);
      if (reason === undefined || this.violations.length > 0) return undefined;
      if (performance.now() > untilMs) return `${reason} after ${deadlineMs} ms`;
      await sleep(LOOK_AGAIN_MS);
    }
  }

  async close(keepsFolder: boolean): Promise<void> {
    await Promise.all([...this.members.values()].map((member) => member.kill()));
    await this.network.close();
    if (!keepsFolder) rmSync(this.folder, { recursive: true, force: true });
  }

  private async whyNotWhole(id: string): Promise<string | undefined> {
    const status = await getJson<{ refusing?: string; nodes: { node: string; state: string; rebuilding?: number }[] }>(
      `${this.member(id).url}/v1/cluster`,
    );
    if (status === undefined) return `${id} does not answer`;
    const lacking = status.nodes.find(({ state, rebuilding }) => state !== "up" || rebuilding !== 0);
    return lacking === undefined ? undefined : `${id} says ${JSON.stringify(lacking)}`;
  }
}

const STATUS_MS_MAX = 2000;

/** The parsed answer; undefined if there is none. */
export function getJson<Result>(url: string): Promise<Result | undefined> {
  return new Promise((resolve) => {
    const request = get(url, { timeout: STATUS_MS_MAX }, (response) => {
      let text = "";
      response.setEncoding("utf8").on("data", (chunk: string) => {
        text += chunk;
      });
      response.on("close", () => resolve(response.complete ? JSON.parse(text) : undefined));
    });
    request.on("timeout", () => request.destroy());
    request.on("error", () => resolve(undefined));
  });
}
