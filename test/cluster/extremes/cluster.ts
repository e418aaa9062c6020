/** Three nodes in this process, on loopback, with a bucket of each kind. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { mistakeLine, parseClusterFile } from "../../../src/cluster-file/cluster-file.js";
import type { ClusterConfig } from "../../../src/core/config/cluster.js";
import { BUILT_TYPES, CELL_TYPES } from "../../../src/core/crdt/registry.js";
import { hashOfToken, newToken } from "../../../src/server/edge/tokens.js";
import { type RunningNode, type StartOutcome, startNode } from "../../../src/server/start.js";

/** A cluster file, or a part of it. */
export type Settings = Record<string, unknown>;

export const BUCKETS: Readonly<Record<string, Settings>> = {
  ...Object.fromEntries(BUILT_TYPES.map((type) => [type, { type }])),
  ...Object.fromEntries(CELL_TYPES.slice(-1).map((cells) => [`row-of-${cells}`, { type: "row", cells, feed: true }])),
  agreed: { writes: "agreed" },
  indexed: { indexes: { byA: ["a", "-b"] }, feed: true },
  stamped: { clientStamps: true },
  coalesced: { type: "counter", coalesce: "1ms" },
};

/** `ports`: two for each node. */
export function clusterFile(ports: readonly number[]): Settings {
  const nodes = [0, 1, 2].map((index) => ({
    id: `n${index + 1}`,
    host: "127.0.0.1",
    http: ports[2 * index],
    peer: ports[2 * index + 1],
  }));
  const security = { tokensFile: "./tokens", anonymous: true };
  return structuredClone({ cluster: "extremes", partitions: 4, durability: "os", nodes, buckets: BUCKETS, security });
}

export class Nodes {
  readonly running = new Map<string, RunningNode>();
  readonly config: ClusterConfig;
  private readonly folder = mkdtempSync(join(tmpdir(), "murmur-extremes-"));

  constructor(file: Settings) {
    writeFileSync(join(this.folder, "tokens"), `admin sha256:${hashOfToken(newToken())} admin\n`, { mode: 0o600 });
    const config = parseClusterFile(JSON.stringify(file), join(this.folder, "cluster.yaml"));
    assert.ok(!Array.isArray(config), Array.isArray(config) ? config.map(mistakeLine).join("\n") : "");
    this.config = config;
  }

  /** Starts those that do not run. */
  async start(): Promise<void> {
    const { config } = this;
    const log = { info: () => {}, warn: () => {} };
    const start = async (id: string, index: number) => {
      if (this.running.has(id)) return;
      const options = { config, id, dataDir: join(this.folder, String(index)), newCluster: false, log };
      const outcome = await new Promise<StartOutcome>((resolve) => startNode(options, resolve));
      assert.ok(outcome.ok, outcome.ok ? "" : outcome.message);
      this.running.set(id, outcome.running);
    };
    await Promise.all(config.nodes.map(({ id }, index) => start(id, index)));
  }

  async stop(id: string): Promise<void> {
    await new Promise<void>((resolve) => this.running.get(id)?.stop(resolve));
    this.running.delete(id);
  }

  async close(): Promise<void> {
    await Promise.all([...this.running.keys()].map((id) => this.stop(id)));
    rmSync(this.folder, { recursive: true });
  }
}
