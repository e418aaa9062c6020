/**
 * Slows down, hangs and releases the syncs of real nodes, of any release and without root. The nodes load
 * sync-faults-preload.ts, and need `durability: "group"`, because otherwise few writes wait for a sync.
 *
 * A fault applies from the next sync on, and ends with its process. It does not reach the syncs that SQLite makes itself
 * in a checkpoint.
 */
import { mkdtempSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { ClusterOptions } from "../src/testing/options.js";
import type { TestCluster } from "../src/testing/test-cluster.js";
import { createCluster } from "./unstarted-cluster.js";

const PRELOAD = join(import.meta.dirname, "sync-faults-preload.js");

/** A node of a test cluster, or a child process. */
interface Process {
  readonly pid?: number | undefined;
}

let folder: string | undefined;

function folderOfFaults(): string {
  if (folder !== undefined) return folder;
  const made = mkdtempSync(join(tmpdir(), "murmur-syncs-"));
  process.once("exit", () => rmSync(made, { recursive: true, force: true }));
  folder = made;
  return made;
}

/** Adds the variables with which a node must be launched, so that its syncs can be delayed. */
export function withSyncFaults(env: Readonly<Record<string, string>> = {}): Record<string, string> {
  const NODE_OPTIONS = `${env.NODE_OPTIONS ?? ""} --require=${JSON.stringify(PRELOAD)}`.trim();
  return { ...env, NODE_OPTIONS, MURMUR_SYNC_FAULTS: folderOfFaults() };
}

/** Starts a test cluster in which the syncs of every node can be delayed. */
export async function startWithSyncFaults(options: ClusterOptions = {}): Promise<TestCluster> {
  const { cluster, nodes } = await createCluster({ durability: "group", ...options });
  for (const node of nodes) node.launch = { env: withSyncFaults() };
  try {
    await cluster.start();
  } catch (error) {
    await cluster.stop();
    throw error;
  }
  return cluster;
}

/** Each sync of the node takes `delayMs` longer. */
export function slowSyncs({ pid }: Process, delayMs: number): void {
  if (pid === undefined) throw new Error("a node that is down has no syncs to delay");
  const file = join(folderOfFaults(), String(pid));
  writeFileSync(`${file}.new`, String(delayMs));
  renameSync(`${file}.new`, file);
}

/** No sync of the node ends before `releaseSyncs`. */
export function hangSyncs(node: Process): void {
  slowSyncs(node, Number.POSITIVE_INFINITY);
}

/** Ends the node's fault, also for the syncs that wait. */
export function releaseSyncs({ pid }: Process): void {
  if (pid !== undefined) rmSync(join(folderOfFaults(), String(pid)), { force: true });
}
