/**
 * A large bucket with an archive: how long `murmur bucket rewind` takes when a hundredth of it is damaged, also with
 * `--until`, and the latency of requests while a node backs itself up.
 */

import { execFile } from "node:child_process";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import type { ClusterStatus } from "../../src/api/reports/reports.js";
import { instantText, restorablePeriods } from "../../src/cli/stores/as-of.js";
import { nextCutMs } from "../../src/core/config/archive.js";
import { keyName } from "../../src/testing/load/plan.js";
import type { TestCluster } from "../../src/testing/start-cluster.js";
import { MAIN_FILE } from "../../test/process-cluster.js";
import { commandOf } from "../shared/choice.js";
import { closingAfter, type Keep, temporaryFolder } from "../shared/closing.js";
import { residentMib } from "../shared/process-usage.js";
import type { BenchOptions, Result } from "../shared/report.js";
import { ratioSpread, spreadOf } from "../shared/spread.js";
import { filledCluster, START_TIMEOUT_MS } from "./filled-cluster.js";
import { measureOwnBackup } from "./own-backup.js";

interface Timed {
  readonly seconds: number;
  readonly peakMib: number;
  readonly report: { readonly update?: number; readonly equal?: number };
}

const DAMAGED_SHARE = 0.01;
const SAMPLE_MS = 100;
const ROUNDS = 3;
/** No further rewind begins after this time, so that a slow machine gets fewer rounds. */
const REWINDS_MS = 120_000;

export async function run({ quick, tiny, size = {}, onProgress = () => {} }: BenchOptions): Promise<Result> {
  const { keys = tiny ? 300 : quick ? 20_000 : 1_000_000, bytes = 100, nodes = tiny ? 1 : 3 } = size;
  const damaged = Math.ceil(keys * DAMAGED_SHARE);
  const rounds = quick ? 1 : ROUNDS;
  return closingAfter(async (keep) => {
    onProgress(`filling the stores with ${keys} keys`);
    const archive = { folder: join(keep(temporaryFolder()).path, "archive") };
    const cluster = await filledCluster(keep, { nodes, archive }, keys, bytes);
    onProgress("waiting until the nodes have backed themselves up");
    const asOf = await firstTimeOf(cluster);

    const lines = Array.from({ length: damaged }, (_, index) => JSON.stringify({ id: keyName(index) })).join("\n");
    const imports: Timed[] = [];
    const rewinds: Timed[] = [];
    const limited: Timed[] = [];
    const damage = () => timed(keep, cluster, ["import", "-", "--bucket", "values", "--key", "id"], lines);
    const rewind = (...more: string[]) =>
      timed(keep, cluster, ["bucket", "rewind", "values", "--as-of", asOf, "--yes", ...more]);
    for (const untilMs = performance.now() + REWINDS_MS; rewinds.length < rounds && performance.now() < untilMs;) {
      onProgress(`rewind ${rewinds.length + 1} of ${rounds}`);
      imports.push(await damage());
      const damagedMs = Date.now();
      rewinds.push(await rewind());

      // The first rewind has waited for this cut, as the time of its undo. The same damage then matches it again.
      await damage();
      limited.push(await rewind("--until", instantText(nextCutMs(damagedMs))));
    }
    const backup = await measureOwnBackup(keep, cluster, { keys, bytes, rounds, isBrief: quick, onProgress });

    const secondsOf = (some: readonly Timed[]) => some.map(({ seconds }) => seconds);
    const rowOf = (step: string, some: readonly Timed[]) => ({
      step,
      seconds: spreadOf(secondsOf(some)),
      "of the import": ratioSpread(secondsOf(some), secondsOf(imports)),
      "peak MiB": Math.max(...some.map(({ peakMib }) => peakMib)) || undefined,
    });
    const isRight = [...rewinds, ...limited].every(
      ({ report }) => report.update === damaged && report.equal === keys - damaged,
    );
    const [all, some] = [keys, damaged].map((count) => count.toLocaleString("en-US"));
    return {
      name: "rewind",
      command: commandOf("rewind", size),
      title: `A rewind of ${some} of ${all} keys`,
      columns: [{ name: "step", isLabel: true }, { name: "seconds" }, { name: "of the import" }, { name: "peak MiB" }],
      rows: [rowOf("import", imports), rowOf("rewind", rewinds), rowOf("rewind --until", limited)],
      more: [backup.table],
      hasFailed: !isRight || backup.hasFailed,
      notes: [
        `The large bucket has ${all} values of ${bytes} bytes. Nodes that hold every key: ${nodes}.`,
        `Rounds of the rewind: ${rewinds.length}. Each has counted all keys, waited for its undo and checked it.`,
        ...(isRight ? [] : [`FAILED: a rewind has not written exactly the ${some} damaged keys.`]),
        ...backup.notes,
      ],
    };
  });
}

/** Waits until no node needs a backup, and the archive has a time. */
async function firstTimeOf({ urls, file }: TestCluster): Promise<string> {
  const needsBackup = async (url: string) =>
    ((await (await fetch(`${url}/v1/cluster`)).json()) as ClusterStatus).archive?.needsBackup;
  for (const untilMs = performance.now() + START_TIMEOUT_MS; performance.now() < untilMs; await sleep(1000)) {
    if ((await Promise.all(urls.map(needsBackup))).includes(true)) continue;
    const toMs = restorablePeriods(undefined, { config: file }).at(-1)?.toMs;
    if (toMs !== undefined) return instantText(toMs);
  }
  throw new Error("the nodes have not backed themselves up");
}

async function timed(keep: Keep, { file }: TestCluster, words: readonly string[], input = ""): Promise<Timed> {
  const startedMs = performance.now();
  const running = promisify(execFile)(process.execPath, [MAIN_FILE, ...words, "--json", "--config", file]);
  keep({ close: async () => void running.child.kill() });
  running.child.stdin?.end(input);
  let peakMib = 0;
  const sampling = setInterval(() => {
    peakMib = Math.max(peakMib, residentMib(running.child.pid) ?? 0);
  }, SAMPLE_MS);
  const { stdout } = await running.finally(() => clearInterval(sampling));
  return { seconds: (performance.now() - startedMs) / 1000, peakMib, report: JSON.parse(stdout) };
}
