/** A cluster of one real node in the test's process, which starts much faster than a process does. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { MurmurClient } from "../src/client/client.js";
import { parseClusterFile } from "../src/cluster-file/cluster-file.js";
import type { ClusterConfig } from "../src/core/config/cluster.js";
import { type StartOutcome, startNode } from "../src/server/start.js";
import { freePorts } from "../src/testing/processes.js";
import { PATIENT, withPace } from "./patience.js";

export interface OneNode {
  readonly url: string;
  readonly port: number;
  readonly config: ClusterConfig;
  readonly db: MurmurClient;
  stop(): Promise<void>;
}

/** Starts the node, and waits until it is ready. `settings` are further lines of its cluster file. */
export async function startOneNode(settings: string, cluster = "test"): Promise<OneNode> {
  const folder = mkdtempSync(join(tmpdir(), "murmur-one-node-"));
  const [port, peer] = (await freePorts(2)) as [number, number];
  const nodes = `nodes: [{ id: n1, host: 127.0.0.1, http: ${port}, peer: ${peer} }]`;
  const text = withPace(`cluster: ${cluster}\npartitions: 4\ndurability: os\n${nodes}\n${settings}\n`, PATIENT);
  const config = parseClusterFile(text, join(folder, "cluster.yaml"));
  assert.ok(!Array.isArray(config), JSON.stringify(config));
  const log = { info: () => {}, warn: () => {} };
  const options = { config, id: "n1", dataDir: join(folder, "n1"), newCluster: true, log };
  const outcome = await new Promise<StartOutcome>((resolve) => startNode(options, resolve));
  assert.ok(outcome.ok, JSON.stringify(outcome));
  const { running } = outcome;
  await new Promise<void>((resolve) => running.onReady(resolve));
  const db = new MurmurClient({ nodes: [running.httpUrl], timeoutMs: 30_000 });
  const stop = async () => {
    await db.close();
    await new Promise<void>((resolve) => running.stop(resolve));
    rmSync(folder, { recursive: true });
  };
  return { url: running.httpUrl, port, db, config, stop };
}
