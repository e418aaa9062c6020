/**
 * The latency of requests while a node backs itself up, beside that of the same load without a backup.
 *
 * A node copies only when it needs to. So the bench starts the node's process for that itself, with an empty folder, in
 * which each round makes a full backup.
 */

import { copyInProcess } from "../../src/backup/archive/copy-process.js";
import type { CopyOrder, CopyOutcome } from "../../src/backup/archive/own-copy.js";
import { backedUpFile } from "../../src/backup/backup-folder.js";
import { loadClusterFile } from "../../src/cluster-file/cluster-file.js";
import type { ClusterConfig } from "../../src/core/config/cluster.js";
import { LoadProcess } from "../../src/testing/load/process.js";
import { allErrors, type LoadReport } from "../../src/testing/load/report.js";
import type { TestCluster } from "../../src/testing/start-cluster.js";
import { type Keep, temporaryFolder } from "../shared/closing.js";
import { NODE_WARM_UP_MS } from "../shared/cluster.js";
import { p99Ms, readsOf } from "../shared/large-stores.js";
import type { Table } from "../shared/report.js";
import { ratioSpread, spreadOf } from "../shared/spread.js";

interface Plan {
  readonly keys: number;
  readonly bytes: number;
  readonly rounds: number;
  readonly isBrief: boolean;
  onProgress(text: string): void;
}

interface Measured {
  readonly table: Table;
  readonly notes: readonly string[];
  readonly hasFailed: boolean;
}

/** The load leaves the processors room, because the copy has a low priority. */
const PER_SECOND = 300;
const TURN_MS = 10_000;
const BRIEF_TURN_MS = 1000;
const COPY_MS_MAX = 3_600_000;

export async function measureOwnBackup(keep: Keep, cluster: TestCluster, plan: Plan): Promise<Measured> {
  const { keys, bytes, rounds, isBrief, onProgress } = plan;
  const load = keep(new LoadProcess());
  const levels = { readLevel: "QUORUM", writeLevel: "QUORUM" };
  const loadFor = (lastingMs: number, onBegun?: () => void) =>
    load.run(
      { ...readsOf(cluster, keys, lastingMs, PER_SECOND), ...levels, valueBytes: bytes, readShare: 0.5 },
      onBegun,
    );
  await loadFor(isBrief ? BRIEF_TURN_MS : NODE_WARM_UP_MS);

  const without: LoadReport[] = [];
  const during: LoadReport[] = [];
  for (let round = 1; round <= rounds; round++) {
    onProgress(`a node backs itself up, round ${round} of ${rounds}`);
    without.push(await loadFor(isBrief ? BRIEF_TURN_MS : TURN_MS));
    const { promise: begun, resolve: onBegun } = Promise.withResolvers<void>();
    const copied = begun.then(() => copyFirstNode(keep, cluster)).finally(() => load.stop());
    const [report] = await Promise.all([loadFor(COPY_MS_MAX, onBegun), copied]);
    during.push(report);
  }

  const rowOf = (backup: string, reports: readonly LoadReport[]) => ({
    backup,
    "p99 ms": spreadOf(reports.map(p99Ms)),
    "of that without": ratioSpread(reports.map(p99Ms), without.map(p99Ms)),
  });
  const columns = [{ name: "backup", isLabel: true }, { name: "p99 ms" }, { name: "of that without" }];
  const rows = [rowOf("none", without), rowOf("running", during)];
  const seconds = spreadOf(during.map((report) => report.seconds)).median.toFixed(0);
  const errors = [...allErrors([...without, ...during])].map(([code, count]) => `FAILED: ${count} requests, ${code}.`);
  return {
    table: { title: "Requests while one node makes a full backup of itself", columns, rows },
    notes: [
      `Rounds of the backup: ${rounds}. It took ${seconds} s, beside ${PER_SECOND} requests a second at QUORUM, half of them writes.`,
      ...errors,
    ],
    // A brief run may share its machine with anything.
    hasFailed: errors.length > 0 && !isBrief,
  };
}

/** The copy stays until the bench ends. Deleting it delays the disk's syncs, and is no part of making a backup. */
async function copyFirstNode(keep: Keep, { file, nodes: [node] }: TestCluster): Promise<void> {
  const config = loadClusterFile(file) as ClusterConfig;
  const { path } = keep(temporaryFolder());
  const order: CopyOrder = {
    cluster: config.cluster,
    clusterId: "bench",
    node: node?.id as string,
    dataDir: node?.folder as string,
    root: path,
    nodeFolder: path,
    keepMs: 0,
    diskReserveBytes: config.limits.diskReserveBytes,
    file: backedUpFile(config),
    nowMs: Date.now(),
  };

  const outcome = await new Promise<CopyOutcome>((onEnd) => {
    const cancel = copyInProcess(order, { onProgress: () => {}, onEnd });
    keep({ close: async () => cancel() });
  });
  if (outcome.kind !== "copied") throw new Error(`the node's backup has failed: ${outcome.reason}`);
}
