/** How long `murmur bucket rewind` takes for a large bucket of which a hundredth is damaged, and how much memory. */
import { execFile } from "node:child_process";
import { copyFileSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { writeStore } from "../../src/server/storage/open.js";
import { MAIN_FILE } from "../../test/process-cluster.js";
import { closingAfter, temporaryFolder } from "../shared/closing.js";
import { benchCluster } from "../shared/cluster.js";
import { residentMib } from "../shared/process-usage.js";
import type { BenchOptions, Result, Row } from "../shared/report.js";
import { addRows } from "./growing-store.js";
import { keyOf } from "./values.js";

const DAMAGED_SHARE = 0.01;
const START_TIMEOUT_MS = 3_600_000;
const SAMPLE_MS = 100;

export async function run({ quick, tiny, size = {}, onProgress = () => {} }: BenchOptions): Promise<Result> {
  const { keys = tiny ? 300 : quick ? 20_000 : 1_000_000, bytes = 100, nodes = tiny ? 1 : 3 } = size;
  const damaged = Math.ceil(keys * DAMAGED_SHARE);
  return closingAfter(async (keep) => {
    onProgress(`filling the stores with ${keys} keys`);
    const cluster = await benchCluster(keep, { nodes, deadlineMs: START_TIMEOUT_MS });
    await Promise.all(cluster.nodes.map(({ id }) => cluster.kill(id)));
    const { path } = keep(temporaryFolder());
    const store = join(path, "store.db");
    writeStore(store, "WAL", () => {});
    await addRows(store, 0, keys, bytes);
    for (const { id, folder } of cluster.nodes) {
      await cluster.wipe(id);
      mkdirSync(folder, { recursive: true });
      copyFileSync(store, join(folder, "store.db"));
    }
    await cluster.start();

    const rows: Row[] = [];
    const measure = async (step: string, words: readonly string[], input = "") => {
      onProgress(step);
      const startedMs = performance.now();
      const running = promisify(execFile)(process.execPath, [MAIN_FILE, ...words, "--json", "--config", cluster.file]);
      keep({ close: async () => void running.child.kill() });
      running.child.stdin?.end(input);
      let peakMib = 0;
      const sampling = setInterval(() => {
        peakMib = Math.max(peakMib, residentMib(running.child.pid) ?? 0);
      }, SAMPLE_MS);
      const { stdout } = await running.finally(() => clearInterval(sampling));
      rows.push({ step, seconds: (performance.now() - startedMs) / 1000, "peak MiB": peakMib || undefined });
      return JSON.parse(stdout);
    };
    const backups = join(path, "backups");
    await measure("backup", ["backup", backups]);
    const lines = Array.from({ length: damaged }, (_, index) => JSON.stringify({ id: keyOf(index) }));
    await measure("damage", ["import", "-", "--bucket", "values", "--key", "id"], lines.join("\n"));
    const { update, equal } = await measure("rewind", [
      "bucket",
      "rewind",
      "values",
      "--from-backup",
      backups,
      "--no-undo",
      "--yes",
    ]);

    return {
      name: "rewind",
      command: "npm run bench -- rewind",
      title: `A bucket of ${keys} keys is rewound, of which ${damaged} are damaged`,
      columns: [{ name: "step", isLabel: true }, { name: "seconds" }, { name: "peak MiB" }],
      rows,
      hasFailed: update !== damaged || equal !== keys - damaged,
      notes: [
        `Nodes: ${nodes}. A value has ${bytes} bytes. The memory is that of the CLI.`,
        `The rewind has written and read back ${update} keys, and found ${equal} equal.`,
      ],
    };
  });
}
